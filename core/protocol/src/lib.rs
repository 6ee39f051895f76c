//! The ZIPNet protocol as sans-IO state machines: no clock, no socket, no thread, no file, no randomness of its own.
//!
//! Each layer uses only those before it:
//!
//! 1. [`types`], [`crypto`] and [`layout`]: identifiers, keys and pads, and a round's vector.
//! 2. [`wire`]: the messages and their encoding. [`signatures`]: what is signed, and its verification.
//! 3. [`committee`]: the replicated state machine, which defines what the log means.
//! 4. [`machine`]: the inputs, effects and reports that all roles share. [`keyring`]: the only holder of secrets.
//! 5. The roles: [`aggregator`], [`relay`], [`server`], [`client`] and [`reader`].
//!
//! [`archive`] has the file format of stored records, and [`legacy`] reads state format 1. The simulator disables single
//! rules through [`checks`], and follows each [`step`] of a machine.
#![no_std]
#![forbid(unsafe_code)]
// No bytes from a peer may panic, wrap or be cut, and a new variant must break every place that has not thought of it.
#![cfg_attr(
    not(test),
    deny(
        clippy::arithmetic_side_effects,
        clippy::as_conversions,
        clippy::float_arithmetic,
        clippy::wildcard_enum_match_arm
    )
)]

extern crate alloc;
// The fixtures that the integration tests share name this crate from outside.
#[cfg(test)]
extern crate self as zipnet_core;

pub mod aggregator;
pub mod archive;
pub mod checks;
pub mod client;
pub mod committee;
pub mod crypto;
pub mod keyring;
pub mod layout;
pub mod legacy;
pub mod machine;
pub mod reader;
pub mod relay;
pub mod server;
pub mod signatures;
pub mod step;
pub mod types;
pub mod wire;
