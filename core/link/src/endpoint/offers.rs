//! Exchanges [offers](crate::connection::offer) with the servers and aggregators that this node lists.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zipnet_core::checks::{Check, Checks as _};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

use super::Endpoint;
use super::driver::Driver;
use crate::connection::admit::ConnectionId;
use crate::connection::frame::Frame;
use crate::connection::offer::{Offer, OfferView, PeerOffer};
use crate::connection::rate_limit::Rate;
use crate::host::Host;

/// The limit for a peer's offers.
pub(super) const OFFERS: Rate = Rate { most: 8, every: Duration::from_millis(500) };
/// The shortest time between two offers on one link.
const SEND_INTERVAL: Duration = Duration::from_secs(1);
/// An unchanged offer is repeated this often, because the peer may have dropped it.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);

/// This node's offer, and those of its peers.
#[derive(Debug, Default)]
pub(super) struct Offers {
    own: Option<Offer>,
    /// Rises whenever `own` changes.
    edition: u64,
    listed: BTreeMap<PeerId, Role>,
    /// On an aggregator: the servers that a statement has dropped last. A replaced server offers its own removal after
    /// that statement. They are forgotten when this node's operator applies a change.
    replaced: BTreeSet<PeerId>,
    received: BTreeMap<PeerId, Offer>,
}

/// The exchange on one link.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LinkOffers {
    sent: Option<Sent>,
    /// Whether this node has taken an offer from it.
    has_received: bool,
    /// Whether the peer may have dropped what was sent, because it did not list this node then.
    owes_answer: bool,
}

#[derive(Clone, Copy, Debug)]
struct Sent {
    edition: u64,
    at: Time,
}

impl Offers {
    pub(super) fn set_own(&mut self, offer: Option<Offer>) {
        let offer = offer.map(|it| Offer::new(it.revision, it.description.as_deref().unwrap_or_default()));
        if offer != self.own {
            self.own = offer;
            self.edition += 1;
            self.replaced.clear();
        }
    }

    fn set_listed(&mut self, listed: BTreeMap<PeerId, Role>, own_role: Role) {
        let dropped =
            BTreeSet::from_iter(self.listed.keys().copied().filter(|peer| !listed.contains_key(peer)));
        if own_role == Role::Aggregator && !dropped.is_empty() {
            self.replaced = dropped;
        }

        self.replaced.retain(|peer| !listed.contains_key(peer));
        self.received.retain(|peer, _| listed.contains_key(peer) || self.replaced.contains(peer));
        self.listed = listed;
    }

    fn accepts(&self, peer: &PeerId, role: Role) -> bool {
        self.listed.get(peer) == Some(&role) || role == Role::Server && self.replaced.contains(peer)
    }

    fn is_due(&self, link: LinkOffers, now: Time) -> bool {
        let Some(sent) = link.sent else { return self.own.is_some() };
        let age = now.since(sent.at);
        if sent.edition != self.edition || link.owes_answer {
            age >= SEND_INTERVAL
        } else {
            age >= REPEAT_INTERVAL && self.own.is_some()
        }
    }

    /// Only a server's operator can be verified, so an aggregator sends no description, and gets no names.
    fn frame(&self, own_role: Role, peer_role: Role) -> Frame {
        Frame::Offer(self.own.as_ref().map(|offer| match (own_role, peer_role) {
            (Role::Server, Role::Server) => offer.clone(),
            (Role::Server, _) => offer.without_names(),
            _ => Offer { description: None, ..*offer },
        }))
    }
}

impl<H: Host> Endpoint<H> {
    /// Follows this node's lists, and sends its offer where that is due.
    pub(super) fn review_offers(&mut self, driver: &dyn Driver<H>, now: Time) {
        if self.offers.edition == 0 && self.offers.received.is_empty() {
            return;
        }
        self.offers.set_listed(driver.offer_peers(self), self.own.role);

        let is_limited = self.host.checks().enforce(Check::OffersListed);
        let listeners = Vec::from_iter(self.links.listeners().map(|(peer, hello)| (*peer, hello.role)));
        for (peer, role) in listeners {
            let Some(entry) = self.links.link_mut(&peer) else { continue };
            if is_limited && self.offers.listed.get(&peer) != Some(&role) {
                // A peer that is no longer listed would otherwise take the last offer for the current one.
                if entry.offers.sent.take().is_some() {
                    self.links.send_frame(&peer, &Frame::Offer(None));
                }
            } else if self.offers.is_due(entry.offers, now) {
                entry.offers.sent = Some(Sent { edition: self.offers.edition, at: now });
                entry.offers.owes_answer = false;
                self.links.send_frame(&peer, &self.offers.frame(self.own.role, role));
            }
        }
    }

    pub(super) fn offer_received(&mut self, driver: &dyn Driver<H>, id: ConnectionId, offer: Option<Offer>) {
        let Some((peer, Some(role))) = self.links.get(id).map(|entry| (entry.peer, entry.role())) else {
            return;
        };
        let has_description = offer.as_ref().is_some_and(|offer| offer.description.is_some());
        let may_describe = role == Role::Server || !self.host.checks().enforce(Check::OffersFromServers);
        if [role, self.own.role].contains(&Role::Client) || has_description && !may_describe {
            return self.rejected("offer", "wrong-role", peer);
        }

        // Not a rejection: the peer's operator may be ahead of this one.
        self.offers.set_listed(driver.offer_peers(self), self.own.role);
        if !self.offers.accepts(&peer, role) {
            return;
        }

        match offer {
            Some(offer) => self.offers.received.insert(peer, offer),
            None => self.offers.received.remove(&peer),
        };
        if let Some(link) = self.links.get_mut(id).map(|entry| &mut entry.offers) {
            link.owes_answer |= !link.has_received && link.sent.is_some();
            link.has_received = true;
        }
    }

    /// What this node knows of each listed peer, and of a replaced server that has made an offer.
    pub(super) fn peer_offers(&self) -> BTreeMap<PeerId, PeerOffer> {
        let offers = &self.offers;
        let replaced = offers.replaced.iter().filter(|peer| offers.received.contains_key(peer));
        let named = BTreeSet::from_iter(self.stated_servers());
        let known = |(peer, role): (&PeerId, &Role)| {
            let is_current = self.links.link(peer).is_some_and(|entry| entry.offers.has_received);
            let offer = offers.received.get(peer).cloned();
            let is_unnamed = *role == Role::Server && self.statements.is_some() && !named.contains(peer);
            (*peer, PeerOffer { role: *role, offer, is_current, is_unnamed })
        };
        offers.listed.iter().chain(replaced.map(|peer| (peer, &Role::Server))).map(known).collect()
    }

    pub(super) fn own_offer(&self) -> Option<Offer> {
        self.offers.own.clone()
    }

    /// Empty if this node has no description to compare.
    pub(super) fn offer_view(&self) -> OfferView {
        let mut view = OfferView::default();
        let Some(own) = &self.offers.own else { return view };
        for (peer, known) in self.peer_offers() {
            view.add(own.revision, peer, &known);
        }

        // Nobody waits for a replaced server.
        view.behind.retain(|peer| !self.offers.replaced.contains(peer));
        view.unknown.retain(|peer| !self.offers.replaced.contains(peer));
        view
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Digest;

    use super::*;
    use crate::connection::offer::Revision;
    use crate::sample::peer;

    fn offer() -> Offer {
        Offer::new(Revision { changes: 1, digest: Digest::default() }, "")
    }

    #[test]
    fn only_an_aggregator_still_hears_a_replaced_server() {
        let only = |number| BTreeMap::from([(peer(number), Role::Server)]);

        for (own_role, is_heard) in [(Role::Aggregator, true), (Role::Server, false)] {
            let mut offers = Offers::default();
            offers.set_listed(only(1), own_role);
            offers.received.insert(peer(1), offer());
            offers.set_listed(only(2), own_role);
            offers.received.insert(peer(2), offer());
            offers.set_listed(only(2), own_role);

            assert_eq!(offers.accepts(&peer(1), Role::Server), is_heard);
            assert_eq!([1, 2].map(|number| offers.received.contains_key(&peer(number))), [is_heard, true]);
        }
    }

    #[test]
    fn a_server_that_is_listed_again_does_not_count_as_replaced() {
        let mut offers = Offers::default();
        for numbers in [&[1, 2][..], &[2], &[1, 2]] {
            offers.set_listed(
                numbers.iter().map(|number| (peer(*number), Role::Server)).collect(),
                Role::Aggregator,
            );
        }

        assert_eq!(offers.replaced, BTreeSet::new());
    }

    #[test]
    fn an_offer_is_repeated_but_its_withdrawal_is_not() {
        let later = Time(0).after(REPEAT_INTERVAL);

        let mut offers = Offers::default();
        for (own, is_repeated) in [(Some(offer()), true), (None, false)] {
            offers.set_own(own);
            let sent = Some(Sent { edition: offers.edition, at: Time(0) });
            assert_eq!(offers.is_due(LinkOffers { sent, ..LinkOffers::default() }, later), is_repeated);
        }
    }
}
