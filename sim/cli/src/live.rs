//! Runs a scenario on real processes: real binaries on loopback instead of a simulation.
//!
//! Nodes are observed as an operator observes them: through their logs, their admin responses and their exit status.
//! Time is real, so a seed reproduces a run's random choices but not its events. Simulation-only actions are skipped and
//! reported; a step that needs one ends the run.
//!
//! - `run`: one run of a scenario; `site`: what the engine does to the machines
//! - `machines`: their state; `start`: a new process and its settings
//! - `build`: the binaries
//! - `process`, `tail`, `admin`, `line`: one process, its log, and its admin API
//! - `guest`: nodes in mock TDX guests
//! - `proxy`: the network between all machines
//! - `reader`: the process that reads a deployment's broadcasts
//! - `broadcast`, `log_leaks`, `key_scan`: what must hold beside the properties

mod admin;
mod broadcast;
mod build;
mod guest;
mod hardening;
mod key_scan;
mod line;
mod log_leaks;
mod machines;
pub(crate) mod process;
mod proxy;
mod reader;
mod run;
mod site;
mod start;
mod tail;

pub(crate) use build::{Binaries, Folders, build_command};
pub(crate) use run::{Interrupt, run};
