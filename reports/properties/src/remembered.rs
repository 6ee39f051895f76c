//! Caches of signature verification results and of decoded vectors.
//!
//! A broadcast signature is verified by every node that receives it, and by its model. In a simulation, one of them
//! verifies and the others hit the cache. Verification is a pure function of its inputs, so a run does the
//! same either way, in less than half the time. Likewise, all servers decode the same coded vector.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use zipnet_core::checks::{Check, Checks, Strict};
use zipnet_core::crypto::key::{self, Signature};
use zipnet_core::layout::coded::{Code, Decoded, LotRange};
use zipnet_core::types::id::{Digest, PeerId};

/// The cache capacity, more than a round of the largest cluster needs. A full cache is cleared.
const KEPT_MAX: usize = 1_024;

/// The cache key: signature, signer and message.
type Question = ([u8; 64], PeerId, Vec<u8>);

/// How many decoded vectors are kept. The oldest is dropped first.
const VECTORS_MAX: usize = 32;

/// The arguments of a decoding.
type Vector = (Digest, Code, LotRange, Vec<u8>);

thread_local! {
    static DECODED: RefCell<VecDeque<(Vector, Decoded)>> = const { RefCell::new(VecDeque::new()) };
    static VERDICTS: RefCell<BTreeMap<Question, bool>> = const { RefCell::new(BTreeMap::new()) };
}

/// Enforces every rule, and reuses recent verifications and decodings.
#[derive(Clone, Copy, Debug)]
pub struct Remembering;

impl Checks for Remembering {
    fn enforce(&self, _: Check) -> bool {
        true
    }

    fn verify(&self, peer: &PeerId, signed: &[u8], signature: &Signature) -> bool {
        VERDICTS.with_borrow_mut(|known| {
            if known.len() == KEPT_MAX {
                known.clear();
            }
            let question = (signature.0, *peer, signed.to_vec());
            *known.entry(question).or_insert_with(|| key::verify_bytes(peer, signed, signature))
        })
    }

    fn decode(&self, code: &Code, header: &Digest, lots: LotRange, vector: &[u8]) -> Decoded {
        let question = (*header, *code, lots, vector.to_vec());
        DECODED.with_borrow_mut(|known| {
            if let Some((_, decoded)) = known.iter().find(|(asked, _)| *asked == question) {
                return decoded.clone();
            }
            let decoded = Strict.decode(code, header, lots, vector);
            known.truncate(VECTORS_MAX - 1);
            known.push_front((question, decoded.clone()));
            decoded
        })
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::{Identity, NodeSecret};
    use zipnet_core::types::id::UniqueId;

    use super::*;

    #[test]
    fn whatever_is_remembered_is_what_verifying_says() {
        let identity =
            |name: &str| Identity::from_secret(&NodeSecret::from_bytes(UniqueId::from_text(name).0));
        let (one, other) = (identity("one"), identity("other"));
        let digests = (0_u8..4).map(|byte| Digest([byte; 32]));
        let signatures: Vec<_> = digests.clone().map(|digest| one.sign(&digest)).collect();
        for _ in 0..2 {
            for (digest, signature) in digests.clone().zip(&signatures) {
                for peer in [one.peer(), other.peer()] {
                    for asked in digests.clone() {
                        let right = peer == one.peer() && asked == digest;
                        assert_eq!(Remembering.verify(&peer, &asked.0, signature), right);
                    }
                }
            }
        }
    }

    #[test]
    fn a_decoding_is_reused_only_for_the_same_vector() {
        let (code, header) = (Code::DEFAULT, Digest([1; 32]));
        let mut vector = vec![0; code.vector_bytes()];
        for byte in (0..40).chain([0, 39, 0]) {
            *vector.last_mut().unwrap() = byte;
            let decoded = Remembering.decode(&code, &header, LotRange::ALL, &vector);
            assert_eq!(matches!(decoded, Decoded::Delivered { .. }), byte == 0);
        }
        assert_eq!(DECODED.with_borrow(VecDeque::len), VECTORS_MAX);
    }

    #[test]
    fn more_than_is_kept_is_verified_anew() {
        // Another test may have run on this thread.
        VERDICTS.with_borrow_mut(BTreeMap::clear);
        for number in 0..2 * KEPT_MAX {
            let mut signature = [0; 64];
            signature[..8].copy_from_slice(&u64::try_from(number).unwrap().to_le_bytes());
            assert!(!Remembering.verify(&PeerId([1; 32]), &[2; 32], &Signature(signature)));
        }
        assert_eq!(VERDICTS.with_borrow(BTreeMap::len), KEPT_MAX);
    }
}
