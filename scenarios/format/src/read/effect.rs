//! Finds the faults, deviations and workloads that take effect in no run. A scenario with one would pass without having tested it.
//!
//! An action on several nodes is accepted if it can affect one of them.

use super::deviations;
use super::timeline::{Phase, candidates, executed, includes, phases};
use crate::diagnostic::Kind;
use crate::node::{NodeRef, Nodes, Role, Which};
use crate::reader::Reader;
use crate::scenario::{Fault, Scenario, StepId, Workload};
use crate::value::{Span, Spread};
use crate::verbs::{Do, FaultDo, WorkloadDo};
use crate::words::{Deviation, Disk};

const RUNNING: &str = "a node that runs while it lasts";

/// Reports every fault, workload and action that cannot take effect.
pub(super) fn check(reader: &mut Reader<'_>, scenario: &Scenario) {
    for fault in &scenario.faults {
        if let Some(needed) = fault_lacks(scenario, fault) {
            let found = format!("`{}` on {}, which can have no effect", fault.act.verb(), fault.act.aim().0);
            reader.error(Kind::Unreachable, reader.word_at(fault.place), needed, found);
        }
    }
    for workload in scenario.workloads.iter().filter(|_| scenario.strict.is_some()) {
        if let Some(needed) = workload_lacks(scenario, workload) {
            let found = format!("the workload {}, which can publish nothing", workload.id);
            reader.error(Kind::Unreachable, reader.word_at(workload.place), needed, found);
        }
    }
    for act in executed(scenario).flat_map(|step| &step.acts) {
        if let Some((nodes, needed)) = act_lacks(scenario, &act.verb) {
            let what = match &act.verb {
                Do::Lie { deviation, .. } => format!("\"{deviation}\""),
                other => format!("`{}`", other.verb()),
            };
            let nodes = Vec::from_iter(nodes.iter().map(ToString::to_string)).join(", ");
            let found = format!("{what} on {nodes}, which can have no effect");
            reader.error(Kind::Unreachable, reader.word_at(act.place), needed, found);
        }
    }
}

/// Whether a fault can take effect in some run of this scenario.
#[must_use]
pub fn can_take_effect(scenario: &Scenario, fault: &Fault) -> bool {
    fault_lacks(scenario, fault).is_none()
}

/// What a fault would need in order to take effect, if it cannot.
fn fault_lacks(scenario: &Scenario, fault: &Fault) -> Option<&'static str> {
    let (target, _) = fault.act.aim();
    if target.which == Which::Follower && scenario.deployment(target).servers == 1 {
        return Some("a second server to be the follower");
    }
    during_lacks(scenario, &fault.during, candidates(scenario, target)).or_else(|| argument_lacks(&fault.act))
}

/// The same for a workload.
fn workload_lacks(scenario: &Scenario, workload: &Workload) -> Option<&'static str> {
    let WorkloadDo::Publish { node: nodes, .. } = &workload.act;
    let all = nodes.0.iter().flat_map(|reference| candidates(scenario, reference));
    let writers =
        Vec::from_iter(all.filter(|(node, number)| !scenario.deployment(node).reads(node.role, *number)));
    if writers.is_empty() {
        return Some("a client that writes");
    }
    during_lacks(scenario, &workload.during, writers.into_iter())
}

/// What is missing for one of these nodes to run while time passes in these steps, or in any if none is named.
fn during_lacks(
    scenario: &Scenario,
    during: &[StepId],
    mut nodes: impl Iterator<Item = (NodeRef, u32)>,
) -> Option<&'static str> {
    let is_during = |id: &str| during.is_empty() || during.iter().any(|step| step.0 == id);
    if !executed(scenario).any(|step| is_during(&step.id)) {
        return Some("a step in `during` that is not skipped because of its `hardened`");
    }
    // Faults and workloads end with the last step, which may be a generated one.
    let is_generated = during.is_empty() && scenario.generated.is_some();
    let is_on = |phase: &Phase<'_>| phase.step.map_or(is_generated, |step| is_during(&step.id));
    let runs = |node| phases(scenario, &node).iter().any(|phase| is_on(phase) && phase.is_active());
    (!nodes.any(runs)).then_some("a step in which time passes while the target runs")
}

fn argument_lacks(act: &FaultDo) -> Option<&'static str> {
    let longest = |spread: &Spread<Span>| spread.0.greatest().millis();
    match act {
        FaultDo::Crash { .. } | FaultDo::Reset { .. } => None,
        FaultDo::Clock { jump, .. } => (longest(jump) < 1_000).then_some("a `jump` of at least 1s"),
        FaultDo::Lossy { loss, .. } if loss.max.get() == 0 => Some("a `loss` above zero"),
        FaultDo::Drift { permille, .. } if permille.get() == 1_000 => Some("a `permille` other than 1000"),
        FaultDo::SlowDisk { takes, .. } | FaultDo::SlowCpu { takes, .. } if takes.millis() == 0 => {
            Some("a `takes` above zero")
        }
        FaultDo::Slow { latency, .. } if latency.p99.0.greatest().millis() == 0 => {
            Some("a `latency` above zero")
        }
        FaultDo::Partition { lasts, .. }
        | FaultDo::Slow { lasts, .. }
        | FaultDo::Lossy { lasts, .. }
        | FaultDo::Pause { lasts, .. }
        | FaultDo::Suspend { lasts, .. }
        | FaultDo::SlowDisk { lasts, .. }
        | FaultDo::Repeat { lasts, .. }
        | FaultDo::Forge { lasts, .. }
        | FaultDo::Omit { lasts, .. }
        | FaultDo::SlowCpu { lasts, .. }
        | FaultDo::Narrow { lasts, .. }
        | FaultDo::Drift { lasts, .. } => (longest(lasts) == 0).then_some("a `lasts` above zero"),
    }
}

/// The nodes of an action, if it injects a fault.
fn affected(act: &Do) -> Option<&[NodeRef]> {
    match act {
        Do::Lie { node, .. }
        | Do::Crash { node, .. }
        | Do::Pause { node, .. }
        | Do::Suspend { node, .. }
        | Do::Partition { node, .. }
        | Do::Disk { node, .. }
        | Do::Damage { node, .. }
        | Do::Serve { node, .. }
        | Do::Platform { node, .. }
        | Do::ChangeAddress { node }
        | Do::Revoke { node } => Some(&node.0),
        Do::DelaySignatures { node, .. } => Some(core::slice::from_ref(node)),
        _ => None,
    }
}

/// The nodes of such an action, and what it would need in order to take effect, if it cannot.
fn act_lacks<'a>(scenario: &Scenario, act: &'a Do) -> Option<(&'a [NodeRef], &'static str)> {
    let nodes = affected(act)?;
    let mut needed = None;
    for node in nodes.iter().flat_map(|reference| candidates(scenario, reference)) {
        let lacks = node_lacks(scenario, act, &node)?;
        needed.get_or_insert(lacks);
    }
    Some((nodes, needed?))
}

/// The same for one of its nodes.
fn node_lacks(scenario: &Scenario, act: &Do, node: &(NodeRef, u32)) -> Option<&'static str> {
    let (deployment, role, number) = (scenario.deployment(&node.0), node.0.role, node.1);
    let all = phases(scenario, node);
    let now = all.iter().position(|phase| phase.act.is_some_and(|other| core::ptr::eq(other, act)))?;
    let has_run = all[..=now].iter().any(|phase| phase.runs);
    let replaces = |later: &Do| {
        later.verb() == act.verb() && affected(later).is_some_and(|nodes| includes(nodes, &node.0))
    };
    let runs_until_replaced =
        || all[now + 1..].iter().take_while(|phase| !phase.act.is_some_and(replaces)).any(Phase::is_active);
    let (is_effective, needed) = match act {
        Do::Lie { deviation: Deviation::Honest, .. } => return None,
        Do::Lie { deviation, .. } => {
            // A key stays leaked, whatever its node does afterwards.
            let acts = runs_until_replaced() || has_run && *deviation == Deviation::LeakIdentityKey;
            deviations::lacks(scenario, *deviation, node).map_or((acts, RUNNING), |needed| (false, needed))
        }
        Do::Pause { r#for, .. } | Do::Suspend { r#for, .. } | Do::DelaySignatures { r#for, .. }
            if r#for.0.greatest().millis() == 0 =>
        {
            (false, "a `for` above zero")
        }
        Do::Pause { .. } | Do::Suspend { .. } => (all[now].runs, RUNNING),
        Do::Partition { from: Some(from), .. } if !has_other_running(scenario, from, &node.0) => {
            (false, "another node that runs in `from`")
        }
        Do::Disk { state, .. } if *state != Disk::Sound => (runs_until_replaced(), RUNNING),
        Do::ChangeAddress { .. } if role == Role::Client => {
            (false, "a server or an aggregator, which has an address")
        }
        Do::Damage { .. } if role == Role::Client => {
            (false, "a server or an aggregator, which has databases")
        }
        Do::Crash { .. } | Do::Damage { .. } | Do::ChangeAddress { .. } => {
            (has_run, "a node that has been started")
        }
        Do::Serve { .. } => (deployment.is_archive(role, number), "one of the `archives`"),
        Do::Platform { .. } | Do::Revoke { .. } => {
            (deployment.image(role, number).is_some(), "one of the `guests`")
        }
        _ => (all.iter().any(|phase| phase.runs), "a node that is started"),
    };
    (!is_effective).then_some(needed)
}

fn has_other_running(scenario: &Scenario, nodes: &Nodes, node: &NodeRef) -> bool {
    let mut all = nodes.0.iter().flat_map(|reference| candidates(scenario, reference));
    all.any(|other| other.0 != *node && phases(scenario, &other).iter().any(|phase| phase.runs))
}
