//! Accepts connections over UDP and TCP. Both count against the same limits on handshakes.

use core::time::Duration;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use socket2::Type;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::timeout;
use zipnet_link::connection::limits::{self, Progress, TurnedAway};
use zipnet_link::connection::route::{Route, TcpLimits};

use super::old_peers::OldPeers;
use super::tunnel::Tunnels;
use super::waiting::Waiting;
use super::{HANDSHAKE_TIMEOUT, Limits, QuicConnection, TUNNEL_HANDSHAKE_TIMEOUT, lock, socket_for};

/// The hard limit on connections over UDP. It leaves room for opening and closing ones above the number that
/// [`zipnet_link::connection::limits`] lets the node keep.
const CONNECTIONS_MAX: usize = 2 * limits::CONNECTIONS_MAX;
/// With this many pending handshakes, new peers must first validate their address with a QUIC retry.
const HANDSHAKES_BEFORE_RETRY: usize = 64;
/// The maximum number of pending handshakes.
const HANDSHAKES_MAX: usize = 1_024;
/// The maximum number of pending handshakes from one network address.
const HANDSHAKES_PER_ADDRESS: usize = HANDSHAKES_MAX / 4;
/// How many TCP connections the kernel keeps until they are accepted.
const TCP_BACKLOG: i32 = 1_024;
/// The pause after the system has failed to accept a TCP connection, for example for lack of files.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Makes handshakes, and queues the established connections for the node.
#[derive(Clone)]
pub(super) struct Listener {
    handshakes: Waiting,
    accepted: mpsc::Sender<QuicConnection>,
    limits: Limits,
    pub(super) old_peers: Arc<OldPeers>,
    pub(super) turned_away: Arc<Mutex<TurnedAway>>,
}

/// Takes TCP connections for a node.
pub(super) struct TcpAcceptor {
    listener: Listener,
    tunnels: Arc<Tunnels>,
    /// Each connection holds a permit.
    files: Arc<Semaphore>,
    unregistered: Waiting,
}

impl Listener {
    pub(super) fn new(accepted: mpsc::Sender<QuicConnection>, limits: Limits) -> Self {
        let turned_away = Arc::default();
        Self {
            handshakes: Waiting::new(HANDSHAKES_MAX, HANDSHAKES_PER_ADDRESS, Arc::clone(&turned_away)),
            accepted,
            limits,
            old_peers: Arc::default(),
            turned_away,
        }
    }

    pub(super) async fn accept_udp(self, endpoint: quinn::Endpoint) {
        while let Some(incoming) = endpoint.accept().await {
            if endpoint.open_connections() >= CONNECTIONS_MAX {
                lock(&self.turned_away).refused += 1;
                incoming.refuse();
                continue;
            }
            if self.handshakes.len() >= HANDSHAKES_BEFORE_RETRY && !incoming.remote_address_validated() {
                // A retry fails only if the address is already validated.
                drop(incoming.retry());
                continue;
            }
            let Some(place) = self.handshakes.enter(incoming.remote_address().ip(), Progress::Begun) else {
                incoming.refuse();
                continue;
            };

            let Self { accepted, limits, old_peers, .. } = self.clone();
            drop(tokio::spawn(async move {
                let handshake = async {
                    let result = timeout(HANDSHAKE_TIMEOUT, async { incoming.accept()?.await }).await.ok()?;
                    result.inspect_err(|failure| old_peers.examine(failure)).ok()
                };
                let quic = place.unless_evicted(handshake).await?;
                drop(place);
                accepted.send(QuicConnection::new(quic, Route::Udp, None, limits)?).await.ok()
            }));
        }
    }
}

impl TcpAcceptor {
    pub(super) fn new(listener: Listener, tunnels: Arc<Tunnels>, limits: TcpLimits) -> Self {
        let files = Arc::new(Semaphore::new(limits.connections));
        let turned_away = Arc::clone(&listener.turned_away);
        let unregistered = Waiting::new(limits.unregistered, limits.unregistered_per_origin, turned_away);
        Self { listener, tunnels, files, unregistered }
    }

    pub(super) async fn accept_all(self, port: TcpListener) {
        loop {
            match port.accept().await {
                Ok((stream, _)) => drop(self.admit(stream).map(tokio::spawn)),
                Err(_) => tokio::time::sleep(ACCEPT_RETRY).await,
            }
        }
    }

    /// The work that serves a connection. `None` closes it at once, because there is no room.
    fn admit(&self, stream: TcpStream) -> Option<impl Future<Output = Option<()>> + use<>> {
        let from = stream.peer_addr().ok()?.ip();
        let pending = self.listener.handshakes.enter(from, Progress::Silent)?;
        let unregistered = Arc::new(self.unregistered.enter(from, Progress::Silent)?);
        let Ok(file) = Arc::clone(&self.files).try_acquire_owned() else {
            lock(&self.listener.turned_away).refused += 1;
            return None;
        };

        let Listener { accepted, limits, old_peers, .. } = self.listener.clone();
        let (tunnels, place) = (Arc::clone(&self.tunnels), Arc::downgrade(&unregistered));
        let serve = async move {
            let on_hello = || {
                pending.begin();
                place.upgrade().inspect(|place| place.begin());
            };
            let handshake = async {
                let result =
                    timeout(TUNNEL_HANDSHAKE_TIMEOUT, tunnels.accept(stream, on_hello)).await.ok()?;
                if let Some(failure) = result.as_ref().err().and_then(|error| error.get_ref()?.downcast_ref())
                {
                    old_peers.examine(failure);
                }
                result.ok()
            };
            let tunnel = pending.unless_evicted(handshake).await?;
            drop(pending);

            let connection = QuicConnection::new(tunnel.quic.clone(), Route::Tcp, None, limits)?;
            connection.hold_until_reserved(place);
            accepted.send(connection).await.ok()?;
            tunnel.run().await;
            Some(())
        };
        Some(async move {
            let _file = file;
            unregistered.unless_evicted(serve).await
        })
    }
}

/// Raises this process's limit of open files as far as that is useful and allowed, and returns what fits into it.
pub(super) fn tcp_limits() -> io::Result<TcpLimits> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    let wanted = hard.min(TcpLimits::FILES_WANTED);
    let is_raised = soft < wanted && setrlimit(Resource::RLIMIT_NOFILE, wanted, hard).is_ok();
    Ok(TcpLimits::new(if is_raised { wanted } else { soft }))
}

pub(super) fn bind_tcp(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = socket_for(address, Type::STREAM)?;
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    socket.listen(TCP_BACKLOG)?;
    TcpListener::from_std(socket.into())
}
