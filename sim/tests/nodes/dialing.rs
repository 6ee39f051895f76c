//! Which addresses a node dials, and which links it keeps.

use zipnet_core::types::id::Role;
use zipnet_facts::variable as var;
use zipnet_link::connection::frame::Farewell;
use zipnet_link::connection::transport::Address;
use zipnet_link::event::Event;

use crate::testbed::{Deployment, locators, simulate, sleep_s};

#[test]
fn a_saved_address_is_dialed_beside_the_operators() {
    simulate(async |testbed| {
        let moved = testbed.machine("moved");
        let replaced = testbed.machine("replaced");
        let successor = testbed.twin("successor", Role::Server);
        let bootstrap = format!("{}@old:7000,{}@{}", moved.id(), replaced.id(), successor.address());
        let mut node = testbed.aggregator("node").with(var::BOOTSTRAP, bootstrap);
        node.write_file("peers", &[moved.locator(), successor.locator(), node.locator()].join("\n"));
        node.start().await;

        let _link = successor.accept_link().await;
        sleep_s(6).await;
        assert!(node.unanswered().is_superset(&[Address("old:7000".to_owned()), moved.address()].into()));
        assert!(node.is_linked(&successor));
    });
}

#[test]
fn a_restarted_node_finds_the_servers_that_it_knew() {
    simulate(async |testbed| {
        let first = testbed.peer("first", Role::Server);
        let second = testbed.peer("second", Role::Server);
        let mut node = testbed.aggregator("node").with(var::BOOTSTRAP, first.locator()).started().await;
        let link = first.accept_link().await;
        link.send_entries(&[second.own_entry(2)]).await;
        assert!(second.take_dial().is_some(), "a new address is dialed at once");

        sleep_s(3).await;
        node.kill();
        while second.take_dial().is_some() {}
        node.start().await;
        assert!(second.take_dial().is_some());
    });
}

#[test]
fn another_key_at_an_address_counts_as_a_failed_dial() {
    simulate(async |testbed| {
        let expected = testbed.machine("expected");
        let squatter = testbed.peer("squatter", Role::Server);
        let bootstrap = format!("{}@{}", expected.id(), squatter.address());
        let node = testbed.aggregator("node").with(var::BOOTSTRAP, bootstrap).started().await;

        assert!(squatter.accept().await.is_closed());
        assert_eq!(node.rejections(), [("link", "other-peer")]);
        let names_it =
            |event: &Event| matches!(event, Event::DialFailed { peer, .. } if *peer == Some(expected.id()));
        assert_eq!(node.count(names_it), 1);
    });
}

#[test]
fn a_peer_that_has_taken_over_anothers_address_keeps_its_link() {
    simulate(async |testbed| {
        let former = testbed.machine("former");
        let server = testbed.peer("server", Role::Server);
        let bootstrap = format!("{},{}@{}", server.locator(), former.id(), server.address());
        let node = testbed.aggregator("node").with(var::BOOTSTRAP, bootstrap).started().await;
        let mut link = server.accept_link().await;

        sleep_s(2).await;
        assert!(server.accept().await.is_closed());
        assert!(!link.is_closed());
        assert_eq!(node.unanswered(), [server.address()].into());
    });
}

#[test]
fn a_connected_peer_is_not_dialed_again() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let _node = testbed.aggregator("node").with(var::BOOTSTRAP, server.locator()).started().await;
        let session = server.accept().await;

        sleep_s(3).await;
        let _link = session.into_link().await;
        sleep_s(3).await;
        assert!(server.take_dial().is_none());
    });
}

#[test]
fn servers_and_aggregators_dial_servers_only() {
    simulate(async |testbed| {
        for role in [Role::Server, Role::Aggregator] {
            let server = testbed.peer(&format!("server-of-{role}"), Role::Server);
            let aggregator = testbed.peer(&format!("aggregator-of-{role}"), Role::Aggregator);
            let node = testbed.node(role.name(), role).started().await;
            let link = testbed.peer(&format!("source-of-{role}"), Role::Server).link_with(&node).await;

            link.send_entries(&[server.own_entry(2), aggregator.own_entry(2)]).await;
            sleep_s(2).await;
            assert!(server.take_dial().is_some() && aggregator.take_dial().is_none(), "{role}");
        }
    });
}

#[test]
fn an_expired_address_is_dialed_only_while_no_trusted_server_is_linked() {
    simulate(async |testbed| {
        let trusted = testbed.peer("trusted", Role::Server);
        let expired = testbed.machine("expired");
        let node = testbed.aggregator("node").with(var::SERVERS, trusted.id());
        let node = node.with(var::ANNOUNCE_INTERVAL, "2s").started().await;
        let link = trusted.link_with(&node).await;
        let _untrusted = testbed.peer("stranger", Role::Server).link_with(&node).await;
        link.send_entries(&[expired.entry(Role::Server, Some(expired.address()), 2)]).await;

        sleep_s(20).await;
        node.forget_events();
        sleep_s(12).await;
        assert_eq!(node.unanswered(), [].into());

        drop(link);
        sleep_s(6).await;
        assert_eq!(node.unanswered(), [expired.address()].into());
    });
}

#[test]
fn a_withdrawn_address_is_the_last_resort_of_all_but_servers() {
    simulate(async |testbed| {
        for (role, dials) in [(Role::Aggregator, true), (Role::Server, false)] {
            let server = testbed.peer(&format!("server-of-{role}"), Role::Server);
            let node = testbed.node(role.name(), role).with(var::BOOTSTRAP, server.id()).started().await;
            let link = server.link_with(&node).await;
            link.send_entries(&[server.own_entry(2)]).await;
            sleep_s(3).await;

            link.send_entries(&[server.entry(Role::Server, None, 3)]).await;
            drop(link);
            sleep_s(3).await;
            assert_eq!(server.take_dial().is_some(), dials, "{role}");
        }
    });
}

#[test]
fn a_withdrawn_address_is_not_dialed_while_another_may_answer() {
    simulate(async |testbed| {
        let leaving = testbed.peer("leaving", Role::Server);
        let slow = testbed.peer("slow", Role::Server);
        let node = testbed.aggregator("node").with(var::BOOTSTRAP, slow.locator());
        let node = node.with(var::SERVERS, leaving.id()).started().await;
        let link = leaving.link_with(&node).await;
        link.send_entries(&[leaving.own_entry(2)]).await;
        sleep_s(3).await;

        link.send_entries(&[leaving.entry(Role::Server, None, 3)]).await;
        drop(link);
        sleep_s(3).await;
        assert!(leaving.take_dial().is_none());
    });
}

#[test]
fn a_client_ignores_a_withdrawal_that_is_ahead_of_its_clock() {
    simulate(async |testbed| {
        for (sequence, dials) in [(3, false), ((1 << 40) + 1, true)] {
            let server = testbed.peer(&format!("server-{sequence}"), Role::Server);
            let aggregator = testbed.peer(&format!("aggregator-{sequence}"), Role::Aggregator);
            let client = testbed.client(&format!("client-{sequence}"));
            let _client = client.with(var::BOOTSTRAP, server.locator()).started().await;
            let with_server = server.accept_link().await;
            with_server.send_entries(&[aggregator.own_entry(2)]).await;
            let link = aggregator.accept_link().await;

            link.send_entries(&[aggregator.entry(Role::Aggregator, None, sequence)]).await;
            drop(link);
            sleep_s(3).await;
            assert_eq!(aggregator.take_dial().is_some(), dials, "{sequence}");
        }
    });
}

#[test]
fn a_client_leaves_the_servers_once_it_has_an_aggregator() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let aggregator = testbed.peer("aggregator", Role::Aggregator);
        let _client = testbed.client("client").with(var::BOOTSTRAP, server.locator()).started().await;
        let mut with_server = server.accept_link().await;
        with_server.send_entries(&[aggregator.own_entry(2)]).await;

        let with_aggregator = aggregator.accept_link().await;
        assert_eq!(with_server.farewell(), Some(Farewell::Spare));
        sleep_s(10).await;
        assert!(server.take_dial().is_none());

        // It asks the servers again only after the aggregator's address has failed.
        testbed.network().isolate(aggregator.host.index());
        drop(with_aggregator);
        sleep_s(12).await;
        assert!(server.take_dial().is_none());
        server.accept().await;
    });
}

#[test]
fn a_client_asks_the_servers_again_if_its_aggregator_shows_no_round() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let aggregator = testbed.peer("aggregator", Role::Aggregator);
        let client = testbed.client("client").with(var::BOOTSTRAP, server.locator()).started().await;
        server.accept_link().await.send_entries(&[aggregator.own_entry(2)]).await;
        let _link = aggregator.accept_link().await;
        while server.take_dial().is_some() {}

        // The pause is one to two minutes, depending on the client's id.
        let pause_s = 60 + 60 * u64::from(client.id().0[0]) / 256;
        sleep_s(pause_s - 2).await;
        assert!(server.take_dial().is_none());

        let mut inquiry = server.accept_link().await;
        sleep_s(8).await;
        assert!(!inquiry.is_closed());
        sleep_s(3).await;
        assert_eq!(inquiry.farewell(), Some(Farewell::Spare));
    });
}

#[test]
fn a_reader_keeps_one_server_beside_its_aggregator_and_prefers_a_pinned_one() {
    simulate(async |testbed| {
        for pinned in 0..2 {
            let servers = ["one", "two"].map(|name| testbed.peer(&format!("{name}-{pinned}"), Role::Server));
            let aggregator = testbed.peer(&format!("aggregator-{pinned}"), Role::Aggregator);
            let reader = testbed.client(&format!("reader-{pinned}")).into_reader();
            let reader = reader.with(var::BOOTSTRAP, locators(&[&servers[0], &servers[1]]));
            let reader = reader.with(var::SERVERS, servers[pinned].id()).started().await;
            let mut links = [servers[0].accept_link().await, servers[1].accept_link().await];
            assert!(!links[0].is_closed() && !links[1].is_closed());

            links[0].send_entries(&[aggregator.own_entry(2)]).await;
            let _link = aggregator.accept_link().await;
            assert!(!links[pinned].is_closed() && links[1 - pinned].is_closed());
            assert_eq!(reader.view().await.common().aggregator, Some(aggregator.id()));
        }
    });
}

#[test]
fn a_client_warns_once_in_each_outage() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1).started().await;
        let outages = |deployment: &Deployment| deployment.client.warnings_with("acme.mainnet");

        for expected in 1..=2 {
            deployment.aggregator.stop().await;
            sleep_s(5).await;
            assert_eq!(outages(&deployment), expected - 1);
            sleep_s(120).await;
            assert_eq!(outages(&deployment), expected);

            deployment.aggregator.start().await;
            deployment.client.await_round().await;
            sleep_s(5).await;
        }
    });
}
