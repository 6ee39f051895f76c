//! The aggregator's client allow-list. A server may exclude only a quota of registered clients, so unlisted ones must
//! stay out of the registry.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Aggregator;
use super::delegating::refuse_bundle;
use crate::checks::Checks;
use crate::machine::Outbox;
use crate::types::id::{Epoch, PeerId};
use crate::types::refused::Refused;
use crate::wire::registry::ClientRegistry;

#[derive(Debug, Default)]
pub(super) struct AllowList {
    /// `None`: any client may register.
    clients: Option<Arc<BTreeSet<PeerId>>>,
    /// The last registry that had no unlisted client.
    clean: Option<ClientRegistry>,
}

impl AllowList {
    pub(super) fn allows(&self, client: &PeerId) -> bool {
        self.clients.as_ref().is_none_or(|clients| clients.contains(client))
    }

    pub(super) fn listed(&self) -> impl Iterator<Item = &PeerId> {
        self.clients.iter().flat_map(|clients| clients.iter())
    }

    /// The first `most` unlisted entries of a registry, whichever aggregator registered them.
    pub(super) fn unlisted(&mut self, registry: &ClientRegistry, most: usize) -> Vec<(PeerId, Epoch)> {
        if self.clients.is_none() || self.clean.as_ref() == Some(registry) {
            return Vec::new();
        }
        let clean = self.clean.clone().unwrap_or_default();
        let unlisted =
            registry.changes_since(&clean).registered.into_iter().filter(|it| !self.allows(&it.peer));
        let unlisted: Vec<_> = unlisted.map(|bundle| (bundle.peer, bundle.epoch)).take(most).collect();
        if unlisted.is_empty() {
            self.clean = Some(registry.clone());
        }
        unlisted
    }

    pub(super) fn check_state(&self) {
        let mut clients = self.clean.iter().flat_map(ClientRegistry::iter);
        assert!(
            clients.all(|(peer, _)| self.allows(peer)),
            "a registry that counts as checked contains an unlisted client"
        );
    }
}

impl<C: Checks> Aggregator<C> {
    /// Replaces the allow-list: only these clients are registered, and all others are expired. On a running aggregator,
    /// follow the call with a tick.
    pub fn allow_clients(&mut self, clients: Arc<BTreeSet<PeerId>>) {
        self.allow_list = AllowList { clients: Some(clients), clean: None };
        self.review_clients();
    }

    /// How many linked clients ask to be registered but are not on the allow-list. It visits every client.
    #[must_use]
    pub fn unlisted_applicants(&self) -> usize {
        self.clients
            .iter()
            .filter(|(peer, client)| client.bundle.is_some() && !self.allow_list.allows(peer))
            .count()
    }

    /// Tells a linked client if it is unlisted. Clients of every release understand the reason `barred`.
    pub(super) fn notify_if_unlisted(&self, client: PeerId, out: &mut Outbox) {
        if !self.allow_list.allows(&client) && self.clients.contains_key(&client) {
            refuse_bundle(client, self.relay_of(&client), Refused::Barred, None, out);
        }
    }
}
