//! Limits how often a server signs first rounds, so that no leader can multiply the members' traffic.
//!
//! An early header waits, and is not refused, because the entries of a server that catches up all arrive at once.

use core::time::Duration;

use crate::types::time::Time;

/// How many headers may come ahead of the pace. An honest leader replaces a stuck round at once.
const BURST: u32 = 3;

/// The leader's clock may be faster than this server's by one part in this many.
const DRIFT: u32 = 16;

/// A server's own pace, by its monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    interval: Duration,
    /// When the next header would be due if none had come early.
    due: Time,
}

impl Pace {
    /// A failed round is replaced at its deadline, even if the period is longer.
    #[must_use]
    pub fn new(period: Duration, deadline: Duration) -> Self {
        let usual = period.min(deadline);
        let interval = usual.saturating_sub(usual.checked_div(DRIFT).unwrap_or_default());
        Self { interval, due: Time::default() }
    }

    /// From when the next first round may be signed.
    #[must_use]
    pub fn earliest(self) -> Time {
        let start = Time::default();
        start.after(self.due.since(start).saturating_sub(self.interval.saturating_mul(BURST)))
    }

    /// Counts a first round that is being signed.
    pub fn signs(&mut self, now: Time) {
        self.due = self.due.max(now).after(self.interval);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    /// The seconds at which headers are signed that arrive at these seconds.
    fn signed(period: u64, deadline: u64, arrivals: &[u64]) -> Vec<u64> {
        let mut pace = Pace::new(Duration::from_secs(period), Duration::from_secs(deadline));
        let sign = |arrival: &u64| {
            let at = pace.earliest().max(Time(0).after(Duration::from_secs(*arrival)));
            pace.signs(at);
            at.since(Time(0)).as_secs()
        };
        arrivals.iter().map(sign).collect()
    }

    #[test]
    fn headers_wait_only_after_a_burst() {
        assert_eq!(signed(16, 60, &[100; 7]), [100, 100, 100, 100, 115, 130, 145]);
    }

    #[test]
    fn a_stall_saves_up_no_headers() {
        assert_eq!(signed(16, 60, &[0, 9_000, 9_000, 9_000, 9_000, 9_000])[5], 9_015);
    }

    #[test]
    fn neither_a_fast_leader_nor_failed_rounds_wait() {
        let arrivals = Vec::from_iter((0..1_000).map(|round| round * 15));
        assert_eq!(signed(16, 60, &arrivals), arrivals);
        assert_eq!(signed(60, 15, &arrivals), arrivals);
    }
}
