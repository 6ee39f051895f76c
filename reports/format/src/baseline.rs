//! Regression baselines: event rates per simulated minute, compared with an earlier sweep.
//!
//! A mistake that breaks nothing often costs something: a message is sent again and again, a file is never synced, rounds take
//! longer. No property forbids that, since the right rates are not known in advance. So a sweep is compared with one
//! recorded earlier.
//!
//! A file of baselines has a line of JSON for each scenario.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Counts, RunResult};

/// Fewer runs are too few to estimate the variance.
pub const RUNS_MIN: usize = 5;

/// A rate has changed if its mean is further away than this many standard errors,
const ERRORS: f64 = 5.0;
/// and than this share of what it was,
const SHARE: f64 = 0.15;
/// or than so many KiB if it is memory, most of which is there from the start,
const KIB: f64 = 32.0;
/// and than so many times in a minute: what happens once in a while is rarer or more frequent by chance.
const TIMES: f64 = 0.5;

/// What happened in a minute of simulated time of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Baseline {
    /// The scenario, as sweeps name it: its folder and its file, without the extension.
    pub scenario: String,
    /// Over how many runs.
    runs: u32,
    rates: BTreeMap<String, Rate>,
}

/// How often something happened in a minute; of a [level](is_level), how much there was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rate {
    mean: f64,
    /// The standard deviation of a run.
    deviation: f64,
}

impl Baseline {
    /// What these runs come to. `None` if there is none, or if no time passed in them.
    #[must_use]
    pub fn of(scenario: &str, results: &[&RunResult]) -> Option<Self> {
        let mut runs: Vec<BTreeMap<String, f64>> = Vec::new();
        for result in results {
            let millis = result.simulated_s.millis().saturating_sub(result.lingered_s.millis());
            let minutes = number(millis) / 60_000.0;
            if minutes > 0.0 {
                let counts = result.counts.caused_by_nodes().map(|(name, count)| (name.to_owned(), count));
                let sent = result.sent.iter().map(|(kind, count)| (format!("sent {kind}"), *count));
                let rate = |(name, count): (String, u64)| {
                    let time = if is_level(&name) { 1.0 } else { minutes };
                    (name, number(count) / time)
                };
                runs.push(counts.chain(sent).map(rate).collect());
            }
        }
        let names: BTreeSet<&String> = runs.iter().flat_map(BTreeMap::keys).collect();
        // A kind that was not sent in a run is not named there.
        let samples =
            |name| runs.iter().map(|run| run.get(name).copied().unwrap_or_default()).collect::<Vec<_>>();
        let rates = names.into_iter().map(|name| (name.clone(), Rate::of(&samples(name)))).collect();
        let runs = u32::try_from(runs.len()).unwrap_or(u32::MAX);
        (runs > 0).then(|| Self { scenario: scenario.to_owned(), runs, rates })
    }

    /// What happens more or less often than it did, a clause each.
    #[must_use]
    pub fn changes(&self, now: &Self) -> Vec<String> {
        let names: BTreeSet<&String> = self.rates.keys().chain(now.rates.keys()).collect();
        let changes = names.into_iter().filter_map(|name| {
            let rate = |of: &Self| of.rates.get(name).copied().unwrap_or_default();
            let (before, rate) = (rate(self), rate(now));
            let distance = (rate.mean - before.mean).abs();
            // What was always the same may have a first exception.
            let deviation = before.deviation.max(rate.deviation);
            let error = deviation * (f64::from(self.runs).recip() + f64::from(now.runs).recip()).sqrt();
            let notable = if Counts::MEMORY.contains(&name.as_str()) { KIB } else { SHARE * before.mean };
            let has_changed = distance > ERRORS * error && distance > notable && distance > TIMES;
            let per = if is_level(name) { "" } else { " a minute" };
            has_changed.then(|| format!("{name}: {:.1}{per}, before {:.1}", rate.mean, before.mean))
        });
        changes.collect()
    }
}

impl Rate {
    fn of(samples: &[f64]) -> Self {
        let count = number(u64::try_from(samples.len()).unwrap_or(u64::MAX));
        let mean = samples.iter().sum::<f64>() / count;
        let squares = samples.iter().map(|sample| (sample - mean).powi(2)).sum::<f64>();
        let variance = squares / (count - 1.0).max(1.0);
        // More digits would only make files differ.
        let short = |value: f64| (value * 100.0).round() / 100.0;
        Self { mean: short(mean), deviation: short(variance.sqrt()) }
    }
}

/// Whether a count is an amount at the end of a run, and so is not divided by the run's duration.
fn is_level(name: &str) -> bool {
    name == Counts::STORAGE || Counts::MEMORY.contains(&name)
}

/// A count, to 32 bits: what is beyond is no count of a simulation.
fn number(count: u64) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

/// Reads a file of baselines.
///
/// # Errors
/// In which line something else stands, and what is wrong with it.
pub fn read(text: &str) -> Result<BTreeMap<String, Baseline>, String> {
    let mut baselines = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let baseline: Baseline = serde_json::from_str(line).map_err(|reason| {
            format!("line {number} is not a baseline: {}", crate::input::json_mistake(&reason))
        })?;
        baselines.insert(baseline.scenario.clone(), baseline);
    }
    Ok(baselines)
}

/// The text of a file of baselines.
#[must_use]
pub fn write(baselines: &BTreeMap<String, Baseline>) -> String {
    let line = |baseline| serde_json::to_string(baseline).expect("names and numbers") + "\n";
    baselines.values().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Seconds;

    /// Twenty runs of a minute or two, with so many messages a minute, more or less.
    fn sweep(messages: u64) -> Baseline {
        let run = |seed: u64| {
            let minutes = 1 + seed % 2;
            let counts = Counts {
                messages: minutes * (messages + seed % 5),
                kept_bytes: 5_000,
                // Once in a while.
                elections: u64::from(seed % 10 == 3),
                ..Counts::default()
            };
            // In one run out of five, something is sent that is not sent in the others.
            let sent =
                [("append", 60), ("vote", 5)].into_iter().take(if seed.is_multiple_of(5) { 2 } else { 1 });
            let sent = sent.map(|(kind, count)| (kind.to_owned(), minutes * count)).collect();
            let lingered_s = Seconds::from_millis(seed % 3 * 10_000);
            let simulated_s = Seconds::from_millis(minutes * 60_000) + lingered_s;
            RunResult { counts, sent, simulated_s, lingered_s, ..crate::sample::run() }
        };
        let runs: Vec<RunResult> = (0..20).map(run).collect();
        Baseline::of("faults/a", &runs.iter().collect::<Vec<_>>()).expect("twenty runs")
    }

    #[test]
    fn only_what_chance_does_not_explain_has_changed() {
        let before = sweep(1_000);
        assert_eq!(before.changes(&sweep(1_000)), [""; 0]);
        assert_eq!(before.changes(&sweep(1_100)), [""; 0], "that is within what is allowed");
        assert_eq!(before.changes(&sweep(1_300)), ["messages: 1302.0 a minute, before 1002.0"]);
        assert_eq!(before.changes(&sweep(700)), ["messages: 702.0 a minute, before 1002.0"]);
        let sent = |rates: &Baseline, kind: &str| rates.rates[&format!("sent {kind}")].mean;
        assert_eq!((sent(&before, "append"), sent(&before, "vote")), (60.0, 1.0));
        assert_eq!(
            before.rates["bytes kept"],
            Rate { mean: 5_000.0, deviation: 0.0 },
            "whatever the run took"
        );
        let mut silent = sweep(1_000);
        silent.rates.remove("sent append");
        assert_eq!(before.changes(&silent), ["sent append: 0.0 a minute, before 60.0"]);
        assert_eq!(silent.changes(&before), ["sent append: 60.0 a minute, before 0.0"]);
    }

    #[test]
    fn a_file_reads_back_and_what_is_none_is_refused_with_its_line() {
        let baselines: BTreeMap<_, _> = [("faults/a".to_owned(), sweep(5))].into();
        let text = write(&baselines);
        assert_eq!(text.lines().count(), 1);
        assert_eq!(read(&text).unwrap(), baselines);
        let refusal = read(&format!("{text}{{}}\n")).unwrap_err();
        assert!(
            refusal.starts_with("line 2 is not a baseline: a missing, unknown or invalid field"),
            "{refusal}"
        );
    }

    #[test]
    fn without_a_run_there_is_no_baseline() {
        assert_eq!(Baseline::of("faults/a", &[]), None);
        let ended = RunResult { simulated_s: Seconds::ZERO, ..crate::sample::run() };
        assert_eq!(Baseline::of("faults/a", &[&ended]), None);
    }
}
