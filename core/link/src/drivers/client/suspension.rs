//! Detects a suspension of the machine from its clocks. Silence is no sign of one, because any peer can cause it.
//!
//! Real hardware stops one monotonic clock during a suspension. A virtual machine may stop both or neither, and then only
//! the wall clock or a late wake-up shows it.

use std::time::Duration;

use zipnet_core::types::time::Time;

use crate::host::{Host, LATENESS_MAX, SUSPENSION_MIN};

/// [`Host::wall_clock`] counts whole seconds.
const WALL_CLOCK_RESOLUTION: Duration = Duration::from_secs(1);

pub(super) struct SuspensionDetector {
    last: Clocks,
    /// When the event loop is due to run again. It does not depend on messages.
    wakes_at: Time,
}

pub(super) struct Suspension {
    /// The part of it that [`Host::now`] has missed.
    pub(super) uncounted: Duration,
}

/// Readings of the other clocks between two of [`Host::awake`], so that a process that is stopped while it reads them does
/// not take that for a difference between them.
#[derive(Clone, Copy)]
pub(super) struct Clocks {
    awake_before: Time,
    now: Time,
    wall: Duration,
    awake_after: Time,
}

impl Clocks {
    pub(super) fn read(host: &impl Host) -> Self {
        Self {
            awake_before: host.awake(),
            now: host.now(),
            wall: Duration::from_secs(host.wall_clock()),
            awake_after: host.awake(),
        }
    }
}

impl SuspensionDetector {
    pub(super) const fn new(clocks: Clocks) -> Self {
        Self { last: clocks, wakes_at: clocks.now }
    }

    pub(super) const fn expect_wake_up(&mut self, at: Time) {
        self.wakes_at = at;
    }

    /// The suspension since the last call, if there was one.
    pub(super) fn check(&mut self, clocks: Clocks) -> Option<Suspension> {
        let earlier = std::mem::replace(&mut self.last, clocks);
        let counted = clocks.now.since(earlier.now);
        let awake_max = clocks.awake_after.since(earlier.awake_before);
        let asleep = counted.saturating_sub(awake_max);

        let by_wall_clock = clocks.wall.saturating_sub(earlier.wall);
        let mut uncounted = by_wall_clock.saturating_sub(counted.max(awake_max));
        if uncounted <= WALL_CLOCK_RESOLUTION {
            uncounted = Duration::ZERO;
        }
        let lateness = clocks.now.since(self.wakes_at.max(earlier.now)).saturating_add(uncounted);

        (asleep >= SUSPENSION_MIN || lateness > LATENESS_MAX).then_some(Suspension { uncounted })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::at;

    #[test]
    fn a_stopped_process_is_not_suspended() {
        for (earlier, later, is_suspension) in [
            ([0, 5000, 0], [10, 6010, 10], true),
            ([0, 5000, 0], [10, 6009, 10], false),
            ([0, 0, 0], [9000, 9000, 9000], false),
            ([0, 0, 0], [0, 9000, 9000], false),
            ([0, 0, 9000], [9000, 9000, 9000], false),
        ] {
            let found = SuspensionDetector::new(clocks(earlier, 0)).check(clocks(later, 0));
            assert_eq!(found.is_some(), is_suspension, "{later:?}");
        }
    }

    #[test]
    fn ten_seconds_beyond_the_wake_up_are_a_suspension() {
        for (what, monotonic_ms, wall_s, uncounted_s) in [
            ("in time", 8_000, 108, None),
            ("late under load", 17_900, 118, None),
            ("frozen", 18_100, 119, Some(0)),
            ("a small correction", 8_000, 117, None),
            ("set back", 8_000, 0, None),
            ("a guest's sleep", 8_000, 119, Some(11)),
            ("a guest's sleep before an early input", 1_000, 3_701, Some(3_600)),
        ] {
            let mut detector = SuspensionDetector::new(clocks([0; 3], 100));
            detector.expect_wake_up(at(8_000));

            let later = clocks([monotonic_ms; 3], wall_s);
            assert_eq!(detector.check(later).map(|found| found.uncounted.as_secs()), uncounted_s, "{what}");
            assert!(detector.check(later).is_none(), "{what} is reported twice");
        }
    }

    fn clocks([before, now, after]: [u64; 3], wall_s: u64) -> Clocks {
        let wall = Duration::from_secs(wall_s);
        Clocks { awake_before: at(before), now: at(now), wall, awake_after: at(after) }
    }
}
