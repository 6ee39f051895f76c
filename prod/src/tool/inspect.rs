//! The commands that query a running node and change nothing. `watch` implements their `--watch` flag.

pub(super) mod health;
pub(super) mod members;
pub(super) mod nodes;
pub(super) mod parts;
pub(super) mod plan;
pub(super) mod rounds;
pub(super) mod status;
mod watch;
