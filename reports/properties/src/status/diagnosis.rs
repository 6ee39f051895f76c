//! Checks, for the `status` property, that a node reports exactly the causes that the manual gives for its state.
//!
//! `fields` and `causes` tie that state to what has happened.

use std::collections::BTreeSet;

use zipnet_core::server::LATE;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::refused::Refused;
use zipnet_link::committee::members::ServerState;
use zipnet_link::config::Part;
use zipnet_link::status::{Awaits, CONNECT_TIMEOUT, OpenRound, Status, View};

use super::process::Process;
use super::{Matters, Reading, is_overdue, matters, same};

/// The causes that are due. Where no peers are given, other rules check them.
#[derive(Default)]
struct Due(Matters<'static>);

impl Due {
    fn each(&mut self, causes: &[(&'static str, bool)]) {
        self.0.extend(causes.iter().filter(|(_, applies)| *applies).map(|(it, _)| (*it, BTreeSet::new())));
    }

    /// Adds the first cause that applies, and returns whether there is one.
    fn first(&mut self, causes: &[(&'static str, bool)]) -> bool {
        causes.iter().find(|(_, applies)| *applies).inspect(|cause| self.each(&[**cause])).is_some()
    }

    fn about(&mut self, cause: &'static str, peers: BTreeSet<PeerId>) {
        self.0.extend((!peers.is_empty()).then_some((cause, peers)));
    }
}

pub(super) fn check(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { view, status, own, .. } = *reading;
    let is_refused = !view.unfit_for.is_empty() || view.evidence.iter().any(|(_, result)| result.is_err());
    let attested = || Status::of(&View { evidence: Vec::new(), unfit_for: BTreeSet::new(), ..view.clone() });
    let attested = is_refused.then(attested);
    let shown = matters(&attested.as_ref().unwrap_or(status).causes);
    let mut due = Due::default();
    match own.part {
        Part::Server(_) => of_server(view, own, &mut due),
        Part::Aggregator(_) if own.is_relay() => of_relay(reading, &shown, &mut due),
        Part::Aggregator(_) => of_aggregator(view, &mut due),
        Part::Client(_) => of_client(view, own, &mut due),
        Part::Reader(_) => {
            due.each(&[("connect-timeout", view.unbonded >= CONNECT_TIMEOUT)]);
            due.first(&[("nobody-linked", view.linked.is_empty()), ("no-broadcast", is_overdue(view))]);
        }
    }
    same("its causes", &Vec::from_iter(shown.keys()), &Vec::from_iter(due.0.keys()))?;
    for (cause, peers) in due.0.iter().filter(|(_, peers)| !peers.is_empty()) {
        same(&format!("the peers of {cause}"), &shown[cause], peers)?;
    }
    if is_refused { check_evidence(reading, shown) } else { Ok(()) }
}

fn of_server(view: &View, own: &Process, due: &mut Due) {
    let (me, voters, standing) = (&own.peer, &view.voters, view.servers.get(&own.peer).copied());
    if due.first(&[
        ("retired", standing == Some(ServerState::Retired)),
        ("diverged", view.diverged_at.is_some()),
        ("not-in-committee", voters.is_empty()),
    ]) {
        return;
    }
    // While it has a leader and rounds finish, the voters that it does not reach may be working.
    let is_hindered = view.leader.is_none() || is_overdue(view);
    let able = voters.iter().filter(|it| own.reaches(it) && !view.old_disks.contains(it)).count();
    let is_lost = is_hindered && 2 * view.old_disks.len() >= voters.len();
    let has_consensus = !due.first(&[
        ("no-quorum", is_hindered && 2 * able <= voters.len()),
        ("link-cut", view.leader.is_none() && is_cut(view, me)),
        ("election", view.leader.is_none()),
    ]);
    due.each(&[
        ("majority-lost", is_lost),
        ("vote-of-old-disk", view.old_disks.contains(me) && !is_lost),
        ("catching-up", !voters.contains(me)),
        ("leaving", standing == Some(ServerState::Leaving)),
        ("not-registered", matches!(standing, None | Some(ServerState::Departed))),
    ]);
    if !voters.contains(me) {
        return;
    }
    let is_first = view.finalized.is_none() && view.records.is_empty();
    let unknown = voters.iter().filter(|it| *it != me && own.reaches(it) && !view.servers.contains_key(it));
    due.about(
        "bundles-missing",
        unknown.filter(|it| is_first || !view.new_voters.contains(it)).copied().collect(),
    );
    due.first(&[
        ("no-aggregator", view.aggregator.is_none()),
        ("aggregator-not-named", view.declines_aggregator),
        ("aggregator-away", is_overdue(view) && view.aggregator.is_some_and(|it| !view.linked.contains(&it))),
    ]);
    let takes_part = |it: &&ServerState| matches!(it, ServerState::Registered | ServerState::Leaving);
    let is_below_floor = (1..view.roster_floor).contains(&view.servers.values().filter(takes_part).count());
    due.each(&[
        ("first-voters", is_first && voters.len() < view.first_voters as usize),
        ("too-few-clients", view.clients < view.min_participants),
        ("too-few-servers", view.open.is_none() && is_below_floor),
        ("unlisted-clients", view.unlisted_clients.is_some()),
    ]);
    let is_explained = !due.0.is_empty();
    if has_consensus && is_overdue(view) && !due.first(&[("unfit-clients", view.unfit_clients.is_some())]) {
        let late = view.open.as_ref().filter(|it| it.age >= LATE && view.unlisted_clients.is_none());
        match late.or(view.abandoned.as_ref().filter(|it| it.age <= view.patience && !is_explained)) {
            Some(round) => of_round(view, own, round, due),
            None => {
                due.each(&[("no-rounds", !is_explained && view.open.is_none() && view.unexplained >= LATE)])
            }
        }
    }
    due.each(&[("no-anonymity", view.min_participants < 2)]);
}

/// A server names the nodes that a round waits for, unless they answer and the log cannot take their parts.
fn of_round(view: &View, own: &Process, round: &OpenRound, due: &mut Due) {
    let silent = view.leader.filter(|_| view.leader_is_silent);
    let of_leader = if silent.is_some_and(|it| is_cut(view, &it)) { "link-cut" } else { "no-rounds" };
    let (cause, missing) = match &round.awaits {
        Awaits::HeaderSignatures(missing) => ("unsigned", missing),
        Awaits::Partials(missing) => ("missing-partial", missing),
        Awaits::LongerDeadline => {
            return due.each(&[(of_leader, silent.is_some()), ("deadline-too-short", silent.is_none())]);
        }
        Awaits::Servers(missing) => {
            return due.about("aggregate-not-applied", missing.iter().copied().collect());
        }
        Awaits::Aggregate => {
            let had_time =
                view.aggregator.is_none_or(|it| view.linked.contains(&it)) && !view.aggregator_just_linked;
            due.first(&[
                ("too-few-envelopes", view.turnout.as_ref().is_some_and(|it| it.round >= round.round)),
                (of_leader, had_time && silent.is_some()),
                ("no-aggregate", had_time),
            ]);
            return;
        }
    };
    let is_stuck =
        missing.len() > 1 && view.voters.iter().filter(|it| own.reaches(it)).all(|it| missing.contains(it));
    let all_answer = missing.iter().all(|it| own.reaches(it));
    let spares = silent.is_some() || is_stuck && !all_answer;
    let named = missing.iter().filter(|it| !spares || !own.reaches(it) || silent == Some(**it));
    let named = BTreeSet::from_iter(named.copied());
    if !due
        .first(&[(of_leader, named.is_empty()), ("no-rounds", cause == "unsigned" && is_stuck && all_answer)])
    {
        due.about(cause, named);
        due.each(&[("link-cut", missing.iter().any(|it| is_cut(view, it)))]);
    }
}

fn is_cut(view: &View, server: &PeerId) -> bool {
    view.cut.iter().any(|(one, other)| [one, other].contains(&server))
}

fn of_aggregator(view: &View, due: &mut Due) {
    let is_unapplied = |open: &OpenRound| open.age >= LATE && matches!(open.awaits, Awaits::Servers(_));
    let is_overdue = is_overdue(view);
    due.first(&[
        ("no-server", view.linked.is_empty()),
        ("strangers-only", view.strangers_only),
        ("not-approved", view.aggregator.is_none()),
        ("too-few-clients", view.aggregator == Some(view.me) && view.clients < view.min_participants),
        ("untrusted-roster", is_overdue && view.untrusted_round.is_some()),
        ("aggregate-not-applied", is_overdue && view.open.as_ref().is_some_and(is_unapplied)),
        ("too-few-envelopes", is_overdue && view.turnout.is_some()),
        ("no-header", is_overdue),
    ]);
}

/// A relay must report the cause that is true. It cannot know whether an aggregator that has not accepted it has taken
/// over, so it may then add the other one.
fn of_relay(reading: &Reading<'_>, shown: &Matters<'_>, due: &mut Due) {
    let view = reading.view;
    let unaccepted_by = view.relaying.as_ref().map_or(&[][..], |it| &it.unaccepted_by);
    if view.aggregator.is_none() || !is_overdue(view) || unaccepted_by.is_empty() {
        due.first(&[("relay-unused", view.aggregator.is_none()), ("no-broadcast", is_overdue(view))]);
        return;
    }
    let is_unused = is_left_out(reading, unaccepted_by).unwrap_or_else(|| shown.contains_key("relay-unused"));
    due.each(&[
        ("relay-unused", is_unused || shown.contains_key("relay-unused")),
        ("no-broadcast", !is_unused || shown.contains_key("no-broadcast")),
    ]);
}

/// Whether the aggregator of the newest round is among those that have not accepted a relay. `None` if it is unclear
/// which aggregator is in use, or if an acceptance may be on its way.
fn is_left_out(Reading { own, all, .. }: &Reading<'_>, unaccepted_by: &[PeerId]) -> Option<bool> {
    let in_use = all.openings.values().next()?.aggregator;
    let is_changing = all.processes.values().any(|it| it.applied.aggregator.is_some_and(|it| it != in_use));
    if is_changing || all.logs.len() > 1 || all.faults.byzantine {
        return None;
    }
    if unaccepted_by.contains(&in_use) {
        return Some(true);
    }
    let omits = |it: &Process| matches!(&it.part, Part::Aggregator(part) if !part.relays.contains(&own.peer));
    unaccepted_by.iter().any(|peer| all.process_of(peer).is_some_and(omits)).then_some(false)
}

fn of_client(view: &View, own: &Process, due: &mut Due) {
    let has_path = view.aggregator.is_some_and(|it| view.relay.is_some() || own.reaches(&it));
    let lacks_relay = view.has_relays && !has_path;
    let declined = view.declined.as_ref().filter(|it| it.reason != Refused::NotInRegistry);
    if !lacks_relay || view.has_tried_aggregator {
        due.first(&[
            ("no-aggregator-known", view.aggregator.is_none()),
            ("aggregator-unreachable", !has_path),
            ("barred", view.barred),
            ("declines", declined.is_some()),
            ("not-enrolled", !view.enrolled && view.uncountersigned.is_none()),
        ]);
    }
    let declined = declined.filter(|_| due.0.contains_key("declines"));
    if let Some(declined) =
        declined.filter(|it| matches!(it.reason, Refused::RosterTooSmall | Refused::PinMissing))
    {
        due.about("declines", declined.missing.iter().copied().collect());
    }
    let is_refused =
        due.0.contains_key("barred") || declined.is_some_and(|it| it.reason == Refused::RefusedClient);
    due.each(&[
        ("connect-timeout", view.unbonded >= CONNECT_TIMEOUT),
        ("no-usable-relay", lacks_relay),
        ("maybe-unlisted", is_refused),
        ("not-countersigned", view.uncountersigned.is_some()),
    ]);
    due.each(&[
        ("no-broadcast", due.0.is_empty() && is_overdue(view)),
        ("cover-only", view.client_floors.is_some_and(|(own, round)| own > round)),
    ]);
}

/// Where failed attestation may be why a node is not ready, it says so, and does not call those peers unreachable.
/// `causes` are those that it would report if all evidence were accepted.
fn check_evidence(
    Reading { view, status, own, .. }: &Reading<'_>,
    mut causes: Matters<'_>,
) -> Result<(), String> {
    let is_needed = |peer: &PeerId| !matches!(own.part, Part::Server(_)) || view.voters.contains(peer);
    let refused =
        view.evidence.iter().filter(|(peer, it)| it.is_err() && *peer != own.peer && is_needed(peer));
    let refused = BTreeSet::from_iter(refused.map(|(peer, _)| peer).chain(&view.unfit_for).copied());
    let unlinked = &refused - &view.linked;
    let is_named = causes.values().any(|peers| !peers.is_disjoint(&unlinked));
    if !causes.is_empty() && !refused.is_empty() && (is_named || is_overdue(view) || view.linked.is_empty()) {
        causes.retain(|cause, peers| match *cause {
            "link-cut" => !peers.contains(&own.peer) || peers.is_disjoint(&unlinked),
            "aggregator-away" | "aggregator-unreachable" | "missing-partial" | "no-quorum" | "unsigned" => {
                peers.retain(|it| {
                    !unlinked.contains(it) || *cause == "no-quorum" && view.old_disks.contains(it)
                });
                !peers.is_empty() || *cause == "no-quorum"
            }
            _ => true,
        });
        causes.insert("evidence-refused", refused);
    }
    same("its causes while evidence is refused", &matters(&status.causes), &causes)
}
