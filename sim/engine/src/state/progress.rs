//! How far the procedure has come, and what its current step has done.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::time::Time;
use zipnet_reports_format::{Seconds, Step as StepRecord, StepOutcome};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::{NodeRef, Role, Which};
use zipnet_scenarios_format::scenario::Step;
use zipnet_scenarios_format::verbs::Check;
use zipnet_scenarios_format::words::Concern;
use zipnet_sim_world::chance::{Chance, Stream};

use super::exits::ExpectedExits;
use crate::observed::Mark;
use crate::site::Ended;
use crate::site::cast::{Cast, NodeId};

pub(crate) struct Progress<'a> {
    scenario: &'a Scenario,
    chance: Chance,
    phase: Phase,
    /// The current step, and the point at which it began.
    step: Option<&'a Step>,
    step_start: Mark,
    /// The action, condition or check that is being executed, and its line.
    verb: &'static str,
    verb_line: u32,
    /// The nodes that the current step has started, stopped or crashed.
    acted_on: BTreeSet<NodeId>,
    exits: ExpectedExits,
    /// The current node of a `for_each`.
    loop_node: Option<NodeId>,
    /// By deployment and role: the node that an action chose last, which `:target` means.
    targets: LiteMap<(usize, Role), NodeId>,
    /// By step: when it began for the first time.
    first_starts: BTreeMap<String, Time>,
    records: Vec<StepRecord>,
}

/// The parts of a run, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The steps, and the wait for each `eventually`.
    Procedure,
    /// Only workloads are active.
    Lingering,
    /// These count neither toward the scenario's time limit nor toward its expectations.
    FinalChecks,
}

impl<'a> Progress<'a> {
    pub(crate) fn new(scenario: &'a Scenario, chance: &Chance) -> Self {
        Self {
            scenario,
            chance: chance.clone(),
            phase: Phase::Procedure,
            step: None,
            step_start: Mark::default(),
            verb: "",
            verb_line: 1,
            acted_on: BTreeSet::new(),
            exits: ExpectedExits::default(),
            loop_node: None,
            targets: LiteMap::new(),
            first_starts: BTreeMap::new(),
            records: Vec::new(),
        }
    }

    pub(crate) const fn scenario(&self) -> &'a Scenario {
        self.scenario
    }

    pub(crate) const fn phase(&self) -> Phase {
        self.phase
    }

    pub(crate) const fn enter(&mut self, phase: Phase) {
        self.phase = phase;
    }

    /// `name` is the step's id, with the current node of its `for_each`.
    pub(crate) fn begin_step(&mut self, step: &'a Step, name: String, start: Mark, cast: &Cast) {
        self.records.push(StepRecord {
            id: name,
            say: step.say.clone(),
            started_s: Seconds::from_nanos(start.at().0),
            ended_s: None,
            outcome: StepOutcome::Unfinished,
            pause_s: None,
        });
        self.first_starts.entry(step.id.clone()).or_insert(start.at());

        self.step = Some(step);
        self.step_start = start;
        self.acted_on.clear();
        let loop_node = self.loop_node;
        self.exits.begin_step(step, |reference| possible_nodes(cast, loop_node, reference));
    }

    /// Records how the current step has ended. It stays the current one, so that a failure can name it.
    pub(crate) fn end_step(&mut self, outcome: StepOutcome, now: Time) {
        let Some(record) = self.records.last_mut() else { return };
        if outcome == StepOutcome::Done {
            record.ended_s = Some(Seconds::from_nanos(now.0));
        }
        record.outcome = outcome;
    }

    pub(crate) const fn end_procedure(&mut self) {
        self.step = None;
    }

    pub(crate) const fn step(&self) -> Option<&'a Step> {
        self.step
    }

    pub(crate) fn step_id(&self) -> Option<&'a str> {
        self.step.map(|step| step.id.as_str())
    }

    /// The line of the current step in the scenario file.
    pub(crate) fn step_line(&self) -> u32 {
        self.step.map_or(1, |step| step.place.line)
    }

    pub(crate) const fn step_start(&self) -> &Mark {
        &self.step_start
    }

    /// The random decisions of the current step, or of the time after the last one.
    pub(crate) fn step_stream(&self) -> Stream {
        self.chance.stream(Concern::Step, self.step_id().unwrap_or("end"))
    }

    pub(crate) const fn chance(&self) -> &Chance {
        &self.chance
    }

    /// Adds a gap between rounds to the record with this index, which keeps the longest.
    pub(crate) fn record_pause(&mut self, index: usize, length: Duration) {
        let length = Seconds::from_nanos(length.as_nanos().try_into().unwrap_or(u64::MAX));
        let longest = &mut self.records[index].pause_s;
        *longest = Some(length).max(*longest);
    }

    /// When a step began for the first time, if it has run.
    pub(crate) fn first_start_of(&self, id: &str) -> Option<Time> {
        self.first_starts.get(id).copied()
    }

    /// The steps so far, including the current one.
    pub(crate) fn records(&self) -> &[StepRecord] {
        &self.records
    }

    pub(crate) const fn begin_verb(&mut self, verb: &'static str, line: u32) {
        self.verb = verb;
        self.verb_line = line;
    }

    pub(crate) const fn verb(&self) -> &'static str {
        self.verb
    }

    pub(crate) const fn verb_line(&self) -> u32 {
        self.verb_line
    }

    /// The nodes that the current step has started, stopped or crashed.
    pub(crate) const fn acted_on(&self) -> &BTreeSet<NodeId> {
        &self.acted_on
    }

    pub(crate) fn add_acted_on(&mut self, nodes: &[NodeId]) {
        self.acted_on.extend(nodes);
    }

    pub(crate) const fn exits_mut(&mut self) -> &mut ExpectedExits {
        &mut self.exits
    }

    /// Whether the procedure waits for this exit, checks it, or allows it.
    pub(crate) fn expects_exit(&self, node: NodeId, exit: &Ended) -> bool {
        // A check without `node` is about the nodes of the step's actions.
        let mut checks = self.step.iter().flat_map(|step| &step.checks);
        let is_checked = checks.any(
            |check| matches!(&check.verb, Check::ExitCode { node: None, equals } if exit.is(equals.get())),
        );
        self.exits.includes(node, exit) || is_checked && self.acted_on.contains(&node)
    }

    pub(crate) const fn loop_node(&self) -> Option<NodeId> {
        self.loop_node
    }

    pub(crate) const fn set_loop_node(&mut self, node: Option<NodeId>) {
        self.loop_node = node;
    }

    pub(crate) fn target(&self, home: usize, role: Role) -> Option<NodeId> {
        self.targets.get(&(home, role)).copied()
    }

    pub(crate) fn set_target(&mut self, home: usize, role: Role, node: NodeId) {
        self.targets.insert((home, role), node);
    }

    /// Every node that a reference can mean in the current step.
    pub(crate) fn possible_nodes(&self, cast: &Cast, reference: &NodeRef) -> Vec<NodeId> {
        possible_nodes(cast, self.loop_node, reference)
    }
}

fn possible_nodes(cast: &Cast, loop_node: Option<NodeId>, reference: &NodeRef) -> Vec<NodeId> {
    if reference.which == Which::Each { Vec::from_iter(loop_node) } else { cast.matching(reference) }
}
