//! The progress rule of the `status` property: a node logs a stall once rounds are overdue, and only then.

use core::time::Duration;
use std::collections::VecDeque;

use zipnet_core::types::id::Round;
use zipnet_core::types::time::Time;
use zipnet_core::wire::series::REPEATS_MAX;
use zipnet_facts::Fact;
use zipnet_link::config::{Config, Part};

use crate::Seen;

/// How long a node waits at least if it does not know the round period: the default period and deadline.
const PATIENCE_MIN: Duration = Duration::from_secs(18);
const PATIENCE_MAX: Duration = Duration::from_secs(600);
/// How long a node may take to log a change. A server first gives the open round time, and then looks for a cause.
const LOGGED_WITHIN: Duration = Duration::from_secs(10);
/// How long after `up` a node may still load its statements and wait for its first quote.
const STARTING: Duration = Duration::from_secs(5);
/// A node reads its clock a moment before it reports an event.
const SLACK: Duration = Duration::from_millis(100);
/// By how many of its own rounds a client's record may be late, and still count.
const OWN_ROUNDS: usize = 16;
/// The causes that a node logs even while rounds are finalized.
pub(super) const DESPITE_ROUNDS: [&str; 3] = ["cover-only", "diverged", "unlisted-clients"];

/// The rounds that a process has seen finalized while it took part.
#[derive(Debug)]
pub(super) struct Progress {
    source: Source,
    /// Between these times after its last round, a node begins to report a stall.
    patience: [Duration; 2],
    /// The last two gaps between rounds. `None` if some rounds may be repeats, which do not count.
    gaps: Option<[Duration; 2]>,
    /// If some rounds may be repeats: the times of as many rounds as a series can have, oldest first.
    series: VecDeque<Time>,
    /// The last such round, and its number of participants.
    pub(super) last: Option<(Round, u32)>,
    pub(super) count: u64,
    /// The time of that round, or of the start.
    since: Time,
    /// When it last resumed after a freeze, or `Time::NEVER` while it is frozen.
    timely_since: Time,
    has_drifted: bool,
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
        let (source, patience) = match &config.part {
            Part::Server(part) => (Source::Log, part.round_period + part.round_deadline),
            Part::Aggregator(_) => (Source::Unseen, PATIENCE_MIN),
            Part::Client(_) => (Source::OwnRecords(Default::default()), PATIENCE_MIN),
            Part::Reader(_) => (Source::Records, PATIENCE_MIN),
        };
        Self {
            source,
            patience: [patience; 2],
            gaps: config.build.params.code().is_none().then(Default::default),
            series: VecDeque::new(),
            last: None,
            count: 0,
            since: Time::NEVER,
            timely_since: Time::default(),
            has_drifted: false,
            stall: None,
        }
    }

    pub(super) fn see(&mut self, now: Time, seen: Seen<'_>) -> Result<(), String> {
        match (seen, &mut self.source) {
            (Seen::Drifts { .. }, _) => self.has_drifted = true,
            (Seen::Paused { over }, _) => self.timely_since = if over { now } else { Time::NEVER },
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
                // The node follows the gaps between rounds, so this is the longest that it may wait.
                let gap = if self.last.is_some() { now.since(self.since) } else { Duration::ZERO };
                if let Some(gaps) = &mut self.gaps {
                    *gaps = [gaps[1], gap];
                    self.patience = [(2 * gap.min(gaps[0])).clamp(PATIENCE_MIN, PATIENCE_MAX); 2];
                } else {
                    // The gap between two first rounds spans a whole series.
                    let span = self.series.front().map_or(gap, |oldest| now.since(*oldest));
                    self.patience[1] = self.patience[1].max(2 * span).min(PATIENCE_MAX);
                    self.series.push_back(now);
                    if self.series.len() > REPEATS_MAX as usize + 1 {
                        self.series.pop_front();
                    }
                }
                self.advance(now, *round, *participants);
            }
            (Seen::Fact(Fact::GoesOn), _) => {
                self.stall = None;
                if self.is_stalled(now) == Some(true) {
                    return Err(format!("logs that rounds go on, but {}", self.age(now)));
                }
            }
            (Seen::Fact(Fact::Stalled { causes }), _) => {
                let needs_rounds = causes.iter().all(|it| !DESPITE_ROUNDS.contains(&&*it.cause));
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
        let earlier = Time(now.0.saturating_sub(Time::default().after(LOGGED_WITHIN).0));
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
        let (age, [least, most]) = (now.since(self.since), self.patience);
        if self.has_drifted || self.since == Time::NEVER || self.timely_since > self.since {
            None
        } else if age + SLACK < least {
            Some(false)
        } else {
            (age > most + if self.last.is_some() { SLACK } else { STARTING } && self.is_known())
                .then_some(true)
        }
    }

    pub(super) const fn has_logged_stall(&self) -> bool {
        self.stall.is_some()
    }

    /// Whether the node's facts show its rounds.
    pub(super) const fn is_known(&self) -> bool {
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
