//! The longest pause between rounds, and the mild faults that were injected.

use core::cmp::Reverse;
use std::collections::BTreeMap;

use maud::{Html, html};
use zipnet_reports_format::words::{counted, time};
use zipnet_reports_format::{RunResult, Seconds};

use super::{Report, capitalized};

/// What has disturbed some runs. The order in which they are added makes no difference.
#[derive(Debug, Default)]
pub struct Disruptions {
    longest_pause: Option<Pause>,
    /// How often each was injected, by its name.
    mild_faults: BTreeMap<String, u64>,
    runs_with_mild_faults: u64,
    runs: u64,
}

#[derive(Clone, Debug)]
struct Pause {
    length: Seconds,
    step: String,
    seed: u64,
}

impl Disruptions {
    /// Adds a run of the same scenario.
    pub fn add(&mut self, run: &RunResult) {
        let pause =
            run.longest_pause().map(|(length, step)| Pause { length, step: step.id.clone(), seed: run.seed });
        let candidates = self.longest_pause.take().into_iter().chain(pause);
        self.longest_pause = candidates.min_by_key(|pause| (Reverse(pause.length), pause.seed));

        self.add_mild_faults(&run.mild_faults);
        self.runs_with_mild_faults += u64::from(run.mild_faults.values().any(|times| *times > 0));
        self.runs += 1;
    }

    /// A line about the longest pause and one about the mild faults, if there are any. `scenario` is named as the place
    /// of the pause.
    #[must_use]
    pub fn lines(&self, scenario: Option<&str>) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(Pause { length, step, seed }) = &self.longest_pause {
            let scenario = scenario.map(|name| format!("{name}, ")).unwrap_or_default();
            lines.push(format!(
                "longest pause between rounds: {}, after step {step} ({scenario}seed {seed})",
                time(*length)
            ));
        }
        if self.runs_with_mild_faults > 0 {
            let faults =
                Vec::from_iter(self.mild_faults.iter().map(|(name, times)| format!("{times} {name}")));
            let runs = format!("{} of {}", self.runs_with_mild_faults, counted(self.runs, "run"));
            lines.push(format!("mild faults in {runs}: {}", faults.join(", ")));
        }
        lines
    }

    fn add_mild_faults(&mut self, faults: &BTreeMap<String, u64>) {
        for (name, times) in faults.iter().filter(|(_, times)| **times > 0) {
            let sum = self.mild_faults.entry(name.clone()).or_default();
            *sum = sum.saturating_add(*times);
        }
    }
}

impl Report {
    /// [`Disruptions::lines`] for all scenarios together, whose names `show` writes.
    pub fn disruptions<'a>(&'a self, show: impl Fn(&'a str) -> &'a str) -> Vec<String> {
        let mut all = Disruptions::default();
        let mut place = None;
        for scenario in &self.scenarios {
            let Some((_, runs)) = self.runs_of(scenario) else { continue };
            let own = &runs.disruptions;
            let length = |of: &Disruptions| of.longest_pause.as_ref().map(|pause| pause.length);
            if length(own) > length(&all) {
                all.longest_pause.clone_from(&own.longest_pause);
                place = Some(show(&scenario.name));
            }

            all.add_mild_faults(&own.mild_faults);
            all.runs_with_mild_faults += own.runs_with_mild_faults;
            all.runs += own.runs;
        }
        all.lines(if self.scenarios.len() > 1 { place } else { None })
    }
}

pub(super) fn paragraphs(lines: &[String]) -> Html {
    html! { @for line in lines { p { (capitalized(line)) "." } } }
}
