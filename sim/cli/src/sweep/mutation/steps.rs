//! Decides from its mutants whether a step is needed, and what would show that if it is not.

use std::collections::BTreeMap;

use zipnet_reports::mutation::{MutantOutcome, MutantResult, MutatedStep, Need};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::mutation::{Mistake, Mutant, StepKind};
use zipnet_scenarios_format::scenario::Step;
use zipnet_scenarios_format::verbs::Do;

const WAIT_ADVICE: &str = "Add the fault or the later check for which it is harmful to go on too early. If the step \
                           only observes, say so in `precaution`.";

/// A mistake with its result.
type Tried<'a> = (&'a Mistake, &'a MutantResult);

/// Judges every step that runs. `results` has the indices of `mutants`.
pub(super) fn judge(
    scenario: &Scenario,
    mutants: &[Mutant],
    results: &BTreeMap<usize, MutantResult>,
) -> Vec<MutatedStep> {
    let mut steps = Vec::new();
    for (index, step) in scenario.steps.iter().enumerate().filter(|(_, step)| scenario.executes(step)) {
        let own = Vec::from_iter(mutants.iter().enumerate().filter(|(_, mutant)| mutant.step == index));
        let tried = own.iter().filter_map(|(number, mutant)| Some((&mutant.mistake, results.get(number)?)));
        let tried = Vec::from_iter(tried);

        let kind = StepKind::of(scenario, index);
        let gap = find_gap(kind, &tried);
        let need = match gap {
            _ if own.is_empty() => Need::Assertion,
            _ if tried.len() < own.len() => Need::Undecided,
            None => Need::Needed,
            Some(_) if step.precaution.is_some() => Need::Precaution,
            Some(_) => Need::Unverified,
        };
        steps.push(MutatedStep {
            id: step.id.clone(),
            line: step.place.line,
            need,
            precaution: step.precaution.clone(),
            advice: gap.filter(|_| need == Need::Unverified).map(|mistake| advice(step, kind, mistake)),
            mutants: tried.into_iter().map(|(_, result)| result.clone()).collect(),
        });
    }
    steps
}

/// The first omission that keeps a step from counting as needed.
///
/// Skipping a step removes its own waits and checks too, so an assertion that only repeats its action shows nothing.
/// Waits and the order of steps are reported, but not required: most waits are assertions too, and many orders are right.
fn find_gap<'a>(kind: StepKind, tried: &[Tried<'a>]) -> Option<&'a Mistake> {
    let is_noticed = |result: &MutantResult| result.outcome == MutantOutcome::Noticed;
    if kind == StepKind::Incident && tried.iter().any(|(_, result)| is_noticed(result)) {
        return None;
    }

    let is_gap = |(mistake, result): &&Tried<'a>| match mistake {
        Mistake::SkipStep | Mistake::OmitAction(_) | Mistake::OmitNode(_) => !is_noticed(result),
        Mistake::OmitPause(_) | Mistake::OmitUntil(_) | Mistake::Exchange(_) => false,
    };
    tried.iter().find(is_gap).map(|(mistake, _)| *mistake)
}

/// What a scenario lacks that does not notice this omission.
fn advice(step: &Step, kind: StepKind, omission: &Mistake) -> String {
    match kind {
        StepKind::Incident => return "Wait for the symptom of this incident, or check it.".to_owned(),
        StepKind::Wait => return WAIT_ADVICE.to_owned(),
        StepKind::Operation | StepKind::Assertion => {}
    }

    let omitted = match omission {
        Mistake::OmitAction(index) => &step.acts[*index..=*index],
        _ => &step.acts[..],
    };
    let assertion = omitted.iter().find_map(|action| assertion_for(&action.verb));
    let assertion = assertion.unwrap_or("check what it achieves");
    match omission {
        Mistake::OmitNode(node) => format!("In a later step, {assertion}. Include {node}."),
        _ => format!("In a later step, {assertion}."),
    }
}

/// How a scenario can see the consequence of an action.
const fn assertion_for(action: &Do) -> Option<&'static str> {
    Some(match action {
        Do::Start { .. } | Do::TryStart { .. } => {
            "require the node's part, as with `registry`, `roster` or `readiness`"
        }
        Do::Stop { .. } => "check that the node has left, as with `registry`, `voters` or `exited`",
        Do::Restart { .. } | Do::SetEnv { .. } | Do::SetDescriptor { .. } => {
            "cause the situation that the new setting or process is for, and check what happens"
        }
        Do::Upgrade { .. } => {
            "check what the new build changes, as with `group-id`, or stop admitting the old image"
        }
        Do::Wipe { .. } => "check that nothing is left on the disk with `wiped`, or start the node again",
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
            "make the clients depend on the statement, as by stopping the servers or addresses that it replaces"
        }
        Do::EndLogs { .. } => "require that a reader catches up, with `caught-up` and `gaps = 0`",
        Do::TransferLeadership { .. } => "stop the former leader, and bound the pause with `rounds-went-on`",
        Do::Admit { .. } => {
            "start a guest whose image this admits or excludes, and check it with `refused` or `roster`"
        }
        Do::FetchCollateral { .. } => "let the old collateral expire with `skip-days`, and require rounds",
        Do::Heal { .. } => "require rounds from the nodes that were cut off",
        _ => return None,
    })
}
