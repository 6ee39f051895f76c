//! Decides whether one rate has changed.
//!
//! Every limit depends only on the baseline and on the number of runs. A change therefore cannot hide behind its own
//! variance: if a rise is reported, so is every greater one, and likewise for a fall.

use serde::{Deserialize, Serialize};

use super::{RUNS_MIN, error_scale, is_level, length};
use crate::Counts;

/// A change counts only if the mean has moved by more than this many standard errors. A sweep of the runbooks compares
/// over a thousand rates, and many have two modes.
const ERRORS: f64 = 6.0;
/// Replaces `ERRORS` if the mean has lost the share `COLLAPSE`. A noisy rate may be less than `ERRORS` above zero.
const COLLAPSE_ERRORS: f64 = 4.0;
const COLLAPSE: f64 = 0.75;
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
/// Only a rate of at least this many events per minute has outliers. Rarer events come in bursts.
const FREQUENT: f64 = 5.0;
/// A run is an outlier if a steady rate differs from its mean by this factor. Random faults can triple a rate.
const OUTLIER: f64 = 4.0;
/// High outliers count if there are several, and at least one in this many runs. A rare path of an unchanged build causes
/// fewer.
const OUTLIER_RUNS: usize = 10;
/// A single outlier counts if its rate is this many times the mean.
const EXTREME: f64 = 10.0;
/// A baseline of this many runs has seen every path that half of all runs take.
const RUNS_THOROUGH: u32 = 20;

/// The distribution of events per minute over the runs, or of the amount for a [level](is_level).
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rate {
    pub(super) mean: f64,
    /// The standard deviation of a run.
    pub(super) deviation: f64,
}

impl Rate {
    pub(super) fn of(values: &[f64]) -> Self {
        let mean = mean(values.iter().copied());
        let squares = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>();
        let variance = squares / (length(values.len()) - 1.0).max(1.0);
        // More digits would only cause noise in diffs.
        let short = |value: f64| (value * 100.0).round() / 100.0;
        Self { mean: short(mean), deviation: short(variance.sqrt()) }
    }

    /// Describes the change from this rate of `runs` runs to these values, if chance does not explain it.
    pub(super) fn change(self, name: &str, runs: u32, values: &[f64]) -> Option<String> {
        let scale = error_scale(runs, values.len());
        let error = self.deviation.max(DEVIATION_MIN) * scale;
        let notable = TIMES.max(if Counts::MEMORY.contains(&name) { KIB } else { SHARE * self.mean });
        let rise = ERRORS * error;
        let fall = rise.min((COLLAPSE_ERRORS * error).max(COLLAPSE * self.mean));
        let exceeds = |sign: f64, limit: f64| {
            // A few runs may take a path that the baseline missed, so each run counts for little more than the limit. With
            // this cap, as many runs must differ as a t-test would need if they all differed by the same amount.
            let cap = limit * (1.0 + (ERRORS * scale).powi(-2));
            mean(values.iter().map(|value| cap.min(sign * (value - self.mean)))) > limit
        };
        let per = if is_level(name) { "" } else { " a minute" };
        (exceeds(1.0, rise.max(notable)) || exceeds(-1.0, fall.max(notable)))
            .then(|| format!("{name}: {:.1}{per}, before {:.1}", mean(values.iter().copied()), self.mean))
    }

    /// Describes the runs whose values are far from this rate of `runs` runs, if there are too many. Each has its seed.
    pub(super) fn outliers(self, name: &str, runs: u32, values: &[(u64, f64)]) -> Option<String> {
        // A level depends on the moment at which a run ends, for example in the middle of a round.
        if is_level(name) || self.mean < FREQUENT {
            return None;
        }
        let Self { mean, deviation } = self;
        let (all, is_steady) = (values.len(), deviation <= STEADY * mean);
        let is_half = |some: usize| runs >= RUNS_THOROUGH && all >= RUNS_MIN && 2 * some >= all;
        let describe = |side: &str, (seed, value): (u64, f64), some: usize| {
            format!(
                "{name}: {side} {value:.1} a minute (seed {seed}) in {some} of {all} runs, before {mean:.1}"
            )
        };
        let by_value = |one: &(u64, f64), other: &(u64, f64)| one.1.total_cmp(&other.1);
        let (least, most) =
            (values.iter().copied().min_by(by_value)?, values.iter().copied().max_by(by_value)?);
        let limit = if is_steady { OUTLIER * mean } else { EXTREME * (mean + deviation) };
        let high = values.iter().filter(|(_, value)| *value >= limit).count();
        let low = values.iter().filter(|(_, value)| *value <= mean / OUTLIER).count();
        if is_half(high) || is_steady && (high > 1 && high * OUTLIER_RUNS >= all || most.1 >= EXTREME * mean)
        {
            return Some(describe("up to", most, high));
        }
        (is_steady && is_half(low)).then(|| describe("down to", least, low))
    }

    /// Values are not negative, so the deviation is greatest if one run has everything. Both fields are rounded.
    pub(super) fn is_possible(self, runs: u32) -> bool {
        self.mean >= 0.0 && (0.0..=(self.mean + 0.02) * f64::from(runs).sqrt()).contains(&self.deviation)
    }
}

fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = length(values.len());
    values.sum::<f64>() / count
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A deviation of a third of the mean.
    const NOISY: [f64; 5] = [60.0, 75.0, 100.0, 125.0, 140.0];

    fn differs(before: Rate, runs: u32, values: &[f64]) -> bool {
        let seeded = Vec::from_iter((0..).zip(values.iter().copied()));
        before.change("dials", runs, values).or(before.outliers("dials", runs, &seeded)).is_some()
    }

    #[test]
    fn a_noisy_rate_can_neither_multiply_nor_collapse() {
        for (factor, expected) in
            [(0.0, true), (0.1, true), (0.7, false), (1.5, false), (4.0, true), (1e3, true)]
        {
            assert_eq!(differs(Rate::of(&NOISY), 5, &NOISY.map(|it| it * factor)), expected, "{factor}");
        }
    }

    #[test]
    fn a_worse_run_never_hides_a_change() {
        let steady = Rate { mean: 100.0, deviation: 5.0 };
        for (changed, worse) in [(130.0, [131.0, 200.0, 399.0, 1e6]), (70.0, [69.0, 50.0, 26.0, 0.0])] {
            assert!(differs(steady, 5, &[changed; 5]));
            for (value, count) in
                worse.into_iter().flat_map(|value| (1..5_usize).map(move |count| (value, count)))
            {
                let mut values = [changed; 5];
                values[..count].fill(value);
                assert!(differs(steady, 5, &values), "{values:?}");
            }
        }
    }

    #[test]
    fn a_path_that_a_small_baseline_missed_is_not_a_change() {
        let steady = Rate { mean: 100.0, deviation: 0.0 };
        for (before, far) in [(steady, 0.0), (Rate::of(&NOISY), 2_000.0)] {
            let half = [100.0, 100.0, 100.0, far, far, far];
            assert_eq!([6, 40].map(|runs| differs(before, runs, &half)), [false, true], "{far}");
            assert!(!differs(before, 40, &half[..5]), "{far} in less than half of the runs");
        }
        assert!(
            !differs(Rate::of(&[0.0, 0.0, 0.0, 30.0, 40.0]), 5, &[0.0; 5]),
            "an event that few runs have"
        );
    }
}
