//! The files and lines that runs and nodes produce, with their readers and writers.

pub mod audit_log;
pub mod baseline;
pub(crate) mod blocks;
pub mod broadcast;
pub mod coverage;
pub mod delivery;
pub mod effect;
pub mod events;
pub(crate) mod exit;
pub mod input;
pub mod remembered;
pub(crate) mod run;
pub(crate) mod seconds;
pub(crate) mod sweep;
pub mod trace;
pub(crate) mod verdict;
