//! Who has signed what is asked in one place, and the answer is a type: whoever holds a [`Verified`] message need not ask
//! again. What of each message is signed stands in [`crate::signatures::signing`].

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

/// A message with a signature.
pub trait Signed {
    /// What is signed: every field but the signature.
    #[must_use]
    fn signed_digest(&self) -> Digest;

    /// The signature, whoever made it.
    #[must_use]
    fn signature(&self) -> &Signature;

    /// Whether anybody may say this, whatever else is known.
    #[must_use]
    fn is_sound(&self, _: &impl Checks) -> bool {
        true
    }

    /// The message, if this peer has signed it.
    ///
    /// # Errors
    /// [`Refused::BadSignature`] if not, or if the message is not sound.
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
    /// Who must have signed it.
    #[must_use]
    fn signer(&self) -> &PeerId;

    /// The message, if the peer that it names has signed it.
    ///
    /// # Errors
    /// As [`Signed::verified_by`].
    fn verified(&self, checks: &impl Checks) -> Result<Verified<&Self>, Refused> {
        self.verified_by(self.signer(), checks)
    }
}

impl RecordSignature {
    /// The signature, if the server that it names has made it.
    ///
    /// # Errors
    /// [`Refused::BadSignature`] if not.
    pub fn verified(&self, checks: &impl Checks) -> Result<Verified<&Self>, Refused> {
        let good = self.checkpoint().is_signed(&self.server, &self.signature, checks);
        if good { Ok(Verified { message: self, digest: self.record }) } else { Err(Refused::BadSignature) }
    }
}

/// A message that its signer has signed. Only [`Signed::verified_by`] and [`RecordSignature::verified`] make one, and
/// [`SignedRecord`] of what it has taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Verified<T> {
    message: T,
    digest: Digest,
}

impl<T> Verified<T> {
    /// What was signed. Other messages name some messages by it.
    #[must_use]
    pub const fn digest(&self) -> Digest {
        self.digest
    }

    /// The message alone.
    #[must_use]
    pub fn into_inner(self) -> T {
        self.message
    }
}

impl<T: Clone> Verified<&T> {
    /// The same, to be kept.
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

/// A finalized round with the signatures it has so far, each verified: [`SignedRecord::add`] takes no others, and a peer's
/// snapshot is examined before it is installed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignedRecord {
    /// The record.
    pub record: Arc<Record>,
    /// Of the record.
    pub digest: Digest,
    /// By server.
    pub(crate) signatures: BTreeMap<PeerId, RecordSignature>,
}

impl SignedRecord {
    /// A record that nobody has signed yet.
    #[must_use]
    pub fn new(record: Arc<Record>) -> Self {
        Self { digest: record.digest(), record, signatures: BTreeMap::new() }
    }

    /// Adds signatures, all or none: one that is not what it should be spoils the others. Whoever is honest has verified
    /// what it hands on, so only a liar is refused by this, and nobody can have many verified for the sake of a good one.
    ///
    /// # Errors
    /// What is wrong with one of them.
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

    /// Whether a signature says of itself that it is under this record.
    fn is_named_by(&self, signature: &RecordSignature) -> bool {
        signature.checkpoint() == self.checkpoint()
    }

    fn checkpoint(&self) -> Checkpoint {
        let Record { log, round, messages, .. } = *self.record;
        Checkpoint { origin: Origin::Round { log, round, record: self.digest }, tree: messages }
    }

    /// What its servers sign, with the signatures that it has.
    #[must_use]
    pub fn note(&self) -> Note {
        let signatures = self.signatures.values().map(|signed| (signed.server, signed.signature)).collect();
        Note { checkpoint: self.checkpoint(), signatures }
    }

    /// Whether every signature is of one of its servers, and says of itself that it is under this record.
    pub(crate) fn is_signed_by_its_own(&self) -> bool {
        self.signatures.iter().all(|(server, signature)| {
            signature.server == *server && self.record.servers.contains(server) && self.is_named_by(signature)
        })
    }

    /// Whether this server has signed.
    #[must_use]
    pub fn is_signed_by(&self, server: &PeerId) -> bool {
        self.signatures.contains_key(server)
    }

    /// The signatures that it has, in the order of the servers.
    #[must_use]
    pub fn signatures(&self) -> Vec<RecordSignature> {
        self.signatures.values().copied().collect()
    }

    /// Those of these servers.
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

    /// The record as it travels, with the signatures that it has.
    #[must_use]
    pub fn message(&self) -> Message {
        Message::Record { record: Record::clone(&self.record), signatures: self.signatures() }
    }
}

/// Whether `some` are more than half of `all`.
#[must_use]
pub const fn is_majority(some: usize, all: usize) -> bool {
    some > all / 2
}
