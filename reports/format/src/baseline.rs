//! Regression baselines: event rates per simulated minute, compared with an earlier sweep.
//!
//! A bug that violates no property often still has a cost: a message is resent many times, a file is never synced, or
//! rounds take longer. The right rates are not known in advance, so a sweep is compared with a recorded one.
//!
//! A baseline file has one line of JSON for each scenario. The module `rate` compares one rate, `landed` the share of
//! messages that land, and `activity` what the nodes of each role do.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use self::activity::Activity;
pub use self::landed::Landed;
use self::rate::Rate;
use crate::{Counts, RunResult};

mod activity;
mod landed;
mod rate;

/// The fewest runs from which the variance can be estimated.
pub const RUNS_MIN: usize = 5;

/// More runs hardly make a comparison more precise.
const RUNS_MAX: u32 = 100_000;

/// The name under which a run's smallest anonymity set is among its rates.
const ANONYMITY: &str = "smallest anonymity set";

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
    /// Missing before version 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    activity: Option<Activity>,
}

impl Baseline {
    /// The baseline of these runs. `None` if there are none, or if no time passed in them.
    #[must_use]
    pub fn of(scenario: &str, results: &[&RunResult]) -> Option<Self> {
        let runs = rates_by_seed(results);
        let names: BTreeSet<&String> = runs.iter().flat_map(|(_, rates)| rates.keys()).collect();
        let rates = names.into_iter().map(|name| (name.clone(), Rate::of(&values(&runs, name)))).collect();
        let title = results.first().map(|result| result.title.clone());
        let runs = u32::try_from(runs.len()).unwrap_or(u32::MAX);
        let activity = Some(Activity::of(&timed(results)));
        (runs > 0).then(|| Self { scenario: scenario.to_owned(), title, runs, rates, activity })
    }

    /// Describes each rate whose mean differs significantly in `now`. [`Self::compare`] knows each run, and finds more.
    #[must_use]
    pub fn changes(&self, now: &Self) -> Vec<String> {
        let change = |name: &String| {
            self.rate(name).change(
                name,
                self.runs,
                &vec![now.rate(name).mean; now.runs.min(RUNS_MAX) as usize],
            )
        };
        self.names(now.rates.keys()).into_iter().filter_map(change).collect()
    }

    /// Describes a fall in the share of messages that land, each rate that has changed, each that is far off in some of
    /// these runs, and each count of the nodes' activity that has left its range.
    #[must_use]
    pub fn compare(&self, results: &[&RunResult]) -> Vec<String> {
        let runs = rates_by_seed(results);
        let change = |name: &String| {
            let (rate, values) = (self.rate(name), values(&runs, name));
            let seeded = Vec::from_iter(runs.iter().map(|(seed, _)| *seed).zip(values.iter().copied()));
            rate.change(name, self.runs, &values).or_else(|| rate.outliers(name, self.runs, &seeded))
        };
        let landed = Landed::of(self, results).filter(Landed::has_fallen).map(|landed| landed.to_string());
        let names = self.names(runs.iter().flat_map(|(_, rates)| rates.keys()));
        let rates = names.into_iter().filter(|_| !runs.is_empty()).filter_map(change);
        let activity = self.activity.iter().flat_map(|it| it.changes(self.runs, &timed(results)));
        landed.into_iter().chain(rates).chain(activity).collect()
    }

    /// Whether the entry has the nodes' activity, which those of versions 1 and 2 lack.
    #[must_use]
    pub const fn has_activity(&self) -> bool {
        self.activity.is_some()
    }

    /// A kind of message that this entry lacks was never sent. Any other count that it lacks is newer than the entry.
    fn names<'a>(&'a self, now: impl Iterator<Item = &'a String>) -> BTreeSet<&'a String> {
        self.rates.keys().chain(now.filter(|name| name.starts_with("sent "))).collect()
    }

    fn rate(&self, name: &str) -> Rate {
        self.rates.get(name).copied().unwrap_or_default()
    }

    /// Why this entry cannot have come from a sweep, if that is so.
    fn flaw(&self) -> Option<String> {
        if (self.runs as usize) < RUNS_MIN {
            return Some(format!("it has {} runs, but needs {RUNS_MIN}", self.runs));
        }
        if let Some(name) = self.activity.as_ref().and_then(Activity::impossible) {
            return Some(format!("the range of {name:?} ends before it begins"));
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

/// A run omits the kinds of message that it never sent.
fn values(runs: &[(u64, Rates)], name: &str) -> Vec<f64> {
    runs.iter().map(|(_, rates)| rates.get(name).copied().unwrap_or_default()).collect()
}

/// `None` if no time passed in the run.
fn rates(result: &RunResult) -> Option<Rates> {
    let minutes = minutes(result)?;
    let counts = result.counts.caused_by_nodes().map(|(name, count)| (name.to_owned(), count));
    let sent = result.sent.iter().map(|(kind, count)| (format!("sent {kind}"), *count));
    let rate = |(name, count): (String, u64)| {
        let time = if is_level(&name) { 1.0 } else { minutes };
        (name, number(count) / time)
    };
    let anonymity = result.smallest_anonymity_set().map(|size| (ANONYMITY.to_owned(), size));
    Some(counts.chain(sent).chain(anonymity).map(rate).collect())
}

/// The runs in which time passed. Only they have rates.
#[must_use]
pub fn timed<'a>(results: &[&'a RunResult]) -> Vec<&'a RunResult> {
    results.iter().copied().filter(|result| millis(result) > 0).collect()
}

/// The time until the end of the last step.
fn millis(result: &RunResult) -> u64 {
    result.simulated_s.millis().saturating_sub(result.lingered_s.millis())
}

/// The same in minutes, unless it is zero.
fn minutes(result: &RunResult) -> Option<f64> {
    Some(millis(result)).filter(|millis| *millis > 0).map(|millis| number(millis) / 60_000.0)
}

/// The standard error of the difference between the means of so many runs, for a standard deviation of one.
fn error_scale(before: u32, now: usize) -> f64 {
    (f64::from(before).recip() + length(now).recip()).sqrt()
}

/// Whether a count is an amount at the end of a run, and so is not divided by the run's duration.
fn is_level(name: &str) -> bool {
    name == Counts::STORAGE || name == ANONYMITY || Counts::MEMORY.contains(&name)
}

/// Converts a count, saturating at `u32::MAX`, which no simulation reaches.
fn number(count: u64) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

fn length(count: usize) -> f64 {
    number(u64::try_from(count).unwrap_or(u64::MAX))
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
    fn a_smaller_anonymity_set_is_a_change_unless_the_entry_has_none() {
        let (mut before, mut runs) = (sweep(1_000), runs(1_000));
        runs.iter_mut().for_each(|run| run.crowds = [(1, 1), (4, 9)].into());
        assert_eq!(before.compare(&Vec::from_iter(&runs)), ["smallest anonymity set: 1.0, before 4.0"]);
        before.rates.remove(ANONYMITY);
        assert_eq!(before.compare(&Vec::from_iter(&runs)), [""; 0]);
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
            (text.replace("[3,3]", "[3,2]"), "the range of \"server logged leader\" ends before it begins"),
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
