//! Decides which entries have passed their period, by a calendar that may be wrong.

use core::time::Duration;

use super::{List, Moment};

/// A calendar that moves by up to this many seconds is only being adjusted.
const ADJUSTMENT_S: u64 = 60;
/// For how many seconds the member can correct a calendar that has jumped ahead, before it counts.
const CORRECTION_S: u64 = 3_600;
/// The member is told of messages that are deleted this many seconds late, because the date may be wrong.
const OVERDUE_S: u64 = 86_400;

#[derive(Debug, Default)]
pub(super) struct Expiry {
    /// The last moment whose date was accepted.
    accepted: Option<Moment>,
    /// The elapsed time since which the calendar has been ahead of that.
    jumped_at: Option<u64>,
    is_postponed: bool,
}

impl Expiry {
    /// Deletes what has expired, and returns how many of those messages were long overdue.
    pub(super) fn sweep(&mut self, now: Moment, keep: Duration, list: &mut List) -> usize {
        let today = self.accepted_date(now);
        let oldest_kept = today.saturating_sub(keep.as_secs());
        let is_future = |date: u64| date > today.saturating_add(ADJUSTMENT_S);

        // The original date stays, because it may be today's that is wrong.
        let mut is_redated = false;
        for arrival in list.arrivals_mut() {
            if is_future(arrival.arrived) && arrival.redated.is_none_or(is_future) {
                arrival.redated = Some(today);
                is_redated = true;
            }
        }
        let has_dropped = list.unsaved.dropped.is_some_and(|date| date < oldest_kept || is_future(date));
        list.unsaved.needs_rewrite |= is_redated || has_dropped;

        let mut overdue = 0;
        let mut latest = 0;
        list.retain(|entry| {
            let date = match entry.arrival.redated {
                Some(redated) if is_future(entry.arrival.arrived) => redated,
                // No entry is older than those before it, even if the calendar was behind at its arrival.
                Some(_) | None => {
                    latest = entry.arrival.arrived.max(latest);
                    latest
                }
            };
            overdue += usize::from(entry.is_message() && oldest_kept.saturating_sub(date) >= OVERDUE_S);
            date >= oldest_kept
        });

        let would_expire = |date: u64| now.date.saturating_sub(date) > keep.as_secs();
        self.is_postponed =
            self.jumped_at.is_some() && list.entries().any(|it| would_expire(it.arrival.arrived));
        overdue
    }

    /// Whether entries are kept only because a jump of the calendar does not count yet.
    pub(super) const fn is_postponed(&self) -> bool {
        self.is_postponed
    }

    fn accepted_date(&mut self, now: Moment) -> u64 {
        let accepted = self.accepted.unwrap_or(now);
        let expected = accepted.date.saturating_add(now.elapsed.saturating_sub(accepted.elapsed));
        if now.date > expected.saturating_add(ADJUSTMENT_S) {
            let jumped_at = *self.jumped_at.get_or_insert(now.elapsed);
            if now.elapsed.saturating_sub(jumped_at) < CORRECTION_S {
                return expected;
            }
        }
        self.accepted = Some(now);
        self.jumped_at = None;
        now.date
    }
}
