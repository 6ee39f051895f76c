//! Reads a request from its file.

use std::path::Path;

use zipnet_core::types::id::PeerId;

use crate::deployment::rules::request::Request;
use crate::error::{CliError, Context as _, bail};
use crate::system::{Entry, Host};

impl Request {
    pub(crate) fn read(host: &Host, path: &Path) -> Result<Self, CliError> {
        let text = host.text(path).path_context("failed to read", path)?;
        Self::parse(&text).path_context("failed to read", path)
    }
}

/// Fails if writing this node's request there would destroy another file.
pub fn check_destination(host: &Host, path: &Path, peer: PeerId) -> Result<(), CliError> {
    let is_own = || match Request::read(host, path) {
        Ok(Request::Node { node, .. }) => node.peer == peer,
        Ok(Request::Operator(statement)) => statement.declares.servers.contains(&peer),
        Err(_) => false,
    };
    if host.disk().entry(path).is_ok_and(|entry| !matches!(entry, Entry::File { len: 0 } | Entry::Special))
        && !is_own()
    {
        bail!("{} exists and is not this node's request: choose another name", path.display());
    }
    Ok(())
}
