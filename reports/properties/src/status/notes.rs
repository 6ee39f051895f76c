//! Checks, for the `status` property, that a status has the notes that apply, and no others.
//!
//! The meanings are those of `docs/reference/stall-causes.md`. A note that follows from the node's view alone is left to
//! the unit tests of `zipnet_link::status`.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_link::config::{AggregatorPart, ClientPart, Part, ServerPart};

use super::process::Process;
use super::{Matters, RELINKED, Reading, is_overdue, matters, same};

/// The notes of a server that follow from its view alone.
const OF_SERVER_VIEW: [&str; 6] = [
    "even-voters",
    "few-voters",
    "refuses-too-many",
    "restored-server",
    "roster-incomplete",
    "vote-of-old-disk",
];
/// The notes of an aggregator that follow from its view alone.
const OF_AGGREGATOR_VIEW: [&str; 3] = ["clients-absent", "clients-decline", "standby"];

/// The notes that a final check of the simulator compares with what the operators have applied.
const OF_OFFERS: [&str; 3] = ["change-offered", "change-awaited", "description-unknown"];

/// How long a note follows the last connection for which a node had no room.
const REFUSALS_SHOWN: Duration = Duration::from_secs(60);

/// The notes that a status must have, and those that may be there or not.
#[derive(Default)]
struct Expected<'a> {
    notes: Matters<'a>,
    undecided: BTreeSet<&'a str>,
}

impl<'a> Expected<'a> {
    fn note(&mut self, name: &'a str, applies: bool) {
        self.notes.extend(applies.then_some((name, BTreeSet::new())));
    }

    /// The note applies to each of these peers.
    fn about(&mut self, name: &'a str, peers: impl IntoIterator<Item = PeerId>) {
        for peer in peers {
            self.notes.entry(name).or_default().insert(peer);
        }
    }
}

pub(super) fn check(reading: &Reading<'_>) -> Result<(), String> {
    let Reading { now, status, own, .. } = *reading;
    let mut shown = matters(&status.notes);
    let mut expected = Expected::default();
    expected.undecided.extend(["warning", "list-missing", "members-missing"]);
    expected.undecided.extend(OF_OFFERS);
    expected.note("test-mode", own.is_test);
    match own.full_at.map(|at| now.since(at)) {
        // A fault may have changed the speed of its clock.
        Some(age) if own.was_hindered || age.abs_diff(REFUSALS_SHOWN) < Duration::from_secs(1) => {
            expected.undecided.insert("connections-refused");
        }
        age => expected.note("connections-refused", age.is_some_and(|age| age < REFUSALS_SHOWN)),
    }
    let may_differ = |described| {
        reading.cluster.has_had_byzantine_node()
            || reading.all.finished.periods.iter().any(|it| *it != described)
    };
    expected.undecided.extend(own.described_period.is_some_and(may_differ).then_some("other-period"));
    match &own.part {
        Part::Server(part) => of_server(reading, part, &mut expected),
        _ if now.since(own.relinked_at) < RELINKED => return Ok(()),
        Part::Aggregator(_) if own.is_relay() => expected.about("relay", [own.peer]),
        Part::Aggregator(part) => of_aggregator(reading, part, &mut expected),
        Part::Client(part) => of_client(reading, part, &mut expected),
        Part::Reader(_) => of_reader(own, &mut expected),
    }
    own.noise
        .check_notes(shown.remove("rounds-spoiled").is_some(), shown.remove("rounds-saturated").is_some())?;
    check_lists(reading, &shown.remove("list-missing").unwrap_or_default())?;
    shown.retain(|name, _| !expected.undecided.contains(name));
    same("its notes", &shown, &expected.notes)
}

fn of_server(
    Reading { view, status, own, .. }: &Reading<'_>,
    part: &ServerPart,
    expected: &mut Expected<'_>,
) {
    let Some(server) = view.server() else { return };
    expected.undecided.extend(OF_SERVER_VIEW);
    let needed =
        (view.min_participants() as usize).saturating_sub(own.pending_clients).max(server.own_floor as usize);
    expected.note("floor-exceeds-list", own.listed_clients.is_some_and(|listed| listed < needed));
    expected.note("clients-pending", own.pending_clients > 0);
    expected.note("new-log-set", part.new_log);
    for voter in server.consensus.voters.iter().filter(|voter| !own.reaches(voter)) {
        let mut rows = status.servers.iter().filter(|row| row.peer == voter.to_string());
        let is_retired = rows.any(|row| row.standing == "leaving" || row.standing == "retired");
        expected.about(if is_retired { "vote-about-to-be-removed" } else { "vote-still-counts" }, [*voter]);
    }
    let listed = || part.aggregator.iter().chain(&part.standbys).copied();
    match own.approved.filter(|approved| listed().all(|it| it != *approved)) {
        Some(other) => expected.about("another-aggregator", part.aggregator.into_iter().chain([other])),
        None if part.standbys.is_empty() || view.common().aggregator.is_none() => {}
        None => {
            let is_away = |it: &PeerId| view.common().aggregator != Some(*it) && !own.reaches(it);
            expected.about("standby-not-linked", listed().filter(is_away));
        }
    }
    let mut missed = own.applied.missed.iter().flatten();
    match (missed.next(), missed.next()) {
        (Some(one), Some(other)) => {
            expected.note("clients-missing", *one.min(other) > 0 && !is_overdue(view))
        }
        _ => _ = expected.undecided.insert("clients-missing"),
    }
}

fn of_aggregator(
    Reading { view, own, .. }: &Reading<'_>,
    part: &AggregatorPart,
    expected: &mut Expected<'_>,
) {
    expected.undecided.extend(OF_AGGREGATOR_VIEW);
    let has_applicants = view.aggregator().is_some_and(|it| it.unlisted_applicants > 0);
    expected.note("clients-unlisted", own.has_client_list && has_applicants && is_overdue(view));
    for relay in &part.relays {
        // A linked relay may not be accepted.
        let is_accepted = view.relays().iter().any(|(peer, clients)| peer == relay && clients.is_some());
        expected
            .about(if own.reaches(relay) && is_accepted { "relay" } else { "relay-not-linked" }, [*relay]);
    }
}

fn of_client(Reading { view, own, .. }: &Reading<'_>, part: &ClientPart, expected: &mut Expected<'_>) {
    let relay = view.client().and_then(|client| client.routing.as_ref()?.in_use);
    let in_use = relay.filter(|relay| own.reaches(relay) && part.relays.iter().any(|it| it.peer == *relay));
    expected.about("relay", in_use);
    expected.note("no-relay", !part.relays.is_empty() && in_use.is_none());
}

fn of_reader(own: &Process, expected: &mut Expected<'_>) {
    let (servers, aggregators) = (own.linked(Role::Server), own.linked(Role::Aggregator));
    expected.note("no-aggregator-linked", aggregators.is_empty() && !servers.is_empty());
    expected.about("no-server-linked", aggregators.into_iter().filter(|_| servers.is_empty()));
    expected.undecided.insert("start-ahead-of-log");
}

/// A node names the linked servers of its committee or roster that have an allow-list which it lacks.
fn check_lists(
    Reading { now, view, own, all, .. }: &Reading<'_>,
    named: &BTreeSet<PeerId>,
) -> Result<(), String> {
    let has_server_list = |it: &Process| matches!(&it.part, Part::Server(part) if part.allowed.is_some());
    let has_more = |other: &Process| match own.part {
        Part::Server(_) if has_server_list(other) && !has_server_list(own) => true,
        Part::Server(_) | Part::Aggregator(_) => other.has_client_list && !own.has_client_list,
        Part::Client(_) | Part::Reader(_) => false,
    };
    if now.since(own.relinked_at) < RELINKED || own.was_hindered {
        return Ok(());
    }
    for other in own.links.keys().filter_map(|peer| all.process_of(peer)).filter(|it| !it.was_hindered) {
        // The link may still be that of an earlier process.
        if !other.links.contains_key(&own.peer) {
            continue;
        }
        let is_member = view.server().is_some_and(|it| it.consensus.voters.contains(&other.peer))
            || view.roster().contains(&other.peer);
        if is_member || named.contains(&other.peer) {
            let what = format!("whether {} has a list that it lacks", other.name);
            same(&what, &named.contains(&other.peer), &has_more(other))?;
        }
    }
    Ok(())
}
