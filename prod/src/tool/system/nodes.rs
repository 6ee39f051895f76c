//! The nodes of this machine, which answer at their admin sockets.

use std::path::Path;

use zipnet_link::admin::Answer;
use zipnet_operator::system::{Nodes, Pending, Place};
use zipnet_process::admin;
use zipnet_world::disk::Folder;

pub(super) struct Sockets;

impl Nodes for Sockets {
    fn ask<'a>(
        &'a self,
        place: &'a Place,
        path: &'a str,
        body: Option<Vec<u8>>,
    ) -> Pending<'a, Result<Answer, String>> {
        match place {
            Place::Folder(folder) => Box::pin(admin::ask(folder, path, body)),
            Place::Endpoint(endpoint) => Box::pin(admin::ask_remote(endpoint, path)),
        }
    }

    fn is_answered<'a>(&'a self, state: &'a Path) -> Pending<'a, bool> {
        Box::pin(admin::is_answered(state))
    }

    fn is_in_use(&self, state: &Path) -> bool {
        Folder::check_free(state).is_err()
    }
}
