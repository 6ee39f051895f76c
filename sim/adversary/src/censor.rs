//! An adversary that drops some kinds of messages to and from some of its peers.

use std::collections::BTreeMap;

use bytes::Bytes;
use litemap::LiteMap;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_link::connection::transport::Channel;
use zipnet_sim_world::random::Random;

use super::parts::protocol;
use super::replayer::kind;

/// Decides which messages are dropped.
pub(super) struct Censor {
    random: Random,
    /// By kind: the permille of peers for which it is dropped.
    kinds: LiteMap<(u8, u8), u32>,
    lost: BTreeMap<((u8, u8), PeerId), bool>,
}

impl Censor {
    pub(super) const fn new(random: Random) -> Self {
        Self { random, kinds: LiteMap::new(), lost: BTreeMap::new() }
    }

    /// Whether a protocol message to or from this peer is dropped. Most kinds pass, or no round would get far.
    pub(super) fn loses(&mut self, peer: PeerId, message: &[u8]) -> bool {
        let (kind, random) = (kind(message), &mut self.random);
        let share = self.kinds.entry(kind).or_insert_with(|| [0, 0, 0, 0, 400, 1_000][random.index(6)]);
        *self.lost.entry((kind, peer)).or_insert_with(|| random.permille(*share))
    }
}

/// What is sent instead of a protocol message, so that no record is confirmed. `None` if it is sent unchanged.
pub(super) fn strip_signature(message: &[u8]) -> Option<Vec<(Channel, Bytes)>> {
    match wire::decode(message).ok()? {
        Message::Record { record, mut signatures } => {
            signatures.retain(|signature| record.servers.last() != Some(&signature.server));
            Some(vec![protocol(&Message::Record { record, signatures })])
        }
        Message::RecordSigned { .. } => Some(Vec::new()),
        Message::Disclaimed { mut disclaimers } => {
            disclaimers.pop();
            Some(vec![protocol(&Message::Disclaimed { disclaimers })])
        }
        _ => None,
    }
}
