//! The frames with which two nodes manage their connection, on
//! [`Channel::Control`](crate::connection::transport::Channel::Control).
//!
//! A frame is a version byte, a kind byte and a postcard body. The version covers only the framing, so that nodes with
//! different wire versions can still report the mismatch: everything that may differ between builds is in [`Hello`].
//!
//! Each end sends [`Hello`] first, and validates the other's with [`crate::connection::admit`]. [`Frame::is_read`]
//! decides which frames are read at each stage, and all others are dropped:
//!
//! | frame, by [`Stage`] | fresh | examined | refused | waiting | used | linked |
//! |---|---|---|---|---|---|---|
//! | hello | read | | | | | |
//! | hello-refused, goodbye | read | read | read | read | read | read |
//! | welcome, credential, ping | | read | | read | read | read |
//! | pong | | | | | read | read |
//! | peers-wanted, peers, members, reach, quotes-wanted, quote, checkpoint, vitals | | | | | | read |
//! | countersignatures, countersignatures-wanted, statements-known, statement | | | | | | read |
//! | compact-records-wanted, relay-wanted, relay-offered, lists, statement-digests | | | | | | read |
//! | abridged-wanted, archive-offered, chunk-wanted, history, shortage, offer, unlisted | | | | | | read |
//!
//! A welcome is sent only once, so it is also read while this end is still verifying the peer's evidence or choosing
//! between two connections. The peer may then already use the connection, and ping this node over it. A
//! welcome on an established link is redundant: a message on another channel has overtaken it.

mod coded_hello;

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use zipnet_core::crypto::key::Signature;
use zipnet_core::crypto::tree::Tree;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::attestation::{EVIDENCE_BYTES_MAX, QUOTE_BYTES_MAX};
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::signatures::descriptor::{OPERATORS_MAX, Statement};
use zipnet_core::types::id::{Digest, LogId, PeerId, RaftId, Role, StoreId, UniqueId};
use zipnet_core::wire::{SERVERS_MAX, append, is_canonical};
pub use zipnet_facts::{Farewell, Refusal};

use crate::committee::consensus::MEMBERS_MAX;
use crate::connection::credential::Credential;
use crate::connection::download::{CHUNK_BYTES_MAX, NAME_LEN_MAX, Range};
use crate::connection::gossip::book::{DIGEST_LEN_MAX, ENTRIES_LEN_MAX, PeerEntry};
use crate::connection::offer::Offer;
use crate::connection::transport::{ADDRESS_LEN_MAX, Address};

/// The most quotes in one request.
pub const ASKED_MAX: usize = 64;

/// The version of the framing. Never changes within a wire version.
pub const FRAME_VERSION: u8 = 1;
const _: () = assert!(zipnet_facts::formats::FRAME.version == FRAME_VERSION as u32);

/// The size limit of a frame.
pub const FRAME_BYTES_MAX: usize = 64 << 10;

/// The most voters in a frame.
pub const VOTERS_LEN_MAX: usize = MEMBERS_MAX;

/// A control message: about the connection itself, or about other peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The first frame of each end.
    Hello(Box<Hello>),
    /// The other end's hello was refused. The connection closes after this frame.
    HelloRefused {
        /// Why the hello was refused.
        reason: Refusal,
    },
    /// The other end's hello was accepted, and the sender has chosen this connection for that peer.
    Welcome,
    /// A liveness probe, which asks for a [`Frame::Pong`].
    Ping {
        /// Repeated in the answer.
        nonce: u64,
    },
    /// Answers a [`Frame::Ping`].
    Pong {
        /// The nonce of the ping.
        nonce: u64,
    },
    /// The sender closes the connection on purpose.
    Goodbye {
        /// Why the connection is closed.
        reason: Farewell,
    },
    /// Asks for the peer entries that the receiver has and the sender lacks.
    PeersWanted {
        /// The newest sequence that the sender has of each peer, in PeerId order. At most [`DIGEST_LEN_MAX`].
        have: Vec<(PeerId, u64)>,
    },
    /// Peer entries that the receiver asked for. At most [`ENTRIES_LEN_MAX`]; see [`Frame::peers`].
    Peers {
        /// The entries, each signed by the peer that it describes.
        entries: Vec<PeerEntry>,
    },
    /// From server to server: the voters of the sender's log. Sent when a link is up, and when they change.
    Members {
        /// The sender's log, if it has one.
        log: Option<LogId>,
        /// The log index at which this membership took effect.
        index: u64,
        /// In ascending order. At most [`VOTERS_LEN_MAX`].
        voters: BTreeSet<RaftId>,
    },
    /// From server to server: which servers the sender is linked with. Sent when a link is up, and when they change.
    Reach {
        /// In ascending order. At most [`VOTERS_LEN_MAX`].
        servers: BTreeSet<PeerId>,
    },
    /// Asks for the quotes of peers that share pads with the sender.
    QuotesWanted {
        /// In ascending order. At most [`ASKED_MAX`].
        peers: BTreeSet<PeerId>,
    },
    /// Answers a [`Frame::QuotesWanted`] for one peer, or gives an aggregator a newer quote than the one in the hello.
    Quote {
        /// The peer that the quote attests.
        peer: PeerId,
        /// As the peer's platform made it; empty if the sender has none. At most [`QUOTE_BYTES_MAX`].
        quote: Vec<u8>,
    },
    /// To servers: a signed checkpoint of the sender's audit log, for them to witness.
    Checkpoint {
        /// The sender's process that writes the log.
        process: u64,
        /// The number of the file within that process.
        file: u32,
        /// The Merkle tree over the lines of that file.
        tree: Tree,
        /// The sender's signature over the [checkpoint](zipnet_core::signatures::checkpoint::Checkpoint) with these
        /// values.
        signature: Signature,
    },
    /// Answers a [`Frame::Ping`] with the nonce [`VITALS_WANTED`], before the pong. Never sent unasked: release 8f9bb1c does
    /// not know this kind.
    Vitals(Vitals),
    /// Countersignatures, a request for them, or the announcement of a relay or its client.
    Exchange(Exchange),
    /// The sequence number of each operator's statement that the sender has, at most [`OPERATORS_MAX`]. The receiver answers
    /// with newer ones.
    StatementsKnown(BTreeMap<PeerId, u64>),
    /// An operator's statement.
    Statement(Box<Statement>),
    /// The sender accepts [compact records](zipnet_core::wire::compact) on this link.
    CompactRecordsWanted,
    /// Between servers and aggregators: the sender's allow-lists, if it has any.
    Lists(Lists),
    /// The operator, sequence number and digest of each statement that the sender has in force, at most twice
    /// [`OPERATORS_MAX`]. The receiver answers with its other ones of the same numbers.
    StatementDigests(BTreeSet<(PeerId, u64, Digest)>),
    /// The sender accepts [abridged messages](zipnet_core::wire::abridged) on this link, and knows no roster.
    AbridgedWanted,
    /// From an aggregator or a relay: the sender answers [`Frame::ChunkWanted`].
    ArchiveOffered,
    /// Asks for a [chunk](crate::connection::download::Chunk) of the receiver's archive.
    ChunkWanted {
        /// Repeated in the answer.
        request: u32,
        /// What is wanted.
        range: Range,
    },
    /// The file of an operator's signed history, for the receiver's archive. At most [`HISTORY_LEN_MAX`] bytes.
    History(String),
    /// From a server to an aggregator, and from there to clients: rounds wait for clients, or no longer do.
    Shortage(Option<Shortage>),
    /// Between servers and aggregators: what the sender's operator has applied, or that it no longer says.
    Offer(Option<Offer>),
    /// From a reader of a private instance, right after its hello.
    Credential(Box<Credential>),
    /// To a client or reader: the instance is private, and the sender does not list the receiver. It only explains why
    /// no round arrives.
    Unlisted,
}

/// The longest history in a frame.
pub const HISTORY_LEN_MAX: usize = 60_000;

/// A claim that too few clients are online for a round. It is not signed, and only explains a stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shortage {
    /// The clients that could take part.
    pub online: u32,
    /// The participant floor.
    pub needed: u32,
}

impl Shortage {
    /// `None` if there are enough.
    #[must_use]
    pub fn of(online: u32, needed: u32) -> Option<Self> {
        (online < needed).then_some(Self { online, needed })
    }
}

/// Which allow-lists a node has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lists {
    /// `ZIPNET_ALLOWED_SERVERS`.
    pub servers: bool,
    /// `ZIPNET_ALLOWED_CLIENTS`.
    pub clients: bool,
}

/// The nonce of a ping that asks for [`Frame::Vitals`].
pub const VITALS_WANTED: u64 = u64::from_be_bytes(*b"vitals?\n");

/// The longest name of a build.
const BUILD_LEN_MAX: usize = 64;

/// What a server or an aggregator says about its process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vitals {
    /// Version and commit; at most 64 bytes.
    pub build: String,
    /// Seconds since its start.
    pub uptime_s: u64,
    /// The last entry of the log that a server has applied.
    pub applied: Option<u64>,
    /// The first [`ABSENT_MAX`] clients that an aggregator has missed in its last attempt at a round.
    pub absent: Vec<PeerId>,
}

/// The most absent clients in [`Vitals`].
pub const ABSENT_MAX: usize = 64;

impl Vitals {
    /// Cuts the name of the build to its limit.
    #[must_use]
    pub fn new(build: &str, uptime_s: u64, applied: Option<u64>) -> Self {
        let build = build.chars().filter(char::is_ascii).take(BUILD_LEN_MAX).collect();
        Self { build, uptime_s, applied, absent: Vec::new() }
    }
}

/// The progress of a connection's handshake, as one end sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// The other end's hello has not been validated yet.
    Fresh,
    /// The other end's attestation evidence is being verified.
    Examined,
    /// This end has sent its refusal of the hello, and waits for the other end's answer.
    Refused,
    /// This end accepted the hello, and another connection is in use for the peer.
    Waiting,
    /// This end uses the connection and has sent its welcome.
    Used,
    /// Both ends use the connection.
    Linked,
}

/// A node's role, build, log and proofs, which it sends first on every connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// How messages on the other channels are encoded.
    pub wire_version: u8,
    /// The sender's role.
    pub role: Role,
    /// The sender's instance.
    pub instance: UniqueId,
    /// The sender's universe.
    pub universe: UniqueId,
    /// A server's proof that it knows the committee secret, bound to this connection, its role and both ids.
    pub group_proof: Option<[u8; 32]>,
    /// The shape of a round.
    pub params: RoundParams,
    /// The digest that distinguishes committee machines.
    pub machine_signature: Digest,
    /// The log of the sender, if it has one.
    pub log: Option<LogId>,
    /// Whether that log holds a finalized round.
    pub has_records: bool,
    /// Whether the sender was told to start a log and to yield to no other.
    pub steadfast: bool,
    /// The id of a server's store.
    pub store: Option<StoreId>,
    /// Where the sender can be dialled; clients have none.
    pub address: Option<Address>,
    /// A random value drawn at process start, which tells two connections of one process from two processes with one
    /// identity.
    pub incarnation: [u8; 16],
    /// Proves which earlier processes this one succeeds; see [`succession`](crate::state_files::succession).
    pub succession: Digest,
    /// The sender's encoded attestation [`Evidence`](zipnet_core::signatures::attestation::Evidence), at most
    /// [`EVIDENCE_BYTES_MAX`] long. A receiver that requires no evidence ignores it.
    pub attestation: Option<Vec<u8>>,
}

/// Why bytes are not a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameError {
    /// Shorter than version and kind, or the body ends early.
    Truncated,
    /// Longer than [`FRAME_BYTES_MAX`].
    TooLong,
    /// Another version of the framing.
    Version(u8),
    /// No frame has this kind.
    Kind(u8),
    /// The body does not match the kind, or its encoding is not canonical.
    Body,
    /// Bytes follow the body.
    Trailing,
    /// A list or text is longer than its limit.
    Limit,
}

impl fmt::Display for FrameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Truncated => f.write_str("read a frame: it ends early"),
            Self::TooLong => write!(f, "read a frame: longer than {FRAME_BYTES_MAX} bytes"),
            Self::Version(version) => {
                write!(f, "read a frame: expected version {FRAME_VERSION}, found {version}")
            }
            Self::Kind(kind) => write!(f, "read a frame: unknown kind {kind}"),
            Self::Body => f.write_str("read a frame: the body is not what the kind says"),
            Self::Trailing => f.write_str("read a frame: bytes follow it"),
            Self::Limit => f.write_str("read a frame: a list or text exceeds its limit"),
        }
    }
}

impl core::error::Error for FrameError {}

const HELLO: u8 = 1;
const HELLO_REFUSED: u8 = 2;
const PING: u8 = 3;
const PONG: u8 = 4;
const GOODBYE: u8 = 5;
const PEERS_WANTED: u8 = 6;
const PEERS: u8 = 7;
const WELCOME: u8 = 8;
const MEMBERS: u8 = 9;
const REACH: u8 = 10;
const QUOTES_WANTED: u8 = 11;
const QUOTE: u8 = 12;
const CHECKPOINT: u8 = 13;
const VITALS: u8 = 14;
const COUNTERSIGNATURES: u8 = 15;
const COUNTERSIGNATURES_WANTED: u8 = 16;
const STATEMENTS_KNOWN: u8 = 17;
const STATEMENT: u8 = 18;
const COMPACT_RECORDS_WANTED: u8 = 19;
const RELAY_WANTED: u8 = 20;
const RELAY_OFFERED: u8 = 21;
const LISTS: u8 = 22;
const STATEMENT_DIGESTS: u8 = 23;
const ABRIDGED_WANTED: u8 = 24;
const ARCHIVE_OFFERED: u8 = 25;
const CHUNK_WANTED: u8 = 26;
const HISTORY: u8 = 27;
const SHORTAGE: u8 = 28;
const OFFER: u8 = 29;
const CREDENTIAL: u8 = 30;
const UNLISTED: u8 = 31;

impl Frame {
    /// As many [`Frame::Peers`] as these entries need.
    pub fn peers(entries: &[PeerEntry]) -> impl Iterator<Item = Self> {
        entries.chunks(ENTRIES_LEN_MAX).map(|entries| Self::Peers { entries: entries.to_vec() })
    }

    /// Encodes the frame.
    ///
    /// # Panics
    /// If a list or text exceeds its limit, which is a bug in the caller.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        assert!(self.within_limits(), "a field of an outgoing frame exceeds its limit");
        let bytes = match self {
            Self::Hello(hello) => body(HELLO, &*coded_hello::pack(hello)),
            Self::HelloRefused { reason } => body(HELLO_REFUSED, reason),
            Self::Ping { nonce } => body(PING, nonce),
            Self::Pong { nonce } => body(PONG, nonce),
            Self::Goodbye { reason } => body(GOODBYE, reason),
            Self::PeersWanted { have } => body(PEERS_WANTED, have),
            Self::Peers { entries } => body(PEERS, entries),
            Self::Vitals(vitals) => body(VITALS, vitals),
            Self::Exchange(exchange) => match exchange {
                Exchange::Signatures(set) => body(COUNTERSIGNATURES, set),
                Exchange::Wanted(topic) => body(COUNTERSIGNATURES_WANTED, topic),
                Exchange::RelayWanted => body(RELAY_WANTED, &()),
                Exchange::RelayOffered { gates_clients } => body(RELAY_OFFERED, gates_clients),
            },
            Self::StatementsKnown(sequences) => body(STATEMENTS_KNOWN, sequences),
            Self::Statement(statement) => body(STATEMENT, statement),
            Self::Welcome => body(WELCOME, &()),
            Self::CompactRecordsWanted => body(COMPACT_RECORDS_WANTED, &()),
            Self::AbridgedWanted => body(ABRIDGED_WANTED, &()),
            Self::ArchiveOffered => body(ARCHIVE_OFFERED, &()),
            Self::ChunkWanted { request, range } => body(CHUNK_WANTED, &(request, range)),
            Self::History(text) => body(HISTORY, text),
            Self::Shortage(shortage) => body(SHORTAGE, shortage),
            Self::Offer(offer) => body(OFFER, offer),
            Self::Credential(credential) => body(CREDENTIAL, credential),
            Self::Unlisted => body(UNLISTED, &()),
            Self::Lists(lists) => body(LISTS, lists),
            Self::StatementDigests(digests) => body(STATEMENT_DIGESTS, digests),
            Self::Members { log, index, voters } => body(MEMBERS, &(log, index, voters)),
            Self::Reach { servers } => body(REACH, servers),
            Self::QuotesWanted { peers } => body(QUOTES_WANTED, peers),
            Self::Quote { peer, quote } => body(QUOTE, &(peer, quote)),
            Self::Checkpoint { process, file, tree, signature } => {
                body(CHECKPOINT, &(process, file, tree, signature))
            }
        };
        assert!(
            bytes.len() <= FRAME_BYTES_MAX,
            "an outgoing frame has {} bytes, above the limit of {FRAME_BYTES_MAX}",
            bytes.len()
        );
        bytes
    }

    /// Reads a frame. Signatures and proofs inside are not checked here.
    ///
    /// # Errors
    /// If the bytes are not exactly one frame within all limits.
    pub fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        Self::parse(bytes, Trailing::Refused)
    }

    /// Reads a frame that arrived on a link. Fields that a later release appends are skipped, and a frame of an unknown
    /// kind is `None`.
    ///
    /// # Errors
    /// If the part that this release knows is malformed or exceeds a limit.
    pub fn decode_known(bytes: &[u8]) -> Result<Option<Self>, FrameError> {
        match Self::parse(bytes, Trailing::Skipped) {
            Err(FrameError::Kind(_)) => Ok(None),
            parsed => parsed.map(Some),
        }
    }

    fn parse(bytes: &[u8], trailing: Trailing) -> Result<Self, FrameError> {
        if bytes.len() > FRAME_BYTES_MAX {
            return Err(FrameError::TooLong);
        }
        let [version, kind, rest @ ..] = bytes else { return Err(FrameError::Truncated) };
        if *version != FRAME_VERSION {
            return Err(FrameError::Version(*version));
        }
        let frame = match *kind {
            HELLO => Self::Hello(Box::new(coded_hello::unpack(fields(rest, trailing)?)?)),
            HELLO_REFUSED => Self::HelloRefused { reason: fields(rest, trailing)? },
            PING => Self::Ping { nonce: fields(rest, trailing)? },
            PONG => Self::Pong { nonce: fields(rest, trailing)? },
            GOODBYE => Self::Goodbye { reason: fields(rest, trailing)? },
            PEERS_WANTED => Self::PeersWanted { have: fields(rest, trailing)? },
            PEERS => Self::Peers { entries: fields(rest, trailing)? },
            WELCOME => fields(rest, trailing).map(|()| Self::Welcome)?,
            MEMBERS => {
                fields(rest, trailing).map(|(log, index, voters)| Self::Members { log, index, voters })?
            }
            REACH => Self::Reach { servers: fields(rest, trailing)? },
            QUOTES_WANTED => Self::QuotesWanted { peers: fields(rest, trailing)? },
            QUOTE => fields(rest, trailing).map(|(peer, quote)| Self::Quote { peer, quote })?,
            CHECKPOINT => fields(rest, trailing).map(|(process, file, tree, signature)| {
                Self::Checkpoint { process, file, tree, signature }
            })?,
            VITALS => Self::Vitals(fields(rest, trailing)?),
            COUNTERSIGNATURES => Self::Exchange(Exchange::Signatures(fields(rest, trailing)?)),
            COUNTERSIGNATURES_WANTED => Self::Exchange(Exchange::Wanted(fields(rest, trailing)?)),
            STATEMENTS_KNOWN => Self::StatementsKnown(fields(rest, trailing)?),
            STATEMENT => Self::Statement(Box::new(fields(rest, trailing)?)),
            COMPACT_RECORDS_WANTED => fields(rest, trailing).map(|()| Self::CompactRecordsWanted)?,
            ABRIDGED_WANTED => fields(rest, trailing).map(|()| Self::AbridgedWanted)?,
            RELAY_WANTED => fields(rest, trailing).map(|()| Self::Exchange(Exchange::RelayWanted))?,
            RELAY_OFFERED => {
                Self::Exchange(Exchange::RelayOffered { gates_clients: fields(rest, trailing)? })
            }
            LISTS => Self::Lists(fields(rest, trailing)?),
            STATEMENT_DIGESTS => Self::StatementDigests(fields(rest, trailing)?),
            ARCHIVE_OFFERED => fields(rest, trailing).map(|()| Self::ArchiveOffered)?,
            CHUNK_WANTED => {
                fields(rest, trailing).map(|(request, range)| Self::ChunkWanted { request, range })?
            }
            HISTORY => Self::History(fields(rest, trailing)?),
            SHORTAGE => Self::Shortage(fields(rest, trailing)?),
            OFFER => Self::Offer(fields(rest, trailing)?),
            CREDENTIAL => Self::Credential(fields(rest, trailing)?),
            UNLISTED => fields(rest, trailing).map(|()| Self::Unlisted)?,
            kind => return Err(FrameError::Kind(kind)),
        };
        if frame.within_limits() { Ok(frame) } else { Err(FrameError::Limit) }
    }

    /// The stable name, as metrics spell it.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Hello(_) => "hello",
            Self::HelloRefused { .. } => "hello-refused",
            Self::Welcome => "welcome",
            Self::CompactRecordsWanted => "compact-records-wanted",
            Self::AbridgedWanted => "abridged-wanted",
            Self::ArchiveOffered => "archive-offered",
            Self::ChunkWanted { .. } => "chunk-wanted",
            Self::History(_) => "history",
            Self::Shortage(_) => "shortage",
            Self::Offer(_) => "offer",
            Self::Credential(_) => "credential",
            Self::Unlisted => "unlisted",
            Self::Lists(_) => "lists",
            Self::Ping { .. } => "ping",
            Self::Pong { .. } => "pong",
            Self::Goodbye { .. } => "goodbye",
            Self::PeersWanted { .. } => "peers-wanted",
            Self::Peers { .. } => "peers",
            Self::Members { .. } => "members",
            Self::Reach { .. } => "reach",
            Self::QuotesWanted { .. } => "quotes-wanted",
            Self::Quote { .. } => "quote",
            Self::Checkpoint { .. } => "checkpoint",
            Self::Vitals(_) => "vitals",
            Self::Exchange(exchange) => exchange.name(),
            Self::StatementsKnown(_) => "statements-known",
            Self::StatementDigests(_) => "statement-digests",
            Self::Statement(_) => "statement",
        }
    }

    /// Whether this frame is read at this stage of its connection. The module's documentation has the table.
    #[must_use]
    pub const fn is_read(&self, stage: Stage) -> bool {
        match self {
            Self::Hello(_) => matches!(stage, Stage::Fresh),
            Self::HelloRefused { .. } | Self::Goodbye { .. } => true,
            Self::Welcome | Self::Credential(_) | Self::Ping { .. } => {
                matches!(stage, Stage::Examined | Stage::Waiting | Stage::Used | Stage::Linked)
            }
            Self::Pong { .. } => matches!(stage, Stage::Used | Stage::Linked),
            Self::PeersWanted { .. }
            | Self::Peers { .. }
            | Self::Members { .. }
            | Self::Reach { .. }
            | Self::QuotesWanted { .. }
            | Self::Quote { .. }
            | Self::Checkpoint { .. }
            | Self::Vitals(_)
            | Self::CompactRecordsWanted
            | Self::AbridgedWanted
            | Self::ArchiveOffered
            | Self::ChunkWanted { .. }
            | Self::History(_)
            | Self::Shortage(_)
            | Self::Offer(_)
            | Self::Unlisted
            | Self::Lists(_)
            | Self::Exchange(_)
            | Self::StatementsKnown(_)
            | Self::StatementDigests(_)
            | Self::Statement(_) => matches!(stage, Stage::Linked),
        }
    }

    fn within_limits(&self) -> bool {
        match self {
            Self::Hello(hello) => {
                hello.address.as_ref().is_none_or(|address| address.0.len() <= ADDRESS_LEN_MAX)
                    && hello.attestation.as_ref().is_none_or(|bytes| bytes.len() <= EVIDENCE_BYTES_MAX)
            }
            Self::PeersWanted { have } => have.len() <= DIGEST_LEN_MAX,
            Self::Peers { entries } => {
                entries.len() <= ENTRIES_LEN_MAX && entries.iter().all(PeerEntry::within_limits)
            }
            Self::Members { voters, .. } => voters.len() <= VOTERS_LEN_MAX,
            Self::Reach { servers } => servers.len() <= VOTERS_LEN_MAX,
            Self::QuotesWanted { peers } => peers.len() <= ASKED_MAX,
            Self::Vitals(vitals) => vitals.build.len() <= BUILD_LEN_MAX && vitals.absent.len() <= ABSENT_MAX,
            Self::Quote { quote, .. } => quote.len() <= QUOTE_BYTES_MAX,
            Self::Exchange(Exchange::Signatures(set)) => set.signatures.len() <= SERVERS_MAX,
            Self::StatementsKnown(sequences) => sequences.len() <= OPERATORS_MAX,
            Self::StatementDigests(digests) => digests.len() <= 2 * OPERATORS_MAX,
            Self::Statement(statement) => statement.within_limits(),
            Self::ChunkWanted { range, .. } => {
                range.name.len() <= NAME_LEN_MAX && range.len <= CHUNK_BYTES_MAX
            }
            Self::History(text) => text.len() <= HISTORY_LEN_MAX,
            Self::Shortage(shortage) => shortage.is_none_or(|it| it.online < it.needed),
            Self::Offer(offer) => offer.as_ref().is_none_or(Offer::within_limits),
            Self::Exchange(_)
            | Self::HelloRefused { .. }
            | Self::Welcome
            | Self::Credential(_)
            | Self::Unlisted
            | Self::CompactRecordsWanted
            | Self::AbridgedWanted
            | Self::ArchiveOffered
            | Self::Lists(_)
            | Self::Ping { .. }
            | Self::Pong { .. }
            | Self::Checkpoint { .. }
            | Self::Goodbye { .. } => true,
        }
    }
}

fn body<T: Serialize>(kind: u8, value: &T) -> Vec<u8> {
    append(value, vec![FRAME_VERSION, kind])
}

/// What becomes of the bytes after a frame's last known field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Trailing {
    Refused,
    Skipped,
}

fn fields<'a, T: Deserialize<'a> + Serialize>(bytes: &'a [u8], trailing: Trailing) -> Result<T, FrameError> {
    match postcard::take_from_bytes(bytes) {
        Ok((_, [_, ..])) if trailing == Trailing::Refused => Err(FrameError::Trailing),
        Ok((value, unknown)) if is_canonical(&value, &bytes[..bytes.len() - unknown.len()]) => Ok(value),
        Ok(_) => Err(FrameError::Body),
        Err(postcard::DeserializerError::Decode(postcard::DecodeError::Pop(_))) => Err(FrameError::Truncated),
        Err(_) => Err(FrameError::Body),
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::{Identity, NodeSecret};
    use zipnet_core::signatures::countersign::{Countersignatures, Kind, Topic};
    use zipnet_core::types::id::Round;

    use super::*;
    use crate::sample::{A, B, hello};

    fn entry() -> PeerEntry {
        let identity = Identity::from_secret(&NodeSecret::from_bytes([0x1d; 32]));
        PeerEntry::sign(
            &identity,
            UniqueId([3; 32]),
            Role::Server,
            Some(Address("10.0.0.7:4000".to_owned())),
            3,
        )
    }

    fn every_kind() -> Vec<Frame> {
        let attested = Hello { attestation: Some(vec![1, 2, 3]), ..hello(Role::Server) };
        vec![
            Frame::Hello(Box::new(attested)),
            Frame::Hello(Box::new(hello(Role::Client))),
            Frame::HelloRefused { reason: Refusal::GroupProof },
            Frame::Welcome,
            Frame::Ping { nonce: u64::MAX },
            Frame::Pong { nonce: 0 },
            Frame::Goodbye { reason: Farewell::Departing },
            Frame::PeersWanted { have: vec![(A, 1), (B, u64::MAX)] },
            Frame::Peers { entries: vec![entry(), entry()] },
            Frame::Members { log: Some(LogId([6; 32])), index: 300, voters: voters(3) },
            Frame::Members { log: None, index: 0, voters: voters(0) },
            Frame::Reach { servers: BTreeSet::from([A, B]) },
            Frame::QuotesWanted { peers: BTreeSet::from([A, B]) },
            Frame::Quote { peer: A, quote: vec![1, 2, 3] },
            Frame::Checkpoint {
                process: u64::MAX,
                file: 1,
                tree: Tree::default(),
                signature: Signature::default(),
            },
            Frame::Vitals(Vitals::new("0.1.0+8f9bb1c", 90, Some(7))),
        ]
    }

    #[test]
    fn lists_keep_their_bytes() {
        let frame = Frame::Lists(Lists { servers: true, clients: false });
        assert_eq!(frame.encode(), [FRAME_VERSION, 22, 1, 0]);
        assert_eq!(Frame::decode_known(&frame.encode()), Ok(Some(frame)));
    }

    #[test]
    fn the_frames_of_downloads_and_shortages_keep_their_bytes_and_limits() {
        let wanted = |name: &str, len| Frame::ChunkWanted {
            request: 1,
            range: Range { name: name.to_owned(), offset: 2, len },
        };
        for (frame, bytes) in [
            (Frame::ArchiveOffered, &[25][..]),
            (wanted("a", 3), &[26, 1, 1, b'a', 2, 3]),
            (Frame::History("h".to_owned()), &[27, 1, b'h']),
            (Frame::Shortage(Shortage::of(6, 7)), &[28, 1, 6, 7]),
            (Frame::Shortage(Shortage::of(7, 7)), &[28, 0]),
        ] {
            assert_eq!(frame.encode(), [&[FRAME_VERSION], bytes].concat());
            assert_eq!(Frame::decode_known(&frame.encode()), Ok(Some(frame)));
        }
        for frame in [
            wanted(&"a".repeat(NAME_LEN_MAX + 1), 1),
            wanted("a", CHUNK_BYTES_MAX + 1),
            Frame::History("h".repeat(HISTORY_LEN_MAX + 1)),
            Frame::Shortage(Some(Shortage { online: 7, needed: 7 })),
        ] {
            assert!(!frame.within_limits());
        }
    }

    fn voters(count: usize) -> BTreeSet<RaftId> {
        let voter = |number: usize| RaftId { peer: A, store: StoreId(u64::MAX - number as u64) };
        (0..count).map(voter).collect()
    }

    #[test]
    fn frames_survive_the_wire() {
        for frame in every_kind() {
            assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
        }
    }

    #[test]
    fn every_truncation_and_trailing_byte_is_refused() {
        for frame in every_kind() {
            let mut bytes = frame.encode();
            for len in 0..bytes.len() {
                assert!(Frame::decode(&bytes[..len]).is_err(), "{frame:?} cut to {len}");
            }
            bytes.push(0);
            assert_eq!(Frame::decode(&bytes), Err(FrameError::Trailing), "{frame:?}");
        }
    }

    #[test]
    fn a_link_skips_unknown_fields_and_kinds() {
        for frame in every_kind() {
            let longer = [frame.encode(), vec![1, 2, 3]].concat();
            assert_eq!(Frame::decode(&longer), Err(FrameError::Trailing));
            assert_eq!(Frame::decode_known(&longer), Ok(Some(frame)));
        }
        let unknown = [FRAME_VERSION, 200, 7];
        assert_eq!(Frame::decode(&unknown), Err(FrameError::Kind(200)));
        assert_eq!(Frame::decode_known(&unknown), Ok(None));
        let padded_nonce = [FRAME_VERSION, PING, 0x80, 0, 7];
        assert_eq!(Frame::decode_known(&padded_nonce), Err(FrameError::Body));
    }

    #[test]
    fn countersignatures_and_relays_have_their_encoding() {
        let topic = Topic { log: LogId([6; 32]), round: Round(300), kind: Kind::Record };
        let set = |servers| Countersignatures { topic, signatures: vec![(A, Signature([7; 64])); servers] };
        let named = [&[6; 32][..], &[0xac, 2, 2]].concat();
        for (exchange, bytes) in [
            (Exchange::Signatures(set(1)), [&[1, 15][..], &named, &[1], &A.0, &[7; 64]].concat()),
            (Exchange::Wanted(topic), [&[1, 16][..], &named].concat()),
            (Exchange::RelayWanted, vec![1, 20]),
            (Exchange::RelayOffered { gates_clients: true }, vec![1, 21, 1]),
        ] {
            let frame = Frame::Exchange(exchange);
            assert_eq!(frame.encode(), bytes);
            assert!(frame.is_read(Stage::Linked) && !frame.is_read(Stage::Used));
            assert_eq!(Frame::decode_known(&bytes), Ok(Some(frame)));
            assert!((0..bytes.len()).all(|len| Frame::decode_known(&bytes[..len]).is_err()));
        }
        let decoded = |servers| Frame::decode_known(&body(COUNTERSIGNATURES, &set(servers)));
        assert!(decoded(256).is_ok());
        assert_eq!(decoded(257), Err(FrameError::Limit));
    }

    #[test]
    fn statements_have_their_encoding() {
        let known = Frame::StatementsKnown([(A, 300)].into());
        assert_eq!(known.encode(), [&[1, 17, 1][..], &A.0, &[0xac, 2]].concat());
        let mut largest = crate::config::descriptor::tests::statement(1, u64::MAX, &Vec::from_iter(0..=255));
        largest.declares.addresses = (0..64).map(|number| (PeerId([number; 32]), "h".repeat(200))).collect();
        largest.declares.ended_logs =
            (0..64).map(|number| (LogId([number; 32]), Default::default())).collect();
        let digest = Frame::StatementDigests([(A, 300, Digest([7; 32]))].into());
        assert_eq!(digest.encode(), [&[1, 23, 1][..], &A.0, &[0xac, 2], &[7; 32]].concat());
        let digests =
            |count| BTreeSet::from_iter((0..count).map(|less| (A, u64::MAX - less, Digest([7; 32]))));
        let too_many = body(STATEMENT_DIGESTS, &digests(513));
        assert_eq!(Frame::decode_known(&too_many), Err(FrameError::Limit));
        for frame in
            [known, Frame::StatementDigests(digests(512)), Frame::Statement(Box::new(largest.clone()))]
        {
            let bytes = frame.encode();
            assert!(frame.is_read(Stage::Linked) && !frame.is_read(Stage::Used));
            assert_eq!(Frame::decode_known(&bytes), Ok(Some(frame)));
        }
        largest.declares.addresses.insert(PeerId([64; 32]), String::new());
        assert_eq!(Frame::decode_known(&body(STATEMENT, &largest)), Err(FrameError::Limit));
    }

    #[test]
    fn abridged_messages_have_their_encoding() {
        assert_eq!(Frame::AbridgedWanted.encode(), [1, 24]);
        assert_eq!(Frame::decode_known(&[1, 24]), Ok(Some(Frame::AbridgedWanted)));
    }

    #[test]
    fn compact_records_have_their_encoding() {
        let frame = Frame::CompactRecordsWanted;
        assert_eq!(frame.encode(), [1, 19]);
        assert!(frame.is_read(Stage::Linked) && !frame.is_read(Stage::Used));
        assert_eq!(Frame::decode_known(&[1, 19]), Ok(Some(frame)));
    }

    #[test]
    fn flipped_bytes_never_panic() {
        for frame in every_kind() {
            let bytes = frame.encode();
            for position in 0..bytes.len() {
                for mask in [1, 0x80, 0xff] {
                    let mut bytes = bytes.clone();
                    bytes[position] ^= mask;
                    drop([Frame::decode(&bytes).map(Some), Frame::decode_known(&bytes)]);
                }
            }
        }
    }

    #[test]
    fn limits_hold_before_anything_is_believed() {
        let long = "h".repeat(201);
        let far = Hello { address: Some(Address(long)), ..hello(Role::Server) };
        assert_eq!(Frame::decode(&body(HELLO, &far)), Err(FrameError::Limit));
        let fat = Hello { attestation: Some(vec![0; EVIDENCE_BYTES_MAX + 1]), ..hello(Role::Server) };
        assert_eq!(Frame::decode(&body(HELLO, &fat)), Err(FrameError::Limit));
        let many = vec![(A, 1_u64); 257];
        assert_eq!(Frame::decode(&body(PEERS_WANTED, &many)), Err(FrameError::Limit));
        let many = vec![entry(); 65];
        assert_eq!(Frame::decode(&body(PEERS, &many)), Err(FrameError::Limit));
        let many = (Some(LogId([6; 32])), 1_u64, voters(1_025));
        assert_eq!(Frame::decode(&body(MEMBERS, &many)), Err(FrameError::Limit));
        let many: BTreeSet<_> = (0..=255).map(|byte| PeerId([byte; 32])).collect();
        assert_eq!(Frame::decode(&body(QUOTES_WANTED, &many)), Err(FrameError::Limit));
        let long = (A, vec![0_u8; 32_769]);
        assert_eq!(Frame::decode(&body(QUOTE, &long)), Err(FrameError::Limit));
        assert_eq!(Frame::decode(&vec![FRAME_VERSION; 65_537]), Err(FrameError::TooLong));
        assert_eq!(Frame::decode(&[2, PING, 0]), Err(FrameError::Version(2)));
        assert_eq!(Frame::decode(&[FRAME_VERSION, 99, 0]), Err(FrameError::Kind(99)));
        // A non-canonical, two-byte encoding of 1.
        assert_eq!(Frame::decode(&[FRAME_VERSION, PING, 0x81, 0]), Err(FrameError::Body));
        // A list that claims four billion entries.
        assert_eq!(
            Frame::decode(&[FRAME_VERSION, PEERS, 0xff, 0xff, 0xff, 0xff, 0x0f]),
            Err(FrameError::Truncated)
        );
    }

    #[test]
    fn one_item_beyond_a_limit_is_refused() {
        let peers = |count: u16| {
            (0..count).map(|number| {
                let mut peer = A;
                peer.0[..2].copy_from_slice(&number.to_be_bytes());
                peer
            })
        };
        for (excess, error) in [(0, None), (1, Some(FrameError::Limit))] {
            for bytes in [
                body(REACH, &BTreeSet::from_iter(peers(1_024 + excess))),
                body(QUOTES_WANTED, &BTreeSet::from_iter(peers(64 + excess))),
                body(STATEMENTS_KNOWN, &BTreeMap::from_iter(peers(256 + excess).zip(0_u64..))),
                body(VITALS, &Vitals { build: "b".repeat((64 + excess).into()), ..Vitals::new("", 0, None) }),
            ] {
                assert_eq!(Frame::decode_known(&bytes).err(), error, "kind {}", bytes[1]);
            }
        }
    }

    #[test]
    fn largest_frames_fit() {
        let full = Hello {
            address: Some(Address("h".repeat(200))),
            attestation: Some(vec![0xff; EVIDENCE_BYTES_MAX]),
            ..hello(Role::Server)
        };
        let far = PeerEntry { address: Some(Address("h".repeat(200))), sequence: u64::MAX, ..entry() };
        for frame in [
            Frame::Hello(Box::new(full)),
            Frame::PeersWanted { have: vec![(B, u64::MAX); 256] },
            Frame::Peers { entries: vec![far; 64] },
            Frame::Members { log: Some(LogId([0xff; 32])), index: u64::MAX, voters: voters(1_024) },
            Frame::Quote { peer: B, quote: vec![0xff; 32_768] },
        ] {
            assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
        }
    }

    #[test]
    fn a_whole_book_is_sent_in_frames_within_the_limit() {
        let full = Frame::Peers { entries: vec![entry(); 64] };
        let rest = Frame::Peers { entries: vec![entry()] };
        assert!(Frame::peers(&vec![entry(); 65]).eq([full, rest]));
        assert_eq!(Frame::peers(&[]).count(), 0);
    }

    #[test]
    fn before_acceptance_only_hello_refusal_and_goodbye_are_read() {
        const STAGES: [Stage; 6] =
            [Stage::Fresh, Stage::Refused, Stage::Examined, Stage::Waiting, Stage::Used, Stage::Linked];
        for frame in every_kind() {
            let read: Vec<_> = STAGES.into_iter().filter(|stage| frame.is_read(*stage)).collect();
            let expected = match frame.name() {
                "hello" => &STAGES[..1],
                "hello-refused" | "goodbye" => &STAGES[..],
                "welcome" | "ping" => &STAGES[2..],
                "pong" => &STAGES[4..],
                "peers-wanted" | "peers" | "members" | "reach" | "quotes-wanted" | "quote" | "checkpoint"
                | "vitals" => &STAGES[5..],
                name => panic!("{name} stands in no table"),
            };
            assert_eq!(read, expected, "{}", frame.name());
        }
    }

    #[test]
    fn evidence_that_is_not_accepted_ends_nobody() {
        assert_eq!(Refusal::Attestation.exit_code(), None);
    }

    #[test]
    fn refusals_have_distinct_names_and_sentences() {
        let names: BTreeSet<_> = Refusal::ALL.iter().map(|reason| reason.name()).collect();
        let sentences: BTreeSet<_> = Refusal::ALL.iter().map(ToString::to_string).collect();
        assert_eq!((names.len(), sentences.len()), (Refusal::ALL.len(), Refusal::ALL.len()));
    }

    #[test]
    fn every_refusal_is_documented() {
        let page = include_str!("../../../../docs/reference/log-events.md");
        for reason in Refusal::ALL {
            assert!(page.contains(&format!("`{}`", reason.name())), "{}", reason.name());
        }
    }
}
