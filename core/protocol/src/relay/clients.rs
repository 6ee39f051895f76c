//! The clients that a relay reports to its aggregators: those that have asked for a relay and sent a valid bundle.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{Relay, accepted};
use crate::checks::Checks;
use crate::machine::Outbox;
use crate::signatures::delegation::Delegation;
use crate::signatures::signed::Attributed;
use crate::types::id::{PeerId, Role};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Bundle, Message};
use crate::wire::relay::{CLIENTS_PER_MESSAGE, RelayMessage};

/// A linked client or reader.
#[derive(Debug, Default)]
pub(super) struct Client {
    /// It has asked for a relay, so it understands delegations.
    pub(super) is_subscribed: bool,
    /// The last bundle that it sent. The aggregator decides whether that is the newest.
    bundle: Option<Bundle>,
    /// When that bundle was last passed on.
    reported_at: Option<Time>,
    /// When it was last sent records on request.
    pub(super) served: Option<Time>,
}

impl Client {
    /// Its bundle, if the aggregators are told of it.
    pub(super) fn reported(&self) -> Option<&Bundle> {
        self.bundle.as_ref().filter(|_| self.is_subscribed)
    }

    pub(super) fn is_reported(&self) -> bool {
        self.reported().is_some()
    }
}

impl<C: Checks> Relay<C> {
    /// Replaces the allow-list: only these clients are reported. The aggregator applies its own list as well. On a
    /// running relay, follow the call with a tick.
    pub fn allow_clients(&mut self, clients: Arc<BTreeSet<PeerId>>) {
        (self.allowed, self.is_list_new) = (Some(clients), true);
    }

    /// How many clients it reports to the aggregators.
    #[must_use]
    pub fn clients(&self) -> usize {
        self.clients.values().filter(|client| client.is_reported()).count()
    }

    fn allows(&self, client: &PeerId) -> bool {
        self.allowed.as_ref().is_none_or(|allowed| allowed.contains(client))
    }

    /// Withdraws the clients that a new allow-list omits.
    pub(super) fn review_allow_list(&mut self, out: &mut Outbox) {
        if core::mem::take(&mut self.is_list_new) {
            let known = self.clients.iter().filter(|(_, client)| client.bundle.is_some());
            let unlisted = Vec::from_iter(known.map(|(peer, _)| *peer).filter(|peer| !self.allows(peer)));
            for peer in &unlisted {
                self.clients.entry(*peer).and_modify(|client| client.bundle = None);
            }
            out.send_all(&unlisted, &Message::BundleRefused { reason: Refused::Barred, last: None });
            self.report_clients(&[], &unlisted, out);
        }
    }

    /// A client asks for a relay. The request may arrive before or after its bundle.
    pub(super) fn subscribe(&mut self, peer: PeerId, out: &mut Outbox) {
        let Some(client) = self.clients.get_mut(&peer).filter(|client| !client.is_subscribed) else { return };
        client.is_subscribed = true;
        if let Some(delegation) = self.delegation {
            out.relay([&peer], &RelayMessage::Delegation(delegation));
        }
        self.introduce(peer, out);
    }

    /// The delegation that this client was sent, if any.
    #[must_use]
    pub fn delegation_for(&self, peer: &PeerId) -> Option<Delegation> {
        if self.clients.get(peer)?.is_subscribed { self.delegation } else { None }
    }

    pub(super) fn bundle(&mut self, peer: PeerId, bundle: Bundle, out: &mut Outbox) -> Result<(), Refused> {
        if !self.allows(&peer) {
            out.send(peer, &Message::BundleRefused { reason: Refused::Barred, last: None });
            return Ok(());
        }
        let client =
            self.clients.get_mut(&peer).expect("a client's bundle is handled, but the client is unknown");
        if client.bundle.as_ref() != Some(&bundle) {
            if bundle.peer != peer || bundle.role != Role::Client {
                return Err(Refused::WrongRole);
            }
            if bundle.instance != self.config.instance {
                return Err(Refused::WrongInstance);
            }
            bundle.verified(&self.checks)?;
            (client.bundle, client.reported_at) = (Some(bundle), None);
        }
        self.introduce(peer, out);
        Ok(())
    }

    /// Passes a client's bundle on and shows it the live header, at most once per resend interval.
    fn introduce(&mut self, peer: PeerId, out: &mut Outbox) {
        let (now, resend) = (self.now, self.config.resend);
        if let Some(client) = self.clients.get_mut(&peer)
            && client.reported_at.is_none_or(|at| at.after(resend) <= now)
            && let Some(bundle) = client.reported().cloned()
        {
            client.reported_at = Some(now);
            self.report_clients(&[bundle], &[], out);
            self.current.iter().for_each(|current| current.show(peer, out));
        }
    }

    /// Standbys are told as well, so that they can assign the first round after a failover.
    pub(super) fn report_clients(&self, joined: &[Bundle], left: &[PeerId], out: &mut Outbox) {
        accepted(&self.uplinks).for_each(|aggregator| report(aggregator, joined, left, out));
    }

    pub(super) fn report_all_clients(&self, aggregator: PeerId, out: &mut Outbox) {
        let joined = Vec::from_iter(self.clients.values().filter_map(Client::reported).cloned());
        report(&aggregator, &joined, &[], out);
    }

    pub(super) fn check_state_of_clients(&self) {
        assert!(!self.is_list_new, "a new allow-list is not applied");
        for (peer, client) in self.clients.iter().filter(|(_, client)| client.bundle.is_some()) {
            assert!(self.allows(peer), "the bundle of unlisted client {peer} is kept");
            assert_eq!(
                client.reported_at.is_some(),
                client.is_subscribed,
                "client {peer} is subscribed without a report time, or the reverse"
            );
        }
    }
}

fn report(aggregator: &PeerId, joined: &[Bundle], left: &[PeerId], out: &mut Outbox) {
    for left in left.chunks(CLIENTS_PER_MESSAGE) {
        out.relay([aggregator], &RelayMessage::Clients { joined: Vec::new(), left: left.to_vec() });
    }
    for joined in joined.chunks(CLIENTS_PER_MESSAGE) {
        out.relay([aggregator], &RelayMessage::Clients { joined: joined.to_vec(), left: Vec::new() });
    }
}
