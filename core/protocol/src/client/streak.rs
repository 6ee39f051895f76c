//! Counts a client's consecutive rounds, from which a publisher learns that its client has just returned.

use super::Client;
use super::inclusion::{PERIOD_MIN, Sealing};
use crate::checks::Checks;
use crate::types::id::{LogId, PeerId, Round};
use crate::types::time::Time;
use crate::wire::message::Header;

/// The rounds that a client has sealed without an absence between them.
pub(super) struct Streak {
    /// The earliest of them.
    start: Round,
    /// How many first rounds among them have a confirmed record.
    confirmed: u64,
    /// The last of them, which may be a repeat, and when it was sealed.
    last: (LogId, Round),
    sealed_at: Time,
    /// The peer that got the last envelope.
    pub(super) recipient: PeerId,
}

impl<C: Checks> Client<C> {
    /// How many consecutive first rounds have a confirmed record that lists this client. It is 0 unless the newest is
    /// [recent](Self::is_recently_included), and after a lost link, a missed round or a record without this client. It is
    /// also 0 while no header has come for two periods, because a process that was frozen does not
    /// know yet what it has missed.
    #[must_use]
    pub fn rounds_in_a_row(&self, now: Time) -> u64 {
        let Some(streak) = &self.streak else { return 0 };

        let newest = self.log.zip(self.headers.keys().next_back().copied());
        let silence_max = self.queue.timeline.period().max(PERIOD_MIN).saturating_mul(2);
        let is_unbroken = newest == Some(streak.last) && now.since(streak.sealed_at) <= silence_max;
        if !is_unbroken || !self.is_recently_included(now) {
            return 0;
        }
        streak.confirmed.min(self.inclusions.in_a_row())
    }

    /// The round period of its descriptor, or else of the last first round that it sealed. Zero without either.
    #[must_use]
    pub fn period(&self) -> core::time::Duration {
        self.queue.timeline.period()
    }

    /// The period of the last round that this client sealed, if its descriptor has another.
    #[must_use]
    pub fn other_period(&self) -> Option<core::time::Duration> {
        self.queue.timeline.other_period()
    }

    /// Adds a round that this client seals. It has missed none if it sealed the last one that has a record.
    pub(super) fn count_round(&mut self, header: &Header, recipient: PeerId) {
        let now = self.now;
        let last = (header.log, header.round);
        let before =
            self.streak.take().filter(|it| it.last.0 == header.log && header.previous.round <= it.last.1);

        self.streak = match (before, header.repeat) {
            (Some(before), _) => Some(Streak { last, sealed_at: now, recipient, ..before }),
            (None, None) => {
                Some(Streak { start: header.round, confirmed: 0, last, sealed_at: now, recipient })
            }
            (None, Some(_)) => None,
        };
    }

    /// Counts a round whose confirmed record lists this client.
    pub(super) fn count_confirmed(&mut self, round: Round, sealing: Sealing) {
        if let Some(streak) = &mut self.streak
            && streak.start <= round
            && !sealing.is_repeat
        {
            streak.confirmed = streak.confirmed.saturating_add(1);
        }
    }
}
