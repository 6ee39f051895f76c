//! The invariants of a server that only the simulator checks: its caches, and what its status is made of.

use alloc::vec::Vec;

use super::{Abandoned, Server, Want, membership};
use crate::checks::{Check, Checks};
use crate::crypto::pad::PadParty;
use crate::machine::Abandonment;
use crate::types::time::Time;
use crate::wire::registry::ClientRegistry;

impl<C: Checks> Server<C> {
    /// Checks the state between two inputs. The deadline may be overdue at `now`.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_state(&self, now: Time) {
        assert!(self.now <= now, "the server's clock is ahead");
        let rules = [Check::RoundRises, Check::PromiseKept, Check::RecordsApplied];
        if !rules.into_iter().all(|rule| self.checks.enforce(rule)) {
            return;
        }
        let (committee, open) = (&self.committee, self.committee.open());
        let pinned = open.map(|open| &open.clients);
        for client in self.judged.keys() {
            let has = |all: &ClientRegistry| all.get(&client.peer).map(PadParty::from) == Some(*client);
            assert!(has(committee.clients()) || pinned.is_some_and(has), "a former client's verdict is kept");
        }
        if let (Some(pending), Some(open)) = (&self.pending, open) {
            let is_awaited = pending.aggregate.header == open.digest && open.aggregate.is_none();
            assert!(is_awaited, "an aggregate is held that the open round does not await");
        }
        assert!(
            !self.is_registered() || self.presence.is_present(),
            "the server has missed its registration"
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
            assert!(finalized < turnout.round, "a low turnout is shown after a finalized round");
        }
        self.abandoned.iter().for_each(|last| self.check_state_of_abandoned(last));
        // A snapshot leaves the server without a bundle, and only the next input brings the rest up to date.
        if self.bundle.is_some() && !self.stopping.is_some_and(|stopping| stopping.finished) {
            let are_missing = self.entrusted.values().all(|said| membership::is_missing(committee, said));
            assert!(are_missing, "an announcement is kept that the log no longer lacks");
            self.allow_list.iter().for_each(|list| list.check_state(committee.clients(), pinned));
        }
    }

    fn check_state_of_abandoned(&self, last: &Abandoned) {
        assert!(
            self.committee.previous().round < last.round,
            "an abandonment is shown after a finalized round"
        );
        if let Some(open) = self.committee.open() {
            let is_overcome = match last.reason {
                Abandonment::Unsigned => open.refused.is_some(),
                Abandonment::NoAggregate | Abandonment::TooFewEnvelopes => open.aggregate.is_some(),
                Abandonment::MissingPartial => false,
            };
            assert!(!is_overcome, "an abandonment is shown although a later round has completed that step");
        }
        let turnout = self.turnout.as_ref().map(|turnout| turnout.round);
        if last.reason == Abandonment::TooFewEnvelopes {
            assert!(turnout >= Some(last.round), "too few envelopes are shown without their turnout");
        } else {
            assert!(turnout.is_none_or(|round| last.round < round), "a turnout is shown with another reason");
        }
        let blames = !last.missing.is_empty();
        let fits = match last.reason {
            Abandonment::Unsigned | Abandonment::MissingPartial => blames,
            Abandonment::NoAggregate => last.missing.len() <= 1,
            Abandonment::TooFewEnvelopes => !blames,
        };
        assert!(fits, "the servers that an abandonment blames do not fit its reason");
    }
}
