//! Renders results for people and CI systems.

pub mod chart;
pub mod cluster;
pub(crate) mod junit;
pub mod report;
mod state;
pub mod timeline;
