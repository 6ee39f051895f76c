//! Models when a leader opens the repeats of a series, and when it gives them up.

use zipnet_core::types::time::Time;

use super::Server;
use crate::model::words::roster;

impl Server {
    /// A series ends unless its next repeat opens within a round deadline of the last record, or of an election.
    pub(super) fn repeat_lapses_at(&self) -> Time {
        self.own.finalized_at.max(self.own.elected_at).after(self.config.round_deadline)
    }

    /// Whether the next round is a repeat, if this server opens it now.
    pub(super) fn is_repeat_due(&self, now: Time) -> bool {
        let Some(series) = self.log.series().filter(|_| self.log.open.is_none()) else { return false };
        let near = self.within_reach();
        now < self.repeat_lapses_at() && roster(&series.first).iter().all(|server| near.contains(server))
    }

    pub(super) fn is_in_series(&self) -> bool {
        self.log.series().is_some_and(|series| roster(&series.first).contains(&self.config.me))
    }
}
