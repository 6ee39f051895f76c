//! The figures of a run: its counters, what the nodes do between rounds, and the metrics that have a threshold.

use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_reports_format::Counts;

use self::idle::Idle;
use self::thresholds::Samples;
pub use self::thresholds::lowest_key;
use crate::cluster::Cluster;
use crate::site::{Outcome, Site};
use crate::state::Progress;

mod idle;
mod thresholds;

#[derive(Debug, Default)]
pub(crate) struct Measurements {
    idle: Idle,
    samples: Samples,
    /// The counters at the end of the procedure, once it has ended.
    frozen: Option<Counters>,
}

#[derive(Clone, Debug)]
pub(crate) struct Counters {
    pub(crate) counts: Counts,
    /// The number of messages of each kind, in all and between rounds.
    pub(crate) sent: BTreeMap<String, u64>,
    pub(crate) idle_sent: BTreeMap<String, u64>,
    pub(crate) activity: BTreeMap<String, u64>,
    /// When they were read.
    pub(crate) at: Time,
}

impl Measurements {
    /// Called at each poll. It has no effect after [`Self::freeze_counters`].
    pub(crate) fn count_idle_time<S: Site>(&mut self, cluster: &Cluster<S>) {
        if self.frozen.is_none() {
            self.idle.poll(cluster.now(), cluster.observed().rounds().pause(), || cluster.site().counted());
        }
    }

    /// Samples the metrics after each interval, and after each round.
    pub(crate) fn sample_if_due<S: Site>(&mut self, cluster: &Cluster<S>, progress: &Progress<'_>) {
        self.samples.take_if_due(cluster, progress.scenario());
    }

    pub(crate) fn sample<S: Site>(&mut self, cluster: &Cluster<S>, progress: &Progress<'_>) {
        self.samples.take(cluster, progress.scenario());
    }

    /// The values that this run adds to each threshold.
    pub(crate) fn thresholds(
        &self,
        progress: &Progress<'_>,
        outcome: &Outcome,
    ) -> BTreeMap<String, Vec<u64>> {
        self.samples.values(progress.scenario(), outcome)
    }

    /// Keeps what follows the procedure out of the counters.
    pub(crate) fn freeze_counters<S: Site>(&mut self, cluster: &Cluster<S>, progress: &Progress<'_>) {
        self.frozen = Some(self.counters(cluster, progress));
    }

    pub(crate) fn counters<S: Site>(&self, cluster: &Cluster<S>, progress: &Progress<'_>) -> Counters {
        if let Some(frozen) = &self.frozen {
            return frozen.clone();
        }

        let (counts, sent) = cluster.site().counted();
        let totals = cluster.observed().totals();
        let mut counts = Counts {
            elections: totals.elections,
            rounds_opened: totals.opened,
            rounds_finalized: totals.finalized,
            rounds_abandoned: totals.abandoned,
            messages_landed: totals.landed,
            messages_lost: totals.lost,
            ..counts
        };
        let idle_sent = self.idle.report(&mut counts);

        let mut activity = cluster.site().activity();
        // The steps of real processes take other times, and no baseline is made of them.
        if !activity.is_empty() {
            for step in progress.records() {
                let Some(ended) = step.ended_s else { continue };
                activity.insert(format!("ms in step {}", step.id), ended.millis() - step.started_s.millis());
            }
        }
        Counters { counts, sent, idle_sent, activity, at: cluster.now() }
    }
}
