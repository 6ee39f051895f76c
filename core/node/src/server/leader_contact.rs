//! Detects a silent leader before the election timeout does, and a leader's loss of its majority. Nothing is committed
//! in either case, so the other servers are not to blame for a round that stalls then.

use std::time::Duration;

use zipnet_core::server::LATE;
use zipnet_core::types::time::Time;

use crate::consensus::{Role, State};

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

/// Tracks how long a leader has been without a majority's answer, also if none has ever come in its term.
#[derive(Debug, Default)]
pub(super) struct QuorumContact {
    /// The last term in which this process led, and since when.
    led: Option<(u64, Time)>,
}

impl QuorumContact {
    pub(super) fn follow(&mut self, state: &State, now: Time) {
        if state.role == Role::Leader && self.led.is_none_or(|(term, _)| term != state.term) {
            self.led = Some((state.term, now));
        }
    }

    pub(super) fn silence(&self, state: &State, now: Time) -> Duration {
        let leading = self.led.map(|(_, since)| now.since(since));
        state.quorum_acked.or(leading).unwrap_or_default()
    }
}
