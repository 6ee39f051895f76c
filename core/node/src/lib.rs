//! A zipnet node of any role, generic over the world it runs in.
//!
//! This crate adds the drivers of servers, aggregators and relays to [`zipnet_link`], with what they need: consensus,
//! durable state and gossip. It has no runtime, socket, file or clock of its own; a [`World`](world::World) supplies
//! them.
//!
//! Start at [`node::run`] and [`world`].
//!
//! - [`server`]: the driver of a server, with the founding, membership and migration of its committee.
//! - [`consensus`]: the replicated log and its storage, on openraft.
//! - [`gossip`]: the failure detector.
//! - [`integrity`]: databases that detect a damaged disk.
//! - [`event`], [`metrics`]: what an operator sees; [`kinds`]: counts of messages, for simulations and benchmarks.
#![forbid(unsafe_code)]

mod aggregator;
pub mod consensus;
pub mod event;
pub mod gossip;
mod host;
pub mod integrity;
pub mod kinds;
#[cfg(test)]
mod memory;
pub mod metrics;
#[cfg(test)]
#[path = "../../link/src/sample/no_link.rs"]
mod no_link;
pub mod node;
mod relay;
#[cfg(test)]
mod sample;
pub mod server;
mod services;
#[cfg(test)]
#[path = "../../link/src/status/sample.rs"]
mod view_sample;
pub mod world;
