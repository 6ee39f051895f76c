//! Detects from housekeeping that is late, by any clock, that this node was frozen or suspended, so that it blames no peer
//! for that time.

use std::time::Duration;

use zipnet_core::server::LATE;
use zipnet_core::types::time::Time;

use super::{BACKOFF_MAX, HELLO_TIMEOUT, HOUSEKEEPING};
use crate::connection::transport::IDLE_TIMEOUT;
use crate::status::Progress;

/// Housekeeping may be this late on a machine that is only busy.
const LATENESS_MAX: Duration = Duration::from_secs(2);
/// Enough time for a dead link to time out, for its peer to dial again, and for the handshake.
const RECOVERY_MAX: Duration = IDLE_TIMEOUT.saturating_add(BACKOFF_MAX).saturating_add(HELLO_TIMEOUT);

const _: () = assert!(
    HOUSEKEEPING.as_millis() + LATENESS_MAX.as_millis() < LATE.as_millis(),
    "an unnoticed freeze is enough to make a round late"
);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Freezes {
    /// The last housekeeping.
    ran_at: Option<Time>,
    /// The wall clock then. Only that one may count the suspension of a virtual machine.
    wall_clock: u64,
    /// For how long the node has certainly been frozen since its start, by its monotonic clock.
    pub(super) total: Duration,
    /// Until then, a freeze can explain a missing link or message.
    pub(super) recovered_at: Time,
    last: Freeze,
    /// The longest earlier one that can still matter, which a short one must not displace.
    longest: Freeze,
}

#[derive(Clone, Copy, Debug, Default)]
struct Freeze {
    thawed_at: Time,
    length: Duration,
    /// The part of its length that the monotonic clock has missed.
    uncounted: Duration,
}

impl Freeze {
    fn hidden_age(self, now: Time, age: Duration) -> Duration {
        let since_thaw = now.since(self.thawed_at);
        if age > since_thaw.saturating_add(HOUSEKEEPING) {
            self.uncounted
        } else if age.saturating_add(LATE) >= since_thaw {
            self.length
        } else {
            Duration::ZERO
        }
    }
}

impl Freezes {
    /// The state if the housekeeping that is `due` runs `now`.
    pub(super) fn after_housekeeping(self, due: Time, now: Time, wall_clock: u64) -> Self {
        let mut next = Self { ran_at: Some(now), wall_clock, ..self };
        let Some(ran_at) = self.ran_at else { return next };

        // The wall clock counts whole seconds, so one of them may not have passed.
        let by_wall_clock = Duration::from_secs(wall_clock.saturating_sub(self.wall_clock).saturating_sub(1));
        let elapsed = now.since(ran_at).max(by_wall_clock);
        if ran_at.after(elapsed) > due.after(LATENESS_MAX) {
            // A short freeze breaks no link, so it must not hide a peer's fault for long.
            let recovery = elapsed.saturating_mul(2).min(RECOVERY_MAX);
            next.recovered_at = self.recovered_at.max(now.after(recovery));
            next.total = self.total.saturating_add(now.since(due.after(LATENESS_MAX)));
            next.last = Freeze {
                thawed_at: now,
                length: elapsed,
                uncounted: elapsed.saturating_sub(now.since(ran_at)),
            };
            // What was read after an old freeze is no longer recent anyway.
            let has_lapsed = now.since(self.longest.thawed_at) > Progress::STALL_AFTER;
            if has_lapsed || self.last.length >= self.longest.length {
                next.longest = self.last;
            }
        }
        next
    }

    /// How much older than `age` some news may be. What a node reads just after a freeze has waited in its buffers.
    pub(super) fn hidden_age(&self, now: Time, age: Duration) -> Duration {
        self.last.hidden_age(now, age).max(self.longest.hidden_age(now, age))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn news_just_after_a_freeze_may_be_as_old_as_the_freeze() {
        let at = |seconds| Time(0).after(Duration::from_secs(seconds));
        let started = Freezes::default().after_housekeeping(at(0), at(100), 100);
        let frozen = started.after_housekeeping(at(101), at(130), 130);
        let virtual_machine = started.after_housekeeping(at(101), at(101), 132);
        let frozen_again = frozen.after_housekeeping(at(131), at(135), 135);

        for (freezes, read_at, hidden) in [
            (frozen, 99, 0),
            (frozen, 131, 30),
            (frozen, 135, 0),
            (virtual_machine, 99, 30),
            (frozen_again, 131, 30),
        ] {
            let age = at(140).since(at(read_at));
            assert_eq!(freezes.hidden_age(at(140), age).as_secs(), hidden, "read at {read_at}");
        }
    }

    #[test]
    fn recovery_grows_with_the_freeze_up_to_a_limit() {
        let at = |seconds| Time(0).after(Duration::from_secs(seconds));
        let started = Freezes::default().after_housekeeping(at(0), at(100), 100);
        for (now, wall_clock, total, recovered) in
            [(103, 104, 0, 0), (104, 104, 1, 112), (200, 0, 97, 220), (101, 200, 0, 121)]
        {
            let freezes = started.after_housekeeping(at(101), at(now), wall_clock);
            assert_eq!((freezes.total.as_secs(), freezes.recovered_at), (total, at(recovered)));
        }
    }
}
