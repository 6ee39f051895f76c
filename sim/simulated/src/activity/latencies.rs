//! Measures how long after a round has opened, or after its process has started, a node reaches each stage.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{Digest, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_sim_engine::site::cast::NodeId;

#[derive(Debug, Default)]
pub(super) struct Latencies {
    /// The latest header of each round, and when the first server applied it.
    openings: BTreeMap<Round, (Digest, Time)>,
    /// When each node's process started, and which stages it has reached since.
    starts: BTreeMap<NodeId, (Time, BTreeSet<&'static str>)>,
    /// Milliseconds, by their beginning, the role and the stage.
    samples: BTreeMap<[&'static str; 3], Vec<u64>>,
}

impl Latencies {
    pub(super) fn started(&mut self, node: NodeId, now: Time) {
        self.starts.insert(node, (now, BTreeSet::new()));
    }

    pub(super) fn logged(&mut self, node: NodeId, role: &'static str, now: Time, fact: &Fact) {
        let mut sample = |beginning, since| {
            let millis = u64::try_from(now.since(since).as_millis()).unwrap_or(u64::MAX);
            self.samples.entry([beginning, role, fact.name()]).or_default().push(millis);
        };
        if let Fact::RoundOpened { round, header, .. } = fact
            && self.openings.get(round).is_none_or(|(known, _)| known != header)
        {
            self.openings.insert(*round, (*header, now));
        }
        if let Some((_, opened)) = round_of_stage(fact).and_then(|round| self.openings.get(&round)) {
            sample("opening", *opened);
        }
        if is_stage_of_start(fact)
            && let Some((started, reached)) = self.starts.get_mut(&node)
            && reached.insert(fact.name())
        {
            sample("start", *started);
        }
    }

    /// The median of each latency, which a few rounds under a fault do not change.
    pub(super) fn medians(&mut self) -> impl Iterator<Item = (String, u64)> {
        self.samples.iter_mut().map(|([beginning, role, stage], samples)| {
            let middle = samples.len() / 2;
            (format!("ms from {beginning} to {role} {stage}"), *samples.select_nth_unstable(middle).1)
        })
    }
}

const fn round_of_stage(fact: &Fact) -> Option<Round> {
    match fact {
        Fact::RoundFinalized { end } => Some(end.round),
        Fact::RoundLive { round, .. }
        | Fact::Sealed { round, .. }
        | Fact::SumForwarded { round, .. }
        | Fact::AggregateForwarded { round, .. }
        | Fact::RoundAbandoned { round, .. }
        | Fact::RecordSeen { round, .. } => Some(*round),
        _ => None,
    }
}

const fn is_stage_of_start(fact: &Fact) -> bool {
    matches!(
        fact,
        Fact::Linked { .. }
            | Fact::Leader { .. }
            | Fact::ServerRegistered { .. }
            | Fact::ClientsChanged { .. }
            | Fact::Enrolled { .. }
            | Fact::RecordSeen { .. }
    )
}
