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
use crate::wire::broadcast::{Contents, Verdict};
use crate::wire::message::Record;

/// In how many rounds in a row a pending client must take part before it is [active](Server::active_pending_clients).
pub const ACTIVE_ROUNDS: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct PendingClients {
    /// A subset of the allow-list.
    pub(super) listed: Arc<BTreeSet<PeerId>>,
    /// Those that were in the newest aggregate.
    present: BTreeSet<PeerId>,
    /// What the newest aggregate lacked.
    shortfall: Option<Shortfall>,
    /// The newest delivered round until it is confirmed, with those that took part in it.
    unconfirmed: Option<(Round, BTreeSet<PeerId>)>,
    /// How many of the newest delivered and confirmed rounds in a row list each of them.
    streaks: BTreeMap<PeerId, u32>,
}

impl PendingClients {
    pub(super) fn confirmed(&mut self, round: Round) {
        if let Some((_, present)) = self.unconfirmed.take_if(|(delivered, _)| *delivered == round) {
            let streak = |client| self.streaks.get(&client).map_or(1, |rounds| rounds.saturating_add(1));
            self.streaks = present.into_iter().map(|client| (client, streak(client))).collect();
        }
    }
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

    /// The pending clients that took part in the last [`ACTIVE_ROUNDS`] delivered and confirmed rounds of this process.
    pub fn active_pending_clients(&self) -> impl Iterator<Item = PeerId> {
        let streaks = self.pending_clients.streaks.iter();
        streaks.filter(|(_, rounds)| **rounds >= ACTIVE_ROUNDS).map(|(client, _)| *client)
    }

    /// Notes a round that this server has helped to unmask. An aggregator can list a client that sent nothing, but the
    /// round then delivers only noise.
    pub(super) fn note_attendance(&mut self, record: &Record) {
        let is_delivered = |contents: Contents<'_>| {
            contents.status.map_or(contents.garbled == 0, |status| status.verdict == Verdict::Delivered)
        };
        let clients = &mut self.pending_clients;
        if clients.listed.is_empty() {
            clients.streaks.clear();
        } else if Contents::of(&self.config.committee.params, record).is_some_and(is_delivered) {
            clients.unconfirmed = Some((record.round, clients.present.clone()));
        }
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
