//! Decides from its mutants whether a step is needed, and what would show that if it is not.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_facts::variable::COMMITTEE_SECRET;
use zipnet_reports_format::mutation::{MutantOutcome, MutantResult, MutatedStep, Need};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::mutation::{Mistake, Mutant, StepKind};
use zipnet_scenarios_format::scenario::Step;
use zipnet_scenarios_format::verbs::Do;

use super::outcome;

/// A mistake with its result.
type Tried<'a> = (&'a Mistake, &'a MutantResult);

/// Judges every step that runs. `results` has the indices of `mutants`.
pub(super) fn judge(
    scenario: &Scenario,
    mutants: &[Mutant],
    results: &BTreeMap<usize, MutantResult>,
) -> Vec<MutatedStep> {
    let kinds = StepKind::of_steps(scenario);
    let mut steps = Vec::new();
    for (index, step) in scenario.steps.iter().enumerate().filter(|(_, step)| scenario.executes(step)) {
        let first = mutants.partition_point(|mutant| mutant.step < index);
        let own = first..mutants.partition_point(|mutant| mutant.step <= index);
        let tried = results.range(own.clone()).map(|(number, result)| (&mutants[*number].mistake, result));
        let tried = Vec::from_iter(tried);

        let kind = kinds[index];
        let gap = find_gap(kind, &tried);
        let remedy = remedy_for_missing_verdicts(&tried);
        let need = match gap {
            _ if own.is_empty() => Need::Assertion,
            _ if tried.len() < own.len() || remedy.is_some() => Need::Undecided,
            None => Need::Needed,
            Some(_) if step.precaution.is_some() => Need::Precaution,
            Some(_) => Need::Unverified,
        };
        let advice = match gap {
            Some(mistake) if need == Need::Unverified => Some(advice(step, kind, mistake)),
            Some(_) | None => remedy,
        };
        steps.push(MutatedStep {
            id: step.id.clone(),
            line: step.place.line,
            need,
            precaution: step.precaution.clone(),
            advice,
            mutants: tried.into_iter().map(|(_, result)| result.clone()).collect(),
        });
    }
    steps
}

/// How the mistakes that must be noticed can get a verdict. `None` if none lacks one.
fn remedy_for_missing_verdicts(tried: &[Tried<'_>]) -> Option<String> {
    let remedy = |result: &MutantResult| match outcome::limit_of(result) {
        Some(limit) => format!("Raise `{limit}` in `[limits]`."),
        None => "Change what cannot be judged, so that the run with the mistake passes or fails.".to_owned(),
    };
    let lacking = tried.iter().map(|(_, result)| *result).filter(|result| result.lacks_required_verdict());
    let remedies = BTreeSet::from_iter(lacking.map(remedy));
    (!remedies.is_empty()).then(|| Vec::from_iter(remedies).join(" "))
}

/// The first omission that keeps a step from counting as needed.
///
/// Skipping a step removes its own waits and checks too, so an assertion that only repeats its action shows nothing.
/// A mistake that cannot be made is left aside, but then another one must be noticed.
fn find_gap<'a>(kind: StepKind, tried: &[Tried<'a>]) -> Option<&'a Mistake> {
    let first_with = |outcome| {
        let found = tried.iter().find(|(_, result)| result.required && result.outcome == outcome);
        found.map(|(mistake, _)| *mistake)
    };
    let unnoticed = first_with(MutantOutcome::Unnoticed);

    match first_with(MutantOutcome::Noticed) {
        Some(_) if kind == StepKind::Incident => None,
        Some(_) => unnoticed,
        None => unnoticed.or_else(|| first_with(MutantOutcome::Invalid)),
    }
}

/// What a scenario lacks that does not notice this omission.
fn advice(step: &Step, kind: StepKind, omission: &Mistake) -> String {
    let remedy = match kind {
        StepKind::Incident => "Wait for the symptom of this incident, or check it.".to_owned(),
        StepKind::Wait => {
            "Add a fault that makes this wait longer, such as a partition, and check the outcome at the end."
                .to_owned()
        }
        StepKind::Operation | StepKind::Assertion => later_check(step, omission),
    };

    format!("{remedy} If no run can show the need, say why in the step's `precaution`.")
}

fn later_check(step: &Step, omission: &Mistake) -> String {
    let omitted = match omission {
        Mistake::OmitAction(index) => &step.acts[*index..=*index],
        _ => &step.acts[..],
    };

    // A stop, start or restart usually serves another action of its step.
    let is_auxiliary =
        |action: &&Do| matches!(action, Do::Stop { .. } | Do::Start { .. } | Do::Restart { .. });
    let (auxiliary, main): (Vec<_>, Vec<_>) =
        omitted.iter().map(|action| &action.verb).partition(is_auxiliary);
    let assertion = main.into_iter().chain(auxiliary).find_map(assertion_for);

    let assertion = assertion.unwrap_or("check what it achieves");
    match omission {
        Mistake::OmitNode(node) => format!("In a later step, {assertion}. Include {node}."),
        _ => format!("In a later step, {assertion}."),
    }
}

/// How a scenario can see the consequence of an action.
fn assertion_for(action: &Do) -> Option<&'static str> {
    Some(match action {
        Do::Start { .. } | Do::TryStart { .. } => {
            "require the node's part, as with `registry`, `roster` or `readiness`"
        }
        Do::Stop { .. } => "check what needs the node to be down, such as a server's absence from `voters`",
        Do::Restart { .. } => "check what only a new process does",
        Do::SetEnv { env, .. } if env.get(COMMITTEE_SECRET).is_some() => {
            "check that the group has changed, with `group-id`"
        }
        Do::ChangeAddress { .. } => "require rounds; but a node also works where it was",
        Do::SetEnv { .. } => {
            "cause what the old value would have allowed or prevented, such as a dropped peer's return"
        }
        Do::SetDescriptor { .. } => {
            "cause what the old descriptor would have allowed or prevented, such as rounds after a resignation"
        }
        Do::Upgrade { .. } => {
            "check what the new build changes, as with `group-id`, or stop admitting the old image"
        }
        Do::Wipe { .. } => "check that nothing is left on the disk, with `wiped`",
        Do::Retire { .. } | Do::Suspect { .. } => {
            "check that the server has no vote, with `voters` and `roster`"
        }
        Do::Approve { .. } => "require rounds from the new aggregator, before any restart approves it too",
        Do::Refuse { withdraw: false, .. } => "check that the client stays out, with `registry`",
        Do::Refuse { withdraw: true, .. } => "wait until the client is back, with `registered`",
        Do::AllowClients { .. } => {
            "check who takes part with the metric `zipnet_round_participants`, or start a removed client"
        }
        Do::AllowServers { .. } => "require a new server's vote with `voters`, or start a removed server",
        Do::PublishStatement { .. } => {
            "stop the servers that it replaces. Clients also learn an aggregator's address from any server"
        }
        Do::TransferLeadership { .. } => "stop the former leader, and bound the pause with `max_pause`",
        Do::Admit { .. } => {
            "start a guest whose image this admits or excludes, and check it with `refused` or `roster`"
        }
        Do::FetchCollateral { .. } => "let the old collateral expire with `skip-days`, and require rounds",
        Do::Heal { .. } => "require rounds from the nodes that were cut off",
        _ => return None,
    })
}
