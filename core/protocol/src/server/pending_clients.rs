//! Pending clients, which may take part in rounds but do not count toward this server's participant floor.
//!
//! A header's floor is only a number, which pending clients help to reach. The server therefore counts the other
//! participants itself, and withholds its partial if they are too few.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;

use super::Server;
use crate::checks::Checks;
use crate::committee::OpenRound;
use crate::types::id::{PeerId, Round};

#[derive(Debug, Default)]
pub(super) struct PendingClients {
    /// A subset of the allow-list.
    pub(super) listed: Arc<BTreeSet<PeerId>>,
    /// Those that were in the newest aggregate.
    present: BTreeSet<PeerId>,
    /// What the newest aggregate lacked.
    shortfall: Option<Shortfall>,
}

/// A round that reaches a server's participant floor only with pending clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// The round that the server does not unmask.
    pub round: Round,
    /// How many of its participants count.
    pub counted: u32,
    /// How many the server requires.
    pub floor: u32,
}

impl<C: Checks> Server<C> {
    /// Each pending client, and whether it was in the newest aggregate.
    #[must_use]
    pub fn pending_clients(&self) -> BTreeMap<PeerId, bool> {
        let PendingClients { listed, present, .. } = &self.pending_clients;
        listed.iter().map(|client| (*client, present.contains(client))).collect()
    }

    /// What the newest aggregate lacked, if it had too few counted clients for this server's partial.
    #[must_use]
    pub fn shortfall(&self) -> Option<Shortfall> {
        self.pending_clients.shortfall
    }

    /// Compares a round's aggregate with the list under which this server signed its header, or the first of its series.
    pub(super) fn shortfall_of(&self, open: &OpenRound) -> Option<Shortfall> {
        let all = open.aggregate.as_ref()?.participants.count_ones();
        let pending = participants_among(open, &self.promises.pending).count();
        let counted = all.saturating_sub(u32::try_from(pending).unwrap_or(u32::MAX));
        let (round, floor) = (open.header.round, self.promises.floor);
        (pending > 0 && counted < floor).then_some(Shortfall { round, counted, floor })
    }

    /// Keeps what the status reports about the open round's aggregate.
    pub(super) fn review_aggregate(&mut self) {
        let Some(open) = self.committee.open() else { return };
        self.pending_clients.present = participants_among(open, &self.pending_clients.listed).collect();
        self.pending_clients.shortfall = self.shortfall_of(open).filter(|_| self.promises.has_signed(open));
    }
}

fn participants_among(open: &OpenRound, clients: &BTreeSet<PeerId>) -> impl Iterator<Item = PeerId> {
    let is_folded = |place| open.aggregate.as_ref().is_some_and(|applied| applied.participants.get(place));
    clients.iter().copied().filter(move |client| open.clients.index_of(client).is_some_and(is_folded))
}
