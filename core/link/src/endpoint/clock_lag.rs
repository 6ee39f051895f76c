//! Measures how much time the monotonic clock has missed, by the wall clock.
//!
//! A virtual machine's monotonic clock stands still while its host pauses it. Each such pause may be too short to count as a
//! freeze, but together they make old evidence look recent.

use std::collections::VecDeque;
use std::time::Duration;

use zipnet_core::types::time::Time;

/// The wall clock counts whole seconds.
const RESOLUTION: Duration = Duration::from_secs(1);
const SAMPLES_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct ClockLag {
    /// Oldest first.
    samples: VecDeque<Sample>,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Time,
    wall_clock: u64,
}

impl ClockLag {
    pub(super) fn sample(&mut self, now: Time, wall_clock: u64) {
        if let Some(&last) = self.samples.back() {
            if now.since(last.at) < RESOLUTION {
                return;
            }
            // A wall clock that is set back must not hide a later pause.
            let set_back = last.wall_clock.saturating_sub(wall_clock);
            for sample in &mut self.samples {
                sample.wall_clock = sample.wall_clock.saturating_sub(set_back);
            }
        }
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(Sample { at: now, wall_clock });
    }

    /// The time that the monotonic clock has missed since an event. It can be two seconds too little.
    pub(super) fn since(&self, event: Time, now: Time, wall_clock: u64) -> Duration {
        let before = self.samples.iter().rfind(|sample| sample.at <= event);
        let Some(sample) = before.or(self.samples.front()) else { return Duration::ZERO };
        let by_wall_clock = Duration::from_secs(wall_clock.saturating_sub(sample.wall_clock));
        by_wall_clock.saturating_sub(now.since(sample.at)).saturating_sub(RESOLUTION)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time(0).after(Duration::from_secs(seconds))
    }

    #[test]
    fn short_pauses_add_up_but_only_after_the_event() {
        let mut lag = ClockLag::default();
        for (now, wall_clock) in [(0, 100), (1, 111), (2, 114), (3, 117), (4, 120)] {
            lag.sample(at(now), wall_clock);
        }
        let missed = [0, 1, 4].map(|event| lag.since(at(event), at(5), 121).as_secs());
        assert_eq!(missed, [15, 5, 0]);
    }

    #[test]
    fn a_clock_that_is_set_back_hides_no_pause() {
        let mut lag = ClockLag::default();
        lag.sample(at(0), 700);
        lag.sample(at(1), 101);
        assert_eq!(lag.since(at(0), at(2), 112), Duration::from_secs(8));
    }
}
