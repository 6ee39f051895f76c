//! Prints what `--mutate` has found.

use zipnet_reports_format::Seconds;
use zipnet_reports_format::mutation::{MutantOutcome, MutantResult, MutatedStep, Need};
use zipnet_reports_format::words::{counted, counted_len};

use super::lines::{INDENT, short_time, verbatim};
use crate::ui::terminal;

/// The lines below that of a scenario. Unless `is_verbose`, a step shows at most one failure.
pub(super) fn describe(steps: &[MutatedStep], is_verbose: bool) -> Vec<String> {
    let mut lines = Vec::new();
    for step in steps.iter().filter(|step| !step.mutants.is_empty()) {
        let reason = step.precaution.as_ref().filter(|_| step.need == Need::Precaution);
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        lines.push(terminal::wrap_item(INDENT, &format!("step {}: {}{reason}", step.id, step.need)));

        if is_verbose {
            for mutant in &step.mutants {
                lines.push(consequence(mutant));
                lines.extend(command(mutant));
            }
        } else {
            lines.extend(in_short(step));
        }
        lines.extend(step.advice.as_ref().map(|advice| item(&format!("hint: {advice}"))));
    }
    lines
}

/// The mistakes that decide a step's result, and then the others that pass.
fn in_short(step: &MutatedStep) -> Vec<String> {
    let is_noticed = |mutant: &&MutantResult| mutant.outcome == MutantOutcome::Noticed;
    let deciding = if step.need == Need::Needed {
        Vec::from_iter(step.mutants.iter().find(is_noticed))
    } else {
        Vec::from_iter(step.mutants.iter().filter(|mutant| mutant.required && !is_noticed(mutant)))
    };
    let mut lines = Vec::new();
    for mutant in &deciding {
        lines.push(consequence(mutant));
        if step.need == Need::Unverified || mutant.lacks_required_verdict() {
            lines.extend(command(mutant));
        }
    }

    let others = Vec::from_iter(step.mutants.iter().filter(|mutant| !deciding.contains(mutant)));
    for (heading, outcome) in [
        ("unnoticed, but optional", MutantOutcome::Unnoticed),
        ("no verdict, but optional", MutantOutcome::Undecided),
        ("proves nothing", MutantOutcome::Invalid),
    ] {
        let mutants = others.iter().filter(|mutant| mutant.outcome == outcome);
        let mistakes = Vec::from_iter(mutants.map(|mutant| mutant.mistake.as_str()));
        if !mistakes.is_empty() {
            lines.push(item(&format!("{heading}: {}", mistakes.join("; "))));
        }
    }
    lines
}

fn consequence(mutant: &MutantResult) -> String {
    item(&format!("{}: {}", mutant.mistake, mutant.consequence()))
}

fn command(mutant: &MutantResult) -> Option<String> {
    mutant.reproduce.as_ref().map(|command| verbatim(&format!("    {command}")))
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
    let undecided = match having(MutantOutcome::Undecided) {
        0 => String::new(),
        count => format!(", {count} without a verdict"),
    };

    vec![
        Need::summarize(&Vec::from_iter(steps.iter().map(|step| step.need))),
        format!(
            "{}: {} noticed, {} unnoticed, {} proving nothing{undecided}",
            counted_len(mutants.len(), "mistake"),
            having(MutantOutcome::Noticed),
            having(MutantOutcome::Unnoticed),
            having(MutantOutcome::Invalid),
        ),
        format!("{} with a mistake, {} of CPU time", counted(runs, "run"), short_time(cpu_time)),
    ]
}
