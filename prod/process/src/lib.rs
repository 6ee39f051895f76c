//! A node as a process: everything around [`zipnet_node::node::run`] in the world of [`zipnet_world`].
//!
//! Nothing here decides about the protocol. Operator commands are in `zipnet-prod`, so a node cannot use their properties,
//! audits or rendering.
//!
//! - [`process`]: a node from its flags to its exit code. Start here.
//! - [`flags`] and [`settings`]: what an operator sets, and where it came from.
//! - [`journal`]: lines for people and for machines.
//! - [`observation`]: metrics, readiness and status over HTTP.
//! - [`usage`]: what the process takes of its machine.
//! - [`admin`]: orders to a running node, over a socket in its state folder.
//! - `lines`: standard input as messages.
//! - `parts`: what a record was made of, piece by piece.
//! - [`refusals`]: the file of clients that a server refuses.
//! - `allow_list`: reloads the file of clients that may take part.
//! - [`about`]: what a binary was built as.

pub mod about;
pub mod admin;
mod allow_list;
pub mod audit_log;
pub mod flags;
pub mod journal;
pub mod lines;
pub mod observation;
mod parts;
pub mod process;
pub mod refusals;
pub mod settings;
pub mod usage;
