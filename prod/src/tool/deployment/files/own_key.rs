//! Finds out which operator key is a folder's own, and holds a descriptor to the rule of [`Ownership`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_node::config::parse_peer;

use super::folder::Deployment;
use super::node_folder::{REMOVED, REQUEST};
use super::statements;
use super::writes::{Files, Mode};
use crate::error::{CliError, bail};
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::ownership::Ownership;
use crate::tool::deployment::rules::request::Request;

/// The operator's public keys, one per line. The signed request is deleted with the first server's folder, and this stays.
pub(crate) const OWN_KEY: &str = "own-key";

impl Deployment {
    /// Fails if the next description takes this operator's servers from its key. `--force` does not override that.
    pub(crate) fn verify_own_key(&mut self) -> Result<Ownership, CliError> {
        let mut own = read(&self.files, &server_folders(&self.files, Path::new(""))?)?;
        recall(&mut own, &self.files, &self.statements)?;
        own.servers.retain(|server| !self.next.is_removed(*server));
        verify(&own, &self.next.descriptor.operators, &self.next.planned)?;
        let known = if self.is_first { Vec::new() } else { own.foreign_claims(&self.applied.planned) };
        for (server, key) in own.foreign_claims(&self.next.planned) {
            let (name, text) =
                (self.name(server), format!("is also named by the key {}, which is not yours", key.short()));
            if known.contains(&(server, key)) {
                self.report.note(&name, &text);
            } else {
                self.risks.push(format!("{name} {text}"));
            }
        }
        self.remember(&own);
        Ok(own)
    }

    /// Keeps the keys of the signed requests until the operator resigns.
    fn remember(&mut self, own: &Ownership) {
        let resigns = |key: &PeerId| self.next.planned.servers_of(key).is_empty();
        if own.servers.is_empty() && own.keys.iter().all(resigns) {
            if self.files.exists(OWN_KEY) {
                self.files.delete(OWN_KEY);
            }
        } else if !own.signed.is_empty() {
            let lines = Vec::from_iter(own.keys.iter().map(ToString::to_string));
            self.files.update(OWN_KEY, lines.join("\n") + "\n", Mode::Public);
        }
    }

    /// Reports the nodes' own descriptors that `install` would refuse. Call it after planning, which updates the others.
    pub(crate) fn verify_copies(&mut self, own: &Ownership) {
        for folder in self.folders.iter().filter(|folder| folder.is_active()) {
            if let Some(copy) =
                folder.next.descriptor.as_deref().filter(|copy| **copy != self.next.descriptor)
                && let Err(violation) = own.verify(&copy.operators, &copy.operators)
            {
                self.report.differs(
                    &folder.name,
                    &format!(
                        "{violation}, so other operators could replace your server and identify authors"
                    ),
                );
            }
        }
    }

    /// Shows the keys for comparison if the folder does not know its own.
    pub(crate) fn note_unverified_keys(&mut self, own: &Ownership) {
        for statement in self.next.planned.statements().filter(|_| own.keys.is_empty()) {
            let text = format!(
                "has no signed request here, so make sure that your key is {}, and write it to the file `{OWN_KEY}`",
                statement.operator
            );
            for server in statement.declares.servers.intersection(&own.servers) {
                self.report.note(&self.next.name(*server), &text);
            }
        }
    }
}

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
        let servers = match Request::read(&files.root().join(folder).join(REQUEST)) {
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
    // Releases up to 0.1.2 do not write that file, but their rotation leaves its statement.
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
