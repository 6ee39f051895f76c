//! The table of facts: every event that a node may log, with its fields.
//!
//! The doc comments in the table become the descriptions in `docs/lines.schema.json` and
//! `docs/reference/log-events.md`. A description that starts with "Applied:" marks a fact that results from applying an
//! entry of the replicated log.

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
    /// The node has opened its network socket. The line gives its peer id and its address.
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
    /// This server has opened its database, and has read its Raft log and its vote from it.
    Opened = "opened" {
        /// The id of the store.
        store: StoreId,
        /// The index of the last log entry, or null if the log is empty.
        last_log: Option<u64>,
        /// The highest term in which it has voted or followed a leader.
        term: u64,
    },
    /// This server has caught up with the committee's log for the first time since its process started. The fields
    /// describe the state that it has reached: the last applied entry, the registered servers that have not departed,
    /// and the number of registered clients. A server that has started with an empty disk logs this too.
    Restored = "restored" {
        /// The index of the last applied entry.
        index: u64,
        /// The registered servers that have not departed.
        servers: Vec<PeerId>,
        /// The number of clients in the registry.
        clients: u32,
    },
    /// This server has applied a log entry that precedes its process's registration with the committee, or that
    /// continues a round which was opened before then. This happens, for example, while it catches up after a restart.
    /// The field `again` holds an event that the entry caused, which is not logged separately.
    ReadAgain = "read-again" {
        /// The replayed event.
        again: Box<Fact>,
    },
    /// This server has proposed the header of the next round as the leader, and that header is now committed in the log
    /// at `index`.
    OpeningRound = "opening-round" {
        index: u64,
    },
    /// This server's partial, which removes its pads from the round's aggregate, is committed in the log at `index`.
    PartialSubmitted = "partial-submitted" {
        index: u64,
    },
    /// This node has a connection with a peer, and each has accepted the other's hello. The field `role` is the peer's
    /// role. The level is debug if the peer is a client.
    Linked = "linked" {
        peer: PeerId,
        /// The peer's role.
        role: Role,
    },
    /// The connection that linked this node with a peer has ended. The field `reason` is the reason that the peer gave
    /// for closing it, such as `departing` if the peer is stopping, or null if it gave none. The level is debug if the
    /// peer is a client. A node does not log this for the links that it closes as it exits.
    Unlinked = "unlinked" {
        peer: PeerId,
        /// The peer's role.
        role: Role,
        /// The reason that the peer gave for closing the connection, if any.
        reason: Option<Farewell>,
    },
    /// This node has refused a peer's connection. The level is debug if the reason is `myself`, which means that the
    /// node has dialed its own address.
    PeerRefused = "peer-refused" {
        peer: PeerId,
        reason: Refusal,
    },
    /// From now on, this node verifies attestation evidence against the release manifest with the number `manifest`.
    /// The field `platforms` lists the platform types for which the node has collateral, and `releases` the manifest's
    /// releases that are valid at this time. The level is warn if no release is valid.
    JudgingBy = "judging-by" {
        /// The number of the release manifest.
        manifest: u64,
        /// The labels of the releases that the manifest currently admits.
        releases: Vec<String>,
        /// The FMSPC of each platform type for which the node has collateral.
        platforms: Vec<String>,
    },
    /// This node has accepted a peer's attestation evidence, which shows that the peer runs `release`. The admission
    /// expires at `until`, in seconds since 1970, but the node verifies the evidence again if it loads another manifest
    /// or other collateral. The level is debug if the peer is a client.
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
    /// This node has rejected the attestation evidence of `peer`, or that peer has presented none. The peer need not be
    /// connected to this node, because clients and servers also verify each other through other nodes. The field `have`
    /// says what this node found, `need` what it requires, and `remedy` what an operator can do.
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
    /// This node has dropped a message or closed a connection of the peer `from`, for example because the peer sent an
    /// invalid Raft message or exceeded a limit. With the kind `voter`, nothing was dropped: that peer has a vote, but
    /// is not on this server's allow-list. Messages and commands of the round protocol cause `refused` instead.
    Rejected = "rejected" {
        /// The kind of message, or what else was rejected, such as `link` for a connection.
        kind: Name,
        reason: Name,
        /// The peer that the event concerns, usually the sender.
        from: PeerId,
    },
    /// A peer has refused this node's connection. The level is debug if the reason is `myself`, which means that the
    /// node has dialed its own address.
    RefusedByPeer = "refused-by-peer" {
        peer: PeerId,
        reason: Refusal,
    },
    /// A second process claims the identity of a linked peer without proving that it is a restart of the first, so this
    /// node pings the first. If the first answers within two seconds, the second is refused. Otherwise the second
    /// replaces it.
    Challenged = "challenged" {
        /// The contested identity.
        peer: PeerId,
    },
    /// Another server or an aggregator has sent this server a checkpoint, which is a signed hash of that peer's current
    /// audit log file so far, and this server has verified the signature.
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
    /// The gossip protocol, with which servers and aggregators probe each other, reports that a peer is
    /// alive.
    GossipAlive = "gossip-alive" {
        peer: PeerId,
    },
    /// The gossip protocol, with which servers and aggregators probe each other, reports that a peer has
    /// stopped answering or has left. The report is only logged, and removes no server from the committee.
    GossipDead = "gossip-dead" {
        peer: PeerId,
    },
    /// This node has accepted a new statement, which is an operator's signed list of its servers, and uses it from now
    /// on. If the node has a state folder, it has saved the statement there. The field `sequence` is the statement's
    /// version number.
    StatementAccepted = "statement-accepted" {
        /// The operator's public key.
        operator: PeerId,
        /// The statement's sequence number.
        sequence: u64,
        /// The servers that it names; none if the operator has resigned.
        servers: Vec<PeerId>,
    },
    /// This server is the leader, and proposes to change which servers receive the log or have a vote.
    MembershipChange = "membership-change" {
        /// The proposed change.
        change: Change,
    },
    /// This node has seen no round finalized for too long, and `causes` says why. For a server, the limit is its round
    /// period plus its round deadline, and for other nodes it is at least 18 s. The event is logged again when the
    /// names of the causes change. The causes `diverged`, `unlisted-clients` and `cover-only` are also logged while
    /// rounds are finalized.
    Stalled = "stalled" {
        /// The causes, as far as this node knows them.
        causes: Vec<Stall>,
    },
    /// The stall that this node had reported as `stalled` has ended.
    GoesOn = "goes-on",
    /// This server, whose previous log was set aside, starts a new log together with the servers that had a
    /// vote in the previous one.
    Founding = "founding" {
        /// The founding voters.
        voters: Vec<PeerId>,
    },
    /// This server has found that another server of its committee has a different log. It gives up its own log (`own`),
    /// in which no round was finalized, and joins the other server's log (`other`). The field `store` is the store id
    /// that it had in its own log.
    LogYielded = "log-yielded" {
        /// The log that it gives up.
        own: LogId,
        /// The log that it joins.
        other: LogId,
        /// The store id that it had in the log that it gives up. It joins the other log with a new one.
        store: StoreId,
    },
    /// This node was asked to stop, and has begun to shut down gracefully.
    Departing = "departing",
    /// The node's process is exiting with the exit code `code`. The level is info if the code is 0, and error
    /// otherwise.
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
    /// The node stops because it cannot continue safely, for example because an invariant was violated, its disk failed
    /// or its stored data is damaged.
    Fatal = "fatal" {
        /// The error, as a sentence.
        text: String,
    },
    /// This node has dropped `count` log lines, because the program that reads them is too slow.
    LinesLost = "lines-lost" {
        /// The number of dropped lines.
        count: u64,
    },

    /// This server's view of the Raft leader or of the term has changed. It is also logged when the server starts, and
    /// when it loses contact with the leader. The field `leader` is null if no leader is known, `store` is the leader's
    /// store id, and `local` says whether this server is the leader.
    Leader = "leader" {
        /// The leader, if one is known.
        leader: Option<PeerId>,
        /// The id of the leader's store, if a leader is known.
        store: Option<StoreId>,
        term: u64,
        /// Whether this node is the leader.
        local: bool,
    },
    /// Applied: the set of servers that have a vote (`voters`), or that receive the log without a vote (`learners`),
    /// has changed. The field `stores` gives each voter's store id. The field `joint` is true in the middle of a
    /// change, while decisions need a majority of the old voters and a majority of the new ones, and `voters` then
    /// lists both. A server also reports these sets when it loads them from a snapshot.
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
    /// This server has written its vote for `candidate` in a leader election to disk, and may now send it. The field
    /// `store` is the candidate's store id.
    VoteSynced = "vote-synced" {
        term: u64,
        /// The server that it voted for.
        candidate: PeerId,
        /// The id of that server's store.
        store: StoreId,
    },
    /// This server has written the entries of the committee's log up to `index` to disk. If it is a voter, its copy can
    /// now count toward the majority that commits them.
    Appended = "appended" {
        /// The index of the last of these entries.
        index: u64,
        term: u64,
    },
    /// This server has applied a committed log entry to its copy of the committee's state. The field `digest` is a hash
    /// of that one entry's content, not of the state or of earlier entries.
    EntryApplied = "entry-applied" {
        index: u64,
        term: u64,
        /// The BLAKE3 hash of the entry's command, or of the whole entry if it changes the Raft membership. An empty
        /// entry has the hash of the empty string.
        digest: Digest,
    },
    /// This server has removed the entries of its log that follow the index `after`, because they conflict with the
    /// leader's log. If `after` is null, it has removed all entries.
    Truncated = "truncated" {
        /// The index of the last remaining entry, or null if none remains.
        after: Option<u64>,
    },
    /// This server has written a snapshot of the committee's state to disk.
    SnapshotTaken = "snapshot-taken" {
        /// The index of the last entry that the snapshot covers.
        index: u64,
    },
    /// This server has replaced its copy of the committee's state with a snapshot from the leader.
    SnapshotInstalled = "snapshot-installed" {
        /// The index of the last entry that the snapshot covers.
        index: u64,
    },
    /// Raft has stopped on this server because of an error, so the server exits.
    ConsensusFailed = "consensus-failed" {
        /// The reason, as a sentence.
        reason: String,
    },

    /// Applied: a new log has started, and has received its id.
    LogStarted = "log-started" {
        log: LogId,
    },
    /// Applied: the leader has opened a round, whose header the servers of the roster (`servers`) must now sign. The
    /// field `clients` counts the registered clients, and `min_participants` is the round's participant floor.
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
    /// Applied: every server of the roster has signed the round's header, so clients may send their envelopes. The
    /// field `refused` counts the registered clients that a server has excluded from this round in its signature, for
    /// example because it refuses them or because they are not on its allow-list.
    RoundLive = "round-live" {
        round: Round,
        header: Digest,
        /// The number of clients that at least one server refuses.
        refused: u32,
    },
    /// Applied: the committee has accepted the aggregate of a round, which is the XOR of its envelopes.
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
    /// Applied: the partials of all servers of a round's roster are in the log, so the round has a record. This server
    /// was in the roster. The field `servers` lists the roster, `signed` the servers that signed the header, and
    /// `partials` those that gave a partial. The field `previous` is the digest of the previous record.
    RoundFinalized = "round-finalized" {
        /// The details of the round.
        #[serde(flatten)]
        end: RoundEnd,
    },
    /// Applied: a round was finalized, and this server was not in its roster. The fields are those of
    /// `round-finalized`. Inside `read-again`, every finalized round appears under this name, whatever its roster.
    RoundApplied = "round-applied" {
        /// The details of the round.
        #[serde(flatten)]
        end: RoundEnd,
    },
    /// Applied: this server has decoded the broadcast of a finalized round in the coded layout. The round has delivered
    /// `messages` messages of `bytes` bytes in total, and `dropped` more have failed their check. The field `repeat`
    /// says whether the round is a repeat, `continues` whether a repeat follows, and `gives_up` whether the series ends
    /// here although messages may be undelivered. The level is warn if `gives_up` is true. Otherwise it is debug for
    /// the verdict `delivered`, and info for the other verdicts.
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
    /// Applied: a round has ended without a record, so it has published no message. The field `reason` says what the
    /// round was still waiting for: header signatures (`unsigned`), partials (`missing-partial`) or the aggregate
    /// (`no-aggregate`, or `too-few-envelopes` if the aggregator had told this server that it lacked envelopes). The
    /// field `missing` lists the servers whose signature or partial was missing, and is empty if the round was waiting
    /// for the aggregate.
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
    /// Applied: a server has announced a round key, from which it derives the pads that it shares with
    /// clients. It does so to join rounds, or to replace its previous key.
    ServerRegistered = "server-registered" {
        server: PeerId,
        /// The epoch of the server's bundle.
        epoch: Epoch,
    },
    /// Applied: a server has announced that it is stopping gracefully, so rosters omit it until it registers again.
    /// Rounds continue if the remaining servers meet their own server floors and a majority of the voters is running.
    /// The server keeps its vote, unless it had announced that it is leaving permanently, in which case it is retired.
    ServerDeparted = "server-departed" {
        server: PeerId,
    },
    /// Applied: a server has announced that it will leave the committee permanently. It takes part in rounds until it
    /// stops, and a graceful stop retires it (`server-retired`).
    ServerLeaving = "server-leaving" {
        server: PeerId,
    },
    /// Applied: the voter `witness` has declared that `server` has failed permanently. That server is retired when a
    /// majority of the voters, not counting the server itself, has declared this. If it registers a new round key
    /// before then, the declarations so far are discarded.
    ServerTestified = "server-testified" {
        /// The server that is reported as dead.
        server: PeerId,
        /// The voter that declared it.
        witness: PeerId,
    },
    /// Applied: a server was removed from the committee permanently, and its identity cannot return. The field `forced`
    /// is true if the other voters declared it failed and it had not announced that it was leaving.
    ServerRetired = "server-retired" {
        server: PeerId,
        /// Whether other servers' votes retired it, without an announcement of its own.
        forced: bool,
    },
    /// Applied: a majority of the voters have approved an aggregator, or a newer round key of the current one. That
    /// aggregator collects the envelopes of the following rounds.
    AggregatorRegistered = "aggregator-registered" {
        aggregator: PeerId,
    },
    /// Applied: the registry, which lists the registered clients and their round keys, was updated, and now has
    /// `clients` clients. An aggregator also logs this when its copy of the registry changes, and with 0 clients when
    /// it becomes a standby.
    ClientsChanged = "clients-changed" {
        /// The version of the client registry.
        version: RegistryVersion,
        /// The number of clients in the registry.
        clients: u32,
    },
    /// Applied: the server `server` has refused a client, which is removed from the registry. The client cannot
    /// register again while the refusal stands. Even if the refusal ends sooner, the client must wait until 16 rounds
    /// have opened since this event, unless fewer clients are registered than the participant floor requires.
    ClientRefused = "client-refused" {
        /// The refused client.
        client: PeerId,
        /// The server that refuses it.
        server: PeerId,
    },
    /// Applied: the server `server` has withdrawn its refusal of a client. The client may still have to wait, as
    /// described for `client-refused`. This is not logged for a refusal that lapses because its server departs, is
    /// retired or registers a new round key.
    RefusalWithdrawn = "refusal-withdrawn" {
        /// The client that was refused.
        client: PeerId,
        /// The server that had refused it.
        server: PeerId,
    },
    /// This client was told by the peer `from` that it may not register, because a server refuses it or did so
    /// recently, or because it is not on the allow-list of the aggregator or of its relay. Repeated notices are not
    /// logged.
    ClientBarred = "client-barred" {
        /// The peer that sent the notice.
        from: PeerId,
    },
    /// This node has ignored a protocol message or a command, because it could not decode it or because it breaks a
    /// rule of the protocol. The field `from` is the sender. It is null for a command from the committee's log, and for
    /// the kind `publish`, which is a message that this client was asked to publish.
    Refused = "refused" {
        /// The kind of command or message.
        kind: Name,
        reason: Refused,
        /// The sender, or null for a command from the log and for the kind `publish`.
        from: Option<PeerId>,
    },
    /// This server has signed a round's header, and thereby promises to give its partial if the round gets a valid
    /// aggregate.
    HeaderSigned = "header-signed" {
        round: Round,
        header: Digest,
    },
    /// This server is in a round's roster but declines to sign the round's header, so that round cannot be finalized.
    HeaderDeclined = "header-declined" {
        round: Round,
        header: Digest,
        reason: Refused,
    },
    /// This server has made its partial for a round, and submits it to the log if the round is still open. The field
    /// `floor` is the participant floor that this server itself has applied to the round.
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
    /// This server has signed a statement that it gave no partial in an abandoned round, and never will. If
    /// every server of the roster does so, clients know that nobody can read that round's messages.
    Disclaimed = "disclaimed" {
        round: Round,
        header: Digest,
    },
    /// This aggregator has signed a round's aggregate, and begins to send it to the servers. If it has to send the
    /// aggregate again, that is not logged.
    AggregateForwarded = "aggregate-forwarded" {
        round: Round,
        participants: u32,
    },
    /// This aggregator has signed a permission for a relay to collect clients' envelopes on its behalf, in
    /// the rounds from `first` to `last`.
    RelayDelegated = "relay-delegated" {
        /// The relay.
        relay: PeerId,
        /// The first round covered.
        first: Round,
        /// The last round covered.
        last: Round,
    },
    /// This relay has sent its aggregator the XOR of the envelopes that it has collected so far in a round. The field
    /// `participants` counts those envelopes.
    SumForwarded = "sum-forwarded" {
        round: Round,
        /// The number of envelopes in the sum.
        participants: u32,
    },
    /// This aggregator has added a relay's sum, the XOR of the envelopes that the relay has collected, to a
    /// round's aggregate. The sum replaces any that the same relay sent earlier in the round.
    SumFolded = "sum-folded" {
        /// The relay.
        relay: PeerId,
        round: Round,
        /// The number of envelopes in the sum.
        participants: u32,
    },
    /// A client has neither sent an envelope nor declined by the fold deadline of a repeat, so this aggregator marks it
    /// to be left out of the next 16 series. If the clients that missed this repeat, together with those already
    /// marked, are more than about an eighth of the series' participants, the aggregator marks none of them anew and
    /// does not log this event.
    RepeatMissed = "repeat-missed" {
        client: PeerId,
        round: Round,
    },
    /// This aggregator leaves `count` clients out of the round that begins a series, because each has missed a recent
    /// repeat. It sends them the round's header only if the round is still below the participant floor at the fold
    /// deadline. The field `eligible` counts the registered clients that no server refuses, including those left out.
    ClientsLeftOut = "clients-left-out" {
        round: Round,
        /// How many clients it leaves out.
        count: u32,
        /// How many clients no server refuses, including those.
        eligible: u32,
    },
    /// The fold deadline has passed, and the aggregator has fewer envelopes (`envelopes`) than the round needs
    /// (`floor`). A round needs the participant floor, or in a repeat one envelope from each participant of the series.
    /// The field `absent` counts the missing clients that are connected to the aggregator neither directly nor through
    /// a relay, and `declined` counts, by reason, the clients that declined to take part. The aggregator logs this, and
    /// logs it again if a later count differs. Servers log the counts that it sends them, which they cannot verify.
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
    /// A client has sent this aggregator a round key that the registry does not hold yet, for example because the
    /// client is new or has replaced its key. The aggregator will ask the committee to register the key, unless it is a
    /// standby or has an allow-list that omits the client.
    ClientSeen = "client-seen" {
        client: PeerId,
    },
    /// This aggregator has updated the set of servers that it trusts, after it accepted a header. The field `servers`
    /// lists the servers in the rosters of the headers that it has accepted recently. It also trusts those that its
    /// operator has configured.
    ServersBelieved = "servers-believed" {
        /// The trusted servers, in ascending order.
        servers: Vec<PeerId>,
    },
    /// This client has accepted a header that lists it with its current round key, which it needs in order to take part
    /// in rounds. The event is logged again for each new key, and if the client is listed again after a header has
    /// omitted it. The field `version` is the version of the registry that the header names.
    Enrolled = "enrolled" {
        /// The version of the client registry.
        version: RegistryVersion,
    },
    /// This client has made its envelope for a round. The event does not reveal whether the envelope holds a message.
    Sealed = "sealed" {
        log: LogId,
        round: Round,
        header: Digest,
        servers: Vec<PeerId>,
    },
    /// This client declines to take part in a round, because the round's header fails one of its checks. For example,
    /// the reason `not-in-registry` means that the client has no proof that the header lists it with its current round
    /// key, which is normal until a new client is registered.
    HeaderUntrusted = "header-untrusted" {
        round: Round,
        reason: Refused,
    },
    /// This client has reported the outcome of one of its messages: `landed`, `collided`, `dropped` or `unknown`. The
    /// field `request` is the number that identifies the message within this client's process. The field `round` is 0
    /// if the outcome concerns no round, as for a message that expired in the queue. The event reveals when the client
    /// wrote.
    Published = "published" {
        /// The id of the publisher's request.
        request: RequestId,
        /// What became of the message.
        outcome: Outcome,
        /// The round to which the outcome refers.
        round: Round,
    },
    /// This client or reader has received and verified the record of a round. The field `confirmed` is false while the
    /// record is only provisional, or while a client waits for countersignatures that it requires. Such a record is
    /// logged again if it becomes confirmed.
    RecordSeen = "record-seen" {
        log: LogId,
        round: Round,
        record: Digest,
        participants: u32,
        /// Whether every server of the roster has signed it, rather than only a majority.
        confirmed: bool,
    },
    /// This reader could not obtain the records that it wanted from the round `from` on. It continues with the record
    /// of the round `oldest`.
    RecordsMissing = "records-missing" {
        log: LogId,
        /// The first round that was wanted.
        from: Round,
        /// The round of the oldest later record that is available.
        oldest: Round,
    },
    /// This reader has seen signatures for two different records of one round. The field `seen` is the digest of the
    /// record that it holds, and `other` that of the conflicting record. The field `servers` lists servers that signed
    /// `other` and that the reader trusts: its pins or, without pins, the newest roster. The field `both` lists the
    /// servers that provably signed both records, and may be empty.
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
