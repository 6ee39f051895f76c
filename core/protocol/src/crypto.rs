//! Cryptographic primitives, which know nothing of messages.
//!
//! - [`key`]: identity keys, round keys and the secrets that they are derived from.
//! - [`pad`]: the key stream that one client and one server share for a round.
//! - [`digest`]: domain-separated hashing of typed fields. [`tree`]: the Merkle tree of RFC 6962.
//! - [`random`]: the seeded generator of the state machines.

pub mod digest;
pub mod key;
pub mod pad;
pub mod random;
pub mod tree;
