//! Whether the committee has refused this node.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::types::id::PeerId;
use zipnet_facts::{ExitCode, Refusal};

/// How long a refused node waits for its other bootstrap peers to accept it. Otherwise the fastest one would decide.
pub(crate) const REFUSAL_GRACE: Duration = Duration::from_secs(3);

/// The committee has refused this node if a configured peer refused it for a committee-wide reason and no server accepted
/// it.
///
/// A single server must not be able to stop a node that the others accept, and a peer learned from gossip cannot stop it at
/// all.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    accepted: bool,
    refused: BTreeMap<PeerId, Refusal>,
}

impl Admission {
    /// Starts with no answers.
    #[must_use]
    pub const fn new() -> Self {
        Self { accepted: false, refused: BTreeMap::new() }
    }

    /// A server accepted this node's hello. Holds for the life of the process.
    pub fn accepted(&mut self, server: PeerId) {
        self.accepted = true;
        self.refused.remove(&server);
    }

    /// A peer that the operator named refused this node's hello.
    pub fn refused(&mut self, peer: PeerId, reason: Refusal) {
        self.refused.insert(peer, reason);
    }

    /// Whether this peer has refused the node.
    pub(crate) fn has_refused(&self, peer: &PeerId) -> bool {
        self.refused.contains_key(peer)
    }

    /// The refusal that must stop the node, with its exit code.
    #[must_use]
    pub fn verdict(&self) -> Option<(Refusal, ExitCode)> {
        if self.accepted {
            return None;
        }
        self.refused.values().find_map(|reason| Some((*reason, reason.exit_code()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::peer;

    #[test]
    fn one_server_alone_stops_nobody_whom_another_accepts() {
        let mut admission = Admission::new();
        assert_eq!(admission.verdict(), None);
        admission.refused(peer(1), Refusal::TwoLogs);
        assert_eq!(admission.verdict(), None, "not a reason to stop for");
        admission.refused(peer(2), Refusal::GroupProof);
        assert_eq!(admission.verdict(), Some((Refusal::GroupProof, ExitCode::Refused)));
        admission.accepted(peer(3));
        assert_eq!(admission.verdict(), None);
    }
}
