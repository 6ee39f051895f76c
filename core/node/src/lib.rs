//! A zipnet node of any role, generic over the world it runs in.
//!
//! This crate adds the drivers of servers, aggregators and relays to [`zipnet_link`], with what they need: consensus, durable state
//! and gossip. It has no runtime, socket, file or clock of its own; a [`World`](world::World) supplies them. The link
//! layer's modules are re-exported.
//!
//! Start at [`node::run`] and [`world`].
//!
//! - [`consensus`]: the replicated log and its storage; the only module that uses openraft.
//! - [`believed`]: the servers whose Raft messages are accepted, besides the voters.
//! - [`members`]: changes of the Raft membership.
//! - [`gossip`]: the failure detector.
//! - [`founding`], [`migration`], [`kept`]: how a committee starts a new log, and what becomes of the old one.
//! - [`integrity`]: databases that detect a damaged disk.
//! - [`event`], [`metrics`], [`plan`]: what an operator sees.
#![forbid(unsafe_code)]

mod aggregator;
pub mod believed;
pub mod consensus;
pub mod event;
pub mod founding;
pub mod gossip;
mod host;
pub mod integrity;
pub mod kept;
pub mod members;
#[cfg(test)]
mod memory;
pub mod metrics;
pub mod migration;
pub mod node;
pub mod plan;
mod quotes;
mod relay;
#[cfg(test)]
mod sample;
mod server;
mod survey;
mod witness;
pub mod world;

pub use zipnet_link::{
    admit, attestation, config, descriptor, frame, remembered, status, succession, tuning,
};

/// [`zipnet_link::rate_limit`] under its earlier names.
pub mod allowance {
    pub use zipnet_link::rate_limit::{Rate, RateLimiter as Allowances, RequestKind as Deed};
}

/// [`zipnet_link::limits`] under its earlier names.
pub mod slots {
    pub use zipnet_link::limits::{ConnectionLimits as Slots, PendingHandshakes as Door, *};
}
