//! Tables of the notes that follow from a node's view alone.

use super::*;
use crate::connection::frame::Shortage;
use crate::connection::offer::OfferView;
use crate::connection::route::{Path, Route};

#[test]
fn a_server_notes_too_few_voters_or_an_even_number() {
    let with = |count: u8| {
        let voters: BTreeSet<_> = (1..=count).map(peer).collect();
        edit!(healthy(), linked = voters.clone(), consensus.voters = voters)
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
        (edit!(healthy(), consensus.old_disks = [peer(1)].into()), ""),
        (edit!(healthy(), consensus.old_disks = [peer(3)].into()), "vote-of-old-disk 3"),
        (edit!(healthy(), consensus.restored = [peer(3)].into()), "restored-server 3"),
        (edit!(healthy(), consensus.restored = [peer(3)].into(), progress.finalized = STALLED), ""),
    ]);
}

#[test]
fn a_roster_is_incomplete_only_under_a_floor() {
    let with_fourth = |state| {
        let mut view = edit!(healthy(), server.min_servers = Some(2));
        parts(&mut view).server().servers.insert(peer(4), state);
        view
    };
    assert_notes([
        (with_fourth(ServerState::Registered), "roster-incomplete"),
        (with_fourth(ServerState::Leaving), "roster-incomplete"),
        (edit!(with_fourth(ServerState::Registered), server.min_servers = None), ""),
        (edit!(with_fourth(ServerState::Registered), roster = Vec::new()), ""),
    ]);
}

#[test]
fn a_server_notes_a_full_quota_only_if_a_refusal_waits() {
    let full = || {
        edit!(
            healthy(),
            exclusions.pending = [peer(120)].into(),
            exclusions.quota = 16,
            exclusions.quota_used = 16
        )
    };
    assert_notes([
        (full(), "refuses-too-many"),
        (edit!(full(), exclusions.quota_used = 15), ""),
        (edit!(full(), exclusions.pending = BTreeSet::new()), ""),
    ]);
}

#[test]
fn an_aggregator_notes_its_standby_role_and_missing_clients() {
    let in_use = || edit!(as_aggregator(healthy()), common.me = peer(9));
    let declined = |reason| edit!(in_use(), aggregator.declines = vec![(reason, 2)]);
    assert_notes([
        (in_use(), ""),
        (edit!(in_use(), common.me = peer(8)), "standby 9"),
        (edit!(in_use(), aggregator.absent = vec![peer(100), peer(101)]), "clients-absent 100 101"),
        (declined(Refused::TooMany), "clients-decline"),
        (declined(Refused::NotInRegistry), ""),
        (edit!(declined(Refused::TooMany), progress.finalized = STALLED), ""),
    ]);
}

#[test]
fn a_server_notes_a_list_that_cannot_meet_the_floor() {
    let listing = |listed| edit!(healthy(), server.listed_clients = Some(listed));
    let with_pending = |view| {
        let pending = [(peer(100), true)].into();
        edit!(view, server.admission = Admission { pending, ..Admission::default() })
    };
    assert_notes([
        (listing(2), ""),
        (listing(1), "floor-exceeds-list"),
        (with_pending(listing(1)), "clients-pending, floor-exceeds-list"),
        (edit!(listing(2), round.min_participants = 3), "floor-exceeds-list"),
        (with_pending(edit!(listing(2), round.min_participants = 3)), "clients-pending"),
    ]);
}

#[test]
fn a_server_notes_its_risky_settings_and_missing_clients() {
    assert_notes([
        (edit!(healthy(), server.new_log = true), "new-log-set"),
        (edit!(healthy(), server.with_server_list = [peer(2)].into()), "list-missing 2"),
        (edit!(healthy(), server.missed_clients = 1), "clients-missing"),
        (edit!(healthy(), server.missed_clients = 1, progress.finalized = STALLED), ""),
        (edit!(healthy(), standbys = vec![peer(8)]), "standby-not-linked 8"),
        (edit!(healthy(), standbys = vec![peer(8)], common.aggregator = None), ""),
    ]);
}

#[test]
fn a_node_notes_the_peers_with_another_description() {
    let offers = OfferView { ahead: [peer(2)].into(), behind: [peer(3)].into(), unknown: [peer(9)].into() };
    assert_notes([(
        edit!(healthy(), common.offers = offers),
        "change-offered 2, change-awaited 3, description-unknown 9",
    )]);
}

#[test]
fn aggregators_and_relays_note_their_client_lists() {
    let aggregator = || edit!(as_aggregator(healthy()), common.me = peer(9));
    let unaccepted_by = Vec::new();
    assert_notes([
        (edit!(aggregator(), with_client_list = [peer(2)].into()), "list-missing 2"),
        (edit!(aggregator(), aggregator.unlisted_applicants = 1), ""),
        (
            edit!(aggregator(), aggregator.unlisted_applicants = 1, progress.finalized = STALLED),
            "clients-unlisted",
        ),
        (
            edit!(
                as_relay(aggregator(), unaccepted_by),
                common.me = peer(7),
                with_client_list = [peer(9)].into()
            ),
            "relay 7, list-missing 9",
        ),
    ]);
}

#[test]
fn a_client_notes_its_path_and_its_risky_settings() {
    let with_relays = |relay| edit!(linked_client(), routing.in_use = relay);
    let with_floors = |own, round| edit!(linked_client(), client.floors = Some(Floors { own, round }));
    let shortage = Some(Shortage { online: 1, needed: 2 });
    assert_notes([
        (linked_client(), ""),
        (with_relays(Some(peer(8))), "relay 8"),
        (with_relays(None), "no-relay"),
        (edit!(linked_client(), common.is_test = true), "test-mode"),
        (with_floors(1, 1), ""),
        (with_floors(2, 1), ""),
        (with_floors(1, 2), ""),
        (
            edit!(linked_client(), client.attendance = Attendance { shortage, ..Attendance::default() }),
            "members-missing",
        ),
    ]);
}

#[test]
fn a_client_notes_a_slow_link_only_while_it_misses_rounds() {
    let path = Some(Path { route: Route::Proxy, round_trip: Duration::from_secs(1) });
    let slow = || edit!(linked_client(), common.path = path);
    let left_out = Attendance { left_out: 1, ..Attendance::default() };
    assert_notes([
        (slow(), "slow-link"),
        (included(slow()), ""),
        (included(edit!(slow(), client.attendance = left_out)), "slow-link"),
    ]);
}

#[test]
fn a_client_notes_a_period_that_its_descriptor_lacks() {
    assert_notes([(
        edit!(linked_client(), client.other_period = Some(Duration::from_secs(30))),
        "other-period",
    )]);
}

#[test]
fn a_reader_notes_which_source_it_lacks() {
    let reader = || as_reader(lonely(Role::Client));
    let linked = |numbers: [u8; 2]| {
        edit!(reader(), common.aggregator = Some(peer(9)), linked = numbers.map(peer).into())
    };
    assert_notes([
        (reader(), ""),
        (edit!(linked([2, 3]), common.aggregator = None), "no-aggregator-linked"),
        (linked([2, 9]), ""),
        (edit!(linked([8, 9]), standbys = vec![peer(8)]), "no-server-linked 8 9"),
        (
            edit!(reader(), reader.behind_start = Some((Round(9), LogId::default(), Round(1)))),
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
