//! Election of the log's aggregator.
//!
//! A peer becomes the aggregator once a majority of the non-retired voters has approved the same bundle. Until then it
//! is a candidate. Only the aggregator can change the client registry by batch, or be named in the header of a first
//! round.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{Committee, Transition};
use crate::checks::{Check, Checks};
use crate::signatures::signed::{Attributed, is_majority};
use crate::types::id::{PeerId, Role};
use crate::types::refused::Refused;
use crate::wire::message::{Approval, Bundle};

/// How many candidates one server may approve at a time.
pub(super) const CANDIDATES_MAX: usize = 8;

/// A would-be aggregator whose bundle has some approvals, but no majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Candidate {
    pub(super) bundle: Bundle,
    pub(super) approvals: BTreeSet<PeerId>,
}

impl<C: Checks> Committee<C> {
    /// The bundle of the log's current aggregator.
    #[must_use]
    pub fn aggregator(&self) -> Option<&Bundle> {
        self.state.aggregator.as_ref()
    }

    /// The latest bundle with which `peer` is or was the log's aggregator.
    #[must_use]
    pub fn last_aggregator(&self, peer: &PeerId) -> Option<&Bundle> {
        let current = self.state.aggregator.as_ref().filter(|current| current.peer == *peer);
        current.or_else(|| self.state.replaced.get(peer))
    }

    /// Whether `server` has approved this candidate bundle. Always true for the bundle of the current aggregator.
    #[must_use]
    pub fn approves(&self, server: &PeerId, bundle: &Bundle) -> bool {
        self.state.aggregator.as_ref() == Some(bundle)
            || self
                .state
                .candidates
                .get(&bundle.peer)
                .is_some_and(|candidate| candidate.bundle == *bundle && candidate.approvals.contains(server))
    }

    /// The bundle with which `peer` is a candidate for aggregator: it has approvals, but no majority.
    #[must_use]
    pub fn candidate(&self, peer: &PeerId) -> Option<&Bundle> {
        self.state.candidates.get(peer).map(|candidate| &candidate.bundle)
    }

    pub(super) fn approve_aggregator(
        &mut self,
        index: u64,
        approval: &Approval,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        self.require_log(approval.log)?;
        let bundle = &approval.bundle;
        if bundle.role != Role::Aggregator {
            return Err(Refused::WrongRole);
        }
        let electorate: BTreeSet<_> = self.electorate().copied().collect();
        if !electorate.contains(&approval.server) {
            return Err(Refused::NotVoter);
        }
        let same = self.last_aggregator(&bundle.peer);
        if same.is_some_and(|current| bundle.epoch <= current.epoch) {
            return Err(if same == Some(bundle) { Refused::Duplicate } else { Refused::StaleEpoch });
        }
        // The limit is per server, so a Byzantine voter cannot crowd out the other servers' candidates.
        let approves = |candidate: &&Candidate| candidate.approvals.contains(&approval.server);
        let approved = self.state.candidates.values().filter(approves).count();
        let candidate = self.state.candidates.get(&bundle.peer);
        match candidate {
            Some(candidate) if bundle.epoch < candidate.bundle.epoch => return Err(Refused::StaleEpoch),
            Some(candidate) if candidate.bundle == *bundle => {
                if candidate.approvals.contains(&approval.server) {
                    return Err(Refused::Duplicate);
                }
            }
            Some(_) | None => self.check_bundle(bundle)?,
        }
        if approved >= CANDIDATES_MAX && candidate.is_none_or(|candidate| !approves(&candidate)) {
            return Err(Refused::TooMany);
        }
        approval.verified(&self.checks)?;
        // Approvals lapse when their server retires or stops being a voter.
        self.state.candidates.retain(|_, candidate| {
            candidate.approvals.retain(|server| electorate.contains(server));
            !candidate.approvals.is_empty()
        });
        let fresh = || Candidate { bundle: bundle.clone(), approvals: BTreeSet::new() };
        let candidate = self.state.candidates.entry(bundle.peer).or_insert_with(fresh);
        if candidate.bundle != *bundle {
            *candidate = fresh();
        }
        candidate.approvals.insert(approval.server);
        let approvals = candidate.approvals.intersection(&electorate).count();
        if is_majority(approvals, electorate.len()) || !self.checks.enforce(Check::MajorityApproves) {
            self.state.candidates.clear();
            self.state.replaced.remove(&bundle.peer);
            let before = self.state.aggregator.replace(bundle.clone());
            if let Some(before) = before.filter(|before| before.peer != bundle.peer) {
                self.state.replaced.insert(before.peer, before);
                // The open round names the replaced aggregator, so it survives only if its aggregate is already
                // applied.
                if self.state.open.as_ref().is_some_and(|open| open.aggregate.is_none()) {
                    self.abandon(index, transitions);
                }
            }
            transitions.push(Transition::AggregatorRegistered { aggregator: bundle.peer });
        }
        Ok(())
    }
}
