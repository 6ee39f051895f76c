//! Pads: what one client and one server of a round both compute, and nobody else can.

use core::fmt;

use subtle::ConstantTimeEq;
use zeroize::{Zeroize, Zeroizing, zeroize_stack};

use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use self::PadParty as End;
use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::{PublicKey, secret};
use crate::types::id::{Digest, GroupId, PeerId, Role};

/// One end of a pad: who, and the round key that it has announced.
///
/// A pad belongs to two peers, not to two keys: whoever announces the round key of somebody else shares no pad of
/// that one with anybody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PadParty {
    /// Who.
    pub peer: PeerId,
    /// Of its bundle.
    pub round_key: PublicKey,
}

/// What a client and a server share for the life of their two round keys.
#[derive(Clone)]
pub struct PairKey([u8; 32]);

secret!(PairKey);

/// Derives the pair key from the X25519 result. Both sides name the client's end first.
#[must_use]
pub fn pair_key(shared: &[u8; 32], client: &PadParty, server: &PadParty, group: &GroupId) -> PairKey {
    let mut fields = Fields::new(Context::PairKey);
    fields.bytes(shared);
    for (role, end) in [(Role::Client, client), (Role::Server, server)] {
        fields.byte(role.code()).bytes(&end.peer.0).bytes(&end.round_key.0);
    }
    PairKey(*fields.bytes(&group.0).key())
}

/// The AES-128 key of one round: the first 16 bytes of the header digest's keyed blake3 hash.
#[must_use]
pub fn pad_key(pair: &PairKey, header: &Digest) -> Zeroizing<[u8; 16]> {
    let mut key = Zeroizing::new([0; 16]);
    write_pad_key(pair, header, &mut key);
    key
}

fn write_pad_key(pair: &PairKey, header: &Digest, key: &mut [u8; 16]) {
    // Not inlined, so that the stack wipe reaches BLAKE3's copies of both keys. Wiping a `Hasher` would miss some of
    // them, and takes longer than the hash.
    #[inline(never)]
    fn derive(pair: &PairKey, header: &Digest, key: &mut [u8; 16]) {
        let hash = Zeroizing::new(blake3::keyed_hash(&pair.0, &header.0));
        key.copy_from_slice(&hash.as_bytes()[..16]);
    }
    derive(pair, header, key);
    zeroize_stack::<4096>();
}

/// XORs the pad of one pair and round into `acc`.
pub fn xor_pad(pair: &PairKey, header: &Digest, acc: &mut [u8]) {
    // The key is derived in place, because moving it would leave a copy that is not wiped.
    let mut key = Zeroizing::new([0; 16]);
    write_pad_key(pair, header, &mut key);
    zipnet_pad::xor_key_stream(&key, acc);
}
