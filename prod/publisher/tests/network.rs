//! A whole instance in one process: three servers and an aggregator on loopback, with publishers and readers.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;
use zipnet::{
    Broadcast, Config, ConnectError, Doubt, ExitCode, Outcome, Publisher, Reader, Refusal, Round, SendError,
    Verdict,
};
use zipnet_core::layout::coded::Code;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Role, UniqueId};
use zipnet_link::config::{Build, Config as NodeConfig};
use zipnet_link::connection::transport::Link;
use zipnet_link::control::{Exit, Handle};
use zipnet_transport::attestation::Trust;
use zipnet_transport::network::FAREWELL;
use zipnet_world::ground::Ground;
use zipnet_world::world::{RealWorld, run};

mod archive;

const INSTANCE: &str = "test.publisher";
const COMMITTEE_SECRET: &str = "5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e5e";
/// Longer than anything here takes on a busy machine.
const PATIENCE: Duration = Duration::from_secs(180);
/// The timeout of a client that is meant to time out after it has met a node. It leaves room for a handshake to fail once.
const IN_VAIN: Duration = Duration::from_secs(15);

struct Node {
    peer: String,
    handle: Handle,
    task: JoinHandle<Exit>,
}

struct Network {
    scratch: tempfile::TempDir,
    nodes: Vec<Node>,
}

impl Network {
    async fn start(build: Build) -> Self {
        let mut network = Self { scratch: tempfile::tempdir().unwrap(), nodes: Vec::new() };
        for number in 1..=3 {
            network.node(Role::Server, &format!("server-{number}"), build);
        }
        network.node(Role::Aggregator, "aggregator", build);
        network
    }

    fn node(&mut self, role: Role, name: &str, build: Build) {
        let folder = self.scratch.path().join(name);
        let mut variables: BTreeMap<String, String> = [
            ("ZIPNET_INSTANCE", INSTANCE),
            ("ZIPNET_SECRET", &secret_of(name)),
            ("ZIPNET_STATE_DIR", folder.to_str().unwrap()),
            ("ZIPNET_LISTEN", "127.0.0.1:0"),
            ("ZIPNET_ANNOUNCE_INTERVAL", "1s"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .into();
        let more: &[(&str, &str)] = match role {
            Role::Server => &[
                ("ZIPNET_COMMITTEE_SECRET", COMMITTEE_SECRET),
                ("ZIPNET_MIN_PARTICIPANTS", "2"),
                ("ZIPNET_ROUND_PERIOD", "300ms"),
            ],
            Role::Aggregator => &[("ZIPNET_FOLD_DEADLINE", "300ms"), ("ZIPNET_HISTORY_DAYS", "1")],
            Role::Client => &[],
        };
        variables.extend(more.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        if let Some(first) = self.nodes.first() {
            variables.insert("ZIPNET_BOOTSTRAP".to_owned(), first.peer.clone());
        }
        let (config, _) = NodeConfig::from_env(role, &variables, build).unwrap();
        let Ground { config, folder, link, me, .. } =
            Ground::take(config, &BTreeMap::new(), Trust::intel()).unwrap();
        let peer = format!("{me}@{}", link.address());
        let (handle, mut controls) = zipnet_link::control::control();
        if let Some(archive) = zipnet_transport::archive::of_node(&config, folder.path()) {
            controls.archive_in(Arc::new(archive));
        }
        let world = RealWorld::new(link.clone(), folder, Arc::new(|_| ()));
        let task = tokio::spawn(async move {
            let exit = run(world, config, controls).await;
            link.shut_down(FAREWELL).await;
            exit
        });
        self.nodes.push(Node { peer, handle, task });
    }

    /// The configuration of a client that bootstraps from the first server, with a state folder of this name.
    fn config(&self, name: &str) -> Config {
        for_tests(INSTANCE)
            .bootstrap(self.nodes[0].peer.parse().unwrap())
            .listen("127.0.0.1:0".parse().unwrap())
            .state_dir(&self.scratch.path().join(name))
            .connect_timeout(PATIENCE)
    }

    async fn stop(self) {
        for node in self.nodes.into_iter().rev() {
            node.handle.stop();
            assert_eq!(node.task.await.unwrap().code, ExitCode::Stopped);
        }
    }
}

fn secret_of(name: &str) -> String {
    UniqueId::from_text(&format!("the secret of {name} in this test")).to_string()
}

#[expect(clippy::result_large_err, reason = "it is an item of a reader")]
async fn next(reader: &mut Reader) -> Result<Broadcast, Doubt> {
    tokio::time::timeout(PATIENCE, reader.next())
        .await
        .expect("a broadcast in time")
        .expect("the reader runs")
}

/// Reads until every text has appeared and all broadcasts are confirmed. Returns the broadcasts.
async fn read(reader: &mut Reader, texts: &[&str]) -> Vec<Broadcast> {
    let mut missing: BTreeSet<Vec<u8>> = texts.iter().map(|text| text.as_bytes().to_vec()).collect();
    // A provisional broadcast is delivered again.
    let mut broadcasts: BTreeMap<Round, Broadcast> = BTreeMap::new();
    while !missing.is_empty() || broadcasts.values().any(|broadcast| !broadcast.confirmed) {
        let broadcast = next(reader).await.expect("nothing to doubt");
        for message in &broadcast.messages {
            missing.remove(message.trimmed());
        }
        broadcasts.insert(broadcast.round, broadcast);
    }
    broadcasts.into_values().collect()
}

/// A configuration that writes and reads without a descriptor.
fn for_tests(instance: &str) -> Config {
    let variables = [("ZIPNET_INSTANCE", instance), ("DANGER_ZIPNET_TEST", "true")];
    Config::from_variables(&variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
        .unwrap()
        .proxy("none")
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_publisher_without_others_gets_no_round() {
    let network = Network::start(Build::CURRENT).await;
    // The publisher's timeout is not to include the start of the instance.
    Reader::connect(network.config("reader")).await.unwrap().close().await.unwrap();
    // The servers want two participants.
    let mut alone = Publisher::connect(network.config("alone").connect_timeout(IN_VAIN)).await.unwrap();
    let refused = alone.ready().await.expect_err("no round opens for one");
    assert!(matches!(refused, ConnectError::ConnectTimeout { answered: true, .. }), "{refused}");
    assert!(refused.to_string().contains("no round included this client for 15000 ms"), "{refused}");

    // A message that is still queued when its publisher stops has never left the machine.
    let receipt = alone.send("too late").await.unwrap();
    alone.close().await.unwrap();
    assert_eq!(receipt.await.outcome, Outcome::Dropped);
    network.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_publisher_is_not_ready_after_its_instance_has_stopped() {
    let network = Network::start(Build::CURRENT).await;
    let other = Publisher::connect(network.config("other")).await.unwrap();
    let mut one = Publisher::connect(network.config("one").connect_timeout(IN_VAIN)).await.unwrap();
    let receipt = one.send("hello").await.unwrap();
    tokio::time::timeout(PATIENCE, receipt).await.expect("a round in time");
    one.ready().await.unwrap();

    network.stop().await;
    let noticing = async {
        while one.status().await.unwrap().is_ready() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(PATIENCE, noticing).await.expect("the link closes");
    let refused = one.ready().await.expect_err("no round opens");
    assert!(matches!(refused, ConnectError::ConnectTimeout { .. }), "{refused}");
    one.close().await.unwrap();
    other.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn what_is_published_lands_and_is_read() {
    let network = Network::start(Build::CURRENT).await;
    let mut one = Publisher::connect(network.config("one").send_delay(1).unwrap()).await.unwrap();
    let without_folder = for_tests(INSTANCE).bootstrap(network.nodes[0].peer.parse().unwrap());
    let without_folder = without_folder.listen("127.0.0.1:0".parse().unwrap()).connect_timeout(PATIENCE);
    let mut other = Publisher::connect(without_folder).await.unwrap();
    one.ready().await.unwrap();
    other.ready().await.unwrap();
    let pins = network.nodes[..3].iter().fold(network.config("reader"), |config, node| {
        config.server(node.peer.parse::<zipnet::PeerAddress>().unwrap().peer)
    });
    let mut reader = Reader::connect(pins).await.unwrap();

    // One after the other, so that they cannot collide.
    for (publisher, text) in [(&one, "from one"), (&other, "from the other")] {
        let receipt = publisher.send(text).await.unwrap();
        let publication = tokio::time::timeout(PATIENCE, receipt).await.expect("its fate in time");
        assert!(publication.round.is_some());
        assert_eq!(publication.outcome, Outcome::Landed);
    }
    let broadcasts = read(&mut reader, &["from one", "from the other"]).await;
    for (before, after) in broadcasts.iter().zip(&broadcasts[1..]) {
        assert!(before.round < after.round);
        assert_eq!(after.previous, before.digest);
        assert_eq!(after.log, before.log);
    }
    let last = broadcasts.last().unwrap();
    assert_eq!((last.confirmed, last.servers.len()), (true, 3));
    assert!(last.participants >= 2);

    // A message that is one byte too long is refused, and the error has both sizes.
    let payload_bytes = network.config("none").payload_bytes();
    let refused = one.send(vec![b'x'; payload_bytes + 1]).await.expect_err("too long");
    assert_eq!(refused, SendError::TooLong { bytes: payload_bytes + 1, payload_bytes });
    assert!(
        refused.to_string().starts_with("send a message: 241 bytes exceed the limit of 240, "),
        "{refused}"
    );

    // A reader that connects later can still get earlier rounds.
    let from = broadcasts[0].round;
    let mut late = Reader::connect(network.config("late").from(from)).await.unwrap();
    let first = next(&mut late).await.unwrap();
    assert_eq!((first.round, first.digest), (from, broadcasts[0].digest));
    late.close().await.unwrap();

    tokio::time::timeout(PATIENCE, one.linger()).await.expect("it stays for one more round on average");
    other.close().await.unwrap();
    reader.close().await.unwrap();
    one.close().await.unwrap();
    network.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_coded_instance_delivers_exact_bytes() {
    let params = RoundParams::coded(Code::new(8, 300).unwrap());
    let network = Network::start(Build { params, ..Build::CURRENT }).await;
    let config = |name| network.config(name).coded_layout(8, 300).unwrap();
    let one = Publisher::connect(config("one")).await.unwrap();
    let other = Publisher::connect(config("other")).await.unwrap();
    let mut reader = Reader::connect(config("reader")).await.unwrap();
    assert_eq!(one.send([0; 301]).await.unwrap_err(), SendError::TooLong { bytes: 301, payload_bytes: 300 });

    for sent in [&b""[..], b"zeros\0\0", &[0; 300]] {
        let delivery =
            tokio::time::timeout(PATIENCE, one.send(sent).await.unwrap().delivery()).await.unwrap();
        assert_eq!((delivery.outcome, delivery.participants), (Outcome::Landed, Some(2)));
        let broadcast = loop {
            let item = tokio::time::timeout(PATIENCE, reader.next()).await.unwrap();
            let broadcast = item.unwrap().unwrap();
            if broadcast.confirmed && Some(broadcast.round) == delivery.round {
                break broadcast;
            }
        };
        let decoding = broadcast.decoding.unwrap();
        assert_eq!((decoding.verdict, decoding.is_repeat), (Verdict::Delivered, false));
        assert_eq!(broadcast.messages[0].bytes, sent);
        assert_eq!(broadcast.payloads(), [sent]);
        let proof: zipnet::InclusionProof = broadcast.proofs().unwrap()[0].to_string().parse().unwrap();
        assert_eq!(proof.verify(&broadcast.servers), Ok((broadcast.log, broadcast.round)));
        assert_eq!(proof.message, sent);
    }
    reader.close().await.unwrap();
    one.close().await.unwrap();
    other.close().await.unwrap();
    network.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn whoever_can_not_connect_is_told_why() {
    let params = RoundParams::new(32, 256, 16).unwrap();
    let network = Network::start(Build { params, ..Build::CURRENT }).await;

    // The servers are of another build than this library, and of another instance than the third client. A refusal is
    // returned only at the timeout, so all three wait at once.
    let (sender, warnings) = std::sync::mpsc::channel();
    let config = network.config("other-build").on_warning(move |warning| drop(sender.send(warning.clone())));
    let other = for_tests("test.another").bootstrap(network.nodes[0].peer.parse().unwrap());
    let other =
        other.listen("127.0.0.1:0".parse().unwrap()).state_dir(&network.scratch.path().join("another"));
    let (publisher, reader, other) = tokio::join!(
        Publisher::connect(config.connect_timeout(IN_VAIN)),
        Reader::connect(network.config("other-reader").connect_timeout(IN_VAIN)),
        Publisher::connect(other.connect_timeout(IN_VAIN)),
    );
    let refused = publisher.expect_err("other parameters");
    let early: Vec<_> = warnings.try_iter().filter(|warning| warning.name() == "refused").collect();
    assert_eq!(Vec::from_iter(early.iter().map(ToString::to_string)), [refused.to_string()]);
    assert!(matches!(refused, ConnectError::Refused { reason: Refusal::Parameters, .. }), "{refused}");
    let refused = reader.expect_err("other parameters");
    assert!(matches!(refused, ConnectError::Refused { reason: Refusal::Parameters, .. }), "{refused}");
    let refused = other.expect_err("another instance");
    assert!(matches!(refused, ConnectError::Refused { reason: Refusal::Instance, .. }), "{refused}");

    // No node listens at this address.
    let unused = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
    let nobody = format!("{}@{}", "ab".repeat(32), unused.local_addr().unwrap());
    let timeout = Duration::from_millis(700);
    let config = |name: &str| {
        let config = for_tests("test.retired").bootstrap(nobody.parse().unwrap());
        let folder = network.scratch.path().join(name);
        config.listen("127.0.0.1:0".parse().unwrap()).state_dir(&folder).connect_timeout(timeout)
    };
    let refused = Publisher::connect(config("nobody")).await.expect_err("nobody serves it");
    assert!(
        matches!(&refused, ConnectError::ConnectTimeout { instance, after, answered: false } if instance == "test.retired" && *after == timeout),
        "{refused}"
    );
    assert_eq!(
        refused.to_string(),
        "ConnectTimeout: no node of instance test.retired answered for 700 ms; it may have been retired"
    );
    // The state folder was released.
    let refused = Reader::connect(config("nobody").from(Round(1))).await.expect_err("nobody serves it");
    assert!(matches!(refused, ConnectError::ConnectTimeout { .. }), "{refused}");

    // A folder that another node holds.
    let held = for_tests(INSTANCE).state_dir(&network.scratch.path().join("server-1"));
    let refused = Publisher::connect(held).await.expect_err("it is held").to_string();
    assert!(refused.contains("another process holds it"), "{refused}");
    network.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn without_a_descriptor_a_program_neither_writes_nor_reads() {
    let network = Network::start(Build::CURRENT).await;
    let config = Config::new(INSTANCE)
        .unwrap()
        .proxy("none")
        .unwrap()
        .bootstrap(network.nodes[0].peer.parse().unwrap());
    let config = config.listen("127.0.0.1:0".parse().unwrap()).connect_timeout(PATIENCE);

    let refused = Reader::connect(config.clone()).await.unwrap_err().to_string();
    assert!(refused.contains("without the operators' descriptor"), "{refused}");
    assert!(Publisher::connect_with_reader(config.clone()).await.is_err());

    let publisher = Publisher::connect(config).await.unwrap();
    assert!(matches!(publisher.send("it was me").await, Err(SendError::NoDescriptor)));
    publisher.close().await.unwrap();
    network.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_program_learns_of_risks_deadlines_anonymity_sets_and_stalls() {
    let network = Network::start(Build::CURRENT).await;
    let (sender, mut warnings) = tokio::sync::mpsc::unbounded_channel();
    let config = |name| {
        let sender = sender.clone();
        network.config(name).on_warning(move |warning| drop(sender.send(warning.clone())))
    };
    let mut warned = async |name: &str| loop {
        let warning = tokio::time::timeout(PATIENCE, warnings.recv()).await.expect(name).unwrap();
        if warning.name() == name {
            return warning.to_string();
        }
    };
    let first = Publisher::connect(config("first")).await.unwrap();

    // Alone, it is in no round.
    let alone = first.status().await.unwrap();
    assert!(!alone.is_ready() && alone.notes().iter().any(|note| note.name() == "just-joined"), "{alone}");
    let expired = first.send_within("too late", Duration::from_millis(300)).await.unwrap().delivery().await;
    assert_eq!((expired.outcome, expired.round, expired.participants), (Outcome::Dropped, None, None));
    let receipt = first.send("regretted").await.unwrap();
    receipt.withdrawer().withdraw();
    assert_eq!(receipt.delivery().await, expired);

    let second = Publisher::connect(network.config("second")).await.unwrap();
    let mut reader = Reader::connect(config("reader")).await.unwrap();
    let landed = first.send_within("in time", PATIENCE).await.unwrap().delivery().await;
    assert_eq!((landed.outcome, landed.participants), (Outcome::Landed, Some(2)));
    let broadcasts = read(&mut reader, &["in time"]).await;
    assert_eq!(broadcasts.iter().map(|broadcast| broadcast.messages.len()).sum::<usize>(), 1);
    assert_eq!(first.status().await.unwrap().last_participants(), Some(2));

    first.close().await.unwrap();
    second.close().await.unwrap();
    // On a slow machine, warnings about earlier stalls are still queued.
    let status = loop {
        if warned("stalled").await.contains("no broadcast was received") {
            let status = reader.status().await.unwrap();
            if !status.causes().is_empty() {
                break status;
            }
        }
    };
    assert_eq!(status.causes()[0].name(), "no-broadcast");
    reader.close().await.unwrap();
    network.stop().await;
}
