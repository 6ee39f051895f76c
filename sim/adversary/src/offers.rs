//! Offers of descriptions that no operator has applied.

use bytes::Bytes;
use zipnet_core::types::id::Digest;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::offer::{DESCRIPTION_LEN_MAX, Offer, Revision};
use zipnet_link::connection::transport::Channel;

/// An offer to send beside this message. A message of the protocol shows that the link is up, and its kind varies the offer.
pub(crate) fn forged(channel: Channel, message: &[u8]) -> Option<(Channel, Bytes)> {
    if channel != Channel::Protocol {
        return None;
    }

    let kind = *message.get(1)?;
    let changes = if kind % 2 == 0 { u64::MAX } else { 0 };
    let length = if kind % 5 == 0 { DESCRIPTION_LEN_MAX } else { 100 };
    let offer = Offer::new(Revision { changes, digest: Digest([kind; 32]) }, &"x".repeat(length));
    Some((Channel::Control, Frame::Offer(Some(offer)).encode().into()))
}
