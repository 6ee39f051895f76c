//! Replays attestation evidence on another connection: from a peer with the attested node's secret, or back to that node.

use core::fmt;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::frame::Frame;
use zipnet_sim_world::util::lock;

/// The latest attestation evidence that each node presented. Clones share state.
#[derive(Clone, Default)]
pub struct Shown(Option<Arc<Mutex<Evidence>>>);

/// Evidence by presenting peer, encoded as in the hello.
type Evidence = BTreeMap<PeerId, Vec<u8>>;

impl Shown {
    /// Creates an active recorder. A default [`Shown`] records nothing and has no overhead.
    pub fn noted() -> Self {
        Self(Some(Arc::default()))
    }

    /// Records the evidence in an outgoing hello or, if `borrows` names a node, returns the hello with that node's evidence.
    pub(super) fn pass(&self, from: PeerId, borrows: Option<PeerId>, message: &[u8]) -> Option<Bytes> {
        let mut shown = lock(self.0.as_ref()?);
        let Ok(Frame::Hello(mut hello)) = Frame::decode(message) else { return None };
        if let Some(other) = borrows {
            hello.attestation = Some(shown.get(&other)?.clone());
            return Some(Frame::Hello(hello).encode().into());
        }
        shown.extend(hello.attestation.map(|evidence| (from, evidence)));
        None
    }
}

impl fmt::Debug for Shown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Shown({})", self.0.is_some())
    }
}
