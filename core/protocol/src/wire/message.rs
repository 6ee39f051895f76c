//! The protocol's messages and log commands, as plain data.
//!
//! In a round, the leader opens a [`Header`], and each server of its roster adds a [`HeaderSignature`]. Each client
//! then sends an [`Envelope`], the aggregator folds them into an [`Aggregate`], and each server contributes a
//! [`Partial`]. The result is a [`Record`]. Nodes exchange these in a [`Message`], and the log stores them in a
//! [`Command`].
//!
//! A decoded value is unverified. [`crate::wire`] defines the encoding, and [`crate::signatures::signing`] the digests.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::crypto::key::{PublicKey, Signature};
use crate::crypto::pad::PadParty;
use crate::crypto::tree::Tree;
use crate::layout::coded::LotRange;
use crate::layout::params::RoundParams;
use crate::types::bitmap::Bitmap;
use crate::types::id::{
    Counter, Digest, Epoch, GroupId, LogId, PeerId, RegistryVersion, Role, Round, UniqueId,
};
use crate::types::refused::Refused;

mod header_encoding;

/// A server's lower limits for the rounds in which it takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Floors {
    /// The minimum number of participants (`ZIPNET_MIN_PARTICIPANTS`).
    pub participants: u32,
    /// The minimum roster size (`ZIPNET_MIN_SERVERS`). `None` requires every registered server that has not departed.
    pub servers: Option<u32>,
}

/// A node's signed announcement of its round key. It replaces the same peer's bundles of lower epochs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bundle {
    /// The node's identity.
    pub peer: PeerId,
    /// The role in which it takes part.
    pub role: Role,
    /// The instance in which it takes part.
    pub instance: UniqueId,
    /// Increases with each bundle of the peer.
    pub epoch: Epoch,
    /// The short-lived X25519 key from which its pads are derived.
    pub round_key: PublicKey,
    /// Present exactly if the role is server.
    pub floors: Option<Floors>,
    /// Binds the round key to an attested process. Only nodes that present quotes have it.
    pub boot: Option<Boot>,
    /// The peer's signature over all other fields.
    pub signature: Signature,
}

/// A boot key's signature over a round key. The boot key is generated at process start and named in the platform's
/// quote, so this binds the round key to the attested process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Boot {
    /// The ed25519 public boot key, as in the quote's [`report_data`](crate::signatures::attestation::report_data).
    pub key: [u8; 32],
    /// The boot key's signature over [`Bundle::boot_digest`].
    pub signature: Signature,
}

/// A server's entry in a header's roster, copied from its registered [`Bundle`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RosterServer {
    /// The server's identity.
    pub peer: PeerId,
    /// The epoch of its bundle.
    pub epoch: Epoch,
    /// The X25519 key with which clients derive their pads for this server.
    pub round_key: PublicKey,
    /// The boot key that signed the round key, if the server is attested.
    pub boot: Option<Boot>,
}

/// A header's commitment to one version of the client registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientSet {
    /// The registry's version.
    pub version: RegistryVersion,
    /// The number of clients, which is the length of every bitmap of the round.
    pub count: u32,
    /// The Merkle root of the clients' bundles, in ascending order of peer ids.
    pub root: Digest,
}

/// A Merkle proof that a client's bundle is in a [`ClientSet`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The client's place in the registry, which is its bit in the round's bitmaps.
    pub index: u32,
    /// The client's registered bundle.
    pub bundle: Bundle,
    /// The sibling digest at each level that has one, leaves first.
    pub path: Vec<Digest>,
}

/// The history on which a header builds. A server declines a header whose history differs from its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Previous {
    /// The last finalized round; 0 if none.
    pub round: Round,
    /// The digest of its record; zero if none.
    pub record: Digest,
    /// The digest of the committee's state directly after the entry that completed that record; zero if none.
    pub state: Digest,
}

/// Defines a round. All pads of the round are derived from this header's digest. It contains no timestamps.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Header {
    /// The log that the round belongs to.
    pub log: LogId,
    /// The number of the last opened round, plus one.
    pub round: Round,
    /// Fresh random bytes from the leader, so that pads differ even if a round number is reused. In a first round, the
    /// second half holds its [ticks](Self::ticks) instead.
    pub nonce: [u8; 32],
    /// The committee's identifier.
    pub group: GroupId,
    /// The layout and size of the vector.
    pub params: RoundParams,
    /// The last record, and the committee's state after it.
    pub previous: Previous,
    /// The roster, in ascending order of peer ids.
    pub servers: Vec<RosterServer>,
    /// The clients that may take part.
    pub clients: ClientSet,
    /// The minimum number of participants in the aggregate.
    pub min_participants: u32,
    /// The log's aggregator when the round was opened. Clients send envelopes only to it, or to a relay that it
    /// delegated.
    pub aggregator: PeerId,
    /// Set only if the round is a repeat in a coded instance.
    #[serde(skip)]
    pub repeat: Option<Repeat>,
}

/// The header fields that mark a round as a repeat in a [series](crate::wire::series).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeat {
    /// The digest of the series' first header.
    pub first: Digest,
    /// Clients write only messages whose lot is in this range.
    pub lots: LotRange,
}

/// A server's promise of a partial for any valid aggregate under this header.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeaderSignature {
    /// The log that the round belongs to.
    pub log: LogId,
    /// The round's number.
    pub round: Round,
    /// The header's digest.
    pub header: Digest,
    /// The server that makes the promise.
    pub server: PeerId,
    /// The clients that this server refuses, as a bitmap over the header's client set.
    pub refused: Bitmap,
    /// The server's signature over all other fields.
    pub signature: Signature,
}

/// A header with one signature from each server of its roster. [`LiveHeader::verify`] checks them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveHeader {
    /// The header.
    pub header: Header,
    /// The signatures, in roster order.
    pub signatures: Vec<HeaderSignature>,
}

/// Prints a vector as its length and hash, to keep `Debug` output short.
struct Vector<'a>(&'a [u8]);

impl fmt::Debug for Vector<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes #{}", self.0.len(), blake3::hash(self.0))
    }
}

/// A client's contribution to a round: its message, or zeros for cover traffic, XORed with one pad per server.
///
/// `B` stores the vector. [`crate::wire::decode_envelope`] borrows it from the received bytes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "B: serde_bytes::Serialize", deserialize = "B: serde_bytes::Deserialize<'de>"))]
pub struct Envelope<B = Vec<u8>> {
    /// The log that the round belongs to.
    pub log: LogId,
    /// The round's number.
    pub round: Round,
    /// The header's digest.
    pub header: Digest,
    /// The epoch of the client's bundle.
    pub epoch: Epoch,
    /// The masked vector.
    #[serde(with = "serde_bytes")]
    pub body: B,
    /// The client's signature over all other fields. It is verified only in a dispute, because the link already
    /// authenticates the envelope.
    pub signature: Signature,
}

impl<B: AsRef<[u8]>> fmt::Debug for Envelope<B> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { log, round, header, epoch, body, signature } = self;
        f.debug_struct("Envelope")
            .field("log", log)
            .field("round", round)
            .field("header", header)
            .field("epoch", epoch)
            .field("body", &Vector(body.as_ref()))
            .field("signature", signature)
            .finish()
    }
}

/// The XOR of the participants' envelopes.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aggregate {
    /// The log that the round belongs to.
    pub log: LogId,
    /// The round's number.
    pub round: Round,
    /// The header's digest.
    pub header: Digest,
    /// The clients whose envelopes are included, as a bitmap over the header's client set.
    pub participants: Bitmap,
    /// The XOR of their masked vectors.
    #[serde(with = "serde_bytes")]
    pub body: Vec<u8>,
    /// The aggregator's signature over all other fields.
    pub signature: Signature,
}

impl fmt::Debug for Aggregate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { log, round, header, participants, body, signature } = self;
        f.debug_struct("Aggregate")
            .field("log", log)
            .field("round", round)
            .field("header", header)
            .field("participants", participants)
            .field("body", &Vector(body))
            .field("signature", signature)
            .finish()
    }
}

/// The XOR of one server's pads with the participants.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partial {
    /// The log that the round belongs to.
    pub log: LogId,
    /// The round's number.
    pub round: Round,
    /// The header's digest.
    pub header: Digest,
    /// The digest of the log's aggregate, which also covers its participants.
    pub aggregate: Digest,
    /// The server that made the partial.
    pub server: PeerId,
    /// The XOR of its pads.
    #[serde(with = "serde_bytes")]
    pub body: Vec<u8>,
    /// The server's signature over all other fields.
    pub signature: Signature,
}

impl fmt::Debug for Partial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { log, round, header, aggregate, server, body, signature } = self;
        f.debug_struct("Partial")
            .field("log", log)
            .field("round", round)
            .field("header", header)
            .field("aggregate", aggregate)
            .field("server", server)
            .field("body", &Vector(body))
            .field("signature", signature)
            .finish()
    }
}

/// The result of a finalized round, with the digests of its inputs.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The log that the round belongs to.
    pub log: LogId,
    /// The round's number.
    pub round: Round,
    /// The header's digest.
    pub header: Digest,
    /// The clients whose envelopes are included, as a bitmap over the header's client set.
    pub participants: Bitmap,
    /// The roster, in ascending order of peer ids.
    pub servers: Vec<PeerId>,
    /// The slots, or the decoded messages: see [`crate::wire::broadcast`].
    #[serde(with = "serde_bytes")]
    pub broadcast: Vec<u8>,
    /// The Merkle tree head of the broadcast's messages: see [`crate::wire::broadcast::Contents::tree`].
    pub messages: Tree,
    /// The digest of the previous record; zero for the first.
    pub previous: Digest,
    /// The aggregate's digest.
    pub aggregate: Digest,
    /// The partials' digests, in roster order.
    pub partials: Vec<Digest>,
    /// The index of the log entry that finalized the round.
    pub index: u64,
    /// The hash chain over all command entries after the previous record, up to and including `index`.
    pub chain: Digest,
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            log,
            round,
            header,
            participants,
            servers,
            broadcast,
            messages,
            previous,
            aggregate,
            partials,
            index,
            chain,
        } = self;
        f.debug_struct("Record")
            .field("log", log)
            .field("round", round)
            .field("header", header)
            .field("participants", participants)
            .field("servers", servers)
            .field("broadcast", &Vector(broadcast))
            .field("messages", messages)
            .field("previous", previous)
            .field("aggregate", aggregate)
            .field("partials", partials)
            .field("index", index)
            .field("chain", chain)
            .finish()
    }
}

/// The aggregator's count of a live round's clients, sent when too few envelopes have arrived by the fold deadline.
///
/// It is unverified. Servers use it to explain the stall to operators, and the leader may abandon the round early.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turnout {
    /// The round's number.
    pub round: Round,
    /// The header's digest.
    pub header: Digest,
    /// The number of envelopes received.
    pub envelopes: u32,
    /// The number of the header's clients that are not linked with the aggregator.
    pub absent: u32,
    /// The number of clients that declined for each reason, in strictly ascending order of [`Refused`].
    pub declined: Vec<(Refused, u32)>,
}

/// A server's signed confirmation that the committee finalized a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordSignature {
    /// The log that the round belongs to.
    pub log: LogId,
    /// The round's number.
    pub round: Round,
    /// The record's digest.
    pub record: Digest,
    /// The record's message tree.
    pub messages: Tree,
    /// The signer.
    pub server: PeerId,
    /// The server's signature over the text of [`RecordSignature::checkpoint`].
    pub signature: Signature,
}

/// A server's signed abort: it made no partial under an abandoned header, and never will.
///
/// If the whole roster disclaims a header and one of its servers is honest, no envelope under it can ever be read.
/// Clients can then safely send their messages again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disclaimer {
    /// The log that the round belongs to.
    pub log: LogId,
    /// The round's number.
    pub round: Round,
    /// The header's digest.
    pub header: Digest,
    /// The server that disclaims the header.
    pub server: PeerId,
    /// The server's signature over all other fields.
    pub signature: Signature,
}

/// The membership state that a server announces for itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AnnouncedState {
    /// The server takes part, with the bundle of the announced epoch.
    Registered,
    /// The server has stopped and is expected back. Rosters omit it, but it remains a voter.
    Departed,
    /// The server is retiring permanently. It serves until it departs.
    Leaving,
}

/// A server's signed change of its own membership state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The log in which it is valid.
    pub log: LogId,
    /// The announcing server.
    pub server: PeerId,
    /// The epoch of its current bundle.
    pub epoch: Epoch,
    /// Increases with each announcement of the server, which prevents replays.
    pub counter: Counter,
    /// The state that the server enters.
    pub standing: AnnouncedState,
    /// The server's signature over all other fields.
    pub signature: Signature,
}

/// A server's signed vote that another server has failed permanently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Testimony {
    /// The log in which it is valid.
    pub log: LogId,
    /// The server that is declared dead.
    pub server: PeerId,
    /// The epoch of the dead server's registered bundle; a later registration voids the testimony.
    pub epoch: Epoch,
    /// The server that casts the vote.
    pub witness: PeerId,
    /// The witness's signature over all other fields.
    pub signature: Signature,
}

/// A server's signed vote for an aggregator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approval {
    /// The log in which it is valid.
    pub log: LogId,
    /// The aggregator's bundle.
    pub bundle: Bundle,
    /// The server that casts the vote.
    pub server: PeerId,
    /// The server's signature over the log, the bundle's digest and the server.
    pub signature: Signature,
}

/// A change to the client registry, signed by the aggregator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientBatch {
    /// The log in which it is valid.
    pub log: LogId,
    /// The counter of the log's last applied batch, plus one.
    pub counter: Counter,
    /// The bundles to add or replace, each signed by its client. At most [`ClientBatch::LEN_MAX`].
    pub register: Vec<Bundle>,
    /// The clients to remove, each only if its bundle still has this epoch. At most [`ClientBatch::LEN_MAX`].
    pub expire: Vec<(PeerId, Epoch)>,
    /// The aggregator's signature over all other fields.
    pub signature: Signature,
}

impl ClientBatch {
    /// The maximum length of each list.
    pub const LEN_MAX: usize = 1024;
}

/// A server's signed exclusion of a client. It lasts until that server withdraws it, changes its keys or leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientRefusal {
    /// The log in which it is valid.
    pub log: LogId,
    /// The refusing server.
    pub server: PeerId,
    /// Increases with each refusal and withdrawal of the server, which prevents replays.
    pub counter: Counter,
    /// The refused client.
    pub client: PeerId,
    /// The epoch of the client's bundle.
    pub epoch: Epoch,
    /// `true` refuses the client, and `false` withdraws the refusal.
    pub refuse: bool,
    /// The server's signature over all other fields.
    pub signature: Signature,
}

/// A command in the replicated log. The [committee](crate::committee) validates it when it is applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Sets the log's id. It is the log's first command.
    StartLog {
        /// A random id.
        log: LogId,
    },
    /// Opens a round, and abandons any round that is still open.
    OpenRound(Header),
    /// A server promises a partial. The roster's last signature makes the round live.
    SignHeader(HeaderSignature),
    /// Submits the live round's aggregate. The first valid one is final.
    SubmitAggregate(Aggregate),
    /// Submits a server's partial. The roster's last partial finalizes the round.
    SubmitPartial(Partial),
    /// A server confirms a record.
    SignRecord(RecordSignature),
    /// Adds a server, or its fresh keys, to the roster from the next round on.
    RegisterServer {
        /// The server's keys and floors.
        bundle: Bundle,
        /// Its announcement of [`AnnouncedState::Registered`].
        announcement: Announcement,
    },
    /// A server leaves temporarily.
    DepartServer(Announcement),
    /// A server announces its permanent retirement.
    RetireServer(Announcement),
    /// A server votes that another is dead. A majority of the other voters retires that server.
    TestifyDead(Testimony),
    /// A server approves an aggregator. A majority of the voters makes it the log's aggregator.
    ApproveAggregator(Approval),
    /// Registers and expires clients.
    ChangeClients(ClientBatch),
    /// A server refuses a client, or withdraws its refusal.
    RefuseClient(ClientRefusal),
}

/// A protocol message between two nodes. The authenticated link identifies the sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Server to leader: asks to append this command to the log.
    Propose(Command),
    /// Client to aggregator, or aggregator to server: asks to register or approve the sender's bundle.
    Bundle(Bundle),
    /// Rejects a bundle.
    BundleRefused {
        /// Why the bundle was rejected.
        reason: Refused,
        /// The receiver's newest known bundle, so that it can choose a later epoch. From a server to the aggregator, it
        /// can instead be the bundle of a client that may not register.
        last: Option<Bundle>,
    },
    /// Server to aggregator: a round is live.
    Live(LiveHeader),
    /// Aggregator to client: a round is live, with the proof that this client is registered for it.
    LiveFor {
        /// The signed header.
        live: Box<LiveHeader>,
        /// The receiver's entry in the header's client set, if it has one.
        place: Option<Proof>,
    },
    /// Client to aggregator: its contribution to the live round.
    Envelope(Envelope),
    /// Aggregator to server: the folded envelopes, resent until the log has them.
    Aggregate(Aggregate),
    /// Server to aggregator: the log has this round's aggregate, so resending can stop.
    AggregateApplied {
        /// The round's number.
        round: Round,
        /// The header's digest.
        header: Digest,
    },
    /// Server to aggregator: one version of the client registry, in full.
    Registry {
        /// The log that the registry belongs to.
        log: LogId,
        /// The registry's version.
        version: RegistryVersion,
        /// The counter of the last applied batch.
        counter: Counter,
        /// The clients' bundles, in ascending order of peer ids.
        clients: Vec<Bundle>,
    },
    /// Server to aggregator: a batch was applied to the client registry.
    RegistryChanged {
        /// The registry's version after the batch.
        version: RegistryVersion,
        /// The applied batch.
        batch: ClientBatch,
    },
    /// Aggregator to server: requests the full registry.
    RegistryWanted,
    /// Server to aggregator, or either to a client or reader: a finalized round.
    Record {
        /// The record.
        record: Record,
        /// The signatures of at least a majority of its roster.
        signatures: Vec<RecordSignature>,
    },
    /// Delivers further signatures for a record that was sent earlier.
    RecordSigned {
        /// All known signatures.
        signatures: Vec<RecordSignature>,
    },
    /// To a server or aggregator: requests the records from this round on.
    RecordsWanted {
        /// The first round wanted.
        from: Round,
    },
    /// Server to server: an operator has declared a server dead. The receiver testifies only if its own probes fail
    /// too.
    TestifyWanted {
        /// The server that is declared dead.
        server: PeerId,
    },
    /// Server to aggregator, or aggregator to client: these servers have announced their retirement.
    Retired {
        /// The retirement notices, each signed by the retiring server.
        announcements: Vec<Announcement>,
    },
    /// Server to aggregator: its own disclaimers, for any headers. Aggregator to client: the whole roster's disclaimers
    /// for one header.
    Disclaimed {
        /// The disclaimers. The aggregator sends them in roster order.
        disclaimers: Vec<Disclaimer>,
    },
    /// Client to aggregator: the client does not take part under this header.
    Declined {
        /// The round's number.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// Why the client declined.
        reason: Refused,
    },
    /// Aggregator to server: too few envelopes have arrived, with the known causes.
    Turnout(Turnout),
}

impl From<&Bundle> for PadParty {
    fn from(bundle: &Bundle) -> Self {
        Self { peer: bundle.peer, round_key: bundle.round_key }
    }
}

impl From<&RosterServer> for PadParty {
    fn from(server: &RosterServer) -> Self {
        Self { peer: server.peer, round_key: server.round_key }
    }
}
