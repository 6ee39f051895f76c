//! What a node does when peers refuse it: whose refusal stops it, and which refusals its status shows.

use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::Role;
use zipnet_facts::{ExitCode, variable as var};
use zipnet_link::connection::frame::Refusal;

use crate::testbed::{Node, Peer, Testbed, locators, simulate, sleep_s};

const SHOWN: &str = "refuses this node";

/// A client whose bootstrap peers are three servers, which it has dialed.
async fn client_of_three(testbed: &Testbed) -> (Node, [Peer; 3]) {
    let servers = ["one", "two", "three"].map(|name| testbed.peer(name, Role::Server));
    let bootstrap = locators(&[&servers[0], &servers[1], &servers[2]]);
    (testbed.client("client").with(var::BOOTSTRAP, bootstrap).started().await, servers)
}

#[test]
fn a_node_that_its_only_bootstrap_peer_refuses_exits_at_once() {
    simulate(async |testbed| {
        let mut server = testbed.peer("server", Role::Server);
        server.own.params = RoundParams::new(32, 256, 16).unwrap();
        let client = testbed.client("client").with(var::BOOTSTRAP, server.locator()).started().await;

        server.refuse_dial(Refusal::Parameters).await;
        let exit = client.exit().unwrap();
        assert_eq!(exit.code, ExitCode::Refused);
        assert!(exit.reason.contains("ZIPNET_NUM_SLOTS"), "{}", exit.reason);
    });
}

#[test]
fn only_a_wrong_committee_secret_is_explained_by_its_derivation() {
    simulate(async |testbed| {
        let cases = [
            ("hex", "c4".repeat(32), Refusal::GroupProof, false),
            ("text", "a long passphrase of several words".to_owned(), Refusal::GroupProof, true),
            ("old", "a long passphrase of several words".to_owned(), Refusal::WireVersion, false),
        ];

        for (name, secret, reason, has_hint) in cases {
            let peer = testbed.peer(&format!("peer-of-{name}"), Role::Server);
            let node = testbed.server(name).with(var::BOOTSTRAP, peer.locator());
            let node = node.with(var::COMMITTEE_SECRET, secret).started().await;
            peer.refuse_dial(reason).await;
            sleep_s(1).await;

            let exit = node.exit().unwrap();
            assert_eq!(exit.reason.contains("DERIVATION=legacy"), has_hint, "{}", exit.reason);
        }
    });
}

#[test]
fn a_minority_cannot_stop_a_node() {
    simulate(async |testbed| {
        let (client, servers) = client_of_three(&testbed).await;

        servers[0].refuse_dial(Refusal::WireVersion).await;
        sleep_s(10).await;
        assert_eq!(client.exit(), None);
        assert!(client.shows_warning(SHOWN).await);
    });
}

#[test]
fn a_refused_node_waits_briefly_for_the_other_bootstrap_peers() {
    simulate(async |testbed| {
        let (client, servers) = client_of_three(&testbed).await;
        servers[0].refuse_dial(Refusal::WireVersion).await;
        servers[1].refuse_dial(Refusal::WireVersion).await;

        sleep_s(2).await;
        assert_eq!(client.exit(), None);
        sleep_s(2).await;
        assert_eq!(client.exit().map(|exit| exit.code), Some(ExitCode::Refused));
    });
}

#[test]
fn a_refused_node_stays_if_the_slowest_server_accepts_it() {
    simulate(async |testbed| {
        let (client, servers) = client_of_three(&testbed).await;
        servers[0].refuse_dial(Refusal::WireVersion).await;
        servers[1].refuse_dial(Refusal::WireVersion).await;

        sleep_s(2).await;
        let _link = servers[2].accept_link().await;
        sleep_s(10).await;
        assert_eq!(client.exit(), None);
    });
}

#[test]
fn an_aggregator_that_accepts_a_node_does_not_outweigh_the_servers() {
    simulate(async |testbed| {
        let servers = ["one", "two"].map(|name| testbed.peer(name, Role::Server));
        let aggregator = testbed.peer("aggregator", Role::Aggregator);
        let bootstrap = locators(&[&servers[0], &servers[1], &aggregator]);
        let client = testbed.client("client").with(var::BOOTSTRAP, bootstrap).started().await;
        let _link = aggregator.accept_link().await;

        servers[0].refuse_dial(Refusal::WireVersion).await;
        servers[1].refuse_dial(Refusal::WireVersion).await;
        assert_eq!(client.exit().map(|exit| exit.code), Some(ExitCode::Refused));
    });
}

#[test]
fn a_peer_from_a_saved_address_does_not_speak_for_the_committee() {
    simulate(async |testbed| {
        let saved = testbed.peer("saved", Role::Server);
        let absent = testbed.machine("absent");
        for (name, bootstrap) in [("named", absent.locator()), ("unnamed", String::new())] {
            let mut node = testbed.aggregator(name).with(var::BOOTSTRAP, bootstrap);
            node.write_file("peers", &saved.locator());
            node.start().await;

            saved.refuse_dial(Refusal::WireVersion).await;
            sleep_s(4).await;
            assert_eq!(node.exit(), None);
            assert!(!node.shows_warning(SHOWN).await);

            node.kill();
            while saved.take_dial().is_some() {}
        }
    });
}

#[test]
fn a_refusal_counts_only_on_a_connection_that_the_node_has_opened() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let node = testbed.aggregator("node").with(var::BOOTSTRAP, server.id()).started().await;

        server.dial(&node).await.refuse(Refusal::WireVersion).await;
        sleep_s(4).await;
        assert_eq!(node.exit(), None);
        assert!(node.shows_warning(SHOWN).await);
    });
}

#[test]
fn pinned_servers_decide_in_place_of_the_bootstrap_peers() {
    simulate(async |testbed| {
        let first = testbed.peer("first", Role::Server);
        let pinned = testbed.peer("pinned", Role::Server);
        let mut client = testbed.client("client").with(var::BOOTSTRAP, first.locator());
        client.set(var::SERVERS, pinned.id());
        client.write_file("peers", &pinned.locator());
        client.start().await;

        first.refuse_dial(Refusal::WireVersion).await;
        sleep_s(4).await;
        assert_eq!(client.exit(), None);

        pinned.refuse_dial(Refusal::WireVersion).await;
        assert_eq!(client.exit().map(|exit| exit.code), Some(ExitCode::Refused));
    });
}

#[test]
fn a_refusal_is_shown_for_a_minute() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let client = testbed.client("client").with(var::BOOTSTRAP, server.locator()).started().await;
        server.refuse_dial(Refusal::Universe).await;

        sleep_s(55).await;
        assert!(client.shows_warning(SHOWN).await);
        sleep_s(25).await;
        assert!(!client.shows_warning(SHOWN).await);
    });
}

#[test]
fn a_link_ends_the_report_of_a_refusal() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let client = testbed.client("client").with(var::BOOTSTRAP, server.locator()).started().await;
        server.refuse_dial(Refusal::Universe).await;

        let _link = server.accept_link().await;
        assert!(!client.shows_warning(SHOWN).await);
    });
}

#[test]
fn the_status_sorts_refusals_by_their_remedy() {
    simulate(async |testbed| {
        let verifier = testbed.peer("verifier", Role::Server);
        let lister = testbed.peer("lister", Role::Server);
        let aggregator = testbed.peer("aggregator", Role::Aggregator);
        let bootstrap = locators(&[&verifier, &lister, &aggregator]);
        let client = testbed.client("client").with(var::BOOTSTRAP, bootstrap).started().await;

        verifier.refuse_dial(Refusal::Attestation).await;
        lister.refuse_dial(Refusal::NotListed).await;
        aggregator.refuse_dial(Refusal::Full).await;

        let view = client.view().await;
        assert_eq!(view.common().evidence_rejected_by, [verifier.id()].into());
        assert_eq!(view.common().unlisted_by, [lister.id()].into());
        assert_eq!(view.common().refusing_aggregators, [aggregator.id()].into());
        assert_eq!(
            view.client().unwrap().attendance.refusals,
            [Refusal::Attestation, Refusal::NotListed, Refusal::Full].into()
        );
    });
}

#[test]
fn a_client_reports_only_the_refusals_of_an_aggregator_that_it_trusts() {
    simulate(async |testbed| {
        let cases = [
            ("introduced", true, Refusal::Full, true),
            ("unrelated", true, Refusal::Universe, false),
            ("unintroduced", false, Refusal::Full, false),
        ];

        for (name, is_introduced, reason, is_shown) in cases {
            let source = testbed.peer(&format!("source-of-{name}"), Role::Server);
            let aggregator = testbed.peer(&format!("aggregator-of-{name}"), Role::Aggregator);
            let named = if is_introduced { source.id() } else { testbed.machine("absent").id() };
            let mut client = testbed.client(name).with(var::BOOTSTRAP, named);
            client.write_file("peers", &source.locator());
            client.start().await;

            let link = source.accept_link().await;
            link.send_entries(&[aggregator.own_entry(2)]).await;
            aggregator.refuse_dial(reason).await;
            assert_eq!(client.shows_warning(SHOWN).await, is_shown, "{name}");
        }
    });
}

#[test]
fn a_node_waits_longer_after_a_refusal_that_will_last() {
    simulate(async |testbed| {
        for (reason, retries_soon) in
            [(Refusal::Full, false), (Refusal::Attestation, false), (Refusal::Role, true)]
        {
            let server = testbed.peer(&format!("server-{}", reason.name()), Role::Server);
            let _client =
                testbed.client(reason.name()).with(var::BOOTSTRAP, server.locator()).started().await;
            server.refuse_dial(reason).await;

            sleep_s(4).await;
            assert_eq!(server.take_dial().is_some(), retries_soon, "{reason:?}");
            server.accept().await;
        }
    });
}

#[test]
fn a_server_that_was_accepted_once_exits_if_it_is_retired_before_it_registers() {
    simulate(async |testbed| {
        for (reason, exits) in [(Refusal::Retired, true), (Refusal::WireVersion, false)] {
            let peer = testbed.peer(&format!("peer-{}", reason.name()), Role::Server);
            let node = testbed.server(reason.name()).with(var::BOOTSTRAP, peer.locator()).started().await;
            drop(peer.accept_link().await);

            peer.refuse_dial(reason).await;
            sleep_s(4).await;
            assert_eq!(node.exit().is_some(), exits, "{reason:?}");
        }
    });
}

#[test]
fn a_server_that_another_one_accepts_ignores_the_claim_that_it_is_retired() {
    simulate(async |testbed| {
        let liar = testbed.peer("liar", Role::Server);
        let node = testbed.server("node").with(var::BOOTSTRAP, liar.locator()).started().await;
        let _link = testbed.peer("honest", Role::Server).link_with(&node).await;

        liar.refuse_dial(Refusal::Retired).await;
        sleep_s(4).await;
        assert_eq!(node.exit(), None);
    });
}

#[test]
fn a_client_that_was_accepted_once_is_stopped_by_no_refusal() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let client = testbed.client("client").with(var::BOOTSTRAP, server.locator()).started().await;
        drop(server.accept_link().await);

        server.refuse_dial(Refusal::Retired).await;
        sleep_s(4).await;
        assert_eq!(client.exit(), None);
    });
}
