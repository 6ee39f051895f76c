//! Connections over QUIC. A node's public key is its [`PeerId`], which is all that the handshake authenticates.
//!
//! Each connection has one stream per channel and direction, so that a snapshot cannot block a heartbeat. Gossip uses
//! datagrams. Until the node trusts an inbound peer, message size and rate are limited to what a client needs.
//!
//! - [`framing`]: messages on a stream
//! - `connection`: one connection; `inbound` and `outbound`: its two halves
//! - `dial`, `listener`: open and accept connections; `waiting`: those that may be evicted
//! - `tunnel`: QUIC over TCP; [`packets`]: its frames; `proxy`: its stream through a proxy
//! - `reset`: ends the connections of a crashed process
//! - [`tls`]: TLS with raw public keys; `hybrid`: its post-quantum key exchange
//! - `unanswered`, `old_peers`: warnings about bootstrap peers, and about peers of other releases

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quinn::{AckFrequencyConfig, IdleTimeout, TransportConfig, VarInt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_link::admin::orders::DEAD_AFTER;
use zipnet_link::config::Proxy;
use zipnet_link::connection::allowance::Allowance;
use zipnet_link::connection::gossip::DATAGRAM_BYTES_MAX;
use zipnet_link::connection::limits::TurnedAway;
use zipnet_link::connection::route::Route;
use zipnet_link::connection::transport::{Address, Channel, IDLE_TIMEOUT, Link, LinkError};
use zipnet_link::status::{Diagnostic, PROXY_FAILED};

use crate::addresses::tcp_not_bound;

mod connection;
mod dial;
pub mod framing;
mod hybrid;
mod inbound;
mod listener;
mod old_peers;
mod outbound;
#[doc(hidden)]
pub mod packets;
mod proxy;
mod reset;
#[cfg(test)]
mod tests;
pub mod tls;
mod tunnel;
mod unanswered;
mod waiting;

pub use connection::QuicConnection;
use dial::{Dial, Failures};
use listener::{Listener, TcpAcceptor};
use tunnel::Tunnels;
pub use unanswered::Unanswered;

const _: () = assert!(DEAD_AFTER.as_secs() > IDLE_TIMEOUT.as_secs() + KEEP_ALIVE.as_secs());
/// The interval between keep-alives on an idle connection.
const KEEP_ALIVE: Duration = Duration::from_secs(3);
/// How many packets a client lets its peer receive before the peer must acknowledge them at once. A default envelope has
/// fewer, so its acknowledgement shares a packet with the flow control update that reading it causes.
const UNACKNOWLEDGED_MAX: u32 = 16;
/// The time limit for inbound and outbound handshakes over UDP.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for both handshakes of a tunnel, which take three round trips through Tor.
const TUNNEL_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of established connections that the node has not accepted yet.
const BACKLOG_MAX: usize = 1_024;
/// The pause between two attempts to bind a TCP port that is taken.
const BIND_RETRY: Duration = Duration::from_secs(2);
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
    socket: Socket,
    tunnels: Arc<Tunnels>,
    address: Address,
    limits: Limits,
    listener: Listener,
    incoming: tokio::sync::Mutex<mpsc::Receiver<QuicConnection>>,
    /// The addresses whose last dial failed.
    failures: Mutex<BTreeMap<Address, Failures>>,
    /// The message for the operator while the TCP port cannot be bound.
    tcp_failure: Arc<Mutex<Option<String>>>,
    /// The tasks that accept handshakes. They keep the ports open until this is dropped.
    accepting: Mutex<JoinSet<()>>,
}

/// What a process sends from. With a proxy it has no UDP socket, so no code can bypass the proxy.
enum Socket {
    Udp(Udp),
    Proxy(proxy::Connector),
}

struct Udp {
    endpoint: quinn::Endpoint,
    local: SocketAddr,
    /// The configuration of outbound connections.
    client: Box<rustls::ClientConfig>,
    client_transport: Mutex<Arc<TransportConfig>>,
    /// Whether the node may also dial over TCP.
    falls_back: AtomicBool,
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
        let transport = Arc::new(transport(limits));
        let mut server = quinn::ServerConfig::with_crypto(Arc::new(tls::server(identity)));
        server.transport_config(Arc::clone(&transport)).migration(true);

        let socket = bind_socket(listen)?;
        let local = socket.local_addr()?;
        let config = reset::endpoint_config(identity, local);
        let endpoint = quinn::Endpoint::new(config, Some(server), socket, Arc::new(quinn::TokioRuntime))?;

        let udp = Udp {
            endpoint: endpoint.clone(),
            local,
            client: Box::new(tls::client_config(identity)),
            client_transport: Mutex::new(transport),
            falls_back: false.into(),
        };
        let address = advertise.unwrap_or_else(|| Address(reachable(local).to_string()));
        let link = Self::new(identity, Socket::Udp(udp), address, limits);
        lock(&link.0.accepting).spawn(link.0.listener.clone().accept_udp(endpoint));
        Ok(link)
    }

    /// A link that only dials, and only through this proxy. It opens no port, and resolves only the proxy's name.
    #[must_use]
    pub(crate) fn through_proxy(identity: &Identity, proxy: Proxy, limits: Limits) -> Self {
        let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        Self::new(identity, Socket::Proxy(proxy::Connector::new(proxy)), Address(nowhere.to_string()), limits)
    }

    fn new(identity: &Identity, socket: Socket, address: Address, limits: Limits) -> Self {
        let (accepted, incoming) = mpsc::channel(BACKLOG_MAX);
        Self(Arc::new(Inner {
            socket,
            tunnels: Arc::new(Tunnels::new(identity, limits)),
            address,
            limits,
            listener: Listener::new(accepted, limits),
            incoming: tokio::sync::Mutex::new(incoming),
            failures: Mutex::default(),
            tcp_failure: Arc::default(),
            accepting: Mutex::default(),
        }))
    }

    /// The bound socket address.
    ///
    /// # Errors
    /// If the link uses a proxy, and so has none.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.udp().map(|udp| udp.local).ok_or_else(|| io::Error::other("a link through a proxy has no port"))
    }

    /// Also accepts connections over TCP, at the address of the UDP socket. While that port is taken, it keeps trying, and
    /// the status has a note. Returns that note's text if the first attempt has failed.
    ///
    /// # Errors
    /// If the link uses a proxy, or the limit on open files is unknown.
    pub fn listen_on_tcp(&self) -> io::Result<Option<String>> {
        let address = self.local_address()?;
        let acceptor =
            TcpAcceptor::new(self.0.listener.clone(), Arc::clone(&self.0.tunnels), listener::tcp_limits()?);
        let failure = Arc::clone(&self.0.tcp_failure);
        let bind = move || {
            let bound = listener::bind_tcp(address);
            *lock(&failure) = bound.as_ref().err().map(|reason| tcp_not_bound(address, reason));
            bound
        };

        let mut bound = bind();
        let first_failure = lock(&self.0.tcp_failure).clone();
        lock(&self.0.accepting).spawn(async move {
            loop {
                if let Ok(port) = bound {
                    return acceptor.accept_all(port).await;
                }
                tokio::time::sleep(BIND_RETRY).await;
                bound = bind();
            }
        });
        Ok(first_failure)
    }

    /// Why the proxy has recently given no connection, with a next step.
    #[must_use]
    pub fn proxy_failure(&self) -> Option<String> {
        match &self.0.socket {
            Socket::Udp(_) => None,
            Socket::Proxy(connector) => connector.failure(),
        }
    }

    /// Stops accepting inbound connections, and asks for fewer acknowledgements on later dials. Clients call this, since
    /// peers never need to dial them.
    pub fn only_dial(&self) {
        let Some(udp) = self.udp() else { return };
        udp.endpoint.set_server_config(None);
        *lock(&udp.client_transport) = Arc::new(dialling_transport(self.0.limits));
    }

    /// Offers TCP as a second route. The endpoint decides when to take it.
    pub(crate) fn fall_back_to_tcp(&self) {
        if let Some(udp) = self.udp() {
            udp.falls_back.store(true, Ordering::Relaxed);
        }
    }

    /// Passes on a warning when it refuses a peer of another release, at most every few minutes.
    pub fn warn_of_old_peers(&self, warn: impl Fn(&str) + Send + Sync + 'static) {
        self.0.listener.old_peers.report_to(Box::new(warn));
    }

    /// Why the last dial of `address` failed, if it did.
    #[must_use]
    pub fn why_unreachable(&self, address: &Address) -> Option<String> {
        lock(&self.0.failures).get(address).map(Failures::to_string)
    }

    /// Waits up to `within`, ideally [`FAREWELL`], for closed connections to drain, then closes the rest.
    pub async fn shut_down(&self, within: Duration) {
        self.only_dial();
        lock(&self.0.accepting).abort_all();

        let udp = async {
            let Some(Udp { endpoint, .. }) = self.udp() else { return };
            // Connections that outlast the timeout are closed below.
            drop(timeout(within, endpoint.wait_idle()).await);
            endpoint.close(VarInt::from_u32(0), b"");
        };
        tokio::join!(udp, self.0.tunnels.shut_down(within));
    }

    fn udp(&self) -> Option<&Udp> {
        match &self.0.socket {
            Socket::Udp(udp) => Some(udp),
            Socket::Proxy(_) => None,
        }
    }
}

fn time_since(start: Instant) -> Time {
    Time(u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
        let route = if self.udp().is_some() { Route::Udp } else { Route::Proxy };
        Dial::new(&self.0, address, wanted).run(route).await
    }

    fn can_fall_back(&self) -> bool {
        self.udp().is_some_and(|udp| udp.falls_back.load(Ordering::Relaxed))
    }

    async fn dial_over_tcp(&self, address: &Address, wanted: &[PeerId]) -> Result<QuicConnection, LinkError> {
        if !self.can_fall_back() {
            return Err(LinkError::Unreachable);
        }
        Dial::new(&self.0, address, wanted).run(Route::Tcp).await
    }

    async fn accept(&self) -> Result<QuicConnection, LinkError> {
        self.0.incoming.lock().await.recv().await.ok_or(LinkError::Closed(0))
    }

    fn turned_away(&self) -> TurnedAway {
        *lock(&self.0.listener.turned_away)
    }

    fn notes(&self) -> Vec<Diagnostic> {
        let no_tcp = lock(&self.0.tcp_failure).clone().map(|text| Diagnostic::new("no-tcp", &[], text));
        let proxy_failed = self.proxy_failure().map(|text| Diagnostic::new(PROXY_FAILED, &[], text));
        no_tcp.into_iter().chain(proxy_failed).collect()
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

/// The configuration of a node that only dials.
fn dialling_transport(limits: Limits) -> TransportConfig {
    let mut acknowledgements = AckFrequencyConfig::default();
    acknowledgements.ack_eliciting_threshold(VarInt::from_u32(UNACKNOWLEDGED_MAX));
    let mut transport = transport(limits);
    transport.ack_frequency_config(Some(acknowledgements));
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
    let socket = match socket_for(listen, socket2::Type::DGRAM) {
        Err(_) if listen.ip() == Ipv6Addr::UNSPECIFIED => {
            return bind_socket((Ipv4Addr::UNSPECIFIED, listen.port()).into());
        }
        socket => socket?,
    };
    // The OS may silently cap the size. A smaller buffer only costs throughput.
    drop(socket.set_recv_buffer_size(RECEIVE_BUFFER));
    socket.bind(&listen.into())?;
    Ok(socket.into())
}

/// A socket that does not block, and that covers IPv4 too if it is for `[::]`.
fn socket_for(address: SocketAddr, kind: socket2::Type) -> io::Result<socket2::Socket> {
    let socket = socket2::Socket::new(socket2::Domain::for_address(address), kind, None)?;
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        socket.set_only_v6(false)?;
    }
    socket.set_nonblocking(true)?;
    Ok(socket)
}
