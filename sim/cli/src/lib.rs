//! The commands of `zipnet-sim`. Start at [`main`].
//!
//! This crate is not optimized in a dev build, so work that is done for every simulated event belongs in a lower crate.
//!
//! - `live`: runs a scenario on real processes.
//! - `sweep`: many runs, each in its own process, and their combined verdict.
//! - `search`: crash points, branches, shrinking and explaining.
//! - `inspect`: commands that read traces and state folders.
//! - `cli`, `ui`: the command line, and the input and output that commands share.
//! - `embedded`, `releases`, `about`: the built-in scenarios, the previous release, and which build this is.
#![forbid(unsafe_code)]

mod about;
mod cli;
mod embedded;
mod inspect;
mod live;
mod releases;
mod search;
mod stopwatch;
mod sweep;
mod ui;

pub use cli::main;
pub use embedded::Embedded;
pub use releases::add_previous;
