//! Which relay a client dials and keeps, and when it falls back to the aggregator.
//!
//! Nothing here depends on whether the client has a message.

use std::time::Duration;

use zipnet_core::digest::{Context, Fields};
use zipnet_core::id::PeerId;
use zipnet_core::time::Time;

use crate::config::PeerAddress;

/// Without a usable relay, the client dials one more of them after each such interval.
const NEXT_RELAY: Duration = Duration::from_secs(1);
/// After this long without one, it also dials the aggregator.
const FALLBACK: Duration = Duration::from_secs(3);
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

/// The state of a client that has relays. They are named by their rank in its order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// This is the best usable relay.
    Relay(usize),
    /// No relay has been usable since then.
    Searching(Time),
}

impl Route {
    /// Takes the rank of the best usable relay.
    pub(super) const fn update(&mut self, now: Time, best: Option<usize>) {
        match (best, *self) {
            (Some(rank), _) => *self = Self::Relay(rank),
            (None, Self::Relay(_)) => *self = Self::Searching(now),
            (None, Self::Searching(_)) => {}
        }
    }

    /// How many of the most preferred relays to dial. Better ones are always tried, so that a relay regains its clients
    /// after a restart.
    pub(super) fn relays_to_dial(self, now: Time) -> usize {
        let last = match self {
            Self::Relay(rank) => Ok(rank),
            Self::Searching(since) => usize::try_from(now.since(since).as_millis() / NEXT_RELAY.as_millis()),
        };
        last.unwrap_or(usize::MAX).saturating_add(1)
    }

    /// Whether the client needs the aggregator itself.
    pub(super) fn falls_back(self, now: Time) -> bool {
        matches!(self, Self::Searching(since) if now.since(since) >= FALLBACK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{at, peer};

    #[test]
    fn a_client_tries_one_relay_after_another_and_then_the_aggregator() {
        let mut route = Route::Relay(1);
        assert_eq!((route.relays_to_dial(at(0)), route.falls_back(at(60_000))), (2, false));
        let searching = [0, 999, 1_000, 2_500, 3_000].map(|millis| {
            route.update(at(millis), None);
            (route.relays_to_dial(at(millis)), route.falls_back(at(millis)))
        });
        assert_eq!(searching, [(1, false), (1, false), (2, false), (3, false), (4, true)]);
        route.update(at(4_000), Some(0));
        assert_eq!((route.relays_to_dial(at(4_000)), route.falls_back(at(4_000))), (1, false));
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
