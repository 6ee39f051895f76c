//! `zipnet backup`: saves a node's port and address book.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use clap::{ArgMatches, Command};
use zipnet_link::state_files::remembered;
use zipnet_process::{flags, terminal};
use zipnet_world::disk::{Content, OWN, PORT};

use super::backup_file::{Backup, FORMAT};
use crate::error::{Context as _, Outcome};
use crate::files;
use crate::tool::node;
use crate::tool::node::arguments::with_node;

pub(crate) fn command() -> Command {
    with_node(
        Command::new("backup")
            .about("Back up a node's own address and those of its peers, but not its secrets, log or vote"),
    )
    .arg(flags::option("to", "FILE").help("Output file [default: standard output]"))
}

/// The node may be running.
///
/// # Errors
/// If the folder is not a state folder or cannot be read, or the file cannot be written.
pub(crate) fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let folder = &node::folder(matches, environment)?;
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
    match matches.get_one::<String>("to") {
        Some(path) => {
            files::replace(Path::new(path), text.as_bytes())
                .with_context(|| format!("failed to write {path}"))?;
        }
        None => terminal::raw_to_stdout(&text),
    }
    terminal::to_stderr(
        "store ZIPNET_SECRET and, for a server, ZIPNET_COMMITTEE_SECRET separately: backups do not include \
         them",
    );
    Ok(0)
}
