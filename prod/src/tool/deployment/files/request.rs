//! Reads a request from its file.

use std::path::Path;

use zipnet_input::FILE_BYTES_MAX;

use crate::error::{CliError, Context as _};
use crate::files;
use crate::tool::deployment::rules::request::Request;

impl Request {
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let bytes = zipnet_input::bytes(path, FILE_BYTES_MAX).path_context("failed to read", path)?;
        Self::parse(&files::decode(&bytes)).path_context("failed to read", path)
    }
}
