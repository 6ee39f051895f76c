//! Models which clients an aggregator waits for in a repeat, and which it leaves out after they have missed one.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::machine::Report;
use zipnet_core::types::id::{Digest, PeerId, Round};
use zipnet_core::wire::message::Message;
use zipnet_core::wire::registry::ClientRegistry;

use super::{Fold, Stage};
use crate::cluster::grace::ROUNDS_LEFT_OUT;
use crate::model::turn::{Turn, Verdict, need};
use crate::participation::left_out_max;

/// By client: how many first rounds it is still left out of.
#[derive(Debug, Default)]
pub(super) struct Absentees(BTreeMap<PeerId, u64>);

impl Absentees {
    /// Checks which clients are penalized when another round replaces `fold`.
    pub(super) fn note(&mut self, fold: &Fold, finalized: Round, turn: &Turn<'_>) -> Verdict {
        // A penalty ends once it may have cost a round.
        if !fold.left_out.is_empty() && fold.stage != Stage::Folding && finalized < fold.header.round {
            self.0.clear();
        }
        let is_missed = fold.header.repeat.is_some() && fold.stage == Stage::Folding && fold.is_late;
        let is_silent = |place: &u32| !fold.heard.contains(place) && !fold.declined.contains_key(place);
        let silent = fold.eligible().filter(|(place, _)| is_missed && is_silent(place));
        let mut missing: BTreeSet<PeerId> = silent.map(|(_, client)| client).collect();
        let all: BTreeSet<&PeerId> = self.0.keys().chain(&missing).collect();
        if all.len() > left_out_max(fold.eligible().count()) {
            missing.clear();
        }
        self.0.extend(missing.iter().map(|client| (*client, ROUNDS_LEFT_OUT)));
        let named = turn
            .reports()
            .filter_map(|it| if let Report::RepeatMissed { client, .. } = it { Some(*client) } else { None });
        need(named.eq(missing), "does not penalize exactly the few clients that left a repeat unanswered")
    }

    /// Leaves absentees out of a first round, once its registry is known. None is left out if there are too many, or if
    /// the other linked clients cannot reach the floor.
    pub(super) fn leave_out(
        &mut self,
        fold: &mut Fold,
        is_linked: impl Fn(&PeerId) -> bool,
        turn: &Turn<'_>,
    ) -> Verdict {
        if self.0.is_empty() {
            return Ok(());
        }
        let (absent, others): (Vec<_>, Vec<_>) =
            fold.eligible().map(|(_, client)| client).partition(|client| self.0.contains_key(client));
        let eligible = absent.len() + others.len();
        if others.into_iter().filter(is_linked).count() >= fold.floor
            && absent.len() <= left_out_max(eligible)
        {
            fold.left_out.extend(absent);
        }
        self.0.values_mut().for_each(|rounds| *rounds -= 1);
        self.0.retain(|_, rounds| *rounds > 0);
        let reported = turn.reports().find_map(|it| match it {
            Report::ClientsLeftOut { count, eligible, .. } => Some((*count as usize, *eligible as usize)),
            _ => None,
        });
        let expected = (!fold.left_out.is_empty()).then_some((fold.left_out.len(), eligible));
        need(reported == expected, "misreports how many clients it leaves out")
    }
}

impl Fold {
    fn series(&self) -> Digest {
        self.header.repeat.map_or(self.digest, |repeat| repeat.first)
    }

    pub(super) fn eligible(&self) -> impl Iterator<Item = (u32, PeerId)> {
        let clients = self.clients.iter().flat_map(ClientRegistry::iter).map(|(client, _)| *client);
        (0..).zip(clients).filter(|(place, _)| !self.refused.contains(place))
    }

    /// The registry of a repeat, which waits for exactly the participants of the previous round. `None` if this process
    /// has not folded that round: the repeat then takes no envelope.
    pub(super) fn repeat(&mut self, previous: Option<Self>) -> Option<ClientRegistry> {
        let previous = previous.filter(|previous| {
            (previous.series(), previous.header.clients) == (self.series(), self.header.clients)
                && previous.stage != Stage::Folding
                && !previous.heard.is_empty()
        })?;
        self.refused.extend((0..self.header.clients.count).filter(|place| !previous.heard.contains(place)));
        (self.floor, self.paths) = (previous.heard.len(), previous.paths);
        previous.clients
    }

    /// Clients that were left out see the header only once the deadline has passed below the floor.
    pub(super) fn judge_left_out(&mut self, is_linked: impl Fn(&PeerId) -> bool, turn: &Turn<'_>) -> Verdict {
        let is_shown = |client| turn.tells(client, |told| matches!(told, Message::LiveFor { .. }));
        if !self.is_late || self.heard.len() >= self.floor {
            return need(
                !self.left_out.iter().any(is_shown),
                "shows a round to a client that has missed a repeat",
            );
        }
        let are_shown = self.left_out.iter().filter(|client| is_linked(client)).all(is_shown);
        self.left_out.clear();
        need(are_shown, "leaves out a client that the participant floor needs")
    }
}
