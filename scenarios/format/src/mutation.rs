//! The mutants of a scenario: copies of it in which the operator makes one mistake.
//!
//! [`mutants`] lists them in a fixed order, and the table `[mutant]` selects one by its position in that list.
//!
//! - `kind`: whether a step belongs to the operator, causes an incident, waits or only asserts.
//! - `outline`: the loops of a procedure, and where its changes are.
//! - `omitted_node`: leaves one node out of a step.
//! - `exchange`: exchanges two steps.

use crate::Scenario;
use crate::node::NodeRef;
use crate::scenario::{Placed, Step};
use crate::value::{Draw, Drawn, Span};
use crate::verbs::Do;

mod exchange;
mod kind;
mod omitted_node;
mod outline;

pub use kind::StepKind;
use omitted_node::Running;
use outline::Outline;

/// One mistake in one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mutant {
    /// The index of the step.
    pub step: usize,
    /// What the operator does wrong there.
    pub mistake: Mistake,
}

/// What an operator does wrong in a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mistake {
    /// Skips the step, with its waits and checks.
    SkipStep,
    /// Omits the action with this index.
    OmitAction(usize),
    /// Omits the `wait`, or the command that only asks, that is the action with this index.
    OmitPause(usize),
    /// Omits the `until` with this index.
    OmitUntil(usize),
    /// Leaves this node out of the step's loop and actions.
    OmitNode(NodeRef),
    /// Exchanges the step with the later one at this index. Steps of different loops move with their loops.
    Exchange(usize),
}

impl Mistake {
    /// Whether a step counts as needed only if this is noticed. Most waits are assertions too, and many orders are right.
    #[must_use]
    pub const fn must_be_noticed(&self) -> bool {
        match self {
            Self::SkipStep | Self::OmitAction(_) | Self::OmitNode(_) => true,
            Self::OmitPause(_) | Self::OmitUntil(_) | Self::Exchange(_) => false,
        }
    }
}

/// All mutants of a scenario, in the order of its steps.
#[must_use]
pub fn mutants(scenario: &Scenario) -> Vec<Mutant> {
    let outline = Outline::of(scenario);
    let mut running = Running::at_start(scenario);
    let mut mutants = Vec::new();
    for (index, step) in scenario.steps.iter().enumerate() {
        if scenario.executes(step) {
            let mistakes = mistakes_in(step, index, &outline, &running);
            mutants.extend(mistakes.into_iter().map(|mistake| Mutant { step: index, mistake }));
        }

        let block = outline.block(index);
        if block.end == index + 1 {
            running.carry_out(&scenario.steps[block]);
        }
    }
    mutants
}

fn mistakes_in(step: &Step, index: usize, outline: &Outline, running: &Running<'_>) -> Vec<Mistake> {
    let mut mistakes = match outline.kind(index) {
        StepKind::Assertion => return Vec::new(),
        StepKind::Incident => return Vec::from_iter(changes(step).map(Mistake::OmitAction)),
        StepKind::Operation | StepKind::Wait => vec![Mistake::SkipStep],
    };

    // Omitting the only part of a step is the same as skipping it.
    if step.acts.len() + step.untils.len() + step.checks.len() > 1 {
        mistakes.extend(changes(step).map(Mistake::OmitAction));
        mistakes.extend(waits(step, outline.precedes_a_change(index)));
    }
    mistakes.extend(omitted_node::candidates(step, running).into_iter().map(Mistake::OmitNode));
    mistakes.extend(exchange::partners(outline, index).into_iter().map(Mistake::Exchange));
    mistakes
}

/// The indices of the actions that change something.
fn changes(step: &Step) -> impl Iterator<Item = usize> {
    (0..step.acts.len()).filter(|index| step.acts[*index].verb.is_change())
}

/// A wait that no change follows is an assertion, and a run cannot fail for the lack of one.
fn waits(step: &Step, is_followed: bool) -> Vec<Mistake> {
    let last_change = changes(step).last();

    let mut mistakes = Vec::new();
    for (position, action) in step.acts.iter().enumerate() {
        let precedes_own_change = last_change.is_some_and(|last| position < last);
        if action.verb.is_wait() && (is_followed || precedes_own_change) {
            mistakes.push(Mistake::OmitPause(position));
        }
    }
    if is_followed {
        mistakes.extend((0..step.untils.len()).map(Mistake::OmitUntil));
    }
    mistakes
}

impl Mutant {
    /// The scenario with this mistake. It may be invalid, as when a check refers to a step that now comes later.
    #[must_use]
    pub(crate) fn applied_to(&self, scenario: &Scenario) -> Scenario {
        let mut mutated = scenario.clone();
        mutated.mistake = Some(format!("step {}: {}", scenario.steps[self.step].id, self.describe(scenario)));

        let step = &mut mutated.steps[self.step];
        match &self.mistake {
            Mistake::SkipStep => {
                step.acts.clear();
                step.untils.clear();
                step.checks.clear();
            }
            Mistake::OmitAction(index) | Mistake::OmitPause(index) => drop(step.acts.remove(*index)),
            Mistake::OmitUntil(index) => drop(step.untils.remove(*index)),
            Mistake::OmitNode(node) => omitted_node::omit(step, node),
            Mistake::Exchange(later) => {
                exchange::exchange(&mut mutated.steps, &Outline::of(scenario), self.step, *later)
            }
        }

        // Faults and checks may still refer to a skipped step, so it stays.
        let step = &mut mutated.steps[self.step];
        if step.acts.is_empty() && step.untils.is_empty() && step.checks.is_empty() {
            step.acts.push(Placed { place: step.place, verb: no_action() });
        }
        mutated
    }

    /// The mistake in a few words, such as ``without `do.start server-4` ``.
    #[must_use]
    pub fn describe(&self, scenario: &Scenario) -> String {
        let step = &scenario.steps[self.step];
        match &self.mistake {
            Mistake::SkipStep => "skipped".to_owned(),
            Mistake::OmitAction(index) | Mistake::OmitPause(index) => {
                let action = &step.acts[*index].verb;
                let has_twin =
                    step.acts.iter().filter(|other| other.verb.verb() == action.verb()).count() > 1;
                if let Do::Run { .. } = action {
                    format!("without `{action}`")
                } else if has_twin {
                    format!("without `do.{action}`")
                } else {
                    format!("without `do.{}`", action.verb())
                }
            }
            Mistake::OmitUntil(index) => {
                let verb = step.untils[*index].condition.verb();
                let has_twin = step.untils.iter().filter(|other| other.condition.verb() == verb).count() > 1;
                let position = if has_twin { format!(" (wait {})", index + 1) } else { String::new() };
                format!("without `until.{verb}`{position}")
            }
            Mistake::OmitNode(node) => format!("{node} left out"),
            Mistake::Exchange(later) => format!("exchanged with `{}`", scenario.steps[*later].id),
        }
    }
}

/// What takes the place of an omitted action, because a step may not be empty.
#[must_use]
pub fn no_action() -> Do {
    let shortest = Span::from_millis(1).expect("a millisecond is a valid duration");
    Do::Wait { r#for: Draw(Drawn::Fixed(shortest)) }
}
