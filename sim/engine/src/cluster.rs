//! The nodes of a run: the site that controls them, and what they have reported.

use std::collections::BTreeSet;

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::node::Role;

use crate::observed::{Mark, Members, ObservedNode, ObservedState};
use crate::site::Site;
use crate::site::cast::{Cast, NodeId};

/// The index of the deployment that a scenario's `[topology]` describes. A node's `home` is such an index.
pub(crate) const MAIN: usize = 0;

pub(crate) struct Cluster<S> {
    site: S,
    observed: ObservedState,
    /// The states in which actions and faults have hit nodes.
    coverage: BTreeSet<String>,
}

impl<S: Site> Cluster<S> {
    pub(crate) fn new(site: S) -> Self {
        Self { observed: ObservedState::new(site.cast()), site, coverage: BTreeSet::new() }
    }

    pub(crate) const fn site(&self) -> &S {
        &self.site
    }

    pub(crate) const fn site_mut(&mut self) -> &mut S {
        &mut self.site
    }

    pub(crate) fn cast(&self) -> &Cast {
        self.site.cast()
    }

    pub(crate) fn cast_mut(&mut self) -> &mut Cast {
        self.site.cast_mut()
    }

    pub(crate) const fn observed(&self) -> &ObservedState {
        &self.observed
    }

    pub(crate) const fn observed_mut(&mut self) -> &mut ObservedState {
        &mut self.observed
    }

    /// What a node has reported about itself.
    pub(crate) fn node(&self, node: NodeId) -> &ObservedNode {
        self.observed.node(node)
    }

    pub(crate) fn name(&self, node: NodeId) -> &str {
        self.cast().name(node)
    }

    pub(crate) fn now(&self) -> Time {
        self.site.now()
    }

    /// Marks the current point among the reports that were collected so far.
    pub(crate) fn mark(&self) -> Mark {
        self.observed.mark(self.now())
    }

    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.site.is_up(node)
    }

    /// The running nodes of a deployment that have this role.
    pub(crate) fn running(&self, home: usize, role: Role) -> Vec<NodeId> {
        self.cast().of_role(home, role).filter(|node| self.is_up(*node)).collect()
    }

    pub(crate) fn running_servers(&self, home: usize) -> Vec<NodeId> {
        self.running(home, Role::Server)
    }

    /// Whether a deployment has ever finalized a round.
    pub(crate) fn has_had_round(&self, home: usize) -> bool {
        !self.observed.rounds().finalized_at(home).is_empty()
    }

    /// The leader of a deployment. If several servers claim to lead, the one with the highest term.
    pub(crate) fn leader(&self, home: usize) -> Option<NodeId> {
        let leaders = self.running_servers(home).into_iter().filter(|server| self.node(*server).leads());
        leaders.max_by_key(|server| self.node(*server).leadership())
    }

    /// The voters of the main deployment that have lost the disk which holds their vote.
    pub(crate) fn lost_votes(&self, members: &Members) -> impl Iterator<Item = NodeId> {
        members.voters.iter().filter_map(|(voter, store)| {
            let cast = self.cast();
            let owners =
                Vec::from_iter(cast.of_role(MAIN, Role::Server).filter(|node| cast.peer(*node) == *voter));
            let is_intact = owners.iter().any(|owner| self.node(*owner).store() == Some(*store));
            if is_intact { None } else { owners.first().copied() }
        })
    }

    /// Records the state in which an action or fault hits a node.
    pub(crate) fn record_coverage(&mut self, verb: &str, node: NodeId) {
        if !self.is_up(node) {
            return;
        }
        let is_in_repeat = self
            .running_servers(self.cast().get(node).home)
            .into_iter()
            .flat_map(|server| self.node(server).open_rounds())
            .any(|header| self.site.is_repeat(header));
        let during = if is_in_repeat { " during a repeat" } else { "" };
        self.coverage.insert(format!("{verb} {}{during}", self.node(node).situation()));
    }

    pub(crate) const fn coverage(&self) -> &BTreeSet<String> {
        &self.coverage
    }
}
