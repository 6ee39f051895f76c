//! Samples the metrics that have a threshold.

use core::iter;
use core::time::Duration;
use std::collections::BTreeMap;

use litemap::LiteMap;
use zipnet_core::types::time::Time;
use zipnet_reports_format::delivery::Delivery;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::{Metric, Stat, Word as _};

use crate::Run;
use crate::site::cast::NodeId;
use crate::site::{Outcome, Site};

/// The longest time between two samples.
const INTERVAL: Duration = Duration::from_secs(1);

/// The extremes of each metric in a run. Durations are in milliseconds.
#[derive(Debug, Default)]
pub(super) struct Samples {
    highest: LiteMap<Metric, u64>,
    /// Only gauges have one.
    lowest: LiteMap<Metric, u64>,
    /// When the last sample was taken, and how many rounds had been finalized by then.
    last: (Time, usize),
}

/// The key of a result's `thresholds` that has the lowest value of a gauge with a lower bound.
#[must_use]
pub fn lowest_key(id: &str) -> String {
    format!("{id}:lowest")
}

impl<S: Site> Run<'_, S> {
    /// Samples after each interval, and after each round.
    pub(super) fn sample_if_due(&mut self) {
        let (now, rounds) = (self.now(), self.witness.finalized_at(0).len());
        let (sampled_at, sampled_rounds) = self.samples.last;
        if sampled_at.after(INTERVAL) <= now || sampled_rounds < rounds {
            self.samples.last = (now, rounds);
            self.sample();
        }
    }

    /// Reads each metric on the running nodes of the first role that reports it.
    pub(super) fn sample(&mut self) {
        for metric in self.scenario.thresholds.iter().map(|threshold| threshold.metric) {
            let Some(role) = roles(metric).first() else { continue };
            for node in self.up(0, *role) {
                let Some((low, high)) = self.extremes(node, metric) else { continue };
                let highest = self.samples.highest.entry(metric).or_insert(high);
                *highest = high.max(*highest);
                // Until then, a server's gauges may still have their initial values.
                if is_gauge(metric) && self.witness.of(node).lines_since_start("round-finalized") > 0 {
                    let lowest = self.samples.lowest.entry(metric).or_insert(low);
                    *lowest = low.min(*lowest);
                }
            }
        }
    }

    /// The shortest and the longest round of a node. For any other metric, both are its current value.
    fn extremes(&self, node: NodeId, metric: Metric) -> Option<(u64, u64)> {
        if metric == Metric::RoundDuration {
            let millis = |round: Option<Duration>| u64::try_from(round?.as_millis()).ok();
            let known = self.witness.of(node);
            return millis(known.shortest_round).zip(millis(known.longest_round));
        }
        let thousandths = self.site.metric(node, metric.name())?;
        let value = if metric.is_time() { thousandths } else { thousandths / 1_000 };
        Some((value, value))
    }

    /// The values that this run adds to each threshold.
    pub(super) fn threshold_values(&self, outcome: &Outcome) -> BTreeMap<String, Vec<u64>> {
        let Outcome { crowds, delivery, .. } = outcome;
        let mut all = BTreeMap::new();
        for threshold in &self.scenario.thresholds {
            let metric = threshold.metric;
            let values = match metric {
                Metric::Anonymity => {
                    let times = |rounds: u64| usize::try_from(rounds).unwrap_or(usize::MAX);
                    crowds.iter().flat_map(|(crowd, rounds)| iter::repeat_n(*crowd, times(*rounds))).collect()
                }
                Metric::DeliveryMessages => delivery.iter().map(Delivery::counted).collect(),
                Metric::DeliveryPpm => delivery.iter().filter_map(Delivery::per_million).collect(),
                _ => Vec::from_iter(self.samples.highest.get(&metric).copied()),
            };
            all.insert(threshold.id.clone(), values);
            if is_gauge(metric) && threshold.min.is_some() && threshold.stat != Stat::Max {
                all.insert(
                    lowest_key(&threshold.id),
                    Vec::from_iter(self.samples.lowest.get(&metric).copied()),
                );
            }
        }
        all
    }
}

/// Whether a metric can fall while a process runs.
fn is_gauge(metric: Metric) -> bool {
    roles(metric).contains(&Role::Server)
        && !metric.name().ends_with("_total")
        && metric != Metric::CommittedIndex
}

/// The roles that report a metric.
pub(super) const fn roles(metric: Metric) -> &'static [Role] {
    match metric {
        Metric::Anonymity | Metric::DeliveryMessages | Metric::DeliveryPpm => &[],
        Metric::Bonds | Metric::RoundStallCause | Metric::EvidenceEnding | Metric::Rejected => {
            &[Role::Server, Role::Aggregator, Role::Client]
        }
        Metric::ClientRegistrySize | Metric::RoundEnvelopesMissing => &[Role::Server, Role::Aggregator],
        Metric::LeaderIsLocal
        | Metric::CommittedIndex
        | Metric::RoundsFinalized
        | Metric::RoundsOpened
        | Metric::RoundsAbandoned
        | Metric::PartialsSubmitted
        | Metric::ClientsRefused
        | Metric::ServerRegistrySize
        | Metric::RoundParticipants
        | Metric::MinParticipants
        | Metric::RosterServers
        | Metric::RosterServersLive
        | Metric::RoundDuration
        | Metric::RoundStalled
        | Metric::RoundsSpoiled
        | Metric::RoundsSaturated => &[Role::Server],
        Metric::AggregatesForwarded
        | Metric::EnvelopesFolded
        | Metric::RelayedEnvelopes
        | Metric::ClientsLeftOut => &[Role::Aggregator],
        Metric::EnvelopesSealed
        | Metric::ReaderProvisional
        | Metric::ReaderLateConfirmations
        | Metric::ReaderOverflows
        | Metric::ReaderWrongPositions
        | Metric::ReaderHistoryFiles
        | Metric::ReaderFailedWrites
        | Metric::ArchiveTornStarts
        | Metric::ArchiveProvisionalStarts
        | Metric::ArchiveFilesSealed
        | Metric::ArchiveFilesDeleted
        | Metric::ArchiveDamagedCopies
        | Metric::ArchiveBadAnswers => &[Role::Client],
    }
}
