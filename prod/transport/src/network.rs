//! Connections over QUIC. A node's public key is its [`PeerId`], which is all that the handshake authenticates.
//!
//! Each connection has one stream per channel and direction, so that a snapshot cannot block a heartbeat. Gossip uses
//! datagrams. Until the node trusts an inbound peer, message size and rate are limited to what a client needs.
//!
//! - [`framing`]: messages on a stream
//! - `connection`: one connection; `inbound` and `outbound`: its two halves
//! - `reset`: ends the connections of a crashed process
//! - [`tls`]: TLS with raw public keys
//! - `unanswered`: warnings about bootstrap peers

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quinn::{AckFrequencyConfig, IdleTimeout, TransportConfig, VarInt};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout, timeout_at};
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::connection::allowance::Allowance;
use zipnet_link::connection::gossip::DATAGRAM_BYTES_MAX;
use zipnet_link::connection::limits::{self, Origin, PendingHandshakes};
use zipnet_link::connection::transport::{Address, Channel, Connection, IDLE_TIMEOUT, Link, LinkError};

mod connection;
pub mod framing;
mod inbound;
mod outbound;
mod reset;
pub mod tls;
mod unanswered;

pub use connection::QuicConnection;
pub use unanswered::Unanswered;

/// How long a connection to a dead peer can appear alive. The first packet sent after the peer goes silent restarts the
/// idle timer, and that happens with the next keep-alive at the latest.
pub const DEAD_AFTER: Duration = Duration::from_secs(14);
const _: () = assert!(DEAD_AFTER.as_secs() > IDLE_TIMEOUT.as_secs() + KEEP_ALIVE.as_secs());
/// The interval between keep-alives on an idle connection.
const KEEP_ALIVE: Duration = Duration::from_secs(3);
/// How many packets a client lets its peer receive before the peer must acknowledge them at once. A default envelope has
/// fewer, so its acknowledgement shares a packet with the flow control update that reading it causes.
const UNACKNOWLEDGED_MAX: u32 = 16;
/// The time limit for inbound and outbound handshakes.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The delay between dials to successive addresses of one name.
const HEAD_START: Duration = Duration::from_millis(250);
/// The maximum number of addresses dialled for one name.
const ADDRESSES_MAX: usize = 8;
const _: () = assert!(HEAD_START.as_millis() * (ADDRESSES_MAX as u128) < HANDSHAKE_TIMEOUT.as_millis() / 2);
/// The hard limit on connections. It leaves room for opening and closing ones above the number that
/// [`zipnet_link::connection::limits`] lets the node keep.
const CONNECTIONS_MAX: usize = 2 * limits::CONNECTIONS_MAX;
/// With this many pending handshakes, new peers must first validate their address with a QUIC retry.
const HANDSHAKES_BEFORE_RETRY: usize = 64;
/// The maximum number of pending handshakes. At the limit, a new one evicts a slow one.
const HANDSHAKES_MAX: usize = 1_024;
/// The maximum number of pending handshakes from one network address.
const HANDSHAKES_PER_ADDRESS: usize = HANDSHAKES_MAX / 4;
/// The maximum number of established connections that the node has not accepted yet.
const BACKLOG_MAX: usize = 1_024;
/// The socket's receive buffer, sized to hold one round of a hundred clients while the process is busy.
const RECEIVE_BUFFER: usize = 4 << 20;
/// How long a stopping node waits for its final messages to be delivered.
pub const FAREWELL: Duration = Duration::from_millis(700);

/// Per-connection size and rate limits, derived from the vector size.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The bytes of one round's vector.
    pub vector_bytes: usize,
}

impl Limits {
    const fn allowance(self) -> Allowance {
        Allowance::new(self.vector_bytes)
    }

    /// The receive window: the maximum number of bytes received on a connection but not yet read.
    fn window(self, trusted: bool) -> VarInt {
        let message = self.allowance().message_bytes(Channel::Protocol, false);
        let window = if trusted { 4 << 20 } else { message.saturating_mul(4) };
        VarInt::try_from(u64::try_from(window).unwrap_or(u64::MAX)).unwrap_or(VarInt::MAX)
    }
}

/// The QUIC endpoint of a process. Clones share it.
#[derive(Clone)]
pub struct QuicLink(Arc<Inner>);

struct Inner {
    endpoint: quinn::Endpoint,
    /// The configuration of outbound connections.
    client: Mutex<quinn::ClientConfig>,
    address: Address,
    limits: Limits,
    incoming: tokio::sync::Mutex<mpsc::Receiver<QuicConnection>>,
    /// The operator's message for each address whose last dial failed.
    failures: Mutex<BTreeMap<Address, String>>,
    /// The task that accepts handshakes. It keeps the port open.
    accepting: AbortHandle,
}

impl QuicLink {
    /// Binds the endpoint. Call it within a tokio runtime. `advertise` is the address that peers should dial. It
    /// defaults to the bound address or, for a wildcard address, to the source address that the OS would choose.
    ///
    /// # Errors
    /// If the socket cannot be bound, usually because the port is in use.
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
        let config = reset::endpoint_config(identity, socket.local_addr()?);
        let endpoint = quinn::Endpoint::new(config, Some(server), socket, runtime)?;
        let address = match advertise {
            Some(address) => address,
            None => Address(reachable(endpoint.local_addr()?).to_string()),
        };
        let (accepted, incoming) = mpsc::channel(BACKLOG_MAX);
        let accepting = tokio::spawn(accept(endpoint.clone(), accepted, limits)).abort_handle();
        let incoming = tokio::sync::Mutex::new(incoming);
        let (client, failures) = (Mutex::new(client), Mutex::default());
        Ok(Self(Arc::new(Inner { endpoint, client, address, limits, incoming, failures, accepting })))
    }

    /// The bound socket address.
    ///
    /// # Errors
    /// If the OS reports an error.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.0.endpoint.local_addr()
    }

    /// Stops accepting inbound connections, and asks for fewer acknowledgements on later dials. Clients call this, since
    /// peers never need to dial them.
    pub fn only_dial(&self) {
        self.0.endpoint.set_server_config(None);
        let mut acknowledgements = AckFrequencyConfig::default();
        acknowledgements.ack_eliciting_threshold(VarInt::from_u32(UNACKNOWLEDGED_MAX));
        let mut transport = transport(self.0.limits);
        transport.ack_frequency_config(Some(acknowledgements));
        self.client().transport_config(Arc::new(transport));
    }

    fn client(&self) -> MutexGuard<'_, quinn::ClientConfig> {
        self.0.client.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Why the last dial of `address` failed, if it did.
    #[must_use]
    pub fn why_unreachable(&self, address: &Address) -> Option<String> {
        self.failures().get(address).cloned()
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<Address, String>> {
        self.0.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the first connection to a `wanted` peer, or to any peer if `wanted` is empty. Falls back to the first
    /// peer that answered. Handshakes are staggered and run concurrently, so a dead address does not block later ones.
    async fn connect(
        &self,
        address: &Address,
        found: impl Iterator<Item = SocketAddr>,
        wanted: &[PeerId],
        until: Instant,
    ) -> Result<QuicConnection, String> {
        let Inner { endpoint, limits, .. } = &*self.0;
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
            let config = self.client().clone();
            let connecting = endpoint
                .connect_with(config, to, tls::SERVER_NAME)
                .map_err(|reason| format!("{to} cannot be dialled: {reason}"))?;
            let quic =
                connecting.await.map_err(|reason| format!("the handshake with {to} failed: {reason}"))?;
            QuicConnection::new(quic, Some(address.clone()), *limits)
                .ok_or_else(|| format!("{to} presented no key"))
        };
        let found = found.take(ADDRESSES_MAX).zip(0..);
        let mut attempts: FuturesUnordered<_> =
            found.map(|(to, place)| handshake(to, HEAD_START * place)).collect();
        let (mut why, mut other) = ("the name has no address".to_owned(), None);
        loop {
            match timeout_at(until, attempts.next()).await {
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

    /// Waits up to `within`, ideally [`FAREWELL`], for closed connections to drain, then closes the rest.
    pub async fn shut_down(&self, within: Duration) {
        self.only_dial();
        // Connections that outlast the timeout are closed below.
        drop(timeout(within, self.0.endpoint.wait_idle()).await);
        self.0.endpoint.close(VarInt::from_u32(0), b"");
    }
}

impl Drop for Inner {
    /// Releases the port once the last connection is gone, even without a call to `shut_down`.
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

/// Pending inbound handshakes and the handles that abort them.
struct Handshakes {
    pending: PendingHandshakes,
    running: BTreeMap<u64, AbortHandle>,
    last: u64,
    began: Instant,
}

impl Handshakes {
    fn new() -> Self {
        let pending = PendingHandshakes::new(HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS);
        Self { pending, running: BTreeMap::new(), last: 0, began: Instant::now() }
    }

    /// Admits a handshake, evicting a slow one if necessary, and returns its id. Returns `None` if there is no room.
    fn begin(&mut self, from: IpAddr) -> Option<u64> {
        let now = Time(u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX));
        self.last = self.last.wrapping_add(1);
        if let Some(slow) = self.pending.enter(now, self.last, Some(Origin::of(from))).ok()? {
            self.running.remove(&slow).inspect(AbortHandle::abort);
        }
        Some(self.last)
    }

    /// Removes a finished handshake.
    fn end(&mut self, number: u64) {
        self.pending.leave(number);
        self.running.remove(&number);
    }
}

/// Accepts inbound handshakes, subject to the connection and handshake limits.
async fn accept(endpoint: quinn::Endpoint, accepted: mpsc::Sender<QuicConnection>, limits: Limits) {
    let handshakes = Arc::new(Mutex::new(Handshakes::new()));
    while let Some(incoming) = endpoint.accept().await {
        if endpoint.open_connections() >= CONNECTIONS_MAX {
            incoming.refuse();
            continue;
        }
        let mut waiting = handshakes.lock().unwrap_or_else(PoisonError::into_inner);
        if waiting.pending.len() >= HANDSHAKES_BEFORE_RETRY && !incoming.remote_address_validated() {
            // A retry fails only if the address is already validated.
            drop(incoming.retry());
            continue;
        }
        let Some(number) = waiting.begin(incoming.remote_address().ip()) else {
            incoming.refuse();
            continue;
        };
        let (shared, accepted) = (Arc::clone(&handshakes), accepted.clone());
        let task = tokio::spawn(async move {
            let established = match incoming.accept() {
                Ok(connecting) => timeout(HANDSHAKE_TIMEOUT, connecting).await.ok().and_then(Result::ok),
                Err(_) => None,
            };
            shared.lock().unwrap_or_else(PoisonError::into_inner).end(number);
            if let Some(connection) = established.and_then(|quic| QuicConnection::new(quic, None, limits)) {
                drop(accepted.send(connection).await);
            }
        });
        // The task needs the lock to remove its entry, so the removal cannot precede this insertion.
        waiting.running.insert(number, task.abort_handle());
    }
}

/// The most bytes that quinn keeps for a peer until they are acknowledged.
const SEND_WINDOW: u64 = 8 << 20;

fn transport(limits: Limits) -> TransportConfig {
    let mut transport = TransportConfig::default();
    let idle = IdleTimeout::try_from(IDLE_TIMEOUT).expect("the idle timeout is out of range for QUIC");
    transport
        .max_idle_timeout(Some(idle))
        .keep_alive_interval(Some(KEEP_ALIVE))
        .max_concurrent_bidi_streams(VarInt::from_u32(0))
        // One for each channel.
        .max_concurrent_uni_streams(VarInt::from_u32(4))
        .stream_receive_window(VarInt::from_u32(2 << 20))
        .receive_window(limits.window(false))
        .send_window(SEND_WINDOW)
        .datagram_receive_buffer_size(Some(64 * DATAGRAM_BYTES_MAX))
        .datagram_send_buffer_size(64 * DATAGRAM_BYTES_MAX);
    transport
}

/// The address at which peers on the same network can most likely reach a socket bound to `bound`.
#[must_use]
pub fn reachable(bound: SocketAddr) -> SocketAddr {
    if !bound.ip().is_unspecified() {
        return bound;
    }
    // Connecting a UDP socket sends nothing, but makes the OS choose a source address.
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

/// Binds a node's UDP socket. `[::]` is dual-stack, and falls back to IPv4 on a machine without IPv6.
///
/// # Errors
/// If the OS reports an error.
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
    // The OS may silently cap the size. A smaller buffer only costs throughput.
    drop(socket.set_recv_buffer_size(RECEIVE_BUFFER));
    socket.set_nonblocking(true)?;
    socket.bind(&listen.into())?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::NodeSecret;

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

    #[test]
    fn a_restarted_peer_ends_the_connection_of_its_crashed_process() {
        let [own, crashing] = [(); 2].map(|()| tokio::runtime::Runtime::new().unwrap());
        let (mine, other) = (own.block_on(async { link(1) }), crashing.block_on(async { link(2) }));
        let address = other.address();
        let connection = own.block_on(mine.dial(&address)).unwrap();
        let theirs = crashing.block_on(other.accept()).unwrap();
        crashing.block_on(async { theirs.send(Channel::Control, vec![1].into()) }).unwrap();
        own.block_on(connection.receive()).unwrap();
        // A dropped connection says goodbye in a task, which a runtime that has ended does not run.
        let ended = crashing.handle().clone();
        drop(crashing);
        ended.block_on(async { drop((theirs, other)) });
        own.block_on(async {
            let _restarted = link_at(2, &address.0);
            connection.send(Channel::Control, vec![1].into()).unwrap();
            let ended = timeout(IDLE_TIMEOUT - KEEP_ALIVE, connection.receive()).await;
            assert_eq!(ended, Ok(Err(LinkError::Closed(0))));
        });
    }

    #[tokio::test]
    async fn a_dead_address_holds_up_none_behind_it() {
        let (mine, other) = (link(1), link(2));
        // Receives packets but never replies.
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
