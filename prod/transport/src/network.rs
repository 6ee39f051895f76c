//! Connections over QUIC. The key of a node is its [`PeerId`]; the handshake proves it, and nothing else is believed.
//!
//! Each connection has one stream per channel and direction, so that a snapshot does not hold up a heartbeat, and
//! datagrams for gossip. Limits keep strangers small: until the node trusts a peer that dialled it, messages and their
//! rate are bounded by what a client may need.
//!
//! - [`framing`]: messages on a stream
//! - `connection`: one connection
//! - `tls`: keys instead of certificates
//! - `unanswered`: warnings about bootstrap peers

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quinn::{EndpointConfig, IdleTimeout, TransportConfig, VarInt};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout, timeout_at};
use zipnet_core::id::PeerId;
use zipnet_core::key::Identity;
use zipnet_core::time::Time;
use zipnet_link::gossip::DATAGRAM_BYTES_MAX;
use zipnet_link::limits::{self, Origin, PendingHandshakes};
use zipnet_link::transport::{Address, Connection, Link, LinkError};

mod connection;
pub mod framing;
mod tls;
mod unanswered;

pub use connection::QuicConnection;
pub use unanswered::Unanswered;

/// How long a path may be cut, or a peer dead, before the connection breaks.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection with a dead peer may look alive: whatever is sent first after the peer fell silent begins its idle
/// time anew, and that is a keep-alive at the latest.
pub const DEAD_AFTER: Duration = Duration::from_secs(14);
const _: () = assert!(DEAD_AFTER.as_secs() > IDLE_TIMEOUT.as_secs() + KEEP_ALIVE.as_secs());
/// How often an idle connection is used, so that it stays open.
const KEEP_ALIVE: Duration = Duration::from_secs(3);
/// How long a handshake may take, in both directions.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How much earlier than the next one an address of a name is dialled.
const HEAD_START: Duration = Duration::from_millis(250);
/// The most addresses of one name that are dialled.
const ADDRESSES_MAX: usize = 8;
const _: () = assert!(HEAD_START.as_millis() * (ADDRESSES_MAX as u128) < HANDSHAKE_TIMEOUT.as_millis() / 2);
/// The most connections in all. Whom the node keeps is judged by [`zipnet_link::limits`]; beside those there are some that are just
/// coming or going.
const CONNECTIONS_MAX: usize = 2 * limits::CONNECTIONS_MAX;
/// From so many unfinished handshakes on, whoever dials must first show that it can be reached at its address.
const HANDSHAKES_CALM: usize = 64;
/// The most unfinished handshakes. One that takes long gives way to the next then.
const HANDSHAKES_MAX: usize = 1_024;
/// The most unfinished handshakes of one network address.
const HANDSHAKES_OF_ONE: usize = HANDSHAKES_MAX / 4;
/// Connections that wait to be accepted by the node.
const BACKLOG_MAX: usize = 1_024;
/// What the system should keep of arrived packets while the process is busy: a round of a hundred clients.
const RECEIVE_BUFFER: usize = 4 << 20;
/// How long the last words of a node may take to arrive.
pub const FAREWELL: Duration = Duration::from_millis(700);

/// How much a connection may hold, by the size of a vector.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The bytes of one round's vector.
    pub vector_bytes: usize,
}

impl Limits {
    /// What a message of a client may have besides a vector.
    const BESIDES: usize = 16 << 10;

    /// The longest message of a peer that is not trusted.
    const fn stranger_message(self) -> usize {
        self.vector_bytes.saturating_add(Self::BESIDES)
    }

    /// How long so many bytes of such a peer should take.
    fn stranger_time(self, bytes: usize) -> Duration {
        let rate = self.stranger_message().saturating_mul(8);
        Duration::from_nanos(
            u64::try_from(bytes as u128 * 1_000_000_000 / rate.max(1) as u128).unwrap_or(u64::MAX),
        )
    }

    /// The most bytes that wait to be sent to one peer.
    const fn queue(self, trusted: bool) -> usize {
        if trusted { 64 << 20 } else { self.stranger_message().saturating_mul(32) }
    }

    /// The most bytes of a connection that have arrived and are not read yet.
    fn window(self, trusted: bool) -> VarInt {
        let window = if trusted { 4 << 20 } else { self.stranger_message().saturating_mul(4) };
        VarInt::try_from(u64::try_from(window).unwrap_or(u64::MAX)).unwrap_or(VarInt::MAX)
    }

    /// The most bytes that are taken from a stream at once.
    const fn chunk(self) -> usize {
        self.vector_bytes.saturating_add(4 << 10)
    }
}

/// The network as one process reaches it. Clones are the same.
#[derive(Clone)]
pub struct QuicLink(Arc<Inner>);

struct Inner {
    endpoint: quinn::Endpoint,
    client: quinn::ClientConfig,
    address: Address,
    limits: Limits,
    incoming: tokio::sync::Mutex<mpsc::Receiver<QuicConnection>>,
    /// Why the last dial of an address failed, for people. One for each address that the node dials.
    failures: Mutex<BTreeMap<Address, String>>,
    /// The task that answers handshakes; it holds the port.
    accepting: AbortHandle,
}

impl QuicLink {
    /// Listens. Call it within a tokio runtime. `advertise` is where others reach this node; without it, that is where it
    /// listens, or, where it listens on every interface, the address that the system would send from.
    ///
    /// # Errors
    /// What the system says: most likely that the port is in use.
    pub fn bind(
        identity: &Identity,
        listen: SocketAddr,
        advertise: Option<Address>,
        limits: Limits,
    ) -> io::Result<Self> {
        let socket = bind_socket(listen)?;
        let transport = Arc::new(transport(limits));
        let mut server = quinn::ServerConfig::with_crypto(Arc::new(tls::server(identity)));
        server.transport_config(Arc::clone(&transport)).migration(true);
        let mut client = quinn::ClientConfig::new(Arc::new(tls::client(identity)));
        client.transport_config(transport);
        let runtime = Arc::new(quinn::TokioRuntime);
        let endpoint = quinn::Endpoint::new(EndpointConfig::default(), Some(server), socket, runtime)?;
        let address = match advertise {
            Some(address) => address,
            None => Address(reachable(endpoint.local_addr()?).to_string()),
        };
        let (accepted, incoming) = mpsc::channel(BACKLOG_MAX);
        let accepting = tokio::spawn(accept(endpoint.clone(), accepted, limits)).abort_handle();
        let incoming = tokio::sync::Mutex::new(incoming);
        let failures = Mutex::default();
        Ok(Self(Arc::new(Inner { endpoint, client, address, limits, incoming, failures, accepting })))
    }

    /// Where the process listens.
    ///
    /// # Errors
    /// What the system says.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.0.endpoint.local_addr()
    }

    /// Answers nobody from now on, and only dials: what a client does, which nobody has a reason to reach.
    pub fn only_dial(&self) {
        self.0.endpoint.set_server_config(None);
    }

    /// Why nobody was reached at an address, if the last dial of it failed.
    #[must_use]
    pub fn why_unreachable(&self, address: &Address) -> Option<String> {
        self.failures().get(address).cloned()
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<Address, String>> {
        self.0.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Connects to the first address at which one of the `wanted` peers answers, or any if none is wanted; failing that, to
    /// the first that answered at all. The handshakes start one after the other, so a dead address delays none behind it.
    async fn connect(
        &self,
        address: &Address,
        found: impl Iterator<Item = SocketAddr>,
        wanted: &[PeerId],
        until: Instant,
    ) -> Result<QuicConnection, String> {
        let Inner { endpoint, client, limits, .. } = &*self.0;
        let has_ipv6 = endpoint.local_addr().is_ok_and(|local| local.is_ipv6());
        let handshake = async |to: SocketAddr, wait: Duration| {
            let to = if to.ip().to_canonical().is_ipv4() {
                (to.ip().to_canonical(), to.port()).into()
            } else {
                to
            };
            if to.is_ipv6() && !has_ipv6 {
                return Err(format!(
                    "{to} is an IPv6 address, and this node uses IPv4 only: listen on [::] (ZIPNET_LISTEN)"
                ));
            }
            tokio::time::sleep(wait).await;
            let connecting = endpoint
                .connect_with(client.clone(), to, tls::SERVER_NAME)
                .map_err(|reason| format!("{to} cannot be dialled: {reason}"))?;
            let quic =
                connecting.await.map_err(|reason| format!("the handshake with {to} failed: {reason}"))?;
            QuicConnection::new(quic, Some(address.clone()), *limits)
                .ok_or_else(|| format!("{to} presented no key"))
        };
        let found = found.take(ADDRESSES_MAX).zip(0..);
        let mut begun: FuturesUnordered<_> =
            found.map(|(to, place)| handshake(to, HEAD_START * place)).collect();
        let (mut why, mut other) = ("the name has no address".to_owned(), None);
        loop {
            match timeout_at(until, begun.next()).await {
                Ok(Some(Ok(connection))) if wanted.is_empty() || wanted.contains(&connection.peer()) => {
                    return Ok(connection);
                }
                Ok(Some(Ok(connection))) => _ = other.get_or_insert(connection),
                Ok(Some(Err(reason))) => why = reason,
                Ok(None) => return other.ok_or(why),
                Err(_) => {
                    return other
                        .ok_or_else(|| format!("no answer within {} s", HANDSHAKE_TIMEOUT.as_secs()));
                }
            }
        }
    }

    /// Lets the last words of closed connections arrive, which may take [`FAREWELL`] if there is time, and closes the rest.
    pub async fn shut_down(&self, within: Duration) {
        self.only_dial();
        // What is still open is closed below.
        drop(timeout(within, self.0.endpoint.wait_idle()).await);
        self.0.endpoint.close(VarInt::from_u32(0), b"");
    }
}

impl Drop for Inner {
    /// Lets go of the port once the last connection is gone, also where nobody has shut down.
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

impl fmt::Debug for QuicLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QuicLink").field("address", &self.0.address).finish_non_exhaustive()
    }
}

impl Link for QuicLink {
    type Connection = QuicConnection;

    fn address(&self) -> Address {
        self.0.address.clone()
    }

    async fn dial(&self, address: &Address) -> Result<QuicConnection, LinkError> {
        self.dial_for(address, &[]).await
    }

    async fn dial_for(&self, address: &Address, wanted: &[PeerId]) -> Result<QuicConnection, LinkError> {
        let until = Instant::now() + HANDSHAKE_TIMEOUT;
        let dialled = match timeout_at(until, tokio::net::lookup_host(&address.0)).await {
            Ok(Ok(found)) => self.connect(address, found, wanted, until).await,
            Ok(Err(reason)) => Err(format!("the name does not resolve ({reason})")),
            Err(_) => Err(format!("the name does not resolve within {} s", HANDSHAKE_TIMEOUT.as_secs())),
        };
        let why = match dialled.as_ref().map(Connection::peer) {
            Ok(peer) if wanted.is_empty() || wanted.contains(&peer) => None,
            Ok(peer) => Some(format!(
                "another peer, {}, answers there; check the peer id and the address",
                peer.short()
            )),
            Err(why) => Some(why.clone()),
        };
        match why {
            Some(why) => self.failures().insert(address.clone(), why),
            None => self.failures().remove(address),
        };
        dialled.map_err(|_| LinkError::Unreachable)
    }

    async fn accept(&self) -> Result<QuicConnection, LinkError> {
        self.0.incoming.lock().await.recv().await.ok_or(LinkError::Closed(0))
    }
}

/// Unfinished handshakes, and what ends them.
struct Handshakes {
    door: PendingHandshakes,
    running: BTreeMap<u64, AbortHandle>,
    last: u64,
    began: Instant,
}

impl Handshakes {
    fn new() -> Self {
        let door = PendingHandshakes::new(HANDSHAKES_MAX, HANDSHAKES_OF_ONE);
        Self { door, running: BTreeMap::new(), last: 0, began: Instant::now() }
    }

    /// Makes room for another one, if there is any, and gives its number.
    fn begin(&mut self, from: IpAddr) -> Option<u64> {
        let now = Time(u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX));
        self.last = self.last.wrapping_add(1);
        if let Some(slow) = self.door.enter(now, self.last, Some(Origin::of(from))).ok()? {
            self.running.remove(&slow).inspect(AbortHandle::abort);
        }
        Some(self.last)
    }

    /// Forgets one that has come to its end.
    fn end(&mut self, number: u64) {
        self.door.leave(number);
        self.running.remove(&number);
    }
}

/// Answers handshakes.
async fn accept(endpoint: quinn::Endpoint, accepted: mpsc::Sender<QuicConnection>, limits: Limits) {
    let handshakes = Arc::new(Mutex::new(Handshakes::new()));
    while let Some(incoming) = endpoint.accept().await {
        if endpoint.open_connections() >= CONNECTIONS_MAX {
            incoming.refuse();
            continue;
        }
        let mut waiting = handshakes.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.door.len() >= HANDSHAKES_CALM && !incoming.remote_address_validated() {
            // A retry fails only for an address that was shown to be reachable.
            drop(incoming.retry());
            continue;
        }
        let Some(number) = waiting.begin(incoming.remote_address().ip()) else {
            incoming.refuse();
            continue;
        };
        let (shared, accepted) = (Arc::clone(&handshakes), accepted.clone());
        let shaking = tokio::spawn(async move {
            let established = match incoming.accept() {
                Ok(connecting) => timeout(HANDSHAKE_TIMEOUT, connecting).await.ok().and_then(Result::ok),
                Err(_) => None,
            };
            shared.lock().unwrap_or_else(PoisonError::into_inner).end(number);
            if let Some(connection) = established.and_then(|quic| QuicConnection::new(quic, None, limits)) {
                drop(accepted.send(connection).await);
            }
        });
        // It waits for the lock at its end, so it is not forgotten before it is known.
        waiting.running.insert(number, shaking.abort_handle());
    }
}

fn transport(limits: Limits) -> TransportConfig {
    let mut transport = TransportConfig::default();
    let idle = IdleTimeout::try_from(IDLE_TIMEOUT).expect("ten seconds fit");
    transport
        .max_idle_timeout(Some(idle))
        .keep_alive_interval(Some(KEEP_ALIVE))
        .max_concurrent_bidi_streams(VarInt::from_u32(0))
        // One for each channel.
        .max_concurrent_uni_streams(VarInt::from_u32(4))
        .stream_receive_window(VarInt::from_u32(2 << 20))
        .receive_window(limits.window(false))
        .send_window(8 << 20)
        .datagram_receive_buffer_size(Some(64 * DATAGRAM_BYTES_MAX))
        .datagram_send_buffer_size(64 * DATAGRAM_BYTES_MAX);
    transport
}

/// Where others on the same network most likely reach a socket.
#[must_use]
pub fn reachable(bound: SocketAddr) -> SocketAddr {
    if !bound.ip().is_unspecified() {
        return bound;
    }
    // Connecting a datagram socket sends nothing, but has the system choose the address that it would send from.
    let source = |any: IpAddr, example: IpAddr| {
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((example, 9)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    let v4 = source(Ipv4Addr::UNSPECIFIED.into(), Ipv4Addr::new(192, 0, 2, 1).into());
    let v6 = || source(Ipv6Addr::UNSPECIFIED.into(), Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).into());
    let ip = v4.or_else(|| v6().filter(|_| bound.is_ipv6()));
    SocketAddr::new(ip.unwrap_or(Ipv4Addr::LOCALHOST.into()), bound.port())
}

/// Binds the socket of a node. `[::]` stands for both families, or for IPv4 on a machine without IPv6.
///
/// # Errors
/// What the system says.
pub fn bind_socket(listen: SocketAddr) -> io::Result<UdpSocket> {
    let is_both = listen.ip() == Ipv6Addr::UNSPECIFIED;
    let socket = match socket2::Socket::new(socket2::Domain::for_address(listen), socket2::Type::DGRAM, None)
    {
        Err(_) if is_both => return bind_socket((Ipv4Addr::UNSPECIFIED, listen.port()).into()),
        socket => socket?,
    };
    if is_both {
        socket.set_only_v6(false)?;
    }
    // Systems cap it silently; less is slower, not wrong.
    drop(socket.set_recv_buffer_size(RECEIVE_BUFFER));
    socket.set_nonblocking(true)?;
    socket.bind(&listen.into())?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use zipnet_core::key::NodeSecret;

    use super::*;

    fn identity(number: u8) -> Identity {
        Identity::from_secret(&NodeSecret::from_bytes([number; 32]))
    }

    fn peer(number: u8) -> PeerId {
        identity(number).peer()
    }

    fn link_at(number: u8, listen: &str) -> QuicLink {
        QuicLink::bind(&identity(number), listen.parse().unwrap(), None, Limits { vector_bytes: 1024 })
            .unwrap()
    }

    fn link(number: u8) -> QuicLink {
        link_at(number, "127.0.0.1:0")
    }

    async fn connect(link: &QuicLink, found: Vec<SocketAddr>, wanted: &[PeerId]) -> Result<PeerId, String> {
        let (name, until) = (Address("all.test:1".to_owned()), Instant::now() + HANDSHAKE_TIMEOUT);
        link.connect(&name, found.into_iter(), wanted, until).await.map(|connection| connection.peer())
    }

    #[tokio::test]
    async fn a_dead_address_holds_up_none_behind_it() {
        let (mine, other) = (link(1), link(2));
        // Takes packets and answers none.
        let dead = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (silent, alive) = (dead.local_addr().unwrap(), other.local_address().unwrap());
        for order in [vec![silent, alive], vec![alive, silent], vec![silent, silent, silent, alive]] {
            assert_eq!(connect(&mine, order, &[]).await, Ok(peer(2)));
        }
        assert_eq!(connect(&mine, Vec::new(), &[]).await, Err("the name has no address".to_owned()));
    }

    #[tokio::test]
    async fn of_several_live_addresses_the_one_with_the_wanted_peer_is_used() {
        let (mine, others) = (link(1), [link(2), link(3), link(4)]);
        let all: Vec<_> = others.iter().map(|other| other.local_address().unwrap()).collect();
        for number in 2..=4 {
            assert_eq!(connect(&mine, all.clone(), &[peer(number)]).await, Ok(peer(number)));
        }
        let address = others[0].address();
        assert_eq!(mine.dial_for(&address, &[peer(9)]).await.unwrap().peer(), peer(2));
        let why = mine.why_unreachable(&address).unwrap();
        assert!(why.starts_with(&format!("another peer, {}, answers there", peer(2).short())), "{why}");
    }

    #[tokio::test]
    async fn the_default_socket_dials_both_families_and_an_ipv4_socket_names_the_setting() {
        let (both, v4) = (link_at(1, "[::]:0"), link(2));
        assert_eq!(connect(&both, vec![v4.local_address().unwrap()], &[]).await, Ok(peer(2)));
        let why = connect(&v4, vec!["[::1]:9".parse().unwrap()], &[]).await.unwrap_err();
        assert!(why.contains("listen on [::] (ZIPNET_LISTEN)"), "{why}");
        if UdpSocket::bind("[::1]:0").is_ok() {
            let v6 = link_at(3, "[::1]:0");
            assert_eq!(connect(&both, vec![v6.local_address().unwrap()], &[]).await, Ok(peer(3)));
        }
    }
}
