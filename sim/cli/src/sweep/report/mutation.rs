//! Prints what `--mutate` has found.

use zipnet_reports::Seconds;
use zipnet_reports::mutation::{MutantOutcome, MutantResult, MutatedStep, Need};
use zipnet_reports::words::{counted, counted_len};

use super::lines::{INDENT, short_time, verbatim};
use crate::ui::terminal;

/// The lines below that of a scenario. Unless `is_verbose`, a step shows only its first failure and what none noticed.
pub(super) fn describe(steps: &[MutatedStep], is_verbose: bool) -> Vec<String> {
    let mut lines = Vec::new();
    for step in steps.iter().filter(|step| !step.mutants.is_empty()) {
        let reason = step.precaution.as_ref().filter(|_| step.need == Need::Precaution);
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        lines.push(terminal::wrap_item(INDENT, &format!("step {}: {}{reason}", step.id, step.need)));

        if is_verbose {
            for mutant in &step.mutants {
                lines.push(item(&format!("{}: {}", mutant.mistake, mutant.consequence())));
                lines.extend(mutant.reproduce.as_ref().map(|command| verbatim(&format!("    {command}"))));
            }
        } else {
            lines.extend(in_short(&step.mutants));
        }
        lines.extend(step.advice.as_ref().map(|advice| item(&format!("hint: {advice}"))));
    }
    lines
}

fn in_short(mutants: &[MutantResult]) -> Vec<String> {
    let is_plain_pass =
        |mutant: &MutantResult| mutant.outcome == MutantOutcome::Unnoticed && mutant.detail.is_empty();
    let first_noticed = mutants.iter().position(|mutant| mutant.outcome == MutantOutcome::Noticed);

    let mut lines = Vec::new();
    for (index, mutant) in mutants.iter().enumerate() {
        let is_further_failure = mutant.outcome == MutantOutcome::Noticed && Some(index) != first_noticed;
        if !is_further_failure && !is_plain_pass(mutant) {
            lines.push(item(&format!("{}: {}", mutant.mistake, mutant.consequence())));
        }
    }

    let passes = mutants.iter().filter(|mutant| is_plain_pass(mutant));
    let mistakes = Vec::from_iter(passes.map(|mutant| mutant.mistake.as_str()));
    if !mistakes.is_empty() {
        lines.push(item(&format!("nothing notices: {}", mistakes.join("; "))));
    }
    lines
}

fn item(text: &str) -> String {
    terminal::wrap_item(&format!("{INDENT}  "), text)
}

/// The lines of the summary about the steps of all scenarios.
pub(super) fn summarize(steps: &[MutatedStep]) -> Vec<String> {
    if steps.is_empty() {
        return Vec::new();
    }
    let mutants = Vec::from_iter(steps.iter().flat_map(|step| &step.mutants));
    let having = |outcome| mutants.iter().filter(|mutant| mutant.outcome == outcome).count();
    let runs = mutants.iter().map(|mutant| mutant.runs).sum();
    let cpu_time = mutants.iter().map(|mutant| mutant.cpu_s).sum::<Seconds>();

    vec![
        Need::summarize(&Vec::from_iter(steps.iter().map(|step| step.need))),
        format!(
            "{}: {} noticed, {} unnoticed, {} invalid",
            counted_len(mutants.len(), "mistake"),
            having(MutantOutcome::Noticed),
            having(MutantOutcome::Unnoticed),
            having(MutantOutcome::Invalid),
        ),
        format!("{} with a mistake, {} of CPU time", counted(runs, "run"), short_time(cpu_time)),
    ]
}
