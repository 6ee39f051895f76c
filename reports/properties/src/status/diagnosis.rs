//! Checks, for the `status` property, a node's causes against the true state of the other nodes.
//!
//! The choice among several true causes, and their wording, are left to the unit tests of `zipnet_link::status`.

use zipnet_core::types::id::PeerId;
use zipnet_link::config::Part;
use zipnet_link::status::View;

use super::process::Process;
use super::{Reading, is_overdue};

pub(super) fn check(reading: &Reading<'_>) -> Result<(), String> {
    check_relay(reading)?;
    check_roles(reading)
}

/// A stalled relay must report the cause that is true. It cannot know whether an aggregator that has not accepted it has
/// taken over, so it may add the other one.
fn check_relay(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { view, status, .. } = *reading;
    let View::Relay(relay) = view else { return Ok(()) };
    let is_stalled = relay.common.aggregator.is_some() && is_overdue(view);
    let cause = match is_stalled.then(|| is_left_out(reading, &relay.unaccepted_by)).flatten() {
        Some(true) => "relay-unused",
        Some(false) => "no-broadcast",
        None => return Ok(()),
    };
    if status.causes.iter().any(|it| it.name == cause) {
        return Ok(());
    }
    Err(format!("does not report the cause {cause}, which the aggregator of the newest round shows"))
}

/// Whether the aggregator of the newest round is among those that have not accepted a relay. `None` if it is unclear
/// which aggregator is in use, or if an acceptance may be on its way.
fn is_left_out(Reading { own, all, cluster, .. }: &Reading<'_>, unaccepted_by: &[PeerId]) -> Option<bool> {
    let in_use = all.openings.values().next()?.aggregator;
    let is_changing = all.processes.values().any(|it| it.applied.aggregator.is_some_and(|it| it != in_use));
    if is_changing || all.logs.len() > 1 || cluster.has_had_byzantine_node() {
        return None;
    }
    if unaccepted_by.contains(&in_use) {
        return Some(true);
    }
    let omits = |it: &Process| matches!(&it.part, Part::Aggregator(part) if !part.relays.contains(&own.peer));
    unaccepted_by.iter().any(|peer| all.process_of(peer).is_some_and(omits)).then_some(false)
}

/// A peer that refuses a node's evidence is named with its true role, if the node can know that.
fn check_roles(Reading { view, status, own, all, .. }: &Reading<'_>) -> Result<(), String> {
    let Some(cause) = status.causes.iter().find(|it| it.name == "evidence-refused") else { return Ok(()) };
    for peer in &view.common().evidence_rejected_by {
        let is_configured = match view {
            View::Relay(relay) => relay.aggregators.contains(peer),
            View::Client(client) => client.routing.iter().any(|routing| routing.relays.contains(peer)),
            _ => view.relays().iter().any(|(it, _)| it == peer),
        };
        let is_known =
            view.common().aggregator == Some(*peer) || view.common().refusing_aggregators.contains(peer);
        let is_aggregator = if is_configured { own.is_relay() } else { is_known };
        let role = match all.process_of(peer).map(|other| (&other.part, other.is_relay())) {
            Some((Part::Server(_), _)) if !is_configured && !is_known => "server",
            Some((_, true)) if is_configured && !own.is_relay() => "relay",
            Some((Part::Aggregator(_), false)) if is_aggregator => "aggregator",
            _ => continue,
        };
        let name = format!("{role}-{}", peer.short());
        if !cause.text.contains(&name) {
            return Err(format!("says {:?}, which does not name {name}", cause.text));
        }
    }
    Ok(())
}
