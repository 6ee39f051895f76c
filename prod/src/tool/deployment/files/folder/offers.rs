//! The file from which a server or aggregator offers the description to the other operators.

use std::path::PathBuf;

use zipnet_link::connection::offer;

use super::Deployment;
use crate::tool::deployment::files::node_folder::SETTINGS;
use crate::tool::deployment::rules::local::NodeFolder;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::writes::Mode;

impl Deployment {
    /// Reports the offers that saving would write. Call it after planning, because any other change implies them.
    pub(crate) fn report_offers(&mut self) {
        if self.report.has_changes() {
            return;
        }

        let wanted = self.next.offer().text();
        for (name, path) in self.offer_files() {
            if !self.files.read(&path).is_ok_and(|stored| stored.as_deref() == Some(wanted.as_bytes())) {
                self.report.changed(&name, "offers this description to the other operators".to_owned());
            }
        }
    }

    pub(super) fn save_offers(&mut self) {
        let offer = self.next.offer().text();
        for (_, path) in self.offer_files() {
            self.files.update(path, &offer, Mode::Public);
        }
    }

    /// The name and file of each node that makes an offer.
    fn offer_files(&self) -> Vec<(String, PathBuf)> {
        if !self.is_independent() {
            return Vec::new();
        }
        let offering = self.folders.iter().filter(|folder| self.makes_offer(folder));
        offering.map(|folder| (folder.name.clone(), folder.path(offer::FILE))).collect()
    }

    /// A server that was just removed does too, because it may be the only one that its operator has here.
    fn makes_offer(&self, folder: &NodeFolder) -> bool {
        let is_leaving = folder.is_removed && self.files.exists(folder.path(SETTINGS));
        folder.kind <= Kind::Aggregator && (folder.is_in_use() || is_leaving)
    }
}
