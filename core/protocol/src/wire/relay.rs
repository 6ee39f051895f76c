//! The messages that only relays, their aggregators and their clients exchange.
//!
//! They share the protocol channel and the encoding of [`Message`](crate::wire::message::Message), with kinds of their
//! own. A node sends them only to a peer that has announced support with a frame.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{DecodeError, WIRE_VERSION, at_most, check_live, check_vector, fields, to_bytes, value};
use crate::crypto::key::Signature;
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, Epoch, LogId, PeerId, Round};
use crate::types::refused::Refused;
use crate::wire::message::{Bundle, ClientBatch, LiveHeader};
use crate::wire::registry::CLIENTS_MAX;

const ACCEPTED: u8 = 64;
const CLIENTS: u8 = 65;
const CLIENT_REFUSED: u8 = 66;
const ASSIGNMENT: u8 = 67;
const SUM: u8 = 68;
const DELEGATION: u8 = 69;

/// The most entries in each list of [`RelayMessage::Clients`].
pub const CLIENTS_PER_MESSAGE: usize = ClientBatch::LEN_MAX;

/// A message to or from a relay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RelayMessage {
    /// Aggregator to relay: its offer is accepted.
    Accepted,
    /// Relay to aggregator: the changes among its clients.
    Clients {
        /// The bundles of clients that are linked with the relay.
        joined: Vec<Bundle>,
        /// The clients that have disconnected.
        left: Vec<PeerId>,
    },
    /// Aggregator to relay: a [`BundleRefused`](crate::wire::message::Message::BundleRefused) to pass on.
    ClientRefused {
        /// The receiver.
        client: PeerId,
        /// Why its bundle was refused.
        reason: Refused,
        /// Its newest known bundle.
        last: Option<Box<Bundle>>,
    },
    /// Aggregator to relay: a live round to fold.
    Assignment(Box<Assignment>),
    /// Relay to aggregator: the envelopes folded so far.
    Sum(Sum),
    /// Relay to client, before the first header that it covers.
    Delegation(Delegation),
}

/// A live round, and the clients whose envelopes a relay folds in it. It is sent again if clients are added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The signed header.
    pub live: LiveHeader,
    /// The relay's delegation, which covers the header.
    pub delegation: Delegation,
    /// The assigned clients, as a bitmap over the header's client set.
    pub clients: Bitmap,
    /// The milliseconds left until the aggregator's fold deadline.
    pub remaining_ms: u32,
    /// The change that yields the registry that the header pins.
    pub registry: RegistryChange,
}

/// The difference between two client registries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegistryChange {
    /// Whether it applies to an empty registry, instead of that of the previous assignment on this link.
    pub is_full: bool,
    /// New and replaced entries.
    pub register: Vec<Bundle>,
    /// Removed entries.
    pub expire: Vec<(PeerId, Epoch)>,
}

/// Everything that a relay has folded in a round so far. It replaces the relay's earlier sums of that round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sum {
    /// The header's digest.
    pub header: Digest,
    /// The clients whose envelopes are included, as a bitmap over the header's client set.
    pub participants: Bitmap,
    /// The XOR of those envelopes.
    #[serde(with = "serde_bytes")]
    pub body: Vec<u8>,
    /// The places of the clients that have declined, with their reasons.
    pub declined: Vec<(u32, Refused)>,
}

impl RelayMessage {
    /// Encodes the message.
    #[must_use]
    pub fn encode(&self) -> Arc<[u8]> {
        match self {
            Self::Accepted => to_bytes(&ACCEPTED, 0),
            Self::Clients { joined, left } => to_bytes(&(CLIENTS, joined, left), 0),
            Self::ClientRefused { client, reason, last } => {
                to_bytes(&(CLIENT_REFUSED, client, reason, last), 0)
            }
            Self::Assignment(assignment) => to_bytes(&(ASSIGNMENT, assignment), 0),
            Self::Sum(sum) => to_bytes(&(SUM, sum), sum.body.len()),
            Self::Delegation(delegation) => to_bytes(&(DELEGATION, delegation), 0),
        }
        .into()
    }

    /// Decodes a message. `None` if the bytes do not have one of these kinds.
    ///
    /// # Errors
    /// If the bytes are not exactly one message, or one of its lists is too long.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Result<Self, DecodeError>> {
        let [WIRE_VERSION, kind @ ACCEPTED..=DELEGATION, rest @ ..] = bytes else { return None };
        let message = fields(bytes, u8::MAX).and_then(|_| match *kind {
            ACCEPTED => value(rest).map(|()| Self::Accepted),
            CLIENTS => value(rest).map(|(joined, left)| Self::Clients { joined, left }),
            CLIENT_REFUSED => {
                value(rest).map(|(client, reason, last)| Self::ClientRefused { client, reason, last })
            }
            ASSIGNMENT => value(rest).map(Self::Assignment),
            SUM => value(rest).map(Self::Sum),
            _ => value(rest).map(Self::Delegation),
        });
        Some(message.and_then(|message| message.check_limits().map(|()| message)))
    }

    /// The message's name in `docs/protocol.md`, hyphenated.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Accepted => "relay-accepted",
            Self::Clients { .. } => "relay-clients",
            Self::ClientRefused { .. } => "relay-client-refused",
            Self::Assignment(_) => "assignment",
            Self::Sum(_) => "sum",
            Self::Delegation(_) => "delegation",
        }
    }

    fn check_limits(&self) -> Result<(), DecodeError> {
        match self {
            Self::Clients { joined, left } => {
                at_most("clients", joined.len().max(left.len()), CLIENTS_PER_MESSAGE)
            }
            Self::Assignment(assignment) => {
                let RegistryChange { register, expire, .. } = &assignment.registry;
                at_most("clients", register.len().max(expire.len()), index(CLIENTS_MAX))?;
                check_live(&assignment.live)
            }
            Self::Sum(sum) => {
                at_most("clients", sum.declined.len(), index(sum.participants.len()))?;
                check_vector(&sum.body)
            }
            Self::Accepted | Self::ClientRefused { .. } | Self::Delegation(_) => Ok(()),
        }
    }
}

/// An aggregator's signed permission for a relay to collect envelopes in a range of rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delegation {
    /// The log.
    pub log: LogId,
    /// The signer.
    pub aggregator: PeerId,
    /// The relay.
    pub relay: PeerId,
    /// The first round covered.
    pub first: Round,
    /// The last round covered.
    pub last: Round,
    /// The aggregator's signature over all other fields.
    pub signature: Signature,
}
