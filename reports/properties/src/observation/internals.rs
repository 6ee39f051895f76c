//! The observations of [`Seen::Internal`](super::Seen::Internal).

use core::time::Duration;

use zipnet_core::checks::Mixed;
use zipnet_core::crypto::key::PublicKey;
use zipnet_core::machine::RequestId;
use zipnet_core::types::id::{Digest, PeerId, Round};
use zipnet_core::wire::message::Record;

/// What happens inside the node, and no fact reveals.
#[derive(Clone, Copy, Debug)]
pub enum Internal<'a> {
    /// A node's keyring has made a vector.
    Mixed(&'a Mixed<'a>),
    /// The public half of a round key for which the node's keyring has made a bundle.
    Drawn(&'a PublicKey),
    /// A server's keyring has signed the record with this digest.
    Signed(&'a Digest),
    /// A client has sealed a request of its publisher. No fact reveals whether an envelope holds a message.
    Sealed {
        /// The request whose message is in the envelope.
        request: RequestId,
        /// The digest of the envelope's header.
        header: Digest,
    },
    /// The node has exceeded this peer's limit on bytes per second.
    Throttled(PeerId),
    /// The node passes a protocol message to its transport.
    Transmits {
        /// The receiver.
        to: PeerId,
        /// The message.
        bytes: &'a [u8],
    },
    /// A server grants its vote, or acknowledges a leader.
    Acknowledges {
        /// The Raft term.
        term: u64,
        /// The index of the last log entry that it acknowledges.
        index: Option<u64>,
    },
    /// A server sends its signature of a record.
    Vouches {
        /// The digest of the record.
        record: Digest,
    },
    /// What is on a server's disk at this moment.
    Stored(&'a Stored),
    /// A server has opened a log with the store id that it has as one of its founders.
    Founds {
        /// Whether its list of former voters marks this id as used.
        is_recorded: bool,
    },
    /// The round that a server is about to report as opened is a repeat.
    OpensRepeat(Round),
    /// The full contents of a record that the node holds.
    Record(&'a Record),
    /// Without a fault, a message from or to the node takes this much longer than the 99th percentile of the latency.
    Delayed(Duration),
}

/// What a power failure would leave of a server's log. All fields but `term` are entry indexes.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// The term of the stored vote.
    pub term: u64,
    /// The stored entries, in ascending order.
    pub entries: Vec<u64>,
    /// The last entry that is marked as purged.
    pub purged: Option<u64>,
    /// The last entry that is marked as committed.
    pub committed: Option<u64>,
    /// The last entry that the snapshot covers.
    pub snapshot: Option<u64>,
}
