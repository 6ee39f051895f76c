//! What servers and aggregators tell each other about their operators' descriptions and allow-lists.

use zipnet_core::types::id::{Digest, Role};
use zipnet_facts::variable as var;
use zipnet_link::connection::frame::{Frame, Lists};
use zipnet_link::connection::offer::{Offer, PeerOffer, Revision};

use crate::statements::{descriptor, statement};
use crate::take;
use crate::testbed::{Machine, Node, Peer, Session, Testbed, simulate, sleep_ms, sleep_s};

fn offer(changes: u8) -> Offer {
    Offer::new(Revision { changes: changes.into(), digest: Digest([changes; 32]) }, "description")
}

fn take_offers(link: &mut Session) -> Vec<Option<Offer>> {
    take!(link, Frame::Offer(offer) => offer)
}

async fn known_of(node: &Node, peer: &Machine) -> Option<PeerOffer> {
    node.handle().offers().await.unwrap().peers.remove(&peer.id())
}

/// A server, and the other server on its allow-list.
async fn server_with_list(testbed: &Testbed) -> (Node, Peer) {
    let listed = testbed.peer("listed", Role::Server);
    let node = testbed.server("node");
    let list = format!("{},{}", node.id(), listed.id());
    (node.with(var::ALLOWED_SERVERS, list).started().await, listed)
}

/// An aggregator, and the server that its descriptor names.
async fn aggregator_with_descriptor(testbed: &Testbed) -> (Node, Peer, Session) {
    let server = testbed.peer("server", Role::Server);
    let descriptor = descriptor(vec![statement("operator", 1, &[&server])]);
    let node = testbed.aggregator("node").with_file(var::DESCRIPTOR, descriptor).started().await;
    let link = server.link_with(&node).await;
    (node, server, link)
}

#[test]
fn an_offer_is_sent_when_it_changes_and_repeated_each_minute() {
    simulate(async |testbed| {
        let (node, listed) = server_with_list(&testbed).await;
        let mut link = listed.link_with(&node).await;
        sleep_s(2).await;
        assert_eq!(take_offers(&mut link), []);

        for _ in 0..2 {
            node.handle().offer(Some(offer(1)));
            sleep_s(29).await;
        }
        assert_eq!(take_offers(&mut link), [Some(offer(1))]);
        sleep_s(4).await;
        assert_eq!(take_offers(&mut link), [Some(offer(1))]);

        node.handle().offer(None);
        sleep_s(70).await;
        assert_eq!(take_offers(&mut link), [None]);
    });
}

#[test]
fn frequent_changes_stay_within_the_peers_rate_limit() {
    simulate(async |testbed| {
        let (node, listed) = server_with_list(&testbed).await;
        let mut link = listed.link_with(&node).await;

        for changes in 1..=20 {
            node.handle().offer(Some(offer(changes)));
            sleep_ms(250).await;
        }
        sleep_s(2).await;
        let sent = take_offers(&mut link);
        assert!(sent.len() <= 6 && sent.last() == Some(&Some(offer(20))), "{sent:?}");
    });
}

#[test]
fn a_peers_first_offer_is_answered_because_it_may_have_dropped_the_nodes() {
    simulate(async |testbed| {
        let (node, listed) = server_with_list(&testbed).await;
        node.handle().offer(Some(offer(1)));
        let mut link = listed.link_with(&node).await;
        sleep_s(2).await;
        take_offers(&mut link);

        for answers in [1, 0] {
            link.send(Frame::Offer(Some(offer(2)))).await;
            sleep_s(4).await;
            assert_eq!(take_offers(&mut link).len(), answers);
        }
    });
}

#[test]
fn the_status_compares_an_offer_only_while_its_link_lasts() {
    simulate(async |testbed| {
        let (node, listed) = server_with_list(&testbed).await;
        node.handle().offer(Some(offer(2)));
        let link = listed.link_with(&node).await;
        sleep_s(1).await;
        assert_eq!(node.view().await.common().offers.unknown, [listed.id()].into());

        link.send(Frame::Offer(Some(offer(1)))).await;
        let offers = node.view().await.common().offers.clone();
        assert!(offers.behind == [listed.id()].into() && offers.unknown.is_empty(), "{offers:?}");

        drop(link);
        let link = listed.link_with(&node).await;
        let expected =
            PeerOffer { role: Role::Server, offer: Some(offer(1)), is_current: false, is_unnamed: false };
        assert_eq!(known_of(&node, &listed).await, Some(expected));
        assert_eq!(node.view().await.common().offers.unknown, [listed.id()].into());

        link.send(Frame::Offer(None)).await;
        assert_eq!(known_of(&node, &listed).await.unwrap().offer, None);
    });
}

#[test]
fn offers_are_exchanged_only_with_listed_peers() {
    simulate(async |testbed| {
        let (node, _) = server_with_list(&testbed).await;
        node.handle().offer(Some(offer(1)));
        let stranger = testbed.peer("stranger", Role::Aggregator);
        let mut link = stranger.link_with(&node).await;

        link.send(Frame::Offer(Some(Offer { description: None, ..offer(2) }))).await;
        sleep_s(2).await;
        assert_eq!(take_offers(&mut link), []);
        assert_eq!(known_of(&node, &stranger).await, None);
        assert_eq!(known_of(&node, &node).await, None);
        assert_eq!(node.rejections(), []);

        link.send(Frame::Offer(Some(offer(2)))).await;
        assert_eq!(node.rejections(), [("offer", "wrong-role")], "an aggregator has no description");
    });
}

#[test]
fn an_aggregator_still_hears_a_replaced_server_but_withdraws_its_own_offer() {
    simulate(async |testbed| {
        let (node, server, mut link) = aggregator_with_descriptor(&testbed).await;
        node.handle().offer(Some(offer(2)));
        sleep_s(2).await;
        assert_eq!(take_offers(&mut link), [Some(Offer { description: None, ..offer(2) })]);
        assert!(!known_of(&node, &server).await.unwrap().is_unnamed);

        let successor = testbed.machine("successor");
        node.handle().offer_statement(statement("operator", 2, &[&successor])).await;
        sleep_s(3).await;
        assert_eq!(take_offers(&mut link), [None]);
        assert_eq!(known_of(&node, &server).await, None);

        link.send(Frame::Offer(Some(offer(1)))).await;
        assert!(known_of(&node, &server).await.unwrap().is_unnamed);
        assert_eq!(node.view().await.common().offers.behind, [].into(), "nobody waits for it");
        drop(link);
        sleep_s(1).await;
        assert_eq!(node.view().await.common().offers.unknown, [successor.id()].into());

        node.handle().offer(Some(offer(3)));
        sleep_s(1).await;
        assert_eq!(known_of(&node, &server).await, None);
    });
}

#[test]
fn a_node_without_an_offer_still_follows_its_list() {
    simulate(async |testbed| {
        let (node, listed) = server_with_list(&testbed).await;
        listed.link_with(&node).await.send(Frame::Offer(Some(offer(1)))).await;
        assert_eq!(known_of(&node, &listed).await.unwrap().offer, Some(offer(1)));

        node.handle().allow_servers([node.id()].into());
        sleep_s(1).await;
        assert_eq!(known_of(&node, &listed).await, None);
    });
}

#[test]
fn a_node_tells_all_but_clients_which_lists_it_has() {
    simulate(async |testbed| {
        let (with_servers, listed) = server_with_list(&testbed).await;
        let with_clients = testbed.aggregator("with-clients").with_file(var::ALLOWED_CLIENTS, listed.id());
        let cases = [
            (with_servers, vec![Lists { servers: true, clients: false }]),
            (with_clients.started().await, vec![Lists { servers: false, clients: true }]),
            (testbed.server("without").started().await, vec![]),
        ];

        let client = testbed.peer("client", Role::Client);
        for (node, expected) in cases {
            assert_eq!(take!(listed.link_with(&node).await, Frame::Lists(lists) => lists), expected);
            assert_eq!(take!(client.link_with(&node).await, Frame::Lists(lists) => lists), []);
        }
    });
}

#[test]
fn the_status_names_the_known_peers_that_have_a_list_which_the_node_lacks() {
    simulate(async |testbed| {
        let named = testbed.peer("named", Role::Server);
        let plain = testbed.peer("plain", Role::Aggregator);
        let node = testbed.server("node").with(var::BOOTSTRAP, named.id()).with(var::AGGREGATOR, plain.id());
        let node = node.with_file(var::ALLOWED_CLIENTS, testbed.machine("client").id()).started().await;
        let claimants =
            [named.link_with(&node).await, testbed.peer("stranger", Role::Server).link_with(&node).await];
        let _link = plain.link_with(&node).await;

        for link in &claimants {
            link.send(Frame::Lists(Lists { servers: true, clients: true })).await;
        }
        let view = node.view().await;
        assert_eq!(view.server().unwrap().with_server_list, [named.id()].into());
        assert_eq!(view.server().unwrap().with_client_list, [].into());
    });
}
