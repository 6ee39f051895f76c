//! Whom a relay serves, what it passes on, and how a client chooses between it and the aggregator.

use zipnet_core::types::id::Role;
use zipnet_facts::variable as var;
use zipnet_link::connection::download::Chunk;
use zipnet_link::connection::frame::{Frame, Refusal, Shortage};
use zipnet_link::connection::transport::Channel;

use crate::downloads::{content, range, take_requests};
use crate::take;
use crate::testbed::{Deployment, FakePlatform, Node, Session, Testbed, simulate, sleep_ms, sleep_s};

/// A relay, and its link with a scripted aggregator.
async fn relay_with_aggregator(testbed: &Testbed) -> (Node, Session) {
    let aggregator = testbed.peer("aggregator", Role::Aggregator);
    let relay = testbed.relay("relay", &aggregator).started().await;
    (relay, aggregator.accept_link().await)
}

/// A deployment whose client uses a relay. Its server is attested.
async fn relayed(testbed: &Testbed) -> (Deployment, Node) {
    let mut deployment = Deployment::new(testbed, 1);
    let mut relay = testbed.relay("relay", &deployment.aggregator);
    deployment.servers[0].set_attestation(FakePlatform::new().attestation());
    deployment.aggregator.set(var::RELAYS, relay.id());
    deployment.client.set(var::RELAYS, relay.locator());

    // A client avoids a relay that has failed twice, so this one must not fail at the start.
    deployment.start_committee().await;
    sleep_s(3).await;
    relay.start().await;
    deployment.client.start().await;
    deployment.client.await_round().await;
    sleep_s(5).await;
    (deployment, relay)
}

#[test]
fn a_relay_links_only_with_its_aggregator_and_with_clients() {
    simulate(async |testbed| {
        let (relay, mut link) = relay_with_aggregator(&testbed).await;

        for role in [Role::Server, Role::Aggregator] {
            let peer = testbed.peer(&format!("other-{role}"), role);
            assert_eq!(peer.refusal_by(&relay).await, Some(Refusal::Role));
        }
        let thief = testbed.twin("aggregator", Role::Client);
        assert_eq!(thief.refusal_by(&relay).await, Some(Refusal::Role));
        assert_eq!(link.take_hello().address, None, "a relay tells no peer its address");
        assert_eq!(take!(link, Frame::ArchiveOffered => ()), []);
    });
}

#[test]
fn a_relay_without_an_aggregator_sends_its_clients_away() {
    simulate(async |testbed| {
        let (mut deployment, relay) = relayed(&testbed).await;
        let visitor = testbed.peer("visitor", Role::Client);
        let mut link = visitor.link_with(&relay).await;

        deployment.aggregator.stop().await;
        sleep_s(30).await;
        assert!(link.is_closed());
        assert_eq!(visitor.refusal_by(&relay).await, Some(Refusal::Full));
    });
}

#[test]
fn a_relay_passes_requests_for_chunks_on_in_turn() {
    simulate(async |testbed| {
        let (relay, mut uplink) = relay_with_aggregator(&testbed).await;
        uplink.send(Frame::ArchiveOffered).await;
        let mut links = Vec::new();
        for name in ["first", "gone", "last"] {
            let mut link = testbed.peer(name, Role::Client).link_with(&relay).await;
            assert_eq!(take!(link, Frame::ArchiveOffered => ()).len(), 1);
            link.send(Frame::ChunkWanted { request: 7, range: range(name) }).await;
            links.push(link);
        }
        links.remove(1);
        sleep_s(1).await;

        for (mut link, name) in links.into_iter().zip(["first", "last"]) {
            let [(number, wanted)] = take_requests(&mut uplink).try_into().unwrap();
            assert_eq!(wanted, name);
            uplink.send_bytes(Channel::Bulk, content(name).encode(number)).await;
            let answers = link.take_messages(Channel::Bulk);
            assert_eq!(Vec::from_iter(answers.iter().filter_map(Chunk::decode)), [(7, content(name))]);
        }
    });
}

#[test]
fn a_relay_gives_a_clients_newest_quote_only_to_its_aggregator() {
    simulate(async |testbed| {
        let (relay, mut uplink) = relay_with_aggregator(&testbed).await;
        let client = testbed.peer("client", Role::Client).attested_by(&FakePlatform::new());
        let link = client.link_with(&relay).await;
        let mut curious = testbed.peer("curious", Role::Client).link_with(&relay).await;

        assert_eq!(uplink.ask_for_quote(&client).await, Some(client.quote()));
        assert_eq!(curious.ask_for_quote(&client).await, Some(Vec::new()));

        link.send(Frame::Quote { peer: client.id(), quote: b"newer".to_vec() }).await;
        link.send(Frame::Quote { peer: client.id(), quote: Vec::new() }).await;
        link.send(Frame::Quote { peer: relay.id(), quote: b"of another".to_vec() }).await;
        assert_eq!(uplink.ask_for_quote(&client).await, Some(b"newer".to_vec()));
    });
}

#[test]
fn a_relay_fetches_only_the_quotes_of_the_roster_for_a_client() {
    simulate(async |testbed| {
        let (deployment, relay) = relayed(&testbed).await;
        let mut link = testbed.peer("visitor", Role::Client).link_with(&relay).await;

        assert!(link.ask_for_quote(&deployment.servers[0]).await.is_some_and(|quote| !quote.is_empty()));
        assert_eq!(link.ask_for_quote(&deployment.client).await, Some(Vec::new()));
    });
}

#[test]
fn a_relay_repeats_a_request_for_a_quote_whose_answer_was_lost() {
    simulate(async |testbed| {
        let (deployment, relay) = relayed(&testbed).await;
        let mut link = testbed.peer("visitor", Role::Client).link_with(&relay).await;

        testbed.network().isolate(deployment.aggregator.host.index());
        assert_eq!(link.ask_for_quote(&deployment.servers[0]).await, None);
        testbed.network().reset(deployment.aggregator.host.index());
        testbed.network().rejoin(deployment.aggregator.host.index());
        sleep_s(15).await;

        let mut link = testbed.peer("later", Role::Client).link_with(&relay).await;
        assert!(link.ask_for_quote(&deployment.servers[0]).await.is_some_and(|quote| !quote.is_empty()));
    });
}

#[test]
fn a_shortage_of_clients_reaches_the_clients_of_a_relay() {
    simulate(async |testbed| {
        let (mut deployment, relay) = relayed(&testbed).await;
        let mut early = testbed.peer("early", Role::Client).link_with(&relay).await;
        deployment.servers[0].set(var::MIN_PARTICIPANTS, 3);
        deployment.servers[0].restart().await;
        sleep_s(15).await;

        let shortage = Some(Shortage { online: 1, needed: 3 });
        let mut late = testbed.peer("late", Role::Client).link_with(&relay).await;
        assert_eq!(take!(early, Frame::Shortage(claim) => claim).pop(), Some(shortage));
        assert_eq!(take!(late, Frame::Shortage(claim) => claim), [shortage]);
        assert_eq!(deployment.client.view().await.client().unwrap().attendance.shortage, shortage);
    });
}

#[test]
fn a_client_shows_no_relay_as_soon_as_its_link_is_gone() {
    simulate(async |testbed| {
        let (deployment, mut relay) = relayed(&testbed).await;
        assert_eq!(deployment.client.relay_in_use().await, Some(relay.id()));

        relay.stop().await;
        while deployment.client.view().await.linked().contains(&relay.id()) {
            sleep_ms(1).await;
        }

        assert_eq!(deployment.client.relay_in_use().await, None);
    });
}

#[test]
fn a_client_uses_the_aggregator_only_while_its_relay_is_away() {
    simulate(async |testbed| {
        let (deployment, mut relay) = relayed(&testbed).await;
        let client = &deployment.client;
        assert_eq!(*client.view().await.linked(), [relay.id()].into());
        assert_eq!(client.relay_in_use().await, Some(relay.id()));

        relay.stop().await;
        sleep_s(8).await;
        client.await_round().await;
        assert_eq!(*client.view().await.linked(), [deployment.aggregator.id()].into());
        assert_eq!(client.relay_in_use().await, None);

        relay.start().await;
        sleep_s(20).await;
        assert_eq!(*client.view().await.linked(), [relay.id()].into());
    });
}

#[test]
fn a_client_reports_the_refusal_of_its_relay_and_keeps_running() {
    simulate(async |testbed| {
        let relay = testbed.peer("relay", Role::Aggregator);
        let client = testbed.client("client").with(var::RELAYS, relay.locator()).started().await;

        relay.refuse_dial(Refusal::DuplicateIdentity).await;
        sleep_s(4).await;
        assert_eq!(
            client.view().await.client().unwrap().attendance.refusals,
            [Refusal::DuplicateIdentity].into()
        );
    });
}
