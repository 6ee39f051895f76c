//! What servers and aggregators answer besides rounds: quotes, vitals, checkpoints and shortages of clients.

use zipnet_core::crypto::tree::Tree;
use zipnet_core::signatures::checkpoint::{Checkpoint, Origin};
use zipnet_core::types::id::Role;
use zipnet_facts::variable as var;
use zipnet_link::connection::frame::{Frame, Refusal, Shortage, VITALS_WANTED, Vitals};
use zipnet_link::event::Event;
use zipnet_link::status::{Awaits, Nodes};

use crate::take;
use crate::testbed::{Deployment, FakePlatform, Machine, Node, settle, simulate, sleep_s};

/// A checkpoint of the audit log of `owner`.
fn checkpoint(owner: &Machine, signer: &Machine) -> Frame {
    let tree = Tree::of([]);
    let checkpoint = Checkpoint { origin: Origin::Audit { node: owner.id(), process: 1, file: 0 }, tree };
    Frame::Checkpoint { process: 1, file: 0, tree, signature: checkpoint.sign(&signer.identity) }
}

async fn survey(node: &Node) -> Nodes {
    node.handle().nodes().await;
    settle().await;
    node.handle().nodes().await.unwrap()
}

#[test]
fn an_aggregator_gives_a_clients_quote_only_to_a_trusted_server() {
    simulate(async |testbed| {
        let trusted = testbed.peer("trusted", Role::Server).attested_by(&FakePlatform::new());
        let untrusted = testbed.peer("untrusted", Role::Server).attested_by(&FakePlatform::new());
        let client = testbed.peer("client", Role::Client).attested_by(&FakePlatform::new());
        let node = testbed.aggregator("node").with(var::SERVERS, trusted.id()).started().await;
        let mut with_trusted = trusted.link_with(&node).await;
        let mut with_untrusted = untrusted.link_with(&node).await;
        let mut with_client = client.link_with(&node).await;

        assert_eq!(with_trusted.ask_for_quote(&client).await, Some(client.quote()));
        assert_eq!(with_untrusted.ask_for_quote(&client).await, Some(Vec::new()));
        assert_eq!(with_client.ask_for_quote(&client).await, Some(Vec::new()));
        assert_eq!(with_client.ask_for_quote(&trusted).await, Some(trusted.quote()));
        assert_eq!(with_client.ask_for_quote(&untrusted).await, Some(Vec::new()));

        with_client.send(Frame::Quote { peer: client.id(), quote: b"newer".to_vec() }).await;
        with_client.send(Frame::Quote { peer: client.id(), quote: Vec::new() }).await;
        with_client.send(Frame::Quote { peer: trusted.id(), quote: b"of another".to_vec() }).await;
        assert_eq!(with_trusted.ask_for_quote(&client).await, Some(b"newer".to_vec()));
        assert_eq!(with_client.ask_for_quote(&trusted).await, Some(trusted.quote()));
    });
}

#[test]
fn an_aggregator_has_the_quotes_of_servers_that_it_cannot_reach() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3);
        for server in &mut deployment.servers {
            server.set_attestation(FakePlatform::new().attestation());
        }
        testbed.cut(&deployment.aggregator, &deployment.servers[2]);
        let deployment = deployment.started().await;
        let mut link = testbed.peer("visitor", Role::Client).link_with(&deployment.aggregator).await;

        // The first request makes the aggregator fetch it.
        assert_eq!(link.ask_for_quote(&deployment.servers[2]).await, Some(Vec::new()));
        sleep_s(1).await;
        assert!(link.ask_for_quote(&deployment.servers[2]).await.is_some_and(|quote| !quote.is_empty()));
    });
}

#[test]
fn a_server_gives_its_aggregator_the_quotes_of_servers_only() {
    simulate(async |testbed| {
        let aggregator = testbed.peer("aggregator", Role::Aggregator);
        let server = testbed.peer("server", Role::Server).attested_by(&FakePlatform::new());
        let client = testbed.peer("client", Role::Client).attested_by(&FakePlatform::new());
        let node = testbed.server("node").with(var::AGGREGATOR, aggregator.id()).started().await;
        let _with_server = server.link_with(&node).await;
        let mut with_client = client.link_with(&node).await;
        let mut with_aggregator = aggregator.link_with(&node).await;
        let mut with_stranger = testbed.peer("stranger", Role::Aggregator).link_with(&node).await;

        assert_eq!(with_aggregator.ask_for_quote(&server).await, Some(server.quote()));
        assert_eq!(with_aggregator.ask_for_quote(&client).await, Some(Vec::new()));
        assert_eq!(with_client.ask_for_quote(&server).await, Some(Vec::new()));
        assert_eq!(with_stranger.ask_for_quote(&server).await, None);
        assert_eq!(node.rejections(), [("quotes-wanted", "wrong-role")]);
    });
}

#[test]
fn a_client_may_ask_for_quotes_less_often_than_a_server() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;

        for (role, answers) in [(Role::Server, 20), (Role::Client, 16)] {
            let mut link = testbed.peer(role.name(), role).link_with(&node).await;
            link.flood(Frame::QuotesWanted { peers: [node.id()].into() }, 20).await;
            assert_eq!(take!(link, Frame::Quote { .. } => ()).len(), answers);
        }
        assert_eq!(node.rejections(), [("quotes-wanted", "too-often"); 4]);
    });
}

#[test]
fn only_a_trusted_peer_that_asks_learns_the_build_and_uptime() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let aggregator = testbed.peer("aggregator", Role::Aggregator);
        let client = testbed.peer("client", Role::Client);
        let cases = [
            (testbed.server("other-server"), &server),
            (testbed.aggregator("other-aggregator").with(var::SERVERS, server.id()), &server),
            (testbed.aggregator("relay").with(var::RELAY_OF, aggregator.locator()), &aggregator),
        ];

        for (node, trusted) in cases {
            let node = node.started().await;
            let mut link = match trusted.take_dial() {
                Some(session) => session.into_link().await,
                None => trusted.link_with(&node).await,
            };
            let mut with_client = client.link_with(&node).await;
            for nonce in [1, VITALS_WANTED] {
                link.send(Frame::Ping { nonce }).await;
                with_client.send(Frame::Ping { nonce }).await;
            }
            assert_eq!(take!(link, Frame::Vitals(_) => ()).len(), 1, "{}", node.host.name());
            assert_eq!(take!(with_client, Frame::Vitals(_) => ()).len(), 0, "{}", node.host.name());
        }
    });
}

#[test]
fn the_table_of_nodes_has_each_member_once_with_its_vitals() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 2).started().await;
        let mut expected = Vec::new();
        for server in &deployment.servers {
            expected.push((server.id().to_string(), "server".to_owned(), server.address().0));
        }
        expected.sort();
        let aggregator = &deployment.aggregator;
        expected.push((aggregator.id().to_string(), "aggregator".to_owned(), aggregator.address().0));

        for node in [&deployment.servers[1], aggregator] {
            let Nodes { nodes, complete, .. } = survey(node).await;
            assert!(complete && nodes.iter().all(|row| row.linked && row.uptime_s.is_some()), "{nodes:?}");
            assert!(nodes[..2].iter().all(|row| row.lag.is_some()), "{nodes:?}");
            let rows = nodes.into_iter().map(|row| (row.peer, row.role.into_owned(), row.address.unwrap()));
            assert_eq!(Vec::from_iter(rows), expected);
        }
    });
}

#[test]
fn a_survey_asks_only_members_and_at_most_once_a_second() {
    simulate(async |testbed| {
        let standby = testbed.peer("standby", Role::Aggregator);
        let listed = format!("{},{}", testbed.machine("aggregator").id(), standby.id());
        let node = testbed.server("node").with(var::AGGREGATOR, listed).started().await;
        let mut link = standby.link_with(&node).await;
        let mut with_client = testbed.peer("client", Role::Client).link_with(&node).await;
        let vitals = |uptime_s| Frame::Vitals(Vitals::new("build", uptime_s, None));
        let uptime =
            |table: Nodes| table.nodes.into_iter().find(|row| row.linked && row.role == "standby")?.uptime_s;

        assert!(!survey(&node).await.complete);
        link.send(vitals(7)).await;
        link.send(vitals(8)).await;
        let table = survey(&node).await;
        assert!(table.complete);
        assert_eq!(uptime(table), Some(7), "only the answer counts");
        assert_eq!(take!(link, Frame::Ping { nonce: VITALS_WANTED } => ()).len(), 1);
        assert_eq!(take!(with_client, Frame::Ping { .. } => ()).len(), 0);

        // Release 8f9bb1c answers with a pong alone.
        sleep_s(1).await;
        assert!(!survey(&node).await.complete);
        link.send(Frame::Pong { nonce: VITALS_WANTED }).await;
        let table = survey(&node).await;
        assert!(table.complete);
        assert_eq!(uptime(table), None);
    });
}

#[test]
fn a_server_witnesses_the_signed_checkpoints_of_members_up_to_a_limit() {
    simulate(async |testbed| {
        let member = testbed.peer("member", Role::Aggregator);
        let stranger = testbed.peer("stranger", Role::Aggregator);
        let node = testbed.server("node").with(var::AGGREGATOR, member.id()).started().await;
        let link = member.link_with(&node).await;

        stranger.link_with(&node).await.send(checkpoint(&stranger, &stranger)).await;
        link.send(checkpoint(&member, &stranger)).await;
        link.flood(checkpoint(&member, &member), 16).await;
        assert_eq!(node.count(|event| matches!(event, Event::Witnessed { .. })), 15);
        assert_eq!(node.rejections(), [("checkpoint", "bad-signature"), ("checkpoint", "too-often")]);
    });
}

#[test]
fn a_server_tells_only_aggregators_of_a_shortage_and_only_once() {
    simulate(async |testbed| {
        let node = testbed.server("node").with(var::MIN_PARTICIPANTS, 3).started().await;
        sleep_s(1).await;
        let shortage = Some(Shortage { online: 0, needed: 3 });

        for (role, expected) in
            [(Role::Aggregator, vec![shortage]), (Role::Client, vec![]), (Role::Server, vec![])]
        {
            let mut link = testbed.peer(role.name(), role).link_with(&node).await;
            sleep_s(2).await;
            assert_eq!(take!(link, Frame::Shortage(claim) => claim), expected, "{role}");
        }
    });
}

#[test]
fn an_aggregator_says_what_a_round_with_too_few_envelopes_waits_for() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1);
        deployment.servers[0].set(var::MIN_PARTICIPANTS, 2);
        let other = testbed.client("other").with(var::BOOTSTRAP, deployment.servers[0].locator());
        let mut other = other.started().await;
        let deployment = deployment.started().await;

        other.stop().await;
        sleep_s(7).await;
        let view = deployment.aggregator.view().await;
        assert_eq!(view.round().unwrap().open.clone().map(|open| open.awaits), Some(Awaits::Aggregate));
        assert_eq!(
            deployment.client.view().await.client().unwrap().attendance.shortage,
            Some(Shortage { online: 1, needed: 2 })
        );
    });
}

#[test]
fn an_aggregator_keeps_its_trusted_servers_and_warns_if_it_cannot() {
    simulate(async |testbed| {
        let is_failure =
            |event: &Event| matches!(event, Event::FileFailed(text) if text.contains("trusted servers"));
        let mut deployment = Deployment::new(&testbed, 1).started().await;
        sleep_s(1).await;
        deployment.servers[0].stop().await;
        let aggregator = &mut deployment.aggregator;
        aggregator.set(var::BOOTSTRAP, "");
        let thief = testbed.twin("server-1", Role::Client);

        aggregator.restart().await;
        assert_eq!(thief.refusal_by(aggregator).await, Some(Refusal::Role));
        assert_eq!(aggregator.count(is_failure), 0);

        aggregator.stop().await;
        aggregator.write_file("believed.redb", &"damaged".repeat(1_000));
        aggregator.start().await;
        assert_eq!(thief.refusal_by(aggregator).await, None);
        assert_eq!(aggregator.count(is_failure), 1);
    });
}

#[test]
fn an_aggregator_repeats_only_a_trusted_servers_claim_of_a_shortage() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1).started().await;
        let mut visitor = testbed.peer("visitor", Role::Client).link_with(&deployment.aggregator).await;
        let mut liar = testbed.peer("liar", Role::Server).link_with(&deployment.aggregator).await;
        liar.send(Frame::Shortage(Some(Shortage { online: 0, needed: 9 }))).await;
        sleep_s(2).await;
        assert_eq!(take!(visitor, Frame::Shortage(claim) => claim), []);

        deployment.servers[0].set(var::MIN_PARTICIPANTS, 3);
        deployment.servers[0].restart().await;
        sleep_s(15).await;
        let shortage = Some(Shortage { online: 1, needed: 3 });
        let mut late = testbed.peer("late", Role::Client).link_with(&deployment.aggregator).await;
        assert_eq!(take!(visitor, Frame::Shortage(claim) => claim).pop(), Some(shortage));
        assert_eq!(take!(late, Frame::Shortage(claim) => claim), [shortage]);
        assert_eq!(take!(liar, Frame::Shortage(claim) => claim), []);
    });
}
