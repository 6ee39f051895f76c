//! A QUIC connection with one lazily opened stream per channel and direction.

use core::fmt;
use core::time::Duration;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use quinn::{ConnectionError, SendDatagramError, VarInt};
use tokio::time::timeout;
use zipnet_core::types::id::PeerId;
use zipnet_core::wire::MESSAGE_BYTES_MAX;
use zipnet_link::connection::route::{Path, Route};
use zipnet_link::connection::transport::{Address, Channel, Connection, LinkError, Origin};

use super::inbound::{Inbound, PeerState};
use super::outbound::Outbound;
use super::waiting::Place;
use super::{Limits, tls};
use crate::activity::{Activity, report};

/// The close code for a violation of [`super::framing`].
const PROTOCOL_VIOLATION: u32 = 1;

/// How long a closing connection waits for queued messages to be delivered and for the peer to close.
const LINGER: Duration = Duration::from_millis(500);

/// An established connection.
#[derive(Clone)]
pub struct QuicConnection(Arc<Inner>);

struct Inner {
    peer: PeerId,
    route: Route,
    /// An inbound tunnel's place among those of unregistered peers.
    place: OnceLock<Weak<Place>>,
    exporter: [u8; 32],
    dialled: Option<Address>,
    quic: quinn::Connection,
    limits: Limits,
    outbound: Outbound,
    inbound: tokio::sync::Mutex<Inbound>,
    state: Arc<PeerState>,
}

impl QuicConnection {
    /// Wraps a connection after its handshake. Returns `None` if the peer presented no key.
    pub(super) fn new(
        quic: quinn::Connection,
        route: Route,
        dialled: Option<Address>,
        limits: Limits,
    ) -> Option<Self> {
        let peer = tls::peer(&quic)?;
        let mut exporter = [0; 32];
        quic.export_keying_material(&mut exporter, b"EXPORTER-zipnet-link-v1", b"").ok()?;
        let is_outbound = dialled.is_some();
        let connection = Self(Arc::new(Inner {
            peer,
            route,
            place: OnceLock::new(),
            exporter,
            dialled,
            quic,
            limits,
            outbound: Outbound::default(),
            inbound: tokio::sync::Mutex::default(),
            state: Arc::default(),
        }));
        if is_outbound {
            connection.trust();
        }
        Some(connection)
    }

    pub(super) fn hold_until_reserved(&self, place: Weak<Place>) {
        self.0.place.get_or_init(|| place);
    }

    /// The bytes sent and received so far, including the IP and UDP headers.
    #[must_use]
    pub fn ip_bytes(&self) -> [u64; 2] {
        let (quic, stats) = (&self.0.quic, self.0.quic.stats());
        let headers = if quic.remote_address().ip().to_canonical().is_ipv4() { 28 } else { 48 };
        [stats.udp_tx, stats.udp_rx].map(|udp| udp.bytes + udp.datagrams * headers)
    }
}

impl fmt::Debug for QuicConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QuicConnection").field("peer", &self.0.peer).finish_non_exhaustive()
    }
}

impl Connection for QuicConnection {
    fn peer(&self) -> PeerId {
        self.0.peer
    }

    fn exporter(&self) -> [u8; 32] {
        self.0.exporter
    }

    fn dialled(&self) -> Option<Address> {
        self.0.dialled.clone()
    }

    fn allows_compression(&self) -> bool {
        true
    }

    fn origin(&self) -> Option<Origin> {
        Some(Origin::of(self.0.quic.remote_address().ip()))
    }

    fn path(&self) -> Option<Path> {
        Some(Path { route: self.0.route, round_trip: self.0.quic.rtt() })
    }

    fn reserve(&self) {
        if let Some(place) = self.0.place.get().and_then(Weak::upgrade) {
            place.leave();
        }
    }

    fn trust(&self) {
        if !self.0.state.trusted.swap(true, Ordering::Relaxed) {
            self.0.quic.set_receive_window(self.0.limits.window(true));
        }
    }

    fn send(&self, channel: Channel, message: Bytes) -> Result<(), LinkError> {
        let Inner { quic, limits, state, outbound, .. } = &*self.0;
        report(Activity::Sent(channel, &message));
        if channel == Channel::Datagram {
            return quic.send_datagram(message).map_err(|error| match error {
                SendDatagramError::ConnectionLost(_) => LinkError::Closed(close_code(quic)),
                SendDatagramError::UnsupportedByPeer
                | SendDatagramError::Disabled
                | SendDatagramError::TooLarge => LinkError::TooLarge,
            });
        }
        if message.len() > MESSAGE_BYTES_MAX {
            return Err(LinkError::TooLarge);
        }
        if quic.close_reason().is_some() {
            return Err(LinkError::Closed(close_code(quic)));
        }
        outbound.send(
            quic,
            channel,
            message,
            limits.allowance().queue_bytes(state.trusted.load(Ordering::Relaxed)),
        )
    }

    fn is_backlogged(&self, bytes: usize) -> bool {
        self.0.quic.close_reason().is_none() && self.0.outbound.is_backlogged(&self.0.quic, bytes)
    }

    async fn receive(&self) -> Result<(Channel, Bytes), LinkError> {
        let Inner { quic, limits, state, inbound, .. } = &*self.0;
        match inbound.lock().await.next(quic, state, limits.allowance()).await {
            Ok(message) => message.ok_or_else(|| LinkError::Closed(close_code(quic))),
            Err(violation) => {
                quic.close(VarInt::from_u32(PROTOCOL_VIOLATION), b"");
                Err(LinkError::Violation(violation))
            }
        }
    }

    fn close(&self, code: u32) {
        self.0.close(code);
    }
}

impl Inner {
    /// Delivers the queued messages, then closes the connection. Idempotent.
    fn close(&self, code: u32) {
        let Some(finishing) = self.outbound.close().filter(|_| self.quic.close_reason().is_none()) else {
            return;
        };
        if !self.outbound.is_used() {
            return self.quic.close(VarInt::from_u32(code), b"");
        }
        let (quic, state) = (self.quic.clone(), Arc::clone(&self.state));
        let closing = async move {
            let delivered = async {
                finishing.await;
                if !state.finished.load(Ordering::Relaxed) {
                    // The peer may not have read the delivered data yet. It closes the connection once it has.
                    drop(quic.closed().await);
                }
            };
            drop(timeout(LINGER, delivered).await);
            quic.close(VarInt::from_u32(code), b"");
        };
        match tokio::runtime::Handle::try_current() {
            Ok(runtime) => drop(runtime.spawn(closing)),
            Err(_) => self.quic.close(VarInt::from_u32(code), b""),
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.close(0);
    }
}

/// The peer's application close code, or 0 if there is none.
fn close_code(quic: &quinn::Connection) -> u32 {
    match quic.close_reason() {
        Some(ConnectionError::ApplicationClosed(close)) => {
            u32::try_from(close.error_code.into_inner()).unwrap_or(u32::MAX)
        }
        Some(_) | None => 0,
    }
}
