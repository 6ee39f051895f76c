//! Decides when a fold ends although envelopes are missing.
//!
//! That is the fold deadline, unless envelopes still arrive: an overloaded aggregator should make rounds slower, not
//! smaller. Only a batch of envelopes postpones the end, so a single client can add at most one grace period to a
//! round.

use core::time::Duration;

use crate::types::time::Time;

/// The shortest fold deadline that follows from a period.
pub const FOLD_DEADLINE_MIN: Duration = Duration::from_secs(2);
/// The longest one. It is four round trips of a member on Tor.
const FOLD_DEADLINE_MAX: Duration = Duration::from_secs(6);
/// The longest extension, in fold deadlines.
const EXTENSION_MAX: u32 = 3;
/// After a finalized round, a reduced limit grows by the fold deadline divided by this.
const RECOVERY: u32 = 32;
/// A batch is the number of eligible clients divided by this.
const BATCHES: usize = 100;
/// The minimum size of a batch.
const BATCH_MIN: usize = 4;

/// The fold deadline of an aggregator without that setting. It leaves a third of the period to the servers.
#[must_use]
pub fn fold_deadline_at(period: Duration) -> Duration {
    part(period.saturating_mul(2), 3).clamp(FOLD_DEADLINE_MIN, FOLD_DEADLINE_MAX)
}

/// The end of one round's fold.
#[derive(Clone, Copy, Debug)]
pub(super) struct FoldTimer {
    fold_deadline: Duration,
    deadline: Time,
    /// The longest extension of this round.
    limit: Duration,
    ends_at: Time,
    /// The number of envelopes at the last progress. Zero below the participant floor.
    counted: usize,
    /// How long the fold has run past its deadline with enough envelopes.
    extension: Duration,
}

impl FoldTimer {
    pub(super) fn new(now: Time, fold_deadline: Duration) -> Self {
        let (deadline, limit) = (now.after(fold_deadline), fold_deadline.saturating_mul(EXTENSION_MAX));
        Self { fold_deadline, deadline, limit, ends_at: deadline, counted: 0, extension: Duration::ZERO }
    }

    /// Adapts the limit to the previous round's outcome, because only the servers know their round deadline. An
    /// extension that may have cost a round is halved.
    pub(super) fn follow(&mut self, previous: &Self, is_finalized: bool) {
        self.limit = self.limit.min(if is_finalized {
            previous.limit.saturating_add(part(self.fold_deadline, RECOVERY))
        } else if previous.extension.is_zero() {
            previous.limit
        } else {
            part(previous.extension, 2)
        });
    }

    pub(super) const fn fold_deadline(&self) -> Duration {
        self.fold_deadline
    }

    pub(super) const fn ends_at(&self) -> Time {
        self.ends_at
    }

    /// Postpones the end after progress. Called after every input, once the participant floor is reached.
    pub(super) fn update(&mut self, now: Time, folded: usize, eligible: usize) {
        let batch = (eligible / BATCHES).max(BATCH_MIN);
        let has_batch = self.counted > 0 && folded.saturating_sub(self.counted) >= batch;
        // A timer that fires this late shows that the process was busy or paused, and envelopes may wait in its queues.
        let was_stalled = self.ends_at.after(part(self.fold_deadline, 8)) <= now;
        let expects_batch = eligible.saturating_sub(folded) >= batch && was_stalled;
        let is_extended = self.ends_at > self.deadline;
        let grace_ends = now.after(part(self.fold_deadline, 2));
        if self.counted == 0 {
            // No limit applies here. Otherwise a server that delays all clients would get a round of exactly the floor.
            self.ends_at = grace_ends.max(self.ends_at);
        } else if has_batch || expects_batch {
            self.ends_at = grace_ends.min(self.deadline.after(self.limit)).max(self.ends_at);
        }
        if has_batch || self.counted == 0 {
            self.counted = folded;
        }
        if is_extended {
            self.extension = now.min(self.ends_at).since(self.deadline);
        }
    }
}

fn part(duration: Duration, divisor: u32) -> Duration {
    duration.checked_div(divisor).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_batch_or_a_late_timer_postpones_the_end() {
        for (eligible, now, folded, end) in [
            // A batch is 1% of the clients, and at least 4.
            (50, 3_000, 5, 3_200),
            (50, 3_000, 6, 4_600),
            (1_000, 3_000, 11, 3_200),
            (1_000, 3_000, 12, 4_600),
            // An early batch does not bring the end forward.
            (50, 100, 6, 3_200),
            // A timer is late after an eighth of the deadline, which matters only if a batch is missing.
            (6, 3_599, 2, 3_200),
            (6, 3_600, 2, 5_200),
            (5, 3_600, 2, 3_200),
            // No fold is extended beyond four deadlines.
            (50, 12_000, 6, 12_800),
        ] {
            let mut timer = timer();
            timer.update(at(0), 2, eligible);
            timer.update(at(now), folded, eligible);
            assert_eq!(timer.ends_at(), at(end), "{folded} of {eligible} at {now} ms");
        }
    }

    #[test]
    fn the_default_deadline_follows_the_period() {
        for (period, deadline) in [(1, 2_000), (3_000, 2_000), (7_500, 5_000), (30_000, 6_000)] {
            assert_eq!(fold_deadline_at(Duration::from_millis(period)).as_millis(), deadline);
        }
    }

    #[test]
    fn the_limit_follows_the_previous_round() {
        for (limit, extension, is_finalized, next) in [
            (9_600, 4_000, false, 2_000),
            (2_000, 0, false, 2_000),
            (2_000, 2_000, true, 2_100),
            (9_550, 0, true, 9_600),
        ] {
            let [limit, extension, next] = [limit, extension, next].map(Duration::from_millis);
            let (previous, mut timer) = (FoldTimer { limit, extension, ..timer() }, timer());
            timer.follow(&previous, is_finalized);
            assert_eq!(timer.limit, next, "{previous:?}");
        }
    }

    #[test]
    fn a_timer_that_was_only_late_has_not_extended_the_fold() {
        let mut timer = timer();
        timer.update(at(0), 2, 50);
        timer.update(at(4_000), 2, 50);
        assert_eq!(timer.extension, Duration::ZERO);
        timer.update(at(5_700), 2, 50);
        assert_eq!(timer.extension, Duration::from_millis(2_400));
    }

    fn timer() -> FoldTimer {
        FoldTimer::new(at(0), Duration::from_millis(3_200))
    }

    fn at(ms: u64) -> Time {
        Time(0).after(Duration::from_millis(ms))
    }
}
