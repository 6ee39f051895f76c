//! When a node can be running, as far as the file says. Every doubt counts as running.

use crate::node::{NodeRef, Which};
use crate::scenario::{Scenario, Step};
use crate::verbs::Do;

/// A part of a run, from the point of view of one node.
pub(super) struct Phase<'a> {
    /// `None` after the written steps.
    pub(super) step: Option<&'a Step>,
    /// `None` for the waits and checks that follow a step's actions.
    act: Option<&'a Do>,
    /// Whether the node can be running.
    runs: bool,
}

impl Phase<'_> {
    /// Whether the node can be running while time passes.
    pub(super) fn is_active(&self) -> bool {
        self.runs && self.act.map_or(self.step.is_none_or(|step| !step.untils.is_empty()), takes_time)
    }
}

/// The steps that run in the scenario's configuration.
pub(super) fn executed(scenario: &Scenario) -> impl Iterator<Item = &Step> {
    scenario.steps.iter().filter(|step| scenario.executes(step))
}

/// Every node that a reference can mean, each by its number.
pub(super) fn candidates(scenario: &Scenario, reference: &NodeRef) -> impl Iterator<Item = (NodeRef, u32)> {
    let numbers = match reference.which {
        Which::Number(number) => number..=number,
        _ => 1..=scenario.deployment(reference).count(reference.role),
    };
    numbers.map(move |number| (NodeRef { which: Which::Number(number), ..reference.clone() }, number))
}

/// The phases of a run in order, for the node with this number.
pub(super) fn phases<'a>(scenario: &'a Scenario, (node, number): &(NodeRef, u32)) -> Vec<Phase<'a>> {
    let mut runs = scenario.deployment(node).starts(node.role, *number);
    let mut phases = Vec::new();
    for step in executed(scenario) {
        // The steps of a loop repeat, so a later one may start the node for an earlier one.
        let is_looped = step.for_each.is_some() || step.with.is_some();
        let in_loop = |other: &&Step| other.id == step.id || other.with.iter().any(|id| id.0 == step.id);
        if step.for_each.is_some() {
            let mut acts = executed(scenario).filter(in_loop).flat_map(|other| &other.acts);
            runs |= acts.any(|act| may_start(&act.verb, node));
        }
        for act in step.acts.iter().map(|act| &act.verb) {
            runs |= may_start(act, node);
            phases.push(Phase { step: Some(step), act: Some(act), runs });
            if let Do::Stop { node: nodes, .. } | Do::Crash { node: nodes, .. } = act {
                runs &= is_looped || !includes(&nodes.0, node);
            }
        }
        phases.push(Phase { step: Some(step), act: None, runs });
    }
    phases.push(Phase { step: None, act: None, runs: runs || scenario.generated.is_some() });
    phases
}

/// Whether these references select a running node in every run.
fn includes(references: &[NodeRef], node: &NodeRef) -> bool {
    references.iter().any(|it| is_like(it, node) && [Which::All, node.which].contains(&it.which))
}

fn may_start(act: &Do, node: &NodeRef) -> bool {
    let (Do::Start { node: nodes, .. }
    | Do::TryStart { node: nodes, .. }
    | Do::Restart { node: nodes, .. }
    | Do::Run { node: nodes, .. }) = act
    else {
        return false;
    };
    let may_mean = |it: &NodeRef| it.which == node.which || !matches!(it.which, Which::Number(_));
    nodes.0.iter().any(|it| is_like(it, node) && may_mean(it))
}

fn is_like(one: &NodeRef, other: &NodeRef) -> bool {
    (&one.instance, one.role) == (&other.instance, other.role)
}

fn takes_time(act: &Do) -> bool {
    match act {
        Do::Wait { r#for } => r#for.0.greatest().millis() > 0,
        Do::Start { .. }
        | Do::SetEnv { .. }
        | Do::SetDescriptor { .. }
        | Do::Wipe { .. }
        | Do::ChangeAddress { .. }
        | Do::Partition { .. }
        | Do::Heal { .. }
        | Do::Disk { .. }
        | Do::Damage { .. }
        | Do::Serve { .. }
        | Do::AllowClients { .. }
        | Do::AllowServers { .. }
        | Do::Lie { .. } => false,
        _ => true,
    }
}
