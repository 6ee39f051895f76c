//! Decides whether nodes log, send or do something more or less often than in every run of a baseline.
//!
//! The means of `rate` hide what happens once or twice in a run, such as a warning that is no longer given or a request
//! that is now repeated. Such counts are often the same in all runs, so they are compared with the range that they had.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{length, millis};
use crate::RunResult;

/// A count must leave its range by more than this percentage, and by more than the range is wide.
const PERCENT: u64 = 15;
/// Only what happens this often in every run may be compared per minute.
const FREQUENT: u64 = 20;
/// A change in only some of the runs counts if an unchanged build has at most this chance of showing it.
const CHANCE_MAX: f64 = 1e-6;

/// The least and the greatest value in any run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Range(u64, u64);

impl Range {
    fn of(values: &[u64]) -> Self {
        let all = || values.iter().copied();
        Self(all().min().unwrap_or(0), all().max().unwrap_or(0))
    }

    /// The distance from one of its ends within which a value is not a change.
    fn margin(self, end: u64) -> u64 {
        (self.1 - self.0).max(end / 100 * PERCENT + end % 100 * PERCENT / 100)
    }

    fn is_exceeded_by(self, value: u64) -> bool {
        value > self.1.saturating_add(self.margin(self.1))
    }

    /// Something that happened in every run may become rarer, but must not stop.
    fn is_missed_by(self, value: u64) -> bool {
        self.0 > 0 && value < self.0.saturating_sub(self.margin(self.0)).max(1)
    }

    /// Whether its width is a smaller share of its values than that of the other range.
    fn is_narrower_than(self, other: Self) -> bool {
        u128::from(self.0) * u128::from(other.1) > u128::from(other.0) * u128::from(self.1)
    }

    fn text(self) -> String {
        if self.0 == self.1 { self.0.to_string() } else { format!("{} to {}", self.0, self.1) }
    }
}

/// The range of each count of [`RunResult::activity`]. A count that is missing was zero in all runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Activity {
    per_run: BTreeMap<String, Range>,
    /// The counts that vary less once they are divided by the duration of their run.
    per_minute: BTreeMap<String, Range>,
}

impl Activity {
    pub(super) fn of(runs: &[&RunResult]) -> Self {
        let mut activity = Self::default();
        for name in names(runs) {
            let (whole, rate) = (Range::of(&per_run(runs, name)), Range::of(&per_minute(runs, name)));
            if !is_amount(name) && whole.0.min(rate.0) >= FREQUENT && rate.is_narrower_than(whole) {
                activity.per_minute.insert(name.clone(), rate);
            } else {
                activity.per_run.insert(name.clone(), whole);
            }
        }
        activity
    }

    /// Describes the counts that these runs have outside their ranges, which come from `saved` runs. What has appeared
    /// or disappeared is first, because it often causes the other changes.
    pub(super) fn changes(&self, saved: u32, runs: &[&RunResult]) -> Vec<String> {
        let mut all = names(runs);
        all.extend(self.per_run.keys().chain(self.per_minute.keys()));
        let needed = outliers_needed(saved, runs.len());
        let change = |name: &String| {
            let (range, values, unit) = match self.per_minute.get(name) {
                Some(range) => (*range, per_minute(runs, name), " a minute"),
                None => (self.per_run.get(name).copied().unwrap_or_default(), per_run(runs, name), ""),
            };
            let sides = [Range::is_exceeded_by, Range::is_missed_by]
                .map(|is_beyond| Vec::from_iter(values.iter().copied().filter(|it| is_beyond(range, *it))));
            let outliers = sides.into_iter().find(|outliers| outliers.len() >= needed)?;
            let now = Range::of(&outliers);
            let (is_gradual, now, before) = (now.1.min(range.1) > 0, now.text(), range.text());
            let (some, all) = (outliers.len(), values.len());
            let within = if some < all { format!(" in {some} of {all} runs") } else { String::new() };
            Some((is_gradual, format!("{name}: {now}{unit}{within}, before {before}")))
        };
        let mut changes = Vec::from_iter(all.into_iter().filter_map(change));
        changes.sort_by_key(|(is_gradual, _)| *is_gradual);
        changes.into_iter().map(|(_, text)| text).collect()
    }

    /// The name of a range that no runs can have.
    pub(super) fn impossible(&self) -> Option<&String> {
        self.per_run.iter().chain(&self.per_minute).find(|(_, range)| range.0 > range.1).map(|(name, _)| name)
    }
}

/// How many of `runs` new runs must be beyond the same end of a range: all of them, or fewer if even that is too unlikely.
///
/// If nothing has changed, every order of the saved and the new runs is equally likely, whatever their distribution. The
/// chance that the first `k` in that order are all new is the product of `k` fractions.
fn outliers_needed(saved: u32, runs: usize) -> usize {
    let mut chance = 1.0;
    let is_unlikely = |outliers: &usize| {
        let left = length(runs + 1 - outliers);
        chance *= left / (left + f64::from(saved));
        chance <= CHANCE_MAX
    };
    (1..runs).find(is_unlikely).unwrap_or(runs.max(1))
}

/// Whether a value is a duration or a size, which does not grow with the duration of its run.
fn is_amount(name: &str) -> bool {
    ["ms ", "bytes per ", "one-way delays "].iter().any(|unit| name.starts_with(unit))
}

fn names<'a>(runs: &[&'a RunResult]) -> BTreeSet<&'a String> {
    runs.iter().flat_map(|run| run.activity.keys()).collect()
}

fn per_run(runs: &[&RunResult], name: &str) -> Vec<u64> {
    runs.iter().map(|run| run.activity.get(name).copied().unwrap_or(0)).collect()
}

fn per_minute(runs: &[&RunResult], name: &str) -> Vec<u64> {
    let rate = |(run, count): (&&RunResult, u64)| count.saturating_mul(60_000) / millis(run).max(1);
    runs.iter().zip(per_run(runs, name)).map(rate).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Seconds;

    const NAME: &str = "client logged warning";

    /// One run for each count. Every second run takes twice as long.
    fn runs(counts: &[u64]) -> Vec<RunResult> {
        let run = |(seed, count): (u64, &u64)| RunResult {
            activity: BTreeMap::from_iter((*count > 0).then(|| (NAME.to_owned(), *count))),
            simulated_s: Seconds::from_millis(60_000 * (1 + seed % 2)),
            ..crate::sample::run()
        };
        (0..).zip(counts).map(run).collect()
    }

    fn changes(before: &[u64], now: &[u64]) -> Vec<String> {
        let saved = Activity::of(&Vec::from_iter(&runs(before)));
        saved.changes(before.len().try_into().unwrap(), &Vec::from_iter(&runs(now)))
    }

    #[test]
    fn a_count_may_move_by_the_width_of_its_range_or_a_share_of_its_value() {
        for ([least, most], same, changed) in [
            ([0, 0], [0, 0], [1, 900]),
            ([1, 1], [1, 1], [0, 2]),
            ([0, 1], [0, 2], [3, 4]),
            ([1, 9], [1, 17], [0, 18]),
            ([10, 12], [8, 14], [7, 15]),
            ([100, 100], [85, 115], [84, 116]),
        ] {
            let before = [most, least, most, most, least];
            for (value, expected) in same.map(|it| (it, 0)).into_iter().chain(changed.map(|it| (it, 1))) {
                assert_eq!(changes(&before, &[value; 5]).len(), expected, "{value} after {before:?}");
            }
        }
    }

    #[test]
    fn a_few_saved_runs_show_only_a_change_of_all_runs() {
        assert_eq!(changes(&[1; 6], &[0; 6]), [format!("{NAME}: 0, before 1")]);
        assert_eq!(changes(&[1; 6], &[0, 0, 0, 0, 0, 1]), [""; 0]);
        assert_eq!(changes(&[1; 6], &[0, 0, 0, 2, 2, 2]), [""; 0], "these are beyond different ends");
        let now = [0, 0, 3, 3, 3, 3, 3, 3, 3, 4];
        assert_eq!(changes(&[0; 40], &now), [format!("{NAME}: 3 to 4 in 8 of 10 runs, before 0")]);
        assert_eq!(changes(&[0; 40], &now[..8]), [""; 0]);
    }

    #[test]
    fn what_follows_the_duration_is_compared_per_minute() {
        let before = [100, 200, 101, 202, 100];
        assert_eq!(changes(&before, &[110, 220, 110, 220, 110]), [""; 0]);
        let expected = format!("{NAME}: 130 a minute, before 100 to 101");
        assert_eq!(changes(&before, &[130, 260, 130, 260, 130]), [expected]);
    }

    #[test]
    fn what_has_appeared_or_disappeared_is_described_first() {
        let run = |counts: [(&str, u64); 2]| RunResult {
            activity: counts.map(|(name, count)| (name.to_owned(), count)).into(),
            ..crate::sample::run()
        };
        let (before, now) = (run([("a", 1), ("b", 1)]), run([("a", 2), ("c", 1)]));
        let found = Activity::of(&[&before; 5]).changes(5, &[&now; 5]);
        assert_eq!(found, ["b: 0, before 1", "c: 1, before 0", "a: 2, before 1"]);
    }
}
