//! Which relay a client dials and keeps, and when it falls back to the aggregator.
//!
//! No decision depends on whether the client has a message, so routing does not reveal authors.

use std::time::Duration;

use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;

use crate::config::PeerAddress;

/// Without a usable relay, the client dials one more of them after each such interval.
const NEXT_RELAY: Duration = Duration::from_secs(1);
/// After this long without a usable relay, the client also dials the aggregator.
const FALLBACK: Duration = Duration::from_secs(3);
/// How long finding and dialing the aggregator may take before the status calls it unreachable.
const FALLBACK_PATIENCE: Duration = Duration::from_secs(10);
/// A relay whose link is lost twice within this time is avoided for as long again.
const AVOIDANCE: Duration = Duration::from_secs(60);
/// No relay counts as usable after this long without a header, or longer if rounds are rarer.
pub(super) const SILENCE: Duration = Duration::from_secs(30);

/// Orders relays by a hash of both ids, which spreads the clients evenly whatever order their settings have.
pub(super) fn by_preference(relays: &[PeerAddress], client: &PeerId) -> Vec<PeerAddress> {
    let mut relays = relays.to_vec();
    relays.sort_by_cached_key(|relay| {
        Fields::new(Context::RelayOrder).bytes(&client.0).bytes(&relay.peer.0).digest()
    });
    relays
}

/// The state of a client that has relays. Relays are identified by their rank in its order of preference.
///
/// A relay that keeps failing would take the client back after each restart, and lose its envelope at the next failure.
/// The client therefore avoids it for a while, unless it has no other path.
#[derive(Debug)]
pub(super) struct Routing {
    route: Route,
    /// The relay of the route, or else an avoided one if the client has no other path.
    in_use: Option<usize>,
    /// Whether the client has a path that is not an avoided relay.
    has_choice: bool,
    /// Indexed by rank.
    failures: Vec<Failures>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    /// The rank of the best relay that is usable and not avoided.
    Relay(usize),
    /// There has been no such relay since this time.
    Searching(Time),
}

/// What a relay can do for the client now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    Unlinked,
    /// It is linked, but has no delegation or delivers no headers.
    Unusable,
    Usable,
}

/// The consequences of losing the link to a relay while it was in use.
#[derive(Clone, Copy, Debug, Default)]
struct Failures {
    /// Another loss before this time makes the client avoid the relay.
    watched_until: Time,
    avoided_until: Time,
}

impl Routing {
    pub(super) fn new(now: Time, relays: usize) -> Self {
        let failures = vec![Failures::default(); relays];
        Self { route: Route::Searching(now), in_use: None, has_choice: false, failures }
    }

    /// Chooses the route from the state of each relay. `is_direct` says that the aggregator in use is linked.
    pub(super) fn update(&mut self, now: Time, relays: &[Reach], is_direct: bool) {
        let lost = self.in_use.filter(|rank| relays.get(*rank) == Some(&Reach::Unlinked));
        if let Some(failures) = lost.and_then(|rank| self.failures.get_mut(rank)) {
            failures.add(now);
        }
        let usable = || (0..relays.len()).filter(|rank| relays.get(*rank) == Some(&Reach::Usable));
        let best = usable().find(|rank| !self.keeps_failing(now, *rank));
        self.route = match (best, self.route) {
            (Some(rank), _) => Route::Relay(rank),
            (None, Route::Relay(_)) => Route::Searching(now),
            (None, searching @ Route::Searching(_)) => searching,
        };
        self.has_choice = best.is_some() || is_direct;
        self.in_use = if self.has_choice { best } else { usable().next() };
    }

    /// Keeps the next update from counting a lost link against the relay in use.
    pub(super) const fn excuse_loss(&mut self) {
        self.in_use = None;
    }

    /// The relay that the client's envelopes take.
    pub(super) const fn in_use(&self) -> Option<usize> {
        self.in_use
    }

    /// How many of the most preferred relays to dial. Better ones are tried too, so that a relay regains its clients
    /// after a restart.
    pub(super) fn relays_to_dial(&self, now: Time) -> usize {
        let last = match self.route {
            Route::Relay(rank) => Ok(rank),
            Route::Searching(since) => usize::try_from(now.since(since).as_millis() / NEXT_RELAY.as_millis()),
        };
        last.unwrap_or(usize::MAX).saturating_add(1)
    }

    /// Whether the client neither dials this relay nor keeps a link to it.
    pub(super) fn avoids(&self, now: Time, rank: usize) -> bool {
        self.has_choice && self.keeps_failing(now, rank)
    }

    /// Whether the client needs its link to the relay of this rank, or to a peer that is not one of its relays.
    pub(super) fn keeps(&self, now: Time, rank: Option<usize>) -> bool {
        let is_needed = match self.route {
            Route::Relay(best) => rank.is_some_and(|rank| rank <= best),
            Route::Searching(_) => true,
        };
        is_needed && !rank.is_some_and(|rank| self.avoids(now, rank))
    }

    /// Whether the client needs the aggregator itself.
    pub(super) fn falls_back(&self, now: Time) -> bool {
        self.has_searched_for(now, FALLBACK)
    }

    /// Whether the client has dialed the aggregator for long enough to have reached it.
    pub(super) fn has_tried_aggregator(&self, now: Time) -> bool {
        self.has_searched_for(now, FALLBACK.saturating_add(FALLBACK_PATIENCE))
    }

    /// Asserts that the route and the relay in use agree, after an update at `now`.
    pub(super) fn check_state(&self, now: Time) {
        if let Route::Relay(rank) = self.route {
            assert!(
                self.in_use == Some(rank) && self.has_choice,
                "the route names relay {rank}, which is not in use"
            );
            assert!(!self.keeps(now, None), "the client keeps direct links while it uses relay {rank}");
            assert!(
                !self.keeps(now, rank.checked_add(1)),
                "the client keeps a less preferred relay while it uses relay {rank}"
            );
        }
        if let Some(rank) = self.in_use {
            assert!(
                self.keeps(now, Some(rank)),
                "the link to relay {rank} would be closed while it is in use"
            );
            assert!(
                !self.has_choice || !self.keeps_failing(now, rank),
                "failing relay {rank} is used although there is an alternative"
            );
        }
        for (rank, failures) in self.failures.iter().enumerate() {
            let is_avoided = self.has_choice && now < failures.avoided_until;
            assert!(
                !is_avoided || !self.keeps(now, Some(rank)),
                "the client keeps its link to relay {rank}, which it avoids"
            );
            assert!(
                failures.avoided_until <= failures.watched_until,
                "relay {rank} is avoided for longer than its failures are tracked"
            );
        }
    }

    fn has_searched_for(&self, now: Time, time: Duration) -> bool {
        matches!(self.route, Route::Searching(since) if now.since(since) >= time)
    }

    fn keeps_failing(&self, now: Time, rank: usize) -> bool {
        self.failures.get(rank).is_some_and(|failures| now < failures.avoided_until)
    }
}

impl Failures {
    fn add(&mut self, now: Time) {
        if now < self.watched_until {
            self.avoided_until = now.after(AVOIDANCE);
        }
        self.watched_until = now.max(self.avoided_until).after(AVOIDANCE);
    }
}

#[cfg(test)]
mod tests {
    use super::Reach::{Unlinked, Unusable, Usable};
    use super::*;
    use crate::sample::{at, peer};

    /// A client whose first relay has failed at 1 s and at 3 s. Its other relays are down.
    fn after_two_failures(relays: usize) -> Routing {
        let mut routing = Routing::new(at(0), relays);
        for (millis, first) in [(0, Usable), (1_000, Unlinked), (2_000, Usable), (3_000, Unlinked)] {
            routing.update(at(millis), &[first, Unlinked][..relays], false);
        }
        routing
    }

    #[test]
    fn a_client_tries_one_relay_after_another_and_then_the_aggregator() {
        let mut routing = Routing::new(at(0), 2);
        routing.update(at(0), &[Unlinked, Usable], false);
        assert_eq!((routing.relays_to_dial(at(0)), routing.falls_back(at(60_000))), (2, false));
        let searching = [0, 999, 1_000, 2_500, 3_000].map(|millis| {
            routing.update(at(millis), &[Unlinked, Unlinked], false);
            (routing.relays_to_dial(at(millis)), routing.falls_back(at(millis)))
        });
        assert_eq!(searching, [(1, false), (1, false), (2, false), (3, false), (4, true)]);
        assert!(!routing.has_tried_aggregator(at(12_999)) && routing.has_tried_aggregator(at(13_000)));
        routing.update(at(4_000), &[Usable, Unlinked], true);
        assert_eq!((routing.relays_to_dial(at(4_000)), routing.falls_back(at(4_000))), (1, false));
        assert_eq!([Some(0), Some(1), None].map(|rank| routing.keeps(at(4_000), rank)), [true, false, false]);
    }

    #[test]
    fn a_relay_that_keeps_failing_is_used_only_without_another_path() {
        let mut routing = after_two_failures(1);
        routing.update(at(6_000), &[Usable], false);
        assert_eq!(routing.in_use(), Some(0));
        assert!(routing.falls_back(at(6_000)) && routing.keeps(at(6_000), Some(0)));
        routing.update(at(7_000), &[Usable], true);
        assert_eq!(routing.in_use(), None);
        assert!(routing.keeps(at(7_000), None) && !routing.keeps(at(7_000), Some(0)));

        let mut routing = after_two_failures(2);
        routing.update(at(6_000), &[Usable, Usable], false);
        assert_eq!(routing.in_use(), Some(1));
        assert!(routing.avoids(at(6_000), 0) && !routing.falls_back(at(6_000)));
    }

    #[test]
    fn an_avoided_relay_gets_one_more_chance() {
        let mut routing = after_two_failures(1);
        routing.update(at(7_000), &[Unlinked], true);
        assert!(routing.avoids(at(62_999), 0) && !routing.avoids(at(63_000), 0));
        routing.update(at(64_000), &[Usable], true);
        assert_eq!(routing.in_use(), Some(0));
        routing.update(at(70_000), &[Unlinked], true);
        assert!(routing.avoids(at(70_000), 0));
    }

    #[test]
    fn rare_failures_and_pauses_between_headers_do_not_count() {
        for (gap, failure) in [(60_000, Unlinked), (2_000, Unusable)] {
            let mut routing = Routing::new(at(0), 1);
            for (millis, reach) in [(0, Usable), (1, failure), (gap, Usable), (gap + 1, failure)] {
                routing.update(at(millis), &[reach], true);
            }
            assert!(!routing.avoids(at(gap + 1), 0), "{failure:?}");
        }
    }

    #[test]
    fn clients_spread_over_relays_whatever_the_order_of_the_setting() {
        let relays = [1, 2, 3, 4].map(|number| PeerAddress { peer: peer(number), address: None });
        let reversed = Vec::from_iter(relays.iter().rev().cloned());
        let mut clients = [0; 4];
        for client in (0..=255).map(peer) {
            let order = by_preference(&relays, &client);
            assert_eq!(order, by_preference(&reversed, &client));
            clients[relays.iter().position(|relay| *relay == order[0]).unwrap()] += 1;
        }
        assert!(clients.iter().all(|count| (40..=88).contains(count)), "{clients:?}");
    }
}
