//! Per-peer token buckets for incoming requests.
//!
//! Honest nodes stay far below the limits. Excess requests are dropped, and an honest sender retries them.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;

/// The kinds of request, each with its own bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RequestKind {
    /// A ping.
    Ping,
    /// A request for peer entries.
    PeersWanted,
    /// A request for quotes.
    QuotesWanted,
    /// A checkpoint of an audit log.
    Checkpoint,
    /// A request for operator statements.
    StatementsKnown,
    /// An operator statement.
    Statement,
    /// An address entry of the sender itself or of a member.
    Member,
    /// An address entry of any other peer.
    Stranger,
    /// A request for conflicting operator statements.
    StatementDigests,
    /// An operator's history.
    History,
    /// An offer of a description.
    Offer,
}

/// The size and refill rate of a bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// The burst size. Zero counts as one.
    pub most: u32,
    /// The time to refill one token.
    pub every: Duration,
}

/// The buckets of all peers. An idle peer uses no memory.
#[derive(Clone, Debug, Default)]
pub struct RateLimiter(BTreeMap<(PeerId, RequestKind), Bucket>);

/// The tokens in use, which are refilled starting at `since`.
#[derive(Clone, Copy, Debug)]
struct Bucket {
    count: u32,
    since: Time,
    /// When the bucket is full again.
    full_at: Time,
}

impl RateLimiter {
    /// Starts with all buckets full.
    #[must_use]
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Takes a token. Returns `false` if none is left.
    pub fn take(&mut self, now: Time, peer: PeerId, kind: RequestKind, rate: Rate) -> bool {
        let fresh = Bucket { count: 0, since: now, full_at: now };
        let bucket = self.0.entry((peer, kind)).or_insert(fresh);
        while bucket.count > 0 && bucket.since.after(rate.every) <= now {
            bucket.count = bucket.count.saturating_sub(1);
            bucket.since = bucket.since.after(rate.every);
        }
        if bucket.count == 0 {
            bucket.since = now;
        }
        if bucket.count >= rate.most.max(1) {
            return false;
        }
        bucket.count = bucket.count.saturating_add(1);
        assert!(
            bucket.since <= now,
            "the rate limit of {peer} starts to refill at {:?}, after the current time {now:?}",
            bucket.since
        );
        bucket.full_at = bucket.since.after(rate.every.saturating_mul(bucket.count));
        true
    }

    /// Called after [`Self::expire`].
    pub(crate) fn check_state(&self, now: Time) {
        for bucket in self.0.values() {
            assert!(
                bucket.count > 0 && now < bucket.full_at,
                "a full token bucket was not removed by {now:?}"
            );
        }
    }

    /// Drops the buckets that are full again.
    pub fn expire(&mut self, now: Time) {
        self.0.retain(|_, bucket| bucket.full_at > now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{at, peer};

    const RATE: Rate = Rate { most: 3, every: Duration::from_secs(1) };

    #[test]
    fn a_burst_is_allowed_and_then_tokens_refill() {
        let mut rate_limiter = RateLimiter::new();
        let mut take = |now| rate_limiter.take(now, peer(1), RequestKind::Ping, RATE);
        assert_eq!([at(0); 4].map(&mut take), [true, true, true, false]);
        assert!(!take(at(999)));
        assert!(take(at(1000)) && !take(at(1000)));
        // Only two intervals have passed.
        assert!(take(at(3500)) && take(at(3500)) && !take(at(3500)));
        assert_eq!([at(60_000); 4].map(take), [true, true, true, false]);
    }

    #[test]
    fn each_peer_and_kind_has_its_own_bucket() {
        let mut rate_limiter = RateLimiter::new();
        for _ in 0..3 {
            assert!(rate_limiter.take(at(0), peer(1), RequestKind::Ping, RATE));
        }
        assert!(!rate_limiter.take(at(0), peer(1), RequestKind::Ping, RATE));
        assert!(rate_limiter.take(at(0), peer(1), RequestKind::PeersWanted, RATE));
        assert!(rate_limiter.take(at(0), peer(2), RequestKind::Ping, RATE));
    }

    #[test]
    fn a_bucket_expires_exactly_when_it_is_full() {
        let mut rate_limiter = RateLimiter::new();
        for number in 0..200 {
            rate_limiter.take(at(0), peer(number), RequestKind::Ping, RATE);
            rate_limiter.take(at(0), peer(number), RequestKind::Ping, RATE);
        }
        rate_limiter.expire(at(1999));
        assert_eq!(rate_limiter.0.len(), 200);
        rate_limiter.expire(at(2000));
        assert_eq!(rate_limiter.0.len(), 0);
    }
}
