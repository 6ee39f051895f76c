//! Hashes that stand for payloads and for long keys.

use std::collections::BTreeMap;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::Digest;
use zipnet_core::wire::broadcast::Contents;
use zipnet_core::wire::message::Record;

/// Identifies a payload by its hash.
pub(crate) fn hash(payload: &[u8]) -> Digest {
    Digest(*blake3::hash(payload).as_bytes())
}

/// Stands for a longer key in what is remembered of every round. A collision takes about 2^64 keys.
pub(crate) type Fingerprint = [u8; 16];

/// The fingerprint of a key whose parts have fixed lengths.
pub(crate) fn fingerprint(parts: &[&[u8]]) -> Fingerprint {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    *hasher.finalize().as_bytes().first_chunk().expect("a hash has 32 bytes")
}

/// The position of each message of a record, by the hash of its payload.
pub(crate) fn messages(params: &RoundParams, record: &Record) -> BTreeMap<Digest, u32> {
    let messages = Contents::of(params, record).unwrap_or_default().messages;
    messages.iter().map(|message| (hash(message.payload), message.position)).collect()
}
