//! Unregistered peers that claim to be servers or the aggregator.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use zipnet_core::crypto::key::{PublicKey, Signature};
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Epoch, LogId, RegistryVersion, Role, Round};
use zipnet_core::wire;
use zipnet_core::wire::message::{Header, HeaderSignature, LiveHeader, Message, RosterServer};
use zipnet_facts::ExitCode;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::{Address, Channel, Connection, Link};

use super::{finalized, wait_counted};
use crate::support::attacker::{Attacker, address, hear, say};
use crate::support::disk::{Syncs, TestDisk};
use crate::support::world::{Task, Watch};
use crate::support::{Instance, until, until_fits};

/// Connects to the aggregator as a server until `stop` is set. Each time it claims that the committee has another log,
/// and that a round far ahead is live.
pub(super) async fn usurp(to: Address, number: usize, genuine: Arc<Header>, stop: Arc<AtomicBool>) {
    let stranger = Attacker::new(&format!("usurper {number}"), Role::Server, None);
    let peer = stranger.own.peer;
    let mut header = Header::clone(&genuine);
    header.round = Round(header.round.0 + 1_000_000_000);
    header.servers = vec![RosterServer { peer, epoch: Epoch(1), round_key: PublicKey([9; 32]), boot: None }];
    let mut signature = HeaderSignature {
        log: header.log,
        round: header.round,
        header: header.digest(),
        server: peer,
        refused: Bitmap::new(header.clients.count),
        signature: Signature::default(),
    };
    signature.signature = stranger.identity.sign(&signature.signed_digest());
    let live = LiveHeader { header, signatures: vec![signature] };
    let (version, counter) = (RegistryVersion(1), Counter(1));
    let registry = Message::Registry { log: LogId([9; 32]), version, counter, clients: vec![] };
    let lies = [wire::encode(&registry), wire::encode(&Message::Live(live))];
    while !stop.load(Ordering::Relaxed) {
        // The aggregator may be away, or on its way out.
        let entered = timeout(Duration::from_secs(2), stranger.try_enter(&to)).await;
        let Ok(Some(connection)) = entered else {
            sleep(Duration::from_millis(20)).await;
            continue;
        };
        for _ in 0..20 {
            for lie in &lies {
                // The aggregator may have closed it.
                connection.send(Channel::Protocol, lie.to_vec().into()).unwrap_or_default();
            }
            sleep(Duration::from_millis(50)).await;
            let open =
                timeout(Duration::from_millis(1), async { while connection.receive().await.is_ok() {} });
            if open.await.is_ok() {
                break;
            }
        }
    }
}

/// A genuine header, which the aggregator sends to any peer that connects as a client.
pub(super) fn genuine_header(runtime: &Runtime, aggregator: &Address) -> Arc<Header> {
    runtime.block_on(async {
        let eavesdropper = Attacker::new("eavesdropper", Role::Client, None).enter(aggregator).await;
        loop {
            if let (Channel::Protocol, message) = hear(&eavesdropper).await.unwrap()
                && let Ok(Message::LiveFor { live, .. }) = wire::decode(&message)
            {
                return Arc::new(live.header.clone());
            }
        }
    })
}

#[test]
fn server_impostors_do_not_redirect_the_aggregator() {
    let mut instance = Instance::start(2, |node| {
        if node.role == "client" {
            node.set("ZIPNET_MIN_SERVERS", "2");
        }
    });
    instance.wait_rounds(2);
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let to = address(&instance.aggregator);
    let header = genuine_header(&runtime, &to);
    let stop = Arc::new(AtomicBool::new(false));
    let attack: Vec<_> = (0..5)
        .map(|number| runtime.spawn(usurp(to.clone(), number, Arc::clone(&header), Arc::clone(&stop))))
        .collect();
    wait_counted(&instance.aggregator, "message", "not-in-roster", 50);
    instance.wait_rounds(5);

    // The aggregator restarts during the attack, while its only bootstrap server is down: it has stored the others.
    instance.aggregator.stop();
    instance.servers[0].stop();
    instance.aggregator.start();
    assert_eq!(address(&instance.aggregator), to, "it has the same port");
    wait_counted(&instance.aggregator, "message", "not-in-roster", 50);
    instance.servers[1].wait_rounds(3);
    instance.servers[0].start();
    instance.wait_rounds(2);

    stop.store(true, Ordering::Relaxed);
    for task in attack {
        runtime.block_on(task).unwrap();
    }
    let before = finalized(&instance.servers[1]);
    instance.wait_rounds(2);
    until_fits("a higher count of rounds", || finalized(&instance.servers[1]), |count| *count > before);
}

/// Accepts clients as a false aggregator, and counts their welcomes and envelopes.
async fn receive_clients(stranger: Arc<Attacker>, greeted: Arc<AtomicU64>, envelopes: Arc<AtomicU64>) {
    while let Ok(connection) = stranger.link.accept().await {
        let (stranger, greeted, envelopes) =
            (Arc::clone(&stranger), Arc::clone(&greeted), Arc::clone(&envelopes));
        tokio::spawn(async move {
            say(&connection, &Frame::Hello(Box::new(stranger.hello(&connection))));
            while let Ok((channel, message)) = connection.receive().await {
                match channel {
                    Channel::Control => match Frame::decode(&message) {
                        Ok(Frame::Hello(hello)) if hello.role == Role::Client => {
                            say(&connection, &Frame::Welcome);
                        }
                        Ok(Frame::Welcome) => drop(greeted.fetch_add(1, Ordering::Relaxed)),
                        _ => {}
                    },
                    Channel::Protocol => {
                        if matches!(wire::decode(&message), Ok(Message::Envelope(_))) {
                            envelopes.fetch_add(1, Ordering::Relaxed);
                        }
                    }
                    _ => {}
                }
            }
        });
    }
}

#[test]
fn an_aggregator_impostor_gets_no_envelope() {
    let instance = Instance::start(2, |_| {});
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    let stranger = Arc::new(Attacker::new("false aggregator", Role::Aggregator, None));
    let (greeted, envelopes) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let receiving = receive_clients(Arc::clone(&stranger), Arc::clone(&greeted), Arc::clone(&envelopes));
    drop(runtime.spawn(receiving));
    // A third client is pointed to both, and cannot tell them apart until a header names one.
    let third = Instance::new(3, |_| {}).clients.remove(2);
    let mut variables = third.variables;
    let both = format!("{},{}@{}", instance.aggregator.peer, stranger.own.peer, stranger.link.address());
    variables.insert("ZIPNET_BOOTSTRAP".to_owned(), both);
    let disk = TestDisk::new(&instance.folder().join("third"), Syncs::Prompt);
    let sealed = Arc::new(AtomicU64::new(0));
    let watch: Watch = {
        let sealed = Arc::clone(&sealed);
        Arc::new(move |_, channel, message| {
            if channel == Channel::Protocol && matches!(wire::decode(message), Ok(Message::Envelope(_))) {
                sealed.fetch_add(1, Ordering::Relaxed);
            }
            None
        })
    };
    let client = Task::start(Role::Client, &variables, disk, watch, Arc::new(|_| {}));
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    until("the client to link with both", || (count(&greeted) >= 1 && count(&sealed) >= 5).then_some(()));
    instance.wait_rounds(2);
    assert_eq!(count(&envelopes), 0, "envelopes go to the aggregator that the header names");
    // Nodes must not reveal a client's address.
    // A bare port could match any number. The second form is that of an IPv4-mapped address.
    let (_, port) = client.peer.rsplit_once(':').unwrap();
    let forms = [format!("127.0.0.1:{port}"), format!("]:{port}")];
    for node in instance.servers_and_aggregator() {
        let pages = ["/status", "/metrics", "/readyz?verbose"].map(|path| node.page(path).unwrap().1);
        let lines = node.process().lines().into_iter().map(|line| line.raw);
        for text in lines.chain(pages) {
            assert!(
                !forms.iter().any(|form| text.contains(form)),
                "{} tells a client's address: {text}",
                node.name
            );
        }
    }
    runtime.block_on(async { assert_eq!(client.stop().await.code, ExitCode::Stopped) });
}
