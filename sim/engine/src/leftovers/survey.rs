//! The state of the cluster at one moment, in a form that does not depend on the site.

use zipnet_scenarios_format::node::Role;

use crate::cluster::Cluster;
use crate::observed::ObservedState;
use crate::site::Site;
use crate::site::cast::{Cast, NodeId};
use crate::state::{Machines, Progress};

/// A read-only view, from which each search for leftovers works.
pub(crate) struct Survey<'r> {
    pub(super) cast: &'r Cast,
    pub(super) observed: &'r ObservedState,
    pub(super) machines: &'r Machines,
    /// The nodes that have started, and that no step has left stopped.
    pub(super) in_service: Vec<NodeId>,
    /// The members that the procedure has removed on every server. They may be stopped or barred.
    pub(crate) removed_members: Vec<NodeId>,
    /// Within a `for_each`, a rolling change may not have reached a node yet.
    pub(super) is_in_loop: bool,
    /// By node.
    is_up: Vec<bool>,
}

impl<'r> Survey<'r> {
    pub(crate) fn new<S: Site>(
        cluster: &'r Cluster<S>,
        progress: &Progress<'_>,
        machines: &'r Machines,
    ) -> Self {
        let cast = cluster.cast();
        let has_started = |node: NodeId| cluster.is_up(node) || cluster.site().exit(node).is_some();
        let in_service =
            Vec::from_iter((0..cast.len()).filter(|node| has_started(*node) && !cast.is_kept_down(*node)));

        let is_removed = |member: &NodeId| {
            let mut servers = Vec::from_iter(cast.of_role(cast.get(*member).home, Role::Server));
            servers.retain(|server| in_service.contains(server));
            let has_removed =
                |server: &NodeId| machines.of(*server).removed_clients.contains(&cast.peer(*member));
            !servers.is_empty() && servers.iter().all(has_removed)
        };
        let removed_members = (0..cast.len()).filter(is_removed).collect();

        Self {
            cast,
            observed: cluster.observed(),
            machines,
            in_service,
            removed_members,
            is_in_loop: progress.loop_node().is_some(),
            is_up: (0..cast.len()).map(|node| cluster.is_up(node)).collect(),
        }
    }

    /// Whether a node runs with other settings than it would get now.
    pub(crate) fn has_stale_settings(&self, node: NodeId) -> bool {
        self.cast.has_unread_settings(node) && self.is_up(node)
    }

    pub(super) fn is_up(&self, node: NodeId) -> bool {
        self.is_up[node]
    }

    /// The running nodes of a deployment that have this role.
    pub(super) fn running(&self, home: usize, role: Role) -> Vec<NodeId> {
        self.cast.of_role(home, role).filter(|node| self.is_up(*node)).collect()
    }

    /// All nodes for which `applies` holds.
    pub(super) fn nodes_where(&self, applies: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        (0..self.cast.len()).filter(|node| applies(*node)).collect()
    }
}
