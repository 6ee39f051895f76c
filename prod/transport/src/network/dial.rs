//! Opens connections: over UDP, over TCP when UDP fails, or only through a proxy.

use core::pin::pin;
use core::time::Duration;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::StreamExt as _;
use futures_util::future::{Either, select};
use futures_util::stream::FuturesUnordered;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use zipnet_core::types::id::PeerId;
use zipnet_link::connection::route::{Route, UDP_HEAD_START};
use zipnet_link::connection::transport::{Address, Connection as _};

use super::fallback::return_to_udp;
use super::{HANDSHAKE_TIMEOUT, Inner, QuicConnection, Socket, TUNNEL_HANDSHAKE_TIMEOUT, Udp, proxy, tls};

/// The delay between dials to successive addresses of one name.
const HEAD_START: Duration = Duration::from_millis(250);
/// The maximum number of addresses dialled for one name.
const ADDRESSES_MAX: usize = 8;
const _: () = assert!(HEAD_START.as_millis() * (ADDRESSES_MAX as u128) < HANDSHAKE_TIMEOUT.as_millis() / 2);

/// The error is the operator's message.
type Dialled = Result<QuicConnection, String>;

/// One dial of an address.
pub(super) struct Dial<'a> {
    pub(super) link: &'a Arc<Inner>,
    pub(super) address: &'a Address,
    /// Any peer will do if this is empty.
    pub(super) wanted: &'a [PeerId],
}

impl Dial<'_> {
    pub(super) async fn run(&self) -> Dialled {
        match &self.link.socket {
            Socket::Udp(udp) => self.directly(udp).await,
            Socket::Proxy(proxy) => self.through(proxy).await,
        }
    }

    pub(super) fn is_wanted(&self, connection: &QuicConnection) -> bool {
        self.wanted.is_empty() || self.wanted.contains(&connection.peer())
    }

    async fn through(&self, connector: &proxy::Connector) -> Dialled {
        let stream = connector.connect(self.address).await?;
        self.tunnel(stream, Route::Proxy).await
    }

    async fn directly(&self, udp: &Udp) -> Dialled {
        let until = Instant::now() + HANDSHAKE_TIMEOUT;
        let found = match timeout_at(until, tokio::net::lookup_host(&self.address.0)).await {
            Ok(Ok(found)) => Vec::from_iter(found.take(ADDRESSES_MAX)),
            Ok(Err(reason)) => return Err(format!("the name does not resolve ({reason})")),
            Err(_) => {
                return Err(format!("the name does not resolve within {} s", HANDSHAKE_TIMEOUT.as_secs()));
            }
        };

        if !udp.falls_back.load(Ordering::Relaxed) {
            return self.over_udp(udp, &found, until).await;
        }

        let connection = if udp.records.is_avoided(self.address) {
            self.preferring_tcp(udp, &found, until).await?
        } else {
            self.preferring_udp(udp, &found, until).await?
        };
        if connection.route() == Route::Udp {
            drop(tokio::spawn(udp.records.clone().follow(self.address.clone(), connection.downgrade())));
        }
        Ok(connection)
    }

    async fn preferring_tcp(&self, udp: &Udp, found: &[SocketAddr], until: Instant) -> Dialled {
        match self.first_wanted(udp, found, |to| self.over_tcp(udp, to, until)).await {
            Ok(connection) if self.is_wanted(&connection) => Ok(connection),
            Ok(_) | Err(_) => self.over_udp(udp, found, Instant::now() + HANDSHAKE_TIMEOUT).await,
        }
    }

    async fn preferring_udp(&self, udp: &Udp, found: &[SocketAddr], until: Instant) -> Dialled {
        let over_udp = self.over_udp(udp, found, until);
        let over_tcp = async {
            sleep(UDP_HEAD_START).await;
            self.first_wanted(udp, found, |to| self.over_tcp(udp, to, until)).await
        };

        let both = |udp: String, tcp: String| format!("{udp}; over TCP: {tcp}");
        match select(pin!(over_udp), pin!(over_tcp)).await {
            Either::Left((Ok(connection), _)) => Ok(connection),
            Either::Left((Err(udp), over_tcp)) => over_tcp.await.map_err(|tcp| both(udp, tcp)),
            Either::Right((Ok(connection), _)) if self.is_wanted(&connection) => Ok(connection),
            Either::Right((other, over_udp)) => {
                over_udp.await.or_else(|udp| other.map_err(|tcp| both(udp, tcp)))
            }
        }
    }

    pub(super) async fn over_udp(&self, udp: &Udp, found: &[SocketAddr], until: Instant) -> Dialled {
        let handshake = async |to: SocketAddr| {
            let config = udp.client().clone();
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
        self.first_wanted(udp, found, &handshake).await
    }

    async fn over_tcp(&self, udp: &Udp, to: SocketAddr, until: Instant) -> Dialled {
        let stream = timeout_at(until, open_stream(udp.local, to)).await.map_err(|_| "no answer")?;
        let connection = self.tunnel(stream.map_err(|reason| reason.to_string())?, Route::Tcp).await?;
        drop(tokio::spawn(return_to_udp(Arc::downgrade(self.link), connection.downgrade(), to)));
        Ok(connection)
    }

    async fn tunnel(&self, stream: TcpStream, route: Route) -> Dialled {
        let tunnel = timeout(TUNNEL_HANDSHAKE_TIMEOUT, self.link.tunnels.dial(stream)).await;
        let tunnel = tunnel.map_err(|_| no_answer(TUNNEL_HANDSHAKE_TIMEOUT))?;
        let tunnel = tunnel.map_err(|reason| format!("the handshake failed: {reason}"))?;

        let connection =
            QuicConnection::new(tunnel.quic.clone(), route, Some(self.address.clone()), self.link.limits);
        let connection = connection.ok_or("the node presented no key")?;
        drop(tokio::spawn(tunnel.run()));
        Ok(connection)
    }

    /// Returns the first connection to a wanted peer, or else to the first peer that answered. The attempts are
    /// staggered and run concurrently, so a dead address does not block later ones.
    async fn first_wanted<F: Future<Output = Dialled>>(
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

        let (mut why, mut other) = ("the name has no address".to_owned(), None);
        while let Some(result) = attempts.next().await {
            match result {
                Ok(connection) if self.is_wanted(&connection) => return Ok(connection),
                Ok(connection) => _ = other.get_or_insert(connection),
                Err(reason) => why = reason,
            }
        }
        other.ok_or(why)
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
