//! Counts the rare states of a reader, so that a scenario can wait for each of them.

use std::sync::{Arc, Mutex};

use zipnet_scenarios_format::words::{Metric, Word as _};
use zipnet_sim_world::chain::{Kind, NodeIndex, Recorder};
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::{count, lock};

/// The states of one machine, over all its processes. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters {
    counted: Arc<Mutex<Vec<Metric>>>,
    /// The event log, in which each state is noted.
    log: Option<(Recorder, NodeIndex)>,
}

impl Counters {
    pub(crate) fn new(recorder: Recorder, node: NodeIndex) -> Self {
        Self { counted: Arc::default(), log: Some((recorder, node)) }
    }

    pub(crate) fn add(&self, metric: Metric) {
        if let Some((recorder, node)) = &self.log {
            recorder.note(now(), *node, Kind::Note, &format!("counted {metric}"));
        }
        lock(&self.counted).push(metric);
    }

    /// The value of the metric with this name, if it is one of these.
    pub(crate) fn get(&self, name: &str) -> Option<u64> {
        let metric = Metric::parse(name).filter(|metric| metric.is_of_readers())?;
        Some(count(lock(&self.counted).iter().filter(|counted| **counted == metric).count()))
    }
}
