//! The part that a step plays in a procedure, which decides what mistakes it allows.

use super::outline::Outline;
use crate::Scenario;
use crate::scenario::Step;
use crate::verbs::Do;

/// The part that a step plays in a procedure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// The operator changes something.
    Operation,
    /// Something happens that no operator does, such as a crash.
    Incident,
    /// The operator waits between two changes.
    Wait,
    /// It only checks, tries a message, or waits before the first change or after the last one.
    Assertion,
}

impl StepKind {
    /// The kind of each step of a scenario.
    #[must_use]
    pub fn of_steps(scenario: &Scenario) -> Vec<Self> {
        Outline::of(scenario).into_kinds()
    }

    pub(super) fn of(step: &Step, is_between_changes: bool) -> Self {
        let has = |test: fn(&Do) -> bool| step.acts.iter().any(|action| test(&action.verb));
        let publishes = has(|action| matches!(action, Do::Publish { .. }));
        let waits = !step.acts.is_empty() || !step.untils.is_empty();

        if has(Do::is_incident) {
            Self::Incident
        } else if has(Do::is_change) {
            Self::Operation
        } else if waits && !publishes && is_between_changes {
            Self::Wait
        } else {
            Self::Assertion
        }
    }
}
