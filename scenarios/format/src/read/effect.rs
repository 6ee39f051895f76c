//! Finds the faults and selectors that cannot take effect, and the actions that do not suit their nodes. The engine
//! finds everything else that has no effect.
//!
//! An action on several nodes is accepted if it can affect one of them.

use super::deviations;
use super::timeline::{Phase, candidates, executed, phases};
use crate::diagnostic::Kind;
use crate::node::{NodeRef, Role, Which};
use crate::reader::Reader;
use crate::scenario::{Deployment, Fault, Scenario, StepId};
use crate::value::{Span, Spread};
use crate::verbs::{Do, FaultDo};

/// Reports every fault, selector and action that cannot take effect.
pub(super) fn check(reader: &mut Reader<'_>, scenario: &Scenario) {
    for fault in &scenario.faults {
        if let Some(needed) = fault_lacks(scenario, fault) {
            let found = format!("`{}` on {}, which can have no effect", fault.act.verb(), fault.act.aim().0);
            reader.error(Kind::Unreachable, reader.word_at(fault.place), needed, found);
        }
    }
    for deployment in &scenario.deployments {
        let Deployment { down, readers, resuming, archives, relays, gated, .. } = deployment;
        let lists = [down, readers, resuming, archives, relays]
            .into_iter()
            .chain(gated.iter().map(|gated| &gated.guests));
        for node in lists.flatten().filter(|node| !matches!(node.which, Which::Number(_) | Which::All)) {
            let (span, expected) = (reader.string_at(&node.to_string()), "names or `:all` in a topology");
            reader.error(
                Kind::Unreachable,
                span,
                expected,
                format!("`{node}`, which matches no node before the run"),
            );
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
    // Faults end with the last step, which may be a generated one.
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
        | FaultDo::Throttle { lasts, .. }
        | FaultDo::Drift { lasts, .. } => (longest(lasts) == 0).then_some("a `lasts` above zero"),
    }
}

/// The nodes of an action, if it does not suit every node or duration.
fn affected(act: &Do) -> Option<&[NodeRef]> {
    match act {
        Do::Lie { node, .. }
        | Do::Pause { node, .. }
        | Do::Suspend { node, .. }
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
    match act {
        Do::Lie { deviation, .. } => deviations::lacks(scenario, *deviation, node),
        Do::Pause { r#for, .. } | Do::Suspend { r#for, .. } | Do::DelaySignatures { r#for, .. } => {
            (r#for.0.greatest().millis() == 0).then_some("a `for` above zero")
        }
        Do::ChangeAddress { .. } if role == Role::Client => {
            Some("a server or an aggregator, which has an address")
        }
        Do::Damage { .. } if role == Role::Client => Some("a server or an aggregator, which has databases"),
        Do::Serve { .. } if !deployment.is_archive(role, number) => Some("one of the `archives`"),
        Do::Platform { .. } | Do::Revoke { .. } if deployment.image(role, number).is_none() => {
            Some("one of the `guests`")
        }
        _ => None,
    }
}
