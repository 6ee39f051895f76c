//! Tells a peer that is down from one that is not linked because attestation has failed.

use zipnet_core::types::id::{PeerId, Role};

use super::{Cause, View};

/// Adds `evidence-refused` where it applies, and removes its peers from the causes that would report them as down.
pub(super) fn attribute_to_evidence(view: &View, causes: &mut Vec<Cause>) {
    let Some(refusal) = refusal(view).filter(|_| !causes.is_empty()) else { return };
    let mut unlinked = refusal.peers();
    unlinked.retain(|peer| !view.linked.contains(peer));
    let explains = causes.iter().flat_map(Cause::peers).any(|peer| unlinked.contains(&peer));
    if explains || view.is_stalled() || view.linked.is_empty() {
        causes.retain_mut(|cause| remains_without(cause, view.me, &unlinked));
        causes.push(refusal);
    }
}

/// The peers that would be linked with this node if one accepted the other's evidence.
fn refusal(view: &View) -> Option<Cause> {
    let matters = |peer: &PeerId| view.role != Role::Server || view.voters.contains(peer);
    let refused = view.evidence.iter().filter(|(peer, result)| result.is_err() && matters(peer));
    let refused: Vec<_> = refused.map(|(peer, _)| *peer).filter(|peer| *peer != view.me).collect();
    let by: Vec<_> = view.unfit_for.iter().copied().collect();
    let roles = by.iter().filter_map(|peer| Some((*peer, role(view, peer)?))).collect();
    (!refused.is_empty() || !by.is_empty()).then_some(Cause::EvidenceRefused { refused, by, roles })
}

/// The role of a peer that is known not to be a server.
fn role(view: &View, peer: &PeerId) -> Option<&'static str> {
    let is_uplink = view.uplinks.contains(peer);
    if (is_uplink && view.role == Role::Client) || view.relays.iter().any(|(relay, _)| relay == peer) {
        return Some("relay");
    }
    let is_aggregator =
        is_uplink || view.aggregator == Some(*peer) || view.refusing_aggregators.contains(peer);
    is_aggregator.then_some("aggregator")
}

/// Removes peers from a cause that calls them unreachable. Returns whether it still says anything.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other cause calls a peer unreachable")]
fn remains_without(cause: &mut Cause, me: PeerId, peers: &[PeerId]) -> bool {
    match cause {
        Cause::AggregatorAway(aggregator) | Cause::AggregatorUnreachable(aggregator) => {
            !peers.contains(aggregator)
        }
        Cause::LinkCut { one, other } => {
            !((*one == me && peers.contains(other)) || (*other == me && peers.contains(one)))
        }
        Cause::NoQuorum { absent, .. } => {
            absent.retain(|peer| !peers.contains(peer));
            true
        }
        Cause::Unsigned { missing, .. } | Cause::MissingPartial { missing, .. } => {
            missing.retain(|(peer, _)| !peers.contains(peer));
            !missing.is_empty()
        }
        _ => true,
    }
}
