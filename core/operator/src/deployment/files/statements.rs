//! The operators' keys, and their statements in `statements/`, from where they are published.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::Statement;
use zipnet_link::config::descriptor::{parse_statement, statement_text};

use crate::deployment::rules::description::Description;
use crate::descriptor;
use crate::descriptor::adoption::adopt;
use crate::error::CliError;
use crate::system::Host;
use crate::writes::Files;

pub(super) const FOLDER: &str = "statements";
/// Where `init` writes the operators' keys.
pub(crate) const OFFLINE: &str = "offline";

pub(crate) fn stored(files: &Files) -> Result<BTreeMap<PathBuf, Statement>, CliError> {
    let paths = files_in(files, FOLDER, "json")?.into_iter();
    paths
        .map(|path| {
            Ok((path.clone(), descriptor::read(files.host(), &files.root().join(path), parse_statement)?))
        })
        .collect()
}

/// Plans the stored statements that are newer than the description's.
pub(crate) fn plan_stored(
    description: &mut Description,
    stored: &BTreeMap<PathBuf, Statement>,
    files: &Files,
) -> Result<(), CliError> {
    for (path, statement) in stored {
        if description.planned.get(&statement.operator).is_some() {
            adopt(&mut description.planned, statement).map_err(|reason| files.unreadable(path, reason))?;
        }
    }
    Ok(())
}

/// Keeps a copy beside each key, so that it never signs two statements with one number. A key may come from a pipe.
pub(crate) fn record_signed(host: &Host, signed: &BTreeMap<PathBuf, Statement>) {
    for (path, statement) in signed {
        if let Err(reason) = host.disk().replace(path, statement_text(statement).as_bytes()) {
            host.to_stderr(&format!(
                "warning: failed to write {}: {reason}; sign this key's next statement in a folder that has this change",
                path.display()
            ));
        }
    }
}

/// The stored statements that a command has signed in this folder.
pub(crate) fn signed_here(stored: &BTreeMap<PathBuf, Statement>) -> impl Iterator<Item = &Statement> {
    let own =
        stored.iter().filter(|(path, statement)| path.file_stem() != Some(received_name(statement).as_ref()));
    own.map(|(_, statement)| statement)
}

pub(super) fn received_name(statement: &Statement) -> String {
    format!("{}-{}", statement.operator.short(), statement.declares.sequence)
}

pub(super) fn files_in(files: &Files, folder: &str, extension: &str) -> Result<Vec<PathBuf>, CliError> {
    let names = files.names(Path::new(folder))?.into_iter();
    Ok(names
        .filter(|name| name.extension() == Some(extension.as_ref()))
        .map(|name| Path::new(folder).join(name))
        .collect())
}
