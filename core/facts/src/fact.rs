//! The table of facts: every event that a node may log, with its fields.
//!
//! The doc comments in the table become the descriptions in `docs/lines.schema.json`, and their first paragraphs those
//! in `docs/reference/log-events.md`. A description that starts with "Applied:" marks a fact that results from applying
//! an entry of the replicated log.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use zipnet_core::committee::Abandonment;
use zipnet_core::machine::{Outcome, RequestId};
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
                doc: &[$($doc),+],
                fields: &[$($((stringify!($field), stringify!($type), concat!($($meaning),*)),)+)?],
            },)+
        ];
    };
}

/// One fact: its event name, the lines of its description, and the name, type and description of each field.
#[cfg(test)]
pub(crate) struct Row {
    pub(crate) event: &'static str,
    pub(crate) doc: &'static [&'static str],
    pub(crate) fields: &'static [(&'static str, &'static str, &'static str)],
}

facts! {
    /// The process has read its configuration and starts the node.
    Spawning = "spawning" {
        role: Role,
        peer: PeerId,
    },
    /// The node has opened its network socket.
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
    /// The node has started, and waits for the other nodes of its instance.
    Booting = "booting" {
        role: Role,
    },
    /// This server has read its Raft log and its vote from disk.
    Opened = "opened" {
        /// The id of the store.
        store: StoreId,
        /// The index of the last log entry, or null if the log is empty.
        last_log: Option<u64>,
        /// The highest term in which it has voted or followed a leader.
        term: u64,
    },
    /// This server has caught up with the committee's log for the first time since it started.
    ///
    /// A server that has started with an empty disk logs this too.
    Restored = "restored" {
        /// The index of the last applied entry.
        index: u64,
        /// The registered servers that have not departed.
        servers: Vec<PeerId>,
        /// The number of clients in the registry.
        clients: u32,
    },
    /// This server has applied an older log entry while catching up. The entry's event is in `again`.
    ///
    /// The entry precedes this process's registration, or continues a round that was opened before then. Its event is
    /// not logged separately.
    ReadAgain = "read-again" {
        /// The replayed event.
        again: Box<Fact>,
    },
    /// The header that this leader proposed for the next round is committed.
    OpeningRound = "opening-round" {
        index: u64,
    },
    /// This server's partial is committed.
    PartialSubmitted = "partial-submitted" {
        index: u64,
    },
    /// This node and a peer have accepted each other's connection.
    Linked = "linked" {
        peer: PeerId,
        /// The peer's role.
        role: Role,
    },
    /// The connection with a peer has ended.
    ///
    /// A node does not log this for the links that it closes as it exits.
    Unlinked = "unlinked" {
        peer: PeerId,
        /// The peer's role.
        role: Role,
        /// The reason that the peer gave for closing the connection, if any.
        reason: Option<Farewell>,
    },
    /// This node has refused a peer's connection.
    PeerRefused = "peer-refused" {
        peer: PeerId,
        reason: Refusal,
    },
    /// This node verifies attestation evidence against this release manifest from now on.
    ///
    /// The level is warn if none of its releases is valid.
    JudgingBy = "judging-by" {
        /// The number of the release manifest.
        manifest: u64,
        /// The labels of the releases that the manifest currently admits.
        releases: Vec<String>,
        /// The FMSPC of each platform type for which the node has collateral.
        platforms: Vec<String>,
    },
    /// This node has accepted a peer's attestation evidence.
    ///
    /// It verifies the evidence again if it loads another manifest or other collateral.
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
    /// A peer's attestation evidence is missing or was rejected.
    ///
    /// The peer need not be connected to this node, because clients and servers also verify each other through other
    /// nodes.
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
    /// This node has dropped a message or closed a connection.
    ///
    /// With the kind `voter`, nothing was dropped: that peer has a vote, but is not on this server's allow-list.
    /// Messages and commands of the round protocol cause `refused` instead.
    Rejected = "rejected" {
        /// The kind of message, or what else was rejected, such as `link` for a connection.
        kind: Name,
        reason: Name,
        /// The peer that the event concerns, usually the sender.
        from: PeerId,
    },
    /// A peer has refused this node's connection.
    RefusedByPeer = "refused-by-peer" {
        peer: PeerId,
        reason: Refusal,
    },
    /// A second process claims the identity of a connected peer.
    ///
    /// It has not proved that it is a restart of the first, so it is refused if the first answers a ping within two
    /// seconds.
    Challenged = "challenged" {
        /// The contested identity.
        peer: PeerId,
    },
    /// This server has verified a peer's signature on a checkpoint of that peer's audit log.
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
    /// The gossip protocol reports that a peer is alive.
    GossipAlive = "gossip-alive" {
        peer: PeerId,
    },
    /// The gossip protocol reports that a peer is gone. This removes no server from the committee.
    GossipDead = "gossip-dead" {
        peer: PeerId,
    },
    /// This node has accepted an operator's new list of servers.
    ///
    /// If the node has a state folder, it has saved the statement there.
    StatementAccepted = "statement-accepted" {
        /// The operator's public key.
        operator: PeerId,
        /// The statement's sequence number.
        sequence: u64,
        /// The servers that it names; none if the operator has resigned.
        servers: Vec<PeerId>,
    },
    /// This leader proposes to change the voters or learners.
    MembershipChange = "membership-change" {
        /// The proposed change.
        change: Change,
    },
    /// No round was finalized for too long, or this node has found another stall cause.
    ///
    /// For a server, the limit is its round period plus its round deadline, and for other nodes it is at least 18 s.
    /// The event is logged again when the names of the causes change.
    Stalled = "stalled" {
        /// The causes, as far as this node knows them.
        causes: Vec<Stall>,
    },
    /// The stall has ended.
    GoesOn = "goes-on",
    /// This server starts a new log with the voters of its previous one.
    Founding = "founding" {
        /// The founding voters.
        voters: Vec<PeerId>,
    },
    /// This server gives up a log that has no finalized round, and joins another server's log.
    LogYielded = "log-yielded" {
        /// The log that it gives up, or zeros if it has not received that log's id yet.
        own: LogId,
        /// The log that it joins.
        other: LogId,
        /// The store id that it had in the log that it gives up. It joins the other log with a new one.
        store: StoreId,
    },
    /// This node has begun to shut down gracefully.
    Departing = "departing",
    /// The process is exiting.
    Exiting = "exiting" {
        /// The exit code of the process.
        code: ExitCode,
        /// The reason, as a sentence.
        reason: String,
    },
    /// Something needs an operator's attention, but the node keeps running.
    Warning = "warning" {
        /// The warning, as a sentence.
        text: String,
    },
    /// The node stops because it cannot continue safely, for example after a disk failure.
    Fatal = "fatal" {
        /// The error, as a sentence.
        text: String,
    },
    /// This node has dropped `count` log lines, because the program that reads them is too slow.
    LinesLost = "lines-lost" {
        /// The number of dropped lines.
        count: u64,
    },

    /// This server's view of the Raft leader or term has changed.
    ///
    /// It is also logged when the server starts, and when it loses contact with the leader.
    Leader = "leader" {
        /// The leader, if one is known.
        leader: Option<PeerId>,
        /// The id of the leader's store, if a leader is known.
        store: Option<StoreId>,
        term: u64,
        /// Whether this node is the leader.
        local: bool,
    },
    /// Applied: the voters or learners have changed.
    ///
    /// In a joint configuration, `voters` lists both the old and the new voters. A server also logs this when it loads
    /// a snapshot.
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
    /// This server has written its vote in an election to disk.
    VoteSynced = "vote-synced" {
        term: u64,
        /// The server that it voted for.
        candidate: PeerId,
        /// The id of that server's store.
        store: StoreId,
    },
    /// This server has written the log entries up to `index` to disk.
    Appended = "appended" {
        /// The index of the last of these entries.
        index: u64,
        term: u64,
    },
    /// This server has applied a committed log entry.
    EntryApplied = "entry-applied" {
        index: u64,
        term: u64,
        /// The BLAKE3 hash of the entry's command, or of the whole entry if it changes the Raft membership. An empty
        /// entry has the hash of the empty string.
        digest: Digest,
    },
    /// This server has removed log entries that conflict with the leader's.
    Truncated = "truncated" {
        /// The index of the last remaining entry, or null if none remains.
        after: Option<u64>,
    },
    /// This server has written a snapshot of the committee's state to disk.
    SnapshotTaken = "snapshot-taken" {
        /// The index of the last entry that the snapshot covers.
        index: u64,
    },
    /// This server has loaded a snapshot from the leader.
    SnapshotInstalled = "snapshot-installed" {
        /// The index of the last entry that the snapshot covers.
        index: u64,
    },
    /// Raft has stopped on this server because of an error, so the server exits.
    ConsensusFailed = "consensus-failed" {
        /// The reason, as a sentence.
        reason: String,
    },

    /// Applied: a new log has started.
    LogStarted = "log-started" {
        log: LogId,
    },
    /// Applied: the leader has opened a round.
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
    /// Applied: the whole roster has signed the header, so clients may send their envelopes.
    RoundLive = "round-live" {
        round: Round,
        header: Digest,
        /// The number of clients that at least one server refuses.
        refused: u32,
    },
    /// Applied: the committee has accepted a round's aggregate.
    AggregateApplied = "aggregate-applied" {
        round: Round,
        index: u64,
        header: Digest,
        aggregate: Digest,
        participants: u32,
    },
    /// Applied: the committee has accepted one server's partial for a round.
    PartialApplied = "partial-applied" {
        round: Round,
        index: u64,
        header: Digest,
        /// The digest of the aggregate that the partial was made for.
        aggregate: Digest,
        server: PeerId,
    },
    /// Applied: all partials are in the log, so the round has a record. This server was in its roster.
    RoundFinalized = "round-finalized" {
        /// The details of the round.
        #[serde(flatten)]
        end: RoundEnd,
    },
    /// Applied: a round was finalized, and this server was not in its roster.
    ///
    /// Inside `read-again`, every finalized round appears under this name, whatever its roster.
    RoundApplied = "round-applied" {
        /// The details of the round.
        #[serde(flatten)]
        end: RoundEnd,
    },
    /// Applied: a finalized round in the coded layout was decoded.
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
    /// Applied: a round has ended without a record. `missing` names any servers that it was waiting for.
    ///
    /// It lacked header signatures (`unsigned`), partials (`missing-partial`) or the aggregate (`no-aggregate`, or
    /// `too-few-envelopes` if the aggregator had told this server that it lacked envelopes).
    RoundAbandoned = "round-abandoned" {
        round: Round,
        index: u64,
        header: Digest,
        /// Why the round was abandoned.
        reason: Abandonment,
        /// The servers whose header signature or partial was missing.
        missing: Vec<PeerId>,
    },
    /// Applied: every server of the roster has signed the round's record.
    RecordConfirmed = "record-confirmed" {
        round: Round,
        record: Digest,
    },
    /// Applied: a server has announced a round key, to join rounds or to replace its previous key.
    ServerRegistered = "server-registered" {
        server: PeerId,
        /// The epoch of the server's bundle.
        epoch: Epoch,
    },
    /// Applied: a server is stopping gracefully, so rosters omit it until it registers again.
    ///
    /// It keeps its vote, unless it had announced that it is leaving permanently.
    ServerDeparted = "server-departed" {
        server: PeerId,
    },
    /// Applied: a server has announced that its next graceful stop retires it.
    ServerLeaving = "server-leaving" {
        server: PeerId,
    },
    /// Applied: the voter `witness` has declared that `server` has failed permanently.
    ///
    /// That server is retired when a majority of the voters, not counting itself, has declared this. If it registers a
    /// new round key before then, the declarations are discarded.
    ServerTestified = "server-testified" {
        /// The server that is reported as dead.
        server: PeerId,
        /// The voter that declared it.
        witness: PeerId,
    },
    /// Applied: a server was removed permanently, and its identity cannot return.
    ServerRetired = "server-retired" {
        server: PeerId,
        /// Whether other servers' votes retired it, without an announcement of its own.
        forced: bool,
    },
    /// Applied: a majority of the voters have approved an aggregator, or its new round key.
    AggregatorRegistered = "aggregator-registered" {
        aggregator: PeerId,
    },
    /// Applied: the registry of clients was updated.
    ///
    /// An aggregator also logs this when its copy changes, and with 0 clients when it becomes a standby.
    ClientsChanged = "clients-changed" {
        /// The version of the client registry.
        version: RegistryVersion,
        /// The number of clients in the registry.
        clients: u32,
    },
    /// Applied: a server has refused a client, which is removed from the registry.
    ///
    /// The client cannot register while the refusal stands. It must also wait until 16 rounds have opened since this
    /// event, unless fewer clients are registered than the participant floor requires.
    ClientRefused = "client-refused" {
        /// The refused client.
        client: PeerId,
        /// The server that refuses it.
        server: PeerId,
    },
    /// Applied: a server has withdrawn its refusal of a client.
    ///
    /// This is not logged for a refusal that lapses because its server departs, is retired or registers a new round
    /// key.
    RefusalWithdrawn = "refusal-withdrawn" {
        /// The client that was refused.
        client: PeerId,
        /// The server that had refused it.
        server: PeerId,
    },
    /// This client may not register, because a server has refused it or an allow-list omits it.
    ///
    /// Repeated notices are not logged.
    ClientBarred = "client-barred" {
        /// The peer that sent the notice.
        from: PeerId,
    },
    /// This node has ignored a message or command that is malformed or breaks a rule of the protocol.
    ///
    /// The kind `publish` is a message that this client was asked to publish.
    Refused = "refused" {
        /// The kind of command or message.
        kind: Name,
        reason: Refused,
        /// The sender, or null for a command from the log and for the kind `publish`.
        from: Option<PeerId>,
    },
    /// This server has signed a round's header.
    HeaderSigned = "header-signed" {
        round: Round,
        header: Digest,
    },
    /// This server declines to sign a round's header, so the round cannot be finalized.
    HeaderDeclined = "header-declined" {
        round: Round,
        header: Digest,
        reason: Refused,
    },
    /// This server has made its partial for a round.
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
    /// This server has signed that it gave no partial in an abandoned round, and never will.
    ///
    /// If the whole roster does so, clients know that the round's messages cannot be read.
    Disclaimed = "disclaimed" {
        round: Round,
        header: Digest,
    },
    /// This aggregator has signed a round's aggregate, and sends it to the servers.
    ///
    /// Retransmissions are not logged.
    AggregateForwarded = "aggregate-forwarded" {
        round: Round,
        participants: u32,
    },
    /// This aggregator has permitted a relay to collect envelopes in a range of rounds.
    RelayDelegated = "relay-delegated" {
        /// The relay.
        relay: PeerId,
        /// The first round covered.
        first: Round,
        /// The last round covered.
        last: Round,
    },
    /// This relay has sent its aggregator the XOR of the envelopes collected so far.
    SumForwarded = "sum-forwarded" {
        round: Round,
        /// The number of envelopes in the sum.
        participants: u32,
    },
    /// This aggregator has added a relay's sum to a round's aggregate.
    ///
    /// The sum replaces any that the same relay sent earlier in the round.
    SumFolded = "sum-folded" {
        /// The relay.
        relay: PeerId,
        round: Round,
        /// The number of envelopes in the sum.
        participants: u32,
    },
    /// A client has not answered a repeat, so the undelivered messages of that series are lost.
    RepeatMissed = "repeat-missed" {
        client: PeerId,
        round: Round,
    },
    /// Only in old logs: the aggregator left out clients that had missed a recent repeat.
    ClientsLeftOut = "clients-left-out" {
        round: Round,
        /// How many clients it leaves out.
        count: u32,
        /// How many clients no server refuses, including those.
        eligible: u32,
    },
    /// The aggregator has too few envelopes at the fold deadline, or too many clients have declined.
    ///
    /// The aggregator logs this again if a count changes. Servers log the counts that it sends them, which they cannot
    /// verify.
    TurnoutLow = "turnout-low" {
        round: Round,
        header: Digest,
        /// The number of envelopes received.
        envelopes: u32,
        /// The number of envelopes that an aggregate needs.
        floor: u32,
        /// The number of clients that have sent no envelope, are not refused, and have no link with the aggregator.
        absent: u32,
        /// The number of clients that declined to take part, by the reason that they gave.
        declined: BTreeMap<Refused, u32>,
    },
    /// A client has sent this aggregator a round key that is not registered yet.
    ClientSeen = "client-seen" {
        client: PeerId,
    },
    /// This aggregator has updated the set of servers that it trusts.
    ///
    /// These are the rosters of the headers that it has accepted recently. It also trusts the servers that its operator
    /// has configured.
    ServersBelieved = "servers-believed" {
        /// The trusted servers, in ascending order.
        servers: Vec<PeerId>,
    },
    /// A header lists this client with its current round key, so the client can take part.
    ///
    /// This is logged again for each new key, and when the client returns after a header has omitted it.
    Enrolled = "enrolled" {
        /// The version of the client registry.
        version: RegistryVersion,
    },
    /// This client has made its envelope for a round, with or without a message.
    Sealed = "sealed" {
        log: LogId,
        round: Round,
        header: Digest,
        servers: Vec<PeerId>,
    },
    /// This client declines a round. The reason `not-in-registry` is normal for a new client.
    HeaderUntrusted = "header-untrusted" {
        round: Round,
        reason: Refused,
    },
    /// One of this client's messages has an outcome. This reveals when the client wrote.
    ///
    /// The round is 0 if the outcome concerns no round, as for a message that expired in the queue.
    Published = "published" {
        /// The id of the publisher's request.
        request: RequestId,
        /// What became of the message.
        outcome: Outcome,
        /// The round to which the outcome refers.
        round: Round,
    },
    /// This client or reader has verified a round's record.
    ///
    /// A record that is provisional, or lacks countersignatures that a client requires, is logged again if it becomes
    /// confirmed.
    RecordSeen = "record-seen" {
        log: LogId,
        round: Round,
        record: Digest,
        participants: u32,
        /// Whether every server of the roster has signed it, rather than only a majority.
        confirmed: bool,
    },
    /// This reader could not obtain some records, and continues with the round `oldest`.
    RecordsMissing = "records-missing" {
        log: LogId,
        /// The first round that was wanted.
        from: Round,
        /// The round of the oldest later record that is available.
        oldest: Round,
    },
    /// This reader has seen signatures for two different records of one round.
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
