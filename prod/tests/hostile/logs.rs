//! Peers that claim another log or send a forged state cannot make servers give up theirs.

use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use zipnet_core::checks::Strict;
use zipnet_core::committee::{self, Committee};
use zipnet_core::crypto::key::CommitteeSecret;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{LogId, PeerId, RaftId, Role, StoreId};
use zipnet_core::wire;
use zipnet_core::wire::message::Command;
use zipnet_link::config::{Build, parse_peer};
use zipnet_link::connection::admit::{Present, YIELDS_MAX};
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::{Address, Channel, Connection, Link};
use zipnet_node::consensus::codec::{self, Request};
use zipnet_node::consensus::types::{
    Entry, LogId as EntryId, Membership, Payload, SnapshotMeta, StoredMembership, Vote,
};
use zipnet_node::consensus::{self, NodeId};
use zipnet_transport::network::QuicConnection;

use super::{all_keep_their_log, assert_unharmed, counted, hello_about_a_log, wait_counted};
use crate::support::attacker::{Attacker, address, hear, identity, say, try_say};
use crate::support::{COMMITTEE_SECRET, Instance, NAME, Node, PATIENCE, until};

/// Sends hellos that claim a log to a node until the task is aborted.
fn pester(runtime: &Runtime, name: &str, role: Role, to: Address) -> tokio::task::JoinHandle<()> {
    let stranger = Attacker::new(name, role, None);
    runtime.spawn(async move {
        loop {
            if let Ok(connection) = stranger.link.dial(&to).await {
                try_say(&connection, &hello_about_a_log(&stranger, &connection));
                sleep(Duration::from_millis(30)).await;
            }
            sleep(Duration::from_millis(10)).await;
        }
    })
}

#[test]
fn log_claims_of_unregistered_peers_stop_no_leaderless_server() {
    let mut instance = Instance::start(2, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let leader = instance.leader();
    let mut tasks = Vec::new();
    for server in &instance.servers {
        for (number, role) in [Role::Client, Role::Aggregator].into_iter().enumerate() {
            let name = format!("stranger {number} of {}", server.name);
            tasks.push(pester(&runtime, &name, role, address(server)));
        }
    }
    let others: Vec<usize> = (0..3).filter(|number| *number != leader).collect();
    for other in &others {
        wait_counted(&instance.servers[*other], "hello", "malformed", 20);
    }
    // There is no leader during the election, nor while two of three servers are down.
    instance.servers[leader].process_mut().kill();
    instance.servers[others[0]].process_mut().kill();
    let last = &mut instance.servers[others[1]];
    assert_eq!(last.process_mut().ended_within(Duration::from_secs(12)), None, "{}", last.process().tail());
    // Nor does a server know a leader when it starts.
    for number in [leader, others[0]] {
        instance.servers[number].start();
    }
    instance.wait_rounds(2);
    for task in tasks {
        task.abort();
    }
    for server in &instance.servers {
        let odd = |line: &&crate::support::Line| ["log-yielded", "exiting"].contains(&line.event.as_str());
        assert!(server.process().lines().iter().find(odd).is_none(), "{}", server.process().tail());
    }
}

#[test]
fn log_claims_of_unregistered_peers_make_no_fresh_server_discard_its_log() {
    let mut instance = Instance::new(2, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let mut bootstrap: Option<String> = None;
    let mut tasks = Vec::new();
    for node in &mut instance.servers {
        if let Some(bootstrap) = &bootstrap {
            node.set("ZIPNET_BOOTSTRAP", bootstrap);
        }
        node.start();
        let name = format!("stranger of {}", node.name);
        tasks.push(pester(&runtime, &name, Role::Client, address(node)));
        bootstrap.get_or_insert_with(|| node.peer.clone());
    }
    instance.leader();
    for server in &instance.servers {
        wait_counted(server, "hello", "malformed", 50);
    }
    for node in instance.nodes_mut().skip(3) {
        node.set("ZIPNET_BOOTSTRAP", bootstrap.clone().unwrap());
        node.start();
    }
    instance.wait_rounds(2);
    for task in tasks {
        task.abort();
    }
    all_keep_their_log(&instance);
}

/// Leads a server that has yielded its log to `leader` into a new log without rounds.
async fn lead_into_empty_log(leader: &Attacker, victim: &Node, number: u8) -> QuicConnection {
    let mut store = None;
    // The server may still be shutting down its old log.
    let connection = 'entered: loop {
        let connection = leader.dial(&address(victim)).await;
        try_say(&connection, &Frame::Hello(Box::new(leader.hello(&connection))));
        while let Ok((channel, frame)) = hear(&connection).await {
            match Frame::decode(&frame) {
                Ok(Frame::Hello(hello)) if channel == Channel::Control => store = hello.store,
                Ok(Frame::Welcome) if channel == Channel::Control => break 'entered connection,
                _ => {}
            }
        }
    };
    say(&connection, &Frame::Welcome);
    let me = RaftId { peer: leader.own.peer, store: StoreId(77) };
    let follower = RaftId { peer: identity(&victim.name).peer(), store: store.expect("a server has a disk") };
    let voters = [me, follower].map(NodeId).into();
    let at = |index| EntryId::new_term_index(1, index);
    let start = wire::encode_command(&Command::StartLog { log: LogId([number; 32]) }).to_vec();
    let entries = vec![
        Entry {
            log_id: at(0),
            payload: Payload::Membership(Membership::new_with_defaults(vec![voters], [])),
        },
        Entry { log_id: at(1), payload: Payload::Normal(consensus::Command(start.into())) },
    ];
    let vote = Vote::new_committed(1, NodeId(me));
    let append = Request::Append { vote, prev: None, entries, commit: Some(at(1)) };
    let append = Bytes::from(codec::encode_frame(&codec::Frame::Request(1, append)));
    // It accepts the leader only shortly after the handshake.
    while victim.data("/status")["log"].is_null() {
        connection.send(Channel::Bulk, append.clone()).expect("it is open");
        sleep(Duration::from_millis(200)).await;
    }
    connection
}

#[test]
fn a_server_gives_up_so_many_logs_for_those_of_others_and_no_more() {
    let mut victim = Instance::new(0, |_| {}).servers.remove(0);
    victim.start();
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let yielded =
        |victim: &Node| victim.process().lines().iter().filter(|line| line.event == "log-yielded").count();
    let mut leaders = Vec::new();
    for number in 1..=YIELDS_MAX + 1 {
        until("a log", || victim.data("/status")["log"].is_string().then_some(()));
        let number = u8::try_from(number).unwrap();
        let byzantine = Attacker::new(&format!("liar-{number}"), Role::Server, Some(COMMITTEE_SECRET));
        let connection = runtime.block_on(async {
            let connection = byzantine.dial(&address(&victim)).await;
            let log = Some(LogId([0x80 | number; 32]));
            let address = Some(byzantine.link.address());
            let present =
                Present { log, has_records: true, store: Some(StoreId(77)), address, steadfast: false };
            let hello = byzantine.own.hello(&connection.exporter(), &connection.peer(), present);
            say(&connection, &Frame::Hello(Box::new(hello)));
            connection
        });
        if u32::from(number) > YIELDS_MAX {
            victim.process().wait_text("reason=two-logs");
            assert_eq!(yielded(&victim), YIELDS_MAX as usize, "it keeps its log");
            assert!(victim.data("/status")["log"].is_string());
            break;
        }
        until("the log to be given up", || (yielded(&victim) == usize::from(number)).then_some(()));
        drop(connection);
        let connection = runtime.block_on(async {
            timeout(PATIENCE, lead_into_empty_log(&byzantine, &victim, number))
                .await
                .expect("it follows whom it yielded to")
        });
        leaders.push((byzantine, connection));
    }
    drop(leaders);
}

/// Forged committee snapshots: an empty one, one of another log, and one of the same log without members.
fn made_up_states(log: LogId) -> [Bytes; 3] {
    let instance = zipnet_core::types::instance::Instance::new(NAME).expect("it is a name");
    let secret = CommitteeSecret::from_text(COMMITTEE_SECRET, &instance);
    let build = Build::CURRENT;
    let group = secret.group_id(&instance, &build.signature());
    let config = committee::Config { instance: instance.id(), group, params: RoundParams::DEFAULT };
    let state = |log: Option<LogId>| {
        let mut machine = Committee::new(config.clone(), Strict);
        if let Some(log) = log {
            machine.apply(1, &Command::StartLog { log }, &mut Vec::new()).expect("it is the first command");
        }
        machine.snapshot().into()
    };
    [state(None), state(Some(LogId([7; 32]))), state(Some(log))]
}

#[test]
fn a_server_without_a_vote_gives_the_committee_no_state() {
    let instance = Instance::start(2, |_| {});
    instance.wait_rounds(2);
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let log = |server: &Node| server.data("/status")["log"].as_str().expect("it has a log").to_owned();
    let known: Vec<String> = instance.servers.iter().map(log).collect();
    let PeerId(bytes) = parse_peer(&known[0]).expect("a log id has as many digits");
    let pretender = Attacker::new("pretender", Role::Server, Some(COMMITTEE_SECRET));
    let me = RaftId { peer: pretender.own.peer, store: StoreId(77) };
    let membership = Membership::new_with_defaults(vec![[NodeId(me)].into()], []);
    for server in &instance.servers {
        let refused = counted(server, "consensus", "not-member");
        let connection = runtime.block_on(pretender.enter(&address(server)));
        for (number, state) in (1_u64..).zip(made_up_states(LogId(bytes))) {
            // The log goes on at once, or far ahead.
            for index in [1, 1_000_000] {
                let last = EntryId::new_term_index(1_000, index);
                let last_membership = StoredMembership::new(Some(last), membership.clone());
                let meta = SnapshotMeta { last_log_id: Some(last), last_membership };
                let vote = Vote::new_committed(1_000 + number, NodeId(me));
                let request = codec::Frame::Request(number, Request::Snapshot(vote, meta, state.clone()));
                connection.send(Channel::Bulk, codec::encode_frame(&request).into()).unwrap();
            }
        }
        wait_counted(server, "consensus", "not-member", refused + 6);
    }
    assert_unharmed(&instance);
    assert_eq!(instance.servers.iter().map(log).collect::<Vec<_>>(), known);
}
