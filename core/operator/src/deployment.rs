//! `zipnet init` and `zipnet deployment`: creating, changing and installing a deployment.
//!
//! A command edits the description. The planner compares it with the one that was last applied, the nodes' files are
//! derived from it, and all files are written with one commit point. Each layer imports only from those after it:
//!
//! - `commands`: arguments and output
//! - `files`: the folder and the installation
//! - `rules`: the description, its edits and merges, the derivation and the plan, which need no machine

mod commands;
pub(crate) mod files;
#[cfg(test)]
mod layers;
pub(crate) mod rules;

pub(crate) use self::commands::{Command, init, run};
