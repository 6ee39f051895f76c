//! Counts what the nodes do between rounds.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::time::Time;
use zipnet_reports_format::Counts;
use zipnet_reports_format::run::idle::Meter;

/// The number of messages of each kind.
pub(super) type Sent = BTreeMap<String, u64>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Counter {
    Timers,
    Writes,
    Syncs,
    Sent(String),
}

/// The counts of a run's idle time.
#[derive(Debug, Default)]
pub(super) struct Idle {
    meter: Meter<Counter>,
    /// The pause of the latest poll.
    pause: Option<usize>,
}

impl Idle {
    /// Called at each poll. `pause` identifies the current pause between rounds, if there is one.
    pub(super) fn poll(&mut self, now: Time, pause: Option<usize>, counted: impl FnOnce() -> (Counts, Sent)) {
        if self.pause != pause {
            self.pause = pause;
            self.meter.interrupt();
        }

        let now = Duration::from_nanos(now.0);
        if pause.is_some() && self.meter.is_due(now) {
            let (Counts { timers, writes, syncs, .. }, sent) = counted();
            let sent = sent.into_iter().map(|(kind, count)| (Counter::Sent(kind), count));
            let others = [(Counter::Timers, timers), (Counter::Writes, writes), (Counter::Syncs, syncs)];
            self.meter.read(now, others.into_iter().chain(sent).collect());
        }
    }

    /// Fills in the idle counts, and returns the messages of the idle time.
    pub(super) fn report(&self, counts: &mut Counts) -> Sent {
        let mut sent = Sent::new();
        for (counter, count) in self.meter.counts() {
            match counter {
                Counter::Timers => counts.idle_timers = *count,
                Counter::Writes => counts.idle_writes = *count,
                Counter::Syncs => counts.idle_syncs = *count,
                Counter::Sent(kind) => sent.extend([(kind.clone(), *count)]),
            }
        }
        counts.idle_ms = self.meter.time().as_millis().try_into().unwrap_or(u64::MAX);
        counts.idle_messages = sent.values().sum();
        sent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_polls_of_one_pause_are_compared() {
        let mut idle = Idle::default();
        // A whole round passes between the polls of the first and the second pause.
        let pauses = [None; 4].into_iter().chain([Some(1); 3]).chain([Some(2); 5]).chain([None; 4]);
        for (poll, pause) in (0..).zip(pauses) {
            let counts = Counts { timers: poll, writes: 2 * poll, syncs: 3 * poll, ..Counts::default() };
            let sent = [("gossip".to_owned(), 4 * poll), ("hello".to_owned(), 7)];
            idle.poll(Time(poll * 100_000_000), pause, || (counts, sent.into()));
        }
        let mut counts = Counts::default();
        assert_eq!(idle.report(&mut counts), [("gossip".to_owned(), 8)].into());
        let Counts { idle_ms, idle_timers, idle_writes, idle_syncs, idle_messages, .. } = counts;
        assert_eq!([idle_ms, idle_timers, idle_writes, idle_syncs, idle_messages], [200, 2, 4, 6, 8]);
    }
}
