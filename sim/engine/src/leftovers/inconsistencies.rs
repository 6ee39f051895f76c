//! What is wrong with the machines, identities, statements and settings of the nodes in service.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_facts::deployment::ROUND_PERIOD_MAX;
use zipnet_facts::variable::Holds;
use zipnet_facts::{Variable, duration, variable};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::{Disk, Hosting, Leftover, Platform, Word};

use super::note::{Note, grouped};
use super::survey::Survey;
use crate::observed::in_seconds;
use crate::site::cast::{Cast, NodeId};
use crate::state::Machine;

/// A deadline below this is suspect once `ABANDONED_MANY` consecutive rounds were abandoned.
const DEADLINE_SHORT: Duration = Duration::from_secs(1);
const ABANDONED_MANY: u64 = 10;

/// A duration that differs from its default by this factor may have the wrong unit.
const FAR_FROM_DEFAULT: u32 = 50;

pub(crate) fn inconsistencies(survey: &Survey<'_>) -> Vec<Note> {
    let mut notes = Vec::new();
    notes.extend(shared_identities(survey));
    notes.extend(faulty_machines(survey));
    notes.extend(archive_outage(survey));
    notes.extend(old_votes(survey));
    for home in 0..survey.cast.deployments().len() {
        notes.extend(outdated_statements(survey, home));
    }
    for home in 0..survey.cast.deployments().len() {
        notes.extend(unpublished_servers(survey, home));
    }
    notes.extend(ignored_settings(survey.cast));
    notes.extend(short_deadlines(survey));
    notes.extend(unusual_durations(survey));
    notes
}

/// The settings of hosts that had no effect on their guests.
pub(crate) fn ignored_settings(cast: &Cast) -> impl Iterator<Item = Note> {
    grouped(cast.images.ignored()).into_iter().map(|((name, image), nodes)| {
        let text = format!(
            "{name} of {} is measured with image {image}, and the host's value is ignored",
            cast.names(&nodes)
        );
        Note::on(Leftover::IgnoredSetting, nodes, text)
    })
}

fn shared_identities(survey: &Survey<'_>) -> impl Iterator<Item = Note> {
    let identities = survey.in_service.iter().map(|node| (survey.cast.peer(*node), *node));
    let shared = grouped(identities).into_values().filter(|nodes| nodes.len() > 1);
    shared.map(|nodes| {
        let text = format!("{} have the same identity (ZIPNET_SECRET)", survey.cast.names(&nodes));
        Note::between(Leftover::SharedIdentity, nodes.iter().map(|node| vec![*node]), text)
    })
}

fn faulty_machines(survey: &Survey<'_>) -> Vec<Note> {
    let cast = survey.cast;
    let mut notes = Vec::new();
    for (state, nodes) in faulty(survey, |machine| machine.disk, Disk::Sound) {
        let text = format!("the disk of {} was never repaired: it is still {state}", cast.names(&nodes));
        notes.push(Note::on(Leftover::FaultyDisk, nodes, text));
    }
    for (state, nodes) in faulty(survey, |machine| machine.platform, Platform::Sound) {
        let text = format!("the platform of {} is still in state {state}", cast.names(&nodes));
        notes.push(Note::on(Leftover::FaultyPlatform, nodes, text));
    }
    for (state, nodes) in faulty(survey, |machine| machine.hosting, Hosting::Sound) {
        let text = format!("the web server of the archive {} is still {state}", cast.names(&nodes));
        notes.push(Note::on(Leftover::FaultyWebServer, nodes, text));
    }
    notes
}

/// The nodes on whose machines a part is not sound, by the name of its state.
fn faulty<State: Word + PartialEq>(
    survey: &Survey<'_>,
    part: fn(&Machine) -> Option<State>,
    sound: State,
) -> Vec<(&'static str, Vec<NodeId>)> {
    let states = survey.machines.all().filter_map(|(node, machine)| Some((part(machine)?, node)));
    let faulty = states.filter(|(state, _)| *state != sound).map(|(state, node)| (state.name(), node));
    Vec::from_iter(grouped(faulty))
}

fn archive_outage(survey: &Survey<'_>) -> Option<Note> {
    let (from, to) = survey.machines.longest_archive_outage()?;
    let archives = survey.machines.archives();
    let text = format!(
        "no archive ({}) was running from {} to {}",
        survey.cast.names(archives),
        in_seconds(from),
        in_seconds(to)
    );
    Some(Note::on(Leftover::ArchiveOutage, archives.to_vec(), text))
}

/// Servers that were given another identity while the old one is still a voter.
fn old_votes(survey: &Survey<'_>) -> Vec<Note> {
    let cast = survey.cast;
    let memberships = survey.in_service.iter().filter_map(|node| survey.observed.node(*node).members());
    let Some(largest) = memberships.max_by_key(|members| members.voters.len()) else { return Vec::new() };
    let voters = largest.voters.iter().map(|(peer, _)| *peer);
    let gone = BTreeSet::from_iter(voters.filter(|peer| cast.node_of(peer).is_none()));

    let renamed = survey.in_service.iter().filter(|node| !cast.get(**node).former_peers.is_disjoint(&gone));
    renamed
        .map(|node| {
            let text = format!(
                "{} has another identity (ZIPNET_SECRET) now, and its old one still has a vote",
                cast.name(*node)
            );
            Note::on(Leftover::OldVote, vec![*node], text)
        })
        .collect()
}

fn outdated_statements(survey: &Survey<'_>, home: usize) -> Vec<Note> {
    let cast = survey.cast;
    let mut notes = Vec::new();
    for (operator, mut servers) in cast.statements(home) {
        servers.retain(|server| survey.observed.has_announced_retirement(*server));
        if !servers.is_empty() {
            let text = format!(
                "the statement of {}'s operator still names the retired {}",
                cast.name(operator),
                cast.names(&servers)
            );
            notes.push(Note::on(Leftover::OutdatedStatement, servers, text));
        }
    }
    notes
}

/// The added servers in a roster that no client pins, because no operator has published them.
fn unpublished_servers(survey: &Survey<'_>, home: usize) -> Option<Note> {
    let cast = survey.cast;
    if !cast.is_hardened() {
        return None;
    }
    let statements = cast.statements(home);
    let founders = Vec::from_iter(cast.operators(home).into_iter().flat_map(|(_, servers)| servers));
    let clients = cast.of_role(home, Role::Client);
    let pinned = Vec::from_iter(clients.flat_map(|client| cast.given_list(client, variable::SERVERS)));
    let roster = survey.observed.rounds().roster(home);

    let mut servers = survey.running(home, Role::Server);
    servers.retain(|server| {
        let peer = cast.peer(*server);
        let is_published = statements.iter().any(|(_, named)| named.contains(server));
        let is_trusted = is_published || founders.contains(&peer) || pinned.contains(server);
        !is_trusted && roster.contains(&peer) && !survey.observed.is_retired(*server)
    });
    if servers.is_empty() {
        return None;
    }

    let text = format!("in the committee, but in no operator's statement: {}", cast.names(&servers));
    Some(Note::on(Leftover::OutdatedList, servers, text))
}

fn short_deadlines(survey: &Survey<'_>) -> Vec<Note> {
    let last_round = survey.observed.rounds().last();
    if last_round.is_none_or(|last| last.abandoned_since < ABANDONED_MANY) {
        return Vec::new();
    }

    let short = survey.in_service.iter().filter_map(|node| {
        let deadline = survey.cast.settings(*node).get(variable::ROUND_DEADLINE)?;
        (duration::parse(deadline).ok()? < DEADLINE_SHORT).then_some((deadline, *node))
    });
    grouped(short)
        .into_iter()
        .map(|(deadline, nodes)| {
            let text = format!(
                "rounds keep expiring, and ZIPNET_ROUND_DEADLINE is only {deadline} on {}",
                survey.cast.names(&nodes)
            );
            Note::on(Leftover::UnusualDuration, nodes, text)
        })
        .collect()
}

/// Suspicious durations that steps have set. Those of the topology already worked in the earlier steps.
fn unusual_durations(survey: &Survey<'_>) -> Vec<Note> {
    let cast = survey.cast;
    let settings =
        survey.in_service.iter().flat_map(|node| cast.settings(*node).iter().map(|setting| (setting, *node)));

    let mut notes = Vec::new();
    for ((name, value), mut nodes) in grouped(settings) {
        let Some(variable) = Variable::named(name).filter(|variable| variable.holds == Holds::Time) else {
            continue;
        };
        nodes.retain(|node| cast.deployment(*node).env_of(cast.get(*node).role).get(name) != Some(value));
        if !nodes.is_empty()
            && let Some(objection) = objection_to(variable, value)
        {
            let text = format!("{name} is {value} on {}, {objection}", cast.names(&nodes));
            notes.push(Note::on(Leftover::UnusualDuration, nodes, text));
        }
    }
    notes
}

/// Why a duration looks like a slip, if it does.
fn objection_to(variable: &Variable, value: &str) -> Option<String> {
    let time = duration::parse(value).ok()?;
    if variable.name == variable::ROUND_PERIOD && time > ROUND_PERIOD_MAX {
        return Some(format!("but a deployment allows at most {} s", ROUND_PERIOD_MAX.as_secs()));
    }

    if variable.policy().recommended.fixed().and_then(|value| duration::parse(value).ok()) == Some(time) {
        return None;
    }
    let default = if variable.name == variable::FOLD_DEADLINE { "2s" } else { variable.default()? };
    let usual = duration::parse(default).ok()?;
    let is_far = time.min(usual).saturating_mul(FAR_FROM_DEFAULT) <= time.max(usual);
    is_far.then(|| format!("far from a node's default of {default}"))
}
