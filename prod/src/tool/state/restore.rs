//! `zipnet restore`: creates a state folder from a backup.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{ArgMatches, Command};
use zipnet_link::state_files::remembered;
use zipnet_process::{flags, terminal};
use zipnet_world::disk::{Folder, OWN, PORT};

use super::backup_file::read;
use crate::error::{Context as _, Outcome};

pub(crate) fn command() -> Command {
    Command::new("restore")
        .about("Create a state folder from a backup, for a node that restarts on a new disk")
        .arg(flags::option("from", "FILE").required(true).help("Backup file"))
        .arg(
            flags::option("state-dir", "FOLDER")
                .required(true)
                .help("State folder to create; it must not contain state yet"),
        )
}

/// # Errors
/// If the backup cannot be read, or the folder is not empty.
pub(crate) fn run(matches: &ArgMatches) -> Outcome {
    let (from, path) = (given(matches, "from"), PathBuf::from(given(matches, "state-dir")));
    let failed = || format!("failed to restore {from} into {}", path.display());
    let text = zipnet_input::text(Path::new(from), zipnet_input::FILE_BYTES_MAX).with_context(failed)?;
    let backup = read(&text).with_context(failed)?;
    let folder = Folder::open(&path).failed_to()?;
    let entries = std::fs::read_dir(&path).with_context(failed)?;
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

/// The value of a required flag.
fn given<'a>(matches: &'a ArgMatches, flag: &str) -> &'a String {
    matches.get_one(flag).expect("clap requires it")
}
