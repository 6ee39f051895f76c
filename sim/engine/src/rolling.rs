//! Warns of a rolling restart that does not wait for each server.

use zipnet_scenarios_format::node::Role;

use super::Run;
use crate::site::Site;
use crate::site::cast::NodeId;

impl<S: Site> Run<'_, S> {
    /// Called before a step stops these nodes. Stopping several servers at once is deliberate, and no rolling restart.
    pub(super) fn check_restart_order(&mut self, nodes: &[NodeId]) {
        let cast = self.site.cast();
        let mut servers = nodes.iter().copied().filter(|node| cast.get(*node).role == Role::Server);
        let Some(server) = servers.next() else { return };
        // Generated steps overlap restarts on purpose. They all have the line of `[generated]`.
        let is_generated =
            self.scenario.steps.iter().filter(|step| step.place.line == self.line()).count() > 1;
        if servers.next().is_some() || is_generated {
            self.machines.restarting = None;
        } else if self.site.is_up(server)
            && !self.witness.is_retired(server)
            && let Some(previous) = self.machines.restarting.replace(server)
            && previous != server
            && cast.get(previous).home == cast.get(server).home
            && self.site.is_up(previous)
            && self.witness.of(previous).lines_since_start("round-finalized") == 0
            && self.witness.of(previous).leader.is_none_or(|(_, leader, _)| leader.is_none())
        {
            let text = format!(
                "the step {} (line {}) stops {} before the restarted {} is back in the committee; wait with \
                 `until.rounds-finalized` first",
                self.step_id().unwrap_or_default(),
                self.line(),
                self.name(server),
                self.name(previous)
            );
            self.warn("early-restart", text);
        }
    }

    /// Called when an `until` is met. Any condition counts, because some changes allow no round until they are complete.
    pub(super) fn note_wait_for_restart(&mut self) {
        self.machines.restarting.take_if(|server| self.site.is_up(*server));
    }
}
