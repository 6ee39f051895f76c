//! Derives pads. A pad is the key stream that one client and one server share for one round.
//!
//! The two parties' X25519 round keys yield a [`PairKey`]. Its keyed hash of a round's header digest is the AES-128-CTR
//! key of that round's pad, so no two headers share a pad. Section 3 of `docs/protocol.md` is the specification.

use core::fmt;

use subtle::ConstantTimeEq;
use zeroize::{Zeroize, Zeroizing, zeroize_stack};

use serde::{Deserialize, Serialize};

use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::{PublicKey, secret};
use crate::types::id::{Digest, GroupId, PeerId, Role};

/// One party to a pad.
///
/// The pair key is derived from both peer ids as well as both round keys, so a peer that copies a victim's round key
/// cannot cancel the victim's pads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PadParty {
    /// The party's long-term identity.
    pub peer: PeerId,
    /// The X25519 key from its signed bundle.
    pub round_key: PublicKey,
}

/// The secret from which one client and one server derive their pads, until either replaces its round key.
#[derive(Clone)]
pub struct PairKey([u8; 32]);

secret!(PairKey);

/// Derives the pair key from the X25519 shared secret. Both sides hash the client first, so they get the same key.
#[must_use]
pub fn pair_key(shared: &[u8; 32], client: &PadParty, server: &PadParty, group: &GroupId) -> PairKey {
    let mut fields = Fields::new(Context::PairKey);
    fields.bytes(shared);
    for (role, end) in [(Role::Client, client), (Role::Server, server)] {
        fields.byte(role.code()).bytes(&end.peer.0).bytes(&end.round_key.0);
    }
    PairKey(*fields.bytes(&group.0).key())
}

/// Derives the AES-128 key of one pad: the first 16 bytes of the header digest's BLAKE3 hash, keyed with `pair`.
#[must_use]
pub fn pad_key(pair: &PairKey, header: &Digest) -> Zeroizing<[u8; 16]> {
    let mut key = Zeroizing::new([0; 16]);
    write_pad_key(pair, header, &mut key);
    key
}

fn write_pad_key(pair: &PairKey, header: &Digest, key: &mut [u8; 16]) {
    write_pad_keys(&mut core::iter::once(pair), header, core::slice::from_mut(key));
}

/// Derives pad keys until `keys` is full or `pairs` ends, and returns their number.
fn write_pad_keys(
    pairs: &mut dyn Iterator<Item = &PairKey>,
    header: &Digest,
    keys: &mut [[u8; 16]],
) -> usize {
    // Not inlined, so that the stack wipe reaches BLAKE3's copies of both keys, and the hash. Wiping a `Hasher` would
    // miss some of them, and takes longer than the hash.
    #[inline(never)]
    fn derive(pair: &PairKey, header: &Digest, key: &mut [u8; 16]) {
        let hash = blake3::keyed_hash(&pair.0, &header.0);
        key.copy_from_slice(&hash.as_bytes()[..16]);
    }
    let mut count = 0_usize;
    for (key, pair) in keys.iter_mut().zip(pairs) {
        derive(pair, header, key);
        count = count.saturating_add(1);
    }
    zeroize_stack::<4096>();
    count
}

/// XORs this pair's pad for the header with this digest into `acc`. A second call removes the pad again.
pub fn xor_pad(pair: &PairKey, header: &Digest, acc: &mut [u8]) {
    // The key is derived in place, because moving it would leave a copy that is not wiped.
    let mut key = Zeroizing::new([0; 16]);
    write_pad_key(pair, header, &mut key);
    zipnet_pad::xor_key_stream(&key, acc);
}

/// Like [`xor_pad`] for each pair in turn, but faster, because many pads share each wipe of the stack. `seen` is called
/// with `acc` after each pad.
pub fn xor_pads<'a>(
    pairs: impl IntoIterator<Item = &'a PairKey>,
    header: &Digest,
    acc: &mut [u8],
    mut seen: impl FnMut(&[u8]),
) {
    const BATCH: usize = 32;

    let mut pairs = pairs.into_iter();
    let mut keys = Zeroizing::new([[0; 16]; BATCH]);
    loop {
        let count = write_pad_keys(&mut pairs, header, &mut *keys);
        zipnet_pad::xor_key_streams(&keys[..count], acc, &mut seen);
        if count < BATCH {
            return;
        }
    }
}
