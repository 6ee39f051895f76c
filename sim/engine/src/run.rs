//! The parts of one run, and the polling loop that lets time pass.
//!
//! A run is a single task, which sleeps for a fraction of a second or until something is due. All waiting goes through
//! [`Run::wait_until`], so that faults, workloads and expectations go on during every action and every wait.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_reports_format::Verdict;
use zipnet_scenarios_format::Scenario;
use zipnet_sim_world::chance::Chance;

use crate::cluster::Cluster;
use crate::conditions::Conditions;
use crate::expectations::Expectations;
use crate::failure::{Failures, Finding, StepResult, Timeline};
use crate::faults::Faults;
use crate::measurements::Measurements;
use crate::pauses::Pauses;
use crate::processes::Processes;
use crate::resignations::Resignations;
use crate::site::cast::NodeId;
use crate::site::{Later, Site};
use crate::state::{Caveats, Machines, Messages, Phase, Progress};
use crate::vacuity::{ActionEffects, Effects};
use crate::workloads::Workloads;

/// Each part keeps its own state private. The fields are visible so that a step can borrow several parts at once.
pub(crate) struct Run<'a, S> {
    pub(crate) cluster: Cluster<S>,
    pub(crate) progress: Progress<'a>,
    pub(crate) machines: Machines,
    pub(crate) messages: Messages,
    /// The variables that commands have set. All machines share them.
    pub(crate) shell_variables: BTreeMap<String, String>,
    pub(crate) faults: Faults,
    pub(crate) effects: Effects,
    pub(crate) timeline: Timeline,
    pub(crate) caveats: Caveats,
    pub(crate) measurements: Measurements,
    pub(crate) pauses: Pauses<'a>,
    pub(crate) resignations: Resignations,
    pub(crate) expectations: Expectations<'a>,
    workloads: Workloads,
}

impl<'a, S: Site> Run<'a, S> {
    pub(crate) fn new(scenario: &'a Scenario, site: S, chance: &Chance) -> Self {
        Self {
            progress: Progress::new(scenario, chance),
            machines: Machines::new(site.cast()),
            messages: Messages::default(),
            shell_variables: BTreeMap::new(),
            faults: Faults::new(scenario, chance, site.cast().len()),
            effects: Effects::new(scenario),
            timeline: Timeline::default(),
            caveats: Caveats::default(),
            measurements: Measurements::default(),
            pauses: Pauses::new(site.cast()),
            resignations: Resignations::default(),
            expectations: Expectations::new(scenario),
            workloads: Workloads::new(chance),
            cluster: Cluster::new(site),
        }
    }

    pub(crate) const fn scenario(&self) -> &'a Scenario {
        self.progress.scenario()
    }

    pub(crate) fn now(&self) -> Time {
        self.cluster.now()
    }

    pub(crate) const fn site(&mut self) -> &mut S {
        self.cluster.site_mut()
    }

    // Time.

    /// Lets time pass, polling whenever something is due.
    pub(crate) async fn wait_until(&mut self, deadline: Time) -> StepResult {
        loop {
            self.poll()?;
            let awaited = core::mem::take(&mut self.expectations.eventually);
            self.expectations.eventually = awaited.poll(&self.cluster, &self.conditions()).await?;

            let now = self.now();
            if now >= deadline {
                return Ok(());
            }
            let next = deadline.min(now.after(S::POLL_INTERVAL)).min(self.faults.next_deadline());
            self.site().sleep(next.since(now).max(Duration::from_millis(1))).await;
            self.effects.nodes_ran(self.cluster.site());
        }
    }

    pub(crate) async fn wait(&mut self, duration: Duration) -> StepResult {
        self.wait_until(self.now().after(duration)).await
    }

    /// Waits for one polling interval.
    pub(crate) async fn wait_briefly(&mut self) -> StepResult {
        self.wait(S::POLL_INTERVAL).await
    }

    /// Lets time pass until a value is available.
    pub(crate) async fn wait_for<T>(&mut self, later: Later<T>) -> StepResult<T> {
        let mut poll_value = match later {
            Later::Now(value) => return Ok(value),
            Later::Soon(poll_value) => poll_value,
        };
        loop {
            if let Some(value) = poll_value() {
                return Ok(value);
            }
            self.wait_briefly().await?;
        }
    }

    /// Does everything that needs no waiting.
    pub(crate) fn poll(&mut self) -> StepResult {
        self.processes().drain_events()?;
        let now = self.now();
        self.measurements.count_idle_time(&self.cluster);
        self.resignations.poll(&self.cluster, &self.machines);
        self.finish_foundings();
        self.check_pauses()?;
        self.check_limits(now)?;

        let (mut processes, faults) = self.processes_and_faults();
        processes.replace_damaged_disks()?;
        faults.poll(&mut processes)?;
        if self.progress.phase() == Phase::FinalChecks {
            return Ok(());
        }

        self.workloads.poll(&mut self.cluster, &self.progress, &mut self.effects);
        self.machines.watch_archives(now, |node| self.cluster.is_up(node));
        self.measurements.sample_if_due(&self.cluster, &self.progress);
        self.poll_situations();
        Ok(())
    }

    /// Records which `sometimes` expectations have been met.
    pub(crate) fn poll_situations(&mut self) {
        self.expectations.sometimes.poll(&self.cluster, &self.progress, &self.machines, &self.faults);
    }

    // Faults.

    /// Enables the faults of the current step, and ends the others.
    pub(crate) fn switch_faults(&mut self) -> StepResult {
        let step = self.progress.step_id();
        let (mut processes, faults) = self.processes_and_faults();
        faults.enter_step(&mut processes, step)
    }

    /// Ends the faults that would freeze, stop or restart a node on which a step is about to act.
    pub(crate) fn take_from_faults(&mut self, node: NodeId) -> StepResult {
        let (mut processes, faults) = self.processes_and_faults();
        faults.hand_over(&mut processes, node)
    }

    // Views, which borrow the parts that one job needs.

    pub(crate) const fn processes(&mut self) -> Processes<'_, S> {
        let (processes, _) = self.processes_and_faults();
        processes
    }

    pub(crate) const fn failures(&self) -> Failures<'_, S> {
        Failures::new(&self.cluster, &self.progress, &self.machines, &self.timeline)
    }

    pub(crate) const fn conditions(&self) -> Conditions<'_, S> {
        Conditions::new(&self.cluster, &self.progress, &self.messages, self.failures())
    }

    pub(crate) const fn effect_of(&mut self) -> ActionEffects<'_, S> {
        ActionEffects::new(&mut self.effects, &self.cluster, &self.progress, &self.machines)
    }

    pub(crate) const fn processes_and_faults(&mut self) -> (Processes<'_, S>, &mut Faults) {
        let Self { cluster, machines, effects, timeline, progress, faults, .. } = self;
        (Processes::new(cluster, machines, effects, timeline, progress), faults)
    }

    /// Once a deployment has a round, it has no founder, and no server starts a log unless it is told to.
    fn finish_foundings(&mut self) {
        for home in 0..self.cluster.cast().deployments().len() {
            if self.scenario().is_as_created() && self.cluster.has_had_round(home) {
                self.cluster.cast_mut().set_log_starter(home, None);
            }
        }
    }

    fn check_pauses(&mut self) -> StepResult {
        if self.faults.has_mild_injection() {
            self.pauses.excuse_until(self.cluster.now());
        }
        match self.pauses.measure_closed_gaps(&self.cluster, &self.machines, &mut self.progress) {
            Some(pause) => Err(pause.failure(&self.failures())),
            None => Ok(()),
        }
    }

    /// The final checks have no time limit, and as many events again as the procedure.
    fn check_limits(&self, now: Time) -> StepResult {
        let limits = self.scenario().limits;
        let is_ending = self.progress.phase() == Phase::FinalChecks;
        let events_max = if is_ending { 2 * limits.max_events } else { limits.max_events };

        let (limit, detail) = if self.cluster.site().events() > events_max {
            ("max_events", format!("more than {events_max} events happened"))
        } else if !is_ending && now > Time::default().after(limits.time_limit.duration()) {
            ("time_limit", format!("more than {} passed", limits.time_limit))
        } else {
            return Ok(());
        };
        Err(Finding::new(Verdict::Inconclusive, limit, "The scenario ends within its limits.", detail).into())
    }
}
