//! Opens connections: over UDP, over TCP, or only through a proxy. The endpoint chooses between the first two.

use core::fmt;
use core::time::Duration;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::route::Route;
use zipnet_link::connection::transport::{Address, LinkError};

use super::tls::WantedKeys;
use super::{
    HANDSHAKE_TIMEOUT, Inner, QuicConnection, Socket, TUNNEL_HANDSHAKE_TIMEOUT, Udp, lock, proxy, tls,
};

/// The delay between dials to successive addresses of one name.
const HEAD_START: Duration = Duration::from_millis(250);
/// The maximum number of addresses dialled for one name.
const ADDRESSES_MAX: usize = 8;
const _: () = assert!(HEAD_START.as_millis() * (ADDRESSES_MAX as u128) < HANDSHAKE_TIMEOUT.as_millis() / 2);

/// The error is the operator's message.
type Dialled = Result<QuicConnection, String>;

/// The operator's messages for the dials of one address that have failed since the last success.
#[derive(Default)]
pub(super) struct Failures {
    /// Over UDP, or through the proxy.
    first_route: Option<String>,
    over_tcp: Option<String>,
}

/// One dial of an address, on one route.
pub(super) struct Dial<'a> {
    link: &'a Inner,
    address: &'a Address,
    wanted: Arc<WantedKeys>,
}

impl<'a> Dial<'a> {
    /// Any peer will do if `wanted` is empty.
    pub(super) fn new(link: &'a Inner, address: &'a Address, wanted: &[PeerId]) -> Self {
        Self { link, address, wanted: WantedKeys::new(wanted) }
    }

    /// Dials, and notes why that has failed. A link with a proxy takes no other route.
    pub(super) async fn run(&self, route: Route) -> Result<QuicConnection, LinkError> {
        let dialled = match &self.link.socket {
            Socket::Udp(udp) => self.directly(udp, route).await,
            Socket::Proxy(proxy) => self.through(proxy).await,
        };

        let mut failures = lock(&self.link.failures);
        match dialled {
            Ok(connection) => {
                failures.remove(self.address);
                Ok(connection)
            }
            Err(why) => {
                let why = Some(self.explain(why));
                let failures = failures.entry(self.address.clone()).or_default();
                match route {
                    Route::Udp | Route::Proxy => failures.first_route = why,
                    Route::Tcp => failures.over_tcp = why,
                }
                Err(LinkError::Unreachable)
            }
        }
    }

    /// A wrong peer says more than the failures at a name's other addresses.
    fn explain(&self, why: String) -> String {
        match self.wanted.refused() {
            Some(peer) => {
                format!("another peer, {}, answers there; check the peer id and the address", peer.short())
            }
            None => why,
        }
    }

    async fn through(&self, connector: &proxy::Connector) -> Dialled {
        let stream = connector.connect(self.address).await?;
        self.tunnel(stream, Route::Proxy).await
    }

    async fn directly(&self, udp: &Udp, route: Route) -> Dialled {
        let until = Instant::now() + HANDSHAKE_TIMEOUT;
        let found = match timeout_at(until, tokio::net::lookup_host(&self.address.0)).await {
            Ok(Ok(found)) => Vec::from_iter(found.take(ADDRESSES_MAX)),
            Ok(Err(reason)) => return Err(format!("the name does not resolve ({reason})")),
            Err(_) => {
                return Err(format!("the name does not resolve within {} s", HANDSHAKE_TIMEOUT.as_secs()));
            }
        };

        if route == Route::Tcp {
            self.first_to_answer(udp, &found, |to| self.over_tcp(udp, to, until)).await
        } else {
            self.over_udp(udp, &found, until).await
        }
    }

    pub(super) async fn over_udp(&self, udp: &Udp, found: &[SocketAddr], until: Instant) -> Dialled {
        let handshake = async |to: SocketAddr| {
            let config = tls::client_for(&udp.client, &self.wanted, &lock(&udp.client_transport));
            let connecting = udp
                .endpoint
                .connect_with(config, to, tls::SERVER_NAME)
                .map_err(|reason| format!("{to} cannot be dialled: {reason}"))?;
            let quic = timeout_at(until, connecting).await.map_err(|_| no_answer(HANDSHAKE_TIMEOUT))?;
            let quic =
                quic.map_err(|reason| format!("the handshake with {to} failed: {}", tls::explain(&reason)))?;
            QuicConnection::new(quic, Route::Udp, Some(self.address.clone()), self.link.limits)
                .ok_or_else(|| format!("{to} presented no key"))
        };
        self.first_to_answer(udp, found, &handshake).await
    }

    async fn over_tcp(&self, udp: &Udp, to: SocketAddr, until: Instant) -> Dialled {
        let stream = timeout_at(until, open_stream(udp.local, to)).await.map_err(|_| "no answer")?;
        self.tunnel(stream.map_err(|reason| reason.to_string())?, Route::Tcp).await
    }

    async fn tunnel(&self, stream: TcpStream, route: Route) -> Dialled {
        let tunnel = timeout(TUNNEL_HANDSHAKE_TIMEOUT, self.link.tunnels.dial(stream, &self.wanted)).await;
        let tunnel = tunnel.map_err(|_| no_answer(TUNNEL_HANDSHAKE_TIMEOUT))?;
        let tunnel = tunnel.map_err(|reason| format!("the handshake failed: {reason}"))?;

        let connection =
            QuicConnection::new(tunnel.quic.clone(), route, Some(self.address.clone()), self.link.limits);
        let connection = connection.ok_or("the node presented no key")?;
        drop(tokio::spawn(tunnel.run()));
        Ok(connection)
    }

    /// Returns the first connection that succeeds. The attempts are staggered and run concurrently, so a dead address
    /// does not block later ones.
    async fn first_to_answer<F: Future<Output = Dialled>>(
        &self,
        udp: &Udp,
        found: &[SocketAddr],
        attempt: impl Fn(SocketAddr) -> F,
    ) -> Dialled {
        let mut attempts = FuturesUnordered::new();
        for (to, place) in found.iter().copied().zip(0..) {
            let attempt = usable(udp.local, to).map(&attempt);
            attempts.push(async move {
                let attempt = attempt?;
                sleep(HEAD_START * place).await;
                attempt.await
            });
        }

        let mut why = "the name has no address".to_owned();
        while let Some(result) = attempts.next().await {
            match result {
                Ok(connection) => return Ok(connection),
                Err(reason) => why = reason,
            }
        }
        Err(why)
    }
}

impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.first_route, &self.over_tcp) {
            (Some(udp), Some(tcp)) if udp != tcp => write!(f, "{udp}; over TCP: {tcp}"),
            (Some(why), _) => f.write_str(why),
            (None, Some(tcp)) => write!(f, "over TCP: {tcp}"),
            (None, None) => Ok(()),
        }
    }
}

/// Connects from the address of the UDP socket, so that `ZIPNET_LISTEN` chooses the interface for both.
async fn open_stream(local: SocketAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if !local.ip().is_unspecified() {
        socket.bind((local.ip().to_canonical(), 0).into())?;
    }
    socket.connect(to).await
}

/// The form of an address that a socket at `local` can dial.
fn usable(local: SocketAddr, to: SocketAddr) -> Result<SocketAddr, String> {
    let ip = to.ip().to_canonical();
    if ip.is_ipv4() {
        Ok((ip, to.port()).into())
    } else if local.is_ipv6() {
        Ok(to)
    } else {
        Err(format!("{to} is an IPv6 address, and this node uses IPv4 only: listen on [::] (ZIPNET_LISTEN)"))
    }
}

fn no_answer(within: Duration) -> String {
    format!("no answer within {} s", within.as_secs())
}
