//! Each failed scenario's own causes. A cluster shows only one run, although its runs may fail for different reasons.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use zipnet_reports_format::words::shortened;
use zipnet_reports_format::{Failure, RunResult, ScenarioResult};

use super::failures::found;
use super::{NOTHING_LEFT_BEHIND, Report, label};
use crate::render::cluster::Alike;

/// The most failures of one scenario that are shown in full.
const FULL_MAX: usize = 5;

/// The most characters of a failure's line that a list shows.
const SHORT_LEN_MAX: usize = 200;

/// The lowest seed and its failure, for each cluster and each combination of leftovers.
#[derive(Debug, Default)]
pub(super) struct Causes(BTreeMap<(Alike, BTreeSet<String>), (u64, Failure)>);

impl Causes {
    pub(super) fn add(&mut self, run: &RunResult) {
        let (Some(alike), Some(failure)) = (Alike::of(run), &run.failure) else { return };
        let key = (alike, leftovers(failure).cloned().collect());
        if self.0.get(&key).is_none_or(|(seed, _)| run.seed < *seed) {
            self.0.insert(key, (run.seed, failure.clone()));
        }
    }
}

impl Report {
    /// The outcome of a scenario in words.
    pub(super) fn label_of<'a>(&self, scenario: &'a ScenarioResult) -> &'a str {
        let mut worst = self.causes(scenario).filter(|(alike, ..)| alike.verdict.name() == scenario.outcome);
        label(&scenario.outcome, worst.next().map(|(alike, ..)| &*alike.property))
    }

    pub(super) fn causes_in_short(&self, scenario: &ScenarioResult) -> BTreeSet<String> {
        self.causes(scenario).flat_map(|(.., failure)| in_short(failure)).collect()
    }

    pub(super) fn causes_in_full(&self, scenario: &ScenarioResult) -> Html {
        let source = self.sources.get(&scenario.scenario).map_or("", String::as_str);
        html! {
            @for (_, seed, failure) in self.causes(scenario).take(FULL_MAX) {
                h3 class="failed" { (failure.property) " in seed " (seed) }
                (found(failure, source))
            }
        }
    }

    /// The causes in a cluster, if it has several. A run of the scenario `example` follows.
    pub(super) fn causes_in_cluster(&self, cluster: &Alike, example: &str) -> Html {
        let causes = Vec::from_iter(self.scenarios.iter().flat_map(|scenario| {
            let own = self.causes(scenario).filter(|(alike, ..)| *alike == cluster);
            own.map(|(.., failure)| (&scenario.name, in_short(failure)))
        }));
        html! {
            @if causes.len() > 1 {
                ul {
                    @for (name, lines) in causes {
                        li { a href={ "#" (name) } { (name) } @for line in lines { br; (line) } }
                    }
                }
                p { b { "The run of " (example) ":" } }
            }
        }
    }

    fn causes(&self, scenario: &ScenarioResult) -> impl Iterator<Item = (&Alike, u64, &Failure)> {
        let causes = self.runs_of(scenario).into_iter().flat_map(|(_, runs)| &runs.causes.0);
        causes.map(|((alike, _), (seed, failure))| (alike, *seed, failure))
    }
}

/// The kinds of what an unfinished procedure has left behind. Nothing for any other failure.
pub fn leftovers(failure: &Failure) -> impl Iterator<Item = &String> {
    failure.class.causes.iter().filter(|_| failure.property == NOTHING_LEFT_BEHIND)
}

/// A line for each kind of leftover, or else the first line of the detail.
#[must_use]
pub fn in_short(failure: &Failure) -> Vec<String> {
    let line_of = |kind: &String| failure.detail.lines().find(|line| line.starts_with(&format!("{kind}: ")));
    let first = format!("{}: {}", failure.property, failure.detail.lines().next().unwrap_or_default());
    let mut lines = Vec::from_iter(leftovers(failure).filter_map(line_of));
    if lines.is_empty() {
        lines.push(&first);
    }
    lines.into_iter().map(|line| shortened(line, SHORT_LEN_MAX)).collect()
}
