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
pub mod audit_log;
pub mod baseline;
/// The container of traces and audit logs.
mod blocks;
pub mod broadcast;
pub mod cluster;
pub mod coverage;
pub mod effect;
pub mod events;
/// Exit codes, and how several outcomes add up to one.
mod exit;
pub mod input;
/// A JUnit file for CI.
mod junit;
pub mod properties;
pub mod remembered;
/// A page about a sweep, for people.
pub mod report;
/// One run: its verdict, its counts, what it did and where it failed.
mod run;
/// Simulated and measured time as decimal seconds, without floating point.
mod seconds;
/// What the runs of a scenario, and all scenarios, add up to.
mod sweep;
pub mod timeline;
pub mod trace;
/// The five things a run can come to.
mod verdict;
pub mod words;

pub use exit::Exit;
pub use junit::{Case, Outcome, Suite, junit};
pub use report::Report;
pub use run::{Checkpoint, Class, Counts, Failure, LineError, Related, RunResult, Step, StepOutcome};
pub use seconds::{Seconds, SecondsError};
pub use sweep::{Build, Finding, Hunt, Line, Measured, Plan, ScenarioResult, Seen, SweepResult};
pub use verdict::Verdict;
