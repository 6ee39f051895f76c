//! How a server chooses its log, follows its leader and answers its operator.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use zipnet_core::checks::Strict;
use zipnet_core::types::id::{LogId, RaftId, Role, Round, StoreId};
use zipnet_facts::{ExitCode, variable as var};
use zipnet_link::committee::consensus;
use zipnet_link::committee::members::ServerState;
use zipnet_link::connection::frame::{Farewell, Frame, Refusal};
use zipnet_link::connection::transport::Channel;
use zipnet_link::control::NoTransfer;
use zipnet_link::event::Event;
use zipnet_node::consensus::NodeId;
use zipnet_node::consensus::codec::{self, Request, decode_frame};
use zipnet_node::consensus::types::Vote;

use crate::take;
use crate::testbed::{Deployment, Loss, Node, Peer, Session, Testbed, locators, simulate, sleep_ms, sleep_s};

const OTHER_LOG: LogId = LogId([0; 32]);

/// A server of the same committee with another log, which has records.
fn rival(testbed: &Testbed) -> Peer {
    let mut rival = testbed.peer("rival", Role::Server);
    rival.present.log = Some(OTHER_LOG);
    rival.present.has_records = true;
    rival
}

fn is_restored(event: &Event) -> bool {
    matches!(event, Event::Restored { .. })
}

/// If only these are lost, a server's pre-votes still succeed, so it keeps standing.
fn is_vote_request(channel: Channel, message: &Bytes) -> bool {
    channel == Channel::Consensus
        && matches!(decode_frame(message), Ok(codec::Frame::Request(_, Request::Vote(_))))
}

fn newest_term(servers: &[Node]) -> u64 {
    let term = |event| match event {
        Event::Consensus(consensus::Event::Voted { term, .. }) => term,
        _ => 0,
    };
    servers.iter().flat_map(Node::events).map(term).max().unwrap()
}

#[test]
fn a_failed_election_is_repeated_within_two_election_timeouts() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3);
        let loss = Loss::install(&mut deployment.servers, is_vote_request);
        let mut deployment = deployment.started().await;
        loss.begin();
        deployment.take_leader().await.kill();
        sleep_s(10).await;

        // The election timeout is 1.5 s.
        let before = newest_term(&deployment.servers);
        sleep_s(30).await;
        let elections = newest_term(&deployment.servers) - before;
        assert!(elections >= 10, "{elections} elections");
    });
}

#[test]
fn a_server_that_restarts_during_an_election_has_not_caught_up() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3);
        let loss = Loss::install(&mut deployment.servers, is_vote_request);
        let mut deployment = deployment.started().await;
        loss.begin();
        deployment.take_leader().await.kill();
        sleep_s(15).await;

        let server = &mut deployment.servers[0];
        server.restart().await;
        sleep_s(5).await;
        assert_eq!(server.count(is_restored), 0);

        loss.end();
        sleep_s(10).await;
        assert_eq!(server.count(is_restored), 1);
    });
}

#[test]
fn a_follower_shows_a_silent_leader_before_the_election() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3).started().await;
        let leader = deployment.take_leader().await;
        for node in [&leader, &deployment.servers[0]] {
            let view = node.view().await;
            assert!(
                view.server().unwrap().consensus.is_leader_active
                    && !view.server().unwrap().consensus.leader_is_silent
                    && view.server().unwrap().consensus.is_settled
                    && view.server().unwrap().consensus.has_vote
            );
        }

        testbed.network().isolate(leader.host.index());
        sleep_ms(2_800).await;
        let view = deployment.servers[0].view().await;
        assert!(
            view.leader() == Some(leader.id())
                && view.server().unwrap().consensus.leader_is_silent
                && !view.server().unwrap().consensus.is_leader_active
        );
        let view = leader.view().await;
        assert!(
            view.leader() == Some(leader.id())
                && !view.server().unwrap().consensus.leader_is_silent
                && !view.server().unwrap().consensus.is_leader_active
        );

        sleep_s(5).await;
        let view = leader.view().await;
        assert!(
            view.leader().is_none()
                && !view.server().unwrap().consensus.leader_is_silent
                && !view.server().unwrap().consensus.is_leader_active
        );
    });
}

#[test]
fn leadership_goes_only_to_the_linked_voter_that_the_operator_names() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 4).started().await;
        let leader = deployment.take_leader().await;
        let [first, second, absent] = &mut deployment.servers[..] else { unreachable!() };
        absent.stop().await;
        let transfer =
            async |from: &Node, to: &Node| from.handle().transfer_leadership(Some(to.id())).await.unwrap();

        assert_eq!(transfer(first, second).await, Err(NoTransfer::NotLeader(Some(leader.id()))));
        assert_eq!(transfer(first, &leader).await, Ok(leader.id()));
        assert_eq!(transfer(&leader, absent).await, Err(NoTransfer::NoCandidate(Some(absent.id()))));
        for (from, to) in [(&leader, &*first), (first, second), (second, &leader)] {
            assert_eq!(transfer(from, to).await, Ok(to.id()));
            sleep_s(2).await;
            assert_eq!(from.view().await.leader(), Some(to.id()));
        }
    });
}

#[test]
fn a_leader_hands_over_to_a_server_that_reaches_all_voters() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3).started().await;
        let leader = deployment.take_leader().await;
        let [hub, cut_off] = &deployment.servers[..] else { unreachable!() };

        testbed.cut(&leader, cut_off);
        sleep_s(30).await;
        assert_eq!(leader.warnings_with("transferring leadership"), 1);
        let link = (leader.id().min(cut_off.id()), leader.id().max(cut_off.id()));
        for node in [&leader, hub, cut_off] {
            let view = node.view().await;
            assert_eq!(view.leader(), Some(hub.id()));
            assert_eq!(view.server().unwrap().consensus.cut_links, [link].into());
        }
    });
}

#[test]
fn a_link_counts_as_cut_until_its_other_end_confirms_it() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3).started().await;
        let leader = deployment.take_leader().await;
        let [node, other] = &mut deployment.servers[..] else { unreachable!() };
        other.stop().await;
        let twin = testbed.twin(other.host.name(), Role::Server);
        let with_leader = twin.link_with(&leader).await;
        with_leader.send(Frame::Reach { servers: [leader.id()].into() }).await;
        let link = twin.link_with(node).await;

        sleep_s(15).await;
        assert_eq!(
            node.view().await.server().unwrap().consensus.cut_links,
            [(node.id().min(twin.id()), node.id().max(twin.id()))].into()
        );
        assert_eq!(
            leader.view().await.server().unwrap().consensus.cut_links,
            [].into(),
            "one end has reported it"
        );

        // The first report on a link is from before that link.
        link.send(Frame::Reach { servers: [leader.id()].into() }).await;
        assert_eq!(node.view().await.server().unwrap().consensus.cut_links, [].into());
    });
}

#[test]
fn the_status_names_a_voter_that_is_too_far_away() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3).started().await;
        let leader = deployment.take_leader().await;
        let far = &deployment.servers[0];
        assert_eq!(leader.view().await.server().unwrap().consensus.slow_voters, [].into());

        testbed.set_latency(&leader, far, Duration::from_secs(3));
        sleep_s(40).await;
        assert_eq!(leader.view().await.server().unwrap().consensus.slow_voters, [far.id()].into());
    });
}

#[test]
fn distant_servers_elect_a_leader_and_keep_it() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3).started().await;
        let mut leader = deployment.take_leader().await;
        let [one, other] = &deployment.servers[..] else { unreachable!() };
        testbed.set_latency(one, other, Duration::from_millis(900));

        leader.kill();
        sleep_s(40).await;
        let elected = one.view().await.leader();
        assert!(elected.is_some() && elected == other.view().await.leader());

        let term = newest_term(&deployment.servers);
        sleep_s(30).await;
        assert_eq!(newest_term(&deployment.servers), term);
    });
}

#[test]
fn a_dead_server_is_retired_only_if_it_stays_away() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 3).started().await;
        let leader = deployment.take_leader().await;
        let [dead, follower] = &mut deployment.servers[..] else { unreachable!() };
        let id = dead.id();

        let no_pause = async { panic!("a refusal needs no pause") };
        assert!(leader.handle().retire(Some(id), no_pause, &Strict).await.unwrap().is_err());

        dead.kill();
        sleep_s(15).await;
        let comes_back = async {
            dead.start().await;
            sleep_s(1).await;
        };
        assert!(leader.handle().retire(Some(id), comes_back, &Strict).await.unwrap().is_err());

        dead.kill();
        sleep_s(15).await;
        assert!(leader.view().await.server().unwrap().consensus.voters.contains(&id));
        for server in [&leader, follower] {
            assert!(server.handle().retire(Some(id), sleep_s(1), &Strict).await.unwrap().is_ok());
        }
        sleep_s(40).await;
        assert_eq!(leader.view().await.server().unwrap().servers[&id], ServerState::Retired);

        leader.forget_events();
        sleep_s(12).await;
        assert_eq!(leader.unanswered(), [].into(), "a retired server is not dialed");

        dead.start().await;
        sleep_s(5).await;
        assert_eq!(dead.exit().map(|exit| exit.code), Some(ExitCode::Refused));
    });
}

#[test]
fn a_server_reports_each_change_of_its_floor_and_warns_of_a_lower_one() {
    simulate(async |testbed| {
        let clients = ["one", "two", "three", "four"].map(|name| testbed.machine(name).id());
        let list = clients[..3].iter().map(|client| format!("{client}\n"));
        let node = testbed.server("node").with_file(var::ALLOWED_CLIENTS, String::from_iter(list));
        let node = node.with(var::MAX_ABSENT, 0).started().await;

        for count in [4, 4, 2] {
            node.handle().allow_clients(clients[..count].iter().copied().collect());
            sleep_s(1).await;
        }
        let floor = |event| if let Event::FloorChanged(floor) = event { Some(floor) } else { None };
        assert_eq!(Vec::from_iter(node.events().into_iter().filter_map(floor)), [3, 4, 2]);
        assert_eq!(node.warnings_with("lowers the participant floor"), 1);
    });
}

#[test]
fn a_server_with_records_reports_another_log_for_ten_minutes() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1).started().await;
        deployment.client.kill();
        deployment.aggregator.kill();
        let server = &deployment.servers[0];

        assert_eq!(rival(&testbed).refusal_by(server).await, Some(Refusal::TwoLogs));
        let _link = testbed.peer("unrelated", Role::Server).link_with(server).await;
        sleep_s(590).await;
        assert!(server.shows_warning("has a different log").await);
        sleep_s(30).await;
        assert!(!server.shows_warning("has a different log").await);
    });
}

#[test]
fn the_report_of_another_log_ends_when_its_server_gives_it_up() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;
        let server = &deployment.servers[0];
        let mut rival = rival(&testbed);
        rival.refusal_by(server).await;

        rival.present.log = server.view().await.log();
        let _link = rival.link_with(server).await;
        assert!(!server.shows_warning("has a different log").await);
    });
}

#[test]
fn a_server_gives_up_a_log_without_records_and_keeps_its_operators_orders() {
    simulate(async |testbed| {
        let rival = rival(&testbed);
        let approved = testbed.machine("approved");
        let node = testbed.server("node").started().await;
        node.handle().approve(approved.id());
        node.handle().allow_servers([node.id(), rival.id()].into());
        node.handle().allow_clients([testbed.machine("client").id()].into());
        let mut visitor = testbed.peer("visitor", Role::Client).link_with(&node).await;
        sleep_s(1).await;

        rival.refusal_by(&node).await;
        let _link = rival.accept_link().await;
        assert_eq!(visitor.farewell(), Some(Farewell::Yielding));
        assert_eq!(node.count(|event| matches!(event, Event::LogYielded { other: OTHER_LOG, .. })), 1);

        let view = node.view().await;
        assert_eq!(view.log(), None);
        assert_eq!(view.server().unwrap().aggregators.appointed, Some(approved.id()));
        assert_eq!(view.server().unwrap().listed_clients, Some(1));
        assert_eq!(testbed.peer("unlisted", Role::Server).refusal_by(&node).await, Some(Refusal::NotListed));
    });
}

/// The peer links with the node, and sends a heartbeat as the leader of term 99.
async fn claim_term(leader: &Peer, node: &Node) -> Session {
    let id = RaftId { peer: leader.id(), store: StoreId(1) };
    let vote = Vote::new_committed(99, NodeId(id));
    let heartbeat = Request::Append { vote, prev: None, entries: Vec::new(), commit: None };

    let link = leader.link_with(node).await;
    link.send_bytes(Channel::Consensus, codec::encode_frame(&codec::Frame::Request(1, heartbeat))).await;
    sleep_ms(500).await;
    link
}

/// Each peer claims the same term, and is gone before the next one does.
async fn claim_term_in_turn(leaders: &[Peer], node: &Node) {
    for leader in leaders {
        drop(claim_term(leader, node).await);
    }
}

/// A server without a log, and its two bootstrap peers.
async fn joiner(testbed: &Testbed) -> (Node, [Peer; 2]) {
    let leaders = ["first", "second"].map(|name| testbed.peer(name, Role::Server));
    let bootstrap = locators(&[&leaders[0], &leaders[1]]);
    (testbed.server("node").with(var::BOOTSTRAP, bootstrap).started().await, leaders)
}

fn is_yield(event: &Event) -> bool {
    matches!(event, Event::LogYielded { .. })
}

#[test]
fn a_joining_server_starts_over_a_few_times_if_two_logs_have_leaders_in_one_term() {
    simulate(async |testbed| {
        let (node, leaders) = joiner(&testbed).await;

        for expected in [1, 2, 3, 3] {
            claim_term_in_turn(&leaders, &node).await;
            assert_eq!(node.count(is_yield), expected);
        }
    });
}

#[test]
fn a_joining_server_stays_with_a_leader_that_is_still_linked() {
    simulate(async |testbed| {
        let (node, [first, second]) = joiner(&testbed).await;

        let _followed = claim_term(&first, &node).await;
        let _refused = claim_term(&second, &node).await;

        assert_eq!(node.rejections(), [("consensus", "contradiction")]);
        assert_eq!(node.count(is_yield), 0);
    });
}

#[test]
fn a_member_keeps_its_log_if_two_servers_claim_one_term() {
    simulate(async |testbed| {
        let leaders = ["first", "second"].map(|name| testbed.peer(name, Role::Server));
        let node = testbed.server("node").started().await;
        node.handle().allow_servers([node.id(), leaders[0].id(), leaders[1].id()].into());
        sleep_s(1).await;

        claim_term_in_turn(&leaders, &node).await;

        assert!(node.rejections().contains(&("consensus", "contradiction")));
        assert_eq!(node.count(is_yield), 0);
    });
}

#[test]
fn a_forced_log_is_never_given_up() {
    simulate(async |testbed| {
        let node = testbed.server("node").with(var::NEW_LOG, true).started().await;
        sleep_s(1).await;
        let log = node.view().await.log();

        assert!(rival(&testbed).refusal_by(&node).await.is_some());
        sleep_s(1).await;
        assert_eq!(node.view().await.log(), log);
    });
}

#[test]
fn a_forced_log_continues_after_a_restart_with_a_warning() {
    simulate(async |testbed| {
        let mut node = testbed.server("node").with(var::NEW_LOG, true).started().await;
        sleep_s(1).await;
        let log = node.view().await.log();
        assert_eq!(node.warnings_with("has already started this log"), 0);

        node.restart().await;
        sleep_s(1).await;
        assert_eq!(node.view().await.log(), log);
        assert_eq!(node.warnings_with("has already started this log"), 1);
    });
}

#[test]
fn a_log_that_other_settings_have_set_aside_comes_back_with_the_right_ones() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 2).started().await;
        let log = deployment.servers[0].view().await.log();
        let server = &mut deployment.servers[1];
        server.set(var::BOOTSTRAP, "");

        for (secret, warning, expected) in [("c4", "it was set aside", None), ("c3", "restored the log", log)]
        {
            testbed.network().isolate(server.host.index());
            server.set(var::COMMITTEE_SECRET, secret.repeat(32));
            server.restart().await;
            sleep_s(1).await;
            assert_eq!(server.warnings_with(warning), 1);
            assert_eq!(server.count(|event| matches!(event, Event::Warned(_))), 1);
            assert_eq!(server.view().await.log(), expected);
        }
    });
}

#[test]
fn a_new_allow_list_closes_links_but_leaves_voters_their_votes() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 2).started().await;
        let [node, voter] = &deployment.servers[..] else { unreachable!() };
        let newcomer = testbed.peer("newcomer", Role::Server);
        let mut link = newcomer.link_with(node).await;

        node.handle().allow_servers([].into());
        sleep_s(35).await;
        assert!(link.is_closed());
        assert_eq!(newcomer.refusal_by(node).await, Some(Refusal::NotListed));
        assert_eq!(
            node.count(|event| matches!(event, Event::Unlinked { peer, .. } if *peer == voter.id())),
            0
        );

        assert_eq!(node.warnings_with("has a vote but is not in"), 1);
        assert!(node.shows_warning(&format!("{} has a vote but is not in", voter.id().short())).await);
        assert!(node.rejections().iter().filter(|it| **it == ("voter", "not-listed")).count() >= 2);

        node.handle().allow_servers([voter.id()].into());
        sleep_s(16).await;
        assert!(!node.shows_warning("has a vote but is not in").await);
    });
}

#[test]
fn a_server_tells_other_servers_its_voters_and_links_when_they_change() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 2);
        deployment.servers[0].start().await;
        let mut observer = testbed.peer("observer", Role::Server);
        observer.present.log = deployment.servers[0].view().await.log();
        let mut link = observer.link_with(&deployment.servers[0]).await;
        sleep_s(2).await;

        deployment.servers[1].start().await;
        sleep_s(10).await;
        assert_eq!(take!(link, Frame::Members { voters, .. } => voters.len()), [1, 2]);
        assert_eq!(take!(link, Frame::Reach { servers } => servers.len()), [0, 1, 2]);
    });
}

#[test]
fn a_server_without_a_leader_warns_when_only_unknown_servers_speak() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 2).started().await;
        deployment.servers[0].stop().await;
        let node = &deployment.servers[1];
        let mut stranger = testbed.peer("stranger", Role::Server);
        stranger.present.log = node.view().await.log();
        let link = stranger.link_with(node).await;
        sleep_s(10).await;
        assert_eq!(node.warnings_with("unknown servers claim to be members"), 0);

        let id = RaftId { peer: stranger.id(), store: StoreId(1) };
        let vote = Vote::new(9, NodeId(id));
        let request = Request::PreVote(codec::Ballot { vote, last: None, transfer: false });
        for _ in 0..3 {
            link.send_bytes(
                Channel::Consensus,
                codec::encode_frame(&codec::Frame::Request(1, request.clone())),
            )
            .await;
            sleep_s(1).await;
        }
        assert_eq!(node.warnings_with("unknown servers claim to be members"), 1);
        assert_eq!(node.rejections().len(), 3);
    });
}

#[test]
fn unanswered_pings_to_a_standby_become_rarer() {
    simulate(async |testbed| {
        let standby = testbed.peer("standby", Role::Aggregator);
        let listed = format!("{},{}", testbed.machine("aggregator").id(), standby.id());
        let node = testbed.server("node").with(var::AGGREGATOR, listed).started().await;
        let mut link = standby.link_with(&node).await;

        // Twice a second four times, and then after 2, 4, 8 and 16 seconds.
        sleep_s(20).await;
        let nonces = take!(link, Frame::Ping { nonce } => nonce);
        assert_eq!(nonces.len(), 8);

        link.send(Frame::Pong { nonce: nonces[0] }).await;
        sleep_s(2).await;
        assert_eq!(take!(link, Frame::Ping { .. } => ()).len(), 4);
    });
}

#[test]
fn an_operator_can_look_up_a_client_and_a_record() {
    simulate(async |testbed| {
        let deployment = Deployment::new(&testbed, 1).started().await;
        deployment.client.await_round().await;
        let server = deployment.servers[0].handle();
        let client = deployment.client.id();

        assert_eq!(server.clients(client.short()).await, Some(vec![client]));
        assert_eq!(server.clients("x".to_owned()).await, Some(Vec::new()));

        let records = deployment.servers[0].view().await.records().to_vec();
        let oldest = records[0].round;
        assert_eq!(server.parts(oldest).await.map(|made| made.record.record.round), Some(oldest));
        assert!(server.parts(Round(1_000)).await.is_none());
    });
}

#[test]
fn a_stall_is_logged_once_with_its_cause_and_so_is_its_end() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1).started().await;
        let server = &deployment.servers[0];
        server.forget_events();

        deployment.aggregator.stop().await;
        sleep_s(60).await;
        let causes = |event| match event {
            Event::Stalled { causes } => Some(BTreeSet::from_iter(causes.iter().map(|cause| cause.name()))),
            _ => None,
        };
        let stalls = Vec::from_iter(server.events().into_iter().filter_map(causes));
        assert!(stalls.last().unwrap().contains("aggregator-away") && stalls.len() <= 2, "{stalls:?}");
        assert_eq!(server.count(|event| matches!(event, Event::GoesOn)), 0);

        deployment.aggregator.start().await;
        server.await_round().await;
        sleep_s(10).await;
        assert_eq!(server.count(|event| matches!(event, Event::GoesOn)), 1);
    });
}
