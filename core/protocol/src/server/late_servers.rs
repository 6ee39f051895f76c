//! Exponential backoff for servers that let rounds time out: for how many rounds a leader leaves each out of the
//! roster.

use alloc::collections::BTreeMap;

use super::SILENCE_MAX;
use crate::types::id::PeerId;
use crate::wire::message::Header;

#[derive(Debug, Default)]
pub(super) struct LateServers(BTreeMap<PeerId, Backoff>);

#[derive(Clone, Copy, Debug, Default)]
struct Backoff {
    /// The length of the backoff, in rounds that are finalized or time out.
    rounds: u64,
    /// How many of those rounds remain.
    left: u64,
    /// The open round lists the server again.
    asked: bool,
}

impl LateServers {
    pub(super) fn rounds_left(&self, server: &PeerId) -> u64 {
        self.0.get(server).map_or(0, |backoff| backoff.left)
    }

    pub(super) fn opened(&mut self, header: &Header) {
        for (server, backoff) in &mut self.0 {
            backoff.asked = header.roster().any(|listed| listed == *server);
        }
    }

    /// Resets the servers that the round listed, and counts the round for the others.
    pub(super) fn finalized(&mut self) {
        self.0.retain(|_, backoff| !backoff.asked);
        self.count_round();
    }

    pub(super) fn count_round(&mut self) {
        self.0.values_mut().for_each(|backoff| backoff.left = backoff.left.saturating_sub(1));
    }

    /// Doubles the backoff of the `missing` servers, and resets the others that the round listed.
    pub(super) fn timed_out(&mut self, missing: &[PeerId], me: &PeerId) {
        self.0.retain(|server, backoff| !backoff.asked || missing.contains(server));
        for server in missing.iter().filter(|server| *server != me) {
            let backoff = self.0.entry(*server).or_default();
            backoff.rounds = backoff.rounds.saturating_mul(2).clamp(1, SILENCE_MAX);
            backoff.left = backoff.rounds;
        }
    }

    /// A server with a new key is listed again at once, but keeps the length of its backoff.
    pub(super) fn registered(&mut self, server: &PeerId) {
        self.0.entry(*server).and_modify(|backoff| backoff.left = 0);
    }

    pub(super) fn retired(&mut self, server: &PeerId) {
        self.0.remove(server);
    }
}
