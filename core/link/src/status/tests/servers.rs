//! What a view says about each server and aggregator: in the tables, and to a retirement.

use super::*;
use crate::connection::frame::Vitals;

/// Server 3 is unlinked, 4 is a learner, 5 is registered without a vote, and 6 is retired but still in the roster.
fn changing() -> View {
    let mut view =
        edit!(healthy(), consensus.learners = [peer(4)].into(), linked = [2, 5, 9].map(peer).into());
    parts(&mut view).server().servers.insert(peer(5), ServerState::Registered);
    parts(&mut view).server().servers.insert(peer(6), ServerState::Retired);
    parts(&mut view).roster().push(peer(6));
    view
}

fn numbers(peers: impl IntoIterator<Item = PeerId>) -> Vec<u8> {
    Vec::from_iter(BTreeSet::from_iter(peers.into_iter().map(|peer| peer.0[0])))
}

#[test]
fn only_a_server_knows_who_has_a_vote() {
    let votes = |view: &View| Vec::from_iter(ServerStatus::table(view).into_iter().map(|row| row.vote));

    assert_eq!(votes(&changing()), ["voter", "voter", "voter", "learner", "none", "none"]);
    assert_eq!(votes(&edit!(linked_client(), roster = vec![peer(2)])), ["unknown"]);
}

#[test]
fn each_role_knows_the_servers_from_its_own_source() {
    let of = |role| edit!(lonely(role), roster = vec![peer(2)], linked = [peer(3)].into());

    assert_eq!(numbers(changing().known_servers()), [1, 2, 3, 4, 5]);
    assert_eq!(numbers(of(Role::Aggregator).known_servers()), [2, 3]);
    assert_eq!(numbers(of(Role::Client).known_servers()), [2]);
}

#[test]
fn a_retirement_counts_the_voters_that_can_vote_and_a_target_that_answers() {
    let old_disk = || edit!(changing(), consensus.old_disks = [peer(2)].into());

    for (view, target, alive, is_listed) in [
        (changing(), 3, vec![1, 2], true),
        (changing(), 5, vec![1, 2, 5], true),
        (changing(), 6, vec![1, 2], false),
        (old_disk(), 3, vec![1], true),
        (old_disk(), 2, vec![1, 2], true),
    ] {
        let removal = view.server().unwrap().removal(peer(target), true);
        assert_eq!(numbers(removal.alive), alive, "server {target}");
        assert_eq!(removal.listed, is_listed, "server {target}");
    }
}

#[test]
fn the_table_of_nodes_tells_aggregators_standbys_and_relays_apart() {
    let server = &edit!(healthy(), standbys = vec![peer(8)]);
    let aggregator =
        &edit!(as_aggregator(healthy()), aggregator.relays = vec![(peer(6), None), (peer(7), Some(0))]);
    let vitals = Vitals::new("", 1, None);

    for (view, number, role, is_linked) in [
        (server, 9, "aggregator", true),
        (server, 8, "standby", false),
        (aggregator, 7, "relay", true),
        (aggregator, 6, "relay", false),
    ] {
        let row = NodeStatus::of(view, peer(number), Role::Aggregator, None, Some(&vitals), None);
        assert_eq!((&*row.role, row.linked, row.build), (role, is_linked, None));
    }
}
