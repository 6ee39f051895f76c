//! Notes the operators without whom rounds have gone on, which only a `min_operators` below their number allows.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::node::Role;

use crate::cluster::Cluster;
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::state::Machines;

/// Each operator is named by its first server.
#[derive(Debug, Default)]
pub(crate) struct Resignations {
    /// When the last statement of an operator stopped naming servers.
    since: BTreeMap<NodeId, Time>,
    /// The operators without whom rounds have gone on.
    tolerated: BTreeSet<NodeId>,
}

impl Resignations {
    /// Records whether an operator's new statement is a resignation.
    pub(crate) fn record_statement(&mut self, operator: NodeId, servers: &[NodeId], now: Time) {
        if servers.is_empty() {
            self.since.entry(operator).or_insert(now);
        } else {
            self.since.remove(&operator);
        }
    }

    pub(crate) fn poll<S: Site>(&mut self, cluster: &Cluster<S>, machines: &Machines) {
        for (&operator, &since) in &self.since {
            let home = cluster.cast().get(operator).home;
            let last_round = cluster.observed().rounds().finalized_at(home).last();
            if self.tolerated.contains(&operator) || last_round.is_none_or(|at| *at <= since) {
                continue;
            }

            // A client whose descriptor no longer has the operator does not miss it.
            let tolerates = |client: NodeId| {
                let Some(([min_operators, ..], operators)) = &machines.of(client).descriptor_terms else {
                    return false;
                };
                let active = operators.iter().filter(|other| !self.since.contains_key(other)).count();
                operators.contains(&operator) && active >= *min_operators as usize
            };
            if cluster.running(home, Role::Client).into_iter().any(tolerates) {
                self.tolerated.insert(operator);
            }
        }
    }

    pub(crate) fn tolerated(&self) -> impl Iterator<Item = NodeId> {
        self.tolerated.iter().copied()
    }
}
