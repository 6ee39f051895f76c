//! The parts of the program's other commands that these commands need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_link::config::{Config, ProxyChoice};
use zipnet_link::control::{Exit, Handle};
use zipnet_link::event::Event;

use crate::error::{CliError, Outcome};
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

    /// The proxy for the values of the flag `--proxy`. `folder` has the key with which the command dials.
    fn choose_proxy(
        &self,
        flags: &BTreeMap<String, String>,
        folder: Option<&Path>,
    ) -> Result<ProxyChoice, CliError>;
    /// Starts a reader with a temporary identity, through which a statement can be sent.
    fn start_reader(&self, config: Config, observer: Observer) -> Result<Box<dyn Reader>, CliError>;
    /// Prints what `look` returns again and again, until the operator ends that.
    fn watch<'a>(&'a self, interval: Duration, is_json: bool, look: &'a Look<'a>) -> Pending<'a, Outcome>;
    /// Notes that the account has a member's identity for this instance in `folder`, and warns if it has another.
    fn remember_member(&self, instance: &str, folder: &Path);
}

/// Takes each event of a node, and must not block.
pub type Observer = Arc<dyn Fn(&Event) + Send + Sync>;

/// Makes a report about a node.
pub type Look<'a> = dyn Fn() -> Pending<'a, Result<String, NotFound>> + 'a;

/// A reader that runs within a command.
pub trait Reader {
    /// Controls it.
    fn handle(&self) -> &Handle;
    /// Gives it a statement, which it passes on. Returns whether that was new to it, or `None` if it has ended.
    fn offer<'a>(&'a self, statement: &'a Statement) -> Pending<'a, Option<bool>>;
    /// Whether a server proves its identity at an address. The dial takes the reader's proxy.
    fn reaches<'a>(&'a self, server: PeerId, address: &'a str) -> Pending<'a, bool>;
    /// Why its proxy could not be used, if that is so.
    fn proxy_failure(&self) -> Option<String>;
    /// Waits until it has ended. Call this only once.
    fn exit(&self) -> Pending<'_, Result<Exit, CliError>>;
}
