//! Regression baselines: event rates per simulated minute, compared with an earlier sweep.
//!
//! A bug that violates no property often still has a cost: a message is resent many times, a file is never synced, or
//! rounds take longer. The right rates are not known in advance, so a sweep is compared with a recorded one.
//!
//! A baseline file has one line of JSON for each scenario.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{Counts, RunResult};

/// The fewest runs from which the variance can be estimated.
pub const RUNS_MIN: usize = 5;

/// A change counts only if the mean has moved by more than this many standard errors. A sweep of the runbooks compares
/// over a thousand rates, and many have two modes.
const ERRORS: f64 = 6.0;
/// It must also have moved by more than this share of its earlier value.
const SHARE: f64 = 0.15;
/// Replaces `SHARE` for memory, most of which is allocated at the start.
const KIB: f64 = 32.0;
/// It must also have moved by more than this many events per minute, because rare events vary by chance.
const TIMES: f64 = 0.5;
/// The least standard deviation that is assumed for a rate, in events per minute. An infrequent event can be constant in
/// all runs of a baseline, and still occur a few more times on a path that none of them took.
const DEVIATION_MIN: f64 = 1.0;

/// A steady rate has a standard deviation of at most this share of its mean.
const STEADY: f64 = 0.2;
/// A steady rate has at least this many events per minute. Rarer events come in bursts.
const STEADY_TIMES: f64 = 5.0;
/// A run is an outlier if a steady rate is this many times its mean. Random faults can triple a rate.
const OUTLIER: f64 = 4.0;
/// Outliers count if there are several, and at least one in this many runs. A rare path of an unchanged build causes fewer.
const OUTLIER_RUNS: usize = 10;
/// A single outlier counts if its rate is this many times the mean.
const EXTREME: f64 = 10.0;

/// The event rates of a scenario, per minute of simulated time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Baseline {
    /// The scenario, as sweeps name it: its folder and its file, without the extension.
    pub scenario: String,
    /// The title of the scenario, which tells files with the same name apart. Missing in version 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub title: Option<String>,
    /// The number of runs that were measured.
    runs: u32,
    rates: BTreeMap<String, Rate>,
}

/// The distribution of events per minute over the runs, or of the amount for a [level](is_level).
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rate {
    mean: f64,
    /// The standard deviation of a run.
    deviation: f64,
}

impl Baseline {
    /// The baseline of these runs. `None` if there are none, or if no time passed in them.
    #[must_use]
    pub fn of(scenario: &str, results: &[&RunResult]) -> Option<Self> {
        let title = results.first().map(|result| result.title.clone());
        Self::of_rates(scenario, title, &rates_by_seed(results))
    }

    fn of_rates(scenario: &str, title: Option<String>, runs: &[(u64, Rates)]) -> Option<Self> {
        let names: BTreeSet<&String> = runs.iter().flat_map(|(_, rates)| rates.keys()).collect();
        // A run omits the kinds of message that it never sent.
        let samples =
            |name| runs.iter().map(|(_, run)| run.get(name).copied().unwrap_or_default()).collect::<Vec<_>>();
        let rates = names.into_iter().map(|name| (name.clone(), Rate::of(&samples(name)))).collect();
        let runs = u32::try_from(runs.len()).unwrap_or(u32::MAX);
        (runs > 0).then(|| Self { scenario: scenario.to_owned(), title, runs, rates })
    }

    /// Describes each rate that differs significantly in `now`.
    #[must_use]
    pub fn changes(&self, now: &Self) -> Vec<String> {
        self.names(now).into_iter().filter_map(|name| self.change(now, name)).collect()
    }

    /// The [changes](Self::changes) of these runs, and the rates that are far higher in some of them. A change in only
    /// some runs raises the variance, and so hides itself from a comparison of the means.
    #[must_use]
    pub fn compare(&self, results: &[&RunResult]) -> Vec<String> {
        let runs = rates_by_seed(results);
        let Some(now) = Self::of_rates(&self.scenario, None, &runs) else { return Vec::new() };
        let names = self.names(&now).into_iter();
        names.filter_map(|name| self.change(&now, name).or_else(|| self.outliers(&runs, name))).collect()
    }

    /// A kind of message that this entry lacks was never sent. Any other count that it lacks is newer than the entry.
    fn names<'a>(&'a self, now: &'a Self) -> BTreeSet<&'a String> {
        self.rates.keys().chain(now.rates.keys().filter(|name| name.starts_with("sent "))).collect()
    }

    fn change(&self, now: &Self, name: &str) -> Option<String> {
        let rate = |of: &Self| of.rates.get(name).copied().unwrap_or_default();
        let (before, rate) = (rate(self), rate(now));
        let distance = (rate.mean - before.mean).abs();
        // Use the larger deviation, because a rate that has been constant may have its first exception.
        let deviation = before.deviation.max(rate.deviation).max(DEVIATION_MIN);
        let error = deviation * (f64::from(self.runs).recip() + f64::from(now.runs).recip()).sqrt();
        let notable = if Counts::MEMORY.contains(&name) { KIB } else { SHARE * before.mean };
        let has_changed = distance > ERRORS * error && distance > notable && distance > TIMES;
        let per = if is_level(name) { "" } else { " a minute" };
        has_changed.then(|| format!("{name}: {:.1}{per}, before {:.1}", rate.mean, before.mean))
    }

    fn outliers(&self, runs: &[(u64, Rates)], name: &str) -> Option<String> {
        // A level depends on the moment at which a run ends, for example in the middle of a round.
        let before = self.rates.get(name).filter(|rate| rate.is_steady() && !is_level(name))?;
        let values = runs.iter().filter_map(|(seed, rates)| Some((*seed, *rates.get(name)?)));
        let high: Vec<_> = values.filter(|(_, value)| *value >= OUTLIER * before.mean).collect();
        let (seed, most) = high.iter().max_by(|one, other| one.1.total_cmp(&other.1))?;
        let (some, all, mean) = (high.len(), runs.len(), before.mean);
        let is_frequent = some > 1 && some * OUTLIER_RUNS >= all;
        (is_frequent || *most >= EXTREME * mean).then(|| {
            format!(
                "{name}: up to {most:.1} a minute (seed {seed}) in {some} of {all} runs, before {mean:.1}"
            )
        })
    }

    /// Why this entry cannot have come from a sweep, if that is so.
    fn flaw(&self) -> Option<String> {
        if (self.runs as usize) < RUNS_MIN {
            return Some(format!("it has {} runs, but needs {RUNS_MIN}", self.runs));
        }
        let impossible = self.rates.iter().find(|(_, rate)| !rate.is_possible(self.runs));
        impossible.map(|(name, _)| format!("no runs have the mean and deviation of {name:?}"))
    }
}

/// The rates of one run, by name.
type Rates = BTreeMap<String, f64>;

fn rates_by_seed(results: &[&RunResult]) -> Vec<(u64, Rates)> {
    results.iter().filter_map(|result| Some((result.seed, rates(result)?))).collect()
}

/// `None` if no time passed in the run.
fn rates(result: &RunResult) -> Option<Rates> {
    let minutes = number(result.simulated_s.millis().saturating_sub(result.lingered_s.millis())) / 60_000.0;
    let counts = result.counts.caused_by_nodes().map(|(name, count)| (name.to_owned(), count));
    let sent = result.sent.iter().map(|(kind, count)| (format!("sent {kind}"), *count));
    let rate = |(name, count): (String, u64)| {
        let time = if is_level(&name) { 1.0 } else { minutes };
        (name, number(count) / time)
    };
    (minutes > 0.0).then(|| counts.chain(sent).map(rate).collect())
}

impl Rate {
    fn is_steady(&self) -> bool {
        self.mean >= STEADY_TIMES && self.deviation <= STEADY * self.mean
    }

    /// Samples are not negative, so the deviation is greatest if one run has everything. Both values are rounded.
    fn is_possible(&self, runs: u32) -> bool {
        self.mean >= 0.0 && (0.0..=(self.mean + 0.02) * f64::from(runs).sqrt()).contains(&self.deviation)
    }

    fn of(samples: &[f64]) -> Self {
        let count = number(u64::try_from(samples.len()).unwrap_or(u64::MAX));
        let mean = samples.iter().sum::<f64>() / count;
        let squares = samples.iter().map(|sample| (sample - mean).powi(2)).sum::<f64>();
        let variance = squares / (count - 1.0).max(1.0);
        // More digits would only cause noise in diffs.
        let short = |value: f64| (value * 100.0).round() / 100.0;
        Self { mean: short(mean), deviation: short(variance.sqrt()) }
    }
}

/// Whether a count is an amount at the end of a run, and so is not divided by the run's duration.
fn is_level(name: &str) -> bool {
    name == Counts::STORAGE || Counts::MEMORY.contains(&name)
}

/// Converts a count, saturating at `u32::MAX`, which no simulation reaches.
fn number(count: u64) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

/// The entries of a file, by scenario and title.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Baselines(BTreeMap<(String, Option<String>), Baseline>);

impl Baselines {
    /// Reads the text of a file.
    ///
    /// # Errors
    /// The first line that is invalid, impossible or a duplicate.
    pub fn read(text: &str) -> Result<Self, String> {
        let mut all = Self::default();
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
            let refusal = |reason| format!("line {number} is not a baseline: {reason}");
            let entry: Baseline =
                serde_json::from_str(line).map_err(|reason| refusal(crate::input::json_mistake(&reason)))?;
            entry.flaw().map_or(Ok(()), |flaw| Err(refusal(flaw)))?;
            if let Some(first) = all.0.insert((entry.scenario.clone(), entry.title.clone()), entry) {
                return Err(format!("line {number} is a second entry for {}", first.scenario));
            }
        }
        Ok(all)
    }

    /// The entry of a scenario with this title, under the first of its names that has one. An entry of version 1 has no
    /// title, and must have the very first name.
    #[must_use]
    pub fn find(&self, names: &[String], title: &str) -> Option<&Baseline> {
        let titled = names.iter().find_map(|name| self.0.get(&(name.clone(), Some(title.to_owned()))));
        titled.or_else(|| self.0.get(&(names.first()?.clone(), None)))
    }

    /// Replaces the entry that [`Self::find`] returns for a scenario with these names, or adds one.
    pub fn put(&mut self, names: &[String], entry: Baseline) {
        let old = self.find(names, entry.title.as_deref().unwrap_or_default());
        if let Some(key) = old.map(|old| (old.scenario.clone(), old.title.clone())) {
            self.0.remove(&key);
        }
        self.0.insert((entry.scenario.clone(), entry.title.clone()), entry);
    }

    /// The text of the file.
    #[must_use]
    pub fn to_text(&self) -> String {
        self.0.values().map(line).collect()
    }
}

fn line(baseline: &Baseline) -> String {
    serde_json::to_string(baseline).expect("names and numbers") + "\n"
}

/// Reads a file of baselines. Of the entries with one name, it keeps only one.
///
/// # Errors
/// As [`Baselines::read`].
#[deprecated(note = "use `Baselines::read`")]
pub fn read(text: &str) -> Result<BTreeMap<String, Baseline>, String> {
    Ok(Baselines::read(text)?.0.into_iter().map(|((name, _), entry)| (name, entry)).collect())
}

/// The text of a file of baselines.
#[deprecated(note = "use `Baselines::to_text`")]
#[must_use]
pub fn write(baselines: &BTreeMap<String, Baseline>) -> String {
    baselines.values().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Seconds;

    /// Twenty runs of one or two minutes, with about `messages` messages per minute.
    fn runs(messages: u64) -> Vec<RunResult> {
        let run = |seed: u64| {
            let minutes = 1 + seed % 2;
            let counts = Counts {
                messages: minutes * (messages + seed % 5),
                kept_bytes: 5_000,
                // A rare event.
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
        (0..20).map(run).collect()
    }

    fn sweep(messages: u64) -> Baseline {
        Baseline::of("faults/a", &runs(messages).iter().collect::<Vec<_>>()).expect("twenty runs")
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
        let mut older = sweep(1_000);
        older.rates.remove("messages");
        assert_eq!(older.changes(&before), [""; 0], "an earlier release had fewer counts");
    }

    #[test]
    fn a_storm_is_found_in_a_tenth_of_the_runs_and_an_extreme_one_in_any() {
        let before = sweep(1_000);
        for (factor, fewest) in [(5, 2), (11, 1)] {
            for stormy in 0..=20 {
                let mut runs = runs(1_000);
                runs[..stormy].iter_mut().for_each(|run| run.counts.messages *= factor);
                let found = before.compare(&runs.iter().collect::<Vec<_>>());
                assert_eq!(found.len(), usize::from(stormy >= fewest), "{factor} in {stormy}: {found:?}");
                assert!(found.iter().all(|change| change.starts_with("messages: ")));
            }
        }
    }

    #[test]
    fn a_few_more_of_an_infrequent_event_are_not_a_change() {
        let entry = |runs, mean, deviation| Baseline {
            runs,
            rates: [("sent aggregate".to_owned(), Rate { mean, deviation })].into(),
            ..sweep(5)
        };
        let before = entry(40, 10.2, 0.5);
        assert_eq!(before.changes(&entry(5, 12.2, 0.8)), [""; 0]);
        assert_eq!(before.changes(&entry(5, 13.2, 0.8)).len(), 1);
        assert_eq!(before.changes(&entry(40, 12.2, 0.8)).len(), 1, "more runs show smaller changes");
    }

    #[test]
    fn a_file_reads_back_and_an_invalid_line_is_refused() {
        let mut baselines = Baselines::default();
        baselines.put(&[], sweep(5));
        let text = baselines.to_text();
        assert_eq!(Baselines::read(&text).unwrap(), baselines);
        for (changed, refusal) in [
            (format!("{text}{{}}\n"), "line 2 is not a baseline: a missing, unknown or invalid field"),
            (text.repeat(2), "line 2 is a second entry for faults/a"),
            (text.replace("\"runs\":20", "\"runs\":0"), "it has 0 runs, but needs 5"),
            (text.replace("\"mean\":60.0", "\"mean\":-60.0"), "mean and deviation of \"sent append\""),
            (text.replace("60.0,\"deviation\":0.0", "60.0,\"deviation\":900"), "of \"sent append\""),
        ] {
            let said = Baselines::read(&changed).unwrap_err();
            assert!(said.contains(refusal), "{said}");
        }
    }

    #[test]
    fn entries_with_one_name_are_told_apart_by_their_titles() {
        let entry =
            |title: Option<&str>, runs| Baseline { title: title.map(str::to_owned), runs, ..sweep(5) };
        let (mut all, names) = (Baselines::default(), ["faults/a".to_owned(), "a".to_owned()]);
        let runs = |all: &Baselines| ["East", "West"].map(|title| all.find(&names, title).map(|it| it.runs));
        all.put(&names, entry(None, 5));
        assert_eq!(runs(&all), [Some(5), Some(5)]);
        all.put(&names, entry(Some("East"), 6));
        assert_eq!(runs(&all), [Some(6), None]);
        all.put(&names, entry(Some("West"), 7));
        assert_eq!(runs(&Baselines::read(&all.to_text()).unwrap()), [Some(6), Some(7)]);
    }

    #[test]
    fn without_a_run_there_is_no_baseline() {
        assert_eq!(Baseline::of("faults/a", &[]), None);
        let ended = RunResult { simulated_s: Seconds::ZERO, ..crate::sample::run() };
        assert_eq!(Baseline::of("faults/a", &[&ended]), None);
    }
}
