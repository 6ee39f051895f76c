//! Signature verification, with the result recorded in a type.
//!
//! Only this module can construct a [`Verified`] message, so code that receives one need not verify it again.
//! [`SignedRecord`] collects the servers' signatures over a round's record. [`crate::signatures::signing`] defines
//! which fields each signature covers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Deref;

use serde::{Deserialize, Serialize};

use crate::checks::Checks;
use crate::crypto::key::Signature;
use crate::signatures::checkpoint::{Checkpoint, Note, Origin};
use crate::types::id::{Digest, PeerId};
use crate::types::refused::Refused;
use crate::wire::message::{Message, Record, RecordSignature};

/// A message that carries a signature over its digest.
pub trait Signed {
    /// The digest that the signature covers: every other field, under the context of the message type.
    #[must_use]
    fn signed_digest(&self) -> Digest;

    /// The signature, unverified.
    #[must_use]
    fn signature(&self) -> &Signature;

    /// Whether the message meets the validity rules that depend on no state. Verification checks this first.
    #[must_use]
    fn is_sound(&self, _: &impl Checks) -> bool {
        true
    }

    /// Verifies that the message is [sound](Self::is_sound), and that `signer` signed it.
    ///
    /// # Errors
    /// [`Refused::BadSignature`] if either check fails.
    fn verified_by(&self, signer: &PeerId, checks: &impl Checks) -> Result<Verified<&Self>, Refused> {
        if !self.is_sound(checks) {
            return Err(Refused::BadSignature);
        }
        let digest = self.signed_digest();
        let good = checks.verify(signer, &digest.0, self.signature());
        if good { Ok(Verified { message: self, digest }) } else { Err(Refused::BadSignature) }
    }
}

/// A signed message that names its signer.
pub trait Attributed: Signed {
    /// The peer that the message names as its signer.
    #[must_use]
    fn signer(&self) -> &PeerId;

    /// Verifies the message against the signer that it names. The caller must still check that this peer is authorized.
    ///
    /// # Errors
    /// As [`Signed::verified_by`].
    fn verified(&self, checks: &impl Checks) -> Result<Verified<&Self>, Refused> {
        self.verified_by(self.signer(), checks)
    }
}

impl RecordSignature {
    /// Verifies that the named server signed the [checkpoint](Self::checkpoint). The caller must still check that this
    /// server is in the roster.
    ///
    /// # Errors
    /// [`Refused::BadSignature`] if the signature is invalid.
    pub fn verified(&self, checks: &impl Checks) -> Result<Verified<&Self>, Refused> {
        let good = self.checkpoint().is_signed(&self.server, &self.signature, checks);
        if good { Ok(Verified { message: self, digest: self.record }) } else { Err(Refused::BadSignature) }
    }
}

/// A message whose signature is valid. It comes from [`Signed::verified_by`], from [`RecordSignature::verified`], or
/// from the signatures that a [`SignedRecord`] has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verified<T> {
    message: T,
    digest: Digest,
}

impl<T> Verified<T> {
    /// The signed digest, by which other messages can refer to this one. For a [`RecordSignature`], it is the digest of
    /// the record.
    #[must_use]
    pub const fn digest(&self) -> Digest {
        self.digest
    }

    /// Unwraps the message.
    #[must_use]
    pub fn into_inner(self) -> T {
        self.message
    }
}

impl<T: Clone> Verified<&T> {
    /// Clones the borrowed message, and keeps the proof of verification.
    #[must_use]
    pub fn cloned(self) -> Verified<T> {
        Verified { message: self.message.clone(), digest: self.digest }
    }
}

impl<T> Deref for Verified<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.message
    }
}

/// A finalized round's record, with the signatures collected so far.
///
/// All of them are valid: [`SignedRecord::add`] verifies each one, and a peer's snapshot is validated before it is
/// installed. Deserialization alone verifies nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignedRecord {
    /// The record.
    pub record: Arc<Record>,
    /// The record's digest.
    pub digest: Digest,
    /// At most one signature per server of the roster.
    pub(crate) signatures: BTreeMap<PeerId, RecordSignature>,
}

impl SignedRecord {
    /// Wraps a record that has no signatures yet.
    #[must_use]
    pub fn new(record: Arc<Record>) -> Self {
        Self { digest: record.digest(), record, signatures: BTreeMap::new() }
    }

    /// Verifies and adds signatures, either all or none.
    ///
    /// An honest peer forwards only signatures that it has verified, so this rejects only a faulty one. It also limits
    /// the cost of a message full of forgeries to one failed verification.
    ///
    /// # Errors
    /// If a signature is invalid or covers another record, or if its server is outside the roster or occurs twice.
    pub fn add(&mut self, signatures: &[RecordSignature], checks: &impl Checks) -> Result<(), Refused> {
        let mut added = BTreeMap::new();
        for signature in signatures {
            if !self.is_named_by(signature) {
                return Err(Refused::BadSignature);
            }
            if !self.record.servers.contains(&signature.server) {
                return Err(Refused::NotInRoster);
            }
            if added.insert(signature.server, *signature).is_some() {
                return Err(Refused::Duplicate);
            }
            if self.signatures.get(&signature.server) != Some(signature) {
                signature.verified(checks)?;
            }
        }
        self.signatures.extend(added);
        Ok(())
    }

    /// Whether the signature claims to cover this record. It is not verified here.
    fn is_named_by(&self, signature: &RecordSignature) -> bool {
        signature.checkpoint() == self.checkpoint()
    }

    fn checkpoint(&self) -> Checkpoint {
        let Record { log, round, messages, .. } = *self.record;
        Checkpoint { origin: Origin::Round { log, round, record: self.digest }, tree: messages }
    }

    /// The record's checkpoint and its signatures, as a signed note that third parties can verify.
    #[must_use]
    pub fn note(&self) -> Note {
        let signatures = self.signatures.values().map(|signed| (signed.server, signed.signature)).collect();
        Note { checkpoint: self.checkpoint(), signatures }
    }

    /// Whether every signature is stored under its own server, which is in the roster, and claims to cover this record.
    /// The signatures are not verified here.
    pub(crate) fn is_signed_by_its_own(&self) -> bool {
        // This runs after every command. A valid roster is sorted, so one pass over it finds every signer.
        let (roster, checkpoint) = (&self.record.servers, self.checkpoint());
        let mut rest = roster.iter();
        let mut is_listed = |server| rest.any(|listed| listed == server) || roster.contains(server);
        self.signatures.iter().all(|(server, signature)| {
            signature.server == *server && is_listed(server) && signature.checkpoint() == checkpoint
        })
    }

    /// Whether this server has signed.
    #[must_use]
    pub fn is_signed_by(&self, server: &PeerId) -> bool {
        self.signatures.contains_key(server)
    }

    /// The signatures so far, in ascending order of servers.
    #[must_use]
    pub fn signatures(&self) -> Vec<RecordSignature> {
        self.signatures.values().copied().collect()
    }

    /// The signatures that these servers have made.
    pub(crate) fn signatures_of(&self, servers: &BTreeSet<PeerId>) -> Vec<Verified<RecordSignature>> {
        let theirs = self.signatures.values().filter(|signature| servers.contains(&signature.server));
        theirs.map(|signature| Verified { message: *signature, digest: self.digest }).collect()
    }

    /// Whether more than half of the roster has signed.
    #[must_use]
    pub fn provisional(&self) -> bool {
        is_majority(self.signatures.len(), self.record.servers.len())
    }

    /// Whether the whole roster has signed.
    #[must_use]
    pub fn confirmed(&self) -> bool {
        self.signatures.len() == self.record.servers.len()
    }

    /// Builds the [`Message::Record`] that carries the record and its signatures so far.
    #[must_use]
    pub fn message(&self) -> Message {
        Message::Record { record: Record::clone(&self.record), signatures: self.signatures() }
    }
}

/// Whether `some` is more than half of `all`.
#[must_use]
pub const fn is_majority(some: usize, all: usize) -> bool {
    some > all / 2
}
