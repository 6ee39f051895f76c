//! Members that sign false statements with their real keys.

use std::collections::BTreeSet;
use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use nix::sys::signal::Signal;
use tokio::runtime::Runtime;
use zipnet_core::crypto::tree::Tree;
use zipnet_core::signatures::checkpoint::{Checkpoint, Origin};
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::Role;
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_facts::ExitCode;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::Channel;

use super::{counted, finalized, wait_counted};
use crate::support::attacker::{Attacker, address, identity, say};
use crate::support::disk::{Syncs, TestDisk, lock};
use crate::support::world::{Task, Watch};
use crate::support::{Instance, NAME, Node, Process, until, until_fits, variables, zipnet};

/// Runs `node` within this process, in a new state folder, with `watch` on the messages that it sends.
fn start_watched(instance: &Instance, role: Role, node: &Node, folder: &str, watch: Watch) -> Task {
    let mut variables = node.variables.clone();
    variables.insert("ZIPNET_BOOTSTRAP".to_owned(), instance.servers[0].peer.clone());
    let disk = TestDisk::new(&instance.folder().join(folder), Syncs::Prompt);
    Task::start(role, &variables, disk, watch, Arc::new(|_| {}))
}

#[test]
fn lies_with_real_keys_are_refused_or_come_to_nothing() {
    let mut instance = Instance::start(2, |node| {
        if node.name == "client-1" {
            node.set("ZIPNET_MESSAGE", "the first message");
        }
    });
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();

    // A client that seals two envelopes for each round, and later none.
    let (mute, sealed) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let byzantine = Instance::new(3, |_| {}).clients.remove(2);
    let key = identity("client-3");
    let watch: Watch = {
        let (mute, sealed) = (Arc::clone(&mute), Arc::clone(&sealed));
        Arc::new(move |_, channel, message| {
            let (Channel::Protocol, Ok(Message::Envelope(envelope))) = (channel, wire::decode(message))
            else {
                return None;
            };
            sealed.fetch_add(1, Ordering::Relaxed);
            if mute.load(Ordering::Relaxed) {
                return Some(Vec::new());
            }
            let mut second = envelope;
            second.body[0] ^= 1;
            second.signature = key.sign(&second.signed_digest());
            let second = wire::encode(&Message::Envelope(second)).to_vec();
            Some(vec![message.clone(), second.into()])
        })
    };
    let byzantine = start_watched(&instance, Role::Client, &byzantine, "liar", watch);
    wait_counted(&instance.aggregator, "envelope", "equivocation", 3);
    let opened = finalized(&instance.servers[0]);
    instance.wait_rounds(2);
    until_fits("a higher count of rounds", || finalized(&instance.servers[0]), |count| *count > opened);
    mute.store(true, Ordering::Relaxed);
    // The message of an honest client has landed all the same.
    instance.clients[0].assert_own_message_lands();

    // An aggregator that lies about who takes part. With the same keys, since the servers approve no other.
    instance.aggregator.stop();
    let key = identity("aggregator-1");
    let forged = Arc::new(Mutex::new(BTreeSet::<String>::new()));
    let watch: Watch = {
        let forged = Arc::clone(&forged);
        Arc::new(move |_, channel, message| {
            let (Channel::Protocol, Ok(Message::Aggregate(honest))) = (channel, wire::decode(message)) else {
                return None;
            };
            let everybody = honest.participants.len();
            let lie = |participants: Bitmap| {
                let mut lie = honest.clone();
                lie.participants = participants;
                lie.signature = key.sign(&lie.digest());
                Bytes::from(wire::encode(&Message::Aggregate(lie)).to_vec())
            };
            let ones = |len: u32, count: u32| Bitmap::from_ones(len, 0..count).expect("within the length");
            match honest.round.0 % 3 {
                // Claims that all clients took part, including one that sent nothing.
                0 => {
                    if honest.participants.count_ones() < everybody {
                        lock(&forged).insert(format!("r{}", honest.round.0));
                    }
                    Some(vec![lie(ones(everybody, everybody))])
                }
                // Claims a single participant, whose message would be exposed.
                1 => Some(vec![lie(ones(everybody, 1)), message.clone()]),
                // Claims more participants than there are clients.
                _ => Some(vec![lie(ones(everybody + 1, everybody + 1)), message.clone()]),
            }
        })
    };
    let aggregator =
        start_watched(&instance, Role::Aggregator, &instance.aggregator, "lying-aggregator", watch);
    let sum = |reason: &str| {
        instance.servers.iter().map(|server| counted(server, "aggregate", reason)).sum::<u64>()
    };
    until("aggregates of one to be refused", || (sum("too-few-participants") >= 2).then_some(()));
    until("aggregates of too many to be refused", || (sum("wrong-length") >= 2).then_some(()));
    // A forged round is garbled: no message lands in it, and later rounds are finalized.
    let server = instance.servers[0].process();
    let (_, line) = server.wait_for(0, "a forged round", |line| {
        line.event == "round-finalized" && line.field("round").is_some_and(|it| lock(&forged).contains(it))
    });
    assert_eq!(line.field("participants"), Some("3"), "{}", line.raw);
    let round = line.field("round");
    let landed = |line: &crate::support::Line| {
        line.event == "published" && line.message.contains("landed") && line.field("round") == round
    };
    assert!(!instance.clients[0].process().lines().iter().any(landed));
    instance.wait_rounds(4);
    let alone = instance.servers.iter().flat_map(|server| server.process().lines());
    let alone: Vec<_> = alone.filter(|line| line.field("participants") == Some("1")).collect();
    assert!(alone.is_empty(), "{alone:?}");
    assert!(sealed.load(Ordering::Relaxed) > 0);
    runtime.block_on(async {
        assert_eq!(aggregator.stop().await.code, ExitCode::Stopped);
        assert_eq!(byzantine.stop().await.code, ExitCode::Stopped);
    });
}

/// A fourth server in this process, once it has a vote.
pub(super) fn join_as_member(instance: &Instance, watch: Watch) -> Task {
    let member =
        start_watched(instance, Role::Server, &instance.servers[0].sibling("server-4"), "member", watch);
    until("the fourth server to get a vote", || (instance.servers[0].voters().len() == 4).then_some(()));
    member
}

#[test]
fn a_reader_convicts_a_server_that_signs_two_records() {
    let instance = Instance::start(2, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let byzantine = identity("server-4");
    let watch: Watch = Arc::new(move |_, channel, message| {
        let decoded = (channel == Channel::Protocol).then(|| wire::decode(message).ok()).flatten()?;
        let (Message::Record { signatures, .. } | Message::RecordSigned { signatures }) = decoded else {
            return None;
        };
        let mut other = *signatures.iter().find(|signature| signature.server == byzantine.peer())?;
        other.record.0[0] ^= 1;
        other.signature = other.checkpoint().sign(&byzantine);
        let besides = wire::encode(&Message::RecordSigned { signatures: [other].into() });
        Some(vec![message.clone(), Bytes::from_owner(besides)])
    });
    let member = join_as_member(&instance, watch);
    // The reader starts at a round that the fourth server has signed.
    let from = until("a round of four servers", || {
        let records = instance.servers[0].data("/records");
        let newest = records.as_array()?.last()?;
        (newest["servers"].as_array()?.len() == 4).then(|| newest["round"].to_string())
    });
    let kept = instance.folder().join("evidence");
    let kept = kept.to_str().unwrap();
    let environment =
        variables([("XDG_STATE_HOME", instance.folder().to_str().unwrap()), ("DANGER_ZIPNET_TEST", "true")]);
    let tail = ["tail", "--instance", NAME, "--bootstrap", &member.peer, "--evidence", kept];
    // The reader asks the servers in turn, so it reaches the Byzantine one after a varying number of rounds.
    let mut reader = Process::of("zipnet", &[&tail[..], &["--from", &from]].concat(), &environment);
    reader.wait_text("evidence against ");
    reader.signal(Signal::SIGTERM);
    assert_eq!(reader.code(), 1);
    for file in fs::read_dir(kept).unwrap() {
        let file = file.unwrap().path();
        let verdict = zipnet(&["evidence", "verify", file.to_str().unwrap()]);
        let sentence = format!("server {} has signed two records of ", identity("server-4").peer());
        assert!(verdict.code == 0 && verdict.stdout.starts_with(&sentence), "{}", verdict.stdout);
    }
    drop(runtime.block_on(member.stop()));
}

#[test]
fn a_server_witnesses_only_signed_checkpoints_of_members_at_a_limited_rate() {
    let mut instance = Instance::start(2, |node| {
        node.set("RUST_LOG", "info,zipnet_node::links=debug");
    });
    instance.wait_rounds(3);
    instance.aggregator.stop();
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let server = &instance.servers[0];
    let _connected = [("stranger", Role::Client), ("aggregator-1", Role::Aggregator)].map(|(name, role)| {
        let attacker = Attacker::new(name, role, None);
        let connection = runtime.block_on(attacker.enter(&address(server)));
        let (process, tree) = (7, Tree::default());
        let origin = Origin::Audit { node: attacker.own.peer, process, file: 0 };
        let signature = Checkpoint { origin, tree }.sign(&attacker.identity);
        // Only the first copy is the one that was signed.
        (0..if role == Role::Client { 1 } else { 40 })
            .for_each(|file| say(&connection, &Frame::Checkpoint { process, file, tree, signature }));
        (attacker, connection)
    });
    server.process().wait_text("rejected checkpoint reason=too-often");
    wait_counted(server, "checkpoint", "bad-signature", 15);
    let lines = server.process().lines();
    let witnessed: Vec<_> = lines.iter().filter(|line| line.event == "witnessed").collect();
    assert!(matches!(witnessed[..], [line] if line.raw.contains(instance.aggregator.id())), "{witnessed:?}");
}
