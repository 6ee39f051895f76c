//! Compares the fields of a status with what has happened, for the `status` property.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::types::id::Role;
use zipnet_link::config::Part;
use zipnet_link::status::{Awaits, ServerStatus};

use super::process::{Opening, Stage};
use super::{Reading, peer_of, same};

/// How long after a change of its links a node may still act on the earlier ones.
pub(super) const RELINKED: Duration = Duration::from_secs(2);

/// Checks what a node knows as soon as it logs it.
pub(super) fn check(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { view, status, own, .. } = *reading;
    let role = match own.part {
        Part::Server(_) => "server",
        Part::Aggregator(_) if own.is_relay() => "relay",
        Part::Aggregator(_) => "aggregator",
        Part::Client(_) => "client",
        Part::Reader(_) => "reader",
    };
    same("its role", &&*status.role, &role)?;
    let linked = match role {
        "relay" => BTreeSet::new(),
        "aggregator" => own.linked(Role::Server),
        _ => &own.linked(Role::Server) | &own.linked(Role::Aggregator),
    };
    same("its links", &view.linked, &linked)?;
    if own.progress.is_known() {
        let last = view.finalized.map(|last| (last.round, last.participants));
        same("its last round and that round's participants", &last, &own.progress.last)?;
        same("the number of its rounds", &status.finalized_count, &own.progress.count)?;
    }
    check_table(reading)?;
    match own.part {
        Part::Server(_) => check_log(reading),
        Part::Reader(_) if own.log.is_some() => same("its log", &view.log, &own.log),
        Part::Reader(_) => Ok(()),
        Part::Aggregator(_) | Part::Client(_) => check_header(reading),
    }
}

/// Checks the table of servers. Its leader and votes are those that [`check_consensus`] examines.
fn check_table(Reading { view, status, own, .. }: &Reading<'_>) -> Result<(), String> {
    let is_server = matches!(own.part, Part::Server(_));
    let mut wanted = &(&view.voters | &view.learners) | &view.servers.keys().copied().collect();
    match own.part {
        Part::Server(_) => {}
        Part::Aggregator(_) => wanted.extend(view.roster.iter().chain(&view.linked)),
        Part::Client(_) | Part::Reader(_) => wanted.extend(&view.roster),
    }
    let listed = Vec::from_iter(status.servers.iter().map(|row| peer_of(&row.peer)));
    same("the servers", &listed, &Vec::from_iter(wanted))?;
    for (peer, ServerStatus { server, leader, vote, standing, linked, in_roster, .. }) in
        listed.iter().zip(&status.servers)
    {
        let votes = [("old-disk", &view.old_disks), ("voter", &view.voters), ("learner", &view.learners)];
        let true_vote = votes.iter().find(|(_, peers)| peers.contains(peer)).map(|(vote, _)| *vote);
        let true_vote = true_vote.unwrap_or(if is_server { "none" } else { "unknown" });
        let is_linked = *peer == own.peer || view.linked.contains(peer);
        let truth = (view.leader == Some(*peer), true_vote, is_linked, view.roster.contains(peer));
        let what = format!("the leadership, vote, link and roster place of {server}");
        same(&what, &(*leader, &**vote, *linked, *in_roster), &truth)?;
        if *peer == own.peer && standing == "registered" {
            same("whether it has registered", &true, &own.has_registered)?;
        }
        // A server's own entry may be that of an earlier process or key.
        if let Some(truth) = own.applied.standings.get(peer)
            && (*peer != own.peer || standing != "unknown")
        {
            same(&format!("the standing of {server}"), &&**standing, truth)?;
        }
    }
    Ok(())
}

/// Checks what a server takes from its log.
fn check_log(Reading { view, status, own, .. }: &Reading<'_>) -> Result<(), String> {
    if own.applied.aggregator.is_some() {
        same("the aggregator", &view.aggregator, &own.applied.aggregator)?;
    }
    let Some(opening) = &own.applied.round else { return Ok(()) };
    same("its log", &view.log, &Some(opening.log))?;
    same("the number of clients", &status.clients, &own.applied.clients.unwrap_or(opening.clients))?;
    let shown = view.open.as_ref().map(|open| match &open.awaits {
        Awaits::HeaderSignatures(_) => (open.round, Stage::Signatures),
        Awaits::Aggregate | Awaits::Servers(_) => (open.round, Stage::Aggregate),
        Awaits::Partials(_) => (open.round, Stage::Partials),
    });
    let truth = Some((opening.round, opening.stage)).filter(|_| opening.stage != Stage::Nothing);
    same("the open round and what it waits for", &shown, &truth)?;
    let Some(open) = &view.open else { return Ok(()) };
    same("the roster", &view.roster, &opening.roster)?;
    match &open.awaits {
        Awaits::Partials(missing) => {
            same("the missing partials", &missing.iter().copied().collect(), &opening.lacking())
        }
        Awaits::Servers(missing) => same("the leader", missing, &Vec::from_iter(view.leader)),
        Awaits::HeaderSignatures(_) | Awaits::Aggregate => Ok(()),
    }
}

/// Checks what a client or an aggregator takes from the header, if it has contributed to the newest round.
fn check_header(Reading { view, own, all, .. }: &Reading<'_>) -> Result<(), String> {
    let is_own = |it: &&Opening| {
        own.contributed == Some(it.round) && (own.log == Some(it.log) || it.aggregator == own.peer)
    };
    // An aggregator's facts do not name the log.
    let is_certain = !all.faults.byzantine && (own.log.is_some() || all.openings.len() == 1);
    let Some(opening) = all.openings.values().find(is_own).filter(|_| is_certain) else { return Ok(()) };
    if opening.aggregator == own.peer && view.aggregator != Some(own.peer) && own.was_hindered {
        return Ok(());
    }
    same("the aggregator", &view.aggregator, &Some(opening.aggregator))?;
    same("the roster", &view.roster, &opening.roster)?;
    same("the participant floor", &view.min_participants, &opening.floor)
}

/// Checks a server's leader and membership, which it logs later than it knows them.
pub(super) fn check_consensus(Reading { now, view, own, all, .. }: &Reading<'_>) -> Result<(), String> {
    same("the leader", &view.leader, &own.leader)?;
    let Some(members) = &own.members else { return Ok(()) };
    let voters = BTreeSet::from_iter(members.voters.iter().map(|(voter, _)| *voter));
    if !view.members_settled {
        // Nothing keeps a complete committee that finalizes rounds from committing a change.
        let is_working = own.progress.count > 0 && own.progress.is_stalled(*now) == Some(false);
        let is_complete = !all.faults.any() && voters.iter().all(|voter| own.reaches(voter));
        let is_unchanged = view.voters == voters && view.learners.is_empty() && members.learners.is_empty();
        let is_settled = is_working && is_complete && is_unchanged && !members.is_joint;
        return same("whether the membership is settled", &false, &is_settled);
    }
    same("whether the membership is settled", &true, &!members.is_joint)?;
    same("the voters and learners", &(&view.voters, &view.learners), &(&voters, &members.learners))?;
    let mut old_disks = BTreeSet::new();
    for (voter, store) in members.voters.iter().filter(|(voter, _)| own.reaches(voter)) {
        // The link may still be that of an earlier process.
        let Some(other) = all.process_of(voter).filter(|it| it.reaches(&own.peer)) else { return Ok(()) };
        old_disks.extend((other.store != Some(*store)).then_some(*voter));
    }
    same("the voters with a new disk", &view.old_disks, &old_disks)?;
    same(
        "whether it has a vote",
        &view.votes,
        &(voters.contains(&own.peer) && !old_disks.contains(&own.peer)),
    )
}
