//! The progress rule of the `status` property: a node logs a stall once rounds are overdue, and only then.

use core::time::Duration;

use zipnet_core::types::id::Round;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::{Config, Part};

use crate::observation::{Fault, Seen};

/// How long a node waits at least if it does not know the round period: the default period and deadline.
pub(super) const PATIENCE_MIN: Duration = Duration::from_secs(18);
pub(super) const PATIENCE_MAX: Duration = Duration::from_secs(600);
/// How long a node may take to log a change. A server first gives the open round time, and then looks for a cause.
const LOGGED_WITHIN: Duration = Duration::from_secs(10);
/// How long after `up` a node may still load its statements and wait for its first quote.
const STARTING: Duration = Duration::from_secs(5);
/// A node reads its clock a moment before it reports an event.
pub(super) const SLACK: Duration = Duration::from_millis(100);
/// By how many of its own rounds a client's record may be late, and still count.
const OWN_ROUNDS: usize = 16;
/// The causes that a node logs even while rounds are finalized.
const DESPITE_ROUNDS: [&str; 3] = ["cover-only", "diverged", "unlisted-clients"];

/// The rounds that a process has seen finalized while it took part.
#[derive(Debug)]
pub(super) struct Progress {
    source: Source,
    /// How long after its last round a node may begin to report a stall.
    pub(super) patience: Duration,
    /// Whether it takes the period from headers, so that its patience may be longer.
    believes_headers: bool,
    /// The longest period that a header may have named.
    pub(super) period_max: Duration,
    /// The last round, and its number of participants.
    pub(super) last: Option<(Round, u32)>,
    pub(super) count: u64,
    /// The time of that round, or of the start.
    since: Time,
    /// When it last resumed after a freeze, or `Time::NEVER` while it is frozen.
    timely_since: Time,
    pub(super) drifted_until: Option<Time>,
    /// When it logged a stall that has not ended, and whether rounds would end it.
    stall: Option<(Time, bool)>,
}

/// How a process learns of finalized rounds.
#[derive(Debug)]
enum Source {
    /// A server applies them, also those whose roster lacks it.
    Log,
    /// A client counts the records of the last rounds that it has sealed for, and of those that it has declined.
    OwnRecords([Vec<Round>; 2]),
    /// A reader counts every record.
    Records,
    /// An aggregator or a relay logs no record.
    Unseen,
}

impl Progress {
    pub(super) fn new(config: &Config) -> Self {
        let described = config.described_period();
        let patience = patience_at(described.unwrap_or_default());
        let (source, patience) = match &config.part {
            Part::Server(part) => (Source::Log, part.round_period + part.round_deadline),
            Part::Aggregator(_) => (Source::Unseen, PATIENCE_MIN),
            Part::Client(_) => (Source::OwnRecords(Default::default()), patience),
            Part::Reader(_) => (Source::Records, patience),
        };
        Self {
            believes_headers: described.is_none() && matches!(source, Source::OwnRecords(_)),
            source,
            patience,
            period_max: Duration::ZERO,
            last: None,
            count: 0,
            since: Time::NEVER,
            timely_since: Time::default(),
            drifted_until: None,
            stall: None,
        }
    }

    pub(super) fn see(&mut self, now: Time, seen: Seen<'_>) -> Result<(), String> {
        match (seen, &mut self.source) {
            (Seen::Fault(Fault::Paused { over }), _) => {
                self.timely_since = if over { now } else { Time::NEVER }
            }
            (Seen::Fact(Fact::Up { .. }), _) => self.since = now,
            (Seen::Fact(Fact::RoundFinalized { end } | Fact::RoundApplied { end }), Source::Log) => {
                self.advance(now, end.round, end.participants);
            }
            (Seen::Fact(Fact::Sealed { round, .. }), Source::OwnRecords([own, _]))
            | (Seen::Fact(Fact::HeaderUntrusted { round, .. }), Source::OwnRecords([_, own])) => {
                own.insert(0, *round);
                own.truncate(OWN_ROUNDS);
            }
            (Seen::Fact(Fact::RecordSeen { round, .. }), Source::OwnRecords(own))
                if own.iter().all(|rounds| !rounds.contains(round)) => {}
            (
                Seen::Fact(Fact::RecordSeen { round, participants, .. }),
                Source::OwnRecords(_) | Source::Records,
            ) if self.last.is_none_or(|(last, _)| last != *round) => {
                self.advance(now, *round, *participants);
            }
            (Seen::Fact(Fact::GoesOn), _) => {
                self.stall = None;
                if self.is_stalled(now) == Some(true) {
                    return Err(format!("logs that rounds go on, but {}", self.age(now)));
                }
            }
            (Seen::Fact(Fact::Stalled { causes }), _) => {
                let is_left_out =
                    matches!(&causes[..], [only] if ["left-out", "unconfirmed"].contains(&&*only.cause));
                let needs_rounds =
                    !is_left_out && causes.iter().all(|it| !DESPITE_ROUNDS.contains(&&*it.cause));
                self.stall = Some((now, needs_rounds));
                if needs_rounds && self.is_stalled(now) == Some(false) {
                    return Err(format!("logs a stall, but {}", self.age(now)));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that the log does not lack a line.
    pub(super) fn check(&self, now: Time) -> Result<(), String> {
        let earlier = crate::time::earlier_by(now, LOGGED_WITHIN);
        if self.timely_since > earlier {
            return Ok(());
        }
        match (self.stall, self.is_stalled(earlier), self.is_stalled(now)) {
            (None, Some(true), _) => Err(format!("has logged no stall, but {}", self.age(now))),
            (Some((at, true)), _, Some(false)) if at < self.since && self.since < earlier => {
                Err(format!("has not logged the end of its stall, but {}", self.age(now)))
            }
            _ => Ok(()),
        }
    }

    /// Whether its rounds are overdue at this time. `None` if it may think either.
    pub(super) fn is_stalled(&self, now: Time) -> Option<bool> {
        let age = now.since(self.since);
        let longest = if self.believes_headers { patience_at(self.period_max) } else { self.patience };
        if self.drifted_until > Some(self.since)
            || self.since == Time::NEVER
            || self.timely_since > self.since
        {
            None
        } else if age + SLACK < self.patience {
            Some(false)
        } else {
            (age > longest + if self.last.is_some() { SLACK } else { STARTING } && self.is_known())
                .then_some(true)
        }
    }

    /// Whether the node's facts show its rounds.
    const fn is_known(&self) -> bool {
        !matches!(self.source, Source::Unseen)
    }

    fn advance(&mut self, now: Time, round: Round, participants: u32) {
        (self.last, self.count, self.since) = (Some((round, participants)), self.count + 1, now);
    }

    pub(super) fn age(&self, now: Time) -> String {
        let what = if self.last.is_some() { "its last round was finalized" } else { "it started" };
        format!("{what} {} s ago", now.since(self.since).as_secs())
    }
}

fn patience_at(period: Duration) -> Duration {
    period.saturating_mul(2).clamp(PATIENCE_MIN, PATIENCE_MAX)
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;

    use super::*;
    use crate::sample::{coded_record, configured, delivered, first_header, sealed};

    #[test]
    fn a_client_waits_for_two_periods_at_most_however_rare_its_rounds_were() {
        let at = |seconds| Time::default().after(Duration::from_secs(seconds));
        let mut progress = Progress::new(&configured(Role::Client));
        progress.period_max = Duration::from_secs(30);
        for (round, time) in (1..).zip([0, 100, 200]) {
            let record = coded_record(&first_header(round), &delivered(&[]));
            for seen in [Seen::Fact(&sealed(round)), Seen::Fact(&record.seen())] {
                progress.see(at(time), seen).unwrap();
            }
        }
        assert_eq!(
            [217, 259, 261].map(|time| progress.is_stalled(at(time))),
            [Some(false), None, Some(true)]
        );
        for (until, known) in [(at(200), Some(true)), (at(210), None), (Time::NEVER, None)] {
            progress.drifted_until = Some(until);
            assert_eq!(progress.is_stalled(at(261)), known, "with a drift until {until:?}");
        }
    }
}
