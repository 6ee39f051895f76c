//! Counts the rare states of a reader, so that a scenario can wait for each of them.

use std::sync::{Arc, Mutex};

use zipnet_scenarios_format::words::{Metric, Word as _};
use zipnet_sim_world::util::{count, lock};

/// The states of one machine, over all its processes. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters(Arc<Mutex<Vec<Metric>>>);

impl Counters {
    pub(crate) fn add(&self, metric: Metric) {
        lock(&self.0).push(metric);
    }

    /// The value of the metric with this name, if it is one of these.
    pub(crate) fn get(&self, name: &str) -> Option<u64> {
        let metric = Metric::parse(name).filter(|metric| metric.is_of_readers())?;
        Some(count(lock(&self.0).iter().filter(|counted| **counted == metric).count()))
    }
}
