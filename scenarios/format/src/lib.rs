//! Reads, checks and writes the scenario files of zipnet.
//!
//! A scenario is a procedure that an operator follows, the faults that happen meanwhile, and what must be seen. This
//! crate turns the text into a [`Scenario`] or into a list of [`Diagnostic`]s; it runs nothing, and knows no more of nodes
//! than their roles and variables. What each verb means to an engine is written in `docs/reference/scenario-format.md`.
//!
//! Start at [`read`] and [`Scenario`], then [`verbs`].
//!
//! - [`scenario`]: the model.
//! - [`verbs`]: the one table of verbs; the model's enums, the reader and the schema come from it.
//! - [`words`]: the closed lists of names (signals, log events, reasons, metrics, rules).
//! - [`node`]: how a scenario names nodes.
//! - [`params`]: the round parameters, for both layouts.
//! - [`value`]: durations, bounded integers, and values that are drawn from the seed.
//! - [`duration`]: how durations are written, in scenarios and on the command line.
//! - [`env`](mod@env): what may be set of the variables of nodes.
//! - [`tuning`]: what may be set of the values that no operator sets.
//! - [`choice`]: what chance decided in a run, for scenarios that repeat one.
//! - [`diagnostic`]: what is wrong with a file, where, and what was probably meant.
//! - [`folder`]: which files a path on the command line stands for.
//! - [`builtin_path`]: how results and traces name a built-in scenario.
//! - [`schema`]: the JSON Schema for editors.

pub mod builtin_path;
pub mod diagnostic;
pub mod env;
pub mod folder;
pub mod node;
pub mod params;
pub mod scenario;
pub mod schema;
pub mod tuning;
pub mod verbs;

mod argument;
mod body;
mod read;
mod reader;
mod runbook;
mod write;

pub use diagnostic::{Diagnostic, Kind};
pub use folder::list;
pub use read::read;
pub use scenario::{Resolved, Scenario};
pub use zipnet_facts::duration;
pub use zipnet_scenarios_values::{choice, value, words};
