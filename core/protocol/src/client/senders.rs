//! How much a client believes the sender of something that it cannot verify yet.
//!
//! Any peer can link as an aggregator. Such a peer must not undo what the aggregator in use has told the client.

use super::Client;
use crate::checks::{Check, Checks};
use crate::types::id::{Digest, PeerId};
use crate::wire::message::{Header, LiveHeader, Proof};

/// For how many resend intervals a held header keeps out those of less reliable senders. The limit lets another
/// aggregator take over from one whose last header is never trusted.
const PRECEDENCE: u32 = 10;

impl<C: Checks> Client<C> {
    /// Whether a peer is the named aggregator or a listed relay. Any peer counts while no aggregator is named, or
    /// while none of those peers is linked, since another aggregator may have taken over.
    pub(super) fn relies_on(&self, peer: &PeerId) -> bool {
        let is_known = |peer: &PeerId| self.named == Some(*peer) || self.relays.listed.contains(peer);
        self.named.is_none() || is_known(peer) || !self.aggregators.iter().any(is_known)
    }

    /// Puts aside a header whose signatures and pins were verified.
    pub(super) fn hold(&mut self, from: PeerId, live: LiveHeader, digest: Digest, place: Option<Proof>) {
        if self.held_until.0 != digest {
            self.held_until = (digest, self.now.after(self.config.resend.saturating_mul(PRECEDENCE)));
        }
        self.held = Some((from, live, place));
    }

    /// Whether a header is ignored for the sake of the held one. Signatures do not decide this: a peer can replay a
    /// genuine header without the client's place, or sign one with a roster of its own for a client without pins.
    pub(super) fn yields_to_held(&self, from: PeerId, header: &Header) -> bool {
        let rank =
            |from: PeerId, header: &Header| (self.relies_on(&from), self.recipient(header, from) == from);
        let held = self.held.as_ref().filter(|_| self.now < self.held_until.1);
        held.is_some_and(|(sender, held, _)| rank(from, header) < rank(*sender, &held.header))
            && self.checks.enforce(Check::HeldVerified)
    }
}
