//! The table of what `--mutate` has found in a scenario.

use maud::{Html, html};
use zipnet_reports_format::mutation::{MutantOutcome, MutatedStep, Need};

/// Nothing if the scenario was not mutated.
pub(super) fn mistakes(steps: &[MutatedStep]) -> Html {
    let needs = Vec::from_iter(steps.iter().map(|step| step.need));
    html! {
        @if !steps.is_empty() {
            h3 { "With one mistake at a time" }
            p { (Need::summarize(&needs)) "." }
            @for step in steps.iter().filter(|step| !step.mutants.is_empty()) { (of_step(step)) }
        }
    }
}

fn of_step(step: &MutatedStep) -> Html {
    let has_failed = step.need == Need::Unverified || step.without_verdict().next().is_some();
    html! {
        details open[has_failed] {
            summary { code { (step.id) } " " span.held[step.need == Need::Needed].failed[has_failed] { (step.need) } }
            @if let Some(reason) = &step.precaution { p { "Declared a precaution: " (reason) } }
            @if let Some(advice) = &step.advice { p class="warning" { (advice) } }
            ul {
                @for mutant in &step.mutants {
                    li {
                        b { (mutant.mistake) ": " }
                        @if mutant.outcome == MutantOutcome::Noticed { (mutant.consequence()) }
                        @else { mark { (mutant.consequence()) } }
                        @if let Some(command) = &mutant.reproduce { small { code { (command) } } }
                    }
                }
            }
        }
    }
}
