//! A cache of signature verification results.
//!
//! A broadcast signature is verified by every node that receives it, and by its model. In a simulation, one of them
//! verifies and the others hit the cache. Verification is a pure function of its inputs, so a run does the
//! same either way, in less than half the time.

use std::cell::RefCell;
use std::collections::BTreeMap;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::id::PeerId;
use zipnet_core::key::{self, Signature};

/// The cache capacity, more than a round of the largest cluster needs. A full cache is cleared.
const KEPT_MAX: usize = 1_024;

/// The cache key: signature, signer and message.
type Question = ([u8; 64], PeerId, Vec<u8>);

thread_local! {
    static VERDICTS: RefCell<BTreeMap<Question, bool>> = const { RefCell::new(BTreeMap::new()) };
}

/// Enforces every rule, and verifies no signature twice.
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
}

#[cfg(test)]
mod tests {
    use zipnet_core::id::{Digest, UniqueId};
    use zipnet_core::key::{Identity, NodeSecret};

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
