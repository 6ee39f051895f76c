//! Sustained floods of invalid and mutated messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use zipnet_core::types::id::{Role, Round};
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_link::connection::frame::{Frame, Refusal};
use zipnet_link::connection::transport::{Address, Channel, Connection, Link};
use zipnet_transport::network::QuicConnection;

use super::byzantine::join_as_member;
use super::impersonation::{genuine_header, usurp};
use super::{
    all_live, assert_unharmed, finalized, hello_about_a_log, invented, memory, rubbish, wait_counted,
};
use crate::support::attacker::{Attacker, address, try_say};
use crate::support::world::Watch;
use crate::support::{COMMITTEE_SECRET, Instance, Node, cpu_turn, until};

/// The shortest duration of a flood and the number of its peers: small, unless `ZIPNET_TROUBLE_SECONDS` and
/// `ZIPNET_TROUBLE_MAKERS` say otherwise.
fn trouble() -> (Duration, usize) {
    let set = |name: &str, usual: usize| {
        std::env::var(name).map_or(usual, |text| text.parse().expect("the variable holds a number"))
    };
    let seconds = u64::try_from(set("ZIPNET_TROUBLE_SECONDS", 10)).expect("it is no age of the world");
    (Duration::from_secs(seconds), set("ZIPNET_TROUBLE_MAKERS", 18))
}

/// Floods a node from an unregistered peer until `stop` is set. Sends may fail, and the node may close any
/// connection.
async fn trouble_maker(number: usize, to: Address, stop: Arc<AtomicBool>) {
    // Each role reaches each node.
    let role = [Role::Client, Role::Client, Role::Server, Role::Aggregator][number / 4 % 4];
    let stranger = Attacker::new(&format!("trouble maker {number}"), role, None);
    let wanted: Bytes = wire::encode(&Message::RecordsWanted { from: Round(1) }).to_vec().into();
    let mut times: u32 = 0;
    while !stop.load(Ordering::Relaxed) {
        times += 1;
        let connection = match number % 3 {
            // Log claims, refusals and unsolicited frames, before the handshake.
            0 => {
                let dialled = timeout(Duration::from_secs(2), stranger.link.dial(&to)).await;
                let Ok(Ok(connection)) = dialled else { continue };
                try_say(&connection, &Frame::PeersWanted { have: vec![] });
                try_say(&connection, &invented(&stranger, 0, Role::Aggregator));
                if times.is_multiple_of(2) {
                    try_say(&connection, &hello_about_a_log(&stranger, &connection));
                } else {
                    try_say(&connection, &Frame::HelloRefused { reason: Refusal::WireVersion });
                }
                connection
            }
            _ => match timeout(Duration::from_secs(2), stranger.try_enter(&to)).await {
                Ok(Some(connection)) => connection,
                Ok(None) | Err(_) => continue,
            },
        };
        for nonce in 0..20 {
            try_say(&connection, &Frame::Ping { nonce });
            try_say(&connection, &Frame::PeersWanted { have: vec![] });
            try_say(&connection, &invented(&stranger, 1, Role::Server));
            for _ in 0..20 {
                connection.send(Channel::Protocol, wanted.clone()).unwrap_or_default();
            }
            let seed = times.wrapping_mul(97).wrapping_add(u32::try_from(number).unwrap_or(0));
            for channel in [Channel::Protocol, Channel::Consensus, Channel::Bulk, Channel::Datagram] {
                connection.send(channel, rubbish(200, seed)).unwrap_or_default();
            }
            let listen = async { while connection.receive().await.is_ok() {} };
            if timeout(Duration::from_millis(20), listen).await.is_ok() || stop.load(Ordering::Relaxed) {
                break;
            }
        }
    }
}

#[test]
fn a_flood_of_unregistered_peers_costs_no_round_and_no_memory() {
    let (lasting, strangers) = trouble();
    let _turn = cpu_turn();
    // Rounds get the default deadline.
    let instance = Instance::start(2, |node| drop(node.variables.remove("ZIPNET_ROUND_DEADLINE")));
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let nodes: Vec<&Node> = instance.servers_and_aggregator().collect();
    let abandoned_at = |server: &Node| server.metric("zipnet_rounds_abandoned_total", "");
    let abandoned = || instance.servers.iter().map(abandoned_at).max().unwrap();
    let aggregator = address(&instance.aggregator);
    let header = genuine_header(&runtime, &aggregator);
    let (rounds, lost) = (finalized(&instance.servers[0]), abandoned());
    let stop = Arc::new(AtomicBool::new(false));
    let usurpers = (0..strangers.div_ceil(8)).map(|number| {
        runtime.spawn(usurp(aggregator.clone(), number, Arc::clone(&header), Arc::clone(&stop)))
    });
    let makers = (0..strangers).map(|number| {
        let to = address(nodes[number % nodes.len()]);
        runtime.spawn(trouble_maker(number, to, Arc::clone(&stop)))
    });
    let makers: Vec<_> = usurpers.chain(makers).collect();
    std::thread::sleep(lasting / 4);
    instance.wait_rounds(1);
    let early: Vec<u64> = nodes.iter().map(|node| memory(node)).collect();
    std::thread::sleep(lasting - lasting / 4);
    // On a slow machine, the flood lasts until it has met as many rounds.
    let least = lasting.as_secs() / 2;
    until("rounds during the flood", || (finalized(&instance.servers[0]) >= rounds + least).then_some(()));
    wait_counted(&instance.aggregator, "message", "not-in-roster", 1);
    let late: Vec<u64> = nodes.iter().map(|node| memory(node)).collect();
    let given_up = abandoned() - lost;
    stop.store(true, Ordering::Relaxed);
    runtime.block_on(async { futures_util::future::join_all(makers).await });
    all_live(nodes.iter().copied().chain(&instance.clients));
    assert_eq!(given_up, 0, "rounds were abandoned");
    for ((node, early), late) in nodes.iter().zip(&early).zip(&late) {
        assert!(*late <= early + 32, "{}: from {early} MiB to {late} MiB", node.name);
    }
    instance.wait_rounds(2);
}

/// A mutation of a message: bits flipped, truncated or extended.
fn mutated(message: &Bytes, seed: u32) -> Bytes {
    let noise = rubbish(16, seed);
    let mut bytes = message.to_vec();
    if bytes.is_empty() {
        return noise;
    }
    let place = |at: usize, len: usize| usize::from(noise[at]) * 256 % len + usize::from(noise[at + 1]) % len;
    match noise[0] % 4 {
        0 => {
            for at in 0..=usize::from(noise[1] % 4) {
                let place = place(at + 2, bytes.len()) % bytes.len();
                bytes[place] ^= 1 << (noise[at + 3] % 8);
            }
        }
        1 => bytes.truncate(place(2, bytes.len())),
        2 => bytes.extend_from_slice(&noise),
        // Unchanged: a replay.
        _ => {}
    }
    bytes.into()
}

#[test]
fn messages_from_a_holder_of_the_secret_stop_no_server() {
    let (lasting, _) = trouble();
    let _turn = cpu_turn();
    let instance = Instance::start(2, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let targets: Vec<Address> = instance.servers.iter().map(address).collect();
    let stop = Arc::new(AtomicBool::new(false));
    let total = Arc::new(AtomicU64::new(0));
    let insiders = (0..2).map(|number| {
        let (targets, stop, total) = (targets.clone(), Arc::clone(&stop), Arc::clone(&total));
        runtime.spawn(async move {
            let insider = Attacker::new(&format!("insider {number}"), Role::Server, Some(COMMITTEE_SECRET));
            let mut connections: Vec<Option<QuicConnection>> = targets.iter().map(|_| None).collect();
            // What the leader and the other servers send to it while it joins as a server.
            let mut heard: Vec<(Channel, Bytes)> = Vec::new();
            let mut seed: u32 = number;
            let mut sent: u64 = 0;
            while !stop.load(Ordering::Relaxed) {
                for (to, connection) in targets.iter().zip(&mut connections) {
                    if connection.is_none() {
                        let entered = timeout(Duration::from_secs(2), insider.try_enter(to)).await;
                        *connection = entered.ok().flatten();
                    }
                    let Some(open) = connection else { continue };
                    let listen = async {
                        while let Ok(message) = open.receive().await {
                            if heard.len() < 400 {
                                heard.push(message);
                            } else {
                                let place = usize::try_from(sent).unwrap_or(0) % heard.len();
                                heard[place] = message;
                            }
                        }
                    };
                    let over = timeout(Duration::from_millis(5), listen).await.is_ok();
                    for _ in 0..40 {
                        seed = seed.wrapping_add(2);
                        let chosen = usize::try_from(seed).unwrap_or(0) % heard.len().max(1);
                        let Some((channel, message)) = heard.get(chosen) else { break };
                        if open.send(*channel, mutated(message, seed)).is_ok() {
                            sent += 1;
                            total.fetch_add(1, Ordering::Relaxed);
                        }
                    }
                    if over {
                        *connection = None;
                    }
                }
            }
        })
    });
    let insiders: Vec<_> = insiders.collect();
    std::thread::sleep(lasting);
    until("1,000 messages are sent, and 100 are refused by name", || {
        let refused: u64 = instance.servers.iter().map(|it| it.metric("zipnet_rejected_total", "")).sum();
        (total.load(Ordering::Relaxed) > 1_000 && refused > 100).then_some(())
    });
    stop.store(true, Ordering::Relaxed);
    for insider in insiders {
        runtime.block_on(insider).unwrap();
    }
    assert_unharmed(&instance);
}

#[test]
fn messages_from_a_member_stop_no_server() {
    let (lasting, _) = trouble();
    let instance = Instance::start(2, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    // After each message, it sends a mutation of it.
    let (wild, sent) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let watch: Watch = {
        let (wild, sent) = (Arc::clone(&wild), Arc::clone(&sent));
        Arc::new(move |_, channel, message| {
            let listened_to = matches!(channel, Channel::Consensus | Channel::Bulk | Channel::Protocol);
            (listened_to && wild.load(Ordering::Relaxed)).then(|| {
                let seed = u32::try_from(sent.fetch_add(1, Ordering::Relaxed)).unwrap_or(0);
                vec![message.clone(), mutated(message, seed)]
            })
        })
    };
    let member = join_as_member(&instance, watch);
    wild.store(true, Ordering::Relaxed);
    std::thread::sleep(lasting);
    until("100 messages are altered", || (sent.load(Ordering::Relaxed) > 100).then_some(()));
    wild.store(false, Ordering::Relaxed);
    assert_unharmed(&instance);
    drop(runtime.block_on(member.stop()));
}
