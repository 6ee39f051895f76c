//! Which peers were refused, and why.

use std::borrow::Cow;

use litemap::LiteMap;
use zipnet_core::types::id::PeerId;
use zipnet_facts::{Fact, Refusal};

use crate::site::cast::NodeId;

#[derive(Debug, Default)]
pub(crate) struct Refusals {
    /// Every refusal of a link, a header or a request, oldest first.
    all: Vec<RefusedPeer>,
    /// Why a node has last refused a peer, or was refused by it, unless the two have linked since.
    unlinked: LiteMap<(NodeId, PeerId), Refusal>,
    /// Why a peer's attestation evidence was last rejected.
    rejected_evidence: LiteMap<PeerId, String>,
}

#[derive(Clone, Debug)]
struct RefusedPeer {
    sequence: u64,
    peer: PeerId,
    reason: Cow<'static, str>,
}

impl Refusals {
    /// Why a node has no link with some of its peers.
    pub(crate) fn missing_links(&self, node: NodeId) -> impl Iterator<Item = (PeerId, Refusal)> {
        let of_node = self.unlinked.iter().filter(move |((from, _), _)| *from == node);
        of_node.map(|((_, peer), reason)| (*peer, *reason))
    }

    /// Why a peer's attestation evidence was last rejected.
    pub(crate) fn rejected_evidence(&self, peer: &PeerId) -> Option<&str> {
        self.rejected_evidence.get(peer).map(String::as_str)
    }

    /// The reasons for which a peer was refused after the event with this sequence number.
    pub(super) fn reasons_after(&self, peer: PeerId, sequence: u64) -> impl Iterator<Item = &str> {
        let newer = self.all.iter().rev().take_while(move |refused| refused.sequence > sequence);
        newer.filter(move |refused| refused.peer == peer).map(|refused| &*refused.reason)
    }

    pub(super) fn add(&mut self, sequence: u64, peer: PeerId, reason: Cow<'static, str>) {
        self.all.push(RefusedPeer { sequence, peer, reason });
    }

    pub(super) fn follow_links(&mut self, node: NodeId, fact: &Fact) {
        match fact {
            Fact::Linked { peer, .. } => {
                self.unlinked.remove(&(node, *peer));
            }
            Fact::PeerRefused { peer, reason } | Fact::RefusedByPeer { peer, reason } => {
                self.unlinked.insert((node, *peer), *reason);
            }
            Fact::EvidenceRejected { peer, reason, .. } => {
                self.rejected_evidence.insert(*peer, reason.to_string());
            }
            _ => {}
        }
    }
}
