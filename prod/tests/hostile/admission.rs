//! Handshakes, connection limits and rate limits, against peers that break them.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Role, Round};
use zipnet_core::wire::message::Message;
use zipnet_core::wire::{self, compact};
use zipnet_link::connection::frame::{FRAME_BYTES_MAX, Frame, Refusal};
use zipnet_link::connection::gossip::book::PeerEntry;
use zipnet_link::connection::transport::{Address, Channel, Connection, Link, LinkError};
use zipnet_node::consensus::codec::{self, Request};
use zipnet_transport::network::QuicConnection;

use super::{counted, invented, memory, rubbish, wait_counted};
use crate::support::attacker::{Attacker, address, hear, identity, say, shown_out};
use crate::support::{COMMITTEE_SECRET, Instance, Node, PATIENCE, cpu_turn, long_fold, until, until_fits};

#[test]
fn unregistered_peers_do_not_stop_a_committee() {
    let turn = cpu_turn();
    let instance = Instance::start(3, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let target = &instance.servers[instance.leader()];
    let to = address(target);
    let stranger = Attacker::new("stranger", Role::Client, None);

    // A thousand idle connections from four addresses.
    let before = memory(target);
    let silent: Vec<_> = (0..200_u8)
        .map(|number| {
            let address = Ipv4Addr::new(127, 0, 0, 2 + number % 4);
            let one = Attacker::from(address, &format!("silent-{number}"), Role::Client, None);
            let to = to.clone();
            runtime.spawn(async move {
                let mut connections = Vec::new();
                for _ in 0..5 {
                    connections.push(one.dial_until_greeted(&to).await);
                }
                connections
            })
        })
        .collect();
    instance.wait_rounds(2);
    let silent: Vec<QuicConnection> = runtime
        .block_on(async { futures_util::future::join_all(silent).await })
        .into_iter()
        .flat_map(Result::unwrap)
        .collect();
    assert_eq!(silent.len(), 1_000);
    let (during, allowed) = (memory(target), 400);
    assert!(during < before + allowed, "from {before} MiB to {during} MiB");
    wait_counted(target, "hello", "overdue", 1_000);
    runtime.block_on(async {
        for connection in &silent {
            shown_out(connection).await;
        }
    });
    drop(silent);
    drop(turn);
    instance.wait_rounds(2);

    // Random bytes in place of a hello, and truncated hellos.
    let malformed = counted(target, "hello", "malformed");
    let refused: Vec<_> = runtime.block_on(async {
        let mut refused = Vec::new();
        for seed in 0..20 {
            let one = Attacker::new(&format!("rubbish-{seed}"), Role::Client, None);
            let connection = one.dial(&to).await;
            connection.send(Channel::Control, rubbish(64 * seed as usize + 1, seed)).unwrap();
            refused.push(connection);
        }
        let hello = Frame::Hello(Box::new(stranger.hello(&refused[0]))).encode();
        for len in [0, 1, 2, hello.len() / 2, hello.len() - 1] {
            let connection = stranger.dial(&to).await;
            connection.send(Channel::Control, Bytes::copy_from_slice(&hello[..len])).unwrap();
            refused.push(connection);
        }
        refused
    });
    wait_counted(target, "hello", "malformed", malformed + 25);
    runtime.block_on(async {
        for connection in &refused {
            shown_out(connection).await;
        }
    });

    // Data before a hello is ignored on every channel; an oversized message closes the connection.
    runtime.block_on(async {
        for (seed, channel) in
            [Channel::Consensus, Channel::Bulk, Channel::Protocol, Channel::Datagram].into_iter().enumerate()
        {
            let connection = stranger.dial(&to).await;
            for len in [0, 1, 100, 1_000] {
                connection.send(channel, rubbish(len, u32::try_from(seed).unwrap())).unwrap();
            }
            if channel != Channel::Datagram {
                send_oversized(&connection, channel, 1 << 20).await;
            }
        }
        send_oversized(&stranger.dial(&to).await, Channel::Control, FRAME_BYTES_MAX + 1).await;
    });
    wait_counted(target, "link", "too-long", 4);

    // An admitted client sends random bytes.
    let connection = runtime.block_on(async {
        let connection = stranger.enter(&to).await;
        for seed in 0..10 {
            connection.send(Channel::Protocol, rubbish(10 + 100 * seed as usize, seed)).unwrap();
            connection.send(Channel::Consensus, rubbish(100, seed)).unwrap();
            connection.send(Channel::Bulk, rubbish(100, seed)).unwrap();
            connection.send(Channel::Datagram, rubbish(100, seed)).unwrap();
        }
        // The node skips a frame of a later release, so it still reads the next one.
        connection.send(Channel::Control, Bytes::from_static(&[1, 200, 7])).unwrap();
        // A client may not send address book entries.
        let entry =
            PeerEntry::sign(&stranger.identity, stranger.own.instance, Role::Server, Some(to.clone()), 1);
        say(&connection, &Frame::Peers { entries: vec![entry] });
        // Datagrams may be lost, and are dropped first.
        while counted(target, "gossip", "wrong-role") == 0 {
            sleep(Duration::from_millis(50)).await;
            connection.send(Channel::Datagram, rubbish(100, 1)).unwrap();
        }
        connection
    });
    // Channels are independent: what ends the connection may overtake the rest.
    wait_counted(target, "message", "malformed", 10);
    wait_counted(target, "consensus", "wrong-role", 20);
    wait_counted(target, "peer-entry", "wrong-role", 1);
    connection.send(Channel::Control, rubbish(100, 4)).unwrap();
    runtime.block_on(shown_out(&connection));
    wait_counted(target, "hello", "malformed", malformed + 26);
    instance.wait_rounds(2);
    impersonate_servers(&instance, &runtime, target);
}

/// The node closes the connection once it has read the length, which can be before `send` returns.
async fn send_oversized(connection: &QuicConnection, channel: Channel, len: usize) {
    let sent = connection.send(channel, rubbish(len, 1));
    assert!(matches!(sent, Ok(()) | Err(LinkError::Closed(_))), "{sent:?}");
    shown_out(connection).await;
}

#[test]
fn strangers_take_no_room_of_those_who_belong_here() {
    let mut instance = Instance::new(3, |node| {
        long_fold(node);
        if node.role != "client" {
            node.set("ZIPNET_STRANGERS_MAX", "8");
        }
        if node.name == "client-3" {
            node.set("ZIPNET_MESSAGE", "late, and heard");
        }
    });
    let mut late = instance.clients.pop().unwrap();
    instance.start_all();
    late.set("ZIPNET_BOOTSTRAP", instance.servers[0].peer.clone());
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();

    // Clients that never register exhaust the limit for unregistered peers at the bootstrap server and the aggregator.
    let targets = [address(&instance.servers[0]), address(&instance.aggregator)];
    let number = AtomicU64::new(0);
    let stranger = |host: u8| {
        let name = format!("stranger-{}", number.fetch_add(1, Ordering::Relaxed));
        Attacker::from(Ipv4Addr::new(127, 0, 0, host), &name, Role::Client, None)
    };
    let refused = |stranger: &Attacker, to: &Address| runtime.block_on(stranger.refusal(to));
    let mut here = Vec::new();
    for to in &targets {
        for host in [11, 11, 12, 12, 13, 13, 14, 14] {
            let one = stranger(host);
            // Clients that have just registered still count as unregistered for a moment.
            let connection = until("a place", || runtime.block_on(one.try_enter(to)));
            here.push((one, connection));
            if here.len() % targets.len() == 0 && host == 11 {
                assert_eq!(refused(&stranger(11), to), Refusal::Full, "from the same address");
            }
        }
        assert_eq!(refused(&stranger(15), to), Refusal::Full);
    }
    for node in [&instance.servers[0], &instance.aggregator] {
        wait_counted(node, "link", "address-full", 1);
        wait_counted(node, "link", "strangers-full", 1);
    }

    // Registered nodes can still reconnect; rounds need both clients and all servers.
    for killed in 0..2 {
        let node = if killed == 0 { &mut instance.servers[1] } else { &mut instance.clients[0] };
        node.process_mut().kill();
        node.start();
        instance.wait_rounds(2);
    }
    // A new client waits until there is room, and is told why.
    late.start();
    late.process().wait_for(0, "why it is not let in", |line| {
        line.event == "refused-by-peer" && line.message.contains("reason=full;")
    });
    drop(here);
    late.assert_own_message_lands();

    // Connections are also limited per peer.
    let one = stranger(16);
    // All at once, because a connection without a hello lasts only five seconds.
    let many = runtime.block_on(futures_util::future::join_all((0..12).map(|_| one.dial(&targets[0]))));
    wait_counted(&instance.servers[0], "link", "peer-full", 4);
    drop(many);
}

/// Peers that claim to be servers: with a wrong committee secret, with a replayed hello, and with the right secret.
fn impersonate_servers(instance: &Instance, runtime: &Runtime, target: &Node) {
    let to = address(target);
    let refused = counted(target, "hello", "group-proof");
    let insider = Attacker::new("insider", Role::Server, Some(COMMITTEE_SECRET));
    // The peers stay alive until the server has checked their hellos.
    let attack = runtime.block_on(async {
        let guesser = Attacker::new("guesser", Role::Server, Some("a guess at the committee secret"));
        let guessed = guesser.greet(&to).await;
        // A hello that was valid on another connection, replayed by its author and by another peer.
        let first = insider.dial(&to).await;
        let hello = Frame::Hello(Box::new(insider.hello(&first)));
        let second = insider.dial(&to).await;
        say(&second, &hello);
        let thief = Attacker::new("thief", Role::Server, None);
        let third = thief.dial(&to).await;
        say(&third, &hello);
        ([guessed, first, second, third], guesser, thief)
    });
    wait_counted(target, "hello", "group-proof", refused + 3);
    drop(attack);
    instance.wait_rounds(2);

    // A Byzantine server with the committee secret. The leader may have changed by now.
    let target = &instance.servers[instance.leader()];
    let to = address(target);
    let others: Vec<_> = instance.servers.iter().filter(|server| server.name != target.name).collect();
    let attack = runtime.block_on(async {
        let connection = insider.enter(&to).await;
        for seed in 0..10 {
            connection.send(Channel::Consensus, rubbish(50 + 100 * seed as usize, seed)).unwrap();
            connection.send(Channel::Bulk, rubbish(50 + 100 * seed as usize, seed)).unwrap();
        }
        // It replays the leader's append request to the other servers as its own.
        let led = async {
            loop {
                let (channel, message) = connection.receive().await.expect("the leader keeps it");
                if channel == Channel::Consensus
                    && let Ok(codec::Frame::Request(_, Request::Append { .. })) =
                        codec::decode_frame(&message)
                {
                    return message;
                }
            }
        };
        let led = timeout(PATIENCE, led).await.expect("the leader sends the log to a server that joins");
        let mut connections = vec![connection];
        for other in &others {
            let connection = insider.enter(&address(other)).await;
            connection.send(Channel::Consensus, led.clone()).unwrap();
            connection.send(Channel::Consensus, led.slice(..led.len() / 2)).unwrap();
            connections.push(connection);
        }
        connections
    });
    wait_counted(target, "consensus", "malformed", 20);
    for other in others {
        wait_counted(other, "consensus", "impersonation", 1);
        wait_counted(other, "consensus", "malformed", 1);
    }
    drop(attack);
    instance.wait_rounds(2);
}

/// Every frame that a node sends on the control channel within this time.
async fn overhear(connection: &QuicConnection, within: Duration) -> Vec<Frame> {
    let mut heard = Vec::new();
    let listen = async {
        while let Ok((channel, message)) = connection.receive().await {
            if channel == Channel::Control {
                heard.push(Frame::decode(&message).expect("a node says frames"));
            }
        }
    };
    // It ends when the node closes the connection, or when the time is over.
    drop(timeout(within, listen).await);
    heard
}

async fn next_frame(connection: &QuicConnection) -> Frame {
    loop {
        if let (Channel::Control, message) = hear(connection).await.expect("the connection stays open") {
            return Frame::decode(&message).expect("a node sends frames");
        }
    }
}

/// The sorted peer ids in a node's answer to a request for its address book.
async fn announced_peers(asker: &Attacker, node: &Node) -> Vec<String> {
    let connection = asker.enter(&address(node)).await;
    say(&connection, &Frame::PeersWanted { have: vec![] });
    loop {
        if let Frame::Peers { entries } = next_frame(&connection).await {
            let mut peers: Vec<String> = entries.iter().map(|entry| entry.peer.to_string()).collect();
            peers.sort();
            return peers;
        }
    }
}

#[test]
fn nothing_is_read_before_acceptance_and_the_book_keeps_the_committee() {
    let instance = Instance::start(2, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let (server, aggregator) = (&instance.servers[0], &instance.aggregator);
    let mut genuine: Vec<String> =
        instance.servers_and_aggregator().map(|node| node.id().to_owned()).collect();
    genuine.sort();

    let curious = Attacker::new("curious", Role::Client, None);
    let heard = runtime.block_on(async {
        let connection = curious.dial(&address(server)).await;
        say(&connection, &Frame::PeersWanted { have: vec![] });
        say(&connection, &Frame::Ping { nonce: 1 });
        say(&connection, &Frame::Pong { nonce: 1 });
        say(&connection, &Frame::Welcome);
        say(&connection, &invented(&curious, 0, Role::Aggregator));
        // The node closes it when the hello is overdue.
        overhear(&connection, PATIENCE).await
    });
    assert!(matches!(heard[..], [Frame::Hello(_)]), "it answers nothing: {heard:?}");
    for kind in ["peers-wanted", "ping", "pong", "welcome", "peers"] {
        wait_counted(server, kind, "out-of-turn", 1);
    }

    // Admitted peers announce many invented servers and aggregators.
    let peers = runtime.block_on(async {
        let mut peers = Vec::new();
        for number in 0..12 {
            let role = [Role::Client, Role::Aggregator][number % 2];
            let stranger = Attacker::new(&format!("teller {number}"), role, None);
            let to_server = stranger.enter(&address(server)).await;
            let pretender = Attacker::new(&format!("pretender {number}"), Role::Server, None);
            let to_aggregator = pretender.enter(&address(aggregator)).await;
            for batch in 0..5 {
                say(&to_server, &invented(&stranger, batch, [Role::Aggregator, Role::Server][batch % 2]));
                say(&to_aggregator, &invented(&pretender, batch, Role::Server));
            }
            peers.push((stranger, to_server, pretender, to_aggregator));
        }
        peers
    });
    wait_counted(server, "peer-entry", "wrong-role", 6);
    wait_counted(server, "peer-entry", "stranger", 6 * 5 * 64);
    wait_counted(aggregator, "peer-entry", "too-often", 12 * 200);
    for node in [server, aggregator] {
        // An entry is missing for a while if the announcement that renews it is late.
        let mut askers = 0;
        let ask = || {
            askers += 1;
            let asker = Attacker::new(&format!("asker {askers} of {}", node.name), Role::Client, None);
            let told = runtime.block_on(announced_peers(&asker, node));
            assert!(
                told.iter().all(|peer| genuine.contains(peer)),
                "{} tells of others: {told:?}",
                node.name
            );
            told
        };
        until_fits("the whole committee in the book", ask, |told| *told == genuine);
    }

    // Answers to a flood of requests are rate-limited.
    let connection = runtime.block_on(curious.enter(&address(server)));
    let begun = Instant::now();
    for nonce in 0..500 {
        say(&connection, &Frame::Ping { nonce });
        say(&connection, &Frame::PeersWanted { have: vec![] });
    }
    wait_counted(server, "ping", "too-often", 400);
    wait_counted(server, "peers-wanted", "too-often", 400);
    let is_pong: fn(&Frame) -> bool = |frame| matches!(frame, Frame::Pong { .. });
    let is_answer: fn(&Frame) -> bool =
        |frame| matches!(frame, Frame::Peers { entries } if entries.len() > 1);
    let heard = runtime.block_on(async {
        let mut heard: Vec<Frame> = Vec::new();
        while !(heard.iter().any(is_pong) && heard.iter().any(is_answer)) {
            heard.push(next_frame(&connection).await);
        }
        heard.extend(overhear(&connection, Duration::from_secs(1)).await);
        heard
    });
    let [pongs, answers] = [is_pong, is_answer].map(|fits| heard.iter().filter(|frame| fits(frame)).count());
    // Beyond a burst, four pings and one request are answered each second.
    let seconds = usize::try_from(begun.elapsed().as_secs()).unwrap();
    assert!(
        pongs <= 38 + 4 * seconds && answers <= 7 + seconds,
        "{pongs} pongs, {answers} answers in {seconds} s"
    );
    drop(connection);
    drop(peers);
    instance.wait_rounds(2);
}

/// Earlier releases do not ask, and could not read them.
#[test]
fn only_a_peer_that_asks_gets_compact_records() {
    let instance = Instance::start(2, |_| {});
    instance.wait_rounds(1);
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    runtime.block_on(async {
        let mut received = Vec::new();
        for (name, asks) in [("earlier", false), ("current", true)] {
            let reader = Attacker::new(name, Role::Client, None);
            let connection = reader.enter(&address(&instance.aggregator)).await;
            if asks {
                say(&connection, &Frame::CompactRecordsWanted);
            }
            // The pong shows that the frames before the ping were read.
            say(&connection, &Frame::Ping { nonce: 1 });
            let pong = Frame::Pong { nonce: 1 }.encode();
            while hear(&connection).await.unwrap().1 != pong {}
            let wanted = wire::encode(&Message::RecordsWanted { from: Round(1) });
            connection.send(Channel::Protocol, Bytes::from_owner(wanted)).unwrap();
            let record = loop {
                let (channel, message) = hear(&connection).await.unwrap();
                // A record that was pushed before the request may still be on its way.
                let is_awaited = compact::is_compact(&message) || (!asks && compact::is_record(&message));
                if channel == Channel::Protocol && is_awaited {
                    break message;
                }
            };
            received.push(record);
        }
        assert!(compact::is_record(&received[0]) && received[1].len() < received[0].len() / 2);
        let expanded = compact::expand(&RoundParams::DEFAULT, &received[1]).unwrap();
        assert!(matches!(wire::decode(&expanded), Ok(Message::Record { .. })));
    });
}

/// Each channel is a stream of its own, and none waits for another.
#[test]
fn a_message_that_overtakes_its_welcome_is_heard() {
    let instance = Instance::start(2, |_| {});
    instance.wait_rounds(1);
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let client = Attacker::new("hasty", Role::Client, None);
    runtime.block_on(async {
        let connection = client.greet(&address(&instance.aggregator)).await;
        while !matches!(hear(&connection).await, Ok((Channel::Control, frame)) if Frame::decode(&frame) == Ok(Frame::Welcome)) {}
        let wanted = wire::encode(&Message::RecordsWanted { from: Round(1) });
        connection.send(Channel::Protocol, Bytes::from_owner(wanted)).unwrap();
        loop {
            let (channel, message) = hear(&connection).await.expect("the connection is used");
            if channel == Channel::Protocol && matches!(wire::decode(&message), Ok(Message::Record { .. })) {
                break;
            }
        }
        // The late welcome is redundant and harmless.
        say(&connection, &Frame::Welcome);
    });
    instance.wait_rounds(1);
    assert_eq!(counted(&instance.aggregator, "welcome", "out-of-turn"), 0);
}

#[test]
fn requests_without_end_are_answered_with_a_pace() {
    const ASKERS: usize = 4;
    let _turn = cpu_turn();
    let instance = Instance::start(2, |_| {});
    instance.wait_rounds(8);
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let to = address(&instance.servers[instance.leader()]);
    let begun = Instant::now();
    let asking = Duration::from_secs(6);
    let tasks: Vec<_> = (0..ASKERS)
        .map(|number| {
            let to = to.clone();
            let stranger = Attacker::new(&format!("asker {number}"), Role::Client, None);
            runtime.spawn(async move {
                let connection = stranger.enter(&to).await;
                let wanted = wire::encode(&Message::RecordsWanted { from: Round(1) });
                let wanted: Bytes = wanted.to_vec().into();
                let (mut asked, mut records) = (0, 0);
                while begun.elapsed() < asking || asked <= 1_000 || records == 0 {
                    assert!(begun.elapsed() < PATIENCE, "{records} records for {asked} requests");
                    for _ in 0..50 {
                        asked += usize::from(connection.send(Channel::Protocol, wanted.clone()).is_ok());
                    }
                    while let Ok(heard) = timeout(Duration::from_millis(5), connection.receive()).await {
                        let (channel, message) = heard.expect("it is not shown out for asking");
                        let is_record = channel == Channel::Protocol
                            && matches!(wire::decode(&message), Ok(Message::Record { .. }));
                        records += usize::from(is_record);
                    }
                }
                (asked, records, begun.elapsed())
            })
        })
        .collect();
    instance.wait_rounds(4);
    for task in tasks {
        let (asked, records, took) = runtime.block_on(task).unwrap();
        // At most the eight newest records a second.
        let most = 8 * (usize::try_from(took.as_secs()).unwrap() + 2);
        assert!(records <= most, "{records} records for {asked} requests in {took:?}");
    }
}

#[test]
fn a_refusal_from_a_server_learned_by_gossip_stops_no_joining_server() {
    let mut instance = Instance::new(0, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    // The bootstrap peers are a server that is down, and a peer that announces another server.
    instance.servers[0].start();
    let named = instance.servers[0].peer.clone();
    instance.servers[0].process_mut().kill();
    let teller = Attacker::new("teller", Role::Aggregator, None);
    let joiner = &mut instance.servers[1];
    let bootstrap = format!("{named},{}@{}", teller.own.peer, teller.link.address());
    joiner.set("ZIPNET_BOOTSTRAP", bootstrap);
    joiner.start();
    let to = address(joiner);

    let refuser = Attacker::new("refuser", Role::Server, Some(COMMITTEE_SECRET));
    let entry = PeerEntry::sign(
        &refuser.identity,
        refuser.own.instance,
        Role::Server,
        Some(refuser.link.address()),
        1,
    );
    let refusing = runtime.spawn(async move {
        let mut kept = Vec::new();
        for reason in [Refusal::WireVersion, Refusal::GroupProof, Refusal::Retired].into_iter().cycle() {
            let connection = refuser.link.accept().await.unwrap();
            say(&connection, &Frame::HelloRefused { reason });
            kept.push(connection);
        }
    });
    let _told = runtime.block_on(async {
        let connection = teller.enter(&to).await;
        say(&connection, &Frame::Peers { entries: vec![entry] });
        connection
    });
    joiner.process().wait_event("refused-by-peer");
    assert_eq!(joiner.process_mut().ended_within(Duration::from_secs(8)), None);
    refusing.abort();
    // The bootstrap server comes back and is trusted.
    instance.servers[0].start();
    until("the joiner to get a vote", || (instance.servers[1].voters().len() >= 2).then_some(()));
}

#[test]
fn an_unlisted_server_is_refused_but_an_unlisted_voter_stays_linked() {
    let list = |names: &[&str]| {
        names.iter().map(|name| identity(name).peer().to_string()).collect::<Vec<_>>().join(",")
    };
    let mut instance = Instance::start(2, |node| {
        if node.role == "server" {
            node.set("ZIPNET_ALLOWED_SERVERS", list(&["server-1", "server-2", "server-3"]));
        }
    });
    let mut fourth = instance.servers[0].sibling("server-4");
    fourth.variables.remove("ZIPNET_ALLOWED_SERVERS");
    fourth.start();
    let refused = fourth.process().wait_event("refused-by-peer");
    assert_eq!(refused.field("reason"), Some("not-listed;"), "{}", refused.raw);
    let note = format!("{} refuses this node", &instance.servers[0].id()[..10]);
    until("its status to say so", || {
        let notes = fourth.data("/status")["notes"].to_string();
        (notes.contains(&note) && notes.contains("ZIPNET_ALLOWED_SERVERS")).then_some(())
    });
    instance.wait_rounds(3);
    assert_eq!(fourth.process_mut().ended_within(Duration::from_secs(1)), None, "it waits to be listed");
    let status = instance.servers[0].data("/status");
    let known = status["servers"].as_array().expect("servers are listed");
    assert!(known.iter().all(|server| server["peer"] != fourth.id()), "{status}");
    assert_eq!(known.iter().filter(|server| server["vote"] == "voter").count(), 3, "{status}");

    // One operator forgets a server that has a vote.
    let forgetful = &mut instance.servers[1];
    forgetful.stop();
    forgetful.set("ZIPNET_ALLOWED_SERVERS", list(&["server-1", "server-2"]));
    forgetful.start();
    forgetful.process().wait_text("has a vote but is not in ZIPNET_ALLOWED_SERVERS");
    wait_counted(forgetful, "voter", "not-listed", 2);
    let label = format!("peer_id=\"{}\"", identity("server-3").peer());
    assert!(forgetful.metric("zipnet_voter_unlisted_total", &label) >= 2);
    instance.wait_rounds(2);
    let notes = || instance.servers[1].data("/status")["notes"].to_string();
    until_fits("a note about the voter", notes, |notes| notes.contains("is not in ZIPNET_ALLOWED_SERVERS"));
}

#[test]
fn a_servers_secret_admits_nobody_in_another_role() {
    let mut instance = Instance::start(3, |_| {});
    instance.wait_rounds(1);
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let mut third = instance.servers.remove(2);
    third.stop();
    // A peer with that server's node secret, but no committee secret or attestation, connects while it is down.
    for role in [Role::Aggregator, Role::Client] {
        let thief = Attacker::new(&third.name, role, None);
        for node in instance.servers_and_aggregator() {
            if role == Role::Aggregator && node.role == "aggregator" {
                continue;
            }
            assert_eq!(runtime.block_on(thief.refusal(&address(node))), Refusal::Role, "{}", node.name);
        }
    }
    third.start();
    instance.wait_rounds(2);
    assert_eq!(third.process_mut().ended_within(Duration::from_secs(1)), None, "it has its place");
}
