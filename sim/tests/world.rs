//! Tests each part of the simulated world in isolation, and that a run is a function of its seed.
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test fails by panicking, and its child reports by printing"
)]

mod chain;
mod disk;
mod host;
mod network;
mod random;
mod runtime;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::transport::Address;
use zipnet_sim_world::chain::{Log, Recorder};
use zipnet_sim_world::network::NetworkConfig;
use zipnet_sim_world::runtime::SimRuntime;
use zipnet_sim_world::{Host, Simulation, simulate};

/// A run that keeps no event log.
pub(crate) fn run<T, F: Future<Output = T>>(seed: u64, body: impl FnOnce(Simulation) -> F) -> T {
    simulate(seed, NetworkConfig::default(), Recorder::new(Log::Off), Arc::new(|_, _, _| {}), body)
}

/// The n-th machine: it listens at `node-<n>:7000`, and its identity is 32 times n.
fn host(simulation: &Simulation, n: u8) -> Host {
    simulation.host(&format!("node-{n}"), address(n), PeerId([n; 32]))
}

fn address(n: u8) -> Address {
    Address(format!("node-{n}:7000"))
}

async fn sleep(millis: u64) {
    SimRuntime::sleep(Duration::from_millis(millis)).await;
}
