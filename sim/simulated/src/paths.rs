//! Applies cut and degraded paths to the simulated network.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::wires::Paths;
use zipnet_sim_world::network::Ways;

use super::Machines;

/// For each node, the peers with which its paths are cut or degraded.
fn lacking(paths: &Paths) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
    let mut lacking: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for (from, to) in paths.cut.iter().chain(paths.models.keys()) {
        lacking.entry(*from).or_default().insert(*to);
        lacking.entry(*to).or_default().insert(*from);
    }
    lacking
}

impl Machines {
    /// Applies these network conditions.
    pub(super) fn rewire(&mut self, wanted: Paths) {
        let (now, lacking) = (self.simulation.now(), lacking(&wanted));
        let most = lacking.values().map(BTreeSet::len).max().unwrap_or_default();
        for node in 0..self.machines.len() {
            // A node that is cut off from all others counts as faulty. The others do not, as long as they can still
            // reach the aggregator.
            let is_aggregator = |other: &NodeId| self.cast.get(*other).role == Role::Aggregator;
            let is_struck = lacking
                .get(&node)
                .is_some_and(|others| 2 * others.len() > most || others.iter().any(is_aggregator));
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
    }
}
