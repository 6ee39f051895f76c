//! Shows compact records to adversaries in the full form, which is the one that they can read and alter.

use std::sync::Arc;

use bytes::Bytes;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire::compact;
use zipnet_node::world::Channel;
use zipnet_sim_world::network::Tap;

/// Wraps the tap of a process. The records that it sends in place of a compact one are compact too.
pub(super) struct Expanding {
    pub(super) params: RoundParams,
    pub(super) inner: Arc<dyn Tap>,
}

impl Expanding {
    /// `None` unless the message is a compact record.
    fn expand(&self, channel: Channel, message: &[u8]) -> Option<Bytes> {
        let is_compact = channel == Channel::Protocol && compact::is_compact(message);
        is_compact.then(|| compact::expand(&self.params, message))?.ok().map(Bytes::from)
    }
}

impl Tap for Expanding {
    fn sends(&self, to: PeerId, channel: Channel, message: Bytes) -> Vec<(Channel, Bytes)> {
        let Some(full) = self.expand(channel, &message) else {
            return self.inner.sends(to, channel, message);
        };
        let mut sent = self.inner.sends(to, channel, full.clone());
        for (_, bytes) in sent.iter_mut().filter(|(channel, _)| *channel == Channel::Protocol) {
            if *bytes == full {
                // An unaltered record travels as the node encoded it.
                bytes.clone_from(&message);
            } else if let Some(compact) = compact::compress(&self.params, bytes) {
                *bytes = compact.into();
            }
        }
        sent
    }

    fn throttled(&self, by: PeerId) {
        self.inner.throttled(by);
    }

    fn receives(&self, from: PeerId, channel: Channel, message: &Bytes) -> bool {
        self.inner.receives(from, channel, self.expand(channel, message).as_ref().unwrap_or(message))
    }
}
