//! Finds waits that say nothing about the action before them, because they were satisfied before it.

use zipnet_scenarios_format::node::{NodeRef, Nodes, Which};
use zipnet_scenarios_format::scenario::{Step, Until};
use zipnet_scenarios_format::verbs::Condition;

use super::waits;
use crate::conditions::Wait;
use crate::failure::StepResult;
use crate::observed::Mark;
use crate::run::Run;
use crate::site::Site;
use crate::state::{Messages, Progress};

/// The waits that follow a step's actions, if all of them held before those.
pub(super) struct AlreadyMet<'a> {
    /// The step that waits.
    step: &'a Step,
    waits: Vec<(&'a Until, Wait)>,
}

/// Evaluates the waits that follow the actions of the step at `index`, before these begin. A wait that already holds is
/// acceptable as a guard, provided that another one does not.
pub(super) async fn find_already_met<'a, S: Site>(
    run: &mut Run<'a, S>,
    index: usize,
    mark: &Mark,
) -> Option<AlreadyMet<'a>> {
    let step = waiting_step(&run.progress, index)?;
    let mut waits = Vec::new();
    for until in &step.untils {
        let Some(condition) = for_any_choice(&until.condition) else { continue };
        // Nodes that have not started yet cannot be examined.
        let Ok(wait) = waits::begin(run, &condition, mark.clone()).await else { continue };
        if run.conditions().is_met(&wait, until.place.line).await.unwrap_or(false) {
            waits.push((until, wait));
        }
    }
    (waits.len() == step.untils.len()).then_some(AlreadyMet { step, waits })
}

impl AlreadyMet<'_> {
    /// Objects to these waits if they still hold right after the actions of `acting`.
    pub(super) async fn check_after_actions<S: Site>(
        self,
        run: &mut Run<'_, S>,
        acting: &Step,
    ) -> StepResult {
        let Self { step, waits } = self;
        for (until, wait) in &waits {
            if !run.conditions().is_met(wait, until.place.line).await? {
                return Ok(());
            }
        }
        let Some((first, _)) = waits.first() else { return Ok(()) };

        let is_same_step = step.id == acting.id;
        let reason = format!(
            "{} was already true before the `do` of {} and is still true right after it, so waiting for it proves \
             nothing; use `check`, or wait for something that the `do` changes",
            first.condition.verb(),
            if is_same_step { "this step".to_owned() } else { format!("the step {}", acting.id) }
        );

        let is_exact = waits.iter().all(|(until, wait)| *wait.condition() == until.condition);
        // `check_outcomes` reports the waits for messages that were settled.
        if is_same_step && is_exact || !waits.iter().all(|(_, wait)| is_for_settled(&run.messages, wait)) {
            object(run, step, first, reason);
        }
        Ok(())
    }
}

/// Objects to a step that has waited for nothing but outcomes from before the last action. Unlike a state, an outcome never
/// changes.
pub(super) fn check_outcomes<S: Site>(run: &mut Run<'_, S>, step: &Step, waits: &[Wait]) {
    let Some(first) = step.untils.first() else { return };
    if waits.iter().all(|wait| is_for_settled(&run.messages, wait)) {
        let reason = format!(
            "the outcome came before the last action that the step {} follows, so it says nothing about that action",
            step.id
        );
        object(run, step, first, reason);
    }
}

/// The step at `index` if it waits, or else the next one, if that waits without acting.
fn waiting_step<'a>(progress: &Progress<'a>, index: usize) -> Option<&'a Step> {
    let scenario = progress.scenario();
    let step = &scenario.steps[index];
    if !step.untils.is_empty() {
        return Some(step);
    }

    // After a `wait`, a state that still holds is evidence. So is one that has survived a fault.
    let has_wait = step.acts.iter().any(|action| action.verb.is_wait());
    if has_wait || !scenario.faults.is_empty() {
        return None;
    }

    let next = scenario.steps[index + 1..].iter().find(|next| scenario.executes(next))?;
    let is_same_iteration = next.for_each.is_none() && next.with.is_some() == progress.loop_node().is_some();
    (is_same_iteration && next.acts.is_empty()).then_some(next)
}

/// Whether a wait is only for messages that had their outcomes before the last action.
fn is_for_settled(messages: &Messages, wait: &Wait) -> bool {
    wait.publishers().is_some_and(|clients| clients.iter().all(|client| messages.is_settled(*client)))
}

/// Makes the run inconclusive.
fn object<S: Site>(run: &mut Run<'_, S>, step: &Step, until: &Until, reason: String) {
    run.caveats.add_unchecked(&step.id, &step.say, until.place.line, reason);
}

/// A condition that draws no node, and implies this one whichever nodes its selectors will choose.
fn for_any_choice(condition: &Condition) -> Option<Condition> {
    let is_fixed = |node: &NodeRef| match node.which {
        Which::Number(_) | Which::All | Which::Each => true,
        Which::Any | Which::Rest | Which::Leader | Which::Follower | Which::Target => false,
    };
    let widen = |nodes: &mut Nodes| {
        nodes.0.iter_mut().filter(|node| !is_fixed(node)).for_each(|node| node.which = Which::All);
    };
    let mut condition = condition.clone();
    match &mut condition {
        Condition::Status { names: Some(named), .. } if !is_fixed(named) => return None,
        Condition::RoundsFinalized { node, .. }
        | Condition::LogEvent { node, .. }
        | Condition::Exited { node, .. }
        | Condition::Refused { node, .. }
        | Condition::Metric { node, .. }
        | Condition::Readiness { node, .. }
        | Condition::CaughtUp { node, .. }
        | Condition::Outcome { node, .. }
        | Condition::Status { node, .. } => widen(node),
        Condition::Voters { includes, excludes, .. } => {
            [includes, excludes].into_iter().flatten().for_each(widen)
        }
        Condition::Leader {} | Condition::Registered { .. } | Condition::Stalled { .. } => {}
    }
    Some(condition)
}
