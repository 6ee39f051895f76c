//! Lets readers connect without attestation to a node that requires evidence from clients.
//!
//! A reader has the client role on the wire. So a client that presents no evidence is admitted as a reader, and is
//! refused as soon as it acts as a client.

use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::wire;
use zipnet_core::wire::message::Message;

use super::Endpoint;
use crate::connection::admit::evidence::{Asks, Flaw};
use crate::connection::admit::{Admitted, ConnectionId};
use crate::connection::frame::Frame;
use crate::endpoint::driver::Driver;
use crate::host::Host;

/// Whether a reader may send this protocol message.
pub(super) fn is_readers_message(bytes: &[u8]) -> bool {
    matches!(wire::decode(bytes), Ok(Message::RecordsWanted { .. }))
}

/// Whether a reader may send this frame. Quotes are exchanged only by nodes that share pads.
pub(super) const fn is_readers_frame(frame: &Frame) -> bool {
    !matches!(frame, Frame::Quote { .. } | Frame::QuotesWanted { .. })
}

impl<H: Host> Endpoint<H> {
    /// The roles in which this peer needs evidence.
    ///
    /// A registered client is never exempt. Its host knows its secret, and could otherwise take its link and keep it in
    /// the registry.
    pub(super) fn asks_of(&self, driver: &dyn Driver<H>, peer: &PeerId, has_evidence: bool) -> Asks {
        let attestation = &self.config.attestation;
        let is_exempt = attestation.exempts_readers && !has_evidence && !driver.is_registered(peer);
        let asks = attestation.asks();
        Asks { clients: asks.clients && !is_exempt, ..asks }
    }

    /// Whether this connection was admitted only because readers are exempt.
    pub(super) fn is_read_only(&self, id: ConnectionId) -> bool {
        let attestation = &self.config.attestation;
        let is_unattested = |peer: &Admitted| peer.hello().role == Role::Client && peer.judged().is_none();
        attestation.exempts_readers
            && attestation.asks().clients
            && self.links.get(id).and_then(|entry| entry.admitted()).is_some_and(is_unattested)
    }

    pub(super) fn refuse_as_client(&mut self, driver: &mut dyn Driver<H>, id: ConnectionId, peer: PeerId) {
        self.reject(driver, id, peer, Role::Client, Flaw::Missing.into());
    }

    /// Refuses readers that have entered the registry since their handshake, or that this node did not know to be in
    /// it.
    pub(super) fn review_readers(&mut self, driver: &mut dyn Driver<H>) {
        if !self.config.attestation.exempts_readers {
            return;
        }
        let peers = self.links.iter().map(|(id, entry)| (id, entry.peer));
        let registered: Vec<_> =
            peers.filter(|(id, peer)| self.is_read_only(*id) && driver.is_registered(peer)).collect();
        for (id, peer) in registered {
            self.refuse_as_client(driver, id, peer);
        }
    }
}
