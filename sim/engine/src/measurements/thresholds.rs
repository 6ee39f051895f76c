//! Samples the metrics that have a threshold.

use core::iter;
use core::time::Duration;
use std::collections::BTreeMap;

use litemap::LiteMap;
use zipnet_core::types::time::Time;
use zipnet_reports_format::delivery::Delivery;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::{Metric, Stat, Word as _};

use crate::cluster::{Cluster, MAIN};
use crate::queries::reporting_roles;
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
    /// When the last sample was due, and how many rounds had been finalized by then.
    sampled_at: Time,
    sampled_rounds: usize,
}

/// The key of a result's `thresholds` that has the lowest value of a gauge with a lower bound.
#[must_use]
pub fn lowest_key(id: &str) -> String {
    format!("{id}:lowest")
}

impl Samples {
    pub(super) fn take_if_due<S: Site>(&mut self, cluster: &Cluster<S>, scenario: &Scenario) {
        let now = cluster.now();
        let rounds = cluster.observed().rounds().finalized_at(MAIN).len();
        if self.sampled_at.after(INTERVAL) <= now || self.sampled_rounds < rounds {
            self.sampled_at = now;
            self.sampled_rounds = rounds;
            self.take(cluster, scenario);
        }
    }

    /// Reads each metric on the running nodes of the first role that reports it.
    pub(super) fn take<S: Site>(&mut self, cluster: &Cluster<S>, scenario: &Scenario) {
        for metric in scenario.thresholds.iter().map(|threshold| threshold.metric) {
            let Some(role) = reporting_roles(metric).first() else { continue };
            for node in cluster.running(MAIN, *role) {
                let Some((low, high)) = extremes(cluster, node, metric) else { continue };
                let highest = self.highest.entry(metric).or_insert(high);
                *highest = high.max(*highest);

                // Until its first round, a server's gauges may still have their initial values.
                if is_gauge(metric) && cluster.node(node).log().count_since_start("round-finalized") > 0 {
                    let lowest = self.lowest.entry(metric).or_insert(low);
                    *lowest = low.min(*lowest);
                }
            }
        }
    }

    pub(super) fn values(&self, scenario: &Scenario, outcome: &Outcome) -> BTreeMap<String, Vec<u64>> {
        let mut all = BTreeMap::new();
        for threshold in &scenario.thresholds {
            let metric = threshold.metric;
            let values = match metric {
                Metric::Anonymity => anonymity_set_sizes(outcome),
                Metric::DeliveryMessages => outcome.delivery.iter().map(Delivery::counted).collect(),
                Metric::DeliveryPpm => outcome.delivery.iter().filter_map(Delivery::per_million).collect(),
                _ => Vec::from_iter(self.highest.get(&metric).copied()),
            };
            all.insert(threshold.id.clone(), values);

            if is_gauge(metric) && threshold.min.is_some() && threshold.stat != Stat::Max {
                all.insert(lowest_key(&threshold.id), Vec::from_iter(self.lowest.get(&metric).copied()));
            }
        }
        all
    }
}

/// The shortest and the longest round of a node. For any other metric, both are its current value.
fn extremes<S: Site>(cluster: &Cluster<S>, node: NodeId, metric: Metric) -> Option<(u64, u64)> {
    if metric == Metric::RoundDuration {
        let millis = |round: Option<Duration>| u64::try_from(round?.as_millis()).ok();
        let observed = cluster.node(node);
        return millis(observed.shortest_round()).zip(millis(observed.longest_round()));
    }
    let thousandths = cluster.site().metric(node, metric.name())?;
    let value = if metric.is_time() { thousandths } else { thousandths / 1_000 };
    Some((value, value))
}

/// One size for each finalized round.
fn anonymity_set_sizes(outcome: &Outcome) -> Vec<u64> {
    let times = |rounds: u64| usize::try_from(rounds).unwrap_or(usize::MAX);
    outcome.crowds.iter().flat_map(|(size, rounds)| iter::repeat_n(*size, times(*rounds))).collect()
}

/// Whether a metric can fall while a process runs.
fn is_gauge(metric: Metric) -> bool {
    reporting_roles(metric).contains(&Role::Server)
        && !metric.name().ends_with("_total")
        && metric != Metric::CommittedIndex
}
