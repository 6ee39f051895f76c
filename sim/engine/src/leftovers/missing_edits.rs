//! The edits that a real node's files would need, and that the simulator has made in place of a step.

use zipnet_facts::variable::{ALLOWED_CLIENTS, ALLOWED_SERVERS, DESCRIPTOR};
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Omission;

use super::note::{Note, grouped};
use super::survey::Survey;
use crate::site::cast::{Cast, NodeId};
use crate::state::{Machines, PeerChange};

pub(super) fn missing_edits(survey: &Survey<'_>) -> Vec<Note> {
    if survey.cast.is_operated() {
        return Vec::from_iter(replaced_disks(survey));
    }
    let mut notes = outdated_variables(survey);
    notes.extend(missing_admissions(survey, Role::Server, ALLOWED_SERVERS, "allow-servers"));
    notes.extend(missing_admissions(survey, Role::Client, ALLOWED_CLIENTS, "allow-clients"));
    notes.extend(missing_descriptors(survey));
    notes.extend(unpublished_addresses(survey));
    notes.extend(replaced_disks(survey));
    notes
}

/// The nodes that have joined an instance, and that are on an allow-list only because the simulator has prepared it.
pub(crate) fn preset_newcomers(cast: &Cast, machines: &Machines, owner: NodeId, role: Role) -> Vec<NodeId> {
    let is_variable = role == Role::Server && cast.settings(owner).contains_key(ALLOWED_SERVERS);
    if is_variable || machines.of(owner).written_allow_lists.contains(&role) {
        return Vec::new();
    }
    let Some(listed) = cast.allow_list(owner, role) else { return Vec::new() };

    let home = cast.joined_deployment(owner);
    let is_newcomer = |node: &NodeId| {
        listed.contains(&cast.peer(*node))
            && !machines.is_founder(cast, *node, home)
            && machines.peer_lists().has_started(*node)
            && cast.joined_deployment(*node) == home
    };
    (0..cast.len()).filter(|node| *node != owner).filter(is_newcomer).collect()
}

fn outdated_variables(survey: &Survey<'_>) -> Vec<Note> {
    let cast = survey.cast;
    let entries = survey.machines.peer_lists().outdated(cast, &survey.in_service);
    let by_edit = entries.into_iter().map(|entry| ((entry.variable, entry.named, entry.change), entry.owner));

    let mut notes = Vec::new();
    for ((variable, named, change), owners) in grouped(by_edit) {
        let name = cast.name(named);
        let needed = match change {
            PeerChange::Joined => format!("the newcomer {name}"),
            PeerChange::NewIdentity => format!("the new identity of {name}"),
            PeerChange::NewAddress => format!("the new address of {name}"),
        };
        let text = format!(
            "{variable} on {} needs {needed}; write it with `set-env` before a restart",
            cast.names(&owners)
        );
        notes.push(Note::between(Omission::MissingEdit, [owners, vec![named]], text));
    }
    notes
}

fn missing_admissions(survey: &Survey<'_>, role: Role, variable: &str, verb: &str) -> Vec<Note> {
    let cast = survey.cast;
    let mut admissions = Vec::new();
    for owner in 0..cast.len() {
        let mut newcomers = preset_newcomers(cast, survey.machines, owner, role);
        if !survey.in_service.contains(&owner) {
            // A server that has left needed only those with which it shared the committee.
            newcomers
                .retain(|newcomer| survey.observed.node(owner).has_ever_seen_voter(cast.peer(*newcomer)));
        }
        if role == Role::Server {
            newcomers.extend(&survey.machines.of(owner).servers_before_list);
        }
        if !newcomers.is_empty() {
            admissions.push((newcomers, owner));
        }
    }

    let mut notes = Vec::new();
    for (newcomers, owners) in grouped(admissions.into_iter()) {
        let text = format!(
            "{variable} on {} had {} before any step admitted {}; do that with `{verb}`",
            cast.names(&owners),
            cast.names(&newcomers),
            if newcomers.len() > 1 { "them" } else { "it" }
        );
        notes.push(Note::between(Omission::MissingEdit, [owners, newcomers], text));
    }
    notes
}

/// The simulator gives a node the descriptor of whichever instance its variable names.
fn missing_descriptors(survey: &Survey<'_>) -> Option<Note> {
    let cast = survey.cast;
    let mut nodes = survey.in_service.clone();
    nodes.retain(|node| {
        cast.joined_deployment(*node) != cast.get(*node).home && !survey.machines.of(*node).has_new_descriptor
    });
    if nodes.is_empty() || !cast.is_hardened() {
        return None;
    }

    let text = format!(
        "{DESCRIPTOR} on {} needs the descriptor of the new instance; give it with `set-descriptor`",
        cast.names(&nodes)
    );
    Some(Note::on(Omission::MissingEdit, nodes, text))
}

/// The simulator writes the present addresses into the first statements of every descriptor.
fn unpublished_addresses(survey: &Survey<'_>) -> Option<Note> {
    let cast = survey.cast;
    let mut servers = survey.in_service.clone();
    servers.retain(|node| {
        cast.get(*node).role == Role::Server && survey.machines.peer_lists().has_moved_since_statement(*node)
    });
    if servers.is_empty() || !cast.is_hardened() {
        return None;
    }

    let text = format!(
        "no statement has the new address of {}; publish it with `publish-statement`",
        cast.names(&servers)
    );
    Some(Note::on(Omission::MissingEdit, servers, text))
}

fn replaced_disks(survey: &Survey<'_>) -> Option<Note> {
    let nodes = survey.nodes_where(|node| survey.machines.of(node).has_replaced_disk);
    if nodes.is_empty() {
        return None;
    }

    let text = format!(
        "a damaged state folder stopped {}, and no step set it aside; do that with `wipe` before `start`",
        survey.cast.names(&nodes)
    );
    Some(Note::on(Omission::MissingEdit, nodes, text))
}
