//! Fault coverage: in how many distinct situations a sweep injected a fault, and an estimate of how many remain.
//!
//! Runs are samples, and situations are species (Böhme, "STADS: Software Testing as Species Discovery", 2018). As long
//! as many situations were seen in only one run, further runs will find more.

use core::fmt;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::RunResult;
use crate::words::counted;

/// The fewest runs from which the next hundred can be predicted.
pub const RUNS_MIN: u64 = 50;

/// A search is saturated if 100 more runs are expected to show no more new situations than this.
const NEW_MAX: u64 = 2;

/// The fault coverage of a set of runs, computed from their [situations](RunResult::situations).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Coverage {
    /// The number of distinct situations in which a fault was injected.
    pub seen: u64,
    /// A lower bound on the number of unseen situations, by the bias-corrected Chao2 estimator.
    pub unseen: u64,
    /// The most new situations that are expected in the next 100 runs, by the Good-Turing estimator.
    pub new_per_100: u64,
    /// Whether faults were injected, and more runs are unlikely to reach further situations.
    pub saturated: bool,
}

impl Coverage {
    /// Estimates the coverage of these runs.
    #[must_use]
    pub fn of<'a>(results: impl IntoIterator<Item = &'a RunResult>) -> Self {
        let (mut runs, mut situations) = (0_u64, BTreeMap::<&str, u64>::new());
        for result in results {
            runs += 1;
            result.situations.iter().for_each(|situation| *situations.entry(situation).or_default() += 1);
        }
        let count = |is: fn(u64) -> bool| situations.values().map(|runs| u64::from(is(*runs))).sum::<u64>();
        let (seen, once, twice) = (count(|_| true), count(|runs| runs == 1), count(|runs| runs == 2));
        let new_per_100 = (100 * once).div_ceil(runs.max(1));
        Self {
            seen,
            unseen: (runs.saturating_sub(1) * once * once.saturating_sub(1))
                .div_ceil(runs.max(1) * 2 * (twice + 1)),
            new_per_100,
            saturated: seen > 0 && runs >= RUNS_MIN && new_per_100 <= NEW_MAX,
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seen, unseen, new_per_100, .. } = self;
        let seen = counted(*seen, "situation");
        write!(
            f,
            "faults were injected in {seen}; estimated: {unseen} unseen, up to {new_per_100} new in 100 more seeds"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn coverage(runs: u64, situation: impl Fn(u64) -> Option<u64>) -> Coverage {
        let situations = |seed| situation(seed).iter().map(u64::to_string).collect();
        let runs: Vec<_> = (0..runs)
            .map(|seed| RunResult { situations: situations(seed), ..crate::sample::run() })
            .collect();
        Coverage::of(&runs)
    }

    #[test]
    fn a_search_is_saturated_once_little_is_seen_only_once() {
        let five_rare = |seed: u64| Some(seed.min(5));
        assert_eq!(
            coverage(100, five_rare),
            Coverage { seen: 6, unseen: 10, new_per_100: 5, saturated: false }
        );
        assert!(coverage(250, five_rare).saturated);
        assert!(!coverage(10, |_| Some(0)).saturated, "too few runs");
        assert!(!coverage(100, |_| None).saturated, "nothing was struck");
        assert_eq!(coverage(0, Some), Coverage::default());
    }
}
