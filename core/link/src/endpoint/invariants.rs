//! The invariants of connections, peers and statements after housekeeping. Only the simulator checks them.

use zipnet_core::checks::{Check, Checks as _};
use zipnet_core::types::id::Role;
use zipnet_core::types::time::Time;

use super::peers::SAVE_INTERVAL;
use super::{Driver, Endpoint, HOUSEKEEPING, REFUSAL_SHOWN};
use crate::config::descriptor::address_hints;
use crate::connection::admit::admission::REFUSAL_GRACE;
use crate::connection::frame::Stage;
use crate::connection::limits::ConnectionClass;
use crate::connection::transport::Connection as _;
use crate::host::Host;

impl<H: Host> Endpoint<H> {
    pub(super) fn check_state_of_connections(&self, driver: &dyn Driver<H>, now: Time) {
        self.links.check_state(now);
        self.rate_limiter.check_state(now);
        if self.host.checks().enforce(Check::UniqueIdentity) {
            let admitted = self.links.iter().filter(|(_, entry)| entry.admitted().is_some());
            self.duplicates.check_state(
                now,
                admitted.map(|(id, entry)| (entry.peer, id, entry.stage() == Stage::Waiting)),
            );
            let linked = self.links.iter().filter(|(_, entry)| entry.stage() == Stage::Linked);
            assert_eq!(
                linked.count(),
                self.links.linked_entries().count(),
                "the number of finished handshakes differs from the number of links"
            );
        }
        let inbound = self.links.iter().filter(|(_, entry)| entry.connection.dialled().is_none());
        self.links.limits.check_state(inbound.map(|(id, entry)| {
            let class = entry.hello().map(|hello| match hello.role {
                _ if self.members.contains(&entry.peer) => ConnectionClass::Member,
                Role::Server if self.own.role == Role::Server => ConnectionClass::Newcomer,
                _ if driver.is_registered(&entry.peer) => ConnectionClass::Client,
                _ => ConnectionClass::Stranger,
            });
            (id, entry.peer, class)
        }));
        if self.housekeeping_at > now.after(HOUSEKEEPING) {
            assert!(
                self.address().is_none() && self.pending_exit.is_none(),
                "housekeeping is paused although the node listens or is about to exit"
            );
            assert!(
                self.housekeeping_at <= self.announce_at,
                "housekeeping is paused until {:?}, after the announcement at {:?}",
                self.housekeeping_at,
                self.announce_at
            );
        }
    }

    pub(super) fn check_state_of_refusals(&self, now: Time) {
        let is_refused = self.admission.verdict().is_some();
        assert!(
            !is_refused || self.links.peers(Role::Server).next().is_none(),
            "the node counts as refused although it is linked with a server"
        );
        match &self.pending_exit {
            Some((due, _)) => {
                assert!(
                    now < *due && *due <= now.after(REFUSAL_GRACE),
                    "the exit after a refusal is scheduled for {due:?}, out of range at {now:?}"
                )
            }
            None => assert!(!is_refused, "the committee has refused the node, but no exit is scheduled"),
        }
        let has_announced = self.announce_at == now.after(self.config.announce_interval);
        for (peer, (.., at)) in &self.refusals {
            assert!(
                !has_announced || now.since(*at) < REFUSAL_SHOWN,
                "the refusal by {peer} is shown for longer than {REFUSAL_SHOWN:?}"
            );
            assert!(
                self.links.link(peer).is_none_or(|link| link.opened <= *at),
                "the refusal by {peer} is still shown after a later link"
            );
        }
        let has_mismatch = self.links.iter().any(|(_, entry)| entry.other_params.is_some());
        assert!(
            !has_mismatch || !self.other_params.is_empty(),
            "a peer has different round parameters, but there is no warning"
        );
        assert!(
            !self.other_params.contains_key(&self.own.params),
            "there is a warning about round parameters that equal the node's own"
        );
    }

    pub(super) fn check_state_of_peers(&self, driver: &dyn Driver<H>, now: Time) {
        let named = self.config.bootstrap.iter().chain(&self.uplinks).map(|named| named.peer);
        for peer in named.chain(self.pins.iter().copied()).chain(self.stated_servers()) {
            assert!(
                peer == self.own.peer || self.members.contains(&peer),
                "no connection is reserved for configured peer {peer}"
            );
        }
        for peer in self.links.peers(Role::Client).filter(|peer| !self.members.contains(peer)) {
            assert!(
                !driver.vouches(self, &peer, Role::Client),
                "client {peer} is trusted to introduce peers"
            );
        }
        assert!(
            self.announce_at > now,
            "the announcement due at {:?} is overdue at {now:?}",
            self.announce_at
        );
        let has_announced = self.announce_at == now.after(self.config.announce_interval);
        self.book.check_state(now, &self.members, driver.accepts_hearsay());
        if has_announced {
            self.book.check_state_after_expiry(now);
        }
        let own = self.book.get(&self.own.peer);
        assert_eq!(
            own.is_some(),
            self.listener.is_some(),
            "the node listens without an own address entry, or the reverse"
        );
        let (Some(listener), Some(own)) = (&self.listener, own) else { return };
        assert_eq!(
            own.address.is_none(),
            own.sequence % 2 == 1,
            "the parity of sequence {} does not match whether the own address is withdrawn",
            own.sequence
        );
        assert!(
            self.stopping || own.address.as_ref() == Some(&listener.address),
            "the node's address {} is not announced",
            listener.address
        );
        assert!(
            listener.contacts.iter().all(|peer| self.links.is_linked(peer)),
            "an unlinked peer is a gossip contact"
        );
        for (peer, hello) in self.links.listeners().filter(|(peer, _)| !listener.contacts.contains(peer)) {
            assert!(!driver.vouches(self, peer, hello.role), "trusted peer {peer} is not a gossip contact");
        }
        listener.gossip.check_state(now, &self.members, &listener.contacts);
    }

    pub(super) fn check_state_of_addresses(&self, now: Time) {
        let remembered = &self.remembered;
        for (address, dial) in &self.dials {
            let mut known = self.places().chain(remembered.last_addresses());
            dial.check_state(now, self.stopping || known.any(|(_, place)| place == address));
        }
        assert!(
            !remembered.known.contains_key(&self.own.peer),
            "the node's own address is among the saved peer addresses"
        );
        assert!(
            remembered.file.is_under_way() || now < remembered.check_at,
            "saving the peer addresses, due at {:?}, is overdue at {now:?}",
            remembered.check_at
        );
        if remembered.check_at == now.after(self.config.announce_interval.min(SAVE_INTERVAL)) {
            let others = self.book.iter().filter(|entry| entry.peer != self.own.peer);
            for entry in others.filter(|entry| entry.address.is_some() && self.book.hands_on(&entry.peer)) {
                remembered.file.check_state(|saved| saved.get(&entry.peer) == entry.address.as_ref());
            }
            remembered.file.check_state(|saved| !saved.contains_key(&self.own.peer));
        }
        let is_untrusted = |peer| self.book.get(&peer).is_some() && !self.book.hands_on(&peer);
        let is_new = self.started.after(self.config.announce_interval) > now;
        for (peer, _) in remembered.last_addresses().filter(|(peer, _)| !remembered.known.contains_key(peer))
        {
            // Later, the entry may have expired and come back from an untrusted peer.
            assert!(!is_new || !is_untrusted(peer), "the unvouched address of {peer} is remembered");
        }
    }

    pub(super) fn check_state_of_statements(&self, now: Time) {
        let (Some(statements), Some(descriptor)) = (&self.statements, &self.config.descriptor) else {
            return;
        };
        statements.check_state(&descriptor.operators);
        if self.own.role == Role::Client && self.announce_at == now.after(self.config.announce_interval) {
            assert_eq!(
                self.bootstrap, self.config.bootstrap,
                "the client's bootstrap peers differ from those in its configuration"
            );
            let hints = address_hints(&statements.current);
            assert!(
                hints.iter().chain(&self.own_bootstrap).all(|first| self.bootstrap.contains(first)),
                "an address from a statement or the configuration is not dialled"
            );
            for first in address_hints(&descriptor.operators) {
                assert!(
                    hints.contains(&first) || !self.bootstrap.contains(&first),
                    "the replaced address of {} is still dialled",
                    first.peer
                );
            }
        }
    }
}
