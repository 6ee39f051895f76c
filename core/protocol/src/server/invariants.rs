//! The invariants of a server that only the simulator checks: its caches, and what its status is made of.

use alloc::vec::Vec;

use super::{Abandoned, Server, Want, membership};
use crate::checks::{Check, Checks};
use crate::committee::Abandonment;
use crate::crypto::pad::PadParty;
use crate::types::time::Time;
use crate::wire::registry::ClientRegistry;

impl<C: Checks> Server<C> {
    /// Checks the state between two inputs. The deadline may be overdue at `now`.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_state(&self, now: Time) {
        assert!(self.now <= now, "the server's time {:?} is ahead of the driver's, {now:?}", self.now);
        let rules = [Check::RoundRises, Check::PromiseKept, Check::RecordsApplied];
        if !rules.into_iter().all(|rule| self.checks.enforce(rule)) {
            return;
        }
        let (committee, open) = (&self.committee, self.committee.open());
        let pinned = open.map(|open| &open.clients);
        for client in self.judged.keys() {
            let has = |all: &ClientRegistry| all.get(&client.peer).map(PadParty::from) == Some(*client);
            assert!(
                has(committee.clients()) || pinned.is_some_and(has),
                "the verdict on {} is kept although that bundle is no longer registered",
                client.peer
            );
        }
        if let (Some(pending), Some(open)) = (&self.pending, open) {
            let is_awaited = pending.aggregate.header == open.digest && open.aggregate.is_none();
            assert!(
                is_awaited,
                "an aggregate is pending that open round {} does not await",
                open.header.round
            );
        }
        assert!(
            !self.is_registered() || self.presence.is_present(),
            "the server is registered, but does not count itself as present"
        );
        let signing =
            committee.records().iter().filter(|kept| self.tried.contains_key(&Want::SignRecord(kept.digest)));
        self.promises.check_state(open, self.bundle.is_some(), &Vec::from_iter(signing));
        self.presence
            .check_state(Some(committee.opened()).filter(|last| *last == committee.previous().round));
        self.parts.check_state(committee.records().back().map(|kept| &*kept.record));
        self.detector.check_state(&self.links);
        self.divergence.check_state();
        if let (Some(turnout), Some((finalized, ..))) = (&self.turnout, self.newest()) {
            assert!(
                finalized < turnout.round,
                "the low turnout of round {} is shown after round {finalized} was finalized",
                turnout.round
            );
        }
        self.abandoned.iter().for_each(|last| self.check_state_of_abandoned(last));
        // A snapshot leaves the server without a bundle, and only the next input brings the rest up to date.
        if self.bundle.is_some() && !self.stopping.is_some_and(|stopping| stopping.finished) {
            let are_missing = self.entrusted.values().all(|said| membership::is_missing(committee, said));
            assert!(are_missing, "an announcement is kept although the log already reflects it");
            self.allow_list.iter().for_each(|list| list.check_state(committee.clients(), pinned));
        }
    }

    fn check_state_of_abandoned(&self, last: &Abandoned) {
        assert!(
            self.committee.previous().round < last.round,
            "abandoned round {} is shown after round {} was finalized",
            last.round,
            self.committee.previous().round
        );
        if let Some(open) = self.committee.open() {
            let is_overcome = match last.reason {
                Abandonment::Unsigned => open.refused.is_some(),
                Abandonment::NoAggregate | Abandonment::TooFewEnvelopes => open.aggregate.is_some(),
                Abandonment::MissingPartial => false,
            };
            assert!(
                !is_overcome,
                "abandoned round {} is shown although a later round has completed the failed step",
                last.round
            );
        }
        let turnout = self.turnout.as_ref().map(|turnout| turnout.round);
        if last.reason == Abandonment::TooFewEnvelopes {
            assert!(
                turnout >= Some(last.round),
                "round {} is shown with too few envelopes, but without its turnout",
                last.round
            );
        } else {
            assert!(
                turnout.is_none_or(|round| last.round < round),
                "a low turnout is shown although round {} was abandoned as {:?}",
                last.round,
                last.reason
            );
        }
        let blames = !last.missing.is_empty();
        let fits = match last.reason {
            Abandonment::Unsigned | Abandonment::MissingPartial => blames,
            Abandonment::NoAggregate => last.missing.len() <= 1,
            Abandonment::TooFewEnvelopes => !blames,
        };
        assert!(
            fits,
            "abandoned round {} blames {} nodes, which does not fit the reason {:?}",
            last.round,
            last.missing.len(),
            last.reason
        );
    }
}
