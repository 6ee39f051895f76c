//! The file from which a server or aggregator offers the description to the other operators.

use std::path::PathBuf;

use zipnet_link::connection::offer::{self, Names};

use super::{Deployment, naming};
use crate::deployment::files::node_folder::SETTINGS;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::error::CliError;
use crate::system::Mode;

impl Deployment {
    /// Reports the offers that saving would write. Call it after planning, because any other change implies them.
    pub(crate) fn report_offers(&mut self) -> Result<(), CliError> {
        if self.report.has_changes() {
            return Ok(());
        }

        for (name, path, wanted) in self.offer_files()? {
            if !self.files.read(&path).is_ok_and(|stored| stored.as_deref() == Some(wanted.as_bytes())) {
                self.report.changed(&name, "offers this description to the other operators".to_owned());
            }
        }
        Ok(())
    }

    pub(super) fn save_offers(&mut self) -> Result<(), CliError> {
        for (_, path, offer) in self.offer_files()? {
            self.files.update(path, offer, Mode::Public);
        }
        Ok(())
    }

    /// The name of each node that makes an offer, with the path and text of its file. Only servers have the names.
    fn offer_files(&self) -> Result<Vec<(String, PathBuf, String)>, CliError> {
        if !self.is_independent() {
            return Ok(Vec::new());
        }
        let members = naming::shared(self)?;
        let names = Names { members, bots: &self.newcomers.bots & &self.next.pending };
        let file = |folder: &NodeFolder| {
            let offer = self.next.offer();
            let offer = if folder.kind == Kind::Server { offer.with_names(&names) } else { offer };
            (folder.name.clone(), folder.path(offer::FILE), offer.text())
        };
        Ok(self.folders.iter().filter(|folder| self.makes_offer(folder)).map(file).collect())
    }

    /// A server that was just removed does too, because it may be the only one that its operator has here.
    fn makes_offer(&self, folder: &NodeFolder) -> bool {
        let is_leaving = folder.is_removed && self.files.exists(folder.path(SETTINGS));
        folder.kind <= Kind::Aggregator && (folder.is_in_use() || is_leaving)
    }
}
