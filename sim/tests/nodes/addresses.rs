//! Which signed addresses a node accepts, passes on and saves.

use zipnet_core::types::id::Role;
use zipnet_facts::variable as var;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::gossip::book::PeerEntry;
use zipnet_link::connection::transport::Address;
use zipnet_sim_world::disk::Trouble;
use zipnet_sim_world::runtime::now;

use crate::take;
use crate::testbed::{Node, Session, Testbed, locators, simulate, sleep_s};

/// An aggregator, and its link with the one server that it trusts.
async fn aggregator_with_server(testbed: &Testbed) -> (Node, Session) {
    let server = testbed.peer("trusted", Role::Server);
    let node = testbed.aggregator("node").with(var::SERVERS, server.id()).started().await;
    let link = server.link_with(&node).await;
    (node, link)
}

/// The entry of an aggregator on which nothing runs. Servers and aggregators do not dial it.
fn entry(testbed: &Testbed, name: &str, sequence: u64) -> PeerEntry {
    let machine = testbed.machine(name);
    machine.entry(Role::Aggregator, Some(machine.address()), sequence)
}

fn entries(testbed: &Testbed, count: usize) -> Vec<PeerEntry> {
    (0..count).map(|number| entry(testbed, &format!("number-{number}"), 2)).collect()
}

#[test]
fn a_new_address_is_passed_on_to_all_but_its_sender() {
    simulate(async |testbed| {
        let (node, mut sender) = aggregator_with_server(&testbed).await;
        let mut client = testbed.peer("client", Role::Client).link_with(&node).await;
        let mut server = testbed.peer("server", Role::Server).link_with(&node).await;
        let news = [entry(&testbed, "new", 2)];

        sender.send_entries(&news).await;
        assert_eq!(client.take_entries(), news);
        assert_eq!(server.take_entries(), news);
        assert_eq!(sender.take_entries(), []);
    });
}

#[test]
fn a_repeated_or_renewed_address_is_neither_passed_on_nor_rejected() {
    simulate(async |testbed| {
        let (node, sender) = aggregator_with_server(&testbed).await;
        sender.send_entries(&[entry(&testbed, "known", 4)]).await;
        let mut client = testbed.peer("client", Role::Client).link_with(&node).await;

        for sequence in [2, 4, 6] {
            sender.send_entries(&[entry(&testbed, "known", sequence)]).await;
        }
        assert_eq!(client.take_entries(), []);
        assert_eq!(node.rejections(), []);
    });
}

#[test]
fn the_same_address_is_passed_on_if_its_peer_has_missed_a_renewal() {
    simulate(async |testbed| {
        let server = testbed.peer("trusted", Role::Server);
        let node = testbed.aggregator("node").with(var::SERVERS, server.id());
        let node = node.with(var::ANNOUNCE_INTERVAL, "10s").started().await;
        let sender = server.link_with(&node).await;
        sender.send_entries(&[server.own_entry(2)]).await;
        let mut client = testbed.peer("client", Role::Client).link_with(&node).await;

        for (pause, sequence, is_passed_on) in [(10, 4, false), (20, 6, true)] {
            sleep_s(pause).await;
            let entry = server.own_entry(sequence);
            sender.send_entries(std::slice::from_ref(&entry)).await;
            assert_eq!(client.take_entries().contains(&entry), is_passed_on, "after {pause} s");
        }
    });
}

#[test]
fn an_address_from_an_untrusted_peer_is_neither_passed_on_nor_saved() {
    simulate(async |testbed| {
        let (node, trusted) = aggregator_with_server(&testbed).await;
        let mut client = testbed.peer("client", Role::Client).link_with(&node).await;
        let untrusted = testbed.peer("stranger", Role::Server).link_with(&node).await;
        let vouched = entry(&testbed, "vouched", 2);

        untrusted.send_entries(&[entry(&testbed, "rumored", 2)]).await;
        trusted.send_entries(std::slice::from_ref(&vouched)).await;
        sleep_s(3).await;
        assert_eq!(Vec::from_iter(node.saved_addresses().into_keys()), [vouched.peer]);
        assert_eq!(client.take_entries(), [vouched]);
    });
}

#[test]
fn a_client_passes_no_address_on() {
    simulate(async |testbed| {
        let servers = ["one", "two"].map(|name| testbed.peer(name, Role::Server));
        let bootstrap = locators(&[&servers[0], &servers[1]]);
        let _client = testbed.client("client").with(var::BOOTSTRAP, bootstrap).started().await;
        let sender = servers[0].accept_link().await;
        let mut other = servers[1].accept_link().await;

        sender.send_entries(&[servers[0].own_entry(2)]).await;
        assert_eq!(other.take_entries(), []);
    });
}

#[test]
fn a_server_tells_other_servers_only_of_a_newcomer() {
    simulate(async |testbed| {
        let node = testbed.server("node").started().await;
        let mut server = testbed.peer("server", Role::Server).link_with(&node).await;
        let mut client = testbed.peer("client", Role::Client).link_with(&node).await;
        let newcomer = testbed.peer("newcomer", Role::Server);
        let sender = newcomer.link_with(&node).await;
        let moved = newcomer.entry(Role::Server, Some(Address("elsewhere:7000".to_owned())), 4);
        let steps = [(entry(&testbed, "third", 2), false), (newcomer.own_entry(2), true), (moved, false)];

        for (entry, reaches_servers) in steps {
            sender.send_entries(std::slice::from_ref(&entry)).await;
            assert_eq!(server.take_entries().contains(&entry), reaches_servers, "{entry:?}");
            assert_eq!(client.take_entries(), [entry]);
        }
    });
}

#[test]
fn a_server_passes_on_all_that_its_aggregator_introduces() {
    simulate(async |testbed| {
        let aggregator = testbed.peer("aggregator", Role::Aggregator);
        let node = testbed.server("node").with(var::AGGREGATOR, aggregator.id()).started().await;
        let mut server = testbed.peer("server", Role::Server).link_with(&node).await;
        let news = [entry(&testbed, "standby", 2)];

        aggregator.link_with(&node).await.send_entries(&news).await;
        assert_eq!(server.take_entries(), news);
    });
}

#[test]
fn a_server_takes_only_an_untrusted_peers_own_address_and_those_of_members() {
    simulate(async |testbed| {
        let member = entry(&testbed, "member", 2);
        let node = testbed.server("node").with(var::AGGREGATOR, member.peer).started().await;
        let stranger = testbed.peer("stranger", Role::Aggregator);
        let link = stranger.link_with(&node).await;

        let of_node = node.entry(Role::Server, Some(node.address()), u64::MAX / 2 - 1);
        link.send_entries(&[stranger.own_entry(2), member, of_node]).await;
        assert_eq!(node.rejections(), []);
        link.send_entries(&[entry(&testbed, "rumored", 2)]).await;
        assert_eq!(node.rejections(), [("peer-entry", "stranger")]);
    });
}

#[test]
fn an_entry_must_be_signed_and_agree_with_its_peers_hello() {
    simulate(async |testbed| {
        let (node, link) = aggregator_with_server(&testbed).await;
        let forged = PeerEntry { sequence: 4, ..entry(&testbed, "victim", 2) };
        let in_other_role = entry(&testbed, "trusted", 2);

        link.send_entries(&[forged, in_other_role]).await;
        assert_eq!(node.rejections(), [("peer-entry", "bad-signature"), ("peer-entry", "wrong-role")]);
    });
}

#[test]
fn an_untrusted_peer_may_introduce_few_others_but_always_itself() {
    simulate(async |testbed| {
        let (node, trusted) = aggregator_with_server(&testbed).await;
        let stranger = testbed.peer("stranger", Role::Server);
        let untrusted = stranger.link_with(&node).await;
        let many = entries(&testbed, 18);

        // Known entries cost nothing.
        untrusted.send_entries(&many[..10]).await;
        untrusted.send_entries(&many).await;
        untrusted.send_entries(&[stranger.own_entry(2)]).await;
        assert_eq!(node.rejections(), [("peer-entry", "too-often"); 2]);

        node.forget_events();
        trusted.send_entries(&entries(&testbed, 100)).await;
        assert_eq!(node.rejections(), []);
    });
}

#[test]
fn a_request_is_answered_with_the_entries_that_the_peer_lacks() {
    simulate(async |testbed| {
        let (node, trusted) = aggregator_with_server(&testbed).await;
        let known = entry(&testbed, "known", 2);
        let newer = entry(&testbed, "newer", 4);
        trusted.send_entries(&[known.clone(), newer.clone()]).await;
        let mut client = testbed.peer("client", Role::Client).link_with(&node).await;

        let mut have = vec![(known.peer, 2), (newer.peer, 2), (node.id(), u64::MAX)];
        have.sort_unstable();
        client.send(Frame::PeersWanted { have }).await;
        assert_eq!(client.take_entries(), [newer]);
        assert_eq!(take!(client, Frame::PeersWanted { .. } => ()), [], "a client has no addresses");
    });
}

#[test]
fn a_node_renews_its_address_with_servers_but_not_with_clients() {
    simulate(async |testbed| {
        for (interval, renewals) in [("5s", 4), ("500ms", 10)] {
            let node = testbed.aggregator(interval).with(var::ANNOUNCE_INTERVAL, interval).started().await;
            let mut server = testbed.peer(&format!("server-{interval}"), Role::Server).link_with(&node).await;
            let mut client = testbed.peer(&format!("client-{interval}"), Role::Client).link_with(&node).await;

            sleep_s(21).await;
            assert_eq!(server.take_entries().len(), renewals, "{interval}");
            assert_eq!(client.take_entries(), []);
            assert!(
                take!(server, Frame::PeersWanted { .. } => ()).len() <= 22,
                "the peer allows one a second"
            );
        }
    });
}

#[test]
fn a_node_outbids_each_withdrawal_of_another_process_but_only_its_first_address() {
    simulate(async |testbed| {
        let (node, mut link) = aggregator_with_server(&testbed).await;
        let later = 1 << 40;
        let address = |sequence| node.entry(Role::Aggregator, Some(node.address()), sequence);

        link.send_entries(&[address(later)]).await;
        assert_eq!(link.take_entries(), [address(later + 2)]);
        link.send_entries(&[address(later + 4)]).await;
        assert_eq!(link.take_entries(), []);

        let withdrawal = node.entry(Role::Aggregator, None, later + 5);
        link.send_entries(&[withdrawal.clone(), withdrawal]).await;
        assert_eq!(link.take_entries(), [address(later + 6)]);
    });
}

#[test]
fn a_withdrawal_just_after_a_renewal_is_not_ahead_of_the_clock() {
    simulate(async |testbed| {
        // The renewals come in an even and in an odd second.
        for interval in [10, 11] {
            let name = format!("node-{interval}");
            let node = testbed.aggregator(&name).with(var::ANNOUNCE_INTERVAL, format!("{interval}s"));
            let mut node = node.started().await;
            let server = testbed.peer(&format!("server-{interval}"), Role::Server);
            let mut link = server.link_with(&node).await;
            sleep_s(interval).await;

            node.stop().await;
            let [_renewal, withdrawal] = link.take_entries().try_into().unwrap();
            assert_eq!(withdrawal.address, None);
            assert!(withdrawal.sequence <= node.host.clock().read(now()), "{interval}");
        }
    });
}

#[test]
fn a_node_asks_all_peers_for_addresses_only_if_some_are_missing() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut links = Vec::new();
        for name in ["one", "two", "three"] {
            links.push(testbed.peer(name, Role::Server).link_with(&node).await);
        }
        let requests = |links: &mut [Session]| -> usize {
            links.iter_mut().map(|link| take!(link, Frame::PeersWanted { .. } => ()).len()).sum()
        };
        assert_eq!(requests(&mut links), 3, "one for each new link");

        links[0].send_entries(&[entry(&testbed, "current", 2)]).await;
        sleep_s(15).await;
        assert_eq!(requests(&mut links), 1);
        sleep_s(15).await;
        assert_eq!(requests(&mut links), 3, "the entry has missed its renewal");
    });
}

#[test]
fn a_client_asks_for_no_addresses_while_its_own_are_current() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let _client = testbed.client("client").with(var::BOOTSTRAP, server.locator()).started().await;
        let mut link = server.accept_link().await;
        link.send_entries(&[server.own_entry(2)]).await;

        for expected in [1, 1] {
            sleep_s(16).await;
            assert_eq!(take!(link, Frame::PeersWanted { .. } => ()).len(), expected);
        }
    });
}

#[test]
fn a_failure_to_save_addresses_is_logged_once_and_repaired() {
    simulate(async |testbed| {
        let (node, link) = aggregator_with_server(&testbed).await;
        node.host.platter().set_trouble(Some(Trouble::Full));
        link.send_entries(&[entry(&testbed, "new", 2)]).await;

        sleep_s(10).await;
        assert_eq!(node.saved_addresses().len(), 0);
        node.host.platter().set_trouble(None);
        sleep_s(3).await;
        assert_eq!(node.saved_addresses().len(), 1);
        assert_eq!(node.warnings_with("the address book could not be saved"), 1);
    });
}

#[test]
fn saved_addresses_stay_until_a_server_is_known() {
    simulate(async |testbed| {
        let saved = testbed.machine("saved");
        let server = testbed.peer("server", Role::Server);
        let mut node = testbed.aggregator("node").with(var::SERVERS, server.id());
        node.write_file("peers", &saved.locator());
        node.start().await;
        let link = server.link_with(&node).await;

        link.send_entries(&[entry(&testbed, "standby", 2)]).await;
        sleep_s(3).await;
        assert!(node.saved_addresses().contains_key(&saved.id()));

        link.send_entries(&[server.own_entry(2)]).await;
        sleep_s(3).await;
        assert!(!node.saved_addresses().contains_key(&saved.id()));
        assert_eq!(node.saved_addresses().len(), 2);
    });
}

#[test]
fn a_node_without_addresses_writes_no_file() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;

        sleep_s(5).await;
        assert_eq!(node.file("peers"), None);
    });
}
