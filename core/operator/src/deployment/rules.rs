//! The rules of a deployment. They read no file, clock or argument, and print nothing.
//!
//! - The data: the `description` with its `node`s and `settings`, a `request`, and a node's `configuration` in an `env_file`
//! - A `draft` is the first description of an instance
//! - `offer` judges what a peer offers, and `names` the names that come with it
//! - `newcomers` has an operator's decisions about pending members
//! - `plan` checks a change and orders its steps, and `rehearsal` turns them into a scenario
//! - `derive` gives the `local` nodes their configurations, `adopt` does the reverse, and `group` compares them

pub(crate) mod adopt;
pub(crate) mod configuration;
pub(crate) mod derive;
pub(crate) mod description;
pub(crate) mod draft;
pub(crate) mod env_file;
pub(crate) mod error;
pub(crate) mod group;
pub(crate) mod local;
pub(crate) mod names;
pub(crate) mod newcomers;
pub(crate) mod node;
pub(crate) mod offer;
pub(crate) mod plan;
pub(crate) mod rehearsal;
pub(crate) mod request;
pub(crate) mod settings;
#[cfg(test)]
mod state_machine;
pub(crate) mod traffic;
