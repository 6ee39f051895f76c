//! The verdicts on a client's two routes. They hold for all addresses, because they concern the client's own network.

use std::time::Duration;

use zipnet_core::types::time::Time;

use crate::connection::route::Route;

/// How long a verdict against UDP makes dials try TCP first.
const UDP_AVOIDED_FOR: Duration = Duration::from_secs(60 * 60);

/// A connection that is lost sooner than this may have been cut off by a firewall.
const SHORT_LIFETIME: Duration = Duration::from_secs(2 * 60);

/// The least time between the first two changes. An aggregator can provoke them, so it doubles with each.
const BACKOFF_MIN: Duration = Duration::from_secs(30);
const BACKOFF_MAX: Duration = Duration::from_secs(10 * 60);
/// After this long without a change, the back-off starts over.
const BACKOFF_KEPT: Duration = Duration::from_secs(60 * 60);

#[derive(Debug, Default)]
pub(in crate::endpoint) struct RouteChoice {
    udp_avoided_until: Time,
    /// The last connection that was lost early. One is no sign of a firewall, because its node may have crashed.
    early_loss: Option<Loss>,
    last_change: Option<Change>,
}

#[derive(Clone, Copy, Debug)]
struct Loss {
    route: Route,
    at: Time,
}

#[derive(Clone, Copy, Debug)]
struct Change {
    at: Time,
    /// The least time until the next one.
    backoff: Duration,
}

impl RouteChoice {
    /// Whether a dial tries TCP first.
    pub(super) fn avoids_udp(&self, now: Time) -> bool {
        now < self.udp_avoided_until
    }

    pub(super) fn may_change(&self, now: Time) -> bool {
        self.last_change.is_none_or(|last| now.since(last.at) >= last.backoff)
    }

    /// The client closes its connections on a route that has `failed`.
    pub(super) fn change(&mut self, now: Time, failed: Route) {
        let backoff = match self.last_change {
            Some(last) if now.since(last.at) < BACKOFF_KEPT => {
                last.backoff.saturating_mul(2).min(BACKOFF_MAX)
            }
            Some(_) | None => BACKOFF_MIN,
        };
        self.last_change = Some(Change { at: now, backoff });
        self.decide_against(now, failed);
    }

    /// Notes a connection that has ended without a farewell. Some networks let a handshake pass, and drop what follows.
    pub(super) fn note_loss(&mut self, now: Time, route: Route, opened: Time) {
        if now.since(opened) >= SHORT_LIFETIME {
            self.early_loss = None;
            return;
        }

        match self.early_loss.filter(|earlier| earlier.route == route) {
            // Connections that were open together can have been lost to one outage.
            Some(earlier) if opened < earlier.at => {}
            Some(_) => self.decide_against(now, route),
            None => self.early_loss = Some(Loss { route, at: now }),
        }
    }

    /// Notes a connection that has worked until its peer said goodbye.
    pub(super) const fn note_farewell(&mut self) {
        self.early_loss = None;
    }

    fn decide_against(&mut self, now: Time, route: Route) {
        self.early_loss = None;
        self.udp_avoided_until = match route {
            Route::Udp => now.after(UDP_AVOIDED_FOR),
            Route::Tcp | Route::Proxy => now,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        crate::sample::at(seconds * 1_000)
    }

    /// Whether UDP is avoided after the loss of these connections, each with its first and last second.
    fn avoids_udp_after(lost: &[(Route, u64, u64)]) -> bool {
        let mut choice = RouteChoice::default();
        for (route, opened, ended) in lost {
            choice.note_loss(at(*ended), *route, at(*opened));
        }
        choice.avoids_udp(at(1_000))
    }

    #[test]
    fn a_verdict_against_udp_ends_after_an_hour_or_with_one_against_tcp() {
        let mut choice = RouteChoice::default();
        choice.change(at(10), Route::Udp);
        assert!(choice.avoids_udp(at(3_609)) && !choice.avoids_udp(at(3_610)));

        choice.change(at(50), Route::Tcp);
        assert!(!choice.avoids_udp(at(50)));
    }

    #[test]
    fn changes_become_rare_until_an_hour_is_quiet() {
        let mut choice = RouteChoice::default();
        let mut now = 0;
        for backoff in [30, 60, 120, 240, 480, 600, 600] {
            assert!(choice.may_change(at(now)));
            choice.change(at(now), Route::Udp);
            now += backoff;
            assert!(!choice.may_change(at(now - 1)));
        }

        choice.change(at(now + 3_000), Route::Udp);
        assert!(choice.may_change(at(now + 3_030)));
    }

    #[test]
    fn only_two_successive_early_losses_are_a_verdict() {
        use Route::{Tcp, Udp};

        assert!(avoids_udp_after(&[(Udp, 0, 10), (Udp, 11, 21)]));
        assert!(!avoids_udp_after(&[(Udp, 0, 10), (Udp, 1, 11)]), "they were open together");
        assert!(!avoids_udp_after(&[(Udp, 0, 10), (Udp, 11, 131), (Udp, 132, 142)]), "one has lasted");
        assert!(!avoids_udp_after(&[(Tcp, 0, 10), (Udp, 11, 21)]));
        assert!(!avoids_udp_after(&[(Udp, 0, 10), (Udp, 11, 21), (Tcp, 22, 32), (Tcp, 33, 43)]));
    }

    #[test]
    fn a_farewell_clears_an_early_loss() {
        let mut choice = RouteChoice::default();
        choice.note_loss(at(10), Route::Udp, at(0));
        choice.note_farewell();
        choice.note_loss(at(30), Route::Udp, at(20));
        assert!(!choice.avoids_udp(at(30)));
    }
}
