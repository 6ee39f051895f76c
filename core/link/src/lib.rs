//! The link layer of a zipnet node, with the drivers of the two roles that need no database: clients and readers.
//!
//! An [`Endpoint`](endpoint::Endpoint) owns the connections and the event loop, and knows no role. A
//! [`Driver`](driver::Driver) owns one role's state machine, and tells the endpoint which peers to dial, admit and trust.
//! Clocks, entropy, sockets and files come from a [`Host`](host::Host).
//!
//! Applications use the `zipnet` crate instead. `zipnet-node` adds the drivers of servers and aggregators.
//!
//! - Drivers: [`client`], [`reader`]; the other drivers share [`machine`], [`runner`] and [`own_rounds`].
//! - Connections: [`transport`], [`frame`], [`admit`], [`attestation`], [`limits`], [`rate_limit`], [`succession`].
//! - Peer discovery: [`gossip`], [`remembered`].
//! - The owner's interface: [`config`], [`descriptor`], [`tuning`], [`control`], [`event`], [`status`].
//! - What events and status pages say about a committee: [`consensus`], [`founding`], [`members`].
#![forbid(unsafe_code)]

// A test helper that `zipnet-node` shares names this crate from outside.
#[cfg(test)]
extern crate self as zipnet_link;

pub mod admit;
pub mod attestation;
pub mod client;
pub mod config;
pub mod consensus;
pub mod control;
pub mod descriptor;
pub mod driver;
pub mod endpoint;
pub mod event;
pub mod founding;
pub mod frame;
pub mod gossip;
pub mod host;
pub mod limits;
pub mod machine;
pub mod members;
mod outbound;
pub mod own_rounds;
pub mod rate_limit;
pub mod reader;
pub mod remembered;
pub mod runner;
#[cfg(test)]
mod sample;
pub mod status;
pub mod succession;
pub mod transport;
pub mod tuning;
