//! `zipnet wipe`: deletes the state folder of a node that is not running.

use std::path::{Path, PathBuf};

use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_process::terminal;
use zipnet_transport::archive::HISTORY;
use zipnet_world::disk::{Content, Folder};

/// Delete the files that a stopped node wrote in its state folder; needs --yes.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The state folder; ZIPNET_STATE_DIR is ignored.
    #[arg(long, value_name = "FOLDER")]
    state_dir: PathBuf,
    /// Delete the state; without this flag, only show what would be deleted and the consequences.
    #[arg(long)]
    yes: bool,
}

/// Deletes a state folder. Without `--yes`, it only explains the consequences.
///
/// # Errors
/// If a node runs there, or a file cannot be deleted.
pub(crate) fn run(arguments: &Arguments) -> Outcome {
    let given = &arguments.state_dir;
    if arguments.yes {
        return wipe(given).map(|()| 0);
    }
    open_and_list(given)?;
    if given.join(HISTORY).is_dir() {
        terminal::to_stderr(
            "this deletes the aggregator's history, so members who are away lose those messages",
        );
    }
    terminal::to_stderr(
        "this deletes the node's log, vote and address book. With the same ZIPNET_SECRET it rejoins \
         its committee as a new member, and its old vote counts until then. If a majority of the \
         committee loses its state at once, the log is lost. Round keys are held in memory only, so \
         this folder contains none. Nothing was deleted. Run again with --yes",
    );
    Ok(1)
}

/// Deletes the files that a node wrote in its state folder, and names them.
pub(crate) fn wipe(given: &Path) -> Result<(), CliError> {
    let (path, folder) = open_and_list(given)?;
    let left = folder.wipe().path_context("failed to wipe", given)?;
    if !left.known.is_empty() {
        bail!("failed to wipe {}: {} reappeared", path.display(), list(&left.known));
    }
    terminal::to_stderr("wiped. If the server was removed permanently, destroy its ZIPNET_SECRET as well");
    Ok(())
}

/// Locks a state folder, and prints its content. Also returns its canonical path.
fn open_and_list(given: &Path) -> Result<(PathBuf, Folder), CliError> {
    let failed = || format!("failed to wipe {}", given.display());
    if !given.is_dir() {
        bail!("failed to wipe {}: there is no such folder", given.display());
    }
    // The target of a symbolic link is wiped, and not the link.
    let path = given.canonicalize().with_context(failed)?;
    let content = Content::of(&path).with_context(failed)?;
    if !content.is_state() {
        bail!("failed to wipe {}: it is not a node's state folder", given.display());
    }
    let folder = Folder::open(&path).failed_to()?;
    // A history has hundreds of files.
    let is_named = |path: &&PathBuf| path.parent().is_none_or(|parent| !parent.starts_with(HISTORY));
    let named = Vec::from_iter(content.known.iter().filter(is_named).cloned());
    terminal::to_stderr(&format!("{}: {}", path.display(), list(&named)));
    if !content.foreign.is_empty() {
        terminal::to_stderr(&format!(
            "these were not created by a node and are kept: {}",
            list(&content.foreign)
        ));
    }
    Ok((path, folder))
}

fn list(paths: &[PathBuf]) -> String {
    paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
}
