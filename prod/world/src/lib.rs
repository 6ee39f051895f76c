//! The real world for a zipnet node of any role: what [`zipnet_node::world::World`] asks for, on tokio.
//!
//! This crate adds databases to [`zipnet_transport`]. The simulator implements the
//! same traits. Its nodes also check more invariants, may have other tuning, and share the results of signature checks.
//!
//! - [`world`]: everything together, for one process.
//! - [`ground`]: the resources that a node takes at startup.
//! - [`disk`]: the state folder.
//! - [`migration`]: state folders of an earlier format; [`derivation`]: the secrets that they were made with.
#![forbid(unsafe_code)]

mod counted;
pub mod derivation;
pub mod disk;
pub mod ground;
pub mod migration;
mod read_only;
pub mod world;
