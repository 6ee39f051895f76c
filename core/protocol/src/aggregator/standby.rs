//! The standby mode of an aggregator that servers list while another one is in use.
//!
//! It keeps live headers, disclaimers and records, so that clients learn the outcome of the failed aggregator's last
//! round. It has no registry: servers send that when they promote it.

use alloc::collections::BTreeSet;

use super::{Absences, Aggregator, Replicas, listeners};
use crate::checks::Checks;
use crate::machine::Outbox;
use crate::types::id::{PeerId, Round};
use crate::types::refused::Refused;
use crate::wire::message::Bundle;

/// The reason in *bundle refused* that tells a listed aggregator to stand by. Servers refuse no other bundle with it,
/// and earlier releases can decode it.
pub const STAND_BY: Refused = Refused::Duplicate;

#[derive(Debug, Default)]
pub(super) struct Standby {
    /// The linked servers that have told this aggregator to stand by.
    pub(super) servers: BTreeSet<PeerId>,
    /// The aggregator of the newest header that named another one.
    active: Option<PeerId>,
}

impl<C: Checks> Aggregator<C> {
    /// The aggregator in use, if this one is a standby and has seen a header.
    #[must_use]
    pub fn stands_by_for(&self) -> Option<PeerId> {
        self.standby.active.filter(|_| self.is_standby())
    }

    /// The round of the newest live header, if this aggregator is a standby.
    #[must_use]
    pub fn standby_round(&self) -> Option<Round> {
        self.stands_by_for()?;
        self.headers.back().map(|known| known.round)
    }

    pub(super) fn is_standby(&self) -> bool {
        self.registry().is_none()
            && self.current.is_none()
            && self.standby.servers.iter().any(|server| self.believes(server))
    }

    /// Handles a server's instruction to stand by. That alone stops no work, because the server may be behind.
    pub(super) fn told_to_stand_by(&mut self, server: PeerId, last: Option<&Bundle>, out: &mut Outbox) {
        // An untrusted server's instruction is stored, and takes effect once a header makes that server trusted.
        self.standby.servers.insert(server);
        if !self.believes(&server) {
            return;
        }
        if let Some(server) = self.servers.get_mut(&server) {
            server.refused = None;
        }
        // The log has used this bundle, and would not approve it again.
        if let Some(own) = self.bundle.settled().filter(|own| last == Some(*own) && own.epoch.0 < u64::MAX) {
            self.bundle.request(own.epoch.next(), false, out);
        }
    }

    /// The newest live header names `active`: drops everything that only the aggregator in use needs.
    pub(super) fn step_down(&mut self, active: PeerId) {
        self.standby.active = Some(active);
        self.current = None;
        self.replicas = Replicas::default();
        self.absent = Absences::default();
        self.end_batch();
    }

    /// Sends new records to the clients. A standby only answers requests, or it would double their traffic.
    pub(super) fn forward_records(&mut self, out: &mut Outbox) {
        let is_standby = self.is_standby();
        self.records
            .forward(listeners(&self.clients, self.relays.as_deref()).take_while(|_| !is_standby), out);
    }
}
