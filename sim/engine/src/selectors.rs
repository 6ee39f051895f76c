//! Resolves node names and selectors, such as `server:leader`, against the current state of the cluster.

use zipnet_scenarios_format::node::{NodeRef, Which};
use zipnet_sim_world::chance::Occasion;

use crate::cluster::Cluster;
use crate::site::Site;
use crate::site::cast::{Cast, NodeId};
use crate::state::Progress;

/// What the nodes are selected for, which determines the meaning of `:all`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Starting them: `:all`, `:any` and `:rest` select among the nodes that are down.
    Start,
    /// Reconfiguring them: `:all` selects every node.
    Configure,
    /// Any other action: `:all` selects the nodes that are up.
    Act,
    /// Examining or dialing them, which does not change `:target`.
    Observe,
}

pub(crate) struct Selectors<'r, S> {
    cluster: &'r Cluster<S>,
    progress: &'r Progress<'r>,
}

impl<'r, S: Site> Selectors<'r, S> {
    pub(crate) const fn new(cluster: &'r Cluster<S>, progress: &'r Progress<'r>) -> Self {
        Self { cluster, progress }
    }

    /// The nodes that a step's reference means now. For `any` and `follower`, that is a random decision of the step.
    pub(crate) fn resolve(&self, reference: &NodeRef, purpose: Purpose) -> Vec<NodeId> {
        let cast = self.cluster.cast();
        match reference.which {
            Which::Number(_) => Vec::from_iter(cast.find(reference)),
            Which::Each => Vec::from_iter(self.progress.loop_node()),
            Which::Target => Vec::from_iter(self.target(reference)),
            Which::Leader => Vec::from_iter(self.cluster.leader(cast.home(reference))),
            Which::All | Which::Any | Which::Rest if purpose == Purpose::Start => self.stopped(reference),
            Which::All if purpose == Purpose::Configure => cast.matching(reference),
            Which::All | Which::Rest => self.candidates(reference),
            Which::Any | Which::Follower => self.draw(&self.candidates(reference)),
        }
    }

    /// The running nodes that a reference may mean at this moment. For `any` and `follower`, the caller picks one.
    pub(crate) fn candidates(&self, reference: &NodeRef) -> Vec<NodeId> {
        let cast = self.cluster.cast();
        let home = cast.home(reference);
        let is_meant = |node: NodeId| match reference.which {
            Which::All | Which::Any => true,
            Which::Number(_) => cast.find(reference) == Some(node),
            Which::Each => self.progress.loop_node() == Some(node),
            Which::Target => self.target(reference) == Some(node),
            Which::Leader => self.cluster.leader(home) == Some(node),
            Which::Follower => self.cluster.leader(home) != Some(node),
            Which::Rest => self.excluded(reference) != Some(node),
        };

        let mut running = self.cluster.running(home, reference.role);
        running.retain(|node| is_meant(*node));
        running
    }

    fn stopped(&self, reference: &NodeRef) -> Vec<NodeId> {
        let mut stopped = self.cluster.cast().matching(reference);
        stopped.retain(|node| !self.cluster.is_up(*node) && self.excluded(reference) != Some(*node));
        if reference.which == Which::Any && !stopped.is_empty() { self.draw(&stopped) } else { stopped }
    }

    fn draw(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let node = self.progress.step_stream().decide(|step| pick(self.cluster.cast(), step, nodes));
        Vec::from_iter(node)
    }

    fn target(&self, reference: &NodeRef) -> Option<NodeId> {
        self.progress.target(self.cluster.cast().home(reference), reference.role)
    }

    /// The node that a `:rest` leaves out.
    fn excluded(&self, reference: &NodeRef) -> Option<NodeId> {
        if reference.which != Which::Rest {
            return None;
        }
        let has_role = |node: &NodeId| self.cluster.cast().get(*node).role == reference.role;
        self.progress.loop_node().filter(has_role).or_else(|| self.target(reference))
    }
}

/// One of these nodes, which have the same role and deployment.
pub(crate) fn pick(cast: &Cast, occasion: &mut Occasion, nodes: &[NodeId]) -> Option<NodeId> {
    occasion.node(nodes, |node| cast.get(node).number.into())
}
