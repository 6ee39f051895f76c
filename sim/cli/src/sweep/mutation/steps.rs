//! Decides from its mutants whether a step is needed, and what would show that if it is not.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_reports_format::mutation::{MutantOutcome, MutantResult, MutatedStep, Need};
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::mutation::{Mistake, Mutant, StepKind};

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
            // It only observes, and no change is known to depend on that.
            Some(_) if kind == StepKind::Wait => Need::Assertion,
            Some(_) if step.precaution.is_some() => Need::Precaution,
            Some(_) => Need::Unverified,
        };
        let advice = match gap {
            Some(mistake) if need == Need::Unverified => Some(advice(kind, mistake)),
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
fn advice(kind: StepKind, omission: &Mistake) -> String {
    let remedy = match omission {
        _ if kind == StepKind::Incident => "Wait for the symptom of this incident, or check it.".to_owned(),
        Mistake::OmitNode(node) => format!("State the goal for {node} too, in a later step."),
        _ => "State its goal, for example with `check.runs-with`, in a later step that comes before the next change.".to_owned(),
    };
    format!("{remedy} If no run can show the need, say why in the step's `precaution`.")
}
