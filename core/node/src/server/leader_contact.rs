//! Notices a silent leader before the election timeout does. Nothing reaches the log meanwhile, so a round that waits then
//! is not the fault of the other servers.

use std::time::Duration;

use zipnet_core::server::LATE;
use zipnet_core::types::time::Time;

/// Four heartbeats.
const SILENCE: Duration = Duration::from_secs(2);

const _: () = assert!(SILENCE.as_millis() < LATE.as_millis(), "it is noticed before a round is late");

/// When a follower has heard from its leader.
#[derive(Debug)]
pub(super) struct LeaderContact {
    last: Time,
    /// The end of the last election or silence.
    pub(super) since: Time,
}

impl LeaderContact {
    pub(super) const fn new(now: Time) -> Self {
        Self { last: now, since: now }
    }

    pub(super) fn hear(&mut self, now: Time) {
        if self.is_lost(now) {
            self.since = now;
        }
        self.last = now;
    }

    pub(super) fn is_lost(&self, now: Time) -> bool {
        now.since(self.last) >= SILENCE
    }
}
