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

        if has(is_incident) {
            Self::Incident
        } else if has(is_change) {
            Self::Operation
        } else if waits && !publishes && is_between_changes {
            Self::Wait
        } else {
            Self::Assertion
        }
    }
}

/// Whether an action changes the deployment.
pub(super) const fn is_change(action: &Do) -> bool {
    !matches!(action, Do::Wait { .. } | Do::Publish { .. })
}

const fn is_incident(action: &Do) -> bool {
    match action {
        Do::Crash { .. }
        | Do::Pause { .. }
        | Do::Suspend { .. }
        | Do::Partition { .. }
        | Do::Serve { .. }
        | Do::Corrupt { .. }
        | Do::DelaySignatures { .. }
        | Do::Disk { .. }
        | Do::Damage { .. }
        | Do::Platform { .. }
        | Do::RaiseBar { .. }
        | Do::Revoke { .. }
        | Do::SkipDays { .. }
        | Do::Lie { .. } => true,
        Do::Start { .. }
        | Do::Stop { .. }
        | Do::Restart { .. }
        | Do::TryStart { .. }
        | Do::Wait { .. }
        | Do::SetEnv { .. }
        | Do::Wipe { .. }
        | Do::ChangeAddress { .. }
        | Do::Retire { .. }
        | Do::Suspect { .. }
        | Do::Approve { .. }
        | Do::Refuse { .. }
        | Do::PublishStatement { .. }
        | Do::SetDescriptor { .. }
        | Do::EndLogs { .. }
        | Do::AllowClients { .. }
        | Do::AllowServers { .. }
        | Do::Publish { .. }
        | Do::TransferLeadership { .. }
        | Do::Heal { .. }
        | Do::Upgrade { .. }
        | Do::Admit { .. }
        | Do::FetchCollateral { .. } => false,
    }
}
