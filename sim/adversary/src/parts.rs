//! Building blocks that several adversaries use.

use bytes::Bytes;
use zipnet_core::crypto::key::Signature;
use zipnet_core::layout::coded::{Decoded, Entry, LotRange};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::wire::message::{Disclaimer, Header, Message, RosterServer};
use zipnet_core::wire::{self, broadcast};
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::Channel;
use zipnet_sim_world::random::Random;

/// A protocol message, ready to be sent.
pub(super) fn protocol(message: &Message) -> (Channel, Bytes) {
    (Channel::Protocol, Bytes::from_owner(wire::encode(message)))
}

/// The frame in a message of the control channel.
pub(super) fn frame(message: &[u8]) -> Option<Frame> {
    Frame::decode_known(message).ok()?
}

/// Unsigned aborts of a round in the names of its whole roster.
pub(super) fn unsigned_aborts(header: &Header) -> Message {
    let (log, round, digest, signature) = (header.log, header.round, header.digest(), Signature::default());
    let abort =
        |server: &RosterServer| Disclaimer { log, round, header: digest, server: server.peer, signature };
    Message::Disclaimed { disclaimers: header.servers.iter().map(abort).collect() }
}

/// A random subset that contains each of the clients with this probability.
pub(super) fn some_of(clients: u32, permille: u32, random: &mut Random) -> Option<Bitmap> {
    Bitmap::from_ones(clients, (0..clients).filter(|_| random.permille(permille)))
}

/// The broadcast of a coded record with a random verdict. Most say that their series continues.
pub(super) fn coded_broadcast(is_repeat: bool, random: &mut Random) -> Vec<u8> {
    let entry = Entry::new(random.range(1, LotRange::ALL.end - 1), 1);
    let decoded = match random.below(5) {
        0 => Decoded::Full(vec![entry]),
        1 => Decoded::Unreadable,
        2 => Decoded::Garbled,
        3 => Decoded::Delivered { entries: vec![entry], messages: Vec::new() },
        _ => Decoded::Delivered { entries: vec![entry], messages: vec![(entry, vec![0xff])] },
    };
    broadcast::encode(&decoded, is_repeat, random.permille(800))
}

/// Adds an item to a list that is ordered newest first and holds at most `most` items.
pub(super) fn remember<T>(recent: &mut Vec<T>, new: T, most: usize) {
    recent.insert(0, new);
    recent.truncate(most);
}

/// A generator that is seeded from a node's secret, and thus from the seed of the run.
pub(super) fn seeded_by(secret: &[u8; 32]) -> Random {
    let [a, b, c, d, e, f, g, h, ..] = *secret;
    Random::new(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
}
