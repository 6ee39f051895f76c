//! Selects the nodes that a verb's argument names. It waits for a leader if a selector needs one, and fails the step if no
//! node matches.

use core::time::Duration;

use zipnet_reports_format::{Item, Verdict};
use zipnet_scenarios_format::node::{NodeRef, Nodes, Which};
use zipnet_scenarios_format::scenario::Step;

use crate::failure::{EarlyEnd, StepResult};
use crate::run::Run;
pub(crate) use crate::selectors::Purpose;
use crate::selectors::Selectors;
use crate::site::Site;
use crate::site::cast::NodeId;
use crate::vacuity::Effect;

/// How long to wait for a leader when a selector needs one.
const LEADER_WAIT: Duration = Duration::from_secs(10);

/// How the failure of a step begins if a selector finds no node.
const NO_MATCH: &str = "no node matches";

/// What the failure of a check says if its step has acted on no node.
pub(crate) const NO_SUBJECT: &str = "there is no node to check";
/// What the failure of an action says if it needs a stopped node.
pub(crate) const STILL_RUNNING: &str = "is running and cannot";

/// Whether the first line of a failure says that a step could not be attempted, which shows no harm.
#[must_use]
pub fn is_impossible(failure: &str) -> bool {
    failure.starts_with(NO_MATCH) || failure.contains(NO_SUBJECT) || failure.contains(STILL_RUNNING)
}

/// The nodes that several references select, in order and without duplicates.
pub(crate) async fn nodes<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    purpose: Purpose,
) -> StepResult<Vec<NodeId>> {
    let mut selected = Vec::new();
    for reference in &nodes.0 {
        for node in resolve(run, reference, purpose).await? {
            if !selected.contains(&node) {
                selected.push(node);
            }
        }
    }
    Ok(selected)
}

/// The same for an argument that may be left out.
pub(crate) async fn optional_nodes<S: Site>(
    run: &mut Run<'_, S>,
    references: Option<&Nodes>,
    purpose: Purpose,
) -> StepResult<Vec<NodeId>> {
    match references {
        Some(references) => nodes(run, references, purpose).await,
        None => Ok(Vec::new()),
    }
}

/// The one node that a reference means.
pub(crate) async fn node<S: Site>(
    run: &mut Run<'_, S>,
    reference: &NodeRef,
    purpose: Purpose,
) -> StepResult<NodeId> {
    let selected = resolve(run, reference, purpose).await?;
    let Some(&first) = selected.first() else { return Err(no_match(run, reference)) };

    if selected.len() > 1
        && let Some(step) = run.progress.step()
    {
        let verb = run.progress.verb();
        let reason = format!("`{verb}` takes one node, so it applied only to {}", run.cluster.name(first));
        let item = Item::new(&step.id, &reference.to_string(), step.place.line, None);
        run.effects.record(run.cluster.cast(), step, item, Effect::Missing(reason));
    }
    Ok(first)
}

/// The same for an argument that may be left out, and that names a node to observe.
pub(crate) async fn optional_node<S: Site>(
    run: &mut Run<'_, S>,
    reference: Option<&NodeRef>,
) -> StepResult<Option<NodeId>> {
    match reference {
        Some(reference) => Ok(Some(node(run, reference, Purpose::Observe).await?)),
        None => Ok(None),
    }
}

/// Removes the nodes that a step's `except` names.
pub(crate) fn without_exceptions<S: Site>(
    run: &mut Run<'_, S>,
    step: &Step,
    mut nodes: Vec<NodeId>,
) -> Vec<NodeId> {
    let cast = run.cluster.cast();
    for exception in &step.except {
        let position = nodes.iter().position(|node| Some(*node) == cast.find(exception));
        let effect = Effect::had_if(position.is_some(), "the step would not have selected it anyway");
        let item = Item::new(&step.id, &format!("except {exception}"), step.place.line, None);
        run.effects.record(cast, step, item, effect);

        if let Some(position) = position {
            nodes.remove(position);
        }
    }
    nodes
}

async fn resolve<S: Site>(
    run: &mut Run<'_, S>,
    reference: &NodeRef,
    purpose: Purpose,
) -> StepResult<Vec<NodeId>> {
    let home = run.cluster.cast().home(reference);
    if matches!(reference.which, Which::Leader | Which::Follower) {
        wait_for_leader(run, home).await?;
    }

    let selected = Selectors::new(&run.cluster, &run.progress).resolve(reference, purpose);
    let Some(&first) = selected.first() else {
        // A start that finds no stopped node has no effect, which is not an error.
        let may_be_empty =
            purpose == Purpose::Start && matches!(reference.which, Which::All | Which::Any | Which::Rest);
        return if may_be_empty { Ok(selected) } else { Err(no_match(run, reference)) };
    };

    if reference.which == Which::All
        && purpose != Purpose::Observe
        && let Some(step) = run.progress.step()
    {
        return Ok(without_exceptions(run, step, selected));
    }

    let sets_target = match reference.which {
        Which::Any | Which::Leader | Which::Follower => purpose != Purpose::Observe,
        Which::Number(_) | Which::All | Which::Each | Which::Rest | Which::Target => false,
    };
    if sets_target {
        run.progress.set_target(home, reference.role, first);
    }
    Ok(selected)
}

async fn wait_for_leader<S: Site>(run: &mut Run<'_, S>, home: usize) -> StepResult {
    let deadline = run.now().after(LEADER_WAIT);
    while run.cluster.leader(home).is_none() && run.now() < deadline {
        run.wait_briefly().await?;
    }
    Ok(())
}

fn no_match<S: Site>(run: &Run<'_, S>, reference: &NodeRef) -> EarlyEnd {
    let mut detail = format!("{NO_MATCH} {reference} at this point");
    if reference.which == Which::Target {
        detail += &format!(", because no action has chosen a {} with a selector", reference.role);
    }
    run.failures().at_line(run.progress.step_line(), Verdict::NotConverged, None, detail)
}
