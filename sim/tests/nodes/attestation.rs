//! When a node requests quotes, whose evidence it verifies, and what it reports about both.

use std::sync::Arc;

use zipnet_core::signatures::attestation::QUOTE_BYTES_MAX;
use zipnet_core::types::id::{Role, Round};
use zipnet_core::wire::encode;
use zipnet_core::wire::message::Message;
use zipnet_facts::{ExitCode, variable as var};
use zipnet_link::connection::admit::edition;
use zipnet_link::connection::attestation::{Attestation, Shows};
use zipnet_link::connection::frame::{Frame, Refusal};
use zipnet_link::connection::transport::Channel;
use zipnet_link::control::NotTaken;
use zipnet_link::event::Event;
use zipnet_sim_world::disk::Trouble;
use zipnet_sim_world::util::lock;

use crate::take;
use crate::testbed::{Deployment, FakeGate, FakePlatform, Node, Testbed, settle, simulate, sleep_s};

const DAY_S: u64 = 24 * 60 * 60;

async fn aggregator(testbed: &Testbed, attestation: Attestation) -> Node {
    testbed.aggregator("node").with_attestation(attestation).started().await
}

fn gating_clients(gate: &FakeGate) -> Attestation {
    Attestation { gates_clients: true, ..gate.attestation() }
}

/// What each reported rejection says about the machine.
fn findings(node: &Node) -> Vec<String> {
    let mut findings = Vec::new();
    for event in node.events() {
        if let Event::EvidenceRejected { rejection, .. } = event {
            findings.push(rejection.have);
        }
    }
    findings
}

#[test]
fn a_node_does_not_start_without_the_attestation_that_it_is_set_to_have() {
    simulate(async |testbed| {
        let without_platform = testbed.aggregator("platform").with(var::ATTESTATION, "tdx");
        let without_gate = testbed.aggregator("gate").with(var::MANIFEST, "manifest");
        let without_gate =
            without_gate.with(var::COLLATERAL, "collateral").with(var::RELEASE_KEY, "ab".repeat(32));
        let one_sided = testbed.server("server").with_attestation(FakeGate::default().attestation());

        for node in [without_platform, without_gate, one_sided] {
            let exit = node.started().await.exit().unwrap();
            assert!(exit.code == ExitCode::Config && exit.reason.contains("attest"), "{exit:?}");
        }
    });
}

#[test]
fn a_node_warns_only_if_its_attestation_was_switched_off() {
    simulate(async |testbed| {
        for (name, shows, warnings) in [("off", Shows::Nothing, 1), ("unasked", Shows::Unasked, 0)] {
            let attestation = Attestation { shows, ..Attestation::default() };
            let node = testbed.aggregator(name).with_attestation(attestation).started().await;

            assert_eq!(node.warnings_with("attestation none"), warnings);
            assert_eq!(node.shows_warning("attestation none").await, warnings > 0);
        }
    });
}

#[test]
fn a_failed_quote_is_retried_every_ten_seconds_and_logged_once() {
    simulate(async |testbed| {
        let platform = FakePlatform::new();
        platform.answer_with(Some(Err("open the device".to_owned())));
        let node = aggregator(&testbed, platform.attestation()).await;

        sleep_s(25).await;
        assert_eq!(platform.requests(), 3);
        assert_eq!(node.warnings_with("open the device; peers that ask this node for a quote get none"), 1);
        assert!(node.shows_warning("open the device").await);

        platform.answer_with(None);
        sleep_s(30).await;
        assert_eq!(platform.requests(), 4);
        assert!(!node.shows_warning("open the device").await);
    });
}

#[test]
fn a_quote_of_an_impossible_size_is_not_used() {
    simulate(async |testbed| {
        for len in [0, QUOTE_BYTES_MAX + 1] {
            let platform = FakePlatform::new();
            platform.answer_with(Some(Ok(vec![0; len])));
            let node = testbed.aggregator(&format!("node-{len}")).with_attestation(platform.attestation());

            assert!(node.started().await.shows_warning(&format!("returned {len} bytes")).await);
        }
    });
}

#[test]
fn a_platform_that_hangs_gets_one_request_at_a_time() {
    simulate(async |testbed| {
        let platform = FakePlatform::new();
        platform.hang();
        let node = aggregator(&testbed, platform.attestation()).await;

        sleep_s(60).await;
        assert_eq!(platform.requests(), 2);
        assert_eq!(node.warnings_with("has not answered for 3 s"), 1);
    });
}

#[test]
fn a_renewed_quote_goes_to_aggregators_only() {
    simulate(async |testbed| {
        let platform = FakePlatform::new();
        let server = testbed.peer("server", Role::Server);
        let aggregator = testbed.peer("aggregator", Role::Aggregator);
        let node = testbed.aggregator("node").with_attestation(platform.attestation()).started().await;
        let mut links = [server.link_with(&node).await, aggregator.link_with(&node).await];

        for (pause_s, expected) in [(3_590, [0, 0]), (20, [0, 1])] {
            sleep_s(pause_s).await;
            assert_eq!(links.each_mut().map(|link| take!(link, Frame::Quote { .. } => ()).len()), expected);
        }
    });
}

#[test]
fn a_quote_that_arrives_during_a_handshake_follows_it() {
    simulate(async |testbed| {
        let platform = FakePlatform::new();
        platform.answer_with(Some(Err("open the device".to_owned())));
        let node = aggregator(&testbed, platform.attestation()).await;
        platform.answer_with(None);
        sleep_s(9).await;

        let with_server = testbed.peer("server", Role::Server).dial(&node).await;
        let with_aggregator = testbed.peer("aggregator", Role::Aggregator).dial(&node).await;
        sleep_s(2).await;
        assert_eq!(take!(with_server.into_link().await, Frame::Quote { .. } => ()).len(), 0);
        assert_eq!(take!(with_aggregator.into_link().await, Frame::Quote { .. } => ()).len(), 1);
    });
}

#[test]
fn a_peers_quote_is_verified_once_for_all_its_connections() {
    simulate(async |testbed| {
        let gate = FakeGate::default();
        let node = aggregator(&testbed, gate.attestation()).await;
        let server = testbed.peer("server", Role::Server).attested_by(&FakePlatform::new());

        drop(server.link_with(&node).await);
        let _link = server.link_with(&node).await;
        assert_eq!(*lock(&gate.verifications), 1);
        assert_eq!(node.count(|event| matches!(event, Event::EvidenceAdmitted { .. })), 1);
    });
}

#[test]
fn the_status_lists_the_evidence_of_servers_only() {
    simulate(async |testbed| {
        let node = aggregator(&testbed, gating_clients(&FakeGate::default())).await;
        let mut links = Vec::new();
        for role in [Role::Server, Role::Client] {
            let valid = testbed.peer(&format!("valid-{role}"), role).attested_by(&FakePlatform::new());
            links.push(valid.link_with(&node).await);
            let expired =
                testbed.peer(&format!("expired-{role}"), role).attested_by(&FakePlatform::expiring_after(0));
            assert_eq!(expired.refusal_by(&node).await, Some(Refusal::Attestation));
        }

        let findings = findings(&node);
        assert!(findings[0] == FakeGate::MACHINE && findings[1] != FakeGate::MACHINE, "{findings:?}");

        let valid = (testbed.machine("valid-server").id(), true);
        let expired = (testbed.machine("expired-server").id(), false);
        for (pause_s, expected) in [(55, vec![valid, expired]), (10, vec![valid])] {
            sleep_s(pause_s).await;
            let evidence = node.view().await.common().evidence.clone();
            assert_eq!(
                Vec::from_iter(evidence.iter().map(|(peer, result)| (*peer, result.is_ok()))),
                expected
            );
        }
    });
}

#[test]
fn unknown_servers_cannot_fill_the_list_of_rejections() {
    simulate(async |testbed| {
        let pinned = testbed.peer("pinned", Role::Server);
        let node = testbed.aggregator("node").with(var::SERVERS, pinned.id());
        let node = node.with_attestation(FakeGate::default().attestation()).started().await;

        for number in 0..70 {
            testbed.peer(&format!("server-{number}"), Role::Server).refusal_by(&node).await;
        }
        assert_eq!(node.view().await.common().evidence.len(), 64);
        pinned.refusal_by(&node).await;
        assert_eq!(node.view().await.common().evidence.len(), 65);
    });
}

#[test]
fn a_link_ends_when_its_evidence_expires() {
    simulate(async |testbed| {
        let node = aggregator(&testbed, FakeGate::default().attestation()).await;
        let server = testbed.peer("server", Role::Server).attested_by(&FakePlatform::expiring_after(10));
        let mut link = server.link_with(&node).await;

        sleep_s(9).await;
        assert!(!link.is_closed());
        sleep_s(2).await;
        assert_eq!(link.refusal(), Some(Refusal::Attestation));
        assert!(link.is_closed());
    });
}

#[test]
fn an_expiry_within_two_weeks_is_logged_once_and_names_no_client() {
    simulate(async |testbed| {
        let node = aggregator(&testbed, gating_clients(&FakeGate::default())).await;
        let server =
            testbed.peer("server", Role::Server).attested_by(&FakePlatform::expiring_after(13 * DAY_S));
        let later =
            testbed.peer("later", Role::Server).attested_by(&FakePlatform::expiring_after(15 * DAY_S));
        let clients = FakePlatform::expiring_after(6 * DAY_S);
        let mut links = vec![server.link_with(&node).await, later.link_with(&node).await];
        for name in ["one", "two"] {
            links.push(testbed.peer(name, Role::Client).attested_by(&clients).link_with(&node).await);
        }

        sleep_s(5).await;
        assert_eq!(node.warnings_with("will be refused"), 2);
        assert_eq!(node.warnings_with(FakeGate::MACHINE), 1);
        assert!(
            node.shows_warning(&format!("in 12 days the evidence of {} will", server.id().short())).await
        );
        assert!(node.shows_warning("in 5 days the evidence of 2 clients will").await);
        let counts = |event: &Event| matches!(event, Event::EvidenceEnding(counts) if counts["expired"] == 3);
        assert_eq!(node.count(counts), 1);

        // A server that links again is no news.
        links.remove(0);
        sleep_s(2).await;
        assert!(!node.shows_warning("in 12 days").await);
        let _link = server.link_with(&node).await;
        sleep_s(2).await;
        assert_eq!(node.warnings_with("will be refused"), 2);
    });
}

#[test]
fn a_node_warns_of_what_early_collateral_will_refuse() {
    simulate(async |testbed| {
        let gate = FakeGate { will_revoke_all: true, ..FakeGate::default() };
        let attestation = Attestation { gate: Some(Arc::new(gate)), ..FakePlatform::new().attestation() };
        let client = testbed.client("client").with_attestation(attestation).started().await;

        sleep_s(5).await;
        let expected = format!("{} will be refused once the early collateral", client.id().short());
        assert_eq!(client.warnings_with(&expected), 1);
    });
}

#[test]
fn a_node_warns_once_that_its_own_evidence_is_refused() {
    simulate(async |testbed| {
        let gate = FakeGate { revokes_all: true, ..FakeGate::default() };
        let attestation =
            Attestation { gate: Some(Arc::new(gate.clone())), ..FakePlatform::new().attestation() };
        let node = aggregator(&testbed, attestation).await;

        node.handle().judge_by(Arc::new(gate)).await;
        sleep_s(1).await;
        assert_eq!(node.warnings_with("own evidence is refused"), 1);

        node.handle().judge_by(Arc::new(FakeGate::default())).await;
        sleep_s(1).await;
        assert!(matches!(node.view().await.common().evidence[..], [(peer, Ok(_))] if peer == node.id()));
    });
}

#[test]
fn new_collateral_applies_to_linked_peers_at_once() {
    simulate(async |testbed| {
        let node = aggregator(&testbed, FakeGate::default().attestation()).await;
        let server = testbed.peer("server", Role::Server).attested_by(&FakePlatform::new());
        let mut link = server.link_with(&node).await;

        node.handle().judge_by(Arc::new(FakeGate { will_revoke_all: true, ..FakeGate::default() })).await;
        sleep_s(1).await;
        assert!(!link.is_closed() && node.shows_warning("once the early collateral").await);

        node.handle().judge_by(Arc::new(FakeGate { revokes_all: true, ..FakeGate::default() })).await;
        settle().await;
        assert!(link.is_closed());
        assert_eq!(server.refusal_by(&node).await, Some(Refusal::Attestation));
    });
}

#[test]
fn an_older_manifest_is_refused_also_after_a_restart() {
    simulate(async |testbed| {
        let gate = |number| FakeGate { number, ..FakeGate::default() };
        let mut node = aggregator(&testbed, gate(1).attestation()).await;

        assert_eq!(node.handle().judge_by(Arc::new(gate(2))).await, Some(Ok(())));
        assert!(matches!(node.handle().judge_by(Arc::new(gate(1))).await, Some(Err(NotTaken::Older(_)))));
        sleep_s(1).await;
        node.restart().await;
        assert_eq!(node.exit().map(|exit| exit.code), Some(ExitCode::Config));
    });
}

#[test]
fn a_node_that_started_without_a_manifest_takes_none() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;

        assert_eq!(node.handle().judge_by(Arc::new(FakeGate::default())).await, Some(Err(NotTaken::NoGate)));
        sleep_s(1).await;
        assert_eq!(node.file(edition::FILE), None);
    });
}

#[test]
fn a_node_warns_if_it_cannot_read_or_save_which_manifest_it_has_seen() {
    simulate(async |testbed| {
        let mut node = testbed.aggregator("node").with_attestation(FakeGate::default().attestation());
        node.write_file(edition::FILE, "damaged");
        node.start().await;
        assert_eq!(node.warnings_with("it is damaged"), 1);

        node.host.platter().set_trouble(Some(Trouble::Full));
        node.handle().judge_by(Arc::new(FakeGate { number: 1, ..FakeGate::default() })).await;
        sleep_s(1).await;
        assert_eq!(node.warnings_with("failed to save which release manifest"), 1);
    });
}

#[test]
fn a_reader_needs_no_evidence_until_it_acts_as_a_client() {
    simulate(async |testbed| {
        let attestation = Attestation { exempts_readers: true, ..gating_clients(&FakeGate::default()) };
        let node = aggregator(&testbed, attestation).await;
        let request = encode(&Message::RecordsWanted { from: Round(1) }).to_vec();

        let mut talker = testbed.peer("talker", Role::Client).link_with(&node).await;
        talker.send_bytes(Channel::Protocol, request).await;
        sleep_s(1).await;
        assert!(!talker.is_closed());
        talker.send_bytes(Channel::Protocol, "anything else").await;
        assert_eq!(talker.refusal(), Some(Refusal::Attestation));

        let mut asker = testbed.peer("asker", Role::Client).link_with(&node).await;
        assert_eq!(asker.ask_for_quote(&node).await, None);
        assert_eq!(asker.refusal(), Some(Refusal::Attestation));
    });
}

#[test]
fn the_exemption_of_readers_changes_nothing_for_a_peer_with_evidence() {
    simulate(async |testbed| {
        let attestation = Attestation { exempts_readers: true, ..gating_clients(&FakeGate::default()) };
        let node = aggregator(&testbed, attestation).await;

        let expired = testbed.peer("expired", Role::Client).attested_by(&FakePlatform::expiring_after(0));
        assert_eq!(expired.refusal_by(&node).await, Some(Refusal::Attestation));
        let valid = testbed.peer("valid", Role::Client).attested_by(&FakePlatform::new());
        assert!(valid.link_with(&node).await.ask_for_quote(&node).await.is_some());

        let mut aggregator = testbed.peer("aggregator", Role::Aggregator).link_with(&node).await;
        aggregator.send_bytes(Channel::Protocol, "anything").await;
        assert!(!aggregator.is_closed());
    });
}

#[test]
fn a_registered_client_cannot_pass_as_a_reader() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1);
        let exempting = Attestation { exempts_readers: true, ..gating_clients(&FakeGate::default()) };
        deployment.servers[0]
            .set_attestation(Attestation { shows: FakePlatform::new().attestation().shows, ..exempting });
        deployment.client.set_attestation(FakePlatform::new().attestation());
        deployment.client.set(var::BOOTSTRAP, deployment.aggregator.locator());
        deployment.start_committee().await;
        let host = testbed.twin("client", Role::Client);
        let mut early = host.link_with(&deployment.servers[0]).await;
        let mut reader = testbed.peer("reader", Role::Client).link_with(&deployment.servers[0]).await;

        deployment.client.start().await;
        deployment.client.await_round().await;
        assert_eq!(early.refusal(), Some(Refusal::Attestation));
        assert_eq!(host.refusal_by(&deployment.servers[0]).await, Some(Refusal::Attestation));
        assert!(!reader.is_closed());
    });
}
