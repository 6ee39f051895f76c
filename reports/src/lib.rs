//! The reports of runs, and the audit of real nodes.
//!
//! It runs nothing itself: it renders the results of [`zipnet_reports_format`] as JUnit or HTML, and checks logs with
//! [`zipnet_properties`].
//!
//! Start with [`Report`] (the page about a sweep), or [`audit::Audit`] (the logs of real nodes).

#![forbid(unsafe_code)]

pub mod audit;
pub mod effect;
pub mod events;
mod render;
#[cfg(test)]
#[path = "../format/src/sample.rs"]
mod sample;

pub use render::junit::{Case, Outcome, Suite, junit};
pub use render::report::Report;
pub use render::{chart, cluster, report, timeline};
