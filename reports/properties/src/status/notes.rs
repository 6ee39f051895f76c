//! Checks, for the `status` property, that a status has the notes that apply, and no others.
//!
//! The meanings are those of `docs/reference/stall-causes.md`.

use std::collections::BTreeSet;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::refused::Refused;
use zipnet_link::config::{AggregatorPart, ClientPart, Part, ServerPart};

use super::fields::RELINKED;
use super::process::Process;
use super::{Matters, Reading, is_overdue, matters, same};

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
    let voters = view.voters.len();
    expected.note("few-voters", voters == 1 || voters == 2);
    expected.note("even-voters", voters > 2 && voters % 2 == 0);
    let needed =
        (view.min_participants as usize).saturating_sub(own.pending_clients).max(view.own_floor as usize);
    expected.note("floor-exceeds-list", own.listed_clients.is_some_and(|listed| listed < needed));
    expected.note("clients-pending", own.pending_clients > 0);
    expected.about("restored-server", view.restored.iter().copied().filter(|_| !is_overdue(view)));
    expected.note("new-log-set", part.new_log);
    expected.about("vote-of-old-disk", view.old_disks.iter().copied().filter(|it| *it != own.peer));
    for voter in view.voters.iter().filter(|voter| !own.reaches(voter)) {
        let mut rows = status.servers.iter().filter(|row| row.peer == voter.to_string());
        let is_retired = rows.any(|row| row.standing == "leaving" || row.standing == "retired");
        expected.about(if is_retired { "vote-about-to-be-removed" } else { "vote-still-counts" }, [*voter]);
    }
    let listed = || part.aggregator.iter().chain(&part.standbys).copied();
    match own.approved.filter(|approved| listed().all(|it| it != *approved)) {
        Some(other) => expected.about("another-aggregator", part.aggregator.into_iter().chain([other])),
        None if part.standbys.is_empty() || view.aggregator.is_none() => {}
        None => {
            let is_away = |it: &PeerId| view.aggregator != Some(*it) && !own.reaches(it);
            expected.about("standby-not-linked", listed().filter(is_away));
        }
    }
    // A retired server never returns, so no roster lacks it. `fields` compares the rows with the log's events.
    let mut left_out = status.servers.iter().filter(|row| !row.in_roster && !view.roster.is_empty());
    let lacks_one = left_out.any(|row| ["registered", "leaving", "departed"].contains(&&*row.standing));
    expected.note("roster-incomplete", status.min_servers.is_some() && lacks_one);
    let mut missed = own.applied.missed.iter().flatten();
    match (missed.next(), missed.next()) {
        (Some(one), Some(other)) => {
            expected.note("clients-missing", *one.min(other) > 0 && !is_overdue(view))
        }
        _ => _ = expected.undecided.insert("clients-missing"),
    }
    if !view.unrefused.is_empty() {
        expected.note("refuses-too-many", view.quota_used >= view.refused_max);
    }
}

fn of_aggregator(
    Reading { view, own, .. }: &Reading<'_>,
    part: &AggregatorPart,
    expected: &mut Expected<'_>,
) {
    expected.about("standby", view.aggregator.filter(|in_use| *in_use != own.peer));
    expected
        .note("clients-unlisted", own.has_client_list && view.unlisted_applicants > 0 && is_overdue(view));
    expected.about("clients-absent", view.absent.iter().copied().take(16));
    for relay in &part.relays {
        // A linked relay may not be accepted.
        let is_accepted = view.relays.iter().any(|(peer, clients)| peer == relay && clients.is_some());
        expected
            .about(if own.reaches(relay) && is_accepted { "relay" } else { "relay-not-linked" }, [*relay]);
    }
    // A client that waits to be registered does not decline, and a stall has a cause instead.
    let declines = view.declines.iter().any(|(reason, _)| *reason != Refused::NotInRegistry);
    expected.note("clients-decline", declines && !is_overdue(view));
}

fn of_client(Reading { view, own, .. }: &Reading<'_>, part: &ClientPart, expected: &mut Expected<'_>) {
    let in_use =
        view.relay.filter(|relay| own.reaches(relay) && part.relays.iter().any(|it| it.peer == *relay));
    expected.about("relay", in_use);
    expected.note("no-relay", !part.relays.is_empty() && in_use.is_none());
    expected.note("no-pins", part.pins.is_empty() && !own.has_descriptor);
    let floor = part.min_participants.max(view.min_participants);
    expected.note("no-participant-floor", own.contributed.is_some() && floor < 2);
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
        let is_member = view.voters.contains(&other.peer) || view.roster.contains(&other.peer);
        if is_member || named.contains(&other.peer) {
            let what = format!("whether {} has a list that it lacks", other.name);
            same(&what, &named.contains(&other.peer), &has_more(other))?;
        }
    }
    Ok(())
}
