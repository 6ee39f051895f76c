//! Decides whether the runs of a mutant notice its mistake.

use zipnet_reports::mutation::MutantOutcome;
use zipnet_reports::{Items, RunResult, Verdict};
use zipnet_scenarios_format::{Diagnostic, Scenario};
use zipnet_sim_engine::NO_MATCH;

use crate::sweep::judge::exceeded_in;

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
pub(super) fn of_failure(run: &RunResult, scenario: &Scenario) -> Option<Judged> {
    let Some(failure) = &run.failure else {
        let finding = exceeded_in(run, &scenario.thresholds)?;
        let detail = format!("`{}` fails: {}", finding.property, finding.detail);
        return Some(Judged { outcome: MutantOutcome::Noticed, detail });
    };

    let words = failure.detail.lines().next().unwrap_or(&failure.sentence);
    let property = &failure.property;
    // A selector without a node is a fault of the file, and no harm to the deployment.
    if run.verdict == Verdict::Inconclusive || words.starts_with(NO_MATCH) {
        let detail = format!("`{property}` cannot be judged: {}", words.trim_start_matches("not judged: "));
        return Some(Judged { outcome: MutantOutcome::Invalid, detail });
    }
    Some(Judged { outcome: MutantOutcome::Noticed, detail: format!("`{property}` fails: {words}") })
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
