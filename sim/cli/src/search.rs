//! Searches for failing runs, and reduces a failure to its cause.

pub(crate) mod branch;
pub(crate) mod crash;
pub(crate) mod explain;
pub(crate) mod failing;
pub(crate) mod flags;
pub(crate) mod shrink;
