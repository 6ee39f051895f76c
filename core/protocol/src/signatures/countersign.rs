//! Boot-key countersignatures.
//!
//! The host of a TDX guest knows the guest's identity key, but not its boot key. The boot key that a header lists
//! therefore also signs the server's header signature, its disclaimer and the round's record. Countersignatures travel
//! outside the log, from servers through the aggregator to the clients that ask for them.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::checks::Checks;
use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::Signature;
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::wire::message::{Record, RosterServer};

/// What a boot key countersigns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// The server's [`HeaderSignature`](crate::wire::message::HeaderSignature), including the clients that it refuses.
    Header,
    /// The server's [`Disclaimer`](crate::wire::message::Disclaimer).
    Disclaimer,
    /// The round's [`Record`].
    Record,
}

impl Kind {
    /// All kinds, in declaration order.
    pub const ALL: [Self; 3] = [Self::Header, Self::Disclaimer, Self::Record];

    /// The context under which it is signed.
    #[must_use]
    pub const fn context(self) -> Context {
        match self {
            Self::Header => Context::HeaderCountersignature,
            Self::Disclaimer => Context::DisclaimerCountersignature,
            Self::Record => Context::RecordCountersignature,
        }
    }

    /// What `server`'s boot key signs. `covered` is the digest of the header signature, disclaimer or record.
    #[must_use]
    pub fn digest(self, server: &PeerId, covered: &Digest) -> Digest {
        Fields::new(self.context()).bytes(&server.0).bytes(&covered.0).digest()
    }
}

/// Identifies the countersignatures of one kind in one round. It is not signed: the covered value names its own round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Topic {
    /// The log.
    pub log: LogId,
    /// The round.
    pub round: Round,
    /// What is countersigned.
    pub kind: Kind,
}

/// Countersignatures on one topic, unverified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Countersignatures {
    /// What they cover.
    pub topic: Topic,
    /// The claimed signers and their signatures. At most [`SERVERS_MAX`](crate::wire::SERVERS_MAX).
    pub signatures: Vec<(PeerId, Signature)>,
}

impl Countersignatures {
    /// The first signature in this server's name.
    #[must_use]
    pub fn of(&self, server: &PeerId) -> Option<&Signature> {
        self.signatures.iter().find(|(signer, _)| signer == server).map(|(_, signature)| signature)
    }

    /// Whether the boot key that a header lists for this server has countersigned the value with the digest `covered`.
    #[must_use]
    pub fn confirms(&self, server: &RosterServer, covered: &Digest, checks: &impl Checks) -> bool {
        let (Some(boot), Some(signature)) = (&server.boot, self.of(&server.peer)) else { return false };
        checks.verify(&PeerId(boot.key), &self.topic.kind.digest(&server.peer, covered).0, signature)
    }
}

/// A message about countersignatures or relays. It travels as a link frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exchange {
    /// Server to aggregator: the server's own countersignatures. Aggregator to client: those of the roster.
    Signatures(Countersignatures),
    /// Client to aggregator, or aggregator to server: requests the countersignatures on a topic. It also subscribes a
    /// client to all later topics on this link.
    Wanted(Topic),
    /// Client to relay: it wants to use the relay, and understands [its messages](crate::wire::relay).
    RelayWanted,
    /// Relay to aggregator: it offers to relay, and understands those messages.
    RelayOffered {
        /// Whether it links only with clients that pass attestation.
        gates_clients: bool,
    },
}

impl Exchange {
    /// The frame's stable name, which metrics use.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Signatures(_) => "countersignatures",
            Self::Wanted(_) => "countersignatures-wanted",
            Self::RelayWanted => "relay-wanted",
            Self::RelayOffered { .. } => "relay-offered",
        }
    }
}

/// What a server asks its keyring to countersign. The keyring withholds anything that it has not produced itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Its signature of the header with this digest.
    Header(Digest),
    /// Its disclaimer of the header with this digest.
    Disclaimer(Digest),
    /// A record that names its partial.
    Record(Arc<Record>),
}

#[cfg(test)]
mod tests;
