//! Runs a node within the test process, where its outgoing messages can be observed and replaced.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tokio::task::JoinHandle;
use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_link::config::{Build, Config};
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::route;
use zipnet_link::connection::transport::{Address, Channel, Connection, Link, LinkError, Origin};
use zipnet_link::control::{Exit, Handle};
use zipnet_link::event::Event;
use zipnet_node::event::Observer;
use zipnet_node::node;
use zipnet_node::world::World;
use zipnet_transport::network::{Limits, QuicConnection, QuicLink};
use zipnet_transport::runtime::Runtime;
use zipnet_world::world::{RealWorld, Sink};

use super::disk::TestDisk;
use super::{NAME, secret_of};

/// Sees an outgoing message, and returns the messages to send instead. `None` sends it unchanged.
pub(crate) type Watch = Arc<dyn Fn(PeerId, Channel, &Bytes) -> Option<Vec<Bytes>> + Send + Sync>;

/// The real world, with its outgoing messages watched, with a wall clock that can be set. It is not generic, because
/// each instantiation compiles the node and consensus again.
#[derive(Clone)]
pub(crate) struct Seen {
    real: RealWorld<TestDisk>,
    link: SeenLink,
    /// Seconds by which the wall clock is ahead.
    pub(crate) ahead: Arc<AtomicU64>,
}

impl std::fmt::Debug for Seen {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Seen")
    }
}

impl World for Seen {
    type Runtime = Runtime;
    type Link = SeenLink;
    type Disk = TestDisk;

    fn link(&self) -> &SeenLink {
        &self.link
    }

    fn disk(&self) -> &TestDisk {
        self.real.disk()
    }

    fn now(&self) -> Time {
        self.real.now()
    }

    fn wall_clock(&self) -> u64 {
        self.real.wall_clock() + self.ahead.load(Ordering::Relaxed)
    }

    fn entropy(&self) -> [u8; 32] {
        self.real.entropy()
    }
}

impl Observer for Seen {
    fn observe(&self, event: Event) {
        self.real.observe(event);
    }
}

#[derive(Clone)]
pub(crate) struct SeenLink {
    real: QuicLink,
    watch: Watch,
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the real link does")]
impl Link for SeenLink {
    type Connection = SeenConnection;

    fn address(&self) -> Address {
        self.real.address()
    }

    async fn dial(&self, address: &Address) -> Result<SeenConnection, LinkError> {
        self.dial_for(address, &[]).await
    }

    async fn dial_for(&self, address: &Address, wanted: &[PeerId]) -> Result<SeenConnection, LinkError> {
        let real = self.real.dial_for(address, wanted).await?;
        Ok(SeenConnection { real, watch: Arc::clone(&self.watch) })
    }

    fn can_fall_back(&self) -> bool {
        self.real.can_fall_back()
    }

    async fn dial_over_tcp(&self, address: &Address, wanted: &[PeerId]) -> Result<SeenConnection, LinkError> {
        let real = self.real.dial_over_tcp(address, wanted).await?;
        Ok(SeenConnection { real, watch: Arc::clone(&self.watch) })
    }

    async fn accept(&self) -> Result<SeenConnection, LinkError> {
        let real = self.real.accept().await?;
        Ok(SeenConnection { real, watch: Arc::clone(&self.watch) })
    }

    fn turned_away(&self) -> zipnet_link::connection::limits::TurnedAway {
        self.real.turned_away()
    }

    fn notes(&self) -> Vec<zipnet_link::status::Diagnostic> {
        self.real.notes()
    }
}

#[derive(Clone)]
pub(crate) struct SeenConnection {
    real: QuicConnection,
    watch: Watch,
}

#[deny(clippy::missing_trait_methods, reason = "a default would hide what the real connection does")]
impl Connection for SeenConnection {
    fn peer(&self) -> PeerId {
        self.real.peer()
    }

    fn exporter(&self) -> [u8; 32] {
        self.real.exporter()
    }

    fn dialled(&self) -> Option<Address> {
        self.real.dialled()
    }

    /// The watch reads full messages.
    fn allows_compression(&self) -> bool {
        false
    }

    fn origin(&self) -> Option<Origin> {
        self.real.origin()
    }

    fn path(&self) -> Option<route::Path> {
        self.real.path()
    }

    fn route(&self) -> route::Route {
        self.real.route()
    }

    fn reserve(&self) {
        self.real.reserve();
    }

    fn trust(&self) {
        self.real.trust();
    }

    fn send(&self, channel: Channel, message: Bytes) -> Result<(), LinkError> {
        match (self.watch)(self.real.peer(), channel, &message) {
            None => self.real.send(channel, message),
            Some(instead) => instead.into_iter().try_for_each(|message| self.real.send(channel, message)),
        }
    }

    fn is_backlogged(&self, bytes: usize) -> bool {
        self.real.is_backlogged(bytes)
    }

    async fn receive(&self) -> Result<(Channel, Bytes), LinkError> {
        // The peer's requests for shorter forms are dropped, so that this node sends full messages.
        let requests = [Frame::CompactRecordsWanted, Frame::AbridgedWanted]
            .map(|frame| (Channel::Control, Bytes::from(frame.encode())));
        loop {
            let received = self.real.receive().await?;
            if !requests.contains(&received) {
                return Ok(received);
            }
        }
    }

    fn close(&self, code: u32) {
        self.real.close(code);
    }
}

/// A node that runs as a task.
pub(crate) struct Task {
    pub(crate) handle: Handle,
    pub(crate) ahead: Arc<AtomicU64>,
    /// Its entry for `--bootstrap`.
    pub(crate) peer: String,
    link: QuicLink,
    node: JoinHandle<Exit>,
}

impl Task {
    /// Starts a node with these variables, on this disk. Call it within a runtime.
    pub(crate) fn start(
        role: Role,
        variables: &BTreeMap<String, String>,
        disk: TestDisk,
        watch: Watch,
        sink: Sink,
    ) -> Self {
        let (config, _) = Config::from_env(role, variables, Build::CURRENT).expect("the variables are right");
        Self::run(config, disk, watch, sink)
    }

    /// The same for a configuration that holds more than variables do.
    pub(crate) fn run(config: Config, disk: TestDisk, watch: Watch, sink: Sink) -> Self {
        let secret = config.secret.clone().unwrap_or_else(|| Arc::new(NodeSecret::from_bytes([0x0b; 32])));
        let identity = Identity::from_secret(&secret);
        let limits = Limits { vector_bytes: config.build.params.vector_bytes() };
        let any = (std::net::Ipv4Addr::LOCALHOST, 0).into();
        let link = QuicLink::bind(&identity, any, None, limits).expect("loopback has free ports");
        let peer = format!("{}@{}", identity.peer(), link.address());
        let ahead = Arc::new(AtomicU64::new(0));
        let world = Seen {
            real: RealWorld::new(link.clone(), disk, sink),
            link: SeenLink { real: link.clone(), watch },
            ahead: Arc::clone(&ahead),
        };
        let (handle, controls) = zipnet_link::control::control();
        let node = tokio::spawn(node::run(world, Strict, config, controls));
        Self { handle, ahead, peer, link, node }
    }

    /// Stops the node gracefully.
    pub(crate) async fn stop(self) -> Exit {
        self.handle.stop();
        let exit = self.node.await.expect("a node does not panic");
        self.link.shut_down(zipnet_transport::network::FAREWELL).await;
        exit
    }
}

/// The variables of a node, with short periods.
pub(crate) fn variables(
    role: Role,
    name: &str,
    folder: &Path,
    bootstrap: Option<&str>,
) -> BTreeMap<String, String> {
    let mut all = BTreeMap::from([
        ("ZIPNET_INSTANCE", NAME.to_owned()),
        ("ZIPNET_SECRET", secret_of(name)),
        ("ZIPNET_STATE_DIR", folder.display().to_string()),
        ("ZIPNET_ANNOUNCE_INTERVAL", "2s".to_owned()),
        ("DANGER_ZIPNET_TEST", "true".to_owned()),
    ]);
    match role {
        Role::Server => {
            all.insert("ZIPNET_COMMITTEE_SECRET", "c0".repeat(32));
            all.insert("ZIPNET_MIN_PARTICIPANTS", "2".to_owned());
            all.insert("ZIPNET_ROUND_PERIOD", "300ms".to_owned());
            all.insert("ZIPNET_ROUND_DEADLINE", "5s".to_owned());
        }
        Role::Aggregator => drop(all.insert("ZIPNET_FOLD_DEADLINE", "300ms".to_owned())),
        // One server may leave, and rounds go on.
        Role::Client => drop(all.insert("ZIPNET_MIN_SERVERS", "2".to_owned())),
    }
    if let Some(bootstrap) = bootstrap {
        all.insert("ZIPNET_BOOTSTRAP", bootstrap.to_owned());
    }
    all.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}
