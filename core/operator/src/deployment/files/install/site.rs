//! How a node of a deployment folder runs on this machine.

use std::path::PathBuf;

use zipnet_facts::variable::STATE_DIR;

use super::machine::Machine;
use super::source::identity;
use crate::deployment::rules::local::NodeFolder;
use crate::system::Host;
use crate::writes::Files;

pub(crate) struct Site {
    /// The name of its service, unless it runs from its folder.
    pub(crate) service: Option<String>,
    /// Its state folder. A relative path starts at the deployment folder.
    pub(crate) state: PathBuf,
}

impl Site {
    /// `None` if it has never run from its folder, and is not installed as far as this user can see.
    pub(crate) fn find(files: &Files, folder: &NodeFolder) -> Option<Self> {
        let (settings, mut installed) =
            (&folder.next.settings, Machine::read(files.host()).identities().unwrap_or_default());
        if let Some(name) = identity(folder.peer, settings).and_then(|identity| installed.remove(&identity)) {
            return Some(Self::service(files.host(), &name));
        }
        let state = PathBuf::from_iter(folder.path(settings.get(STATE_DIR).unwrap_or("public")).components());
        files.exists(&state).then_some(Self { service: None, state })
    }

    pub(crate) fn service(host: &Host, name: &str) -> Self {
        Self { service: Some(name.to_owned()), state: Machine::read(host).state(name) }
    }
}
