//! Finds out which operator key is a folder's own, and holds a descriptor to the rule of [`Ownership`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_link::config::parse_peer;

use super::node_folder::{REMOVED, REQUEST};
use super::statements;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::ownership::Ownership;
use crate::deployment::rules::request::Request;
use crate::error::{CliError, bail};
use crate::writes::Files;

/// The operator's public keys, one per line. The signed request is deleted with the first server's folder, and this stays.
pub(crate) const OWN_KEY: &str = "own-key";

/// The servers' folders in a deployment folder.
pub(crate) fn server_folders(files: &Files, deployment: &Path) -> Result<Vec<PathBuf>, CliError> {
    let mut names = files.names(deployment)?;
    names.retain(|name| Kind::named(&name.to_string_lossy()) == Some(Kind::Server));
    Ok(names.iter().map(|name| deployment.join(name)).collect())
}

pub(crate) fn read(files: &Files, folders: &[PathBuf]) -> Result<Ownership, CliError> {
    let mut own = Ownership::default();
    for folder in folders.iter().filter(|folder| files.exists(folder.join(REQUEST))) {
        let is_removed = files.exists(folder.join(REMOVED));
        let servers = match Request::read(files.host(), &files.root().join(folder).join(REQUEST)) {
            Ok(Request::Node { node, .. }) => [node.peer].into(),
            Ok(Request::Operator(statement)) => {
                own.keys.insert(statement.operator);
                own.signed.push(statement.clone());
                statement.declares.servers
            }
            // Its operator may have begun to destroy its files.
            Err(_) if is_removed => continue,
            Err(reason) => return Err(reason),
        };
        own.servers.extend(servers.into_iter().filter(|_| !is_removed));
    }
    Ok(own)
}

/// Finds the keys of a deployment folder that has no signed request.
pub(crate) fn recall(
    own: &mut Ownership,
    files: &Files,
    stored: &BTreeMap<PathBuf, Statement>,
) -> Result<(), CliError> {
    let path = Path::new(OWN_KEY);
    if own.keys.is_empty() {
        let text = files.text(path)?.unwrap_or_default();
        let keys: Option<_> = text.split_whitespace().map(parse_peer).collect();
        own.keys = keys
            .ok_or_else(|| files.unreadable(path, "expected your public operator key, as 64 hex digits"))?;
    }
    // A statement that was signed here for one of the folder's servers shows the key too.
    if own.keys.is_empty() {
        let naming = statements::signed_here(stored)
            .filter(|statement| !statement.declares.servers.is_disjoint(&own.servers));
        own.keys = naming.map(|statement| statement.operator).collect();
    }
    Ok(())
}

pub(crate) fn verify(own: &Ownership, published: &Operators, planned: &Operators) -> Result<(), CliError> {
    if let Err(violation) = own.verify(published, planned) {
        bail!(
            "{violation}\nOther operators could replace your server and identify authors, so tell the members not to use \
             this descriptor.\nIf you have changed your key yourself, copy its .last file over `{REQUEST}` in the \
             server's folder. If your server has left for good, delete its folder and `{OWN_KEY}`."
        );
    }
    Ok(())
}
