//! Sends protocol messages in the shortest form that a link has asked for, and restores those that arrive. The forms are
//! [abridged messages](abridged) and, for peers that do not have those, [compact records](compact).

use std::sync::Arc;

use bytes::Bytes;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::wire::abridged::{self, Abridged, Rosters};
use zipnet_core::wire::{self, compact};

use super::Endpoint;
use crate::connection::admit::ConnectionId;
use crate::connection::frame::Frame;
use crate::connection::transport::{Channel, Connection};
use crate::host::Host;

/// The forms that the two ends of a link have asked for.
#[derive(Debug, Default)]
pub(super) struct Forms {
    /// Whether the peer has sent [`Frame::CompactRecordsWanted`].
    pub(super) wants_compact_records: bool,
    /// Set once the peer has sent [`Frame::AbridgedWanted`].
    pub(super) sent: Option<Rosters>,
    /// Set once this node has asked for shorter forms.
    received: Option<Rosters>,
}

/// Caches the forms of the last message. It is sent to all clients in a row, so each form is computed once.
#[derive(Debug, Default)]
pub(super) struct LastForms {
    abridged: Option<Abridged>,
    /// The last message that was abridged, and its bytes, if its link knew the roster.
    without_roster: Option<(Arc<[u8]>, Bytes)>,
    compact: Option<(Arc<[u8]>, Option<Bytes>)>,
}

impl LastForms {
    fn abridge(&mut self, params: &RoundParams, message: &Arc<[u8]>, sent: &mut Rosters) -> Option<Bytes> {
        if let (Some(abridged), Some((last, bytes))) = (&self.abridged, &self.without_roster)
            && Arc::ptr_eq(last, message)
            && sent.knows(abridged)
        {
            return Some(bytes.clone());
        }
        let cached = self.abridged.as_ref().and_then(|abridged| sent.send(abridged, message));
        let bytes = Bytes::from(
            cached.or_else(|| sent.send(self.abridged.insert(Abridged::new(params, message)?), message))?,
        );
        self.without_roster = (!abridged::has_roster(&bytes)).then(|| (Arc::clone(message), bytes.clone()));
        Some(bytes)
    }

    fn compress(&mut self, params: &RoundParams, record: &Arc<[u8]>) -> Option<Bytes> {
        self.compact.take_if(|(last, _)| !Arc::ptr_eq(last, record));
        let (_, compact) = self.compact.get_or_insert_with(|| {
            let compact = compact::compress(params, record).filter(|it| it.len() < record.len());
            (Arc::clone(record), compact.map(Bytes::from))
        });
        compact.clone()
    }
}

impl<H: Host> Endpoint<H> {
    /// A client or reader asks the peer of a new link for shorter forms.
    pub(super) fn request_shorter_forms(&mut self, id: ConnectionId) {
        let Some(entry) = self.links.get_mut(id).filter(|_| self.own.role == Role::Client) else { return };
        if entry.connection.allows_compression() {
            entry.forms.received = Some(Rosters::default());
            if self.own.params.code().is_none() {
                self.links.send(id, &Frame::CompactRecordsWanted);
            }
            self.links.send(id, &Frame::AbridgedWanted);
        }
    }

    /// Sends a message of the machine. Delivery is best effort: the machine retries.
    pub(super) fn send_message(&mut self, to: &PeerId, message: Arc<[u8]>, last: &mut LastForms) {
        let Some(entry) = self.links.link_mut(to) else { return };
        // A new server must approve the aggregator before any header can show that it belongs to the committee.
        if !entry.access.is_served() && !wire::is_registration(&message) {
            return;
        }
        let (params, forms) = (&self.own.params, &mut entry.forms);
        let abridged = forms.sent.as_mut().and_then(|sent| last.abridge(params, &message, sent));
        let may_compress = forms.wants_compact_records && compact::is_record(&message);
        let shorter = abridged.or_else(|| may_compress.then(|| last.compress(params, &message))?);
        let bytes = shorter.unwrap_or_else(|| Bytes::from_owner(message));
        if let (Err(_), Some(sent)) = (entry.connection.send(Channel::Protocol, bytes), &mut forms.sent) {
            // The lost message may have had a roster.
            *sent = Rosters::default();
        }
    }

    /// Restores the full form. A message that is malformed or unrequested stays as it is, and the machine rejects it.
    pub(super) fn restore_message(&mut self, id: ConnectionId, message: Bytes) -> Bytes {
        let Some(received) = self.links.get_mut(id).and_then(|entry| entry.forms.received.as_mut()) else {
            return message;
        };
        if abridged::name(&message).is_none() {
            return compact::expand(&self.own.params, &message).map_or(message, Bytes::from);
        }
        let restored = received.restore(&self.own.params, &message);
        if restored.is_err() {
            // The peer then sends its rosters again.
            self.links.send(id, &Frame::AbridgedWanted);
        }
        restored.map_or(message, Bytes::from_owner)
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::layout::coded::Code;
    use zipnet_core::types::bitmap::Bitmap;
    use zipnet_core::types::id::Round;
    use zipnet_core::wire::encode;
    use zipnet_core::wire::message::{Message, Record, RecordSignature};

    use super::*;

    #[test]
    fn links_that_know_the_roster_share_the_bytes_of_a_message() {
        let (mut last, mut links) = (LastForms::default(), <[Rosters; 2]>::default());
        let [_, [one, other]] = [1, 2].map(record).map(|message| {
            links
                .each_mut()
                .map(|sent| last.abridge(&RoundParams::DEFAULT, &message, sent).expect("a record"))
        });
        assert_eq!(one.as_ptr(), other.as_ptr());
    }

    #[test]
    fn a_message_is_abridged_and_compressed_once() {
        // The second call would give other bytes if it did the work again, because the coded layout has no compact form.
        let (message, coded) = (record(1), RoundParams::coded(Code::DEFAULT));
        let forms = |last: &mut LastForms, params: &RoundParams| {
            (last.abridge(params, &message, &mut Rosters::default()), last.compress(params, &message))
        };
        let mut last = LastForms::default();
        let (first, uncached) =
            (forms(&mut last, &RoundParams::DEFAULT), forms(&mut LastForms::default(), &coded));
        assert!(first.0 != uncached.0 && first.1 != uncached.1);
        assert_eq!(forms(&mut last, &coded), first);
    }

    fn record(round: u64) -> Arc<[u8]> {
        let (round, (log, digest, messages, server, signature)) = (Round(round), Default::default());
        let record = Record {
            log,
            round,
            header: digest,
            participants: Bitmap::new(3),
            servers: vec![server],
            broadcast: vec![0; RoundParams::DEFAULT.vector_bytes()],
            messages,
            previous: digest,
            aggregate: digest,
            partials: vec![digest],
            index: 0,
            chain: digest,
        };
        let signatures = vec![RecordSignature { log, round, record: digest, messages, server, signature }];
        encode(&Message::Record { record, signatures })
    }
}
