//! A node's keys and secrets, and their derivation from configured text.
//!
//! A [`NodeSecret`] yields the long-term [`Identity`]. Pads come from a short-lived, random [`RoundSecret`], and
//! servers also share a [`CommitteeSecret`]. Secrets are wiped on drop, are not printed by `Debug` and do not implement
//! `Serialize`. Those that can be compared use constant time.

use alloc::vec;
use core::fmt;

use ed25519_dalek::{Signer, SigningKey, VerifyingKey};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use subtle::ConstantTimeEq;
use x25519_dalek::StaticSecret;
use zeroize::{Zeroize, Zeroizing};

use crate::crypto::digest::{Context, Fields};
use crate::types::id::{Digest, GroupId, PeerId, Role, UniqueId, decode_hex, write_hex};
use crate::types::instance::Instance;

/// A text secret with fewer characters counts as guessable, and causes a warning.
pub const SECRET_CHARS_MIN: usize = 20;

/// An X25519 public key: the public half of a [`RoundSecret`].
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PublicKey(pub [u8; 32]);

impl PublicKey {
    /// Whether this key is safe for key agreement. It is not if it is one of the seven encodings of small-order points,
    /// which make every shared secret zero. Like X25519, this ignores the top bit.
    #[must_use]
    pub fn is_contributory(&self) -> bool {
        let [low @ .., high] = self.0;
        !SMALL_ORDER.iter().any(|[point @ .., top]| *point == low && *top == high & 0x7f)
    }
}

/// The u-coordinates of small order below 2^255, little-endian.
const SMALL_ORDER: [[u8; 32]; 7] = [
    small(0, 0),
    small(1, 0),
    [
        0xe0, 0xeb, 0x7a, 0x7c, 0x3b, 0x41, 0xb8, 0xae, 0x16, 0x56, 0xe3, 0xfa, 0xf1, 0x9f, 0xc4, 0x6a, 0xda,
        0x09, 0x8d, 0xeb, 0x9c, 0x32, 0xb1, 0xfd, 0x86, 0x62, 0x05, 0x16, 0x5f, 0x49, 0xb8, 0x00,
    ],
    [
        0x5f, 0x9c, 0x95, 0xbc, 0xa3, 0x50, 0x8c, 0x24, 0xb1, 0xd0, 0xb1, 0x55, 0x9c, 0x83, 0xef, 0x5b, 0x04,
        0x44, 0x5c, 0xc4, 0x58, 0x1c, 0x8e, 0x86, 0xd8, 0x22, 0x4e, 0xdd, 0xd0, 0x9f, 0x11, 0x57,
    ],
    small(0xec, 0xff),
    small(0xed, 0xff),
    small(0xee, 0xff),
];

/// Builds a 255-bit little-endian number whose lowest byte is `low` and whose other bytes are `rest`.
const fn small(low: u8, rest: u8) -> [u8; 32] {
    let mut bytes = [rest; 32];
    bytes[0] = low;
    bytes[31] = rest & 0x7f;
    bytes
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_hex(&self.0, f)
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PublicKey(")?;
        f.write_str(&hex::encode(&self.0[..5]))?;
        f.write_str(")")
    }
}

/// An ed25519 signature.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Signature(pub [u8; 64]);

impl Default for Signature {
    /// A placeholder for a message that is not signed yet.
    fn default() -> Self {
        Self([0; 64])
    }
}

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Signature(..)")
    }
}

impl Serialize for Signature {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (halves, _) = self.0.as_chunks::<32>();
        let [first, second] = halves else {
            unreachable!("a 64-byte signature did not split into two 32-byte halves")
        };
        (first, second).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Signature {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (first, second) = <([u8; 32], [u8; 32])>::deserialize(deserializer)?;
        let mut bytes = [0; 64];
        let (head, tail) = bytes.split_at_mut(32);
        head.copy_from_slice(&first);
        tail.copy_from_slice(&second);
        Ok(Self(bytes))
    }
}

/// Whether `signature` is `peer`'s signature over `digest`. Verification is strict: it rejects small-order keys and
/// non-canonical signatures. No input causes a panic.
#[must_use]
pub fn verify(peer: &PeerId, digest: &Digest, signature: &Signature) -> bool {
    verify_bytes(peer, &digest.0, signature)
}

/// Like [`verify`], over the bytes of a digest or the text of a [checkpoint](crate::signatures::checkpoint).
#[must_use]
pub fn verify_bytes(peer: &PeerId, signed: &[u8], signature: &Signature) -> bool {
    let Ok(key) = VerifyingKey::from_bytes(&peer.0) else { return false };
    key.verify_strict(signed, &ed25519_dalek::Signature::from_bytes(&signature.0)).is_ok()
}

/// Gives a newtype over secret bytes a wiping `Drop`, a constant-time `Eq` and a redacted `Debug`.
macro_rules! secret {
    ($name:ident) => {
        impl Drop for $name {
            fn drop(&mut self) {
                self.0.zeroize();
            }
        }

        impl PartialEq for $name {
            fn eq(&self, other: &Self) -> bool {
                self.0.ct_eq(&other.0).into()
            }
        }

        impl Eq for $name {}

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($name), "(..)"))
            }
        }
    };
}
pub(crate) use secret;

/// The key stretching that turns a text secret into 32 bytes: Argon2id (version 0x13) over the text's [`UniqueId`].
///
/// The salt is the context string followed by the instance id, so a precomputed table serves only one instance and one
/// kind of secret. Stretching takes about 0.1 s, once at startup.
#[derive(Clone, Copy, Debug)]
pub struct Stretch;

impl Stretch {
    /// The memory cost in KiB.
    pub const MEMORY_KIB: u32 = 64 << 10;
    /// The number of passes over the memory.
    pub(crate) const PASSES: u32 = 3;
    /// The degree of parallelism.
    pub const LANES: u32 = 1;

    fn of(context: Context, text: &str, instance: &Instance) -> Zeroizing<[u8; 32]> {
        let hashed = Zeroizing::new(UniqueId::from_text(text).0);
        let salt = [context.text().as_bytes(), instance.id().as_bytes()].concat();
        Self::argon2id(hashed.as_slice(), &salt, Self::MEMORY_KIB)
    }

    fn argon2id(password: &[u8], salt: &[u8], memory_kib: u32) -> Zeroizing<[u8; 32]> {
        let params = argon2::Params::new(memory_kib, Self::PASSES, Self::LANES, Some(32))
            .expect("the constants are within argon2's limits");
        // The working memory is wiped too, because its final content determines the result.
        let mut blocks = Zeroizing::new(vec![argon2::Block::default(); params.block_count()]);
        let mut stretched = Zeroizing::new([0; 32]);
        argon2::Argon2::new(argon2::Algorithm::Argon2id, argon2::Version::V0x13, params)
            .hash_password_into_with_memory(password, salt, stretched.as_mut_slice(), blocks.as_mut_slice())
            .expect("salt and output are within argon2's limits");
        stretched
    }
}

/// A node's permanent secret. Its identity and the key of its stored state are derived from it, but its pads are not.
#[derive(Clone)]
pub struct NodeSecret([u8; 32]);

secret!(NodeSecret);

impl NodeSecret {
    /// Decodes 64 hexadecimal digits, or else [stretches](Stretch) the text for this instance. The resulting identity
    /// is public, so without stretching it would allow fast offline guessing.
    #[must_use]
    pub fn from_text(text: &str, instance: &Instance) -> Self {
        decode_hex(text).map_or_else(|| Self(*Stretch::of(Context::NodeStretch, text, instance)), Self)
    }

    /// Derives the secret as release d345382 did, to keep an identity from then: text is hashed once with blake3, and
    /// is much faster to guess than with [`Self::from_text`]. 64 hexadecimal digits are decoded.
    #[must_use]
    pub fn from_legacy_text(text: &str) -> Self {
        decode_hex(text).map_or_else(
            || {
                let mut hasher = Zeroizing::new(blake3::Hasher::new());
                Self(hasher.update(text.as_bytes()).finalize().into())
            },
            Self,
        )
    }

    /// Wraps 32 secret bytes, for a node that generates its own secret.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Whether the text is guessable: it is not 64 hexadecimal digits, and shorter than [`SECRET_CHARS_MIN`]
    /// characters.
    #[must_use]
    pub fn is_short(text: &str) -> bool {
        decode_hex(text).is_none() && text.chars().count() < SECRET_CHARS_MIN
    }

    /// Derives a key that is reserved for stored state. No node uses it, and state is not encrypted.
    #[must_use]
    pub fn state_key(&self) -> Zeroizing<[u8; 32]> {
        Fields::new(Context::StateKey).bytes(&self.0).key()
    }
}

/// A node's long-term ed25519 signing key.
#[derive(Clone)]
pub struct Identity {
    key: SigningKey,
}

impl Identity {
    /// Derives the key from the node's secret.
    #[must_use]
    pub fn from_secret(secret: &NodeSecret) -> Self {
        let seed = Fields::new(Context::Identity).bytes(&secret.0).key();
        Self { key: SigningKey::from_bytes(&seed) }
    }

    /// The public key, which is the node's peer id.
    #[must_use]
    pub fn peer(&self) -> PeerId {
        PeerId(self.key.verifying_key().to_bytes())
    }

    /// Signs a digest. The digest's [`Context`] identifies the kind of message; see [`crate::signatures::signing`].
    #[must_use]
    pub fn sign(&self, digest: &Digest) -> Signature {
        Signature(self.key.sign(&digest.0).to_bytes())
    }

    /// Signs the text of a [checkpoint](crate::signatures::checkpoint).
    pub(crate) fn sign_checkpoint(&self, text: &str) -> Signature {
        assert!(
            text.len() > 32 && text.starts_with("zipnet/"),
            "the checkpoint text to sign has at most 32 bytes or lacks the prefix `zipnet/`"
        );
        Signature(self.key.sign(text.as_bytes()).to_bytes())
    }

    /// Exports the ed25519 seed, so that the transport can authenticate links with the same identity.
    #[must_use]
    pub fn seed(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.key.to_bytes())
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.peer().short())
    }
}

/// The private half of an X25519 round key. For forward secrecy, it is kept only in memory, and replaced at every
/// process start and at the end of its lifetime.
#[derive(Clone)]
pub struct RoundSecret {
    key: StaticSecret,
}

impl RoundSecret {
    /// Creates the key from 32 secret random bytes.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self { key: StaticSecret::from(*seed) }
    }

    /// The public key, which the node's bundle announces.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(x25519_dalek::PublicKey::from(&self.key).to_bytes())
    }

    /// Computes the X25519 shared secret. Returns `None` if the peer's key has small order, which makes the result
    /// zero.
    #[must_use]
    pub fn agree(&self, peer: &PublicKey) -> Option<Zeroizing<[u8; 32]>> {
        let shared = self.key.diffie_hellman(&x25519_dalek::PublicKey::from(peer.0));
        shared.was_contributory().then(|| Zeroizing::new(shared.to_bytes()))
    }
}

impl fmt::Debug for RoundSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RoundSecret({:?})", self.public())
    }
}

/// The secret that all servers of a committee share. A peer must prove knowledge of it to join as a server.
#[derive(Clone)]
pub struct CommitteeSecret([u8; 32]);

secret!(CommitteeSecret);

impl CommitteeSecret {
    /// Wraps 32 secret bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Decodes 64 hexadecimal digits, or else [stretches](Stretch) the text for this instance. The [`GroupId`] is
    /// public, so without stretching it would allow fast offline guessing.
    #[must_use]
    pub fn from_text(text: &str, instance: &Instance) -> Self {
        decode_hex(text).map_or_else(|| Self(*Stretch::of(Context::CommitteeStretch, text, instance)), Self)
    }

    /// Derives the secret as release d345382 did: argon2id over the text itself, with 32 MiB and the same salt for
    /// every instance. 64 hexadecimal digits are decoded.
    #[must_use]
    pub fn from_legacy_text(text: &str) -> Self {
        let salt = Context::CommitteeStretch.text().as_bytes();
        decode_hex(text).map_or_else(|| Self(*Stretch::argon2id(text.as_bytes(), salt, 32 << 10)), Self)
    }

    /// Whether the text is guessable, by the rule of [`NodeSecret::is_short`].
    #[must_use]
    pub fn weak(text: &str) -> bool {
        NodeSecret::is_short(text)
    }

    /// Derives the committee's identifier from this secret, the instance and the machine `signature`. It does not
    /// depend on the membership.
    #[must_use]
    pub fn group_id(&self, instance: &Instance, signature: &Digest) -> GroupId {
        let mut fields = Fields::new(Context::GroupId);
        fields.bytes(&instance.committee().0).bytes(&self.0).bytes(&signature.0);
        GroupId(fields.digest().0)
    }

    /// Computes the MAC with which `prover` shows `verifier` that it knows the secret.
    ///
    /// The MAC covers the link's exported keying material, the prover's claimed role and both peer ids. It therefore
    /// cannot be reflected, or replayed on another link or for another role.
    #[must_use]
    pub fn group_proof(
        &self,
        exporter: &[u8; 32],
        role: Role,
        prover: &PeerId,
        verifier: &PeerId,
    ) -> [u8; 32] {
        let key = Fields::new(Context::GroupProof).bytes(&self.0).key();
        let mut hasher = blake3::Hasher::new_keyed(&key);
        hasher.update(exporter).update(&[role.code()]).update(&prover.0).update(&verifier.0);
        let proof = *hasher.finalize().as_bytes();
        hasher.zeroize();
        proof
    }

    /// Checks a [`Self::group_proof`] from `prover` to `verifier`, in constant time.
    #[must_use]
    pub fn check_group_proof(
        &self,
        exporter: &[u8; 32],
        role: Role,
        prover: &PeerId,
        verifier: &PeerId,
        proof: &[u8; 32],
    ) -> bool {
        self.group_proof(exporter, role, prover, verifier).ct_eq(proof).into()
    }
}
