//! Finds waits that say nothing about the action before them, because they were satisfied before it.

use zipnet_scenarios_format::node::{NodeRef, Nodes, Which};
use zipnet_scenarios_format::scenario::{Step, Until};
use zipnet_scenarios_format::verbs::{Condition, Do};

use super::condition::Wait;
use super::{Going, Mark, Run};
use crate::site::Site;
use crate::site::cast::NodeId;

/// The kind of the warning about such a wait, and the end of its text.
pub(super) const EARLY_EVIDENCE: &str = "early-evidence";
pub(super) const EARLY: &str = "so it says nothing about that action";

/// The waits that follow a step's actions, if all of them held before those.
pub(super) struct Held<'a> {
    /// The step that waits.
    step: &'a Step,
    waits: Vec<(&'a Until, Wait)>,
}

impl<'a, S: Site> Run<'a, S> {
    /// Evaluates the waits that follow the actions of the step at `place`, before these begin. A wait that already holds is
    /// acceptable as a guard, provided that another one does not.
    pub(super) async fn held_before(&mut self, place: usize, mark: &Mark) -> Option<Held<'a>> {
        let step = self.waiting_step(place)?;
        let mut waits = Vec::new();
        for until in &step.untils {
            // Nodes that have not started yet cannot be examined.
            let Some(condition) = for_any_choice(&until.condition) else { continue };
            let Ok(wait) = self.begin_wait(&condition, mark.clone()).await else { continue };
            if self.is_met(&wait, until.place.line).await.unwrap_or(false) {
                waits.push((until, wait));
            }
        }
        (waits.len() == step.untils.len()).then_some(Held { step, waits })
    }

    /// The step at `place` if it waits, or else the next one, if that waits without acting.
    fn waiting_step(&self, place: usize) -> Option<&'a Step> {
        let step = &self.scenario.steps[place];
        if !step.untils.is_empty() {
            return Some(step);
        }
        let mut later = self.scenario.steps[place + 1..].iter().filter(|next| self.scenario.executes(next));
        // After a `wait`, a state that still holds is evidence. So is one that has survived a fault.
        let is_evidence = !self.scenario.faults.is_empty()
            || step.acts.iter().any(|act| matches!(act.verb, Do::Wait { .. }));
        later.next().filter(|next| {
            let is_same_turn = next.for_each.is_none() && next.with.is_some() == self.each.is_some();
            is_same_turn && !is_evidence && next.acts.is_empty()
        })
    }

    /// Objects to these waits if they still hold right after the actions of `acting`.
    pub(super) async fn judge_held(&mut self, acting: &Step, Held { step, waits }: Held<'a>) -> Going {
        for (until, wait) in &waits {
            if !self.is_met(wait, until.place.line).await? {
                return Ok(());
            }
        }
        let Some((until, _)) = waits.first() else { return Ok(()) };
        let is_own = step.id == acting.id;
        let why = format!(
            "{} was already true before the `do` of {} and is still true right after it, so waiting for it proves \
             nothing; use `check`, or wait for something that the `do` changes",
            until.condition.verb(),
            if is_own { "this step".to_owned() } else { format!("the step {}", acting.id) }
        );
        if is_own && waits.iter().all(|(until, wait)| wait.is_for(&until.condition)) {
            self.not_judged(&step.id, &step.say, until.place.line, why);
        } else if !waits.iter().all(|(_, wait)| self.is_for_settled(wait)) {
            // `judge_outcomes` reports the others.
            self.object(step, until, why);
        }
        Ok(())
    }

    /// Records which messages have their outcomes, before an action other than `publish`.
    pub(super) fn settle_outcomes(&mut self) {
        for (node, request) in self.requests.iter_mut() {
            request.is_settled = self.witness.of(*node).outcome(request.process, request.id).is_some();
        }
    }

    /// Whether a wait is only for such messages.
    fn is_for_settled(&self, wait: &Wait) -> bool {
        let is_settled = |node: &NodeId| self.requests.get(node).is_some_and(|request| request.is_settled);
        wait.publishers().is_some_and(|nodes| nodes.iter().all(is_settled))
    }

    /// Objects to a step that has waited for nothing but outcomes from before the last action. Unlike a state, an outcome
    /// never changes.
    pub(super) fn judge_outcomes(&mut self, step: &Step, waits: &[Wait]) {
        if let Some(until) =
            step.untils.first().filter(|_| waits.iter().all(|wait| self.is_for_settled(wait)))
        {
            let why =
                format!("the outcome came before the last action that the step {} follows, {EARLY}", step.id);
            self.object(step, until, why);
        }
    }

    /// Makes a strict run inconclusive, and warns in any other.
    fn object(&mut self, step: &Step, until: &Until, why: String) {
        if self.scenario.strict.is_some() {
            self.not_judged(&step.id, &step.say, until.place.line, why);
        } else {
            self.warn(EARLY_EVIDENCE, why);
        }
    }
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
