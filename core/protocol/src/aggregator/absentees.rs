//! Clients that have missed a repeat. Each of them ends a series early, so the aggregator leaves them out of the next
//! first rounds. This is local policy: a new identity evades it.
//!
//! A server or a relay can make honest clients miss a repeat, and leaving them out would shrink the anonymity set for
//! it. The penalty therefore applies only to a small share of the clients.

use alloc::collections::{BTreeMap, BTreeSet};

use super::LiveRound;
use crate::checks::{Check, Checks};
use crate::machine::{Outbox, Report};
use crate::types::id::{PeerId, Round};

/// How many first rounds a client is left out of after it has missed a repeat.
pub const ROUNDS_LEFT_OUT: u32 = 16;

/// For each client, how many first rounds it is still left out of.
#[derive(Debug, Default)]
pub(super) struct Absentees(BTreeMap<PeerId, u32>);

impl Absentees {
    /// Adds the clients that have missed a round that is being replaced. If that would make too many, it adds none,
    /// because they then have a common cause.
    pub(super) fn add(&mut self, ended: &LiveRound, checks: &impl Checks, out: &mut Outbox) {
        let missing: BTreeSet<PeerId> = ended.absentees().collect();
        let earlier = self.0.keys().filter(|client| !missing.contains(client)).count();
        if !are_few(earlier.saturating_add(missing.len()), ended.eligible(), checks) {
            return;
        }
        for client in missing {
            self.0.insert(client, ROUNDS_LEFT_OUT);
            out.report(Report::RepeatMissed { client, round: ended.header().round });
        }
    }

    /// Ends all penalties if the servers have not finalized an aggregate that lacked the penalized clients. They may need
    /// those clients although the header's floor was reached, because they do not count pending ones.
    pub(super) fn waive_if_needed(&mut self, ended: &LiveRound, finalized: Round) {
        if ended.has_left_out() && finalized < ended.header().round {
            self.0.clear();
        }
    }

    /// Counts a first round, and returns the clients to leave out of it.
    pub(super) fn next_round(&mut self) -> BTreeSet<PeerId> {
        let clients = self.0.keys().copied().collect();
        self.0.retain(|_, rounds| {
            *rounds = rounds.saturating_sub(1);
            *rounds > 0
        });
        clients
    }
}

/// Whether `count` is at most an eighth of `eligible`, rounded to the nearest number.
pub(super) fn are_few(count: usize, eligible: usize, checks: &impl Checks) -> bool {
    count <= eligible.saturating_add(4) / 8 || !checks.enforce(Check::FewLeftOut)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::Strict;

    #[test]
    fn an_eighth_of_the_clients_may_be_left_out() {
        for (eligible, most) in [(0, 0), (3, 0), (4, 1), (11, 1), (12, 2), (24, 3), (10_000, 1_250)] {
            assert!(are_few(most, eligible, &Strict) && !are_few(most + 1, eligible, &Strict), "{eligible}");
        }
    }
}
