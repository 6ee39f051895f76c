//! Looks for record signatures that a snapshot lists in the wrong place.

use std::collections::BTreeSet;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::committee::{Committee, Config};
use zipnet_core::crypto::key::Signature;
use zipnet_core::layout::coded::{self, Code, Decoded, LotRange};
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::wire::message::{Record, RecordSignature};

/// The checks of a state machine that holds forgeries, with its decoder of coded vectors. Every signature passes
/// verification, and a participant can be taken out of a repeat. All other rules apply.
#[derive(Clone, Copy, Debug)]
pub struct Unsigned(pub fn(&Code, &Digest, LotRange, &[u8]) -> Decoded);

impl Checks for Unsigned {
    fn enforce(&self, check: Check) -> bool {
        check != Check::RepeatClients
    }

    fn decode(&self, code: &Code, header: &Digest, lots: LotRange, vector: &[u8]) -> Decoded {
        self.0(code, header, lots, vector)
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
    let mut state = Committee::new(config.clone(), Unsigned(coded::decode));
    state.restore(snapshot).is_ok()
        && state.records().iter().any(|kept| {
            let signatures = kept.signatures();
            !belong(&signatures, &kept.record, kept.digest)
                || signatures.iter().any(|one| !kept.is_signed_by(&one.server))
        })
}
