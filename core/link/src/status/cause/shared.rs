//! Diagnoses that several roles use: late rounds, connect timeouts, freezes, and links that fail because of attestation or
//! a proxy.

use core::time::Duration;

use zipnet_core::server::LATE;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire::message::Turnout;

use super::Cause;
use crate::status::common::CommonView;
use crate::status::round::{OpenRound, RoundView};
use crate::status::view::View;
use crate::status::{CONNECT_TIMEOUT, PROXY_FAILED};

const _: () = assert!(LATE.as_secs() < CONNECT_TIMEOUT.as_secs(), "LATE is not shorter than CONNECT_TIMEOUT");

/// The open round, if it has waited for too long.
pub(super) fn late(round: &RoundView) -> Option<&OpenRound> {
    round.open.as_ref().filter(|open| open.age >= LATE)
}

pub(super) fn too_few_clients(round: &RoundView) -> Option<Cause> {
    let (clients, floor) = (round.clients, round.min_participants);
    (clients < floor).then_some(Cause::TooFewClients { clients, floor })
}

pub(super) fn too_few_envelopes(round: &RoundView, turnout: &Turnout, away: Vec<PeerId>) -> Cause {
    Cause::TooFewEnvelopes { floor: round.envelopes_needed(turnout.round), turnout: turnout.clone(), away }
}

pub(super) fn timed_out(common: &CommonView, disconnected_for: Duration, answers: bool) -> Option<Cause> {
    (disconnected_for >= CONNECT_TIMEOUT)
        .then(|| Cause::ConnectTimeout { instance: common.instance.clone(), answers })
}

/// Replaces the causes that call a peer absent or late with `resuming`.
pub(super) fn attribute_to_freeze(causes: &mut Vec<Cause>) {
    let lacks_consensus = causes.iter().any(Cause::lacks_consensus);
    if causes.extract_if(.., |cause| follows_from_silence(cause)).count() > 0 {
        causes.insert(0, Cause::Resuming { lacks_consensus });
    }
}

fn follows_from_silence(cause: &Cause) -> bool {
    matches!(cause, Cause::Election { far } if !far.is_empty())
        || matches!(
            cause,
            Cause::NoQuorum { .. }
                | Cause::LinkCut { .. }
                | Cause::BundlesMissing(_)
                | Cause::AggregatorAway(_)
                | Cause::Unsigned { .. }
                | Cause::TooFewEnvelopes { .. }
                | Cause::NoAggregate { .. }
                | Cause::MissingPartial { .. }
                | Cause::AggregateNotApplied { .. }
                | Cause::NoRounds
                | Cause::AggregatorUnreachable(_)
                | Cause::NoUsableRelay(_)
                | Cause::NotCountersigned { .. }
        )
}

/// Adds `evidence-refused` where it applies, and removes its peers from the causes that would report them as down.
pub(super) fn attribute_to_evidence(view: &View, causes: &mut Vec<Cause>) {
    let Some(refusal) = evidence_refused(view).filter(|_| !causes.is_empty()) else { return };
    let (common, linked) = (view.common(), view.linked());
    let mut unlinked = refusal.peers();
    unlinked.retain(|peer| !linked.contains(peer));
    let explains = causes.iter().flat_map(Cause::peers).any(|peer| unlinked.contains(&peer));
    if explains || common.progress.is_stalled() || linked.is_empty() {
        causes.retain_mut(|cause| remains_without(cause, common.me, &unlinked));
        causes.push(refusal);
    }
}

/// Names the peers that would be linked with this node if each accepted the other's evidence.
fn evidence_refused(view: &View) -> Option<Cause> {
    let common = view.common();
    let matters = |peer: &PeerId| match view {
        View::Server(server) => server.consensus.voters.contains(peer),
        _ => true,
    };
    let refused = common.evidence.iter().filter(|(peer, result)| result.is_err() && matters(peer));
    let refused: Vec<_> = refused.map(|(peer, _)| *peer).filter(|peer| *peer != common.me).collect();
    let by: Vec<_> = common.evidence_rejected_by.iter().copied().collect();
    let roles = by.iter().filter_map(|peer| Some((*peer, role(view, peer)?))).collect();
    (!refused.is_empty() || !by.is_empty()).then_some(Cause::EvidenceRefused { refused, by, roles })
}

/// The role of a peer that is known not to be a server.
fn role(view: &View, peer: &PeerId) -> Option<&'static str> {
    let common = view.common();
    match view {
        View::Client(client) if client.routing.as_ref().is_some_and(|it| it.relays.contains(peer)) => {
            Some("relay")
        }
        View::Aggregator(aggregator) if aggregator.relays.iter().any(|(relay, _)| relay == peer) => {
            Some("relay")
        }
        View::Relay(relay) if relay.aggregators.contains(peer) => Some("aggregator"),
        _ => (common.aggregator == Some(*peer) || common.refusing_aggregators.contains(peer))
            .then_some("aggregator"),
    }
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

/// Replaces the causes that only say that nobody was reached with the proxy's answer, if it has given one.
pub(super) fn attribute_to_proxy(view: &View, causes: &mut Vec<Cause>) {
    let Some(note) = view.common().link_notes.iter().find(|note| note.name == PROXY_FAILED) else { return };
    if causes.iter().any(Cause::lacks_any_link) {
        causes.retain(|cause| !cause.lacks_any_link());
        causes.insert(0, Cause::ProxyFailed(note.text.clone()));
    }
}
