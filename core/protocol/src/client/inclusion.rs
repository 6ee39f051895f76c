//! The evidence that a client takes part: the confirmed records that list it.
//!
//! An aggregator can hold a record back, so a record's age counts from when the client sealed for its round.

use core::time::Duration;

use crate::types::id::{LogId, Round};
use crate::types::time::Time;
use crate::wire::message::Record;

/// A shorter period counts as this long, because its rounds may take longer than it.
pub(super) const PERIOD_MIN: Duration = Duration::from_secs(3);
/// The default round deadline. A client is not told the actual one.
const ROUND_DEADLINE: Duration = Duration::from_secs(15);
/// No record is recent for longer, because a leader can name any period if the descriptor has none.
const RECENT_MAX: Duration = Duration::from_secs(10 * 60);

/// When an envelope was sealed, and what its header says about the round before.
#[derive(Clone, Copy, Default)]
pub(super) struct Sealing {
    pub(super) at: Time,
    /// The last earlier round that has a record.
    pub(super) previous: Round,
    pub(super) is_repeat: bool,
}

/// The confirmed records that list this process.
#[derive(Default)]
pub(super) struct Inclusions {
    newest: Option<Inclusion>,
    /// How many first rounds lead up to the newest record, without another record between them.
    in_a_row: u64,
    /// The end of the last suspension. The clock may have stood still, so anything earlier has an unknown age.
    resumed_at: Time,
}

#[derive(Clone, Copy)]
struct Inclusion {
    log: LogId,
    round: Round,
    sealed_at: Time,
}

impl Inclusions {
    /// Adds a confirmed record that lists the client.
    pub(super) fn add(&mut self, record: &Record, sealing: Sealing) {
        let newest = self.newest.filter(|newest| newest.log == record.log);
        if newest.is_some_and(|newest| newest.round > record.round) {
            return;
        }
        self.newest = Some(Inclusion { log: record.log, round: record.round, sealed_at: sealing.at });

        if newest.is_none_or(|newest| newest.round != sealing.previous) {
            self.in_a_row = 0;
        }

        if !sealing.is_repeat {
            self.in_a_row = self.in_a_row.saturating_add(1);
        }
    }

    pub(super) const fn resume(&mut self, now: Time) {
        self.resumed_at = now;
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.newest.is_none()
    }

    pub(super) fn sealed_at(&self) -> Option<Time> {
        self.newest.map(|newest| newest.sealed_at)
    }

    pub(super) const fn in_a_row(&self) -> u64 {
        self.in_a_row
    }

    /// Whether the record that follows the newest one is not overdue yet.
    pub(super) fn has_recent(&self, now: Time, period: Duration) -> bool {
        let Some(newest) = self.newest else { return false };

        let period = period.max(PERIOD_MIN);
        let deadline = period.max(ROUND_DEADLINE);
        let age_max = period.saturating_add(deadline).min(RECENT_MAX);

        newest.sealed_at >= self.resumed_at && now.since(newest.sealed_at) <= age_max
    }
}
