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
mod format;
pub mod properties;
mod render;
pub mod words;

pub use format::exit::Exit;
pub use format::run::{Checkpoint, Class, Counts, Failure, LineError, Related, RunResult, Step, StepOutcome};
pub use format::seconds::{Seconds, SecondsError};
pub use format::sweep::{Build, Finding, Hunt, Line, Measured, Plan, ScenarioResult, Seen, SweepResult};
pub use format::verdict::Verdict;
pub use format::{
    audit_log, baseline, broadcast, coverage, delivery, effect, events, input, remembered, trace,
};
pub use render::junit::{Case, Outcome, Suite, junit};
pub use render::report::Report;
pub use render::{chart, cluster, report, timeline};
