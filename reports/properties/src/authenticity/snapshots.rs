//! Looks for record signatures that a snapshot lists in the wrong place.

use std::collections::BTreeSet;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee::{Committee, Config};
use zipnet_core::crypto::key::Signature;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire::message::{Record, RecordSignature};

/// Takes every signature for valid, as if its signer were Byzantine.
#[derive(Clone, Copy, Debug)]
struct AllSigned;

impl Checks for AllSigned {
    fn enforce(&self, _: Check) -> bool {
        true
    }

    fn verify(&self, _: &PeerId, _: &[u8], _: &Signature) -> bool {
        true
    }
}

/// Whether the signatures cover the record, and are from different servers of its roster.
fn belong(signatures: &[RecordSignature], record: &Record, digest: Digest) -> bool {
    let mut roster: BTreeSet<_> = record.servers.iter().collect();
    signatures.iter().all(|one| {
        (one.log, one.round, one.record, one.messages) == (record.log, record.round, digest, record.messages)
            && roster.remove(&one.server)
    })
}

/// Whether a snapshot lists a record signature under another record or server.
pub(super) fn has_misplaced_signature(config: &Config, snapshot: &[u8]) -> bool {
    let mut state = Committee::new(config.clone(), AllSigned);
    state.restore(snapshot).is_ok()
        && state.records().iter().any(|kept| {
            let signatures = kept.signatures();
            !belong(&signatures, &kept.record, kept.digest)
                || signatures.iter().any(|one| !kept.is_signed_by(&one.server))
        })
}
