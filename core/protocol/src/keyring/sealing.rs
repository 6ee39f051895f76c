//! The client's part of the keyring, which seals envelopes.
//!
//! Cover traffic also draws a slot or a lot, so that timing does not reveal whether the client has a message.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::{Heads, Keyring, end};
use crate::checks::{Check, Checks, Mixed, Mixture};
use crate::crypto::key::Signature;
use crate::crypto::pad::{PadParty, PairKey, pair_key};
use crate::layout::coded::{Entry, LotRange};
use crate::layout::seal::{seal, seal_coded};
use crate::layout::slot::Payload;
use crate::machine::Done;
use crate::signatures::signed::Signed;
use crate::types::id::{Digest, Epoch};
use crate::wire::message::{Envelope, Header};

impl<C: Checks> Keyring<C> {
    pub(super) fn seal(&mut self, header: &Header, epoch: Epoch, payload: &Payload, cover: bool) -> Done {
        let digest = header.digest();
        let (None, Some(pairs)) = (header.params.code(), self.roster_pairs(header, epoch)) else {
            return Done::Withheld { round: header.round, header: digest };
        };
        let slot = self.draw(header.params.num_slots().into());
        let slot = u32::try_from(slot).expect("the number of slots exceeds 32 bits");
        let mut heads = Heads::default();
        let padded = payload.as_bytes();
        let body = seal(&header.params, &digest, &pairs, slot, padded, cover, |body| heads.note::<C>(body));
        let envelope = self.envelope(header, digest, epoch, body, &heads, (!cover).then_some(padded));
        Done::Sealed { envelope, slot }
    }

    pub(super) fn seal_coded(
        &mut self,
        header: &Header,
        epoch: Epoch,
        payload: &Payload,
        lot: Option<u64>,
        cover: bool,
    ) -> Done {
        let digest = header.digest();
        let (Some(code), Some(pairs)) = (header.params.code(), self.roster_pairs(header, epoch)) else {
            return Done::Withheld { round: header.round, header: digest };
        };
        let LotRange { start, end } = LotRange::ALL;
        let lot = lot.unwrap_or_else(|| start.saturating_add(self.draw(end.saturating_sub(start))));
        let (padded, length) = (payload.as_bytes(), payload.text_len());
        let entry = Entry::new(
            lot,
            u16::try_from(length).expect("the payload size of the coded layout exceeds 16 bits"),
        );
        let mut heads = Heads::default();
        let body = seal_coded(&code, &digest, &pairs, entry, padded, cover, |body| heads.note::<C>(body));
        let envelope =
            self.envelope(header, digest, epoch, body, &heads, padded.get(..length).filter(|_| !cover));
        Done::SealedCoded { envelope, entry }
    }

    /// The pair keys with the header's servers. `None` if the header is of another group, the round key is not that of
    /// `epoch`, or a server's key has small order.
    fn roster_pairs(&mut self, header: &Header, epoch: Epoch) -> Option<Vec<PairKey>> {
        if self.group.is_some_and(|group| group != header.group) {
            return None;
        }
        let me = self.peer();
        let round = self.round.as_mut().filter(|keys| keys.announced_by(epoch))?;
        let (checks, group) = (&self.checks, header.group);
        let own = end(checks, PadParty { peer: me, round_key: round.public });
        let servers = header.servers.iter().map(|server| end(checks, PadParty::from(server)));
        let derive = |shared: &[u8; 32], server: &PadParty| pair_key(shared, &own, server, &group);
        let pairs = round.pairs.with(&round.secret, group, servers.clone(), derive)?;
        if C::OBSERVES {
            round.pairs.check_state(servers);
        }
        Some(pairs)
    }

    /// Draws a uniform number below `bound`.
    fn draw(&mut self, bound: u64) -> u64 {
        if self.checks.enforce(Check::SlotDrawn) {
            self.slots.below(bound)
        } else {
            u64::from(self.peer().0[0]).checked_rem(bound).unwrap_or_default()
        }
    }

    /// Signs a sealed vector. `heads` and `payload` are used only by [`Checks::mixed`].
    fn envelope(
        &self,
        header: &Header,
        digest: Digest,
        epoch: Epoch,
        body: Vec<u8>,
        heads: &Heads,
        payload: Option<&[u8]>,
    ) -> Box<Envelope> {
        if C::OBSERVES {
            let pads: Vec<_> = header.roster().zip(heads.pads()).collect();
            let (peer, key, what) = (self.peer(), self.round_key(), Mixture::Envelope { payload });
            self.checks.mixed(&Mixed { peer, key, header, digest, what, pads: &pads, body: &body });
        }
        let (log, round, signature) = (header.log, header.round, Signature::default());
        let mut envelope = Envelope { log, round, header: digest, epoch, body, signature };
        envelope.signature = self.identity.sign(&envelope.signed_digest());
        Box::new(envelope)
    }
}
