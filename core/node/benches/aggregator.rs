//! Measures the aggregator's cost per client and round. It runs a complete node over in-memory connections, so only the
//! network is left out.
//!
//! Run it with `cargo bench -p zipnet-node --bench aggregator`; numbers after `--` select other client counts. It shows
//! that an envelope costs little more than reading it, and that this cost does not grow with the number of clients.
#![expect(clippy::print_stdout, reason = "prints what it measured")]
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it is the world, and has a clock")]

#[path = "../src/memory.rs"]
mod memory;

use std::collections::BTreeSet;
use std::hint::black_box;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_channel::mpsc;
use futures_util::StreamExt;
use openraft_rt::AsyncRuntime;
use openraft_rt_tokio::TokioRuntime;
use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::{Identity, NodeSecret, PublicKey, Signature};
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{
    Counter, Digest, Epoch, GroupId, LogId, PeerId, RegistryVersion, Role, Round, StoreId,
};
use zipnet_core::types::instance::Instance;
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::{
    Bundle, Envelope, Header, HeaderSignature, LiveHeader, Message, Previous, RosterServer,
};
use zipnet_core::wire::registry::ClientRegistry;
use zipnet_link::config::tuning::Tuning;
use zipnet_link::config::{AggregatorPart, Build, Config, Derivations, Format, Part, ProxySettings, Wanted};
use zipnet_link::connection::admit::{Own, Present};
use zipnet_link::connection::attestation::Attestation;
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::{Address, Channel, Connection, Link, LinkError};
use zipnet_link::control::control;
use zipnet_link::event::Event;
use zipnet_node::event::Observer;
use zipnet_node::node::run;
use zipnet_node::world::{self, World};

use self::memory::Folder;

/// How many rounds are timed. The fastest counts, because other load on the machine can only slow a round down.
const ROUNDS: u64 = 12;

fn main() {
    let words: Vec<String> = std::env::args().collect();
    let named: Vec<usize> = words.iter().filter_map(|word| word.parse().ok()).collect();
    if !words.iter().any(|word| word == "--bench") {
        // `cargo test --benches` only checks that the benchmark runs.
        measure(3, 1);
        return;
    }
    let counts = if named.is_empty() { vec![1000, 4000] } else { named };
    for clients in counts {
        let most = zipnet_link::connection::limits::STRANGERS_MAX as usize;
        assert!(clients <= most, "at most {most} clients can connect before they are registered");

        let took = measure(clients, ROUNDS);
        let each = |time: Duration| time.as_nanos() / clients.max(1) as u128;
        let of = |part: Duration, whole: Duration| part.as_nanos() as f64 / whole.as_nanos().max(1) as f64;
        println!(
            "{clients} clients: per envelope {} ns; blake3 + XOR {} ns, {:.2} x that; XOR {} ns, {:.2} x that",
            each(took.envelopes),
            each(took.hash_and_xor),
            of(took.envelopes, took.hash_and_xor),
            each(took.xor),
            of(took.envelopes, took.xor),
        );
        println!(
            "  to show it the header {} ns, to take it in at the start {} ns",
            each(took.headers),
            each(took.links)
        );
    }
}

/// The measured times, each for all clients together.
struct Took {
    /// Until all clients were linked.
    links: Duration,
    /// From a live header to the last client's copy of it.
    headers: Duration,
    /// From the first envelope to the aggregate.
    envelopes: Duration,
    /// The lower bound if every envelope is hashed and XORed.
    hash_and_xor: Duration,
    /// The lower bound if every envelope is only XORed.
    xor: Duration,
}

fn measure(clients: usize, rounds: u64) -> Took {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
    runtime.block_on(play(clients, rounds))
}

async fn play(clients: usize, rounds: u64) -> Took {
    let instance = Instance::new("local:bench").expect("a name");
    let build = Build::CURRENT;
    let secret = Arc::new(NodeSecret::from_bytes([1; 32]));
    let server = Identity::from_secret(&NodeSecret::from_bytes([2; 32]));
    let aggregator = Identity::from_secret(&secret).peer();
    let config = Config {
        descriptor: None,
        build,
        universe_name: "bench".to_owned(),
        universe: instance.id(),
        secret: Some(secret),
        derivations: Derivations::default(),
        bootstrap: Vec::new(),
        listen: Address("memory:0".to_owned()),
        advertise: None,
        uses_tcp: false,
        proxy: ProxySettings::default(),
        state_dir: None,
        audit_log: None,
        announce_interval: Duration::from_secs(60),
        strangers_max: zipnet_link::connection::limits::STRANGERS_MAX,
        allowed_clients: None,
        allowed_clients_file: None,
        pending_clients: [].into(),
        accepted_clients: [].into(),
        attestation: Attestation::default(),
        wanted: Wanted::default(),
        tuning: Tuning::default(),
        metrics: None,
        log_filter: String::new(),
        format: Format::default(),
        reader_key: None,
        allowed_readers: Default::default(),
        is_test: false,
        part: Part::Aggregator(AggregatorPart {
            history: None,
            fold_deadline: Some(Duration::from_secs(60)),
            pins: BTreeSet::from([server.peer()]),
            relays: BTreeSet::new(),
            relay_of: Vec::new(),
        }),
        instance,
    };
    let hello = |role, peer: PeerId| {
        let own = Own {
            peer,
            role,
            instance: config.instance.id(),
            universe: config.universe,
            wire_version: build.wire_version,
            params: build.params,
            machine_signature: build.signature(),
            committee_secret: None,
            incarnation: [7; 16],
            succession: Digest([7; 32]),
        };
        let store = (role == Role::Server).then_some(StoreId(1));
        Frame::Hello(Box::new(own.hello(&[0; 32], &aggregator, Present { store, ..Present::default() })))
    };
    let world = Memory::new();
    let (said, mut heard) = mpsc::unbounded();
    let to_server = world.connect(server.peer(), hello(Role::Server, server.peer()), Some(said));

    let bundles = registry(clients, &config);
    let (handle, controls) = control();
    let node = TokioRuntime::spawn({
        let (world, config) = (world.clone(), config.clone());
        async move { run(world, Strict, config, controls).await }
    });

    let start = Instant::now();
    let connect = |peer: PeerId| world.connect(peer, hello(Role::Client, peer), None);
    let wires: Vec<_> = bundles.iter().map(|(peer, _)| connect(*peer)).collect();
    until(|| world.linked() == clients as u64 + 1).await;
    let links = start.elapsed();
    let log = LogId([3; 32]);
    let (version, counter) = (bundles.version(), bundles.counter());
    let registry = Message::Registry { log, version, counter, clients: bundles.bundles().to_vec() };
    say(&to_server, &registry);

    let bodies: Vec<Vec<u8>> = (0..clients).map(|number| body(number, &config)).collect();
    let mut acc = vec![0; build.params.vector_bytes()];
    let mut took = Took {
        links,
        headers: Duration::MAX,
        envelopes: Duration::MAX,
        hash_and_xor: Duration::MAX,
        xor: Duration::MAX,
    };
    for round in 1..=rounds {
        let live = live(Round(round), log, &server, aggregator, &bundles, &config);
        let header = live.header.digest();
        let shown = world.shown();
        let start = Instant::now();
        say(&to_server, &Message::Live(live));
        until(|| world.shown() == shown + clients as u64).await;
        took.headers = took.headers.min(start.elapsed());

        let envelopes: Vec<Bytes> = bodies
            .iter()
            .map(|body| {
                let (round, epoch, signature) = (Round(round), Epoch(1), Signature([9; 64]));
                let envelope = Envelope { log, round, header, epoch, body: body.clone(), signature };
                Bytes::from(wire::encode(&Message::Envelope(envelope)).to_vec())
            })
            .collect();
        let start = Instant::now();
        for (wire, envelope) in wires.iter().zip(envelopes) {
            wire.unbounded_send((Channel::Protocol, envelope)).expect("the node is there");
        }
        let aggregate = loop {
            if let Message::Aggregate(aggregate) = heard.next().await.expect("the node is there") {
                break aggregate;
            }
        };
        took.envelopes = took.envelopes.min(start.elapsed());
        assert_eq!(aggregate.participants.count_ones() as usize, clients, "everybody is in");
        say(&to_server, &Message::AggregateApplied { round: Round(round), header });

        let start = Instant::now();
        for body in &bodies {
            black_box(blake3::hash(body));
            xor(&mut acc, body);
        }
        took.hash_and_xor = took.hash_and_xor.min(start.elapsed());
        let start = Instant::now();
        for body in &bodies {
            xor(&mut acc, body);
        }
        took.xor = took.xor.min(start.elapsed());
        black_box(&mut acc);
    }
    handle.stop();
    drop(node.await);
    took
}

fn xor(acc: &mut [u8], body: &[u8]) {
    acc.iter_mut().zip(black_box(body)).for_each(|(byte, more)| *byte ^= more);
}

fn digest(what: u8, number: usize) -> [u8; 32] {
    *blake3::hash(&[&[what], number.to_le_bytes().as_slice()].concat()).as_bytes()
}

/// A registry with dummy signatures. They are not verified, because a node compares the registry with what the
/// committee has signed.
fn registry(clients: usize, config: &Config) -> ClientRegistry {
    let bundle = |number| Bundle {
        peer: PeerId(digest(0, number)),
        role: Role::Client,
        instance: config.instance.id(),
        epoch: Epoch(1),
        round_key: PublicKey(digest(1, number)),
        floors: None,
        boot: None,
        signature: Signature::default(),
    };
    let mut bundles: Vec<Bundle> = (0..clients).map(bundle).collect();
    bundles.sort_by_key(|bundle| bundle.peer);
    ClientRegistry::from_parts(RegistryVersion(1), Counter(1), bundles).expect("they are in order")
}

fn body(number: usize, config: &Config) -> Vec<u8> {
    let mut body = vec![0; config.build.params.vector_bytes()];
    blake3::Hasher::new().update(&digest(2, number)).finalize_xof().fill(&mut body);
    body
}

fn live(
    round: Round,
    log: LogId,
    server: &Identity,
    aggregator: PeerId,
    clients: &ClientRegistry,
    config: &Config,
) -> LiveHeader {
    let peer = server.peer();
    let header = Header {
        log,
        round,
        nonce: [4; 32],
        group: GroupId([5; 32]),
        params: config.build.params,
        previous: Previous { round: Round(round.0 - 1), ..Previous::default() },
        servers: vec![RosterServer { peer, epoch: Epoch(1), round_key: PublicKey([6; 32]), boot: None }],
        clients: clients.set(),
        min_participants: 1,
        aggregator,
        repeat: None,
    };
    let mut signed = HeaderSignature {
        log,
        round,
        header: header.digest(),
        server: peer,
        refused: Bitmap::new(clients.len()),
        signature: Signature::default(),
    };
    signed.signature = server.sign(&signed.signed_digest());
    LiveHeader { header, signatures: vec![signed] }
}

fn say(wire: &ToNode, message: &Message) {
    let bytes = wire::encode(message).to_vec().into();
    wire.unbounded_send((Channel::Protocol, bytes)).expect("the node is there");
}

/// Yields to the node until a condition holds.
async fn until(is: impl Fn() -> bool) {
    while !is() {
        tokio::task::yield_now().await;
    }
}

/// A world whose peers are scripted by the benchmark.
#[derive(Clone, Debug)]
struct Memory(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    connecting: mpsc::UnboundedSender<Wire>,
    accepting: tokio::sync::Mutex<mpsc::UnboundedReceiver<Wire>>,
    disk: Folder,
    started: Instant,
    drawn: AtomicU64,
    linked: AtomicU64,
    shown: Arc<AtomicU64>,
}

impl Memory {
    fn new() -> Self {
        let (connecting, accepting) = mpsc::unbounded();
        let (accepting, started) = (tokio::sync::Mutex::new(accepting), Instant::now());
        let (disk, drawn, linked, shown) = Default::default();
        Self(Arc::new(Inner { connecting, accepting, disk, started, drawn, linked, shown }))
    }

    /// Connects a peer to the node, with its side of the handshake already sent.
    fn connect(&self, peer: PeerId, hello: Frame, said: Option<mpsc::UnboundedSender<Message>>) -> ToNode {
        let (sender, receiver) = mpsc::unbounded();
        for frame in [hello, Frame::Welcome] {
            sender.unbounded_send((Channel::Control, frame.encode().into())).expect("the node is there");
        }
        let arriving = Arc::new(tokio::sync::Mutex::new(receiver));
        let wire = Wire { peer, arriving, said, shown: Arc::clone(&self.0.shown) };
        self.0.connecting.unbounded_send(wire).expect("the node listens");
        sender
    }

    /// How many peers were linked.
    fn linked(&self) -> u64 {
        self.0.linked.load(Ordering::Relaxed)
    }

    /// How many protocol messages were sent to clients.
    fn shown(&self) -> u64 {
        self.0.shown.load(Ordering::Relaxed)
    }
}

impl World for Memory {
    type Runtime = TokioRuntime;
    type Link = Self;
    type Disk = Folder;

    fn link(&self) -> &Self {
        self
    }

    fn disk(&self) -> &Folder {
        &self.0.disk
    }

    fn now(&self) -> Time {
        Time(u64::try_from(self.0.started.elapsed().as_nanos()).expect("it does not take centuries"))
    }

    fn wall_clock(&self) -> u64 {
        0
    }

    fn entropy(&self) -> [u8; 32] {
        digest(
            3,
            usize::try_from(self.0.drawn.fetch_add(1, Ordering::Relaxed)).expect("it is not drawn often"),
        )
    }
}

impl Observer for Memory {
    fn observe(&self, event: Event) {
        if matches!(event, Event::Linked { .. }) {
            self.0.linked.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl Link for Memory {
    type Connection = Wire;

    fn address(&self) -> Address {
        Address("memory:1".to_owned())
    }

    async fn dial(&self, _: &Address) -> Result<Wire, LinkError> {
        Err(LinkError::Unreachable)
    }

    async fn accept(&self) -> Result<Wire, LinkError> {
        self.0.accepting.lock().await.next().await.ok_or(LinkError::Unreachable)
    }
}

type ToNode = mpsc::UnboundedSender<(Channel, Bytes)>;
type Arriving = mpsc::UnboundedReceiver<(Channel, Bytes)>;

/// A connection to a scripted peer.
#[derive(Clone, Debug)]
struct Wire {
    peer: PeerId,
    arriving: Arc<tokio::sync::Mutex<Arriving>>,
    /// Receives the protocol messages for this peer. Messages for clients are only counted.
    said: Option<mpsc::UnboundedSender<Message>>,
    shown: Arc<AtomicU64>,
}

impl Connection for Wire {
    fn peer(&self) -> PeerId {
        self.peer
    }

    fn exporter(&self) -> [u8; 32] {
        [0; 32]
    }

    fn dialled(&self) -> Option<Address> {
        None
    }

    fn send(&self, channel: Channel, message: Bytes) -> Result<(), LinkError> {
        match (&self.said, channel) {
            (Some(said), Channel::Protocol) => {
                let message = wire::decode(&message).map_err(|_| LinkError::TooLarge)?;
                said.unbounded_send(message).map_err(|_| LinkError::Closed(0))
            }
            (None, Channel::Protocol) => {
                self.shown.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    async fn receive(&self) -> Result<(Channel, Bytes), LinkError> {
        self.arriving.lock().await.next().await.ok_or(LinkError::Closed(0))
    }

    fn close(&self, _: u32) {}
}
