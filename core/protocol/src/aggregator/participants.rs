//! Which clients have sent an envelope for one round, and which have declined it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::checks::Checks;
use crate::crypto::key::Signature;
use crate::signatures::signed::Signed;
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, PeerId};
use crate::types::refused::Refused;
use crate::wire::message::Envelope;

/// Clients by their place in the header's client set.
#[derive(Clone, Debug)]
pub(crate) struct Participants {
    /// The keys of `folded`, and the clients in relays' sums.
    bitmap: Bitmap,
    /// The signature of each folded envelope. Its digest is computed only on a resend, which is rare.
    folded: BTreeMap<u32, (Signature, Resend)>,
    /// How many clients are in relays' sums.
    summed: usize,
    /// The reasons that clients gave for not taking part.
    declined: BTreeMap<u32, Refused>,
    /// The eligible clients that have declined for good.
    lost: BTreeSet<u32>,
}

/// The cached verification of a client's first resend.
#[derive(Clone, Copy, Debug)]
enum Resend {
    Unseen,
    /// The digest that the client signed.
    Valid(Digest),
    Invalid,
}

impl Participants {
    pub(super) fn new(clients: u32) -> Self {
        Self {
            bitmap: Bitmap::new(clients),
            folded: BTreeMap::new(),
            summed: 0,
            declined: BTreeMap::new(),
            lost: BTreeSet::new(),
        }
    }

    pub(super) fn bitmap(&self) -> &Bitmap {
        &self.bitmap
    }

    /// Constant time, unlike counting the bitmap.
    pub(crate) fn count(&self) -> usize {
        self.folded.len().saturating_add(self.summed)
    }

    pub(super) fn insert(&mut self, place: u32, signature: Signature) {
        self.bitmap.set(place);
        self.lost.remove(&place);
        self.folded.insert(place, (signature, Resend::Unseen));
    }

    /// Adds the participants of a relay's sum, whose bitmap has the same length. Returns how many are new.
    pub(super) fn insert_summed(&mut self, participants: &Bitmap) -> u32 {
        let before = self.bitmap.count_ones();
        self.bitmap.union_with(participants);
        self.lost.retain(|place| !participants.get(*place));
        let added = self.bitmap.count_ones().saturating_sub(before);
        self.summed = self.summed.saturating_add(index(added));
        added
    }

    /// Whether an envelope equals the folded one. An honest client signs one envelope per round, so an equal, valid
    /// signature shows that. It is verified once per client and round, which bounds the work that a client can cause.
    pub(super) fn is_resend(
        &mut self,
        place: u32,
        client: &PeerId,
        envelope: &Envelope<&[u8]>,
        checks: &impl Checks,
    ) -> bool {
        let first = self.folded.get_mut(&place).filter(|(signature, _)| *signature == envelope.signature);
        let Some((_, resend)) = first else { return false };
        match *resend {
            Resend::Valid(digest) => digest == envelope.signed_digest(),
            Resend::Invalid => false,
            Resend::Unseen => {
                let verified = envelope.verified_by(client, checks);
                *resend = verified.map_or(Resend::Invalid, |same| Resend::Valid(same.digest()));
                verified.is_ok()
            }
        }
    }

    pub(super) fn decline(&mut self, place: u32, reason: Refused, is_eligible: bool) {
        if self.bitmap.get(place) {
            return;
        }
        self.declined.insert(place, reason);
        // After these, a client still seals if it gets a statement, an attestation or its place in time.
        let may_seal =
            matches!(reason, Refused::RosterTooSmall | Refused::UnfitServer | Refused::NotInRegistry);
        if is_eligible && !may_seal {
            self.lost.insert(place);
        } else {
            self.lost.remove(&place);
        }
    }

    /// How many eligible clients will send no envelope, by their own word. An absent one may still do so.
    pub(super) fn lost(&self) -> usize {
        self.lost.len()
    }

    /// Whether a client has sent an envelope or declined.
    pub(super) fn has_answered(&self, place: u32) -> bool {
        self.bitmap.get(place) || self.declined.contains_key(&place)
    }

    /// The clients that have declined and sent no envelope since, with their reasons.
    pub(super) fn decliners(&self) -> impl Iterator<Item = (u32, Refused)> {
        self.declined
            .iter()
            .map(|(place, reason)| (*place, *reason))
            .filter(|(place, _)| !self.bitmap.get(*place))
    }

    /// How many clients have declined and sent no envelope since, by reason.
    pub(super) fn declines(&self) -> Vec<(Refused, u32)> {
        let mut counts: BTreeMap<Refused, u32> = BTreeMap::new();
        for (_, reason) in self.decliners() {
            let count = counts.entry(reason).or_default();
            *count = count.saturating_add(1);
        }
        counts.into_iter().collect()
    }

    pub(super) fn check_state(&self) {
        assert_eq!(self.count(), index(self.bitmap.count_ones()), "the participants are miscounted");
    }
}
