//! `zipnet restore`: creates a state folder from a backup.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zipnet_link::state_files::remembered;
use zipnet_operator::error::{Context as _, Outcome};
use zipnet_process::terminal;
use zipnet_transport::folder::{OWN, PORT};
use zipnet_world::disk::Folder;

use super::backup_file::read;

/// Create a state folder from a backup, for a node that restarts on a new disk.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Backup file.
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// State folder to create; it must not contain state yet.
    #[arg(long, value_name = "FOLDER")]
    state_dir: PathBuf,
}

/// # Errors
/// If the backup cannot be read, or the folder is not empty.
pub(crate) fn run(arguments: &Arguments) -> Outcome {
    let Arguments { from, state_dir: path } = arguments;
    let failed = || format!("failed to restore {} into {}", from.display(), path.display());
    let text = zipnet_input::text(from, zipnet_input::FILE_BYTES_MAX).with_context(failed)?;
    let backup = read(&text).with_context(failed)?;
    let folder = Folder::open(path).failed_to()?;
    let entries = std::fs::read_dir(path).with_context(failed)?;
    let names: Vec<_> =
        entries.filter_map(Result::ok).map(|entry| entry.file_name()).filter(|name| name != "lock").collect();
    if !names.is_empty() {
        return Err("the folder already contains state; restore into an empty one").with_context(failed);
    }
    if let Some(port) = backup.port {
        folder.write(PORT, &format!("{port}\n")).with_context(failed)?;
    }
    // The peer id tells the node which derivation its text secrets had.
    if let Some(node) = backup.node.as_deref().filter(|node| remembered::entry(node).is_some()) {
        folder.write(OWN, &format!("{node}\n")).with_context(failed)?;
    }
    let peers: BTreeMap<_, _> = backup.peers.iter().filter_map(|line| remembered::entry(line)).collect();
    folder.write(remembered::FILE, &remembered::text(&peers)).with_context(failed)?;
    terminal::to_stderr(&format!(
        "restored: start the node with the secrets of {}. A server joins as a new member and gets the log from the others",
        backup.node.as_deref().unwrap_or("before")
    ));
    if peers.is_empty() {
        terminal::to_stderr("warning: the backup has no peers, so the node needs ZIPNET_BOOTSTRAP");
    }
    Ok(0)
}
