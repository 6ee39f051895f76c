//! Classifies and counts messages by kind.

use std::collections::BTreeMap;

use zipnet_core::wire::relay::RelayMessage;
use zipnet_core::wire::{self, abridged, compact};
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::Channel;

use crate::consensus::codec;

/// The kind of all datagrams.
pub const GOSSIP: &str = "gossip";

const UNREADABLE: &str = "unreadable";

/// How many messages of each kind were sent.
#[derive(Debug, Default)]
pub struct Kinds {
    sent: BTreeMap<&'static str, u64>,
    /// The names of kinds, cached by channel and discriminating bytes: decoding a whole message takes longer than sending
    /// it.
    names: BTreeMap<(Channel, [u8; 2]), &'static str>,
}

impl Kinds {
    /// Counts a message and returns its kind.
    pub fn count(&mut self, channel: Channel, message: &[u8]) -> &'static str {
        let kind = (channel, distinction(channel, message));
        let name = self.names.get(&kind).copied().unwrap_or_else(|| name(channel, message));
        // The next message of this kind may be well-formed.
        if name != UNREADABLE {
            self.names.insert(kind, name);
        }
        *self.sent.entry(name).or_default() += 1;
        name
    }

    /// The counts, by the name of the kind.
    #[must_use]
    pub fn sent(&self) -> BTreeMap<String, u64> {
        self.sent.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }
}

/// The bytes in which the kinds of a channel differ.
fn distinction(channel: Channel, message: &[u8]) -> [u8; 2] {
    let byte = |place: usize| message.get(place).copied().unwrap_or_default();
    match channel {
        Channel::Control | Channel::Protocol => [byte(1), 0],
        Channel::Bulk if Chunk::is_marked(message) => [u8::MAX; 2],
        // A variable-length number follows the version and the reply flag.
        Channel::Consensus | Channel::Bulk => {
            let number = message.iter().skip(2).take_while(|byte| **byte >= 0x80).count();
            [byte(1), byte(3 + number)]
        }
        Channel::Datagram => [0; 2],
    }
}

/// What a message is, in one word.
#[must_use]
pub fn name(channel: Channel, message: &[u8]) -> &'static str {
    let name = match channel {
        Channel::Control => Frame::decode_known(message).ok().flatten().map(|frame| frame.name()),
        Channel::Bulk if Chunk::is_marked(message) => Some("chunk"),
        Channel::Consensus | Channel::Bulk => codec::decode_frame(message).ok().map(|frame| frame.name()),
        // The content decides the form of a record, and must not decide its delay.
        Channel::Protocol if compact::is_compact(message) => Some("record"),
        Channel::Protocol => match RelayMessage::decode(message) {
            Some(message) => message.ok().map(|message| message.name()),
            None => abridged::name(message).or_else(|| Some(wire::name(&wire::decode(message).ok()?))),
        },
        Channel::Datagram => Some(GOSSIP),
    };
    name.unwrap_or(UNREADABLE)
}

#[cfg(test)]
mod tests {
    use zipnet_core::wire::message::Message;

    use super::*;
    use crate::consensus::codec::Reply;

    #[test]
    fn messages_are_counted_by_what_they_are() {
        let mut kinds = Kinds::default();
        let mut count = |channel, message: &[u8], times: u64| {
            for _ in 0..times {
                kinds.count(channel, message);
            }
        };
        for number in [0, 127, 128, 1 << 40] {
            let reply = |reply| codec::encode_frame(&codec::Frame::Reply(number, reply));
            count(Channel::Consensus, &reply(Reply::Transferring), 1);
            count(Channel::Bulk, &reply(Reply::Appended), 2);
        }
        count(Channel::Control, &Frame::Ping { nonce: 1 }.encode(), 3);
        count(Channel::Control, &Frame::Pong { nonce: 1 }.encode(), 4);
        count(Channel::Protocol, &wire::encode(&Message::RegistryWanted), 5);
        // A malformed message comes first.
        count(Channel::Protocol, &[], 1);
        count(Channel::Datagram, &[1, 2, 3], 6);
        let wanted = [
            ("appended", 8),
            ("gossip", 6),
            ("ping", 3),
            ("pong", 4),
            ("registry-wanted", 5),
            ("transferring", 4),
            ("unreadable", 1),
        ];
        assert_eq!(kinds.sent(), wanted.map(|(name, count)| (name.to_owned(), count)).into());
    }
}
