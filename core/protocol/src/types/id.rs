//! The protocol's 32-byte identifiers and its counters. Each has its own type, so that they cannot be confused.

use alloc::string::String;
use core::cmp::Ordering;
use core::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// Defines a 32-byte identifier whose `Debug` and `Display` print hexadecimal digits.
macro_rules! identifier {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
        pub struct $name(pub [u8; 32]);

        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> Ordering {
                compare(&self.0, &other.0)
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                // Binary formats get the bytes, and text formats the hexadecimal digits.
                if serializer.is_human_readable() {
                    serializer.collect_str(self)
                } else {
                    self.0.serialize(serializer)
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if !deserializer.is_human_readable() {
                    return Deserialize::deserialize(deserializer).map(Self);
                }
                let digits = String::deserialize(deserializer)?;
                decode_hex(&digits).map(Self).ok_or_else(|| de::Error::custom("expected 64 hexadecimal digits"))
            }
        }

        impl $name {
            /// The 32 bytes.
            #[must_use]
            pub const fn as_bytes(&self) -> &[u8; 32] {
                &self.0
            }

            /// The first ten hexadecimal digits, as logs and tables print them.
            #[must_use]
            pub fn short(&self) -> String {
                let mut text = alloc::format!("{self}");
                text.truncate(10);
                text
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write_hex(&self.0, f)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self.short())
            }
        }
    };
}

identifier! {
    /// The public identifier of a universe or an instance, or one that is derived from them.
    UniqueId
}
identifier! {
    /// A node's identity, which is its ed25519 public key. It is the paper's `ServerId` and `ClientId`.
    PeerId
}
identifier! {
    /// Identifies a replicated log. It is random, so a pair of `LogId` and [`Round`] never repeats.
    LogId
}
identifier! {
    /// Identifies a committee. It is derived from the instance, the committee secret and the machine signature, and
    /// does not depend on the membership.
    GroupId
}
identifier! {
    /// A BLAKE3 digest, or a SHA-256 digest in a [tree](crate::crypto::tree).
    Digest
}

/// Identifies a state folder, and is drawn at random when that is created. It is part of a [`RaftId`], so Raft treats a
/// server that lost its disk as a different member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(pub u64);

impl Serialize for StoreId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // Many JSON parsers cannot represent 64-bit integers.
        if serializer.is_human_readable() {
            serializer.collect_str(&format_args!("{:x}", self.0))
        } else {
            self.0.serialize(serializer)
        }
    }
}

impl<'de> Deserialize<'de> for StoreId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !deserializer.is_human_readable() {
            return Deserialize::deserialize(deserializer).map(Self);
        }
        let digits = String::deserialize(deserializer)?;
        u64::from_str_radix(&digits, 16).map(Self).map_err(de::Error::custom)
    }
}

/// A member of the Raft group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RaftId {
    /// The server's identity.
    pub peer: PeerId,
    /// The server's state folder.
    pub store: StoreId,
}

impl fmt::Display for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{:x}", self.peer.short(), self.store.0)
    }
}

/// Defines a monotonic counter type.
macro_rules! counter {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub struct $name(pub u64);

        impl $name {
            /// The successor of this value.
            ///
            /// # Panics
            /// If the counter overflows 64 bits.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0.checked_add(1).expect("a counter overflowed 64 bits"))
            }

            /// The successor, if there is one. Use this for a value that a signed message can set.
            #[must_use]
            pub fn checked_next(self) -> Option<Self> {
                self.0.checked_add(1).map(Self)
            }
        }
    };
}

counter! {
    /// The number of a round. A log's first round is 1, and 0 means that there is none yet.
    Round
}
counter! {
    /// Orders the bundles of one peer: a bundle replaces those of lower epochs.
    Epoch
}
counter! {
    /// The version of the client registry. Every applied change increments it.
    RegistryVersion
}
counter! {
    /// Orders the signed announcements and batches of one peer.
    Counter
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

/// A node's role in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// A committee server.
    Server,
    /// The aggregator.
    Aggregator,
    /// A client, which publishes messages or sends cover traffic.
    Client,
}

impl Role {
    /// All roles, in declaration order.
    pub const ALL: [Self; 3] = [Self::Server, Self::Aggregator, Self::Client];

    /// The name that logs and tables print.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Aggregator => "aggregator",
            Self::Client => "client",
        }
    }

    /// The byte that encodes the role in digests.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Server => 0,
            Self::Aggregator => 1,
            Self::Client => 2,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The default universe: the id of the text `mosaik.universe`.
pub const UNIVERSE: UniqueId = UniqueId([
    0xb8, 0x2b, 0x6f, 0x3b, 0x4a, 0x1e, 0x53, 0xd2, 0xd5, 0x65, 0x23, 0xf5, 0xa7, 0xb1, 0x97, 0x4e, 0x38,
    0x42, 0xac, 0x37, 0xa0, 0x68, 0xcc, 0x30, 0x22, 0x86, 0x06, 0x5a, 0x88, 0x53, 0xcf, 0x43,
]);

impl UniqueId {
    /// Decodes a text of exactly 64 hexadecimal digits, and hashes any other text with BLAKE3.
    #[must_use]
    pub fn from_text(text: &str) -> Self {
        Self(decode_hex(text).unwrap_or_else(|| *blake3::hash(text.as_bytes()).as_bytes()))
    }

    /// Derives the child identifier `blake3(id ‖ label)`.
    #[must_use]
    pub fn derive(&self, label: &str) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.0).update(label.as_bytes());
        Self(*hasher.finalize().as_bytes())
    }
}

/// Compares lexicographically, without calling `memcmp`. This is a hot path, because most maps have identifiers as
/// keys.
#[inline]
fn compare(left: &[u8; 32], right: &[u8; 32]) -> Ordering {
    let half = |bytes: &[u8; 32], index: usize| u128::from_be_bytes(bytes.as_chunks().0[index]);
    half(left, 0).cmp(&half(right, 0)).then_with(|| half(left, 1).cmp(&half(right, 1)))
}

/// Writes 64 hexadecimal digits with one call, which is much faster than formatting each byte.
pub(crate) fn write_hex(bytes: &[u8; 32], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(&blake3::Hash::from_bytes(*bytes).to_hex())
}

/// Decodes exactly 64 hexadecimal digits of either case.
pub(crate) fn decode_hex(text: &str) -> Option<[u8; 32]> {
    hex::FromHex::from_hex(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_are_ordered_like_their_bytes() {
        let with = |(place, byte): (usize, u8)| core::array::from_fn(|at| if at == place { byte } else { 1 });
        let all = (0..32).flat_map(|place| [(place, 0), (place, 1), (place, 0xff)]).map(with);
        for left in all.clone() {
            for right in all.clone() {
                assert_eq!(PeerId(left).cmp(&PeerId(right)), left.cmp(&right));
            }
        }
    }
}
