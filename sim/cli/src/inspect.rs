//! Commands that read or verify what earlier runs and real nodes recorded.

pub(crate) mod conform;
pub(crate) mod explore;
pub(crate) mod export;
pub(crate) mod query;
pub(crate) mod trace;
