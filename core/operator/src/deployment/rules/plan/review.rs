//! Checks a description that did not come from a command in this folder: an edit, a merge or another operator's copy.

use std::collections::BTreeSet;

use zipnet_core::signatures::descriptor::Declaration;
use zipnet_core::types::id::PeerId;
use zipnet_facts::deployment::send_delay_at;
use zipnet_facts::variable::SEND_DELAY;

use super::agreement::is_stricter_for_clients;
use super::risk::Risk;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::settings::SHARED;
use crate::deployment::rules::traffic::period;

/// One change may admit this share of the members, and remove as many. It is that of the default `--max-absent`.
const TURNOVER_DIVISOR: usize = 5;
/// In a small group, it may admit and remove this many.
const TURNOVER_MIN: usize = 2;

/// A copy is not this many changes ahead. A count at its maximum would win every later merge.
const COUNT_STEP_MAX: u32 = 10_000;

/// Whose folder receives a description.
#[derive(Clone, Debug, Default)]
pub(crate) struct Holder {
    /// The nodes and members whose folders are here.
    pub(crate) nodes: BTreeSet<PeerId>,
    /// Whether it belongs to a member who runs no other node.
    pub(crate) is_member: bool,
    /// Whether it has all nodes, and so gives an edit to all clients alike.
    pub(crate) is_central: bool,
    /// The pending members that its servers may count by now.
    pub(crate) accepted: BTreeSet<PeerId>,
}

/// The reasons not to accept it, besides those of its plan. `own` are the nodes whose folders are here.
pub(crate) fn risks(accepted: &Description, received: &Description, own: &BTreeSet<PeerId>) -> Vec<Risk> {
    let mut risks = Vec::new();
    let older = Vec::from_iter(received.older_settings(accepted));
    if !older.is_empty() {
        risks.push(Risk::OlderSettings(older));
    }
    risks.extend(implausible_count(highest_count(accepted), received));
    // A member's node has no list of clients or servers.
    if !own.is_empty() && own.is_subset(&accepted.members) {
        return risks;
    }
    let gone = Vec::from_iter(Kind::ALL.into_iter().flat_map(|kind| accepted.beyond(received, kind)));
    let lost = Vec::from_iter(
        gone.iter().filter(|peer| !received.is_removed(**peer)).map(|peer| accepted.name(*peer)),
    );
    if !lost.is_empty() {
        risks.push(Risk::UnrecordedRemoval(lost));
    }
    let (mut back, pins) = (received.readmitted_since(accepted), received.pins());
    // A server returns only with its operator's signature, which the plan checks.
    back.retain(|peer| !pins.contains(peer));
    if !back.is_empty() {
        risks.push(Risk::Readmission(back));
    }
    for node in accepted.nodes.iter().filter(|node| own.contains(&node.peer)) {
        match received.node(node.peer) {
            None if node.kind != Kind::Server => risks.push(Risk::OwnNodeRemoved(node.name.clone())),
            Some(other) if node.address.is_some() && other.address != node.address => {
                risks.push(Risk::OwnNodeMoved(node.name.clone()));
            }
            Some(_) | None => {}
        }
    }
    risks.extend(large_turnover(accepted, received));
    risks
}

pub(crate) fn large_turnover(accepted: &Description, received: &Description) -> impl Iterator<Item = Risk> {
    let check = |verb, peers: Vec<PeerId>, listed: usize| {
        let most = (listed / TURNOVER_DIVISOR).max(TURNOVER_MIN);
        (peers.len() > most).then_some(Risk::ManyMembers { verb, peers, listed })
    };
    let listed = accepted.members.len();
    let admission = check("admits", received.beyond(accepted, Kind::Client), listed);
    let removal = check("removes", accepted.beyond(received, Kind::Client), listed);

    // Removing counted members lowers the floor, so pending ones must not raise that limit.
    let counted = accepted.counted();
    let counted_removal = check("removes", Vec::from_iter(&counted - &received.members), counted.len());
    admission.into_iter().chain(removal.or(counted_removal))
}

/// Like [`large_turnover`], for a server that counts these pending members too.
pub(crate) fn large_turnover_with(
    counted: &BTreeSet<PeerId>,
    accepted: &Description,
    received: &Description,
) -> Vec<Risk> {
    let later = Description { pending: &accepted.pending - counted, ..accepted.clone() };
    let mut risks = Vec::from_iter(large_turnover(accepted, received));
    if risks.is_empty() && !counted.is_empty() {
        risks.extend(large_turnover(&later, received));
    }
    risks
}

/// Where a folder's first description is weaker than the defaults, or could make a client stand out. There is nothing else to
/// compare it with.
pub(crate) fn unlike_defaults(description: &Description) -> Vec<String> {
    let send_delay = send_delay_at(period(&description.settings)).to_string();
    let unusual = SHARED.iter().filter_map(|shared| {
        let value = description.settings.get(shared.variable).map(String::as_str);
        let default = if shared.variable == SEND_DELAY { &send_delay } else { shared.recommended() };
        let setting = format!("{} is {}", shared.key(), value.unwrap_or("unset"));
        if shared.weakens(Some(default), value, description.size()) {
            Some(format!("{setting}, which is weaker than the default of {default}"))
        } else {
            is_stricter_for_clients(shared, Some(default), value).then(|| {
                format!("{setting} instead of the default of {default}: make sure that all members have this value")
            })
        }
    });
    unusual.collect()
}

/// The reasons not to accept a folder's first description.
pub(crate) fn first(description: &Description, has_server: bool) -> Vec<Risk> {
    let mut risks = super::flaws(description);
    risks.extend(implausible_count(0, description));
    if has_server {
        risks.extend(super::unsigned_servers(&Description::new(description.descriptor.clone()), description));
    }
    risks.extend((description.floor() < 2).then_some(Risk::NoAnonymity));
    risks
}

/// The reason not to admit the peer of the request in this file.
pub(crate) fn request(description: &Description, peer: PeerId, file: &str) -> Option<Risk> {
    description.is_removed(peer).then(|| Risk::RepeatedRequest(file.to_owned()))
}

/// Continues from a newer statement that a key has signed elsewhere, and that is in this file.
pub(crate) fn catch_up(planned: &mut Declaration, newer: Declaration, file: &str) -> Option<Risk> {
    if newer.servers == planned.servers {
        *planned = newer;
        return None;
    }
    planned.sequence = newer.sequence;
    Some(Risk::UndoneStatement(file.to_owned()))
}

fn highest_count(description: &Description) -> u32 {
    description
        .removals
        .values()
        .map(|it| it.changes)
        .chain(description.revisions.values().copied())
        .max()
        .unwrap_or(0)
}

fn implausible_count(known: u32, received: &Description) -> Option<Risk> {
    let count = highest_count(received);
    (count.saturating_sub(known) > COUNT_STEP_MAX).then_some(Risk::ImplausibleCount(count))
}
