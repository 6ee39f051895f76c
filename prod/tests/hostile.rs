//! A committee keeps running under attack from unregistered peers, and from Byzantine nodes with real keys.
#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod admission;
mod byzantine;
mod flooding;
mod impersonation;
mod logs;

use std::fs;

use bytes::Bytes;
use zipnet_core::types::id::{LogId, Role};
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::gossip::book::PeerEntry;
use zipnet_link::connection::transport::Address;
use zipnet_transport::network::QuicConnection;

use crate::support::attacker::{Attacker, identity};
use crate::support::{Instance, Node, until};

/// Pseudorandom bytes that depend only on the seed.
fn rubbish(len: usize, seed: u32) -> Bytes {
    let mut state = seed.wrapping_mul(2_654_435_761) | 1;
    let next = move || {
        state ^= state << 13;
        state ^= state >> 17;
        state ^= state << 5;
        state.to_be_bytes()[0]
    };
    std::iter::repeat_with(next).take(len).collect::<Vec<_>>().into()
}

/// How many rejections of this kind and reason a node has counted.
fn counted(node: &Node, kind: &str, reason: &str) -> u64 {
    node.metric("zipnet_rejected_total", &format!("kind=\"{kind}\",reason=\"{reason}\""))
}

fn wait_counted(node: &Node, kind: &str, reason: &str, least: u64) {
    until(&format!("{least} of {kind} {reason} at {}", node.name), || {
        (counted(node, kind, reason) >= least).then_some(())
    });
}

/// Memory of a process in MiB.
fn memory(node: &Node) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", node.process().id())).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("Linux tells");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("it is a number") / 1024
}

/// A hello in which a peer that is not a server claims a log with records.
fn hello_about_a_log(stranger: &Attacker, connection: &QuicConnection) -> Frame {
    let mut hello = stranger.hello(connection);
    hello.log = Some(LogId([0; 32]));
    hello.has_records = true;
    Frame::Hello(Box::new(hello))
}

fn invented(stranger: &Attacker, batch: usize, role: Role) -> Frame {
    let nowhere = Some(Address("127.0.0.1:1".to_owned()));
    let one = |number| {
        let invented = identity(&format!("invented by {} {batch} {number}", stranger.own.peer.short()));
        PeerEntry::sign(&invented, stranger.own.instance, role, nowhere.clone(), 1)
    };
    Frame::Peers { entries: (0..64).map(one).collect() }
}

/// Rounds that a server has finished.
fn finalized(server: &Node) -> u64 {
    server.metric("zipnet_rounds_finalized_total", "")
}

/// Asserts that none of these nodes has exited.
fn all_live<'a>(nodes: impl IntoIterator<Item = &'a Node>) {
    for node in nodes {
        let exiting = node.process().lines().into_iter().find(|line| line.event == "exiting");
        assert!(exiting.is_none(), "{}: {}", node.name, node.process().tail());
    }
}

/// Asserts that no server has given up its log.
fn all_keep_their_log(instance: &Instance) {
    for server in &instance.servers {
        let emptied = server.process().lines().into_iter().find(|line| line.event == "log-yielded");
        assert!(emptied.is_none(), "{}: {}", server.name, server.process().tail());
    }
}

/// Asserts that the servers and the aggregator still run, keep their log, and finalize rounds.
fn assert_unharmed(instance: &Instance) {
    all_live(instance.servers_and_aggregator());
    all_keep_their_log(instance);
    instance.wait_rounds(2);
}
