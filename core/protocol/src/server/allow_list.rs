//! A server's client allow-list: which registered clients it must exclude from rounds.
//!
//! A listed peer id is not enough. Client bundles in a peer's snapshot are unverified, so a leader could register its
//! own round keys under listed ids. Each bundle is therefore verified here, once.

use alloc::borrow::Cow;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::{MaxAbsent, Server, Want};
use crate::checks::{Check, Checks};
use crate::signatures::signed::Attributed;
use crate::types::id::{PeerId, Role};
use crate::wire::message::Bundle;
use crate::wire::registry::ClientRegistry;

#[derive(Debug)]
pub(super) struct AllowList {
    clients: Arc<BTreeSet<PeerId>>,
    /// The cached reviews of the newest registry and of the open round's registry.
    reviews: Vec<Review>,
}

/// The result of checking one registry against one list.
#[derive(Clone, Debug)]
struct Review {
    list: Arc<BTreeSet<PeerId>>,
    registry: ClientRegistry,
    /// The places of the clients that are unlisted or have an invalid bundle, in ascending order.
    excluded: Vec<u32>,
}

impl AllowList {
    fn cached(&self, registry: &ClientRegistry) -> Option<&Review> {
        self.current().find(|review| review.registry == *registry)
    }

    /// The reviews that used the present list.
    fn current(&self) -> impl Iterator<Item = &Review> {
        self.reviews.iter().filter(|review| Arc::ptr_eq(&review.list, &self.clients))
    }

    pub(super) fn check_state(&self, newest: &ClientRegistry, pinned: Option<&ClientRegistry>) {
        let are_cached = [newest].into_iter().chain(pinned).all(|registry| self.cached(registry).is_some());
        assert!(are_cached, "the allow-list verdict for a registry in use is not cached");
        let is_repeated = matches!(&self.reviews[..], [one, other] if one.registry == other.registry);
        assert!(!is_repeated, "the allow-list verdict for a registry is cached twice");
    }

    /// Whether a bundle was valid, if an earlier review has verified it.
    fn verdict(&self, bundle: &Bundle) -> Option<bool> {
        self.reviews.iter().filter(|review| review.list.contains(&bundle.peer)).find_map(|review| {
            let place = review.registry.index_of(&bundle.peer)?;
            (review.registry.at(place)?.1 == bundle).then(|| review.excluded.binary_search(&place).is_err())
        })
    }
}

impl<C: Checks> Server<C> {
    /// Admits only these clients to the rounds whose headers this server has not signed yet, and derives the floor of
    /// those rounds from them. On a running server, follow it with a tick.
    pub fn allow_clients(&mut self, clients: Arc<BTreeSet<PeerId>>) {
        self.list_clients(clients, &BTreeSet::new());
    }

    /// Like [`Server::allow_clients`], but also admits `pending` clients, which neither raise the floor nor count toward
    /// it. A client in both sets counts.
    pub fn list_clients(&mut self, counted: Arc<BTreeSet<PeerId>>, pending: &BTreeSet<PeerId>) {
        self.pending_clients.listed = Arc::new(pending.difference(&counted).copied().collect());
        let clients = if pending.is_empty() { counted } else { Arc::new(pending | &counted) };
        let reviews = self.allow_list.take().map(|list| list.reviews).unwrap_or_default();
        self.allow_list = Some(AllowList { clients, reviews });
        self.retry_signature();
    }

    /// Replaces the number of counted clients that may be absent, for the same rounds as [`Server::allow_clients`].
    pub fn allow_absent(&mut self, most: MaxAbsent) {
        self.config.max_absent = Some(most);
        self.retry_signature();
    }

    /// The open round may be waiting for another list or floor.
    fn retry_signature(&mut self) {
        if let Some(promise) = self.promises.current().filter(|promise| promise.signature.is_none()) {
            self.tried.remove(&Want::SignHeader(promise.header));
        }
    }

    /// The fewest participants that a header must demand for this server to sign it: the configured floor or, if that is
    /// more, the counted clients less those that may be absent.
    #[must_use]
    pub fn participant_floor(&self) -> u32 {
        let listed = self.allow_list.as_ref().map_or(0, |list| list.clients.len());
        let counted = listed.saturating_sub(self.pending_clients.listed.len());
        let max_absent = self.config.max_absent.filter(|_| self.checks.enforce(Check::FloorFollowsList));
        let derived = max_absent.map_or(0, |most| most.floor(u32::try_from(counted).unwrap_or(u32::MAX)));
        derived.max(self.config.floors.participants)
    }

    /// How many registered clients the allow-list excludes, if that keeps this server from rounds: they exceed its
    /// quota, or too few clients remain.
    #[must_use]
    pub fn unlisted_clients(&self) -> Option<u32> {
        self.blocking_clients(|clients| self.unlisted(clients).len())
    }

    /// The places of the clients that the allow-list excludes.
    pub(super) fn unlisted(&self, registry: &ClientRegistry) -> Cow<'_, [u32]> {
        let Some(list) = &self.allow_list else { return Cow::Borrowed(&[]) };
        match list.cached(registry) {
            Some(review) => Cow::Borrowed(&review.excluded),
            None => Cow::Owned(self.review(list, registry).excluded),
        }
    }

    /// Brings the cache up to date. This takes constant time unless the list or a registry has changed.
    pub(super) fn review_clients(&mut self) {
        let Some(list) = &self.allow_list else { return };
        let newest = self.committee.clients();
        let pinned = self.committee.open().map(|open| &open.clients).filter(|pinned| *pinned != newest);
        let registries = || [newest].into_iter().chain(pinned);
        if registries().all(|registry| list.cached(registry).is_some()) {
            return;
        }
        let review = |registry| list.cached(registry).cloned().unwrap_or_else(|| self.review(list, registry));
        let reviews = registries().map(review).collect();
        self.allow_list = Some(AllowList { clients: Arc::clone(&list.clients), reviews });
    }

    fn review(&self, list: &AllowList, registry: &ClientRegistry) -> Review {
        let is_valid = |bundle: &Bundle| {
            (bundle.role, bundle.instance) == (Role::Client, self.config.committee.instance)
                && bundle.verified(&self.checks).is_ok()
        };
        let is_admitted = |bundle: &Bundle| {
            list.clients.contains(&bundle.peer) && list.verdict(bundle).unwrap_or_else(|| is_valid(bundle))
        };
        // A bundle stays admitted until it or the list changes.
        let empty = ClientRegistry::new();
        let (earlier, places) =
            list.current().next().map_or((&empty, &[][..]), |it| (&it.registry, &it.excluded));
        let doubted = places.iter().filter_map(|place| registry.get(earlier.at(*place)?.0));
        let unknown = registry.changes_since(earlier).registered.into_iter().chain(doubted);
        let excluded =
            unknown.filter(|bundle| !is_admitted(bundle)).filter_map(|it| registry.index_of(&it.peer));
        let excluded = Vec::from_iter(BTreeSet::from_iter(excluded));
        Review { list: Arc::clone(&list.clients), registry: registry.clone(), excluded }
    }
}
