//! What cannot be rehearsed, and what a rehearsal leaves out.

use std::collections::BTreeSet;
use std::time::Duration;

use zipnet_facts::Variable;
use zipnet_facts::variable::{CADENCE, Recommended, SEND_DELAY};
use zipnet_link::config::descriptor::ClientSettings;

use super::State;
use super::script::Pace;
use super::settings::{self, SEND_DELAY_MAX};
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
    #[error(
        "a rehearsal cannot move a node while the servers start a new log: make these changes one after the other"
    )]
    MoveWithNewLog,
    #[error("the simulated copy cannot have this change, because it leaves out or scales down what differs")]
    NoChange,
    #[error("a rehearsal needs at least one {} before and after the change", .0.name())]
    NoNode(Kind),
    #[error("fewer operators have a server than the descriptor requires")]
    TooFewOperators,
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
    if old.descriptor.params != new.descriptor.params
        && new.nodes.iter().any(|it| new.move_since(old, it.peer).is_some())
    {
        return Err(Limit::MoveWithNewLog);
    }
    let servers = topology.select(|node| node.kind == Kind::Server).len();
    let mut sizes =
        vec![("servers", servers, 1, SERVERS_MAX), ("simulated nodes", topology.nodes.len(), 1, NODES_MAX)];
    for description in [old, new] {
        let params = description.descriptor.params;
        sizes.push(("bytes in a round", params.vector_bytes(), 1, VECTOR_BYTES_MAX));
        for kind in [Kind::Server, Kind::Aggregator, Kind::Client] {
            if description.entries(kind).is_empty() {
                return Err(Limit::NoNode(kind));
            }
        }
        if description.planned.min_operators() as usize > description.planned.active().count() {
            return Err(Limit::TooFewOperators);
        }
    }
    let counted = topology.find(old.counted()).len();
    sizes.push(("counted members", counted, 2, NODES_MAX));
    let is_simulated =
        |key| topology.operators.iter().any(|it| it.key == key && (it.is_founder || it.servers.len() == 1));
    if let Some((what, count, least, most)) =
        sizes.into_iter().find(|(_, count, least, most)| count < least || count > most)
    {
        return Err(Limit::Size { what, count, least, most });
    } else if pace.period.max(pace.deadline) > ROUND_MAX {
        return Err(Limit::LongRounds);
    } else if new.planned.active().any(|it| !is_simulated(it.operator)) {
        return Err(Limit::FirstServer);
    }
    Ok(())
}

pub(super) fn notes(topology: &Topology, before: &State, after: &State) -> Vec<String> {
    let (old, new) = (&before.description, &after.description);
    let is_long = |rounds: &str| rounds.parse().is_ok_and(|rounds: u32| rounds > SEND_DELAY_MAX);
    let (mut ignored, mut has_long_delay) = (BTreeSet::new(), false);
    for State { description, local, archives, .. } in [before, after] {
        let is_edited = archives.iter().any(|archive| is_edited_archive(description, archive));
        ignored.extend(is_edited.then(|| "the edits in an archive's folder".to_owned()));
        ignored.extend(description.descriptor.attestation.map(|_| "attestation".to_owned()));
        has_long_delay |= description.settings.get(SEND_DELAY).is_some_and(|it| is_long(it));
        for (peer, node) in local {
            let edits =
                description.kind_of(*peer).into_iter().flat_map(|kind| unsimulated(description, kind, node));
            ignored.extend(edits.map(str::to_owned));
        }
    }
    ignored.extend(
        (old.descriptor.universe != new.descriptor.universe).then(|| "the change of the universe".to_owned()),
    );
    ignored.extend(
        (old.descriptor.archives != new.descriptor.archives)
            .then(|| "which archives a reader knows".to_owned()),
    );
    let cadences = [old, new].map(|it| it.descriptor.client_settings.get(CADENCE));
    ignored.extend(cadences.iter().flatten().any(|it| *it != "1").then(|| "the cadence".to_owned()));
    let order = |one: &Description, other: &Description| {
        Vec::from_iter(one.of_kind(Kind::Aggregator).map(|it| it.peer).filter(|it| other.node(*it).is_some()))
    };
    ignored
        .extend((order(old, new) != order(new, old)).then(|| "the new order of the aggregators".to_owned()));
    let ignored = String::from_iter(ignored.iter().map(|it| format!("; {it}")));

    let Topology { omitted, listed, .. } = topology;
    let is_partial =
        new.nodes.iter().any(|node| node.kind != Kind::Reader && !after.local.contains_key(&node.peer));
    let notes = [
        (true, format!("not simulated: your network and machines{ignored}")),
        (
            *omitted > 0,
            format!("{omitted} of the {listed} clients are left out, and the floors are adjusted to match"),
        ),
        (has_long_delay, format!("the send delay is cut to {SEND_DELAY_MAX} rounds")),
        (
            is_partial,
            "nodes without a folder here get the shared settings, and your nodes' timeouts".to_owned(),
        ),
        (old.unpublished().next().is_some(), "the steps of earlier changes count as done".to_owned()),
    ];
    notes.into_iter().filter_map(|(applies, note)| applies.then_some(note)).collect()
}

/// The settings that were edited in a node's folder, and that its simulated node gets from the description.
fn unsimulated(description: &Description, kind: Kind, node: &Configuration) -> Vec<&'static str> {
    let common = derive::common(description, kind);
    let is_added = |variable: &&Variable| {
        variable.policy().recommended == Recommended::Default && !is_fixed_by_descriptor(variable)
    };
    let carried = ClientSettings::carried().filter(|variable| common.settings.get(variable.name).is_some());
    let names = kind.variables().filter(is_added).chain(carried).map(|variable| variable.name);
    let mut edited = Vec::from_iter(names.filter(|name| {
        node.settings.get(name).is_some_and(|own| Some(own) != common.settings.get(name))
            && settings::editable(kind).all(|simulated| simulated.name != *name)
    }));
    edited.extend(
        lists_of(kind).map(|list| list.variable).filter(|name| node.peers(name) != common.peers(name)),
    );
    edited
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
