//! Clients that have missed a repeat. Each of them ends a series early, so the aggregator leaves them out of the next first
//! rounds. This is local policy: a new identity evades it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::id::PeerId;

/// How many first rounds a client is left out of after it has missed a repeat.
pub const ROUNDS_LEFT_OUT: u32 = 16;

/// For each client, how many first rounds it is still left out of.
#[derive(Debug, Default)]
pub(super) struct Absentees(BTreeMap<PeerId, u32>);

impl Absentees {
    pub(super) fn add(&mut self, clients: impl IntoIterator<Item = PeerId>) {
        self.0.extend(clients.into_iter().map(|client| (client, ROUNDS_LEFT_OUT)));
    }

    /// Counts a first round, and returns the clients to leave out of it.
    pub(super) fn next_round(&mut self) -> Vec<PeerId> {
        let clients = self.0.keys().copied().collect();
        self.0.retain(|_, rounds| {
            *rounds = rounds.saturating_sub(1);
            *rounds > 0
        });
        clients
    }
}
