//! The files and lines that runs and nodes produce, with their readers and writers.
//!
//! This is the only part of `zipnet-reports` that a running node uses. Start with [`RunResult`], the record of one run.
//!
//! The large parsers are generic or `#[inline]`, so they are compiled in their callers, which the dev profile does not
//! optimize.
#![forbid(unsafe_code)]

// The samples that `zipnet-reports` shares name this crate from outside.
#[cfg(test)]
extern crate self as zipnet_reports_format;

pub mod audit_log;
pub mod baseline;
pub mod blocks;
pub mod broadcast;
mod caveat;
mod clusters;
pub mod coverage;
pub mod delivery;
pub mod effect;
pub(crate) mod exit;
pub mod input;
mod items;
pub mod mutation;
pub mod run;
#[cfg(test)]
mod sample;
mod scope;
pub(crate) mod seconds;
pub mod sweep;
pub mod trace;
mod unchecked;
pub(crate) mod verdict;
pub mod words;

pub use caveat::Caveat;
pub use clusters::{ClusterResult, FailedCheck, FailedRun, Trend};
pub use exit::Exit;
pub use items::{Item, Items};
pub use run::{
    Checkpoint, Class, Counts, Failure, LineError, NOTHING_LEFT_BEHIND, PreviousRelease, Related, RunResult,
    Step, StepOutcome, Upgraded,
};
pub use scope::{Mode, Scope};
pub use seconds::{Seconds, SecondsError};
pub use sweep::{Build, Finding, Hunt, Line, Measured, Plan, ScenarioResult, Seen, SweepResult};
pub use unchecked::Unchecked;
pub use verdict::Verdict;
