//! The commands that print a running node's rounds.

pub(super) mod parts;
pub(super) mod rounds;
