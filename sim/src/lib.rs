//! The production node in a deterministic simulation.
//!
//! A run is a pure function of (scenario, seed, binary). The simulator makes no protocol decisions: it supplies the world
//! around `zipnet-node`, injects faults, and observes. The properties of every run are in `zipnet-properties`.
//!
//! Start at [`world`], at [`simulated::run`] for one run of a scenario, or at [`cli`] for the commands.
//!
//! This crate only re-exports the simulator's layers and adds the commit and the built-in scenarios. It is recompiled
//! after every commit and every scenario edit, so it must stay small.
#![forbid(unsafe_code)]

pub mod cli;
