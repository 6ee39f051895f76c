//! Applies cut and degraded paths to the simulated network, and tells the properties which nodes are affected.

use core::iter::successors;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_properties::{Internal, Seen, Setting};
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::wires::Paths;
use zipnet_sim_world::network::{Delay, Model, Ways};

use crate::machines::Machines;

/// Ends the count on a path that loses everything.
const LOSSES_MAX: u32 = 64;

/// A link is backed up if a message waits longer than this for its bandwidth. The engine polls at least this often, so
/// the properties learn of a backlog before it has an effect.
const QUEUED_MAX: Duration = Duration::from_millis(100);

/// For each node, the peers with which its paths are cut or degraded.
fn lacking(paths: &Paths) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
    let mut lacking: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (from, to) in paths.cut.iter().chain(paths.models.keys()) {
        lacking.entry(*from).or_default().insert(*to);
        lacking.entry(*to).or_default().insert(*from);
    }
    lacking
}

/// How long messages take on paths with this model.
pub(super) fn delays(model: &Model) -> Seen<'static> {
    // The number of messages in 10^8 that are lost so often in a row.
    let lost =
        successors(Some(100_000_000), |lost: &u64| Some(lost * u64::from(model.loss_permille) / 1_000));
    let repetitions = (0..LOSSES_MAX).zip(lost.skip(1)).take_while(|(_, lost)| *lost > 1);
    let waits: Duration = repetitions.map(|(repetition, _)| model.retransmission(repetition)).sum();
    Seen::Setting(Setting::Network {
        latency: model.latency.quantile(990),
        delay_max: model.latency.quantile(1_000) + waits,
    })
}

impl Machines {
    /// Applies these network conditions.
    pub(super) fn rewire(&mut self, wanted: Paths) {
        let (now, lacking) = (self.simulation.now(), lacking(&wanted));
        let most = lacking.values().map(BTreeSet::len).max().unwrap_or_default();
        // A node that is cut off from all others counts as faulty. The others do not, as long as they can still reach
        // the aggregator and each other.
        let is_cause = |node: &NodeId| lacking.get(node).is_some_and(|others| 2 * others.len() > most);
        let is_needed = |other: &NodeId| self.cast.get(*other).role == Role::Aggregator || !is_cause(other);
        for node in 0..self.machines.len() {
            let is_struck =
                is_cause(&node) || lacking.get(&node).is_some_and(|others| others.iter().any(is_needed));
            if lacking.contains_key(&node) || self.struck.contains(&node) {
                self.collector.hindered(node, now, "bad paths", !is_struck);
            }
            if is_struck {
                self.struck.insert(node);
            } else {
                self.struck.remove(&node);
            }
        }
        let earlier = core::mem::replace(&mut self.paths, wanted);
        self.apply_cuts(earlier.clone());
        self.apply_models(&earlier);
    }

    /// Reports what the scenario's own loss and bandwidth have delayed since the last call.
    pub(super) fn report_delays(&mut self) {
        let now = self.simulation.now();
        let backlog = |node, over| self.collector.hindered(node, now, "a backlog", over);
        for Delay { ends, queued, excess } in self.simulation.network().take_delays() {
            let nodes = ends.iter().filter_map(|end| NodeId::try_from(end.0).ok());
            let nodes = nodes.filter(|node| *node < self.machines.len());
            for node in nodes.clone().filter(|_| queued > QUEUED_MAX) {
                let until = self.backed_up.entry(node).or_insert_with(|| {
                    backlog(node, false);
                    now
                });
                *until = now.after(queued).max(*until);
            }
            // A client's link concerns no other client, and no envelope passes between two servers.
            let with = |role| nodes.clone().find(|node| self.cast.get(*node).role == role);
            if !excess.is_zero()
                && let Some(node) = with(Role::Client).or_else(|| with(Role::Aggregator))
            {
                self.collector.look(node, now, Seen::Internal(Internal::Delayed(excess)));
            }
        }
        self.backed_up.extract_if(.., |_, until| *until <= now).for_each(|(node, _)| backlog(node, true));
    }

    fn apply_cuts(&self, mut earlier: Paths) {
        let (network, index) = (self.simulation.network(), |node| self.index(node));
        let over: Vec<_> = earlier.cut.difference(&self.paths.cut).copied().collect();
        for (from, to) in over {
            if earlier.cut.contains(&(from, to)) {
                // Mending is for both directions.
                network.mend(index(from), index(to));
                earlier.cut.remove(&(from, to));
                earlier.cut.remove(&(to, from));
            }
        }
        for (from, to) in self.paths.cut.difference(&earlier.cut) {
            network.cut(index(*from), index(*to), Ways::One);
        }
    }

    fn apply_models(&self, earlier: &Paths) {
        if self.paths.models == earlier.models {
            return;
        }
        let network = self.simulation.network();
        network.reset_models();
        for ((from, to), model) in &self.paths.models {
            network.set_model(self.index(*from), self.index(*to), *model);
        }
        network.requeue();
    }
}
