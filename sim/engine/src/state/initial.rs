//! What each node was given before the first step.

use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;

use crate::site::cast::{Cast, NodeId};

#[derive(Clone, Debug)]
pub(crate) struct InitialSetup {
    pub(crate) peer: PeerId,
    pub(crate) variables: BTreeMap<String, String>,
    /// The operator, server and participant floors of its descriptor.
    pub(crate) floors: Option<[u32; 3]>,
}

impl InitialSetup {
    pub(super) fn of(cast: &Cast, node: NodeId) -> Self {
        Self {
            peer: cast.peer(node),
            variables: cast.variables_without_addresses(node),
            floors: cast.descriptor_terms(node).map(|(floors, _)| floors),
        }
    }
}
