//! The table of facts: every event that a node may log, with its fields.
//!
//! The doc comments in the table become the descriptions in `docs/lines.schema.json`. A description that starts with
//! "Applied:" marks a fact that results from applying an entry of the replicated log.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use zipnet_core::machine::{Abandonment, Outcome, RequestId};
use zipnet_core::types::id::{Digest, Epoch, LogId, PeerId, RegistryVersion, Role, Round, StoreId};
use zipnet_core::types::refused::Refused;

use crate::change::Change;
use crate::exit::ExitCode;
use crate::refusal::{Farewell, Refusal};

/// The stable name of a message kind or a reason, as metrics and scenarios use it.
pub type Name = Cow<'static, str>;

/// A fact, together with the process that reported it and its sequence number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The id of the process: 16 hexadecimal digits, chosen at random when it starts.
    #[serde(default)]
    pub process: String,
    /// Counts the facts of the process from zero. A skipped number means that a fact is missing.
    pub seq: u64,
    /// The node that reported the fact, or `None` until the process knows its identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<PeerId>,
    /// The reported fact.
    #[serde(flatten)]
    pub fact: Fact,
}

/// Defines the facts, each with its description, its event name and its fields. A field without a doc comment gets the
/// description for its name from `schema.rs`.
macro_rules! facts {
    ($(
        $(#[doc = $doc:literal])+
        $name:ident = $event:literal $({
            $($(#[doc = $meaning:literal])* $(#[serde($serde:ident)])? $field:ident: $type:ty,)+
        })?,
    )+) => {
        /// An event in a node. It is serialized with the tag `event`, which holds the name that logs and scenarios use.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(tag = "event")]
        #[expect(missing_docs, reason = "what has one name everywhere is one thing; the schema says it")]
        pub enum Fact {
            $(
                $(#[doc = $doc])+
                #[serde(rename = $event)]
                $name $({ $($(#[doc = $meaning])* $(#[serde($serde)])? $field: $type,)+ })?,
            )+
        }

        impl Fact {
            /// The name and description of every fact.
            pub const ALL: &[(&str, &str)] = &[$(($event, concat!($($doc),+)),)+];

            /// The stable name: the tag `event`.
            #[must_use]
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$name { .. } => $event,)+
                }
            }
        }

        /// The table as data, from which the schema is generated.
        #[cfg(test)]
        pub(crate) const TABLE: &[Row] = &[
            $(Row {
                event: $event,
                doc: concat!($($doc),+),
                fields: &[$($((stringify!($field), stringify!($type), concat!($($meaning),*)),)+)?],
            },)+
        ];
    };
}

/// One fact: its event name, its description, and the name, type and description of each field.
#[cfg(test)]
pub(crate) struct Row {
    pub(crate) event: &'static str,
    pub(crate) doc: &'static str,
    pub(crate) fields: &'static [(&'static str, &'static str, &'static str)],
}

facts! {
    /// The process has read its configuration and starts the node.
    Spawning = "spawning" {
        role: Role,
        peer: PeerId,
    },
    /// The node has started its network endpoint.
    Up = "up" {
        /// The universe (network namespace), as the operator configured it.
        network: String,
        /// The instance's name.
        instance: String,
        peer: PeerId,
        /// The host and port at which peers dial this node. Null for a client, which is never dialed.
        address: Option<String>,
        role: Role,
    },
    /// The node is waiting for its peers.
    Booting = "booting" {
        role: Role,
    },
    /// This server has opened its store, and read its Raft log and vote.
    Opened = "opened" {
        /// The id of the store.
        store: StoreId,
        /// The index of the last log entry, or null if the log is empty.
        last_log: Option<u64>,
        /// The highest term in which it has voted or followed a leader.
        term: u64,
    },
    /// The state of an earlier process was restored. The events that led to it are not logged again.
    Restored = "restored" {
        /// The index of the last applied entry.
        index: u64,
        /// The registered servers that have not departed.
        servers: Vec<PeerId>,
        /// The number of clients in the registry.
        clients: u32,
    },
    /// A past event, replayed from log entries that predate this process's participation.
    ReadAgain = "read-again" {
        /// The replayed event.
        again: Box<Fact>,
    },
    /// This server is the leader, and its header for the next round is in the log.
    OpeningRound = "opening-round" {
        index: u64,
    },
    /// This server's partial is in the log.
    PartialSubmitted = "partial-submitted" {
        index: u64,
    },
    /// A connection is up and both hellos were accepted.
    Linked = "linked" {
        peer: PeerId,
        role: Role,
    },
    /// The last connection with a peer has ended.
    Unlinked = "unlinked" {
        peer: PeerId,
        role: Role,
        /// The reason that the peer gave for closing the connection, if any.
        reason: Option<Farewell>,
    },
    /// This node has refused a peer's connection.
    PeerRefused = "peer-refused" {
        peer: PeerId,
        reason: Refusal,
    },
    /// From here on, this node verifies attestation evidence against this manifest and collateral.
    JudgingBy = "judging-by" {
        /// The number of the release manifest.
        manifest: u64,
        /// The labels of the releases that the manifest currently admits.
        releases: Vec<String>,
        /// The FMSPC of each platform type for which the node has collateral.
        platforms: Vec<String>,
    },
    /// A peer's attestation evidence was accepted.
    EvidenceAdmitted = "evidence-admitted" {
        /// The attested peer.
        peer: PeerId,
        /// The peer's role.
        role: Role,
        /// The release that the peer runs.
        release: String,
        /// When the admission expires if nothing changes, in seconds since 1970.
        until: u64,
    },
    /// A peer's attestation evidence was rejected, or is missing.
    EvidenceRejected = "evidence-rejected" {
        /// The rejected peer.
        peer: PeerId,
        /// The name of the reason, as listed in `docs/reference/attestation.md`.
        reason: Name,
        /// What the verification found.
        have: String,
        /// What admission requires.
        need: String,
        /// How an operator can fix the problem.
        remedy: String,
    },
    /// A peer's message was rejected before it reached the role's state machine. No state has changed.
    Rejected = "rejected" {
        /// The kind of message.
        kind: Name,
        reason: Name,
        /// The sender.
        from: PeerId,
    },
    /// A peer has refused this node's connection.
    RefusedByPeer = "refused-by-peer" {
        peer: PeerId,
        reason: Refusal,
    },
    /// A second node with a linked peer's identity has appeared. The older connection must answer to be kept.
    Challenged = "challenged" {
        /// The contested identity.
        peer: PeerId,
    },
    /// A peer has sent this server a checkpoint of its audit log.
    Witnessed = "witnessed" {
        peer: PeerId,
        /// The checkpoint, as a note signed by the peer.
        checkpoint: String,
    },
    /// An attempt to connect to a peer has failed.
    DialFailed = "dial-failed" {
        /// The peer that was expected at the address, if known.
        peer: Option<PeerId>,
        /// The host and port. Only servers and aggregators are ever dialed.
        address: String,
    },
    /// Gossip reports that a peer is alive.
    GossipAlive = "gossip-alive" {
        peer: PeerId,
    },
    /// Gossip reports that a peer is dead or has left.
    GossipDead = "gossip-dead" {
        peer: PeerId,
    },
    /// A newer statement of an operator is stored and in force.
    StatementAccepted = "statement-accepted" {
        /// The operator's public key.
        operator: PeerId,
        /// The statement's sequence number.
        sequence: u64,
        /// The servers that it names; none if the operator has resigned.
        servers: Vec<PeerId>,
    },
    /// This server, as the leader, proposes a change of the Raft membership.
    MembershipChange = "membership-change" {
        /// The proposed change.
        change: Change,
    },
    /// No round has been finalized for longer than a round may take, or the causes of that stall have changed.
    Stalled = "stalled" {
        /// The causes, as far as this node knows them.
        causes: Vec<Stall>,
    },
    /// Rounds have resumed after a stall.
    GoesOn = "goes-on",
    /// This server founds a log with the voters of the log that was set aside.
    Founding = "founding" {
        /// The founding voters.
        voters: Vec<PeerId>,
    },
    /// This server has found another log of its committee, and gives up its own, which has no records.
    LogYielded = "log-yielded" {
        /// The log that it gives up.
        own: LogId,
        /// The log that it joins.
        other: LogId,
        /// The id of the store with which it joins.
        store: StoreId,
    },
    /// A graceful shutdown was requested.
    Departing = "departing",
    /// The node's process is exiting.
    Exiting = "exiting" {
        /// The exit code of the process.
        code: ExitCode,
        /// The reason, as a sentence.
        reason: String,
    },
    /// A condition that does not stop the node, but that an operator should know about.
    Warning = "warning" {
        /// The warning, as a sentence.
        text: String,
    },
    /// An invariant was violated or the disk failed, so the node stops deliberately.
    Fatal = "fatal" {
        /// The error, as a sentence.
        text: String,
    },
    /// Log lines were dropped because their consumer is too slow.
    LinesLost = "lines-lost" {
        /// The number of dropped lines.
        count: u64,
    },

    /// This node's view of the Raft leader has changed.
    Leader = "leader" {
        /// The leader, if one is known.
        leader: Option<PeerId>,
        /// The id of the leader's store, if a leader is known.
        store: Option<StoreId>,
        term: u64,
        /// Whether this node is the leader.
        local: bool,
    },
    /// Applied: the Raft membership has changed.
    MembersChanged = "members-changed" {
        index: u64,
        /// The servers that have a vote.
        voters: Vec<PeerId>,
        /// The store id of each voter, in the same order.
        stores: Vec<StoreId>,
        /// The servers that receive the log but have no vote.
        learners: Vec<PeerId>,
        /// Whether this is a joint configuration, in which both the old and the new majority must agree.
        joint: bool,
    },
    /// This server's Raft vote is on disk, and may be sent.
    VoteSynced = "vote-synced" {
        term: u64,
        /// The server that it voted for.
        candidate: PeerId,
        /// The id of that server's store.
        store: StoreId,
    },
    /// Log entries are on disk, and about to be acknowledged.
    Appended = "appended" {
        /// The index of the last of these entries.
        index: u64,
        term: u64,
    },
    /// An entry of the log was applied.
    EntryApplied = "entry-applied" {
        index: u64,
        term: u64,
        /// The digest of the entry's content.
        digest: Digest,
    },
    /// The end of the log was removed, because it conflicts with the leader's log.
    Truncated = "truncated" {
        /// The index of the last remaining entry, or null if none remains.
        after: Option<u64>,
    },
    /// A snapshot of the state is on disk.
    SnapshotTaken = "snapshot-taken" {
        /// The index of the last entry that the snapshot covers.
        index: u64,
    },
    /// The state was replaced by a snapshot from the leader.
    SnapshotInstalled = "snapshot-installed" {
        /// The index of the last entry that the snapshot covers.
        index: u64,
    },
    /// Raft has stopped with an error.
    ConsensusFailed = "consensus-failed" {
        /// The reason, as a sentence.
        reason: String,
    },

    /// Applied: the log has started and received its id.
    LogStarted = "log-started" {
        log: LogId,
    },
    /// Applied: a round was opened.
    RoundOpened = "round-opened" {
        log: LogId,
        round: Round,
        index: u64,
        header: Digest,
        servers: Vec<PeerId>,
        /// The number of clients in the registry that the header names.
        clients: u32,
        /// The participant floor: the fewest participants that the round may have.
        min_participants: u32,
        aggregator: PeerId,
    },
    /// Applied: every server of the roster has signed the header.
    RoundLive = "round-live" {
        round: Round,
        header: Digest,
        /// The number of clients that at least one server refuses.
        refused: u32,
    },
    /// Applied: the aggregate of a round was accepted.
    AggregateApplied = "aggregate-applied" {
        round: Round,
        index: u64,
        header: Digest,
        aggregate: Digest,
        participants: u32,
    },
    /// Applied: a server's partial was accepted.
    PartialApplied = "partial-applied" {
        round: Round,
        index: u64,
        header: Digest,
        /// The digest of the aggregate that the partial was made for.
        aggregate: Digest,
        server: PeerId,
    },
    /// Applied: a round was finalized, and this process took part in it.
    RoundFinalized = "round-finalized" {
        /// The details of the round.
        #[serde(flatten)]
        end: RoundEnd,
    },
    /// Applied: a round was finalized without this process.
    RoundApplied = "round-applied" {
        /// The details of the round.
        #[serde(flatten)]
        end: RoundEnd,
    },
    /// Applied: the vector of a coded round was decoded.
    RoundDecoded = "round-decoded" {
        round: Round,
        /// One of `delivered`, `full`, `unreadable` and `garbled`.
        verdict: Name,
        /// Whether the round is a repeat, as opposed to the first round of its series.
        repeat: bool,
        /// Whether a repeat is to follow.
        continues: bool,
        /// Whether the series ends here although messages may be undelivered.
        gives_up: bool,
        /// How many messages were delivered.
        messages: u32,
        /// The total length of the delivered messages.
        bytes: u64,
        /// How many messages failed their check.
        dropped: u32,
    },
    /// Applied: a round was abandoned.
    RoundAbandoned = "round-abandoned" {
        round: Round,
        index: u64,
        header: Digest,
        /// Why the round was abandoned.
        reason: Abandonment,
        /// The nodes whose contributions were missing.
        missing: Vec<PeerId>,
    },
    /// Applied: every server of the roster has signed the record.
    RecordConfirmed = "record-confirmed" {
        round: Round,
        record: Digest,
    },
    /// Applied: a server has registered, or has renewed its keys.
    ServerRegistered = "server-registered" {
        server: PeerId,
        /// The epoch of the server's bundle.
        epoch: Epoch,
    },
    /// Applied: a server has left temporarily.
    ServerDeparted = "server-departed" {
        server: PeerId,
    },
    /// Applied: a server has announced its retirement.
    ServerLeaving = "server-leaving" {
        server: PeerId,
    },
    /// Applied: a server has voted that another server is permanently dead.
    ServerTestified = "server-testified" {
        /// The server that is reported as dead.
        server: PeerId,
        /// The server that cast the vote.
        witness: PeerId,
    },
    /// Applied: a server was retired, and its identity cannot return.
    ServerRetired = "server-retired" {
        server: PeerId,
        /// Whether other servers' votes retired it, without an announcement of its own.
        forced: bool,
    },
    /// Applied: an aggregator was registered.
    AggregatorRegistered = "aggregator-registered" {
        aggregator: PeerId,
    },
    /// Applied: the client registry has changed.
    ClientsChanged = "clients-changed" {
        /// The version of the client registry.
        version: RegistryVersion,
        /// The number of clients in the registry.
        clients: u32,
    },
    /// Applied: a server has refused a client, which is removed from the registry.
    ClientRefused = "client-refused" {
        /// The refused client.
        client: PeerId,
        /// The server that refuses it.
        server: PeerId,
    },
    /// Applied: a server has withdrawn its refusal of a client.
    RefusalWithdrawn = "refusal-withdrawn" {
        /// The client that was refused.
        client: PeerId,
        /// The server that had refused it.
        server: PeerId,
    },
    /// This client was told that it is refused by a server's operator, or is not on the allow-list.
    ClientBarred = "client-barred" {
        /// The peer that sent the notice.
        from: PeerId,
    },
    /// A command, message or header was refused. No state has changed.
    Refused = "refused" {
        /// The kind of command or message.
        kind: Name,
        reason: Refused,
        /// The sender, or null if it came from the log.
        from: Option<PeerId>,
    },
    /// This server has signed a header, and thereby promises a partial.
    HeaderSigned = "header-signed" {
        round: Round,
        header: Digest,
    },
    /// This server declines to sign a header.
    HeaderDeclined = "header-declined" {
        round: Round,
        header: Digest,
        reason: Refused,
    },
    /// This server has made its partial, and is submitting it to the log.
    PartialMade = "partial-made" {
        log: LogId,
        round: Round,
        header: Digest,
        /// The digest of the aggregate that the partial was made for.
        aggregate: Digest,
        participants: u32,
        /// This server's own participant floor.
        floor: u32,
    },
    /// This server has signed a statement that it gave no partial under an abandoned header, and never will.
    Disclaimed = "disclaimed" {
        round: Round,
        header: Digest,
    },
    /// This aggregator has sent an aggregate to the servers for the first time.
    AggregateForwarded = "aggregate-forwarded" {
        round: Round,
        participants: u32,
    },
    /// This aggregator has signed a delegation for a relay.
    RelayDelegated = "relay-delegated" {
        /// The relay.
        relay: PeerId,
        /// The first round covered.
        first: Round,
        /// The last round covered.
        last: Round,
    },
    /// This relay has sent its aggregator the sum of the envelopes that it has so far.
    SumForwarded = "sum-forwarded" {
        round: Round,
        participants: u32,
    },
    /// This aggregator has folded a relay's sum, in place of that relay's earlier sums of the round.
    SumFolded = "sum-folded" {
        /// The relay.
        relay: PeerId,
        round: Round,
        participants: u32,
    },
    /// A client has not answered a repeat, so this aggregator leaves it out of the next first rounds.
    RepeatMissed = "repeat-missed" {
        client: PeerId,
        round: Round,
    },
    /// This aggregator shows a first round to some clients only if the participant floor needs them.
    ClientsLeftOut = "clients-left-out" {
        round: Round,
        /// How many clients it leaves out.
        count: u32,
        /// How many clients no server refuses, including those.
        eligible: u32,
    },
    /// Too few envelopes have arrived for a live round.
    TurnoutLow = "turnout-low" {
        round: Round,
        header: Digest,
        /// The number of envelopes received.
        envelopes: u32,
        /// The number of envelopes that an aggregate needs.
        floor: u32,
        /// The number of clients with which the aggregator has no link.
        absent: u32,
        /// The number of clients that declined to take part, by the reason that they gave.
        declined: BTreeMap<Refused, u32>,
    },
    /// This aggregator has met a client that is not in the registry.
    ClientSeen = "client-seen" {
        client: PeerId,
    },
    /// This aggregator trusts these servers, in addition to those that its operator has configured.
    ServersBelieved = "servers-believed" {
        /// The trusted servers, in ascending order.
        servers: Vec<PeerId>,
    },
    /// This client is in the registry with its current bundle.
    Enrolled = "enrolled" {
        /// The version of the client registry.
        version: RegistryVersion,
    },
    /// This client has sealed an envelope. The event does not reveal whether it holds a message.
    Sealed = "sealed" {
        log: LogId,
        round: Round,
        header: Digest,
        servers: Vec<PeerId>,
    },
    /// This client declines to take part in a round.
    HeaderUntrusted = "header-untrusted" {
        round: Round,
        reason: Refused,
    },
    /// This client reports the outcome of a message.
    Published = "published" {
        /// The id of the publisher's request.
        request: RequestId,
        /// What became of the message.
        outcome: Outcome,
        /// The round to which the outcome refers.
        round: Round,
    },
    /// This client or reader has seen a record.
    RecordSeen = "record-seen" {
        log: LogId,
        round: Round,
        record: Digest,
        participants: u32,
        /// Whether every server of the roster has signed it, rather than only a majority.
        confirmed: bool,
    },
    /// This reader continues without some records, because it could not obtain them.
    RecordsMissing = "records-missing" {
        log: LogId,
        /// The first round that was wanted.
        from: Round,
        /// The round of the oldest later record that is available.
        oldest: Round,
    },
    /// Servers have signed two different records of one round.
    RecordContradicted = "record-contradicted" {
        log: LogId,
        round: Round,
        /// The digest of the record that this reader had accepted.
        seen: Digest,
        /// The digest of the conflicting record.
        other: Digest,
        /// The servers that signed the conflicting record, among those that this reader trusts.
        servers: Vec<PeerId>,
        /// The servers that signed both records, and have thus provably equivocated.
        both: Vec<PeerId>,
    },
}

/// Defines `RoundEnd`, and a table of its fields for the schema.
macro_rules! round_end {
    ($($(#[doc = $meaning:literal])+ $field:ident: $type:ty,)+) => {
        /// The details of a finalized round.
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub struct RoundEnd {
            $($(#[doc = $meaning])+ pub $field: $type,)+
        }

        /// Its fields as data.
        #[cfg(test)]
        pub(crate) const ROUND_END: &[(&str, &str, &str)] =
            &[$((stringify!($field), stringify!($type), concat!($($meaning),+)),)+];
    };
}

round_end! {
    /// The id of the log.
    log: LogId,
    /// The round number.
    round: Round,
    /// The index of the entry that finalized the round.
    index: u64,
    /// The term of that entry. Not known in a replayed event.
    term: Option<u64>,
    /// The digest of the header.
    header: Digest,
    /// The digest of the record.
    record: Digest,
    /// The digest of the previous record.
    previous: Digest,
    /// The number of envelopes in the aggregate.
    participants: u32,
    /// The servers of the roster.
    servers: Vec<PeerId>,
    /// The servers that signed the header.
    signed: Vec<PeerId>,
    /// The servers that contributed a partial.
    partials: Vec<PeerId>,
}

/// One cause of a stall.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// The stable name of the cause.
    pub cause: Name,
    /// The peers that the cause concerns.
    pub peers: Vec<PeerId>,
    /// A sentence that describes the cause and its remedy.
    pub text: String,
}
