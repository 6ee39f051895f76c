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
use zipnet_link::config::Proxy;
use zipnet_link::connection::route::{Route, UDP_HEAD_START};
use zipnet_link::connection::transport::Address;

use super::fallback::return_to_udp;
use super::tls::WantedKeys;
use super::{
    HANDSHAKE_TIMEOUT, Inner, QuicConnection, Socket, TUNNEL_HANDSHAKE_TIMEOUT, Udp, lock, proxy, tls,
};

/// The delay between dials to successive addresses of one name.
const HEAD_START: Duration = Duration::from_millis(250);
/// The maximum number of addresses dialled for one name.
const ADDRESSES_MAX: usize = 8;
const _: () = assert!(HEAD_START.as_millis() * (ADDRESSES_MAX as u128) < HANDSHAKE_TIMEOUT.as_millis() / 2);
/// How long a proxy may take to reach a node. An anonymizing network first has to build a path.
const PROXY_TIMEOUT: Duration = Duration::from_secs(30);

/// The error is the operator's message.
type Dialled = Result<QuicConnection, String>;

/// One dial of an address.
pub(super) struct Dial<'a> {
    pub(super) link: &'a Arc<Inner>,
    pub(super) address: &'a Address,
    wanted: Arc<WantedKeys>,
}

impl<'a> Dial<'a> {
    /// Any peer will do if `wanted` is empty.
    pub(super) fn new(link: &'a Arc<Inner>, address: &'a Address, wanted: &[PeerId]) -> Self {
        Self { link, address, wanted: WantedKeys::new(wanted) }
    }

    pub(super) async fn run(&self) -> Dialled {
        let dialled = match &self.link.socket {
            Socket::Udp(udp) => self.directly(udp).await,
            Socket::Proxy(proxy) => self.through(proxy).await,
        };
        dialled.map_err(|why| self.explain(why))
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

    async fn through(&self, proxy: &Proxy) -> Dialled {
        let stream = timeout(PROXY_TIMEOUT, proxy::connect(proxy, self.address)).await;
        let stream = stream.map_err(|_| format!("the proxy {proxy} gave {}", no_answer(PROXY_TIMEOUT)))??;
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
        match self.first_to_answer(udp, found, |to| self.over_tcp(udp, to, until)).await {
            Ok(connection) => Ok(connection),
            Err(_) => self.over_udp(udp, found, Instant::now() + HANDSHAKE_TIMEOUT).await,
        }
    }

    async fn preferring_udp(&self, udp: &Udp, found: &[SocketAddr], until: Instant) -> Dialled {
        let over_udp = self.over_udp(udp, found, until);
        let over_tcp = async {
            sleep(UDP_HEAD_START).await;
            self.first_to_answer(udp, found, |to| self.over_tcp(udp, to, until)).await
        };

        let both = |udp: String, tcp: String| format!("{udp}; over TCP: {tcp}");
        match select(pin!(over_udp), pin!(over_tcp)).await {
            Either::Left((Ok(connection), _)) => Ok(connection),
            Either::Left((Err(udp), over_tcp)) => over_tcp.await.map_err(|tcp| both(udp, tcp)),
            Either::Right((Ok(connection), _)) => Ok(connection),
            Either::Right((Err(tcp), over_udp)) => over_udp.await.map_err(|udp| both(udp, tcp)),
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
        let connection = self.tunnel(stream.map_err(|reason| reason.to_string())?, Route::Tcp).await?;
        drop(tokio::spawn(return_to_udp(Arc::downgrade(self.link), connection.downgrade(), to)));
        Ok(connection)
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
