//! Measures what nodes do while they are idle.
//!
//! Nodes are idle between two rounds, except for a margin at each end. The margins hold the work of the rounds
//! themselves: the commit that opens one, and the distribution of its record.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

/// The shortest margin, and the shortest time between two readings.
pub const MARGIN: Duration = Duration::from_millis(100);

/// Sums how much counters rise in idle time. The caller reads them between rounds, and reports each round.
#[derive(Clone, Debug)]
pub struct Meter<K> {
    /// The latest readings since the last round, oldest first. At most three.
    readings: VecDeque<(Duration, BTreeMap<K, u64>)>,
    time: Duration,
    counts: BTreeMap<K, u64>,
}

impl<K> Default for Meter<K> {
    fn default() -> Self {
        Self { readings: VecDeque::new(), time: Duration::ZERO, counts: BTreeMap::new() }
    }
}

impl<K: Ord> Meter<K> {
    /// Reports that a round has been open since the last reading.
    pub fn interrupt(&mut self) {
        self.readings.clear();
    }

    /// Whether the next reading should be taken.
    #[must_use]
    pub fn is_due(&self, now: Duration) -> bool {
        self.readings.back().is_none_or(|(at, _)| *at + MARGIN <= now)
    }

    /// Takes a reading that [is due](Self::is_due). A counter that is missing is zero, and one that falls adds nothing.
    pub fn read(&mut self, now: Duration, counters: BTreeMap<K, u64>)
    where
        K: Clone,
    {
        // The time between the second and the third reading has a margin on each side.
        if let [_, (from, before), (to, after)] = self.readings.make_contiguous() {
            self.time += to.saturating_sub(*from);
            for (key, count) in &*after {
                let rise = count.saturating_sub(before.get(key).copied().unwrap_or_default());
                if rise > 0 {
                    *self.counts.entry(key.clone()).or_default() += rise;
                }
            }
            self.readings.pop_front();
        }
        self.readings.push_back((now, counters));
    }

    /// The idle time so far.
    #[must_use]
    pub const fn time(&self) -> Duration {
        self.time
    }

    /// How much each counter has risen in that time. Those that have not are missing.
    #[must_use]
    pub const fn counts(&self) -> &BTreeMap<K, u64> {
        &self.counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The idle milliseconds and the rise of a counter that has these values, one margin apart, in each pause.
    fn measure(pauses: &[&[u64]]) -> (u128, Option<u64>) {
        let (mut meter, mut now) = (Meter::default(), Duration::ZERO);
        for pause in pauses {
            for value in *pause {
                assert!(meter.is_due(now));
                meter.read(now, [("timers", *value)].into());
                assert!(!meter.is_due(now + MARGIN / 2));
                now += MARGIN;
            }
            meter.interrupt();
        }
        (meter.time().as_millis(), meter.counts().get("timers").copied())
    }

    #[test]
    fn rounds_and_their_margins_are_left_out() {
        assert_eq!(measure(&[&[0, 50, 51, 53, 90]]), (200, Some(3)));
        assert_eq!(measure(&[&[0, 50, 51, 90], &[200, 250, 254, 290]]), (200, Some(5)));
        assert_eq!(measure(&[&[0, 1, 2], &[3, 4, 5]]), (0, None), "these pauses are only margins");
    }

    #[test]
    fn a_counter_that_falls_adds_nothing() {
        assert_eq!(measure(&[&[9, 9, 0, 2, 2]]), (200, Some(2)));
    }
}
