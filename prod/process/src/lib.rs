//! Runs a node as a process: everything around [`zipnet_node::node::run`] in the world of [`zipnet_world`].
//!
//! This crate has no protocol logic. Operator commands are in `zipnet-prod`, so a node cannot use their properties,
//! audits or rendering.
//!
//! - [`process`]: a node's `main`, from its flags to its exit code. Start here.
//! - [`flags`] and [`settings`]: the command line, and the settings with their origins.
//! - [`terminal`]: standard output and standard error.
//! - [`journal`] and [`audit_log`]: the log on standard error, and its signed copy on disk.
//! - [`observation`]: metrics, readiness and status over HTTP.
//! - [`core_dumps`]: keeps the memory off the disk after a crash.
//! - [`usage`]: the process's resource metrics.
//! - [`admin`]: the socket through which `zipnet` controls a running node.
//! - [`lines`]: standard input as messages.
//! - `parts`: streams a record's inputs to auditors.
//! - [`refusals`]: the file of clients that a server refuses.
//! - `allow_list`: reloads the lists of admitted clients and servers.
//! - [`about`]: the output of `build-info`.

pub mod about;
pub mod admin;
mod allow_list;
pub mod audit_log;
pub mod core_dumps;
pub mod flags;
pub mod journal;
pub mod lines;
pub mod observation;
mod offers;
mod parts;
pub mod process;
pub mod refusals;
pub mod settings;
pub mod terminal;
pub mod usage;
#[cfg(test)]
#[path = "../../../core/link/src/status/sample.rs"]
mod view_sample;
