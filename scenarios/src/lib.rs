//! The scenario files of zipnet, embedded as [`builtin`]. [`zipnet_scenarios_format`] reads them.
//!
//! Editing a scenario file recompiles this crate and its dependents. Code that only reads scenarios should therefore
//! depend on `zipnet-scenarios-format`.

pub mod builtin;
