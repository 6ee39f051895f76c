//! What cannot be rehearsed, and what a rehearsal leaves out.

use std::collections::BTreeSet;
use std::time::Duration;

use zipnet_facts::variable::{ALLOWED_SERVERS, Recommended, SEND_DELAY};

use super::State;
use super::script::Pace;
use super::setup::{self, SEND_DELAY_MAX};
use super::topology::Topology;
use crate::deployment::rules::configuration::{Configuration, lists_of};
use crate::deployment::rules::derive;
use crate::deployment::rules::description::Description;
use crate::deployment::rules::error::Error;
use crate::deployment::rules::group::is_fixed_by_descriptor;
use crate::deployment::rules::node::{ARCHIVE_OPTIONS, Kind};

/// The largest committee that every run of CI simulates.
const SERVERS_MAX: usize = 25;
const NODES_MAX: usize = 100;
const VECTOR_BYTES_MAX: usize = 1 << 20;
/// With longer rounds, a rehearsal may not fit into the day that a scenario can last.
const ROUND_MAX: Duration = Duration::from_secs(600);

/// Why a change cannot be rehearsed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Limit {
    #[error("the change also cancels the removal of a server, and the state of that removal is unknown")]
    CancelledRemoval,
    #[error("a rehearsal needs at least one {} before and after the change", .0.name())]
    NoNode(Kind),
    #[error("fewer operators have a server than the descriptor requires")]
    TooFewOperators,
    #[error("{ALLOWED_SERVERS} of {0} names no server of the description")]
    ForeignServers(String),
    #[error("a rehearsal has {least} to {most} {what}, and this one would have {count}")]
    Size { what: &'static str, count: usize, least: usize, most: usize },
    #[error("a rehearsal has a round period and deadline of at most {} seconds", ROUND_MAX.as_secs())]
    LongRounds,
    #[error("the simulator can give a first server only to a new operator, and only one")]
    FirstServer,
    #[error(transparent)]
    FollowUp(#[from] Error),
}

pub(super) fn check(topology: &Topology, before: &State, after: &State, pace: Pace) -> Result<(), Limit> {
    let (old, new) = (&before.description, &after.description);
    let servers = topology.select(|node| node.kind == Kind::Server).len();
    let mut sizes =
        vec![("servers", servers, 1, SERVERS_MAX), ("simulated nodes", topology.nodes.len(), 1, NODES_MAX)];
    for description in [old, new] {
        let params = description.descriptor.params;
        sizes.push(("bytes in a round", params.vector_bytes(), 1, VECTOR_BYTES_MAX));
        if params.code().is_none() {
            // These are the ranges of the scenario format.
            sizes.push(("slots", params.num_slots() as usize, 1, 4096));
            sizes.push(("bytes in a slot", params.slot_bytes(), 32, 65_536));
            sizes.push(("bytes in a tag", params.tag_len(), 8, 31));
        }
        for kind in [Kind::Server, Kind::Aggregator, Kind::Client] {
            if description.entries(kind).is_empty() {
                return Err(Limit::NoNode(kind));
            }
        }
        if description.planned.min_operators() as usize > topology.operators_of(&description.descriptor).len()
        {
            return Err(Limit::TooFewOperators);
        }
    }
    for state in [before, after] {
        let lists = state.local.iter().filter_map(|(peer, node)| Some((*peer, node.peers(ALLOWED_SERVERS)?)));
        for (peer, listed) in lists {
            if listed.iter().all(|it| state.description.node(*it).is_none()) {
                return Err(Limit::ForeignServers(state.description.name(peer)));
            }
        }
    }
    if let Some((what, count, least, most)) =
        sizes.into_iter().find(|(_, count, least, most)| count < least || count > most)
    {
        return Err(Limit::Size { what, count, least, most });
    } else if pace.period.max(pace.deadline) > ROUND_MAX {
        return Err(Limit::LongRounds);
    } else if new.planned.active().any(|it| topology.first_server(it.operator).is_none()) {
        return Err(Limit::FirstServer);
    }
    Ok(())
}

pub(super) fn notes(topology: &Topology, before: &State, after: &State) -> Vec<String> {
    let (old, new) = (&before.description, &after.description);
    let has_moved =
        new.nodes.iter().any(|node| old.node(node.peer).is_some_and(|it| it.address != node.address));
    let is_long = |rounds: &str| rounds.parse().is_ok_and(|rounds: u32| rounds > SEND_DELAY_MAX);
    let (mut ignored, mut has_long_delay) = (BTreeSet::new(), false);
    for State { description, local, archives } in [before, after] {
        let is_edited = archives.iter().any(|archive| is_edited_archive(description, archive));
        ignored.extend(is_edited.then(|| "the edits in an archive's folder".to_owned()));
        ignored.extend(description.descriptor.attestation.map(|_| "attestation".to_owned()));
        has_long_delay |= description.settings.get(SEND_DELAY).is_some_and(|it| is_long(it));
        for (peer, node) in local {
            has_long_delay |= node.settings.get(SEND_DELAY).is_some_and(is_long);
            let edits = description.kind_of(*peer).into_iter().flat_map(|kind| unsimulated(kind, node));
            ignored.extend(edits.map(str::to_owned));
            let lists = description.kind_of(*peer).into_iter().flat_map(lists_of).map(|list| list.variable);
            let unknown = lists.filter(|name| node.entries(name).is_none());
            ignored.extend(unknown.map(|name| format!("a {name} that is unset or elsewhere")));
        }
    }
    ignored.extend(has_moved.then(|| "the addresses in the nodes' settings".to_owned()));
    ignored.extend(
        (old.descriptor.universe != new.descriptor.universe).then(|| "the change of the universe".to_owned()),
    );
    ignored.extend(
        (old.descriptor.archives != new.descriptor.archives)
            .then(|| "which archives a reader knows".to_owned()),
    );
    let ignored = String::from_iter(ignored.iter().map(|it| format!("; {it}")));

    let Topology { omitted, listed, .. } = topology;
    let is_partial = new.nodes.iter().any(|node| !after.local.contains_key(&node.peer));
    let notes = [
        (true, format!("not simulated: your network and machines{ignored}")),
        (
            *omitted > 0,
            format!("{omitted} of the {listed} clients are left out, and the floors are lowered to match"),
        ),
        (has_long_delay, format!("the send delay is cut to {SEND_DELAY_MAX} rounds")),
        (
            is_partial,
            "nodes without a folder here get the shared settings, and the timing of yours".to_owned(),
        ),
        (old.unpublished().next().is_some(), "the steps of earlier changes count as done".to_owned()),
    ];
    notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)).collect()
}

/// The settings that were added to a node's folder, and that its simulated node does not get.
fn unsimulated(kind: Kind, node: &Configuration) -> impl Iterator<Item = &'static str> {
    kind.variables()
        .filter(|variable| {
            variable.policy().recommended == Recommended::Default && !is_fixed_by_descriptor(variable)
        })
        .map(|variable| variable.name)
        .filter(move |name| {
            node.settings.get(name).is_some()
                && setup::variables(kind).all(|simulated| simulated.name != *name)
        })
}

/// A simulated archive has only what the description gives it.
fn is_edited_archive(description: &Description, archive: &Configuration) -> bool {
    let mut plain = derive::common(description, Kind::Archive).settings;
    plain.set(ARCHIVE_OPTIONS.0, ARCHIVE_OPTIONS.1);
    archive.settings.names().any(|name| archive.settings.get(name) != plain.get(name))
        || archive
            .descriptor
            .as_ref()
            .is_none_or(|own| own.fingerprint() != description.descriptor.fingerprint())
}
