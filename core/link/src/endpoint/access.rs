//! Decides which links of a private instance get rounds and history.
//!
//! Only a proven id counts, whatever role the peer claims. An unlisted peer keeps its link, over which it exchanges
//! statements and asks to be registered.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::time::Duration;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::{PeerId, Role};

use super::{Endpoint, Entry};
use crate::connection::admit::ConnectionId;
use crate::connection::credential::Credential;
use crate::connection::frame::{Frame, Stage};
use crate::connection::transport::Connection;
use crate::endpoint::driver::Driver;
use crate::host::{Conn, Host};

/// How long a reader's credential may take to follow its hello, before it is told that it is not listed.
const CREDENTIAL_WAIT: Duration = Duration::from_secs(1);

/// What one connection may get.
#[derive(Debug, Default)]
pub(super) struct Access {
    /// The key of the peer's credential.
    key: Option<PeerId>,
    has_sent_credential: bool,
    is_served: bool,
    /// Whether the peer was told that it is not listed, since it was last served.
    is_told: bool,
}

impl Access {
    pub(super) const fn is_served(&self) -> bool {
        self.is_served
    }
}

impl<H: Host> Endpoint<H> {
    /// Whether this node withholds rounds from unlisted peers.
    fn checks_access(&self) -> bool {
        self.own.role != Role::Client
            && self.config.is_private()
            && self.host.checks().enforce(Check::ListedOnly)
    }

    /// Proves a reader's key on a new connection.
    pub(super) fn show_credential(&self, id: ConnectionId, exporter: &[u8; 32]) {
        if let Some(secret) = &self.config.reader_key {
            let credential = Credential::sign(&Identity::from_secret(secret), exporter, &self.own.peer);
            self.links.send(id, &Frame::Credential(Box::new(credential)));
        }
    }

    /// Verifies the first credential of a connection.
    pub(super) fn credential_received(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        credential: &Credential,
    ) {
        let Some(entry) = self.links.get_mut(id) else { return };
        let peer = entry.peer;
        if entry.access.has_sent_credential {
            return self.rejected("credential", "too-often", peer);
        }
        entry.access.has_sent_credential = true;
        entry.access.key = credential.proven_key(&entry.connection.exporter(), &peer);

        if entry.access.key.is_none() {
            self.rejected("credential", "malformed", peer);
        } else if let Some(entry) = self.links.get(id).filter(|entry| entry.stage() == Stage::Linked)
            && self.checks_access()
        {
            let is_listed = self.is_listed(entry, &LazyCell::new(|| self.listed_nodes(driver)));
            self.set_access(driver, id, is_listed);
        }
    }

    /// Decides for a connection that has just become a link.
    pub(super) fn decide_access(&mut self, driver: &dyn Driver<H>, id: ConnectionId) {
        let Some(entry) = self.links.get(id) else { return };
        let is_served =
            !self.checks_access() || self.is_listed(entry, &LazyCell::new(|| self.listed_nodes(driver)));
        if let Some(entry) = self.links.get_mut(id) {
            entry.access.is_served = is_served;
        }
    }

    /// Decides again for every link, after a list may have changed.
    pub(super) fn review_access(&mut self, driver: &mut dyn Driver<H>) {
        if !self.checks_access() {
            return;
        }
        let nodes = LazyCell::new(|| self.listed_nodes(driver));
        let decisions = self.links.linked_entries().map(|link| (link.id, self.is_listed(link.entry, &nodes)));
        for (id, is_listed) in Vec::from_iter(decisions) {
            self.set_access(driver, id, is_listed);
        }
    }

    /// Begins or ends serving a link.
    fn set_access(&mut self, driver: &dyn Driver<H>, id: ConnectionId, is_listed: bool) {
        let Some(entry) = self.links.get_mut(id) else { return };
        let peer = entry.peer;
        let is_newly_served = is_listed && !entry.access.is_served;
        let is_due =
            entry.role() == Some(Role::Client) && self.host.now().since(entry.opened) >= CREDENTIAL_WAIT;
        let was_told = entry.access.is_told;
        entry.access.is_served = is_listed;
        entry.access.is_told = !is_listed && is_due;

        if entry.access.is_told && !was_told {
            self.links.send(id, &Frame::Unlisted);
        } else if is_newly_served {
            driver.served(self, peer);
        }
    }

    fn is_listed(
        &self,
        entry: &Entry<Conn<H>>,
        nodes: &LazyCell<BTreeSet<PeerId>, impl FnOnce() -> BTreeSet<PeerId>>,
    ) -> bool {
        let config = &self.config;
        let is_listed = |id: &PeerId| {
            config.allowed_clients.as_ref().is_some_and(|counted| counted.contains(id))
                || config.pending_clients.contains(id)
                || config.allowed_readers.contains(id)
                || nodes.contains(id)
        };
        // A server links with another server only if its own list or its gate admits that one.
        is_listed(&entry.peer)
            || entry.access.key.as_ref().is_some_and(is_listed)
            || entry.role().is_some_and(|role| self.is_proven(role))
    }

    /// The servers and aggregators that this node serves. A peer that only gossip, a bootstrap list or a statement names
    /// is not among them: it may have been removed, and one operator signs a statement alone.
    fn listed_nodes(&self, driver: &dyn Driver<H>) -> BTreeSet<PeerId> {
        let mut nodes = driver.listed_nodes(self);
        nodes.insert(self.own.peer);
        nodes
    }
}
