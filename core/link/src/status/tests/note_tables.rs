//! Tables of the notes that follow from a node's view alone.

use super::*;
use crate::connection::frame::Shortage;
use crate::connection::offer::OfferView;
use crate::connection::route::{Path, Route};

#[test]
fn a_server_notes_too_few_voters_or_an_even_number() {
    let with = |count: u8| {
        let voters: BTreeSet<_> = (1..=count).map(peer).collect();
        View { linked: voters.clone(), voters, ..healthy() }
    };
    assert_notes([
        (with(0), ""),
        (with(1), "few-voters"),
        (with(2), "few-voters"),
        (with(3), ""),
        (with(4), "even-voters"),
        (with(5), ""),
        (with(6), "even-voters"),
    ]);
}

#[test]
fn a_server_notes_the_old_and_restored_disks_of_others() {
    assert_notes([
        (View { old_disks: [peer(1)].into(), ..healthy() }, ""),
        (View { old_disks: [peer(3)].into(), ..healthy() }, "vote-of-old-disk 3"),
        (View { restored: [peer(3)].into(), ..healthy() }, "restored-server 3"),
        (View { restored: [peer(3)].into(), finalized: STALLED, ..healthy() }, ""),
    ]);
}

#[test]
fn a_roster_is_incomplete_only_under_a_floor() {
    let with_fourth = |state| {
        let mut view = View { min_servers: Some(2), ..healthy() };
        view.servers.insert(peer(4), state);
        view
    };
    assert_notes([
        (with_fourth(ServerState::Registered), "roster-incomplete"),
        (with_fourth(ServerState::Leaving), "roster-incomplete"),
        (View { min_servers: None, ..with_fourth(ServerState::Registered) }, ""),
        (View { roster: Vec::new(), ..with_fourth(ServerState::Registered) }, ""),
    ]);
}

#[test]
fn a_server_notes_a_full_quota_only_if_a_refusal_waits() {
    let full = || View { unrefused: [peer(120)].into(), refused_max: 16, quota_used: 16, ..healthy() };
    assert_notes([
        (full(), "refuses-too-many"),
        (View { quota_used: 15, ..full() }, ""),
        (View { unrefused: BTreeSet::new(), ..full() }, ""),
    ]);
}

#[test]
fn an_aggregator_notes_its_standby_role_and_missing_clients() {
    let in_use = || View { me: peer(9), role: Role::Aggregator, ..healthy() };
    let declined = |reason| View { declines: vec![(reason, 2)], ..in_use() };
    assert_notes([
        (in_use(), ""),
        (View { me: peer(8), ..in_use() }, "standby 9"),
        (View { absent: vec![peer(100), peer(101)], ..in_use() }, "clients-absent 100 101"),
        (declined(Refused::TooMany), "clients-decline"),
        (declined(Refused::NotInRegistry), ""),
        (View { finalized: STALLED, ..declined(Refused::TooMany) }, ""),
    ]);
}

#[test]
fn a_server_notes_a_list_that_cannot_meet_the_floor() {
    let listing = |listed| View { listed_clients: Some(listed), ..healthy() };
    let with_pending = |view| {
        let pending = [(peer(100), true)].into();
        View { admission: Admission { pending, ..Admission::default() }, ..view }
    };
    assert_notes([
        (listing(2), ""),
        (listing(1), "floor-exceeds-list"),
        (with_pending(listing(1)), "clients-pending, floor-exceeds-list"),
        (View { min_participants: 3, ..listing(2) }, "floor-exceeds-list"),
        (with_pending(View { min_participants: 3, ..listing(2) }), "clients-pending"),
    ]);
}

#[test]
fn a_server_notes_its_risky_settings_and_missing_clients() {
    assert_notes([
        (View { new_log: true, ..healthy() }, "new-log-set"),
        (View { with_server_list: [peer(2)].into(), ..healthy() }, "list-missing 2"),
        (View { missed_clients: 1, ..healthy() }, "clients-missing"),
        (View { missed_clients: 1, finalized: STALLED, ..healthy() }, ""),
        (View { standbys: vec![peer(8)], ..healthy() }, "standby-not-linked 8"),
        (View { standbys: vec![peer(8)], aggregator: None, ..healthy() }, ""),
    ]);
}

#[test]
fn a_node_notes_the_peers_with_another_description() {
    let offers = OfferView { ahead: [peer(2)].into(), behind: [peer(3)].into(), unknown: [peer(9)].into() };
    assert_notes([(
        View { offers, ..healthy() },
        "change-offered 2, change-awaited 3, description-unknown 9",
    )]);
}

#[test]
fn aggregators_and_relays_note_their_client_lists() {
    let aggregator = || View { me: peer(9), role: Role::Aggregator, ..healthy() };
    let relaying = Some(Relaying { clients: 0, unaccepted_by: Vec::new() });
    assert_notes([
        (View { with_client_list: [peer(2)].into(), ..aggregator() }, "list-missing 2"),
        (View { unlisted_applicants: 1, ..aggregator() }, ""),
        (View { unlisted_applicants: 1, finalized: STALLED, ..aggregator() }, "clients-unlisted"),
        (
            View { me: peer(7), relaying, with_client_list: [peer(9)].into(), ..aggregator() },
            "relay 7, list-missing 9",
        ),
    ]);
}

#[test]
fn a_client_notes_its_path_and_its_risky_settings() {
    let with_relays = |relay| View { has_relays: true, relay, ..linked_client() };
    let with_floors = |own, round| View { client_floors: Some((own, round)), ..linked_client() };
    let shortage = Some(Shortage { online: 1, needed: 2 });
    assert_notes([
        (linked_client(), ""),
        (with_relays(Some(peer(8))), "relay 8"),
        (with_relays(None), "no-relay"),
        (View { is_test: true, ..linked_client() }, "test-mode"),
        (with_floors(1, 1), ""),
        (with_floors(2, 1), ""),
        (with_floors(1, 2), ""),
        (
            View { attendance: Attendance { shortage, ..Attendance::default() }, ..linked_client() },
            "members-missing",
        ),
    ]);
}

#[test]
fn a_client_notes_a_slow_link_only_while_it_misses_rounds() {
    let path = Some(Path { route: Route::Proxy, round_trip: Duration::from_secs(1) });
    let slow = || View { path, ..linked_client() };
    let left_out = Attendance { left_out: 1, ..Attendance::default() };
    assert_notes([
        (slow(), "slow-link"),
        (included(slow()), ""),
        (included(View { attendance: left_out, ..slow() }), "slow-link"),
    ]);
}

#[test]
fn a_client_notes_a_period_that_its_descriptor_lacks() {
    assert_notes([(View { other_period: Some(Duration::from_secs(30)), ..linked_client() }, "other-period")]);
}

#[test]
fn a_reader_notes_which_source_it_lacks() {
    let reader = || View { reads: true, ..lonely(Role::Client) };
    let linked =
        |numbers: [u8; 2]| View { aggregator: Some(peer(9)), linked: numbers.map(peer).into(), ..reader() };
    assert_notes([
        (reader(), ""),
        (View { aggregator: None, ..linked([2, 3]) }, "no-aggregator-linked"),
        (linked([2, 9]), ""),
        (View { standbys: vec![peer(8)], ..linked([8, 9]) }, "no-server-linked 8 9"),
        (
            View { behind_start: Some((Round(9), LogId::default(), Round(1))), ..reader() },
            "start-ahead-of-log",
        ),
    ]);
}

/// Each row lists the names of a view's notes, each followed by the numbers of its peers.
#[track_caller]
fn assert_notes<const N: usize>(table: [(View, &str); N]) {
    for (row, (view, expected)) in table.iter().enumerate() {
        let notes = Vec::from_iter(Status::of(view).notes.iter().map(brief));
        assert_eq!(notes.join(", "), *expected, "row {row}");
    }
}

fn brief(note: &Diagnostic) -> String {
    let mut words = vec![note.name.to_string()];
    for digits in &note.peers {
        let number = u8::from_str_radix(&digits[..2], 16).expect("a peer id is hexadecimal");
        words.push(number.to_string());
    }
    words.join(" ")
}
