//! Tables of the notes that follow from a node's view alone.

use super::*;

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
