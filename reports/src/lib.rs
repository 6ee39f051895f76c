//! The results of runs, their reports, and the audit of real nodes.
//!
//! The simulator and its tools read and write all their results through this crate. It runs nothing itself: it defines
//! the results, renders them as JSON, JUnit or HTML, and derives exit codes from verdicts. It also re-exports the
//! [`properties`] that must hold wherever nodes run.
//!
//! Start with [`RunResult`] (one run), [`Report`] (the page about a sweep), [`properties::Watch`], or [`audit::Audit`]
//! (the logs of real nodes).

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
