//! Finds the steps whose actions, waits and checks do not depend on what a mild fault changes.

use zipnet_facts::variable::{MAX_ABSENT, MIN_PARTICIPANTS};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::{Nodes, Role};
use zipnet_scenarios_format::scenario::{Expectation, Step};
use zipnet_scenarios_format::verbs::{Check, Condition, Do};
use zipnet_scenarios_format::words::{Metric, Signal, Since, Word as _};

/// Where a scenario leaves room for mild faults.
pub(super) struct Tolerance {
    /// By step: the last step that a fault from its beginning may affect. `None` if it leaves no room.
    last_steps: Vec<Option<usize>>,
    needs_its_leader: bool,
}

impl Tolerance {
    /// `None` if a fault anywhere could change the scenario's result.
    pub(super) fn of(scenario: &Scenario) -> Option<Self> {
        let has_deadline =
            scenario.expects.iter().any(|it| matches!(it.what, Expectation::Eventually { .. }));
        let is_measured = has_deadline || !scenario.thresholds.is_empty();
        if is_measured || scenario.deployments.len() > 1 || scenario.steps.iter().any(looks_at_the_past) {
            return None;
        }

        let needs_its_leader = scenario.steps.iter().any(chooses_a_leader);
        Some(Self { last_steps: last_steps(&scenario.steps), needs_its_leader })
    }

    /// The last step that a fault from the beginning of this one may affect, if the step leaves room for one.
    pub(super) fn last_step_from(&self, index: usize) -> Option<usize> {
        self.last_steps[index]
    }

    /// Whether the procedure decides or checks which server leads.
    pub(super) const fn needs_its_leader(&self) -> bool {
        self.needs_its_leader
    }
}

/// A fault may last through tolerant steps, until one waits for a round. It neither enters nor leaves a loop.
fn last_steps(steps: &[Step]) -> Vec<Option<usize>> {
    let mut last_steps = vec![None; steps.len()];
    let mut is_outcome_awaited = false;
    for (index, step) in steps.iter().enumerate().rev() {
        // A message that an earlier step has published must not be lost.
        is_outcome_awaited |=
            step.untils.iter().any(|until| matches!(until.condition, Condition::Outcome { .. }));
        is_outcome_awaited &= !step.acts.iter().any(|action| matches!(action.verb, Do::Publish { .. }));
        if is_outcome_awaited || !is_tolerant(step) {
            continue;
        }

        let is_in_loop = step.for_each.is_some() || step.with.is_some();
        last_steps[index] = match steps.get(index + 1) {
            _ if awaits_a_round(step) => Some(index),
            Some(next) if next.for_each.is_none() && next.with.is_some() == is_in_loop => {
                last_steps[index + 1]
            }
            None if !is_in_loop => Some(index),
            Some(_) | None => None,
        };
    }
    last_steps
}

fn awaits_a_round(step: &Step) -> bool {
    step.untils.iter().any(|until| match &until.condition {
        Condition::RoundsFinalized { .. } => true,
        Condition::LogEvent { event, .. } => event.name() == "round-finalized",
        _ => false,
    })
}

fn is_tolerant(step: &Step) -> bool {
    step.max_pause.is_none()
        && step.acts.iter().all(|action| is_tolerant_action(&action.verb))
        && step.untils.iter().all(|until| is_tolerant_wait(&until.condition))
        && step.checks.iter().all(|check| is_tolerant_check(&check.verb))
}

/// An operator's action that involves neither a client nor a floor.
fn is_tolerant_action(action: &Do) -> bool {
    match action {
        Do::Wait { .. }
        | Do::AllowServers { .. }
        | Do::Approve { .. }
        | Do::PublishStatement { .. }
        | Do::Retire { dead: false, .. } => true,
        Do::Run { node, commands } => {
            !has_client(node) && commands.0.iter().all(|command| command.output.is_empty())
        }
        Do::SetEnv { node, env } | Do::Start { node, env, .. } => {
            !has_client(node) && [MIN_PARTICIPANTS, MAX_ABSENT].iter().all(|floor| env.get(floor).is_none())
        }
        Do::Stop { node, signal: Signal::Term, .. }
        | Do::Restart { node, signal: Signal::Term, .. }
        | Do::Upgrade { node, .. }
        | Do::Wipe { node }
        | Do::Admit { node, .. }
        | Do::FetchCollateral { node } => !has_client(node),
        _ => false,
    }
}

/// A condition that a fault can only delay.
fn is_tolerant_wait(condition: &Condition) -> bool {
    match condition {
        Condition::RoundsFinalized { .. }
        | Condition::Leader {}
        | Condition::Voters { .. }
        | Condition::Readiness { ready: true, .. } => true,
        Condition::LogEvent { node, .. } => !has_client(node),
        _ => false,
    }
}

const fn is_tolerant_check(check: &Check) -> bool {
    matches!(
        check,
        Check::ExitCode { .. }
            | Check::RunsWith { .. }
            | Check::GroupId { .. }
            | Check::LogId { .. }
            | Check::SameLog { .. }
            | Check::Wiped { .. }
            | Check::OpensNoPastRound { .. }
            | Check::RoundNumbersContinue {}
    )
}

/// Whether a step counts or rules out events that may lie before it.
fn looks_at_the_past(step: &Step) -> bool {
    let is_counter = |metric: &Metric| metric.name().ends_with("_total");
    let in_waits = step.untils.iter().any(|until| match &until.condition {
        Condition::Metric { name, equals: Some(_), .. } => is_counter(name),
        Condition::CaughtUp { gaps, .. } => gaps.is_some(),
        _ => false,
    });
    let in_checks = step.checks.iter().any(|check| match &check.verb {
        Check::Metric { name, equals: Some(_), .. } => is_counter(name),
        Check::NoLogEvent { since, .. } => *since != Since::Step,
        _ => false,
    });
    in_waits || in_checks
}

fn chooses_a_leader(step: &Step) -> bool {
    step.acts.iter().any(|action| matches!(action.verb, Do::TransferLeadership { .. }))
        || step
            .untils
            .iter()
            .any(|it| matches!(it.condition, Condition::Metric { name: Metric::LeaderIsLocal, .. }))
        || step.checks.iter().any(|it| matches!(it.verb, Check::Metric { name: Metric::LeaderIsLocal, .. }))
}

fn has_client(nodes: &Nodes) -> bool {
    nodes.0.iter().any(|node| node.role == Role::Client)
}
