//! The commands that control a running node, or wait for it. Each has a module of its name.

pub(crate) mod approve;
pub(crate) mod leave;
pub(crate) mod refuse;
pub(crate) mod retire;
pub(crate) mod stop;
pub(crate) mod transfer_leadership;
pub(crate) mod wait;
