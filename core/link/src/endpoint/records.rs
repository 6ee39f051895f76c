//! Sends protocol messages, and uses [compact records](zipnet_core::wire::compact) on the links that have asked for
//! them.

use std::sync::Arc;

use bytes::Bytes;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::wire::compact;

use super::Endpoint;
use crate::connection::admit::ConnectionId;
use crate::connection::frame::Frame;
use crate::connection::transport::{Channel, Connection, LinkVersion};
use crate::host::{Conn, Host};

/// Caches the shortest form of the last record. A record is sent to all clients in a row, so it is compressed once.
#[derive(Debug, Default)]
pub(super) struct LastRecord(Option<(Arc<[u8]>, Bytes)>);

impl<H: Host> Endpoint<H> {
    fn wants_compact_records(&self, connection: &Conn<H>) -> bool {
        self.own.role == Role::Client
            && self.own.params.code().is_none()
            && connection.version() >= LinkVersion::V2
            && connection.allows_compression()
    }

    /// Asks the peer of a new link for compact records. A release that does not have them skips the frame.
    pub(super) fn request_compact_records(&self, id: ConnectionId) {
        if self.links.get(id).is_some_and(|entry| self.wants_compact_records(&entry.connection)) {
            self.links.send(id, &Frame::CompactRecordsWanted);
        }
    }

    /// Sends a message of the machine. Delivery is best effort: the machine retries.
    pub(super) fn send_message(&self, to: &PeerId, message: Arc<[u8]>, last: &mut LastRecord) {
        let Some(entry) = self.links.link(to) else { return };
        let bytes = if entry.wants_compact_records && compact::is_record(&message) {
            last.0.take_if(|(record, _)| !Arc::ptr_eq(record, &message));
            let (_, shortest) = last.0.get_or_insert_with(|| {
                let compact =
                    compact::compress(&self.own.params, &message).filter(|it| it.len() < message.len());
                (Arc::clone(&message), compact.map_or_else(|| Bytes::from_owner(message), Bytes::from))
            });
            shortest.clone()
        } else {
            Bytes::from_owner(message)
        };
        entry.connection.send(Channel::Protocol, bytes).unwrap_or_default();
    }

    /// Restores a compact record. One that is malformed or unrequested stays as it is, and the machine rejects it.
    pub(super) fn expand_record(&self, id: ConnectionId, message: Bytes) -> Bytes {
        let is_requested = compact::is_compact(&message)
            && self.links.get(id).is_some_and(|entry| self.wants_compact_records(&entry.connection));
        if is_requested {
            compact::expand(&self.own.params, &message).map_or(message, Bytes::from)
        } else {
            message
        }
    }
}
