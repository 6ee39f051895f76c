//! What came of a run, as data, and what must hold in every run.
//!
//! The simulator and the tools around it write and read their results through this crate and nowhere else. It runs
//! nothing: it knows what a result looks like, how it becomes a line of JSON or a JUnit file, and which exit code a set of
//! verdicts adds up to. And it holds the one set of [`properties`], judged by what nodes tell, wherever they run.
//!
//! Start with [`RunResult`], the record of one run, with [`Report`], the page about many, with [`properties::Watch`], or with
//! [`audit::Audit`], what the logs of real nodes show.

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
pub use zipnet_properties::{self as properties, remembered};
pub use zipnet_reports_format::{
    Build, Checkpoint, Class, ClusterResult, Counts, Exit, FailedRun, Failure, Finding, Hunt, Line,
    LineError, Measured, Mode, Plan, Related, RunResult, ScenarioResult, Scope, Seconds, SecondsError, Seen,
    Step, StepOutcome, SweepResult, Trend, Verdict, audit_log, baseline, broadcast, coverage, delivery,
    input, trace, words,
};
