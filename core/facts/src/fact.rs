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
    /// This server has restored the committee's state that an earlier process saved. The events that led to that state
    /// are not logged again.
    Restored = "restored" {
        /// The index of the last applied entry.
        index: u64,
        /// The registered servers that have not departed.
        servers: Vec<PeerId>,
        /// The number of clients in the registry.
        clients: u32,
    },
    /// This server has read an event that happened before it took part, for example while it catches up after
    /// a restart. The field `again` holds that event.
    ReadAgain = "read-again" {
        /// The replayed event.
        again: Box<Fact>,
    },
    /// This server is the leader, and has put the header of the next round into the log.
    OpeningRound = "opening-round" {
        index: u64,
    },
    /// This server's partial, which removes its pads from the round's aggregate, is in the log.
    PartialSubmitted = "partial-submitted" {
        index: u64,
    },
    /// This node has a connection with a peer, and each has accepted the other's hello. The level is debug if the peer
    /// is a client.
    Linked = "linked" {
        peer: PeerId,
        role: Role,
    },
    /// This node's last connection with a peer has ended. The level is debug if the peer is a client.
    Unlinked = "unlinked" {
        peer: PeerId,
        role: Role,
        /// The reason that the peer gave for closing the connection, if any.
        reason: Option<Farewell>,
    },
    /// This node has refused a peer's connection. The level is debug if the node has dialed itself.
    PeerRefused = "peer-refused" {
        peer: PeerId,
        reason: Refusal,
    },
    /// From now on, this node verifies attestation evidence against this manifest and collateral. It is a warning if
    /// the manifest admits no node.
    JudgingBy = "judging-by" {
        /// The number of the release manifest.
        manifest: u64,
        /// The labels of the releases that the manifest currently admits.
        releases: Vec<String>,
        /// The FMSPC of each platform type for which the node has collateral.
        platforms: Vec<String>,
    },
    /// This node has accepted a peer's attestation evidence. The level is debug if the peer is a client.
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
    /// This node has rejected a peer's attestation evidence, or the peer has presented none.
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
    /// This node has dropped a peer's message before the protocol's rules for its role saw it. No state has changed.
    Rejected = "rejected" {
        /// The kind of message.
        kind: Name,
        reason: Name,
        /// The sender.
        from: PeerId,
    },
    /// A peer has refused this node's connection. The level is debug if the node has dialed itself.
    RefusedByPeer = "refused-by-peer" {
        peer: PeerId,
        reason: Refusal,
    },
    /// A second process claims the identity of a linked peer, so this node pings the first. If the first answers within
    /// two seconds, the second is refused. Otherwise the second replaces it.
    Challenged = "challenged" {
        /// The contested identity.
        peer: PeerId,
    },
    /// A peer has sent this server a checkpoint, which is a signed hash of the peer's audit log so far.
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
    /// This node has stored an operator's newer signed list of servers, and uses it from now on.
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
    /// No round has been finalized for longer than a round may take, or the causes of that stall have
    /// changed. The causes `diverged`, `unlisted-clients` and `cover-only` are also logged while rounds are
    /// finalized.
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
    /// This server has found that another server of its committee has a different log. It gives up its own
    /// log, in which no round was finalized, and joins the other.
    LogYielded = "log-yielded" {
        /// The log that it gives up.
        own: LogId,
        /// The log that it joins.
        other: LogId,
        /// The id of the store with which it joins.
        store: StoreId,
    },
    /// This node was asked to stop, and has begun to shut down gracefully.
    Departing = "departing",
    /// The node's process is exiting. It is an error unless the exit code is 0.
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
    /// An invariant was violated or the disk failed, so the node stops deliberately.
    Fatal = "fatal" {
        /// The error, as a sentence.
        text: String,
    },
    /// This node has dropped log lines, because the program that reads them is too slow.
    LinesLost = "lines-lost" {
        /// The number of dropped lines.
        count: u64,
    },

    /// This server's view of the Raft leader or of the term has changed. It is also logged when the server
    /// starts, and when it loses contact with the leader. The field `leader` is null if no leader is known.
    Leader = "leader" {
        /// The leader, if one is known.
        leader: Option<PeerId>,
        /// The id of the leader's store, if a leader is known.
        store: Option<StoreId>,
        term: u64,
        /// Whether this node is the leader.
        local: bool,
    },
    /// Applied: the set of servers that receive the log or have a vote has changed. A server also reports
    /// this set when it loads it from a snapshot.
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
    /// This server has written its vote in a leader election to disk, and may now send it.
    VoteSynced = "vote-synced" {
        term: u64,
        /// The server that it voted for.
        candidate: PeerId,
        /// The id of that server's store.
        store: StoreId,
    },
    /// This server has written entries of the committee's log to disk, so they can count toward the majority
    /// that commits them.
    Appended = "appended" {
        /// The index of the last of these entries.
        index: u64,
        term: u64,
    },
    /// This server has applied a committed log entry to its copy of the committee's state.
    EntryApplied = "entry-applied" {
        index: u64,
        term: u64,
        /// The digest of the entry's content.
        digest: Digest,
    },
    /// This server has removed the last entries of its log, because they conflict with the leader's log.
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
    /// Raft has stopped on this server because of an error.
    ConsensusFailed = "consensus-failed" {
        /// The reason, as a sentence.
        reason: String,
    },

    /// Applied: a new log has started, and has received its id.
    LogStarted = "log-started" {
        log: LogId,
    },
    /// Applied: the leader has opened a round, whose header the servers of the roster must now sign.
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
    /// Applied: every server of the roster has signed the round's header, so clients may send their envelopes.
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
    /// Applied: all partials of a round are in the log, so the round has a record. This process took part in the round.
    RoundFinalized = "round-finalized" {
        /// The details of the round.
        #[serde(flatten)]
        end: RoundEnd,
    },
    /// Applied: a round was finalized in which this process did not take part, for example because this
    /// server was not in the roster.
    RoundApplied = "round-applied" {
        /// The details of the round.
        #[serde(flatten)]
        end: RoundEnd,
    },
    /// Applied: this server has decoded the broadcast of a round in the coded layout. It is a warning if the series
    /// ends early, and otherwise at level debug if the verdict is `delivered`.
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
    /// Applied: a round has ended without a record, so it has published no message.
    RoundAbandoned = "round-abandoned" {
        round: Round,
        index: u64,
        header: Digest,
        /// Why the round was abandoned.
        reason: Abandonment,
        /// The nodes whose contributions were missing.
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
    /// Applied: a server has announced that it is stopping gracefully, so rounds run without it until it
    /// returns. It keeps its vote, unless it had announced that it is leaving permanently.
    ServerDeparted = "server-departed" {
        server: PeerId,
    },
    /// Applied: a server has announced that it will leave the committee permanently. It takes part in rounds
    /// until it stops.
    ServerLeaving = "server-leaving" {
        server: PeerId,
    },
    /// Applied: the server `witness` has declared that `server` has failed permanently. The failed server is
    /// retired once more than half of the other voters have declared this.
    ServerTestified = "server-testified" {
        /// The server that is reported as dead.
        server: PeerId,
        /// The server that cast the vote.
        witness: PeerId,
    },
    /// Applied: a server was removed from the committee permanently, and its identity cannot return.
    ServerRetired = "server-retired" {
        server: PeerId,
        /// Whether other servers' votes retired it, without an announcement of its own.
        forced: bool,
    },
    /// Applied: a majority of the voters have approved an aggregator, or a newer key of the current one. That
    /// aggregator collects the envelopes of the following rounds.
    AggregatorRegistered = "aggregator-registered" {
        aggregator: PeerId,
    },
    /// Applied: the registry, which lists the registered clients and their round keys, was updated.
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
    /// This client was told that it may not register, because a server's operator refuses it or it is not on the
    /// allow-list.
    ClientBarred = "client-barred" {
        /// The peer that sent the notice.
        from: PeerId,
    },
    /// This node has refused a command, a message or a header under a rule of the protocol. No state has changed.
    Refused = "refused" {
        /// The kind of command or message.
        kind: Name,
        reason: Refused,
        /// The sender, or null if it came from the log.
        from: Option<PeerId>,
    },
    /// This server has signed a round's header, and thereby promises to give its partial in that round.
    HeaderSigned = "header-signed" {
        round: Round,
        header: Digest,
    },
    /// This server declines to sign a round's header, so the round cannot run with this server in its roster.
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
    /// This server has signed a statement that it gave no partial in an abandoned round, and never will. If
    /// every server of the roster does so, clients know that nobody can read that round's messages.
    Disclaimed = "disclaimed" {
        round: Round,
        header: Digest,
    },
    /// This aggregator has sent a round's aggregate to the servers. If it sends the aggregate again, that is not
    /// logged.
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
    /// This relay has sent its aggregator the XOR of the envelopes that it has collected so far in a round.
    SumForwarded = "sum-forwarded" {
        round: Round,
        participants: u32,
    },
    /// This aggregator has added a relay's sum, the XOR of the envelopes that the relay has collected, to a
    /// round's aggregate. The sum replaces any that the same relay sent earlier in the round.
    SumFolded = "sum-folded" {
        /// The relay.
        relay: PeerId,
        round: Round,
        participants: u32,
    },
    /// A client has sent no envelope in a repeat of a coded round, so this aggregator will leave it out of the next 16
    /// series.
    RepeatMissed = "repeat-missed" {
        client: PeerId,
        round: Round,
    },
    /// This aggregator leaves clients that missed a repeat out of the round that begins a series. It shows them the
    /// round only if the participant floor cannot be reached without them.
    ClientsLeftOut = "clients-left-out" {
        round: Round,
        /// How many clients it leaves out.
        count: u32,
        /// How many clients no server refuses, including those.
        eligible: u32,
    },
    /// At the fold deadline, the aggregator has fewer envelopes than the round needs: the participant floor,
    /// or in a repeat one from each participant of the series. The aggregator and the servers both log this.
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
    /// A client has announced a round key to this aggregator that is not in the registry yet. The client is
    /// new, or has replaced its key.
    ClientSeen = "client-seen" {
        client: PeerId,
    },
    /// This aggregator has updated the servers that it trusts, from the roster of a header that it accepted. It also
    /// trusts those that its operator has configured.
    ServersBelieved = "servers-believed" {
        /// The trusted servers, in ascending order.
        servers: Vec<PeerId>,
    },
    /// This client has seen a header that lists it with its current round key, so it can take part in rounds.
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
    /// This client declines to take part in a round, because the round's header fails one of its checks.
    HeaderUntrusted = "header-untrusted" {
        round: Round,
        reason: Refused,
    },
    /// This client has learned what became of one of its messages. The event reveals when the client wrote.
    Published = "published" {
        /// The id of the publisher's request.
        request: RequestId,
        /// What became of the message.
        outcome: Outcome,
        /// The round to which the outcome refers.
        round: Round,
    },
    /// This client or reader has received and verified the record of a round.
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
    /// This reader has seen two different signed records of one round.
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
