//! Per-peer token buckets for incoming requests.
//!
//! Honest nodes stay far below the limits. Excess requests are dropped, and an honest sender retries them.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::id::PeerId;
use zipnet_core::time::Time;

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
    /// An address entry of the sender itself or of a member.
    Member,
    /// An address entry of any other peer.
    Stranger,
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
pub struct RateLimiter(BTreeMap<(PeerId, RequestKind), Spent>);

/// The tokens in use, which are refilled starting at `since`.
#[derive(Clone, Copy, Debug)]
struct Spent {
    count: u32,
    since: Time,
    /// When the bucket is full again.
    over: Time,
}

impl RateLimiter {
    /// Starts with all buckets full.
    #[must_use]
    pub const fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Takes a token. Returns `false` if none is left.
    pub fn take(&mut self, now: Time, peer: PeerId, kind: RequestKind, rate: Rate) -> bool {
        let fresh = Spent { count: 0, since: now, over: now };
        let spent = self.0.entry((peer, kind)).or_insert(fresh);
        while spent.count > 0 && spent.since.after(rate.every) <= now {
            spent.count = spent.count.saturating_sub(1);
            spent.since = spent.since.after(rate.every);
        }
        if spent.count == 0 {
            spent.since = now;
        }
        if spent.count >= rate.most.max(1) {
            return false;
        }
        spent.count = spent.count.saturating_add(1);
        assert!(spent.since <= now, "an allowance is paid back from a later moment on");
        spent.over = spent.since.after(rate.every.saturating_mul(spent.count));
        true
    }

    /// Drops the buckets that are full again.
    pub fn expire(&mut self, now: Time) {
        self.0.retain(|_, spent| spent.over > now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate { most: 3, every: Duration::from_secs(1) };

    fn peer(number: u8) -> PeerId {
        PeerId([number; 32])
    }

    fn at(millis: u64) -> Time {
        Time(millis * 1_000_000)
    }

    #[test]
    fn so_much_is_allowed_at_once_and_then_in_its_time() {
        let mut rate_limiter = RateLimiter::new();
        let mut take = |now| rate_limiter.take(now, peer(1), RequestKind::Ping, RATE);
        assert_eq!([take(at(0)), take(at(0)), take(at(0)), take(at(0))], [true, true, true, false]);
        assert!(!take(at(999)));
        assert!(take(at(1000)) && !take(at(1000)));
        // Only two intervals have passed.
        assert!(take(at(3500)) && take(at(3500)) && !take(at(3500)));
        assert_eq!(
            [take(at(60_000)), take(at(60_000)), take(at(60_000)), take(at(60_000))],
            [true, true, true, false]
        );
    }

    #[test]
    fn peers_and_deeds_are_counted_apart_and_a_new_connection_changes_nothing() {
        let mut rate_limiter = RateLimiter::new();
        for _ in 0..3 {
            assert!(rate_limiter.take(at(0), peer(1), RequestKind::Ping, RATE));
        }
        assert!(!rate_limiter.take(at(0), peer(1), RequestKind::Ping, RATE));
        assert!(rate_limiter.take(at(0), peer(1), RequestKind::PeersWanted, RATE));
        assert!(rate_limiter.take(at(0), peer(2), RequestKind::Ping, RATE));
    }

    #[test]
    fn who_has_done_nothing_for_a_while_is_forgotten_and_nobody_earlier() {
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
