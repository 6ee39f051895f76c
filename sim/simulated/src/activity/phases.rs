//! Counts the one-way delays of each phase of a round, on a network whose latency is constant.

use std::collections::BTreeMap;
use std::time::Duration;

use zipnet_core::types::id::Round;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_sim_world::random::Quantiles;

/// Below this latency, disks and processors take too much of a round.
const LATENCY_MIN: Duration = Duration::from_millis(100);

/// Each phase ends when the first node logs its end. The header's begins when the leader proposes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Proposal,
    Header,
    Signatures,
    Clients,
    Aggregate,
    Partials,
}

#[derive(Debug)]
pub(super) struct Phases {
    latency: Duration,
    ends: BTreeMap<Round, BTreeMap<Phase, Time>>,
}

impl Phases {
    pub(super) fn at(latency: &Quantiles) -> Option<Self> {
        let is_constant = latency.quantile(10) == latency.quantile(990);
        let latency = latency.median();
        (is_constant && latency >= LATENCY_MIN).then(|| Self { latency, ends: BTreeMap::new() })
    }

    pub(super) fn logged(&mut self, now: Time, fact: &Fact) {
        let (round, phase) = match fact {
            Fact::RoundOpened { round, .. } => (*round, Phase::Header),
            Fact::RoundLive { round, .. } => (*round, Phase::Signatures),
            Fact::AggregateForwarded { round, .. } => (*round, Phase::Clients),
            Fact::AggregateApplied { round, .. } => (*round, Phase::Aggregate),
            Fact::RoundFinalized { end } => (end.round, Phase::Partials),
            _ => return,
        };
        self.note(now, round, phase);
    }

    pub(super) fn note(&mut self, now: Time, round: Round, phase: Phase) {
        self.ends.entry(round).or_default().entry(phase).or_insert(now);
    }

    /// The medians over the rounds that were finalized, for each phase and for all together.
    pub(super) fn medians(&self) -> Vec<(String, u64)> {
        let median = |from: Phase, to: Phase| {
            let finalized = self.ends.values().filter(|ends| ends.contains_key(&Phase::Partials));
            let mut times =
                Vec::from_iter(finalized.filter_map(|ends| Some(ends.get(&to)?.since(*ends.get(&from)?))));
            times.sort_unstable();
            let rounded = *times.get(times.len() / 2)? + self.latency / 2;
            u64::try_from(rounded.as_nanos() / self.latency.as_nanos()).ok()
        };
        let spans = [
            ("header", Phase::Proposal, Phase::Header),
            ("signatures", Phase::Header, Phase::Signatures),
            ("clients", Phase::Signatures, Phase::Clients),
            ("aggregate", Phase::Clients, Phase::Aggregate),
            ("partials", Phase::Aggregate, Phase::Partials),
            ("whole round", Phase::Proposal, Phase::Partials),
        ];
        let count = |(name, from, to)| Some((format!("one-way delays for the {name}"), median(from, to)?));
        spans.into_iter().filter_map(count).collect()
    }
}
