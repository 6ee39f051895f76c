//! Brings a deployment folder from any earlier release to the current version, in memory.
//!
//! In version 1, a member's name may end like the file of its request, and a node's metrics have the port of its links. The
//! first server may lack its bootstrap peers. A missing description needs no upgrade, because it is always imported
//! from the nodes' files.

use std::path::Path;

use zipnet_facts::formats::DEPLOYMENT_FOLDER;
use zipnet_facts::variable::{BOOTSTRAP, FOUNDER, LISTEN, METRICS};

use super::node_folder::MEMBER_NAMES;
use crate::deployment::rules::env_file::EnvFile;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::{port, with_metrics_port};
use crate::error::CliError;
use crate::folder_version;
use crate::system::Mode;
use crate::writes::Files;

/// Whether a folder needs [`upgrade`]. Fails for one of a later release.
pub(crate) fn is_outdated(files: &Files) -> Result<bool, CliError> {
    folder_version::is_outdated(files.host(), DEPLOYMENT_FOLDER, files.root())
}

/// Changes the names of the members, and the next settings of the nodes.
pub(crate) fn upgrade(files: &mut Files, folders: &mut [NodeFolder]) -> Result<(), CliError> {
    if let Some(names) = files.text(Path::new(MEMBER_NAMES))?.filter(|it| it.contains(".request")) {
        let lines = names.lines().map(|line| format!("{}\n", line.trim_end().trim_end_matches(".request")));
        files.write(MEMBER_NAMES, String::from_iter(lines), Mode::Secret);
    }

    for folder in folders.iter_mut().filter(|folder| !folder.is_removed) {
        let settings = &mut folder.next.settings;
        move_metrics(settings);
        if settings.get(BOOTSTRAP).is_none() && settings.disabled(BOOTSTRAP).is_some() {
            settings.enable(BOOTSTRAP);
            settings.set(FOUNDER, "true");
        }
    }
    Ok(())
}

fn move_metrics(settings: &mut EnvFile) {
    if let (Some(listen), Some(metrics)) = (settings.get(LISTEN), settings.get(METRICS))
        && port(listen) == port(metrics)
        && port(listen) != "0"
    {
        settings.set(METRICS, &with_metrics_port(metrics));
    }
}

/// Gives the folder the current version. Call it for a new or upgraded folder that is about to be saved.
pub(crate) fn stamp(files: &mut Files) {
    files.update(folder_version::FILE, folder_version::text(DEPLOYMENT_FOLDER), Mode::Public);
}
