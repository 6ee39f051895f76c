//! Models how long an aggregator keeps folding past the deadline while envelopes still arrive.

use std::time::Duration;

use zipnet_core::types::time::Time;

#[derive(Debug)]
pub(super) struct Extension {
    period: Duration,
    deadline: Time,
    limit: Duration,
    /// Half a period after the floor was reached. `limit` does not apply to it.
    earliest: Time,
    /// When a batch was completed, or the aggregator woke up late, whichever was last.
    progress_at: Option<Time>,
    /// The number of envelopes when the floor was reached or the last batch was completed.
    heard: Option<usize>,
    used: Duration,
}

impl Extension {
    /// `previous` comes with whether its round was finalized.
    pub(super) fn new(now: Time, period: Duration, previous: Option<(&Self, bool)>) -> Self {
        let limit = match previous {
            None => period * 3,
            Some((previous, true)) => (previous.limit + period / 32).min(period * 3),
            Some((previous, false)) if previous.used.is_zero() => previous.limit,
            Some((previous, false)) => previous.used / 2,
        };
        Self {
            period,
            deadline: now.after(period),
            limit,
            earliest: now,
            progress_at: None,
            heard: None,
            used: Duration::ZERO,
        }
    }

    fn end(&self) -> Time {
        let wanted = self.progress_at.map_or(self.deadline, |at| at.after(self.period / 2));
        wanted.clamp(self.deadline, self.deadline.after(self.limit)).max(self.earliest)
    }

    /// When a fold that has reached its floor must end.
    pub(super) fn due(&mut self, now: Time, heard: usize, eligible: usize) -> Time {
        let (batch, before) = ((eligible / 100).max(4), self.end());
        let lacks_batch = heard + batch <= eligible;
        match self.heard {
            None => (self.heard, self.earliest) = (Some(heard), now.after(self.period / 2)),
            Some(earlier) if earlier + batch <= heard => {
                (self.heard, self.progress_at) = (Some(heard), Some(now))
            }
            Some(_) if lacks_batch && before.after(self.period / 8) <= now => self.progress_at = Some(now),
            Some(_) => {}
        }
        if before > self.deadline {
            self.used = now.min(self.end()).since(self.deadline);
        }
        if heard == eligible { now } else { self.end() }
    }
}
