//! The parts of the program's other commands that these commands need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::descriptor::statements::Key;
use crate::error::CliError;
use crate::node::arguments::{NodeFlags, Query};
use crate::node::{NotFound, Target};
use crate::system::Pending;

/// They do their own I/O.
pub trait Tools {
    /// The state folder of the node that the flags or the variables select.
    fn find<'a>(&'a self, flags: &'a NodeFlags) -> Pending<'a, Result<PathBuf, NotFound>>;

    /// The node that the flags of a read-only command select, which may be on another machine.
    fn target<'a>(&'a self, query: &'a Query) -> Pending<'a, Result<Target, NotFound>>;

    /// Deletes what a node has written in its state folder.
    fn wipe<'a>(&'a self, state: &'a Path) -> Pending<'a, Result<(), CliError>>;

    /// Sends a statement to the instance, and then writes the instance's statements into the descriptor.
    fn publish<'a>(&'a self, publication: Publication<'a>) -> Pending<'a, Result<(), CliError>>;

    /// Notes that the account has a member's identity for this instance in `folder`, and warns if it has another.
    fn remember_member(&self, instance: &str, folder: &Path);
}

/// A statement to publish.
#[derive(Debug)]
pub struct Publication<'a> {
    /// Its file.
    pub statement: &'a Path,
    /// The file of the instance's descriptor.
    pub descriptor: &'a Path,
    /// The file of a listed secret, for a private instance.
    pub secret_file: Option<PathBuf>,
    /// The values of the flag `--proxy`.
    pub proxy: &'a BTreeMap<String, String>,
    /// Whether it is published even if it stops all rounds.
    pub is_forced: bool,
    /// The timeout.
    pub within: Duration,
    /// The operator's key, to sign its history with.
    pub key: Option<&'a Key>,
}
