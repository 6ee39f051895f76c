//! Verifies signatures and proofs without the core's functions for that, so that a mistake in one of those is noticed.
//!
//! Only the digests of messages and the Ed25519 primitive are shared. Test vectors cover these.

use zipnet_core::checks::Checks as _;
use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::signatures::countersign::{Countersignatures, Kind};
use zipnet_core::signatures::signed::{Attributed, Signed};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire::message::{ClientSet, Proof, RecordSignature, RosterServer};

use crate::remembered::Remembering;

pub(super) fn is_signed(message: &impl Attributed) -> bool {
    is_signed_by(message, message.signer())
}

pub(super) fn is_signed_by(message: &impl Signed, signer: &PeerId) -> bool {
    Remembering.verify(signer, &message.signed_digest().0, message.signature())
}

pub(super) fn is_record_signed(one: &RecordSignature) -> bool {
    Remembering.verify(&one.server, one.checkpoint().to_string().as_bytes(), &one.signature)
}

/// Whether the first signature in a server's name is that of its boot key over `covered`.
pub(super) fn is_countersigned(set: &Countersignatures, server: &RosterServer, covered: &Digest) -> bool {
    let context = match set.topic.kind {
        Kind::Header => Context::HeaderCountersignature,
        Kind::Disclaimer => Context::DisclaimerCountersignature,
        Kind::Record => Context::RecordCountersignature,
    };
    let signed = Fields::new(context).bytes(&server.peer.0).bytes(&covered.0).digest();
    let first = set.signatures.iter().find(|(signer, _)| *signer == server.peer);
    let boot = server.boot.as_ref();
    first
        .zip(boot)
        .is_some_and(|((_, signature), boot)| Remembering.verify(&PeerId(boot.key), &signed.0, signature))
}

/// Whether the proof's bundle is at its place in the client set.
pub(super) fn is_in_set(proof: &Proof, set: &ClientSet) -> bool {
    let Proof { index, bundle, path } = proof;
    let leaf =
        Fields::new(Context::RegistryLeaf).bytes(&bundle.digest().0).signature(&bundle.signature.0).digest();
    *index < set.count && root(leaf, *index, set.count, path) == Some(set.root)
}

/// The root of a tree with `count` leaves, computed from the top: the last digest of the path is the other subtree.
fn root(leaf: Digest, index: u32, count: u32, path: &[Digest]) -> Option<Digest> {
    if count == 1 {
        return path.is_empty().then_some(leaf);
    }
    let ((other, path), half) = (path.split_last()?, count.checked_next_power_of_two()? / 2);
    let (left, right) = if index < half {
        (root(leaf, index, half, path)?, *other)
    } else {
        (*other, root(leaf, index - half, count - half, path)?)
    };
    Some(Fields::new(Context::RegistryNode).bytes(&left.0).bytes(&right.0).digest())
}
