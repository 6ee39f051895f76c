//! Reads, checks and writes the scenario files of zipnet.
//!
//! A scenario describes an operator's procedure, the faults that occur during it, and the expected results. This crate
//! parses the text into a [`Scenario`] or a list of [`Diagnostic`]s. It runs nothing, and knows only the roles and
//! variables of nodes. `docs/reference/scenario-format.md` and `docs/internals/scenario-language.md` define what an
//! engine does for each verb.
//!
//! Start at [`read`] and [`Scenario`], then [`verbs`].
//!
//! - [`scenario`]: the data model.
//! - [`verbs`]: the table of verbs, which generates their enums, parser and schema.
//! - [`command`]: the command lines that a step runs on a machine.
//! - [`words`]: the enumerations (signals, log events, reasons, metrics, rules).
//! - [`node`]: node names and selectors.
//! - [`params`]: the round parameters, for both layouts.
//! - [`value`]: durations, bounded integers, and values that are drawn from the seed.
//! - [`env`](mod@env): the environment variables that a scenario may set.
//! - [`tuning`]: the internal constants that a scenario may override.
//! - [`choice`]: the random decisions of a run, for scenarios that reproduce one.
//! - [`mutation`]: the copies of a scenario in which the operator makes one mistake.
//! - [`diagnostic`]: errors, with their position and a suggested correction.
//! - [`folder`]: expands a path into scenario files.
//! - [`builtin_path`]: how results and traces name a built-in scenario.
//! - [`schema`]: the JSON Schema for editors.

pub mod builtin_path;
pub mod command;
pub mod diagnostic;
pub mod env;
pub mod folder;
pub mod mutation;
pub mod node;
pub mod params;
pub mod scenario;
pub mod schema;
pub mod tuning;
pub mod verbs;

mod argument;
mod body;
mod doc;
mod end;
mod floors;
mod omission;
mod page;
mod read;
mod reader;
mod recommended;
#[cfg(test)]
mod reference;
mod runbook;
mod write;

pub use diagnostic::{Diagnostic, Kind};
pub use folder::list;
pub use read::{can_take_effect, error_at, read, read_recorded};
pub use scenario::{Resolved, Scenario};
pub use zipnet_scenarios_values::{choice, value, words};
