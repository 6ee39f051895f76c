//! The production node in a deterministic simulation.
//!
//! A run is a pure function of (scenario, seed, binary). This crate makes no protocol decisions: it supplies the world around
//! `zipnet-node`, injects faults, and observes. The properties of every run are in `zipnet_reports::properties`.
//!
//! Start at [`world`], or at [`cli`] for the commands. From the bottom up:
//!
//! - [`world`]: the simulated runtime, network, disks and randomness of a node, and the hash chain over a run.
//! - [`defect`], `adversary`: planted defects and Byzantine nodes.
//! - `site`: where a scenario's nodes run, on simulated machines or as real processes.
//! - `engine`: generates procedures, and executes a scenario on either site.
//! - `sweep`: many runs, each in its own process, and their combined verdict.
//! - `search`: fault injection, swarms, crash points and shrinking.
//! - `inspect`: commands that read traces and state folders.
//! - [`cli`], `ui`: the command line, and the input and output that commands share.
#![forbid(unsafe_code)]

mod about;
mod adversary;
pub mod cli;
pub mod defect;
mod engine;
mod inspect;
mod search;
mod site;
mod stopwatch;
mod sweep;
mod ui;
pub mod world;

pub use engine::generate;
pub use search::strike;
pub use site::simulated;
pub use world::{chain, chance, disk, network, processor, random, runtime, watch};

/// Small helpers that every layer uses.
mod util {
    use std::sync::{Mutex, MutexGuard, PoisonError};

    /// Locks a mutex, ignoring poisoning: a run goes on after a node has panicked.
    pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
        mutex.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A length as the `u64` that results use.
    pub(crate) fn count(len: usize) -> u64 {
        u64::try_from(len).unwrap_or(u64::MAX)
    }
}
