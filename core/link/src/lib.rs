//! The link layer of a zipnet node, with the drivers of the two roles that need no database: clients and readers.
//!
//! An [`Endpoint`](endpoint::Endpoint) owns the connections and the event loop, and knows no role. A
//! [`Driver`](endpoint::driver::Driver) owns one role's state machine, and tells the endpoint which peers to dial, admit and trust.
//! Clocks, entropy, sockets and files come from a [`Host`](host::Host).
//!
//! Applications use the `zipnet` crate instead. `zipnet-node` adds the drivers of servers and aggregators.
//!
//! - [`connection`]: frames, admission and limits, without I/O.
//! - [`endpoint`]: the event loop. [`drivers`]: the roles that plug into it.
//! - [`admin`], [`config`], [`control`], [`event`], [`status`]: the interface to the program that owns a node.
//! - [`state_files`]: what a node remembers between runs.
//! - [`committee`]: the types in which servers report on consensus.
#![forbid(unsafe_code)]

// A test helper that `zipnet-node` shares names this crate from outside.
#[cfg(test)]
extern crate self as zipnet_link;

pub mod admin;
pub mod committee;
pub mod config;
pub mod connection;
pub mod control;
pub mod drivers;
pub mod endpoint;
pub mod event;
pub mod host;
#[cfg(test)]
mod sample;
pub mod state_files;
pub mod status;
