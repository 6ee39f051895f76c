//! Authenticated connections between nodes: QUIC in production, a model of it in the simulator.

use core::fmt;
use core::future::Future;
use core::net::IpAddr;
use core::time::Duration;

use bytes::Bytes;
use zipnet_core::types::id::PeerId;

use super::limits::TurnedAway;
use super::route::{Path, Route};
use crate::status::Diagnostic;

/// The longest address. A DNS name may have 253 characters, but server names are far shorter.
pub const ADDRESS_LEN_MAX: usize = 200;

/// A connection breaks after this long without any packet from the peer.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection's id, assigned by the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId(pub u64);

/// Where a node can be reached: `host:port` in production.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct Address(pub String);

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The source network for connection limits: an IPv4 address, or the /64 prefix that one IPv6 subscriber gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin(IpAddr);

impl Origin {
    /// The origin of an IP address.
    #[must_use]
    pub fn of(address: IpAddr) -> Self {
        match address.to_canonical() {
            IpAddr::V6(v6) => {
                let prefix = v6.to_bits() >> 64 << 64;
                Self(IpAddr::V6(prefix.into()))
            }
            v4 @ IpAddr::V4(_) => Self(v4),
        }
    }
}

/// The only protocol id that a node offers and accepts. It does not affect commands, signed values or stored data.
pub const ALPN: &[u8] = b"zipnet/3";
const _: () = assert!(ALPN[7] as u32 == b'0' as u32 + zipnet_facts::formats::LINK.version);

/// Dials and accepts connections whose peers have proven possession of the key in their [`PeerId`].
pub trait Link: Clone + Send + Sync + 'static {
    /// An established connection.
    type Connection: Connection;

    /// The address that others dial.
    fn address(&self) -> Address;

    /// Opens a connection to the peer that listens at `address`.
    ///
    /// A caller that needs a specific peer checks [`Connection::peer`] afterwards.
    fn dial(&self, address: &Address) -> impl Future<Output = Result<Self::Connection, LinkError>> + Send;

    /// Like [`Link::dial`], for one of the `wanted` peers, or for any if there are none. A real transport shows this
    /// node's id to no other peer. The default does, so the caller still checks [`Connection::peer`].
    fn dial_for(
        &self,
        address: &Address,
        _wanted: &[PeerId],
    ) -> impl Future<Output = Result<Self::Connection, LinkError>> + Send {
        self.dial(address)
    }

    /// Whether TCP is a second route, besides the UDP of [`Link::dial`]. It never is with a proxy.
    fn can_fall_back(&self) -> bool {
        false
    }

    /// Like [`Link::dial_for`], over TCP. It fails unless the link [can fall back](Link::can_fall_back).
    fn dial_over_tcp(
        &self,
        _address: &Address,
        _wanted: &[PeerId],
    ) -> impl Future<Output = Result<Self::Connection, LinkError>> + Send {
        async { Err(LinkError::Unreachable) }
    }

    /// The next connection that another node opened. One task at a time may wait here.
    fn accept(&self) -> impl Future<Output = Result<Self::Connection, LinkError>> + Send;

    /// The connections that the transport's own limits have cost since its start. The counts never fall.
    fn turned_away(&self) -> TurnedAway {
        TurnedAway::default()
    }

    /// What the status should say about the transport, such as a proxy's refusal.
    fn notes(&self) -> Vec<Diagnostic> {
        Vec::new()
    }
}

/// A connection between two nodes. Clones are the same connection; it is closed when the last clone is dropped.
pub trait Connection: Clone + Send + Sync + 'static {
    /// The remote peer, authenticated by the handshake.
    fn peer(&self) -> PeerId;
    /// The TLS exporter value (RFC 5705): a secret that both ends share, unique to this connection.
    fn exporter(&self) -> [u8; 32];
    /// The dialled address, for an outbound connection.
    fn dialled(&self) -> Option<Address>;

    /// Whether this end may ask for [compact records](zipnet_core::wire::compact). A transport that inspects messages in transit,
    /// like the simulator's, keeps the default.
    fn allows_compression(&self) -> bool {
        false
    }

    /// The peer's source network, if the transport limits connections by origin.
    fn origin(&self) -> Option<Origin> {
        None
    }

    /// What carries the connection, if the transport has a choice.
    fn path(&self) -> Option<Path> {
        None
    }

    /// The route of its [path](Connection::path). A transport that measures no round trip implements only this.
    fn route(&self) -> Route {
        self.path().map_or(Route::Udp, |path| path.route)
    }

    /// Says that the peer is a member of the committee or a registered client, so that no other peer may take this
    /// connection's place. Idempotent.
    fn reserve(&self) {}

    /// Lifts the limits on unregistered peers, once a proof or the log shows that the peer belongs to the instance.
    /// Outbound connections are never limited. Idempotent, and a no-op if the transport has no such limits.
    fn trust(&self) {}

    /// Queues a message. Messages on one channel arrive in order, or the connection breaks; messages on different
    /// channels may overtake each other. [`Channel::Datagram`] may lose, repeat and reorder.
    ///
    /// # Errors
    /// [`LinkError::Full`] if the peer reads too slowly (this message is dropped), [`LinkError::Closed`] if the connection
    /// is gone. All protocol messages are resent or refetched, so both only cause delay.
    fn send(&self, channel: Channel, message: Bytes) -> Result<(), LinkError>;

    /// Whether the messages on [`Channel::Protocol`] that have not wholly reached the peer have `bytes` or more in all.
    fn is_backlogged(&self, _bytes: usize) -> bool {
        false
    }

    /// The next message on any channel. Cancel-safe. Only one task at a time may wait here.
    ///
    /// # Errors
    /// [`LinkError::Closed`] once the connection is gone, with the code that the other end gave.
    fn receive(&self) -> impl Future<Output = Result<(Channel, Bytes), LinkError>> + Send;

    /// Closes the connection; messages queued before are still delivered if the network allows.
    fn close(&self, code: u32);
}

/// Streams of one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Channel {
    /// Hellos, pings and other connection management.
    Control,
    /// Raft votes and heartbeats.
    Consensus,
    /// Raft log entries, snapshots and the files of archives, which must not delay heartbeats or rounds.
    Bulk,
    /// Messages of the protocol roles.
    Protocol,
    /// Unreliable: gossip.
    Datagram,
}

/// Why a message was not sent or received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// The queue to this peer is full; the message was dropped.
    #[error("queue a message: the peer takes messages too slowly")]
    Full,
    /// The connection is closed; 0 where no code was given (peer vanished, idle timeout).
    #[error("use the connection: closed with code {0}")]
    Closed(u32),
    /// The dial got no answer.
    #[error("reach the peer: no answer")]
    Unreachable,
    /// The message exceeds what a channel carries.
    #[error("send the message: it exceeds the channel's size limit")]
    TooLarge,
    /// This end closed the connection after a protocol violation by the peer.
    #[error("use the connection: the peer violated the protocol ({})", .0.name())]
    Violation(Violation),
}

/// A transport protocol violation. Honest nodes never commit one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Violation {
    /// A message exceeds the size limit of its channel or sender.
    TooLong,
    /// A stream names an unknown channel.
    NoChannel,
    /// A stream ends within a message.
    CutOff,
    /// A second stream was opened for a channel.
    SecondStream,
}

impl Violation {
    /// The stable name used in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::TooLong => "too-long",
            Self::NoChannel => "no-channel",
            Self::CutOff => "cut-off",
            Self::SecondStream => "second-stream",
        }
    }
}
