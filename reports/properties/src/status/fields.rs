//! Compares the fields of a status with what has happened, for the `status` property.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::server::LATE;
use zipnet_core::types::id::{Role, Round};
use zipnet_link::committee::members::ServerState;
use zipnet_link::config::{Part, ServerPart};
use zipnet_link::status::{Awaits, ServerStatus, View};

use super::process::{Opening, Process, Stage};
use super::progress::DESPITE_ROUNDS;
use super::{Reading, StatusChecker, peer_of, same};

/// How long after a change of its links a node may still act on the earlier ones.
pub(super) const RELINKED: Duration = Duration::from_secs(2);

/// For how many rounds a refusal counts at least, according to the manual.
const BARRED_ROUNDS: u64 = 16;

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
    if role == "client" {
        let records = Vec::from_iter(view.records.iter().map(|it| (it.digest, it.confirmed)));
        same("its last records and whether they are confirmed", &records, &own.records)?;
    }
    match &own.part {
        Part::Server(part) => check_server(reading, part).and_then(|()| check_log(reading, part)),
        // It may have returned to the live log, and still wait for the record after its position.
        Part::Reader(_) if view.log.is_some() && view.log == reading.all.finished.live_log() => Ok(()),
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
            && (*peer != own.peer || standing != "unknown" || *truth != "registered")
        {
            same(&format!("the standing of {server}"), &&**standing, truth)?;
        }
    }
    Ok(())
}

/// Checks what follows from a server's settings and links.
fn check_server(
    Reading { now, view, own, cluster, .. }: &Reading<'_>,
    part: &ServerPart,
) -> Result<(), String> {
    let listed = Vec::from_iter(part.aggregator.iter().chain(&part.standbys).copied());
    same("its list of aggregators", &&view.listed[..], &if listed.len() > 1 { &listed[..] } else { &[] })?;
    let is_other = view.aggregator.is_some_and(|it| !listed.is_empty() && !listed.contains(&it));
    if own.approved.is_none() {
        same("whether it declines the aggregator", &view.declines_aggregator, &is_other)?;
    }
    if view.votes {
        let has_vote = view.voters.contains(&own.peer) && !view.old_disks.contains(&own.peer);
        same("whether it has a vote", &true, &has_vote)?;
    }
    if let Some(Awaits::HeaderSignatures(missing) | Awaits::Partials(missing) | Awaits::Servers(missing)) =
        view.abandoned.as_ref().filter(|_| part.round_deadline >= LATE).map(|it| &it.awaits)
    {
        same("whether it knows what its abandoned round waited for", &!missing.is_empty(), &true)?;
    }
    if view.abandoned.as_ref().is_some_and(|it| it.awaits == Awaits::LongerDeadline) {
        same("whether its deadline is below 1 s", &true, &(part.round_deadline < Duration::from_secs(1)))?;
    }
    same("the number of listed clients", &view.listed_clients.map(|it| it as usize), &own.listed_clients)?;
    same("whether its floor follows the list", &view.max_absent.is_some(), &part.max_absent.is_some())?;
    // Other properties check that rounds reach the floor which the list requires.
    let required = view.listed_clients.zip(view.max_absent).map_or(0, |(listed, absent)| listed - absent);
    let floor = view.own_floor.min(required).max(part.floors.participants);
    same("its own floor", &view.own_floor, &floor)?;
    same("the participant floor", &view.min_participants, &view.min_participants.max(floor))?;
    if view.uptime < LATE {
        same("the voters that it has learned of a moment ago", &view.new_voters, &view.voters)?;
    }
    let is_timely = !own.was_hindered && !cluster.is_peer_faulty(&own.peer) && now.since(own.led_at) >= LATE;
    let is_out_of_reach = |leader| !own.reaches(&leader) && own.link_age(&leader, *now) >= LATE;
    if !own.was_hindered && view.leader.is_none_or(is_out_of_reach) {
        same("whether its leader is active", &view.is_leader_active, &false)?;
    }
    match view.leader.filter(|leader| *leader != own.peer) {
        None => same("whether its leader is silent", &view.leader_is_silent, &false),
        Some(leader) if is_timely && is_out_of_reach(leader) => {
            same("whether its leader is silent", &view.leader_is_silent, &true)
        }
        Some(_) => Ok(()),
    }
}

/// A refusal counts toward its server's quota while it stands, and in any case until 16 more rounds have opened.
pub(super) fn check_quota(
    view: &View,
    own: &Process,
    all: &StatusChecker,
    newest: Round,
) -> Result<(), String> {
    let is_recent = |round: &Round| newest.0 < round.0 + BARRED_ROUNDS;
    let mut counted = view.refusals.get(&own.peer).cloned().unwrap_or_default();
    let recent = own.applied.refusals.iter().filter(|((server, _), at)| *server == own.peer && is_recent(at));
    counted.extend(recent.map(|((_, client), _)| client));

    // A snapshot can hold recent refusals that this process has not seen.
    let has_seen_all = |first: Round| first == Round(1) && own.applied.has_whole_log || !is_recent(&first);
    let mut possible = counted.clone();
    if !own.applied.first_round.is_some_and(has_seen_all) {
        possible.extend(all.refused.get(&own.peer).into_iter().flatten());
    }
    let truth = view.quota_used.clamp(counted.len(), possible.len());
    same("the number of clients that count toward its quota", &view.quota_used, &truth)
}

/// Checks what a server takes from its log.
fn check_log(
    Reading { view, status, own, all, cluster, .. }: &Reading<'_>,
    part: &ServerPart,
) -> Result<(), String> {
    if own.applied.aggregator.is_some() {
        same("the aggregator", &view.aggregator, &own.applied.aggregator)?;
    }
    let refused = view.refusals.get(&own.peer).map_or(0, BTreeSet::len);
    same(
        "the number of clients that count toward its quota",
        &view.quota_used,
        &view.quota_used.max(refused),
    )?;

    let Some(opening) = &own.applied.round else { return Ok(()) };
    same("its log", &view.log, &Some(opening.log))?;
    check_quota(view, own, all, opening.round)?;
    if let Some(clients) = own.applied.clients.or(opening.clients) {
        same("the number of clients", &status.clients, &clients)?;
    }
    let is_registered = view.servers.get(&own.peer) == Some(&ServerState::Registered);
    if is_registered {
        same("its own roster floor", &view.server_floors.get(&own.peer).copied(), &part.floors.servers)?;
    }
    match part.floors.servers.filter(|_| is_registered) {
        Some(floor) => same("the roster floor", &status.min_servers, &status.min_servers.max(Some(floor)))?,
        None if !all.has_roster_floor && !cluster.has_had_byzantine_node() => {
            same("the roster floor", &status.min_servers, &None)?
        }
        None => {}
    }
    let shown = view.open.as_ref().map(|open| match &open.awaits {
        Awaits::HeaderSignatures(_) => (open.round, Stage::Signatures),
        Awaits::Aggregate | Awaits::Servers(_) => (open.round, Stage::Aggregate),
        Awaits::LongerDeadline => (open.round, Stage::Nothing),
        Awaits::Partials(_) => (open.round, Stage::Partials),
    });
    let truth = (opening.stage != Stage::Nothing).then_some((opening.round, opening.stage));
    same("the open round and what it waits for", &shown, &truth)?;
    let Some(open) = &view.open else { return Ok(()) };
    same("the roster", &view.roster, &opening.roster)?;
    same("the participant floor", &view.min_participants, &opening.floor.max(view.own_floor))?;
    match &open.awaits {
        Awaits::Partials(missing) => {
            same("the missing partials", &missing.iter().copied().collect(), &opening.lacking())
        }
        Awaits::Servers(missing) => {
            let is_sent = all.forwarded.contains(&open.round) || cluster.has_had_byzantine_node();
            same("whether the aggregate was sent", &true, &is_sent)?;
            let is_low = view.turnout.as_ref().is_some_and(|turnout| turnout.round == open.round);
            same("whether a round with an aggregate lacks envelopes", &is_low, &false)?;
            same("the leader", missing, &Vec::from_iter(view.leader))
        }
        Awaits::HeaderSignatures(_) | Awaits::Aggregate | Awaits::LongerDeadline => Ok(()),
    }
}

/// Checks what a client or an aggregator takes from the header, if it has contributed to the newest round.
fn check_header(Reading { view, own, all, cluster, .. }: &Reading<'_>) -> Result<(), String> {
    let is_own = |it: &&Opening| {
        own.contributed == Some(it.round) && (own.log == Some(it.log) || it.aggregator == own.peer)
    };
    // An aggregator forgets its header when it leaves for another log. After a change of its links it may have been
    // there and back.
    let is_in_log = |it: &&Opening| {
        let has_stayed = |(log, at)| log == it.log && view.log == Some(log) && own.relinked_at <= at;
        own.log.is_some() && !own.may_have_left_log
            || all.logs.len() == 1
            || own.forwarded.is_some_and(has_stayed)
    };
    let opening = all.openings.values().filter(is_own).find(is_in_log);
    let Some(opening) = opening.filter(|_| !cluster.has_had_byzantine_node()) else { return Ok(()) };
    if opening.aggregator == own.peer && view.aggregator != Some(own.peer) && own.was_hindered {
        return Ok(());
    }
    same("the aggregator", &view.aggregator, &Some(opening.aggregator))?;
    same("the roster", &view.roster, &opening.roster)?;
    same("the participant floor", &view.min_participants, &opening.floor)
}

/// Checks what may be so for a moment, but not for long.
pub(super) fn check_lasting(Reading { now, view, status, own, .. }: &Reading<'_>) -> Result<(), String> {
    if let Some(cause) = status.causes.iter().find(|cause| DESPITE_ROUNDS.contains(&&*cause.name))
        && matches!(own.part, Part::Server(_))
        && !own.progress.has_logged_stall()
    {
        return Err(format!("shows the cause {}, but has logged no stall", cause.name));
    }
    if own.appended_at.is_some_and(|at| now.since(at) < Duration::from_secs(1)) {
        same("whether the leader whose entries it appends is silent", &view.leader_is_silent, &false)?;
    }
    match own.members.as_ref().filter(|_| view.members_settled && !view.new_voters.is_empty()) {
        Some(members) => {
            Err(format!("keeps taking {:?} for new among {:?}", view.new_voters, members.voters))
        }
        None => Ok(()),
    }
}

/// Checks a server's leader and membership, which it logs later than it knows them.
pub(super) fn check_consensus(
    Reading { now, view, own, all, cluster, .. }: &Reading<'_>,
) -> Result<(), String> {
    same("the leader", &view.leader, &own.leader)?;
    let Some(members) = &own.members else { return Ok(()) };
    let heard = view.leader.filter(|leader| !view.leader_is_silent && !cluster.is_peer_faulty(leader));
    let of_leader = heard.and_then(|leader| all.process_of(&leader)?.members.as_ref());
    if of_leader.is_some_and(|it| (&it.voters, it.is_joint) == (&members.voters, members.is_joint)) {
        same("whether its voters are outdated", &view.voters_are_outdated, &false)?;
    }
    let voters = BTreeSet::from_iter(members.voters.iter().map(|(voter, _)| *voter));
    if !view.members_settled {
        // Nothing keeps a complete committee that finalizes rounds from committing a change.
        let is_working = own.progress.count > 0 && own.progress.is_stalled(*now) == Some(false);
        let is_complete = !cluster.has_faulty_node() && voters.iter().all(|voter| own.reaches(voter));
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
