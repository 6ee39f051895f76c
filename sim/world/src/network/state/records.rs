//! Writes the network's events to the chain.

use bytes::Bytes;
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_core::wire::{abridged, compact};
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::transport::Channel;
use zipnet_node::kinds::name;

use super::{State, stream};
use crate::chain::{Kind, NodeIndex, View, without_digests};
use crate::runtime::now;

impl State {
    pub(in crate::network) fn fault(&self, text: &str) {
        self.note(NodeIndex::NOBODY, Kind::Fault, text);
    }

    pub(super) fn note(&self, node: NodeIndex, kind: Kind, text: &str) {
        self.recorder.note(now(), node, kind, text);
    }

    /// Records an event about a message, with both nodes, the connection and the full content.
    pub(super) fn message(
        &self,
        kind: Kind,
        node: NodeIndex,
        other: NodeIndex,
        id: u64,
        channel: Channel,
        message: &Bytes,
    ) {
        let about = [id.to_le_bytes(), u64::from(other.0).to_le_bytes()];
        let tag = [stream(channel).map_or(4, |index| u8::try_from(index).expect("four streams"))];
        let is_read =
            kind == Kind::Sent && channel == Channel::Protocol && self.recorder.view() == View::Outside;
        let fields = if is_read { fields(message) } else { String::new() };
        let visible = self.visible(channel, message);
        self.recorder.record(
            now(),
            node,
            kind,
            &[about.as_flattened(), fields.as_bytes(), &tag, visible],
            || {
                format!(
                    "c{id} {other} {channel:?} {} {} bytes{fields}",
                    name(channel, message),
                    visible.len()
                )
            },
        );
    }

    /// The bytes of a message that are recorded and take up bandwidth. The size of a compact record or an archive's
    /// file shows the number of messages, which is public, so the outside view leaves it out.
    pub(super) fn visible<'a>(&self, channel: Channel, message: &'a [u8]) -> &'a [u8] {
        let is_record = || {
            compact::is_record(message)
                || compact::is_compact(message)
                || abridged::name(message) == Some("record")
        };
        let is_exempt = self.recorder.view() == View::Outside
            && (self.config.compact_records && channel == Channel::Protocol && is_record()
                || channel == Channel::Bulk && Chunk::is_marked(message));
        if is_exempt { &[] } else { message }
    }
}

/// The decoded fields of a protocol message, except for those that depend on what was broadcast.
fn fields(message: &[u8]) -> String {
    match wire::decode(message) {
        Ok(Message::Propose(_) | Message::Record { .. } | Message::RecordSigned { .. }) | Err(_) => {
            String::new()
        }
        Ok(message) => without_digests(&format!(" {message:?}")),
    }
}
