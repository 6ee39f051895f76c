//! The production node, compiled for the simulated world, and the [`defect`]s that can be planted in it.
//!
//! Instantiating the generic node is the most expensive step of a build. It happens only here, so that a change to the
//! adversaries, the engine or the commands does not repeat it.
#![forbid(unsafe_code)]

use core::pin::Pin;

use zipnet_link::config::Config;
use zipnet_link::control::{Controls, Exit};
use zipnet_node::node;
use zipnet_sim_world::SimWorld;

use crate::defect::Defects;

pub mod defect;

/// Runs a node until it is stopped, refused or broken, like [`node::run`].
// Inlining would make the calling crate instantiate the node.
#[inline(never)]
pub fn run(
    world: SimWorld,
    checks: Defects,
    config: Config,
    controls: Controls,
) -> Pin<Box<dyn Future<Output = Exit> + Send>> {
    Box::pin(node::run(world, checks, config, controls))
}
