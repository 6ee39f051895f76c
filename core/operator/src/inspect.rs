//! The commands that query a running node and change nothing. [`watch`] implements their `--watch` flag.

pub(crate) mod health;
pub(crate) mod members;
pub(crate) mod nodes;
pub(crate) mod plan;
pub(crate) mod status;
pub mod watch;
