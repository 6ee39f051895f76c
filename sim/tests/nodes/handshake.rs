//! How a connection becomes a link, what a node rejects on it, and how it ends.

use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::Role;
use zipnet_facts::variable as var;
use zipnet_link::connection::frame::{FRAME_VERSION, Farewell, Frame, Refusal};
use zipnet_link::connection::limits::PEER_MAX;
use zipnet_link::connection::transport::Channel;
use zipnet_link::event::Event;

use crate::take;
use crate::testbed::{Deployment, simulate, sleep_s};

/// A frame of a kind that no release has.
const UNKNOWN_FRAME: [u8; 2] = [FRAME_VERSION, 200];

#[test]
fn a_connection_without_a_hello_is_closed_and_counted() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut session = testbed.peer("silent", Role::Client).dial(&node).await;

        sleep_s(4).await;
        assert!(!session.is_closed());
        sleep_s(2).await;
        assert!(session.is_closed());
        assert_eq!(node.rejections(), [("hello", "overdue")]);
    });
}

#[test]
fn a_refused_peer_has_time_to_answer_and_is_not_counted_again() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut peer = testbed.peer("newer", Role::Client);
        peer.own.wire_version += 1;

        let mut session = peer.dial(&node).await;
        session.greet().await;
        session.send(Frame::Welcome).await;
        assert_eq!(session.refusal(), Some(Refusal::WireVersion));
        assert!(!session.is_closed());

        sleep_s(6).await;
        assert!(session.is_closed());
        assert_eq!(node.rejections(), []);
        assert_eq!(node.count(|event| matches!(event, Event::PeerRefused { .. })), 1);
        assert_eq!(node.warnings_with("different round parameters"), 0);
    });
}

#[test]
fn nothing_is_answered_before_the_hello() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut session = testbed.peer("hasty", Role::Client).dial(&node).await;

        session.send(Frame::Ping { nonce: 1 }).await;
        session.send_bytes(Channel::Consensus, "vote").await;
        assert_eq!(take!(session, Frame::Pong { nonce } => nonce), [0; 0]);
        assert_eq!(node.rejections(), [("ping", "out-of-turn")]);

        let mut session = session.into_link().await;
        session.send(Frame::Ping { nonce: 2 }).await;
        assert_eq!(take!(session, Frame::Pong { nonce } => nonce), [2]);
    });
}

#[test]
fn a_frame_of_a_later_release_is_skipped_only_after_the_hello() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;

        let mut fresh = testbed.peer("hasty", Role::Client).dial(&node).await;
        fresh.send_bytes(Channel::Control, &UNKNOWN_FRAME[..]).await;
        assert_eq!(fresh.refusal(), Some(Refusal::Malformed));

        let mut link = testbed.peer("newer", Role::Client).link_with(&node).await;
        link.send_bytes(Channel::Control, &UNKNOWN_FRAME[..]).await;
        assert!(!link.is_closed());
    });
}

#[test]
fn a_malformed_frame_ends_a_link_at_once() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let peer = testbed.peer("broken", Role::Client);
        let mut link = peer.link_with(&node).await;

        link.send_bytes(Channel::Control, "?").await;
        assert_eq!(link.refusal(), Some(Refusal::Malformed));
        assert!(link.is_closed() && !node.is_linked(&peer));
    });
}

#[test]
fn a_message_that_overtakes_the_welcome_completes_the_link() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let peer = testbed.peer("client", Role::Client);
        let session = peer.dial(&node).await;
        session.greet().await;
        assert!(!node.is_linked(&peer));

        session.send_bytes(Channel::Protocol, "early").await;
        assert!(node.is_linked(&peer));

        session.send(Frame::Welcome).await;
        assert_eq!(node.count(|event| matches!(event, Event::Linked { .. })), 1);
    });
}

#[test]
fn a_client_may_use_no_channel_or_frame_of_another_role() {
    simulate(async |testbed| {
        let node = testbed.server("node").started().await;
        let link = testbed.peer("client", Role::Client).link_with(&node).await;

        link.send_bytes(Channel::Datagram, "gossip").await;
        link.send_bytes(Channel::Consensus, "vote").await;
        link.send_bytes(Channel::Bulk, "A chunk").await;
        link.send(Frame::Reach { servers: [].into() }).await;
        link.send(Frame::History(String::new())).await;
        link.send(Frame::Offer(None)).await;
        link.send_entries(&[testbed.peer("other", Role::Server).own_entry(2)]).await;

        let kinds = ["gossip", "consensus", "consensus", "reach", "history", "offer", "peer-entry"];
        assert_eq!(node.rejections(), kinds.map(|kind| (kind, "wrong-role")));
    });
}

#[test]
fn gossip_is_read_only_from_a_trusted_peer() {
    simulate(async |testbed| {
        let pinned = testbed.peer("pinned", Role::Server);
        let node = testbed.aggregator("node").with(var::SERVERS, pinned.id()).started().await;

        let mut untrusted = testbed.peer("stranger", Role::Server).link_with(&node).await;
        untrusted.send_bytes(Channel::Datagram, "malformed").await;
        untrusted.send(Frame::Reach { servers: [].into() }).await;
        assert_eq!(node.rejections(), []);

        let mut trusted = pinned.link_with(&node).await;
        assert!(!trusted.take_messages(Channel::Datagram).is_empty());
        trusted.send_bytes(Channel::Datagram, "malformed").await;
        assert_eq!(node.rejections(), [("gossip", "malformed")]);

        sleep_s(3).await;
        assert!(untrusted.take_messages(Channel::Datagram).is_empty());
    });
}

#[test]
fn each_kind_of_request_has_a_rate_limit_of_its_own() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let link = testbed.peer("server", Role::Server).link_with(&node).await;
        let bursts = [
            (Frame::Ping { nonce: 1 }, 16),
            (Frame::PeersWanted { have: Vec::new() }, 4),
            (Frame::StatementsKnown([].into()), 4),
            (Frame::StatementDigests([].into()), 4),
            (Frame::Offer(None), 8),
        ];

        for (frame, burst) in bursts {
            node.forget_events();
            link.flood(frame.clone(), burst + 2).await;
            assert_eq!(node.rejections(), [(frame.name(), "too-often"); 2]);
        }
    });
}

#[test]
fn other_round_parameters_are_logged_once_a_minute() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut peer = testbed.peer("other", Role::Client);
        peer.own.params = RoundParams::new(32, 256, 16).unwrap();

        for (pause_s, expected) in [(0, 1), (55, 1), (10, 2)] {
            sleep_s(pause_s).await;
            assert_eq!(peer.refusal_by(&node).await, Some(Refusal::Parameters));
            assert_eq!(node.warnings_with("different round parameters: ZIPNET_NUM_SLOTS"), expected);
        }
        assert_eq!(node.warnings_with("ZIPNET_DESCRIPTOR"), 0);
    });
}

#[test]
fn peers_cannot_fill_the_log_with_round_parameters() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut peer = testbed.peer("other", Role::Client);

        for slots in 10..30 {
            peer.own.params = RoundParams::new(slots, 256, 16).unwrap();
            assert_eq!(peer.refusal_by(&node).await, Some(Refusal::Parameters));
        }
        assert_eq!(node.warnings_with("different round parameters"), 8);
    });
}

#[test]
fn unknown_peers_cannot_keep_a_named_one_out() {
    simulate(async |testbed| {
        let pinned = testbed.peer("pinned", Role::Server);
        let node = testbed.aggregator("node").with(var::SERVERS, pinned.id());
        let node = node.with(var::STRANGERS_MAX, 1).started().await;
        let first = testbed.peer("first", Role::Client).link_with(&node).await;

        // Only a server can verify the claim to be one.
        let second = testbed.peer("second", Role::Server);
        assert_eq!(second.refusal_by(&node).await, Some(Refusal::Full));
        assert_eq!(node.rejections(), [("link", "strangers-full")]);
        assert_eq!(pinned.refusal_by(&node).await, None);

        drop(first);
        assert_eq!(second.refusal_by(&node).await, None);
    });
}

#[test]
fn a_server_has_room_for_one_that_proves_the_committee_secret() {
    simulate(async |testbed| {
        let node = testbed.server("node").with(var::STRANGERS_MAX, 1).started().await;
        let _first = testbed.peer("first", Role::Client).link_with(&node).await;

        assert_eq!(testbed.peer("aggregator", Role::Aggregator).refusal_by(&node).await, Some(Refusal::Full));
        assert_eq!(testbed.peer("server", Role::Server).refusal_by(&node).await, None);
    });
}

#[test]
fn only_a_registered_client_is_exempt_from_the_limit_on_unknown_peers() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1);
        deployment.aggregator.set(var::STRANGERS_MAX, 1);
        deployment.servers[0].set(var::STRANGERS_MAX, 1);
        let deployment = deployment.started().await;
        sleep_s(1).await;

        for node in [&deployment.aggregator, &deployment.servers[0]] {
            let name = node.host.name();
            let _first = testbed.peer(&format!("first-at-{name}"), Role::Client).link_with(node).await;
            let second = testbed.peer(&format!("second-at-{name}"), Role::Client);
            assert_eq!(second.refusal_by(node).await, Some(Refusal::Full), "{name}");
        }
        let registered = testbed.twin("client", Role::Client);
        let _third = testbed.peer("third", Role::Client).link_with(&deployment.servers[0]).await;
        assert_eq!(registered.refusal_by(&deployment.servers[0]).await, None);
    });
}

#[test]
fn one_peer_cannot_open_connections_without_end() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let peer = testbed.peer("greedy", Role::Client);
        let mut sessions = Vec::new();
        for _ in 0..=PEER_MAX {
            sessions.push(peer.dial(&node).await);
        }

        sleep_s(1).await;
        assert_eq!(sessions.iter_mut().map(|session| session.is_closed()).filter(|it| *it).count(), 1);
        assert_eq!(node.rejections(), [("link", "peer-full")]);
    });
}

#[test]
fn a_second_process_is_refused_while_the_first_one_answers() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut first = testbed.peer("client", Role::Client).link_with(&node).await;
        let mut second = testbed.twin("client", Role::Client).dial(&node).await;
        second.greet().await;
        assert_eq!(node.count(|event| matches!(event, Event::Challenged { .. })), 1);

        let nonce = take!(first, Frame::Ping { nonce } => nonce)[0];
        first.send(Frame::Pong { nonce }).await;
        assert_eq!(second.refusal(), Some(Refusal::DuplicateIdentity));
        assert!(second.is_closed() && !first.is_closed());
    });
}

#[test]
fn a_second_process_replaces_one_that_does_not_answer() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut first = testbed.peer("client", Role::Client).link_with(&node).await;
        let twin = testbed.twin("client", Role::Client);
        let mut second = twin.dial(&node).await;
        second.greet().await;
        second.send(Frame::Welcome).await;
        assert!(!second.is_welcomed());

        sleep_s(2).await;
        assert_eq!(first.farewell(), Some(Farewell::Replaced));
        assert!(first.is_closed() && second.is_welcomed() && node.is_linked(&twin));
    });
}

#[test]
fn a_second_process_need_not_wait_once_the_first_one_has_left() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let first = testbed.peer("client", Role::Client).link_with(&node).await;
        let mut second = testbed.twin("client", Role::Client).dial(&node).await;
        second.greet().await;

        drop(first);
        second.send(Frame::Welcome).await;
        assert!(second.is_welcomed());
    });
}

#[test]
fn a_node_refuses_its_own_identity() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;

        let twin = testbed.twin("node", Role::Aggregator);
        assert_eq!(twin.refusal_by(&node).await, Some(Refusal::DuplicateIdentity));
    });
}

#[test]
fn the_key_of_a_pinned_server_is_refused_in_another_role() {
    simulate(async |testbed| {
        let thief = testbed.peer("server", Role::Client);
        let node = testbed.aggregator("node").with(var::SERVERS, thief.id()).started().await;

        assert_eq!(thief.refusal_by(&node).await, Some(Refusal::Role));
    });
}

#[test]
fn the_key_of_a_running_server_is_refused_in_another_role() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 2).started().await;
        let thief = testbed.twin("server-2", Role::Client);

        assert_eq!(thief.refusal_by(&deployment.aggregator).await, Some(Refusal::Role));
        assert_eq!(thief.refusal_by(&deployment.servers[0]).await, Some(Refusal::Role));
    });
}

#[test]
fn the_reason_for_which_a_peer_leaves_is_reported() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let peer = testbed.peer("client", Role::Client);
        let link = peer.link_with(&node).await;

        link.send(Frame::Goodbye { reason: Farewell::Departing }).await;
        drop(link);
        sleep_s(1).await;
        let departs =
            |event: &Event| matches!(event, Event::Unlinked { farewell: Some(Farewell::Departing), .. });
        assert_eq!(node.count(departs), 1);
    });
}

#[test]
fn a_node_that_stops_says_goodbye_and_withdraws_its_address() {
    simulate(async |testbed| {
        let mut node = testbed.aggregator("node").started().await;
        let mut link = testbed.peer("client", Role::Client).link_with(&node).await;

        node.handle().stop();
        node.stop().await;
        assert_eq!(link.take_entries().pop().map(|entry| entry.address), Some(None));
        assert_eq!(link.farewell(), Some(Farewell::Departing));
        assert_eq!(node.count(|event| matches!(event, Event::Departing)), 1);
    });
}

#[test]
fn only_a_client_asks_for_shorter_messages() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let slots = testbed.client("slots").with(var::BOOTSTRAP, server.locator());
        let aggregator = testbed.aggregator("aggregator").with(var::BOOTSTRAP, server.locator());

        for (node, expected) in [(slots, 1), (aggregator, 0)] {
            let mut node = node.started().await;
            let mut link = server.accept_link().await;
            assert_eq!(take!(link, Frame::CompactRecordsWanted => ()).len(), expected);
            assert_eq!(take!(link, Frame::AbridgedWanted => ()).len(), expected);
            node.kill();
        }
    });
}
