//! Reads the server requests in a folder, and holds a descriptor to the rule of [`Ownership`].

use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::Operators;

use super::folder::Deployment;
use super::node::Kind;
use super::node_folder::{REMOVED, REQUEST};
use super::plan::ownership::Ownership;
use super::request::Request;
use super::writes::Files;
use crate::error::{CliError, bail};

impl Deployment {
    /// Fails if the next description takes this operator's servers from its key. `--force` does not override that.
    pub(super) fn verify_own_key(&mut self) -> Result<Ownership, CliError> {
        let mut own = read(&self.files, &server_folders(&self.files, Path::new(""))?)?;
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
        Ok(own)
    }

    /// Shows the keys for comparison if no signed request could verify them.
    pub(super) fn note_unverified_keys(&mut self, own: &Ownership) {
        for statement in self.next.planned.statements().filter(|_| own.signed.is_empty()) {
            let text =
                format!("has no signed request here, so make sure that your key is {}", statement.operator);
            for server in statement.declares.servers.intersection(&own.servers) {
                self.report.note(&self.next.name(*server), &text);
            }
        }
    }
}

/// The servers' folders in a deployment folder.
pub(super) fn server_folders(files: &Files, deployment: &Path) -> Result<Vec<PathBuf>, CliError> {
    let mut names = files.names(deployment)?;
    names.retain(|name| Kind::named(&name.to_string_lossy()) == Some(Kind::Server));
    Ok(names.iter().map(|name| deployment.join(name)).collect())
}

pub(super) fn read(files: &Files, folders: &[PathBuf]) -> Result<Ownership, CliError> {
    let mut own = Ownership::default();
    for folder in folders.iter().filter(|folder| files.exists(folder.join(REQUEST))) {
        let is_removed = files.exists(folder.join(REMOVED));
        let servers = match Request::read(&files.root().join(folder).join(REQUEST)) {
            Ok(Request::Node { node, .. }) => [node.peer].into(),
            Ok(Request::Operator(statement)) => {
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

pub(super) fn verify(own: &Ownership, published: &Operators, planned: &Operators) -> Result<(), CliError> {
    if let Err(violation) = own.verify(published, planned) {
        bail!(
            "{violation}\nOther operators could replace your server and identify authors, so tell the members not to use \
             this descriptor.\nIf you have changed your key yourself, copy its .last file over `{REQUEST}` in the \
             server's folder. If your server has left for good, delete its folder."
        );
    }
    Ok(())
}
