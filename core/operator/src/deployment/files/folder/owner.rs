//! Holds a folder's description to its operator's key.

use std::path::Path;

use zipnet_core::types::id::PeerId;

use super::Deployment;
use crate::deployment::files::own_key::{OWN_KEY, read, recall, server_folders, verify};
use crate::deployment::files::statements::signed_here;
use crate::deployment::rules::plan::ownership::Ownership;
use crate::error::CliError;
use crate::system::Mode;

impl Deployment {
    /// Fails if the next description takes this operator's servers from its key. `--force` does not override that.
    pub(crate) fn verify_own_key(&mut self) -> Result<Ownership, CliError> {
        let own = self.ownership()?;
        verify(&own, &self.next.descriptor.operators, &self.next.planned)?;
        let new = own.risks((!self.is_first).then_some(&self.applied), &self.next);
        for accepted in own.risks(None, &self.next).iter().filter(|claim| !new.contains(claim)) {
            self.report.note(OWN_KEY, &accepted.to_string());
        }
        self.risks.extend(new);
        self.own_keys.clone_from(&own.keys);
        self.remember(&own);
        Ok(own)
    }

    pub(crate) fn ownership(&self) -> Result<Ownership, CliError> {
        let mut own = read(&self.files, &server_folders(&self.files, Path::new(""))?)?;
        recall(&mut own, &self.files, &self.statements)?;
        own.servers.retain(|server| !self.next.is_removed(*server));
        Ok(own)
    }

    /// Whether it is for this folder to publish the statements of an operator.
    pub(crate) fn acts_for(&self, key: PeerId) -> bool {
        let runs_its_server =
            || self.next.planned.servers_of(&key).iter().any(|server| self.folder(*server).is_some());
        self.own_keys.contains(&key)
            || signed_here(&self.statements).any(|statement| statement.operator == key)
            || self.own_keys.is_empty() && runs_its_server()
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
                "has no signed request here, so make sure that your key is {}, and pass it to apply as --own-key",
                statement.operator
            );
            for server in statement.declares.servers.intersection(&own.servers) {
                self.report.note(&self.next.name(*server), &text);
            }
        }
    }
}
