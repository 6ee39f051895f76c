//! Starts, kills and wipes nodes for both steps and faults, collects their reports, and checks their exits.

use zipnet_facts::ExitCode;
use zipnet_scenarios_format::words::DiskFate;

use crate::cluster::Cluster;
use crate::failure::{EarlyEnd, Failures, StepResult, Timeline};
use crate::site::cast::{Hint, NodeId};
use crate::site::{NodeEvent, Site, Stop};
use crate::state::{Machines, Progress};
use crate::vacuity::Effects;

/// Keeps the parts of a run up to date while it controls the nodes' processes. Nothing here lets time pass.
pub(crate) struct Processes<'r, S> {
    cluster: &'r mut Cluster<S>,
    machines: &'r mut Machines,
    effects: &'r mut Effects,
    timeline: &'r mut Timeline,
    progress: &'r Progress<'r>,
}

impl<'r, S: Site> Processes<'r, S> {
    pub(crate) const fn new(
        cluster: &'r mut Cluster<S>,
        machines: &'r mut Machines,
        effects: &'r mut Effects,
        timeline: &'r mut Timeline,
        progress: &'r Progress<'r>,
    ) -> Self {
        Self { cluster, machines, effects, timeline, progress }
    }

    pub(crate) const fn cluster(&self) -> &Cluster<S> {
        self.cluster
    }

    pub(crate) const fn cluster_mut(&mut self) -> &mut Cluster<S> {
        self.cluster
    }

    pub(crate) const fn site(&mut self) -> &mut S {
        self.cluster.site_mut()
    }

    pub(crate) const fn progress(&self) -> &'r Progress<'r> {
        self.progress
    }

    /// Collects the nodes' reports. It fails the run if a process has exited unexpectedly.
    pub(crate) fn drain_events(&mut self) -> StepResult {
        let events = self.site().drain_events().map_err(|stop| self.stopped(stop))?;
        for event in events {
            match event {
                NodeEvent::Reported { node, at, told } => {
                    self.cluster.observed_mut().record_report(node, at, told)
                }
                NodeEvent::Ended { node, asked } => {
                    self.cluster.observed_mut().record_end(node);
                    self.check_exit(node, asked)?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn start(&mut self, node: NodeId, bootstrap: &Hint) -> StepResult {
        if !self.cluster.is_up(node) {
            self.machines.peer_lists_mut().give_bootstrap(node, bootstrap, |other| self.cluster.is_up(other));
        }
        self.launch(node, bootstrap)
    }

    fn launch(&mut self, node: NodeId, bootstrap: &Hint) -> StepResult {
        // A fault may have started it meanwhile.
        if self.cluster.is_up(node) {
            return Ok(());
        }
        self.drain_events()?;

        if !self.cluster.cast().has_service(node) {
            let detail =
                format!("{} cannot start, because no command has installed it", self.cluster.name(node));
            return Err(self.failures().not_converged(Some(node), detail));
        }
        let was_stopped = self.cluster.cast().is_kept_down(node);
        self.machines.prepare_start(node, bootstrap, self.cluster.cast());
        self.machines
            .peer_lists_mut()
            .prepare_start(self.cluster.cast(), node, |other| self.cluster.is_up(other));
        let started = self.site().start(node, bootstrap);
        let line = self.progress.step_line();
        let started = started.map_err(|refusal| self.failures().unsupported_at("start", line, refusal))?;

        let peer = self.cluster.cast().peer(node);
        self.cluster.observed_mut().record_start(node, peer, started);
        self.machines.record_start(node, peer, self.cluster.site().public_address(node), was_stopped);
        self.machines.peer_lists_mut().record_start(node, peer);
        self.effects.node_started(node);
        Ok(())
    }

    /// Starts a node with the same bootstrap peers as its last process.
    pub(crate) fn start_again(&mut self, node: NodeId) -> StepResult {
        let bootstrap = self.machines.take_bootstrap(node).unwrap_or(Hint::Default);
        self.launch(node, &bootstrap)
    }

    /// Sends SIGKILL. For a guest this is a power failure, because its page cache is lost with the virtual machine.
    pub(crate) fn kill(&mut self, node: NodeId) -> StepResult {
        let is_guest = self.cluster.is_up(node) && self.cluster.cast().images.has_booted(node);
        let killed = if is_guest { self.site().crash(node, DiskFate::Torn) } else { self.site().kill(node) };
        killed.map_err(|stop| self.stopped(stop))?;
        self.record_end(node)
    }

    /// Cuts the power of a machine.
    pub(crate) fn crash(&mut self, node: NodeId, disk: DiskFate) -> StepResult {
        self.cluster.record_coverage("crash", node);
        self.site().crash(node, disk).map_err(|stop| self.stopped(stop))?;
        self.record_end(node)
    }

    pub(crate) fn wipe(&mut self, node: NodeId) -> StepResult {
        self.drain_events()?;
        self.site().empty_disk(node).map_err(|stop| self.stopped(stop))?;
        self.cluster.observed_mut().record_disk_loss(node);
        self.machines.record_wipe(node);
        Ok(())
    }

    /// Follows the operator procedure for a corrupt state folder: wipes it and restarts the node.
    pub(crate) fn replace_damaged_disks(&mut self) -> StepResult {
        while let Some(node) = (0..self.cluster.cast().len()).find(|node| self.has_noticed_damage(*node)) {
            self.machines.record_replaced_disk(node);
            self.wipe(node)?;
            if !self.cluster.cast().is_kept_down(node) {
                let servers = self.cluster.running_servers(self.cluster.cast().get(node).home);
                self.start(node, &Hint::Nodes(servers))?;
            }
        }
        Ok(())
    }

    /// Writes an injection into the record of the run, and into the timeline of a failure.
    pub(crate) fn record_fault(&mut self, id: &str, node: NodeId) {
        let text = format!("fault {id} on {}", self.cluster.name(node));
        self.cluster.site().note(&text);
        self.timeline.record_fault(self.cluster.now(), text);
    }

    fn record_end(&mut self, node: NodeId) -> StepResult {
        // Collect the last reports of the process while it still counts as running.
        self.drain_events()?;
        self.cluster.observed_mut().record_end(node);
        Ok(())
    }

    fn check_exit(&self, node: NodeId, was_asked_to_stop: bool) -> StepResult {
        let Some(exit) = self.cluster.site().exit(node) else { return Ok(()) };
        // A command may have asked it.
        let has_stopped = (was_asked_to_stop || self.cluster.cast().is_kept_down(node)) && exit.is(0);
        let is_retired =
            self.cluster.node(node).may_be_retired() && exit.is(ExitCode::Refused.number().into());

        if has_stopped
            || is_retired
            || self.has_noticed_damage(node)
            || self.progress.expects_exit(node, exit)
        {
            return Ok(());
        }
        Err(self.failures().unexpected_exit(node, exit))
    }

    /// Whether a node has exited because it detected the injected disk corruption.
    fn has_noticed_damage(&self, node: NodeId) -> bool {
        let corrupt = ExitCode::Data.number().into();
        self.machines.of(node).is_damaged
            && self.cluster.site().exit(node).is_some_and(|exit| exit.is(corrupt))
    }

    fn stopped(&self, stop: Stop) -> EarlyEnd {
        self.failures().site_stopped(stop)
    }

    const fn failures(&self) -> Failures<'_, S> {
        Failures::new(self.cluster, self.progress, self.machines, self.timeline)
    }
}
