//! Decides whether the runs of a mutant notice its mistake.

use zipnet_reports_format::Failure;
use zipnet_reports_format::mutation::{MutantOutcome, MutantResult};
use zipnet_reports_format::{Items, RunResult, Verdict};
use zipnet_scenarios_format::mutation::{Mistake, Mutant, StepKind};
use zipnet_scenarios_format::scenario::Until;
use zipnet_scenarios_format::verbs::Condition;
use zipnet_scenarios_format::{Diagnostic, Scenario};
use zipnet_sim_engine::is_impossible;

use crate::sweep::judge::exceeded_in;

/// The keys of `[limits]` that make a run inconclusive. Its failure has the key as its property.
const LIMITS: [&str; 2] = ["time_limit", "max_events"];

/// What stands between the property and the reason, if a run has neither passed nor failed.
const NOT_JUDGED: &str = "` cannot be judged: ";

/// An outcome with its reason.
pub(super) struct Judged {
    pub(super) outcome: MutantOutcome,
    pub(super) detail: String,
}

pub(super) fn of_invalid_file(errors: &[Diagnostic]) -> Judged {
    let reasons = errors.iter().map(|error| format!("expected {}, found {}", error.expected, error.found));
    let detail = format!("the scenario would be invalid ({})", Vec::from_iter(reasons).join("; "));
    Judged { outcome: MutantOutcome::Invalid, detail }
}

/// What one run shows, unless it passes.
pub(super) fn of_failure(run: &RunResult, scenario: &Scenario, mutant: &Mutant) -> Option<Judged> {
    let Some(failure) = &run.failure else {
        let finding = exceeded_in(run, &scenario.thresholds)?;
        let detail = format!("`{}` fails: {}", finding.property, finding.detail);
        return Some(Judged { outcome: MutantOutcome::Noticed, detail });
    };

    let words = failure.detail.lines().next().unwrap_or(&failure.sentence);
    let property = &failure.property;
    let reason = words.trim_start_matches("not judged: ");
    // Neither of the first two is any harm to the deployment.
    let (outcome, detail) = if is_impossible(words) {
        (MutantOutcome::Invalid, format!("`{property}{NOT_JUDGED}{reason}"))
    } else if only_repeats_its_action(run, failure, scenario, mutant) {
        (MutantOutcome::Invalid, format!("`{property}` only waits for what its own action does"))
    } else if run.verdict != Verdict::Inconclusive {
        (MutantOutcome::Noticed, format!("`{property}` fails: {words}"))
    } else if LIMITS.contains(&property.as_str()) {
        (MutantOutcome::Undecided, format!("`{property}` is reached: {reason}"))
    } else {
        (MutantOutcome::Undecided, format!("`{property}{NOT_JUDGED}{reason}"))
    };
    Some(Judged { outcome, detail })
}

/// Whether a step has failed in a wait for a log line or an exit, which its action would have caused by itself. That
/// action was omitted, or found nothing to do.
fn only_repeats_its_action(run: &RunResult, failure: &Failure, scenario: &Scenario, mutant: &Mutant) -> bool {
    let Some(index) = scenario.steps.iter().position(|step| step.id == failure.property) else {
        return false;
    };
    let step = &scenario.steps[index];
    let is_echo =
        |until: &Until| matches!(until.condition, Condition::LogEvent { .. } | Condition::Exited { .. });
    let fails_in_echo =
        step.untils.iter().any(|until| is_echo(until) && u64::from(until.place.line) == failure.line);
    let is_operation = StepKind::of_steps(scenario)[index] == StepKind::Operation;
    let is_omitted =
        mutant.step == index && matches!(mutant.mistake, Mistake::OmitAction(_) | Mistake::OmitNode(_));
    let did_nothing =
        run.items.without_effect().any(|item| item.id == step.id && item.what.starts_with("do."));
    fails_in_echo && is_operation && (is_omitted || did_nothing)
}

/// The outcome of a stored result. Releases up to 0.1.4 called a mutant invalid if its run was inconclusive.
pub(super) fn of_stored(result: &MutantResult) -> MutantOutcome {
    let reason = result.detail.split_once(NOT_JUDGED).map(|(_, reason)| reason);
    let was_inconclusive = reason.is_some_and(|reason| !is_impossible(reason));
    if result.outcome == MutantOutcome::Invalid && was_inconclusive {
        MutantOutcome::Undecided
    } else {
        result.outcome
    }
}

/// The key of `[limits]` that has ended the run of a mutant without a verdict.
pub(super) fn limit_of(result: &MutantResult) -> Option<&'static str> {
    LIMITS.into_iter().find(|limit| result.detail.starts_with(&format!("`{limit}`")))
}

/// What runs show that have all passed, compared with the runs without the mistake.
pub(super) fn of_passes(runs: &[RunResult], originals: &[&RunResult]) -> Judged {
    let is_known = |kind: &String| originals.iter().any(|original| original.warnings.contains_key(kind));
    let mut warnings = runs.iter().flat_map(|run| &run.warnings);
    if let Some((kind, text)) = warnings.find(|(kind, _)| !is_known(kind)) {
        let detail = format!("{kind}: {}", text.lines().next().unwrap_or_default());
        return Judged { outcome: MutantOutcome::Unnoticed, detail };
    }

    // A later step without effect is no harm to the deployment.
    let items = items_of(runs);
    let original_items = items_of(originals.iter().copied());
    let mut lost = items.without_effect().filter(|item| {
        original_items.without_effect().all(|other| (other.line, &other.what) != (item.line, &item.what))
    });
    let detail = lost.next().map(|item| format!("`{}` in the step `{}` has no effect", item.what, item.id));
    Judged { outcome: MutantOutcome::Unnoticed, detail: detail.unwrap_or_default() }
}

fn items_of<'a>(runs: impl IntoIterator<Item = &'a RunResult>) -> Items {
    runs.into_iter().flat_map(|run| run.items.all()).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::tests::failed;

    #[test]
    fn only_an_impossible_step_sets_a_run_aside() {
        let text = "schema = 1\ntitle = 't'\nprose = 'p'\n[topology]\nservers = 3\naggregators = 1\nclients = 2\n\
                    [[step]]\nid = 'a'\nsay = 's'\nuntil.leader = {}";
        let scenario = zipnet_scenarios_format::read("", text).unwrap();
        for (verdict, property, detail, expected) in [
            (Verdict::Inconclusive, "time_limit", "more than 10m passed", MutantOutcome::Undecided),
            (Verdict::Inconclusive, "max_events", "more than 9 events happened", MutantOutcome::Undecided),
            (Verdict::Inconclusive, "a", "not judged: it was already true", MutantOutcome::Undecided),
            (Verdict::NotConverged, "a", "no node matches server:leader", MutantOutcome::Invalid),
            (Verdict::NotConverged, "a", "server-1 is running and cannot be wiped", MutantOutcome::Invalid),
            (Verdict::Violated, "a", "exit-code: there is no node to check", MutantOutcome::Invalid),
            (Verdict::NotConverged, "a", "timed out", MutantOutcome::Noticed),
        ] {
            let mut run = RunResult { verdict, ..failed(0, property) };
            run.failure.as_mut().unwrap().detail = detail.to_owned();
            assert_eq!(
                of_failure(&run, &scenario, &Mutant { step: 0, mistake: Mistake::SkipStep }).unwrap().outcome,
                expected,
                "{detail}"
            );
        }
    }
}
