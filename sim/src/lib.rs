//! The production node in a deterministic simulation.
//!
//! A run is a pure function of (scenario, seed, binary). The simulator makes no protocol decisions: it supplies the world
//! around `zipnet-node`, injects faults, and observes. The properties of every run are in `zipnet-properties`.
//!
//! Start at `zipnet-sim-world`, at `zipnet_sim_simulated::run` for one run of a scenario, or at [`cli`] for the commands.
//!
//! This crate only adds the commit and the built-in scenarios to `zipnet-sim-cli`. It is recompiled after every commit and
//! every scenario edit, so it must stay small.
#![forbid(unsafe_code)]

pub mod cli;
