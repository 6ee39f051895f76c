//! When a leader opens and abandons the repeats of a series, which deliver what did not fit into a coded round.

use alloc::vec::Vec;

use super::Server;
use crate::checks::{Check, Checks};
use crate::committee::{OpenRound, Series};
use crate::types::time::Time;
use crate::wire::message::Header;

impl<C: Checks> Server<C> {
    /// Until when the next repeat may open: for one round deadline after the last round, or after an election.
    pub(super) fn repeat_lapses_at(&self) -> Time {
        self.finalized_at.max(self.opened_at).after(self.config.round_deadline)
    }

    /// The series whose next repeat this server would open now, if it led.
    pub(super) fn due_series(&self) -> Option<&Series> {
        let series = self.committee.series().filter(|_| self.committee.open().is_none())?;
        let is_linked = |server| server == self.config.me || self.links.contains_key(&server);
        let is_complete = series.first.roster().all(is_linked) || !self.checks.enforce(Check::RepeatRoster);
        (is_complete && self.now < self.repeat_lapses_at()).then_some(series)
    }

    /// The header of the next repeat.
    pub(super) fn repeat_header(&self, series: &Series, nonce: [u8; 32]) -> Header {
        let is_fixed = self.checks.enforce(Check::RepeatRoster);
        let servers: Vec<_> = if is_fixed { series.first.servers.clone() } else { self.next_roster() };
        Header {
            round: self.next_round(),
            nonce,
            previous: self.committee.previous(),
            servers,
            repeat: Some(series.repeat()),
            ..*series.first
        }
    }

    /// When a leader replaces an open repeat: at its deadline, or with the next first round once the aggregator
    /// has said that a participant is gone.
    pub(super) fn gives_up_repeat_at(&self, open: &OpenRound) -> Time {
        let turnout = self.turnout.as_ref().filter(|turnout| turnout.header == open.digest);
        let is_hopeless = turnout.is_some_and(|turnout| turnout.absent > 0 || !turnout.declined.is_empty());
        let is_folded = open.aggregate.is_some() || self.pending.is_some();
        let deadline = self.opened_at.after(self.config.round_deadline);
        if is_hopeless && !is_folded { deadline.min(self.next_first_round()) } else { deadline }
    }

    /// Whether a series that lists this server is under way. Key changes and orderly stops wait for it.
    pub(super) fn is_in_series(&self) -> bool {
        self.committee
            .series()
            .is_some_and(|series| series.first.roster().any(|server| server == self.config.me))
    }
}
