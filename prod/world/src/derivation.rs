//! [`zipnet_transport::derivation`] for nodes that may have a server's database.

use std::collections::BTreeMap;
use std::path::Path;

use zipnet_core::types::id::{GroupId, PeerId};
use zipnet_link::config::Config;
use zipnet_node::server::migration::{self, NODE_FILE};
pub use zipnet_transport::derivation::remember;

use crate::read_only;

/// See [`zipnet_transport::derivation::choose`].
pub fn choose(config: &mut Config, environment: &BTreeMap<String, String>) -> Vec<String> {
    zipnet_transport::derivation::choose(config, environment, owner)
}

/// A database that cannot be read is ignored here; the start reports it.
pub(crate) fn owner(folder: &Path) -> Option<(PeerId, GroupId)> {
    migration::owner(&read_only::open(folder, NODE_FILE).ok()??).ok()?
}
