//! How a node stores, uses and passes on the statements of a descriptor's operators.

use std::collections::BTreeMap;

use zipnet_core::checks::Strict;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::{Declaration, Operators, Statement};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::instance::Instance;
use zipnet_facts::{ExitCode, variable as var};
use zipnet_link::config::descriptor::{ClientSettings, Descriptor, STATEMENTS_FILE};
use zipnet_link::connection::frame::{Frame, Refusal};
use zipnet_link::event::Event;
use zipnet_sim_world::disk::Trouble;
use zipnet_sim_world::util::identity_of;

use crate::take;
use crate::testbed::{INSTANCE, Machine, Node, Session, Testbed, simulate, sleep_s};

pub(crate) fn statement(operator: &str, sequence: u64, servers: &[&Machine]) -> Statement {
    let declaration = Declaration {
        instance: INSTANCE.to_owned(),
        sequence,
        servers: servers.iter().map(|server| server.id()).collect(),
        addresses: servers.iter().map(|server| (server.id(), server.address().0)).collect(),
        ended_logs: BTreeMap::new(),
    };
    declaration.sign(&identity_of(operator))
}

pub(crate) fn descriptor(statements: Vec<Statement>) -> String {
    let descriptor = Descriptor {
        operators: Operators::new(Instance::new(INSTANCE).unwrap(), statements, None, &Strict).unwrap(),
        universe: "mosaik.universe".to_owned(),
        params: RoundParams::DEFAULT,
        min_participants: 1,
        min_servers: None,
        attestation: None,
        is_private: false,
        archives: Vec::new(),
        client_settings: ClientSettings::default(),
    };
    descriptor.text()
}

fn operator(name: &str) -> PeerId {
    identity_of(name).peer()
}

/// A node whose descriptor has statement 2 of the operators `one` and `two`. Their servers do not run.
fn described(testbed: &Testbed, role: Role) -> Node {
    let statements =
        ["one", "two"].map(|name| statement(name, 2, &[&testbed.machine(&format!("of-{name}"))]));
    testbed.node(role.name(), role).with_file(var::DESCRIPTOR, descriptor(statements.into()))
}

/// A later statement of the operator `one`.
fn successor(testbed: &Testbed, sequence: u64) -> Statement {
    statement("one", sequence, &[&testbed.machine("successor")])
}

fn frame(statement: &Statement) -> Frame {
    Frame::Statement(Box::new(statement.clone()))
}

fn take_statements(link: &mut Session) -> Vec<Statement> {
    take!(link, Frame::Statement(statement) => *statement)
}

/// The sequence number of the operator `one` that is in force.
async fn in_force(node: &Node) -> u64 {
    node.handle().statements().await.unwrap().operators.sequences()[&operator("one")]
}

#[test]
fn a_newer_statement_is_passed_on_once_and_outlasts_a_restart() {
    simulate(async |testbed| {
        let mut node = described(&testbed, Role::Aggregator).started().await;
        let sender = testbed.peer("sender", Role::Server).link_with(&node).await;
        let mut client = testbed.peer("client", Role::Client).link_with(&node).await;
        let newer = successor(&testbed, 3);

        sender.flood(frame(&newer), 2).await;
        sleep_s(2).await;
        assert_eq!(take_statements(&mut client), [newer]);
        assert_eq!(node.count(|event| matches!(event, Event::StatementAccepted { sequence: 3, .. })), 1);
        assert_eq!(node.count(|event| matches!(event, Event::StatementAccepted { .. })), 1);
        assert_eq!(node.count(|event| matches!(event, Event::Warned(_))), 0);

        node.restart().await;
        assert_eq!(in_force(&node).await, 3);
    });
}

#[test]
fn a_statement_that_arrives_during_a_write_is_stored_too() {
    simulate(async |testbed| {
        let node = described(&testbed, Role::Aggregator).started().await;

        let offers = [3, 4].map(|sequence| node.handle().offer_statement(successor(&testbed, sequence)));
        futures_util::future::join_all(offers).await;
        sleep_s(1).await;
        assert_eq!(in_force(&node).await, 4);
    });
}

#[test]
fn only_a_forged_statement_is_counted_as_rejected() {
    simulate(async |testbed| {
        let node = described(&testbed, Role::Aggregator).started().await;
        let link = testbed.peer("sender", Role::Server).link_with(&node).await;
        let mut forged = successor(&testbed, 3);
        forged.declares.sequence = 4;

        for statement in [successor(&testbed, 1), statement("unknown", 9, &[&node]), forged] {
            link.send(frame(&statement)).await;
        }
        assert_eq!(node.rejections(), [("statement", "bad-signature")]);
        assert_eq!(in_force(&node).await, 2);
    });
}

#[test]
fn a_peer_gets_only_the_statements_of_which_it_has_an_older_one() {
    simulate(async |testbed| {
        let node = described(&testbed, Role::Aggregator).started().await;
        let mut link = testbed.peer("client", Role::Client).link_with(&node).await;
        let cases = [(vec![("one", 1), ("two", 2)], vec![operator("one")]), (vec![("two", 3)], vec![])];

        for (known, expected) in cases {
            let known = known.into_iter().map(|(name, sequence)| (operator(name), sequence));
            link.send(Frame::StatementsKnown(known.collect())).await;
            let sent = take_statements(&mut link).into_iter().map(|statement| statement.operator);
            assert_eq!(Vec::from_iter(sent), expected);
        }
    });
}

#[test]
fn two_statements_with_one_number_are_exchanged_and_reported() {
    simulate(async |testbed| {
        let node = described(&testbed, Role::Aggregator).started().await;
        let mut link = testbed.peer("client", Role::Client).link_with(&node).await;
        let same = take!(link, Frame::StatementDigests(digests) => digests).remove(0);
        let conflicting = successor(&testbed, 2);

        link.send(Frame::StatementDigests(same)).await;
        assert_eq!(take_statements(&mut link), []);
        link.send(Frame::StatementDigests([(operator("one"), 2, conflicting.digest())].into())).await;
        assert_eq!(take_statements(&mut link).len(), 1);

        link.send(frame(&conflicting)).await;
        assert_eq!(take_statements(&mut link).len(), 2);
        assert_eq!(node.warnings_with("has signed different statements"), 1);
        assert!(node.shows_warning("has signed different statements").await);
    });
}

#[test]
fn a_node_that_is_behind_keeps_asking_all_its_peers() {
    simulate(async |testbed| {
        let node = described(&testbed, Role::Aggregator).started().await;
        let named = testbed.twin("of-one", Role::Server);
        let mut ahead = named.link_with(&node).await;
        let mut other = testbed.peer("other", Role::Server).link_with(&node).await;
        ahead.send_entries(&[named.own_entry(2)]).await;
        ahead.send(Frame::StatementsKnown([(operator("one"), 3)].into())).await;

        sleep_s(16).await;
        for link in [&mut ahead, &mut other] {
            assert_eq!(take!(link, Frame::StatementsKnown(_) => ()).len(), 2);
        }
    });
}

#[test]
fn the_distribution_has_what_linked_servers_hold() {
    simulate(async |testbed| {
        let node = described(&testbed, Role::Aggregator).started().await;
        let server = testbed.peer("server", Role::Server);
        let with_server = server.link_with(&node).await;
        let with_client = testbed.peer("client", Role::Client).link_with(&node).await;
        let with_other = testbed.peer("other", Role::Server).link_with(&node).await;
        for link in [&with_server, &with_client, &with_other] {
            link.send(Frame::StatementsKnown([(operator("one"), 2)].into())).await;
        }

        drop(with_other);
        with_server.send(frame(&successor(&testbed, 3))).await;
        let peers = node.handle().statements().await.unwrap().peers;
        assert_eq!(peers, [(server.id(), (Role::Server, [(operator("one"), 3)].into()))].into());
    });
}

#[test]
fn on_a_full_disk_an_aggregator_uses_a_statement_and_saves_it_later() {
    simulate(async |testbed| {
        let mut node = described(&testbed, Role::Aggregator).started().await;
        let mut client = testbed.peer("client", Role::Client).link_with(&node).await;
        node.host.platter().set_trouble(Some(Trouble::Full));

        node.handle().offer_statement(successor(&testbed, 3)).await;
        sleep_s(5).await;
        assert_eq!(in_force(&node).await, 3);

        node.host.platter().set_trouble(None);
        sleep_s(2).await;
        assert_eq!(
            node.count(|event| matches!(event, Event::FileFailed(text) if text.contains("statement"))),
            1
        );
        assert_eq!(take_statements(&mut client).len(), 1);

        let saved = node.host.platter().counts();
        sleep_s(5).await;
        assert_eq!(node.host.platter().counts(), saved, "it is saved once");
        node.restart().await;
        assert_eq!(in_force(&node).await, 3);
    });
}

#[test]
fn a_statement_that_a_failing_disk_loses_is_not_used() {
    simulate(async |testbed| {
        let node = described(&testbed, Role::Aggregator).started().await;
        node.host.platter().set_trouble(Some(Trouble::Failing));

        node.handle().offer_statement(successor(&testbed, 3)).await;
        sleep_s(2).await;
        assert_eq!(in_force(&node).await, 2);
        assert_eq!(node.warnings_with("is not used, because it could not be saved"), 1);

        node.host.platter().set_trouble(None);
        assert_eq!(node.handle().offer_statement(successor(&testbed, 3)).await, Some(Ok(true)));
    });
}

#[test]
fn a_node_starts_on_a_full_disk_but_not_on_a_failing_one() {
    simulate(async |testbed| {
        for (trouble, expected) in [(Trouble::Full, None), (Trouble::Failing, Some(ExitCode::Failed))] {
            let mut node = described(&testbed, Role::Client);
            node.host.platter().set_trouble(Some(trouble));
            node.start().await;
            assert_eq!(node.exit().map(|exit| exit.code), expected);

            node.host.platter().set_trouble(None);
            sleep_s(2).await;
            assert_eq!(node.file(STATEMENTS_FILE).is_some(), expected.is_none());
            node.kill();
        }
    });
}

#[test]
fn a_damaged_file_of_statements_stops_the_start() {
    simulate(async |testbed| {
        let mut node = described(&testbed, Role::Aggregator);
        node.write_file(STATEMENTS_FILE, "damaged");

        node.start().await;
        assert_eq!(node.exit().map(|exit| exit.code), Some(ExitCode::Data));
    });
}

#[test]
fn a_client_dials_the_addresses_of_the_newest_statements_and_its_operators() {
    simulate(async |testbed| {
        let own = testbed.machine("own");
        let client = described(&testbed, Role::Client).with(var::BOOTSTRAP, own.locator()).started().await;
        client.handle().offer_statement(successor(&testbed, 3)).await;

        sleep_s(6).await;
        client.forget_events();
        sleep_s(12).await;
        let expected = ["own", "of-two", "successor"].map(|name| testbed.machine(name).address());
        assert_eq!(client.unanswered(), expected.into());
    });
}

#[test]
fn a_node_warns_when_too_many_operators_have_resigned() {
    simulate(async |testbed| {
        let client = described(&testbed, Role::Client).started().await;
        assert_eq!(client.warnings_with("too many operators have resigned"), 0);

        for name in ["one", "two"] {
            client.handle().offer_statement(statement(name, 3, &[])).await;
        }
        sleep_s(1).await;
        assert_ne!(client.warnings_with("too many operators have resigned"), 0);
    });
}

#[test]
fn the_servers_of_one_operator_cannot_stop_a_client() {
    simulate(async |testbed| {
        let [first, second, other] =
            ["first", "second", "other"].map(|name| testbed.peer(name, Role::Server));
        let statements = vec![statement("one", 1, &[&first, &second]), statement("two", 1, &[&other])];
        let client = testbed.client("client").with_file(var::DESCRIPTOR, descriptor(statements));
        let client = client.started().await;

        first.refuse_dial(Refusal::WireVersion).await;
        second.refuse_dial(Refusal::WireVersion).await;
        sleep_s(4).await;
        assert_eq!(client.exit(), None);

        other.refuse_dial(Refusal::WireVersion).await;
        assert_eq!(client.exit().map(|exit| exit.code), Some(ExitCode::Refused));
    });
}
