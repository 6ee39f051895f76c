//! What steps have begun and not finished.

use zipnet_facts::variable;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::Leftover;

use super::note::{Note, grouped};
use super::survey::Survey;
use crate::site::cast::NodeId;

/// The nodes that steps have left down or running with outdated settings, and the commands that they have not completed.
pub(crate) fn unfinished(survey: &Survey<'_>) -> Vec<Note> {
    let mut notes = Vec::new();
    notes.extend(running_retirees(survey));
    notes.extend(stopped_nodes(survey));
    if !survey.is_in_loop {
        notes.extend(missing_restarts(survey));
    }
    notes.extend(missing_approvals(survey));
    notes.extend(temporary_approvals(survey));
    notes.extend(refusals_in_force(survey));
    notes
}

/// Those of the paths that steps have cut which lie between running nodes. A failure has them in its timeline instead.
pub(crate) fn open_partitions(survey: &Survey<'_>, cut: impl Iterator<Item = (NodeId, NodeId)>) -> Vec<Note> {
    let open = cut.filter(|(from, to)| survey.is_up(*from) && survey.is_up(*to));
    open.map(|(from, to)| {
        let text = format!("{} is still cut off from {}", survey.cast.name(from), survey.cast.name(to));
        Note::between(Leftover::Partition, [vec![from], vec![to]], text)
    })
    .collect()
}

fn running_retirees(survey: &Survey<'_>) -> Option<Note> {
    let nodes =
        survey.nodes_where(|node| survey.observed.has_announced_retirement(node) && survey.is_up(node));
    listing(survey, Leftover::RetiredServer, "retired but never stopped", nodes)
}

fn stopped_nodes(survey: &Survey<'_>) -> Option<Note> {
    let cast = survey.cast;
    let nodes =
        survey.nodes_where(|node| cast.is_kept_down(node) && !survey.is_up(node) && is_needed(survey, node));
    let voters = Vec::from_iter(nodes.iter().copied().filter(|node| has_vote(survey, *node)));

    let mut note = listing(survey, Leftover::StoppedNode, "stopped and not started again", nodes)?;
    if !voters.is_empty() {
        note.text.push_str(&format!(
            "; {}{} was never retired and still has a vote: start it again, or `retire` it (with \
             `dead = true` once it is down)",
            if voters.len() > 1 { "each of " } else { "" },
            cast.names(&voters)
        ));
    }
    Some(note)
}

/// A server is needed unless it is retired, a member unless it is removed, and an aggregator unless another one runs.
pub(super) fn is_needed(survey: &Survey<'_>, node: NodeId) -> bool {
    let member = survey.cast.get(node);
    match member.role {
        Role::Server => !survey.observed.is_retired(node),
        Role::Aggregator => {
            survey.running(member.home, Role::Aggregator).iter().all(|other| survey.cast.is_relay(*other))
        }
        Role::Client => !survey.removed_members.contains(&node),
    }
}

/// Whether a running server counts this node as a voter.
fn has_vote(survey: &Survey<'_>, node: NodeId) -> bool {
    let servers = survey.running(survey.cast.get(node).home, Role::Server);
    let mut memberships = servers.into_iter().filter_map(|server| survey.observed.node(server).members());
    memberships.any(|members| members.has_voter(survey.cast.peer(node)))
}

fn missing_restarts(survey: &Survey<'_>) -> Vec<Note> {
    let after = |verb: &str, nodes| {
        listing(survey, Leftover::NotRestarted, &format!("not restarted after {verb}"), nodes)
    };
    let has_old_descriptor = |node| {
        let mut terms =
            [survey.machines.of(node).descriptor_terms.clone(), survey.cast.descriptor_terms(node)];
        // An aggregator takes the participant floor from each header, and a reader has none. So `zipnet deployment` does
        // not restart them for that.
        let has_no_floor = survey.cast.get(node).role == Role::Aggregator || survey.cast.reads(node);
        if survey.cast.is_operated() && has_no_floor {
            terms.iter_mut().flatten().for_each(|([.., participants], _)| *participants = 0);
        }
        terms[0] != terms[1]
    };

    let mut notes = Vec::new();
    notes.extend(after("set-env", survey.nodes_where(|node| survey.has_stale_settings(node))));
    notes.extend(after(
        "set-descriptor",
        survey.nodes_where(|node| survey.is_up(node) && has_old_descriptor(node)),
    ));

    let running = survey.machines.all().filter(|(node, _)| survey.is_up(*node));
    let waiting = running.filter_map(|(node, machine)| Some((machine.awaits_restart?, node)));
    for (verb, nodes) in grouped(waiting) {
        notes.extend(after(verb, nodes));
    }
    notes
}

fn missing_approvals(survey: &Survey<'_>) -> Vec<Note> {
    let cast = survey.cast;
    let approvals = survey.machines.all().filter_map(|(server, machine)| Some((machine.approved?, server)));

    let mut notes = Vec::new();
    for (aggregator, servers) in grouped(approvals) {
        let mut others = survey.running(cast.get(aggregator).home, Role::Server);
        others.retain(|server| !servers.contains(server));
        if !others.is_empty() {
            let text = format!(
                "{} was approved on {}, but not on {}",
                cast.name(aggregator),
                cast.names(&servers),
                cast.names(&others)
            );
            notes.push(Note::between(Leftover::PartialApproval, [others, servers], text));
        }
    }
    notes
}

/// An approval lasts only until the next restart, unless the server's settings agree with it.
fn temporary_approvals(survey: &Survey<'_>) -> impl Iterator<Item = Note> {
    let cast = survey.cast;
    let outdated = survey.machines.all().filter_map(|(server, machine)| {
        let approved = machine.approved?;
        let setting = cast.settings(server).get(variable::AGGREGATOR)?;
        let is_listed = setting.split(',').any(|listed| listed.trim() == cast.name(approved));
        (!setting.is_empty() && !is_listed).then_some(((setting, approved), server))
    });

    grouped(outdated).into_iter().map(|((setting, approved), servers)| {
        let text = format!(
            "ZIPNET_AGGREGATOR on {} still names {setting}, not the approved {}",
            cast.names(&servers),
            cast.name(approved)
        );
        Note::on(Leftover::PartialApproval, servers, text)
    })
}

fn refusals_in_force(survey: &Survey<'_>) -> impl Iterator<Item = Note> {
    let in_force = survey.machines.refusals().filter(|(_, server)| !survey.observed.is_retired(*server));
    grouped(in_force).into_iter().map(|(client, servers)| {
        let text =
            format!("{} is still refused by {}", survey.cast.name(client), survey.cast.names(&servers));
        Note::between(Leftover::RefusedClient, [vec![client], servers], text)
    })
}

/// A note that lists these nodes after a heading, if there are any.
fn listing(survey: &Survey<'_>, kind: Leftover, heading: &str, nodes: Vec<NodeId>) -> Option<Note> {
    if nodes.is_empty() {
        return None;
    }
    let text = format!("{heading}: {}", survey.cast.names(&nodes));
    Some(Note::on(kind, nodes, text))
}
