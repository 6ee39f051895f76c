//! The part that a step plays in a procedure, which decides what mistakes it allows.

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
    /// The kind of the step with this index.
    #[must_use]
    pub fn of(scenario: &Scenario, index: usize) -> Self {
        let step = &scenario.steps[index];
        let has = |test: fn(&Do) -> bool| step.acts.iter().any(|action| test(&action.verb));
        let publishes = has(|action| matches!(action, Do::Publish { .. }));
        let waits = !step.acts.is_empty() || !step.untils.is_empty();

        if has(is_incident) {
            Self::Incident
        } else if has(is_change) {
            Self::Operation
        } else if waits
            && !publishes
            && follows_a_change(scenario, index)
            && precedes_a_change(scenario, index)
        {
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

/// Whether a change can follow the step with this index, in a later step or in the next iteration of its loop.
pub(super) fn precedes_a_change(scenario: &Scenario, index: usize) -> bool {
    let step = &scenario.steps[index];
    let is_looped = step.for_each.is_some() || step.with.is_some();
    let first = if is_looped { super::exchange::block_of(&scenario.steps, index).start } else { index + 1 };
    has_change(scenario, &scenario.steps[first..])
}

/// A wait before the first change only lets the simulated instance start, which a real one has long done.
fn follows_a_change(scenario: &Scenario, index: usize) -> bool {
    let block = super::exchange::block_of(&scenario.steps, index);
    has_change(scenario, &scenario.steps[..block.end])
}

fn has_change(scenario: &Scenario, steps: &[Step]) -> bool {
    let mut executed = steps.iter().filter(|step| scenario.executes(step));
    executed.any(|step| step.acts.iter().any(|action| is_change(&action.verb)))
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
