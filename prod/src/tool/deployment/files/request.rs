//! Reads a request from its file.

use std::path::Path;

use zipnet_core::types::id::PeerId;
use zipnet_input::FILE_BYTES_MAX;

use crate::error::{CliError, Context as _, bail};
use crate::tool::deployment::rules::request::Request;

impl Request {
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let text = zipnet_input::text(path, FILE_BYTES_MAX).path_context("failed to read", path)?;
        Self::parse(&text).path_context("failed to read", path)
    }

    /// Fails if writing this node's request there would destroy another file.
    pub(crate) fn check_destination(path: &Path, peer: PeerId) -> Result<(), CliError> {
        let is_own = || match Self::read(path) {
            Ok(Self::Node { node, .. }) => node.peer == peer,
            Ok(Self::Operator(statement)) => statement.declares.servers.contains(&peer),
            Err(_) => false,
        };
        if path.metadata().is_ok_and(|file| file.len() > 0) && !is_own() {
            bail!("{} exists and is not this node's request: choose another name", path.display());
        }
        Ok(())
    }
}
