//! A server's clock for the [ticks](crate::wire::ticks) of the first rounds that it opens.
//!
//! Every server follows the openings in the log, so that a new leader continues the ranges of the last one. Its
//! reading is then late by the time that an entry took, so it names a timeline of its own.

use core::time::Duration;

use crate::types::time::Time;
use crate::wire::ticks::Ticks;

/// Divides a server's monotonic time into ticks of one round period.
#[derive(Clone, Debug)]
pub struct Clock {
    period_ms: u32,
    /// A time on the timeline in milliseconds, and the same moment by this process's clock.
    reading: Option<(u64, Time)>,
    /// The timeline of this process, until another server opens a round.
    own: Option<u32>,
    /// The last tick that a first round in the log covers.
    covered: Option<u64>,
}

impl Clock {
    /// A clock that has seen no opening.
    #[must_use]
    pub fn new(period: Duration) -> Self {
        let period_ms = u32::try_from(period.as_millis()).unwrap_or(u32::MAX).max(1);
        Self { period_ms, reading: None, own: None, covered: None }
    }

    /// The ticks for a first round that this server opens now. `fresh` is random, and names a new timeline.
    pub fn ticks(&mut self, now: Time, fresh: u32) -> Ticks {
        let (read_ms, read_at) = *self.reading.get_or_insert((0, now));
        let passed_ms = u64::try_from(now.since(read_at).as_millis()).unwrap_or(u64::MAX);
        let ticks = Ticks {
            timeline: *self.own.get_or_insert(fresh),
            opened_ms: read_ms.saturating_add(passed_ms),
            period_ms: self.period_ms,
            count: 0,
        };

        let count = self.covered.map_or(0, |covered| ticks.last().saturating_sub(covered));
        Ticks { count: count.try_into().unwrap_or(u16::MAX), ..ticks }
    }

    /// Follows a first round that the log has opened.
    pub fn opened(&mut self, ticks: Ticks, now: Time) {
        // The ticks of another period cannot be continued.
        let ticks = if ticks.period_ms == self.period_ms { ticks } else { Ticks { opened_ms: 0, ..ticks } };
        if self.own != Some(ticks.timeline) || ticks.period_ms != self.period_ms {
            self.own = None;
            self.reading = Some((ticks.opened_ms, now));
        }
        self.covered = Some(ticks.last());
    }

    /// When the first tick ends that no round covers. `None` before the first opening.
    #[must_use]
    pub fn next_tick_at(&self) -> Option<Time> {
        let (read_ms, read_at) = self.reading?;
        let ends_ms = self.covered?.saturating_add(1).saturating_mul(self.period_ms.into());
        Some(read_at.after(Duration::from_millis(ends_ms.saturating_sub(read_ms))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PERIOD: Duration = Duration::from_secs(3);

    fn at(ms: u64) -> Time {
        Time(0).after(Duration::from_millis(ms))
    }

    /// Opens a round, whose entry is applied 100 ms later.
    fn open(clock: &mut Clock, ms: u64, fresh: u32) -> Ticks {
        let ticks = clock.ticks(at(ms), fresh);
        clock.opened(ticks, at(ms.saturating_add(100)));
        ticks
    }

    #[test]
    fn a_leader_covers_each_tick_once_however_late_it_opens() {
        let mut clock = Clock::new(PERIOD);
        for (ms, last, count, next_ms) in
            [(500, 0, 0, 3_500), (3_500, 1, 1, 6_500), (4_000, 1, 0, 6_500), (20_000, 6, 5, 21_500)]
        {
            let ticks = open(&mut clock, ms, 7);
            assert_eq!((ticks.timeline, ticks.last(), ticks.count), (7, last, count), "at {ms} ms");
            assert_eq!(clock.next_tick_at(), Some(at(next_ms)));
        }
    }

    #[test]
    fn a_new_leader_continues_the_ranges_on_a_timeline_of_its_own() {
        let mut clock = Clock::new(PERIOD);
        clock.opened(Ticks { timeline: 7, opened_ms: 31_000, period_ms: 3_000, count: 1 }, at(1_000));
        assert_eq!(clock.next_tick_at(), Some(at(3_000)));

        let ticks = open(&mut clock, 9_000, 8);
        assert_eq!((ticks.timeline, ticks.last(), ticks.count), (8, 13, 3));
    }

    #[test]
    fn another_period_restarts_the_ticks() {
        let mut clock = Clock::new(PERIOD);
        clock.opened(Ticks { timeline: 7, opened_ms: u64::MAX, period_ms: 0, count: 9 }, at(1_000));
        assert_eq!(clock.next_tick_at(), Some(at(4_000)));
        assert_eq!(open(&mut clock, 4_000, 8).count, 1);
    }
}
