//! Detects a silent leader before the election timeout does. Nothing is committed while the leader is silent, so the
//! other servers are not to blame for a round that stalls then.

use std::time::Duration;

use zipnet_core::server::LATE;
use zipnet_core::types::time::Time;

/// A leader counts as silent after this long: four default heartbeat intervals.
pub(super) const SILENCE: Duration = Duration::from_secs(2);

const _: () = assert!(SILENCE.as_millis() < LATE.as_millis(), "it is noticed before a round is late");

/// Tracks when a follower last heard from its leader.
#[derive(Debug)]
pub(super) struct LeaderContact {
    last: Time,
    /// The end of the last election or silence.
    pub(super) since: Time,
    /// False until this leader's first message. A server that has just started knows its leader only from its disk.
    has_heard: bool,
}

impl LeaderContact {
    pub(super) const fn new(now: Time) -> Self {
        Self { last: now, since: now, has_heard: false }
    }

    pub(super) fn hear(&mut self, now: Time) {
        if self.is_lost(now) {
            self.since = now;
        }
        self.last = now;
        self.has_heard = true;
    }

    pub(super) fn check_state(&self, led_since: Time, has_leader: bool) {
        assert!(
            led_since <= self.since && self.since <= self.last,
            "the leader contact from {:?} to {:?} is out of order with the election at {led_since:?}",
            self.since,
            self.last
        );
        assert!(
            has_leader || self.last == self.since,
            "contact with a leader is recorded although no leader is known"
        );
    }

    pub(super) fn is_lost(&self, now: Time) -> bool {
        now.since(self.last) >= SILENCE
    }

    pub(super) fn is_recent(&self, now: Time) -> bool {
        self.has_heard && !self.is_lost(now)
    }
}
