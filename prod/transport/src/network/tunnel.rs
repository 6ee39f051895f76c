//! One QUIC connection inside TLS over TCP.
//!
//! QUIC stays on top because its acknowledgements are end to end, whereas kernels and proxies acknowledge early. A client
//! therefore still notices a backlog, and the exporter that binds attestation is the same as over UDP.
//!
//! Each tunnel has a quinn endpoint of its own, so one peer's packets never reach another's connection.
//!
//! - `socket`: the endpoint's socket
//! - `tasks`: ends the endpoint's tasks with the tunnel
//! - `window`: leaves congestion control to TCP

use core::time::Duration;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::{BoxFuture, Fuse, FutureExt as _};
use quinn::{EndpointConfig, TransportConfig, VarInt};
use rustls::pki_types::ServerName;
use rustls::server::Acceptor;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, TlsStream};
use zipnet_core::crypto::key::Identity;

use self::tasks::Tasks;
use self::window::FixedWindow;
use super::packets::PACKET_LEN_MAX;
use super::tls::WantedKeys;
use super::{Limits, dialling_transport, tls, transport};

mod socket;
mod tasks;
mod window;

/// How long the last packets get, once the connection or the stream has ended.
const LAST_PACKETS: Duration = Duration::from_millis(100);
/// The round trip that is assumed at first. The stream loses nothing, so an early repeat would only add bytes.
const INITIAL_ROUND_TRIP: Duration = Duration::from_secs(1);

/// What the tunnels of one node have in common.
pub(super) struct Tunnels {
    connector: TlsConnector,
    acceptor: Arc<rustls::ServerConfig>,
    client: rustls::ClientConfig,
    client_transport: Arc<TransportConfig>,
    server: quinn::ServerConfig,
    window: FixedWindow,
    /// Each tunnel has a receiver, and ends when this becomes true.
    is_shut_down: watch::Sender<bool>,
}

/// An established tunnel. Packets pass only while [`Self::run`] is awaited, and dropping it ends the connection.
pub(super) struct Tunnel {
    pub(super) quic: quinn::Connection,
    carrier: Carrier,
}

/// An endpoint, and the work that moves its packets.
struct Carrier {
    endpoint: quinn::Endpoint,
    /// Ends when the stream does.
    pump: Fuse<BoxFuture<'static, ()>>,
    is_shut_down: watch::Receiver<bool>,
    _tasks: tasks::Owner,
}

impl Tunnels {
    pub(super) fn new(identity: &Identity, limits: Limits) -> Self {
        let window = FixedWindow::new(limits);
        let adapt = |mut transport: TransportConfig| {
            transport
                .initial_mtu(PACKET_LEN_MAX)
                .min_mtu(PACKET_LEN_MAX)
                .mtu_discovery_config(None)
                .initial_rtt(INITIAL_ROUND_TRIP)
                .congestion_controller_factory(Arc::new(window));
            Arc::new(transport)
        };

        let mut server = quinn::ServerConfig::with_crypto(Arc::new(tls::server(identity)));
        server.transport_config(adapt(transport(limits))).migration(false).max_incoming(1);

        Self {
            connector: Arc::new(tls::tunnel_client()).into(),
            acceptor: Arc::new(tls::tunnel_server(identity)),
            client: tls::client_config(identity),
            client_transport: adapt(dialling_transport(limits)),
            server,
            window,
            is_shut_down: watch::Sender::new(false),
        }
    }

    /// Makes both handshakes on a stream that this node has opened.
    pub(super) async fn dial(&self, stream: TcpStream, wanted: &Arc<WantedKeys>) -> io::Result<Tunnel> {
        stream.set_nodelay(true)?;
        let remote = stream.peer_addr()?;
        let name = ServerName::try_from(tls::SERVER_NAME).map_err(io::Error::other)?;
        let stream = self.connector.connect(name, stream).await?;

        let carrier = self.carry(stream.into(), remote, None)?;
        let config = tls::client_for(&self.client, wanted, &self.client_transport);
        let connecting = carrier.endpoint.connect_with(config, remote, tls::SERVER_NAME);
        carrier.establish(async { Ok(connecting.map_err(io::Error::other)?.await?) }).await
    }

    /// Makes both handshakes on a stream that a peer has opened. Calls `on_hello` once its first message has arrived.
    pub(super) async fn accept(&self, stream: TcpStream, on_hello: impl FnOnce()) -> io::Result<Tunnel> {
        stream.set_nodelay(true)?;
        let remote = stream.peer_addr()?;
        let hello = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        on_hello();
        let stream = hello.into_stream(Arc::clone(&self.acceptor)).await?;

        let carrier = self.carry(stream.into(), remote, Some(self.server.clone()))?;
        let endpoint = carrier.endpoint.clone();
        let handshake = async move {
            let connecting = endpoint.accept().await.ok_or(io::ErrorKind::UnexpectedEof)?.accept()?;
            // The limits count one connection for each stream.
            endpoint.set_server_config(None);
            Ok(connecting.await?)
        };
        carrier.establish(handshake).await
    }

    /// Waits up to `within` for the tunnels of closed connections to end, then ends the rest.
    pub(super) async fn shut_down(&self, within: Duration) {
        drop(timeout(within, self.is_shut_down.closed()).await);
        self.is_shut_down.send_replace(true);
    }

    fn carry(
        &self,
        stream: TlsStream<TcpStream>,
        remote: SocketAddr,
        server: Option<quinn::ServerConfig>,
    ) -> io::Result<Carrier> {
        let mut config = EndpointConfig::default();
        config.max_udp_payload_size(PACKET_LEN_MAX).map_err(io::Error::other)?;

        let local = stream.get_ref().0.local_addr()?;
        let (socket, pump) = socket::over(stream, local, remote, self.window.packets());
        let (tasks, owner) = Tasks::new();
        let endpoint =
            quinn::Endpoint::new_with_abstract_socket(config, server, Arc::new(socket), Arc::new(tasks))?;
        Ok(Carrier {
            endpoint,
            pump: pump.boxed().fuse(),
            is_shut_down: self.is_shut_down.subscribe(),
            _tasks: owner,
        })
    }
}

impl Carrier {
    async fn establish(
        mut self,
        handshake: impl Future<Output = io::Result<quinn::Connection>>,
    ) -> io::Result<Tunnel> {
        let quic = tokio::select! {
            quic = handshake => quic?,
            () = &mut self.pump => return Err(io::ErrorKind::UnexpectedEof.into()),
        };
        Ok(Tunnel { quic, carrier: self })
    }
}

impl Tunnel {
    /// Moves packets until the connection or the stream has ended.
    pub(super) async fn run(mut self) {
        let Carrier { pump, is_shut_down, .. } = &mut self.carrier;
        tokio::select! {
            // The packet that closes the connection may not have been written yet.
            _ = self.quic.closed() => drop(timeout(LAST_PACKETS, pump).await),
            // The packets that came before the end may not have been read yet.
            () = &mut *pump => drop(timeout(LAST_PACKETS, self.quic.closed()).await),
            Ok(()) = is_shut_down.wait_for(|it| *it).map(|result| result.map(drop)) => {}
        }
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        // Closing again would replace the code that the peer has given.
        if self.quic.close_reason().is_none() {
            self.quic.close(VarInt::from_u32(0), b"");
        }
    }
}
