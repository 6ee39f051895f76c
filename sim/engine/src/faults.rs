//! The background faults of a scenario, and the state of the network.
//!
//! `schedule` decides when a fault is injected, and `injection` what it does to a node.

use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::scenario::Fault;
use zipnet_scenarios_format::verbs::FaultDo;
use zipnet_scenarios_format::words::Aspect;
use zipnet_sim_world::chance::{Chance, Occasion};

use self::injection::{Attempt, Impairment, Injection};
pub(crate) use self::injection::{OPERATIONS_MAX, READER_OPERATIONS_MAX, READER_POWER_WAIT};
use self::schedule::Schedule;
use crate::failure::StepResult;
use crate::processes::Processes;
use crate::selectors::{Selectors, pick};
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::site::wires::Wires;

mod injection;
mod schedule;

#[derive(Debug)]
pub(crate) struct Faults {
    /// One for each fault of the scenario.
    schedules: Vec<Schedule>,
    /// The mild fault that affects a node, if any. It is injected once, and not by its schedule.
    mild: Option<Schedule>,
    /// How often each kind of mild fault was injected.
    mild_counts: BTreeMap<String, u64>,
    /// The partitions that steps have made.
    wires: Wires,
    /// When a fault with a limited number of injections last affected a node.
    last_transient: Time,
}

impl Faults {
    pub(crate) fn new(scenario: &Scenario, chance: &Chance, nodes: usize) -> Self {
        Self {
            schedules: scenario.faults.iter().map(|fault| Schedule::new(fault, chance)).collect(),
            mild: None,
            mild_counts: BTreeMap::new(),
            wires: Wires::new(scenario, nodes),
            last_transient: Time::default(),
        }
    }

    /// The next time at which a fault starts or ends.
    pub(crate) fn next_deadline(&self) -> Time {
        let starts = self.schedules.iter().map(Schedule::next_injection);
        let ends = self.injections().map(Injection::next_deadline);
        starts.chain(ends).min().unwrap_or(Time::NEVER)
    }

    /// Whether a fault has frozen a node, or holds back its timers.
    pub(crate) fn suspends(&self, node: NodeId) -> bool {
        self.injections().any(|injection| injection.node == node && injection.impairment.suspends())
    }

    /// Whether a fault keeps a node from running, and will let it run again before this time.
    pub(crate) fn releases_before(&self, node: NodeId, time: Time) -> bool {
        self.injections().any(|it| it.node == node && it.impairment.stops() && it.ends < time)
    }

    /// When a fault with a limited number of injections last affected a node.
    pub(crate) const fn last_transient(&self) -> Time {
        self.last_transient
    }

    /// How often a fault was injected.
    pub(crate) fn count(&self, id: &str) -> u64 {
        self.schedules.iter().find(|schedule| schedule.fault().id == id).map_or(0, Schedule::count)
    }

    /// The same for each fault.
    pub(crate) fn counts(&self) -> BTreeMap<String, u64> {
        self.schedules.iter().map(|schedule| (schedule.fault().id.clone(), schedule.count())).collect()
    }

    pub(crate) const fn mild_counts(&self) -> &BTreeMap<String, u64> {
        &self.mild_counts
    }

    pub(crate) const fn has_mild_injection(&self) -> bool {
        self.mild.is_some()
    }

    /// Counts a mild fault, and injects its lasting part, if it has one.
    pub(crate) fn inject_mild<S: Site>(
        &mut self,
        processes: &mut Processes<'_, S>,
        name: &str,
        fault: Option<Fault>,
        node: NodeId,
        occasion: &mut Occasion,
    ) -> StepResult {
        *self.mild_counts.entry(name.to_owned()).or_default() += 1;
        let Some(fault) = fault else {
            processes.record_fault(name, node);
            return Ok(());
        };

        let schedule = self.mild.insert(Schedule::new(&fault, processes.progress().chance()));
        inject_into(schedule, processes, node, occasion)?;
        self.apply_to_network(processes.site());
        Ok(())
    }

    /// Ends the mild fault, even if its time is not over.
    pub(crate) fn end_mild<S: Site>(&mut self, processes: &mut Processes<'_, S>) -> StepResult {
        let Some(mut schedule) = self.mild.take() else { return Ok(()) };
        cut_power(&mut schedule, processes)?;
        for injection in schedule.injections() {
            injection.lift(processes)?;
        }
        self.apply_to_network(processes.site());
        Ok(())
    }

    /// The paths that steps have cut, as (sender, receiver).
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.wires.partitions()
    }

    /// Partitions `nodes` from those in `from`, or from all others.
    pub(crate) fn partition(
        &mut self,
        site: &mut impl Site,
        nodes: &[NodeId],
        from: Option<&[NodeId]>,
        one_way: bool,
    ) {
        self.wires.partition(nodes, from, one_way);
        self.apply_to_network(site);
    }

    /// Heals every partition that a step made.
    pub(crate) fn heal(&mut self, site: &mut impl Site) {
        self.wires.heal();
        self.apply_to_network(site);
    }

    /// Enables the faults of this step and ends the others. `None` means that the last step has ended.
    pub(crate) fn enter_step<S: Site>(
        &mut self,
        processes: &mut Processes<'_, S>,
        step: Option<&str>,
    ) -> StepResult {
        let now = processes.cluster().now();
        for schedule in &mut self.schedules {
            // Complete any power failure since the last poll, so that the node gets restarted.
            cut_power(schedule, processes)?;
            for injection in schedule.enter_step(now, step) {
                injection.lift(processes)?;
            }
        }
        self.apply_to_network(processes.site());
        Ok(())
    }

    /// Lifts the faults that have expired, and injects those that are due.
    pub(crate) fn poll<S: Site>(&mut self, processes: &mut Processes<'_, S>) -> StepResult {
        let now = processes.cluster().now();
        if let Some(mild) = &mut self.mild {
            cut_power(mild, processes)?;
            if mild.injections().iter().all(|injection| injection.ends <= now) {
                self.end_mild(processes)?;
            }
        }

        let mut has_changed = false;
        for index in 0..self.schedules.len() {
            let schedule = &mut self.schedules[index];
            has_changed |= cut_power(schedule, processes)?;
            if schedule.fault().times.is_some() && !schedule.injections().is_empty() {
                self.last_transient = now;
            }

            let expired = schedule.take_expired(now);
            let due = schedule.due(now);
            has_changed |= due.is_some() || !expired.is_empty();
            for injection in expired {
                injection.lift(processes)?;
            }

            if let Some(planned_ms) = due {
                schedule.decisions().decide(|occasion| {
                    occasion.choose(Aspect::At, |_| Some(planned_ms));
                    self.inject(index, processes, occasion)
                })?;
                self.schedules[index].plan(now);
            }
        }

        if has_changed {
            self.apply_to_network(processes.site());
        }
        Ok(())
    }

    /// Hands a node over to a step, by ending the faults that would freeze, stop or restart it.
    pub(crate) fn hand_over<S: Site>(
        &mut self,
        processes: &mut Processes<'_, S>,
        node: NodeId,
    ) -> StepResult {
        let taken =
            Vec::from_iter(self.schedules.iter_mut().flat_map(|schedule| schedule.take_stopping(node)));
        taken.into_iter().try_for_each(|injection| injection.cancel(processes))
    }

    fn inject<S: Site>(
        &mut self,
        index: usize,
        processes: &mut Processes<'_, S>,
        occasion: &mut Occasion,
    ) -> StepResult {
        let (target, _) = self.schedules[index].fault().act.aim();
        let mut candidates = Selectors::new(processes.cluster(), processes.progress()).candidates(target);
        candidates.retain(|node| self.can_target(index, *node));
        let Some(node) = pick(processes.cluster().cast(), occasion, &candidates) else { return Ok(()) };

        inject_into(&mut self.schedules[index], processes, node, occasion)
    }

    /// A fault cannot target a node that it already affects, or that another fault has stopped.
    fn can_target(&self, index: usize, node: NodeId) -> bool {
        let is_affected = self.schedules[index].injections().iter().any(|injection| injection.node == node);
        let is_stopped =
            self.injections().any(|injection| injection.node == node && injection.impairment.stops());
        !is_affected && !is_stopped
    }

    /// Applies the current partitions and link faults.
    fn apply_to_network(&self, site: &mut impl Site) {
        let link_faults = self.injections().filter_map(|injection| match injection.impairment {
            Impairment::Link(fault) => Some((injection.node, fault)),
            Impairment::PowerFailing { .. } | Impairment::Down | Impairment::Frozen | Impairment::Node(_) => {
                None
            }
        });
        site.set_network(self.wires.paths(link_faults));
    }

    fn injections(&self) -> impl Iterator<Item = &Injection> {
        self.schedules.iter().chain(&self.mild).flat_map(Schedule::injections)
    }
}

fn inject_into<S: Site>(
    schedule: &mut Schedule,
    processes: &mut Processes<'_, S>,
    node: NodeId,
    occasion: &mut Occasion,
) -> StepResult {
    match injection::attempt(processes.site(), &schedule.fault().act, node, occasion) {
        Attempt::Unsupported => {}
        Attempt::Complete => record_injection(schedule, processes, node),
        Attempt::Armed(injection) => schedule.add(injection),
        Attempt::Lasting(injection) => {
            record_injection(schedule, processes, node);
            schedule.add(injection);
            cut_power(schedule, processes)?;
        }
    }
    Ok(())
}

fn record_injection<S: Site>(schedule: &mut Schedule, processes: &mut Processes<'_, S>, node: NodeId) {
    schedule.count_injection();
    let fault = schedule.fault();
    // The coverage of a crash is recorded when the power fails.
    if !matches!(fault.act, FaultDo::Crash { .. }) {
        processes.cluster_mut().record_coverage(fault.act.verb(), node);
    }
    processes.record_fault(&fault.id, node);
}

/// Cuts the power of machines whose armed failure has triggered or timed out. Returns whether there were any.
fn cut_power<S: Site>(schedule: &mut Schedule, processes: &mut Processes<'_, S>) -> StepResult<bool> {
    let now = processes.cluster().now();
    let mut has_cut = false;
    for index in 0..schedule.injections().len() {
        let Injection { node, ends, impairment } = schedule.injections()[index];
        let Impairment::PowerFailing { disk, deadline } = impairment else { continue };
        if deadline > now && !processes.site().has_disk_failed(node) {
            continue;
        }

        if matches!(schedule.fault().act, FaultDo::Crash { at_operation: Some(_), .. }) {
            record_injection(schedule, processes, node);
        }
        processes.crash(node, disk)?;
        has_cut = true;

        // The time for which the node is down counts from now, not from the deadline.
        let early_nanos = u64::try_from(deadline.since(now).as_nanos()).unwrap_or(0);
        let ends = Time(ends.0.saturating_sub(early_nanos));
        schedule.replace(index, Injection { node, ends, impairment: Impairment::Down });
    }
    Ok(has_cut)
}
