//! The top of a report: what passed and what failed, and what each property has checked.
//!
//! The filters are radio buttons. The style hides what has the class `is-passed` or `is-failed`, so the page needs no
//! script.

use core::fmt::Write as _;

use maud::{Html, html};
use zipnet_properties as properties;
use zipnet_reports_format::words::{counted, time};
use zipnet_reports_format::{ScenarioResult, Verdict};

use super::{Report, class};

/// The most failed seeds that are listed for a scenario.
const SEEDS_MAX: usize = 50;

/// What a property has checked in all runs.
#[derive(Debug, Default)]
pub(super) struct Checked {
    cases: u64,
    /// The number of runs with at least one case.
    runs: u64,
    /// The number of runs in which it was switched off.
    pub(super) runs_off: u64,
}

impl Checked {
    pub(super) fn add(&mut self, cases: u64) {
        self.cases = self.cases.saturating_add(cases);
        self.runs += u64::from(cases > 0);
    }
}

impl Report {
    /// How many scenarios passed and failed, as the filters of the page.
    pub(super) fn totals(&self) -> Html {
        let passed = self.scenarios.iter().filter(|scenario| has_passed(scenario)).count();
        let all = self.scenarios.len();
        html! {
            div class="filters" role="radiogroup" aria-label="Which scenarios to show" {
                @for (id, name, count) in [("all", "All", all), ("passed", "Passed", passed), ("failed", "Failed", all - passed)] {
                    label class=[(count > 0 && id != "all").then_some(if id == "passed" { "held" } else { "failed" })] {
                        input type="radio" name="filter" id={ "show-" (id) } checked[id == "all"];
                        (name) " " b { (count) }
                    }
                }
            }
        }
    }

    pub(super) fn failed_first(&self) -> Vec<&ScenarioResult> {
        let mut scenarios: Vec<_> = self.scenarios.iter().collect();
        scenarios.sort_by_key(|scenario| has_passed(scenario));
        scenarios
    }

    /// A row for each scenario, the failed ones first.
    pub(super) fn overview(&self) -> Html {
        html! {
            section {
                h2 { "Scenarios" }
                div class="wide" {
                    table {
                        thead {
                            tr { th { "scenario" } th { "outcome" } th class="number" { "runs" }
                                 th class="number narrow" { "rounds" } th class="number narrow" { "simulated" } }
                        }
                        tbody {
                            @for scenario in self.failed_first() {
                                tr class=(filter(scenario)) {
                                    td {
                                        a href={ "#" (scenario.name) } { (scenario.title) }
                                        @for cause in self.causes_in_short(scenario) { small class="reason" { (cause) } }
                                        (self.failed_seeds(scenario))
                                    }
                                    td class=(class(&scenario.outcome)) { (self.label_of(scenario)) }
                                    td class="number" { (self.passed(scenario)) }
                                    td class="number narrow" { (scenario.counts.rounds_finalized) }
                                    td class="number narrow" { (time(scenario.simulated_s)) }
                                }
                            }
                        }
                    }
                }
            }
        }
    }

    /// A row for each property. Those that were not violated are folded.
    pub(super) fn properties(&self) -> Html {
        let failures = self.unexpected();
        let violations = |name: &str| -> u64 {
            let of_it = failures.by_size().into_iter().filter(|(alike, _)| alike.property == name);
            of_it.map(|(_, cluster)| cluster.runs).sum()
        };
        let rows = self.properties.iter().map(|(name, it)| (violations(name), name.as_str(), it));
        let (violated, others): (Vec<_>, Vec<_>) = rows.partition(|(violations, ..)| *violations > 0);
        let held = others.iter().filter(|(.., checked)| checked.cases > 0 && checked.runs_off == 0).count();
        let off = others.iter().filter(|(.., checked)| checked.runs_off > 0).count();
        html! {
            @if !self.properties.is_empty() {
                section {
                    h2 { "Properties" }
                    @if !violated.is_empty() { div class="is-failed" { (property_table(&violated)) } }
                    details class="is-passed" {
                        summary {
                            (held) " never violated"
                            @if off > 0 { ", " (off) " off" }
                            @if others.len() > held + off { ", " (others.len() - held - off) " had no cases" }
                        }
                        (property_table(&others))
                        p class="note" { "A case is one round, partial, vote or step that a property has checked." }
                    }
                }
            }
        }
    }

    /// `2 of 6 failed`, or `6 passed`.
    pub(super) fn passed(&self, scenario: &ScenarioResult) -> String {
        match self.runs_of(scenario) {
            Some((_, runs)) if !runs.failed.is_empty() => {
                format!("{} of {} failed", runs.failed.len(), runs.count)
            }
            Some(_) | None => format!("{} passed", scenario.held),
        }
    }

    pub(super) fn failed_seeds(&self, scenario: &ScenarioResult) -> Html {
        html! {
            @if let Some((_, runs)) = self.runs_of(scenario).filter(|(_, runs)| !runs.failed.is_empty()) {
                small {
                    "failed seeds:"
                    @for seed in runs.failed.iter().take(SEEDS_MAX) { " " (self.seed(&scenario.scenario, *seed)) }
                    @if runs.failed.len() > SEEDS_MAX { " …" }
                }
            }
        }
    }

    /// A seed, as a link to the trace of its run if there is one.
    pub(super) fn seed(&self, scenario: &str, seed: u64) -> Html {
        let key = (scenario.to_owned(), seed);
        html! {
            @match (self.viewers.get(&key), self.traces.get(&key)) {
                (Some(path), _) => { a href=(url(path)) { (seed) } }
                (None, Some(path)) => { a href=(url(path)) download { (seed) } }
                (None, None) => { (seed) }
            }
        }
    }
}

/// Each row has the runs that violate a property, its name, and what it has checked.
fn property_table(rows: &[(u64, &str, &Checked)]) -> Html {
    html! {
        div class="wide" {
            table {
                thead {
                    tr { th { "property" } th { "outcome" } th class="number" { "cases" } th class="number narrow" { "in runs" } }
                }
                tbody {
                    @for (violations, name, checked) in rows {
                        tr {
                            td { code { (name) } small { (properties::sentence(name).unwrap_or_default()) } }
                            @if *violations > 0 {
                                td class="failed" { "violated in " (counted(*violations, "run")) }
                            } @else if checked.runs_off > 0 {
                                td { "off in " (counted(checked.runs_off, "run")) }
                            } @else if checked.cases > 0 {
                                td class="held" { "never violated" }
                            } @else {
                                td { "no cases" }
                            }
                            td class="number" { (checked.cases) }
                            td class="number narrow" { (checked.runs) }
                        }
                    }
                }
            }
        }
    }
}

/// The class by which the filters show or hide a scenario.
pub(super) fn filter(scenario: &ScenarioResult) -> &'static str {
    if has_passed(scenario) { "is-passed" } else { "is-failed" }
}

fn has_passed(scenario: &ScenarioResult) -> bool {
    scenario.outcome == Verdict::Held.name()
}

/// A relative path as a URL.
pub(super) fn url(path: &str) -> String {
    path.bytes().fold(String::new(), |mut url, byte| {
        if byte.is_ascii_alphanumeric() || b"/.-_".contains(&byte) {
            url.push(byte.into());
        } else {
            write!(url, "%{byte:02X}").expect("text grows without limit");
        }
        url
    })
}
