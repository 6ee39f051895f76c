//! The commands that run a whole instance on this machine. `processes` starts and stops its nodes.

pub(super) mod bench;
pub(super) mod local;
mod processes;
