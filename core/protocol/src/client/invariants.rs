//! The invariants of a client that only simulations check, because they visit its whole state.

use alloc::collections::BTreeSet;

use super::{Client, ROUNDS_WAITED};
use crate::checks::{Check, Checks};
use crate::machine::RequestId;
use crate::types::id::PeerId;

impl<C: Checks> Client<C> {
    /// Asserts that the state is consistent once all jobs are done, and that the `unanswered` messages await an
    /// outcome.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_state(&self, unanswered: &BTreeSet<RequestId>) {
        let needed = [Check::SealOnce, Check::RosterSigned, Check::ServersJudged, Check::RepeatRoster];
        if self.stopped || !needed.into_iter().all(|check| self.checks.enforce(check)) {
            return;
        }
        self.check_state_of_keys();
        assert_eq!(
            self.named.is_some(),
            !self.headers.is_empty(),
            "an aggregator is named without a trusted header, or the reverse"
        );
        self.queue.check_state(&self.written().map(|(number, _)| number).collect(), unanswered);
        self.check_state_of_rounds();
        let sealed = self.current.as_ref().filter(|_| self.config.gates_servers);
        self.attestations.check_state(sealed.map(|current| &*current.header));
        self.check_state_of_countersignatures();
    }

    /// Asserts that the client knows the `aggregators` among its driver's `linked` peers, and keeps nothing of others.
    ///
    /// # Panics
    /// If it does not.
    pub fn check_state_of_links(&self, aggregators: &BTreeSet<PeerId>, linked: &BTreeSet<PeerId>) {
        assert!(aggregators.is_subset(&self.aggregators), "a linked aggregator is unknown to the client");
        assert!(self.aggregators.is_subset(linked), "an unlinked aggregator is kept");
        assert!(self.standbys.introduced.is_subset(linked), "an unlinked standby counts as introduced");
        for (relay, delegation) in &self.relays.delegations {
            assert!(linked.contains(relay), "the delegation of unlinked relay {relay} is kept");
            assert!(self.relays.listed.contains(relay), "the delegation of unlisted relay {relay} is kept");
            assert_eq!(delegation.relay, *relay, "a delegation is stored under the wrong relay");
        }
        for relay in &self.relays.listed {
            let (is_usable, delegation) = (self.can_use_relay(relay), self.relays.delegations.get(relay));
            let is_first = self.headers.is_empty() && linked.contains(relay);
            assert!(
                is_usable || !is_first || !aggregators.contains(relay),
                "linked relay {relay} is not usable for the first bundle"
            );
            assert!(
                !is_usable || is_first || delegation.is_some(),
                "relay {relay} counts as usable without a delegation"
            );
            if let Some((delegation, current)) = delegation.zip(self.current.as_ref())
                && delegation.first <= current.header.round
            {
                assert_eq!(
                    is_usable,
                    delegation.covers(&current.header),
                    "the usability of relay {relay} disagrees with its delegation for round {}",
                    current.header.round
                );
            }
        }
    }

    /// Asserts that the client has received the settings that its driver passes as inputs.
    ///
    /// # Panics
    /// If it has not.
    pub fn check_state_of_settings(&self, relays: &BTreeSet<PeerId>, floor: u32, countersigned: bool) {
        assert_eq!(self.relays.listed, *relays, "the relays are not the configured ones");
        assert_eq!(
            self.participant_floor.max(1),
            floor.max(1),
            "the participant floor differs from the configured one"
        );
        let is_required = countersigned && self.checks.enforce(Check::Countersigned);
        assert_eq!(
            self.requirement.is_some(),
            is_required,
            "countersignatures are not required as configured"
        );
    }

    fn check_state_of_rounds(&self) {
        let newest = self.headers.keys().next_back().copied().unwrap_or_default();
        let sealed = self.log.and_then(|log| self.sealed.get(&log));
        for ((round, digest), awaited) in &self.awaited {
            assert!(
                Some(round) <= sealed && *round <= newest,
                "an envelope of round {round} is awaited, which was not sealed in this log"
            );
            let known = self.headers.get(round);
            assert!(
                known.is_none_or(|known| known.digest == *digest),
                "an envelope of round {round} is awaited under a different header"
            );
            let is_in_time = match awaited.disclaimed_until {
                Some(until) => self.now < until,
                None => newest.0.saturating_sub(round.0) <= ROUNDS_WAITED,
            };
            assert!(
                is_in_time,
                "an envelope of round {round} is still awaited in round {newest}, after its time limit"
            );
        }
        for (round, kept) in &self.records {
            let Some(signed) = &kept.unconfirmed else { continue };
            assert_eq!(
                (Some(signed.record.log), signed.record.round),
                (self.log, *round),
                "a record is stored under the wrong log or round"
            );
            assert!(
                signed.provisional(),
                "the record of round {round} is kept without a majority of signatures"
            );
            assert!(
                !signed.confirmed() || self.requirement.is_some(),
                "the confirmed record of round {round} was not reported"
            );
        }
    }
}
