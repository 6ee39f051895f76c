//! `zipnet backup`: saves a node's port and address book.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use zipnet_link::state_files::remembered;
use zipnet_operator::error::{Context as _, Outcome};
use zipnet_operator::node::arguments::NodeFlags;
use zipnet_process::terminal;
use zipnet_transport::folder::{OWN, PORT};
use zipnet_world::disk::Content;

use super::backup_file::{Backup, FORMAT};
use crate::files;
use crate::tool::node;

/// Back up a node's own address and those of its peers, but not its secrets, log or vote.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    node: NodeFlags,
    /// Output file [default: standard output]
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
}

/// The node may be running.
///
/// # Errors
/// If the folder is not a state folder or cannot be read, or the file cannot be written.
pub(crate) fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let folder = &node::folder(&arguments.node, environment)?;
    let failed = || format!("failed to back up {}", folder.display());
    let read = |name: &str| match zipnet_input::text(&folder.join(name), zipnet_input::FILE_BYTES_MAX) {
        Ok(text) => Ok(Some(text)),
        Err(reason) if reason.kind() == ErrorKind::NotFound => Ok(None),
        Err(reason) => Err(reason).context(name).with_context(failed),
    };
    if !Content::of(folder).with_context(failed)?.is_state() {
        return Err("it is not a node's state folder").with_context(failed);
    }
    let backup = Backup {
        zipnet_backup: FORMAT,
        node: read(OWN)?.map(|line| line.trim().to_owned()),
        port: read(PORT)?.and_then(|port| port.trim().parse().ok()),
        peers: read(remembered::FILE)?.unwrap_or_default().lines().map(str::to_owned).collect(),
    };
    let text = backup.text();
    match &arguments.to {
        Some(path) => {
            files::replace(path, text.as_bytes()).path_context("failed to write", path)?;
        }
        None => terminal::raw_to_stdout(&text),
    }
    terminal::to_stderr(
        "store ZIPNET_SECRET and, for a server, ZIPNET_COMMITTEE_SECRET separately: backups do not include \
         them",
    );
    Ok(0)
}
