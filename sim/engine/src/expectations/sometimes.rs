//! Notices the situations that `sometimes` expectations require.

use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::{Expectation, StepId};
use zipnet_scenarios_format::verbs::Sometimes;

use crate::cluster::Cluster;
use crate::faults::Faults;
use crate::site::Site;
use crate::state::{Machines, Progress};

/// One for each `sometimes` of the scenario.
pub(crate) struct Situations<'a>(Vec<Situation<'a>>);

struct Situation<'a> {
    id: &'a str,
    kind: &'a Sometimes,
    /// The only step in which it counts.
    during: Option<&'a str>,
    /// Its [`counter`] when that step began.
    counter_before: u64,
    has_occurred: bool,
}

impl<'a> Situations<'a> {
    pub(crate) fn new(scenario: &'a Scenario) -> Self {
        let situations = scenario.expects.iter().filter_map(|expect| {
            let Expectation::Sometimes { situation, during } = &expect.what else { return None };
            let during = during.as_ref().map(|StepId(id)| id.as_str());
            Some(Situation {
                id: &expect.id,
                kind: situation,
                during,
                counter_before: 0,
                has_occurred: false,
            })
        });
        Self(situations.collect())
    }

    /// Sets aside what has occurred before a step.
    pub(crate) fn begin_step<S: Site>(
        &mut self,
        step: &str,
        cluster: &Cluster<S>,
        machines: &Machines,
        faults: &Faults,
    ) {
        for situation in self.0.iter_mut().filter(|situation| situation.during == Some(step)) {
            situation.counter_before = counter(situation.kind, cluster, machines, faults);
        }
    }

    pub(crate) fn poll<S: Site>(
        &mut self,
        cluster: &Cluster<S>,
        progress: &Progress<'_>,
        machines: &Machines,
        faults: &Faults,
    ) {
        for situation in self.0.iter_mut().filter(|situation| !situation.has_occurred) {
            let since = match situation.during {
                None => Time::default(),
                Some(step) if progress.step_id() == Some(step) => progress.step_start().at(),
                Some(_) => continue,
            };

            situation.has_occurred = match situation.kind {
                Sometimes::RoundStalled { r#for } => {
                    let last_round = cluster.observed().rounds().last_finalized_at().unwrap_or_default();
                    cluster.now().since(last_round.max(since)) >= r#for.duration()
                }
                kind => counter(kind, cluster, machines, faults) > situation.counter_before,
            };
            if situation.has_occurred {
                cluster.site().note(&format!("sometimes {}", situation.id));
            }
        }
    }

    /// By expectation: whether its situation has occurred.
    pub(crate) fn results(&self) -> BTreeMap<String, bool> {
        self.0.iter().map(|situation| (situation.id.to_owned(), situation.has_occurred)).collect()
    }
}

/// A number that starts at 0, and rises whenever the situation occurs. A stall is measured in time instead.
fn counter<S: Site>(kind: &Sometimes, cluster: &Cluster<S>, machines: &Machines, faults: &Faults) -> u64 {
    match kind {
        Sometimes::RoundAbandoned {} => cluster.observed().rounds().last_abandonment(),
        Sometimes::LeaderChanged {} => cluster.observed().last_leader_change(),
        Sometimes::WritesLost {} => cluster.site().lost_writes(),
        Sometimes::DamageNoticed {} => machines.disks_replaced(),
        Sometimes::FaultFired { fault } => faults.count(&fault.0),
        Sometimes::RoundStalled { .. } => 0,
    }
}
