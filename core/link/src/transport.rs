//! Authenticated connections between nodes: QUIC in production, a model of it in the simulator.

use core::fmt;
use core::future::Future;
use core::net::IpAddr;

use bytes::Bytes;
use zipnet_core::id::PeerId;

/// The longest address: a DNS name has at most 253 characters, but none that is used for servers comes near.
pub const ADDRESS_LEN_MAX: usize = 200;

/// Where a node can be reached: `host:port` in production.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct Address(pub String);

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A network that has one holder, as far as strangers are counted by it: an address, or the 64 bits of an IPv6 address that
/// one subscriber gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin(IpAddr);

impl Origin {
    /// Of an address.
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

/// The version of one connection, negotiated with ALPN. It does not affect commands, signed values or stored data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum LinkVersion {
    /// `zipnet/1`, which release 8f9bb1c speaks. An unknown frame or field ends the connection, so it cannot be extended.
    V1,
    /// `zipnet/2`: the same frames, but the receiver skips unknown kinds and trailing fields.
    V2,
}

impl LinkVersion {
    /// Every version of this build, the preferred one first.
    pub const ALL: [Self; 2] = [Self::V2, Self::V1];

    /// Its ALPN protocol id.
    #[must_use]
    pub const fn alpn(self) -> &'static [u8] {
        match self {
            Self::V1 => b"zipnet/1",
            Self::V2 => b"zipnet/2",
        }
    }
}

/// Dials and accepts connections whose peers have proven to hold the key that their [`PeerId`] is.
pub trait Link: Clone + Send + Sync + 'static {
    /// An established connection.
    type Connection: Connection;

    /// The address that others dial.
    fn address(&self) -> Address;

    /// Opens a connection to the peer that listens at `address`.
    ///
    /// Whoever needs a certain peer compares [`Connection::peer`] afterwards.
    fn dial(&self, address: &Address) -> impl Future<Output = Result<Self::Connection, LinkError>> + Send;

    /// Like [`Link::dial`]. Where a name has several addresses, prefers one at which one of the `wanted` peers answers.
    fn dial_for(
        &self,
        address: &Address,
        _wanted: &[PeerId],
    ) -> impl Future<Output = Result<Self::Connection, LinkError>> + Send {
        self.dial(address)
    }

    /// The next connection that another node opened. One task at a time may wait here.
    fn accept(&self) -> impl Future<Output = Result<Self::Connection, LinkError>> + Send;
}

/// A connection between two nodes. Clones are the same connection; it is closed when the last clone is dropped.
pub trait Connection: Clone + Send + Sync + 'static {
    /// Who is at the other end, proven by the handshake.
    fn peer(&self) -> PeerId;
    /// A secret of exactly this connection that both ends know (RFC 5705); equal at both ends, different elsewhere.
    fn exporter(&self) -> [u8; 32];
    /// Where the other end can be dialled if this end dialled it.
    fn dialled(&self) -> Option<Address>;

    /// The highest version that both ends speak.
    fn version(&self) -> LinkVersion {
        LinkVersion::V1
    }

    /// From where the other end speaks, where strangers are counted by it.
    fn origin(&self) -> Option<Origin> {
        None
    }

    /// The peer belongs to the instance, as it has proven or the log says: the limits that keep strangers small no longer hold. Whom
    /// this node dialled is no stranger. Harmless when repeated; does
    /// nothing where there are no such limits.
    fn trust(&self) {}

    /// Queues a message. Messages on one channel arrive in order, or the connection breaks; messages on different
    /// channels may overtake each other. [`Channel::Datagram`] may lose, repeat and reorder.
    ///
    /// # Errors
    /// [`LinkError::Full`] if the peer takes messages too slowly (this message is dropped), [`LinkError::Closed`] if the
    /// connection is gone. All protocol messages are repeated or refetched, so neither loses more than time.
    fn send(&self, channel: Channel, message: Bytes) -> Result<(), LinkError>;

    /// The next message on any channel. One task at a time may wait here; dropping the future loses no message.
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
    /// Hello, pings, and what else concerns the connection itself.
    Control,
    /// Raft votes and heartbeats.
    Consensus,
    /// Raft log entries and snapshots, which must not delay heartbeats.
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
    /// Nobody answered at the address.
    #[error("reach the peer: no answer")]
    Unreachable,
    /// The message exceeds what a channel carries.
    #[error("send the message: it exceeds the channel's size limit")]
    TooLarge,
    /// This end closed the connection, because the other end broke its rules.
    #[error("use the connection: the peer violated the protocol ({})", .0.name())]
    Violation(Violation),
}

/// How the other end of a connection broke its rules. Honest nodes never do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Violation {
    /// A message is longer than its channel or its sender may have it.
    TooLong,
    /// A stream is of no known channel.
    NoChannel,
    /// A stream ends within a message.
    CutOff,
    /// A channel has a stream already.
    SecondStream,
}

impl Violation {
    /// The stable name, as metrics spell it.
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
