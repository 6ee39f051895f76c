//! Cryptographic primitives, which know nothing of messages.
//!
//! - [`key`]: identities, round keys and secrets. Only the [keyring](crate::keyring) uses them.
//! - [`pad`]: the key stream that one client and one server share for a round.
//! - [`digest`]: domain-separated hashing of typed fields. [`tree`]: the Merkle tree of RFC 6962.
//! - [`random`]: the seeded generator of the state machines.

pub mod digest;
pub mod key;
pub mod pad;
pub mod random;
pub mod tree;
