//! Whether the committee has refused this node.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::signatures::descriptor::Pins;
use zipnet_core::types::id::PeerId;
use zipnet_facts::{ExitCode, Refusal};

/// How long a refused node waits for its other bootstrap peers to accept it. Otherwise the fastest one would decide.
pub(crate) const REFUSAL_GRACE: Duration = Duration::from_secs(3);

/// The committee has refused this node if most of the peers that speak for it have done so for a committee-wide reason,
/// and the node was never accepted.
///
/// A single server must not be able to stop a node that the others accept, and a peer learned from gossip cannot stop it at
/// all.
#[derive(Clone, Debug, Default)]
pub struct Admission {
    accepted: bool,
    refused: BTreeMap<PeerId, Refusal>,
    /// Whether the last [`Self::count`] found too few refusals.
    is_minority: bool,
}

impl Admission {
    /// Starts with no answers.
    #[must_use]
    pub const fn new() -> Self {
        Self { accepted: false, refused: BTreeMap::new(), is_minority: false }
    }

    /// A server accepted this node's hello. Holds for the life of the process, unless it is retired.
    pub fn accepted(&mut self, server: PeerId) {
        self.accepted = true;
        self.refused.remove(&server);
    }

    /// The node has verified a header or record, so its settings fit the committee's. Holds for the life of the process.
    pub(crate) const fn takes_part(&mut self) {
        self.accepted = true;
    }

    /// Lets refusals stop the node again, because it may have been retired since it was accepted.
    pub(crate) const fn reopen(&mut self) {
        self.accepted = false;
    }

    /// Counts the refusals for a committee-wide reason. They stop the node only if they are a majority of `deciding`.
    pub(crate) fn count(&mut self, deciding: &Pins) {
        let is_final = |peer: &PeerId| self.refused.get(peer).is_some_and(|it| it.exit_code().is_some());
        self.is_minority = !deciding.are_convinced(is_final);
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
        if self.accepted || self.is_minority {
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

    #[test]
    fn only_most_operators_stop_a_node_and_only_before_it_takes_part() {
        let by_operator = vec![[1, 2, 3].map(peer).into(), [peer(4)].into(), [peer(5)].into()];
        let (pins, mut admission) = (Pins { by_operator, ..Pins::default() }, Admission::new());
        let mut stops = |server, reason| {
            admission.refused(peer(server), reason);
            admission.count(&pins);
            admission.verdict().is_some()
        };
        assert!(![1, 2, 3, 9].into_iter().any(|server| stops(server, Refusal::Parameters)));
        assert!(!stops(4, Refusal::Full) && stops(5, Refusal::Parameters));
        admission.takes_part();
        assert_eq!(admission.verdict(), None);
    }
}
