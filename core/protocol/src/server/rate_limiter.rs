//! Limits how often a peer is answered. This prevents amplification: a request has a few bytes, its answer up to
//! megabytes.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use crate::types::id::PeerId;
use crate::types::time::Time;

/// One fixed window per peer and kind of request, from its first request on. Reconnecting does not reset it.
#[derive(Debug, Default)]
pub(super) struct RateLimiter {
    answered: BTreeMap<(PeerId, RequestKind), u8>,
    /// The start of the window of each key of `answered`, oldest first.
    windows: VecDeque<(Time, (PeerId, RequestKind))>,
}

impl RateLimiter {
    /// Counts a request, and returns whether it is within the limit.
    pub(super) fn admit(&mut self, peer: PeerId, kind: RequestKind, now: Time, window: Duration) -> bool {
        while let Some((_, key)) = self.windows.pop_front_if(|(start, _)| start.after(window) <= now) {
            self.answered.remove(&key);
        }
        let count = self.answered.entry((peer, kind)).or_insert_with(|| {
            self.windows.push_back((now, (peer, kind)));
            0
        });
        if *count >= kind.limit() {
            return false;
        }
        *count = count.saturating_add(1);
        true
    }

    pub(super) fn check(&self) {
        assert_eq!(
            self.answered.len(),
            self.windows.len(),
            "the rate limiter's two indexes differ in length"
        );
    }

    #[cfg(test)]
    pub(super) fn answered(&mut self) -> &mut BTreeMap<(PeerId, RequestKind), u8> {
        &mut self.answered
    }
}

/// What a peer asks a server for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RequestKind {
    /// The newest records.
    Records,
    /// The client registry.
    Registry,
    /// Approval as the aggregator.
    Approval,
    /// A turnout report to the operator.
    Turnout,
}

impl RequestKind {
    /// How many requests are answered per window. Some kinds need several, because an aggregator asks again at once if
    /// it learns of a stale epoch or misses a registry change.
    const fn limit(self) -> u8 {
        match self {
            Self::Records => 1,
            Self::Registry | Self::Turnout => 2,
            Self::Approval => 4,
        }
    }
}
