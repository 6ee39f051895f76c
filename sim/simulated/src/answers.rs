//! Records and replays the answers that clients give to `publish` steps.
//!
//! A procedure waits for these answers, so they determine when its later steps run. A silent run has no messages and
//! therefore replays the answers of the run that has them. Both runs then take each step at the same time.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::util::lock;

/// A node's report, with its time.
type NodeReport = (NodeId, Time, Fact);

/// The answers of one run. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct Answers(Arc<Mutex<Recording>>);

#[derive(Debug, Default)]
struct Recording {
    /// For each submission by a step: why the client refused the message, if it did.
    refusals: VecDeque<Option<String>>,
    /// The outcomes of messages, with the time at which the engine collected each.
    outcomes: VecDeque<(Time, NodeReport)>,
}

impl Answers {
    pub(super) fn record_refusal(&self, refusal: Option<String>) {
        lock(&self.0).refusals.push_back(refusal);
    }

    pub(super) fn replay_refusal(&self) -> Option<String> {
        lock(&self.0).refusals.pop_front().flatten()
    }

    /// Keeps the outcomes among these reports.
    pub(super) fn record_outcomes(&self, now: Time, told: &[NodeReport]) {
        let outcomes = told.iter().filter(|(.., fact)| matches!(fact, Fact::Published { .. }));
        lock(&self.0).outcomes.extend(outcomes.map(|outcome| (now, outcome.clone())));
    }

    /// Takes the outcomes that had been collected by this time.
    pub(super) fn replay_outcomes(&self, now: Time) -> Vec<NodeReport> {
        let outcomes = &mut lock(&self.0).outcomes;
        let due = outcomes.partition_point(|(collected, _)| *collected <= now);
        outcomes.drain(..due).map(|(_, outcome)| outcome).collect()
    }
}
