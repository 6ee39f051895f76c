//! Decides whether the share of messages that land has fallen.
//!
//! The rates of landed and lost messages vary too much to show that: both follow the number of messages that clients
//! happen to publish.

use core::fmt;

use super::rate::Rate;
use super::{Baseline, error_scale, length, minutes, number};
use crate::RunResult;

/// The share of one scenario must fall by this many standard errors, because a sweep compares up to hundreds.
const ERRORS: f64 = 6.0;
/// The same for all scenarios together, which are compared once.
const POOLED_ERRORS: f64 = 4.0;
/// It must also fall by this share of all messages.
const FALL_MIN: f64 = 0.03;
/// The correlation that is assumed between scenarios. With one seed, their clients choose similar slots.
const CORRELATION: f64 = 0.5;
/// The least share of messages that is assumed to collide by chance, even if none did in the baseline.
const COLLIDING_MIN: f64 = 0.05;

/// The share of messages that landed, in a baseline and in later runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Landed {
    before: f64,
    now: f64,
    /// `before - now`, with the worst run counted as the second worst. One run may take a path that the baseline missed.
    fall: f64,
    /// The standard error of `fall`. It does not depend on what became of the later messages.
    error: f64,
}

impl Landed {
    /// `None` if either side has no message with an outcome, or there are fewer than two runs.
    #[must_use]
    pub fn of(baseline: &Baseline, results: &[&RunResult]) -> Option<Self> {
        let (landed, lost): (&Rate, &Rate) = (baseline.rates.get("landed")?, baseline.rates.get("lost")?);
        let rate = landed.mean + lost.mean;
        let before = landed.mean / rate;
        // The baseline has rates, so each run is weighted by its messages per minute.
        let (mut messages, mut weights, mut shortfalls) = (0.0, 0.0, Vec::new());
        for (counts, minutes) in results.iter().filter_map(|run| Some((&run.counts, minutes(run)?))) {
            let all = number(counts.messages_landed) + number(counts.messages_lost);
            (messages, weights) = (messages + all, weights + all / minutes);
            shortfalls.push((before * all - number(counts.messages_landed)) / minutes);
        }
        if rate <= 0.0 || messages <= 0.0 {
            return None;
        }
        shortfalls.sort_by(f64::total_cmp);
        let [.., second, worst] = shortfalls[..] else { return None };
        let sum: f64 = shortfalls.iter().sum();

        // The baseline does not say how its two rates vary together, so this is the most that their share can vary.
        let measured = (before * lost.deviation + (1.0 - before) * landed.deviation) / rate;
        // A collision loses two messages, which doubles the variance of independent losses.
        let share = before.clamp(COLLIDING_MIN, 1.0 - COLLIDING_MIN);
        let by_chance = (2.0 * share * (1.0 - share) * length(shortfalls.len()) / messages).sqrt();
        let error = measured.max(by_chance) * error_scale(baseline.runs, shortfalls.len());
        Some(Self { before, now: before - sum / weights, fall: (sum - worst + second) / weights, error })
    }

    /// Whether chance does not explain the fall in this scenario.
    #[must_use]
    pub fn has_fallen(&self) -> bool {
        self.fall > FALL_MIN.max(ERRORS * self.error)
    }

    /// The mean of these scenarios, if chance does not explain its fall. Precise ones weigh more. This shows a fall that
    /// is too small to show in any one of them.
    #[must_use]
    pub fn fallen_together(all: &[Self]) -> Option<Self> {
        let weights: f64 = all.iter().map(|it| it.error.powi(-2)).sum();
        let mean =
            |of: fn(&Self) -> f64| all.iter().map(|it| of(it) * it.error.powi(-2)).sum::<f64>() / weights;
        let variance = CORRELATION * mean(|it| it.error).powi(2) + (1.0 - CORRELATION) / weights;
        let (before, now, fall) = (mean(|it| it.before), mean(|it| it.now), mean(|it| it.fall));
        let pooled = Self { before, now, fall, error: variance.sqrt() };
        (!all.is_empty() && fall > FALL_MIN.max(POOLED_ERRORS * pooled.error)).then_some(pooled)
    }
}

/// `84.2% of messages landed, before 95.1%`.
impl fmt::Display for Landed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.1}% of messages landed, before {:.1}%", 100.0 * self.now.abs(), 100.0 * self.before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Counts, Seconds};

    /// Ten runs of a minute, with half to one and a half times `messages`. Two collide in every third run, and each run
    /// loses a further percentage that depends on its seed.
    fn runs(messages: u64, percent: impl Fn(u64) -> u64) -> Vec<RunResult> {
        let run = |seed: u64| {
            let all = messages * (5 + seed) / 10;
            let messages_lost =
                all.min(2 * u64::from(seed.is_multiple_of(3)) + (all * percent(seed) + 50) / 100);
            let counts = Counts { messages_landed: all - messages_lost, messages_lost, ..Counts::default() };
            let (simulated_s, lingered_s) = (Seconds::from_millis(60_000), Seconds::ZERO);
            RunResult { seed, counts, simulated_s, lingered_s, ..crate::sample::run() }
        };
        (0..10).map(run).collect()
    }

    fn landed(messages: u64, percent: impl Fn(u64) -> u64) -> Option<Landed> {
        let baseline = Baseline::of("a", &Vec::from_iter(&runs(messages, |_| 0)))?;
        Landed::of(&baseline, &Vec::from_iter(&runs(messages, percent)))
    }

    #[test]
    fn more_messages_show_a_smaller_loss() {
        for (messages, percent, expected) in
            [(10, 0, false), (10, 10, false), (10, 75, true), (200, 10, true), (100_000, 2, false)]
        {
            let landed = landed(messages, |_| percent).unwrap();
            assert_eq!(landed.has_fallen(), expected, "{percent}% of {messages}: {landed}");
        }
        assert_eq!(landed(10, |_| 100).unwrap().to_string(), "0.0% of messages landed, before 91.6%");
        assert_eq!(landed(0, |_| 0), None);
    }

    #[test]
    fn one_bad_run_is_tolerated_and_hides_nothing() {
        let has_fallen = |bad: u64, others: u64| {
            landed(200, |seed| if seed >= 10 - bad { 100 } else { others }).unwrap().has_fallen()
        };
        assert_eq!([has_fallen(1, 0), has_fallen(2, 0), has_fallen(1, 10)], [false, true, true]);
    }

    #[test]
    fn scenarios_together_show_what_none_shows_alone() {
        let [unchanged, lossy] = [0, 10].map(|percent| landed(40, |_| percent).unwrap());
        assert!(!lossy.has_fallen());
        assert!(Landed::fallen_together(&[lossy; 20]).is_some());
        assert_eq!(Landed::fallen_together(&[unchanged; 20]), None);
        assert_eq!(Landed::fallen_together(&[]), None);
    }
}
