//! Brings a deployment folder from any earlier release to the current version, in memory.
//!
//! In version 1, a member's name may end like the file of its request. A folder without a description needs no upgrade,
//! because a missing description is always imported from the nodes' files.

use std::path::Path;

use zipnet_facts::formats::DEPLOYMENT_FOLDER;

use super::node_folder::MEMBER_NAMES;
use super::writes::{Files, Mode};
use crate::error::CliError;
use crate::tool::folder_version;

/// Does nothing for a current folder, and fails for one of a later release.
pub(crate) fn upgrade(files: &mut Files) -> Result<(), CliError> {
    if !folder_version::is_outdated(DEPLOYMENT_FOLDER, files.root())? {
        return Ok(());
    }
    if let Some(names) = files.text(Path::new(MEMBER_NAMES))?.filter(|it| it.contains(".request")) {
        let lines = names.lines().map(|line| format!("{}\n", line.trim_end().trim_end_matches(".request")));
        files.write(MEMBER_NAMES, String::from_iter(lines), Mode::Secret);
    }
    Ok(())
}

/// Gives the folder the current version. Call it for a new or upgraded folder that is about to be saved.
pub(crate) fn stamp(files: &mut Files) {
    files.update(folder_version::FILE, folder_version::text(DEPLOYMENT_FOLDER), Mode::Public);
}
