//! What nodes report: log events, reasons for a refusal and causes of a stall.

use zipnet_facts::Fact;

use super::{Word, words};

/// The `event` field of a log line: the name of any [`Fact`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEvent(&'static str);

impl Word for LogEvent {
    const ALL: &'static [(Self, &'static str, &'static str)] = &{
        let (mut all, mut place) = ([(Self(""), "", ""); Fact::ALL.len()], 0);
        while place < all.len() {
            let (name, meaning) = Fact::ALL[place];
            all[place] = (Self(name), name, meaning);
            place += 1;
        }
        all
    };

    fn name(self) -> &'static str {
        self.0
    }
}

impl core::fmt::Display for LogEvent {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(self.0)
    }
}

words! {
    /// Why a node or a request is refused.
    Reason {
        /// The peer has not proved that it knows the committee secret.
        ///
        /// Only servers check this proof.
        GroupProof = "group-proof",
        /// Another running node has the same identity.
        DuplicateIdentity = "duplicate-identity",
        /// The peer's identity was retired.
        Retired = "retired",
        /// The peer uses a different wire format version.
        WireVersion = "wire-version",
        /// The peer runs a different version of the committee's state machine.
        ///
        /// If its wire format version or round parameters differ too, the reason is `wire-version` or `parameters`
        /// instead.
        MachineSignature = "machine-signature",
        /// The peer has different round parameters.
        Parameters = "parameters",
        /// A server has excluded the client from the round.
        RefusedClient = "refused-client",
        /// A client does not accept the attestation of a server on the roster.
        ///
        /// While that server's evidence is still being verified, the client waits instead of declining.
        UnfitServer = "unfit-server",
        /// A header has come too late, or covers a time that the client has given to an earlier round.
        WrongTime = "wrong-time",
        /// A header or record builds on a different previous record or state.
        WrongPrevious = "wrong-previous",
        /// The roster is below a server floor, or lacks a pinned server.
        ///
        /// The latter is logged as `pin-missing`.
        RosterTooSmall = "roster-too-small",
        /// The round has too few clients, or too low a participant floor.
        ///
        /// The latter is logged as `below-floor`.
        TooFewParticipants = "too-few-participants",
        /// A retirement is refused, because the other reachable voters are not a majority.
        ///
        /// The server that is to retire still counts as one of the current voters.
        NoMajority = "no-majority",
        /// A server cannot be declared dead, because it still answers.
        StillAlive = "still-alive",
        /// The peer's attestation evidence is missing or is rejected for any reason.
        ///
        /// The values from `evidence-missing` to `tcb-status` each match one specific reason.
        Attestation = "attestation",
        /// The peer presents no attestation evidence.
        EvidenceMissing = "evidence-missing",
        /// The peer presents evidence for another connection.
        EvidenceOfAnotherLink = "evidence-of-another-link",
        /// The peer's platform has not produced a quote yet.
        QuotePending = "quote-pending",
        /// The peer's quote was made for another process.
        ReportData = "report-data",
        /// No release in the manifest has the MR_TD of the peer's guest.
        ///
        /// This does not match a guest that differs from a release only in its RTMRs.
        MeasurementUnknown = "measurement-unknown",
        /// The retirement date of the peer's image has passed.
        ReleaseRetired = "release-retired",
        /// The peer's guest runs in debug mode.
        DebugTd = "debug-td",
        /// The collateral or a certificate for the peer's platform has expired.
        CollateralExpired = "collateral-expired",
        /// Intel has revoked a certificate that the peer's quote depends on.
        CertificateRevoked = "certificate-revoked",
        /// The manifest does not accept the status of the peer's patch level.
        TcbStatus = "tcb-status",
    }
}

words! {
    /// A cause that status and readiness report. Most are the node's own names, and a few stand for several of those.
    Cause {
        /// Fewer clients are registered than the largest participant floor of the servers. Servers and the aggregator
        /// report this.
        TooFewClients = "too-few-clients",
        /// A server knows no leader. This matches `election`, and `no-quorum` while the status names no leader.
        NoLeader = "no-leader",
        /// The bundle of a connected voter, which announces its round key, is not in the log yet. This also matches
        /// `not-registered`.
        BundlesMissing = "bundles-missing",
        /// Rounds have stalled, and a round waits for a server's header signature or partial. This matches `unsigned`
        /// and `missing-partial`.
        AwaitingServer = "awaiting-server",
        /// A voter is not connected to this server, and has neither retired nor announced its retirement, so it still
        /// counts when a majority is calculated. The status lists this as a note, not as a stall cause.
        VoteStillCounts = "vote-still-counts",
        /// Clients tell the aggregator that they decline its rounds. The aggregator's status lists this as a note, not
        /// as a stall cause, and only while rounds have not stalled.
        ClientsDecline = "clients-decline",
        /// `zipnet approve` has selected an aggregator on this server, and the server's `ZIPNET_AGGREGATOR` is unset or
        /// does not list that aggregator. The status lists this as a note, not as a stall cause.
        AnotherAggregator = "another-aggregator",
        /// This server, aggregator or relay has no allow-list of clients, although a connected node of its deployment
        /// has one. A server reports the same for the allow-list of servers. The status lists this as a note, not as a
        /// stall cause.
        ListMissing = "list-missing",
        /// A relay that the aggregator lists is not connected, or the aggregator has not accepted it. The status lists
        /// this as a note, not as a stall cause.
        RelayNotLinked = "relay-not-linked",
        /// A server has a new disk, but its vote still belongs to the old one. That server reports this as a stall
        /// cause, unless `majority-lost` applies. The servers that are connected to it list this as a note in their
        /// status.
        VoteOfOldDisk = "vote-of-old-disk",
        /// The participant floor in force on a server is 1. Rounds continue, but a round with one participant reveals
        /// its author.
        NoAnonymity = "no-anonymity",
        /// For 30 s, either no aggregator has answered a client, or one has answered but no round has included the
        /// client. A reader reports this if neither an aggregator nor a server has answered it for 30 s.
        ConnectTimeout = "connect-timeout",
        /// A server has neither joined a committee nor founded one, so it has no log.
        NotInCommittee = "not-in-committee",
        /// A server reaches fewer than a majority of the voters, counting itself, and either knows no leader
        /// or finds that rounds have stalled. Voters that have lost their disks do not count as reached.
        NoQuorum = "no-quorum",
        /// A server reaches a majority of the voters, but knows no leader. If it finds one of its own links cut, it
        /// reports `link-cut` instead.
        Election = "election",
        /// Two voters have not reached each other for 11 s, although a third voter reaches both. A server reports this
        /// only if it is one of the two and knows no leader, or if rounds have stalled and one of the two is the leader
        /// or is late for a round.
        LinkCut = "link-cut",
        /// A server is receiving the log and has no vote yet.
        CatchingUp = "catching-up",
        /// This server has announced its retirement, and the log does not list it as retired yet.
        Leaving = "leaving",
        /// The log lists this server as retired.
        Retired = "retired",
        /// A server is not registered in the log: its own bundle, which announces its round key, is not there
        /// yet, or the log still lists the server as departed.
        NotRegistered = "not-registered",
        /// The log has had no round yet, and fewer servers have a vote than the first round needs. That number is
        /// `ZIPNET_FIRST_VOTERS`, but it can be lower if the voters of a previous log start the new one.
        FirstVoters = "first-voters",
        /// The servers have never approved an aggregator in this log.
        NoAggregator = "no-aggregator",
        /// Rounds have stalled, and a server is not linked with the aggregator that the log names.
        AggregatorAway = "aggregator-away",
        /// Rounds have stalled, and a server cannot exclude all registered clients whose attestation it requires and
        /// has not accepted. They exceed what is left of its quota of refusals, or too few clients would remain.
        UnfitClients = "unfit-clients",
        /// Fewer servers are registered and have not departed than the largest `ZIPNET_MIN_SERVERS` among them
        /// requires.
        TooFewServers = "too-few-servers",
        /// Rounds have stalled, and a round waits for servers to sign its header.
        Unsigned = "unsigned",
        /// Rounds have stalled, and a round has fewer envelopes than it needs, because registered clients are
        /// disconnected, decline the round or do not answer in time.
        TooFewEnvelopes = "too-few-envelopes",
        /// Rounds have stalled, and a server finds that the aggregator is connected, but has sent no aggregate for the
        /// round.
        NoAggregate = "no-aggregate",
        /// Rounds have stalled, and a round waits for the partial of at least one server.
        MissingPartial = "missing-partial",
        /// Rounds have stalled, and a server either knows no reason for that or finds that the leader has gone silent.
        /// This also matches `deadline-too-short`.
        NoRounds = "no-rounds",
        /// An aggregator is linked with no server.
        NoServer = "no-server",
        /// An aggregator trusts none of the servers that it is linked with.
        StrangersOnly = "strangers-only",
        /// An aggregator has not learned that a majority of the voters has approved it, and it is not acting as a
        /// standby.
        NotApproved = "not-approved",
        /// Rounds have stalled. The aggregator has sent a round's aggregate, but the servers have not put it into the
        /// log.
        AggregateNotApplied = "aggregate-not-applied",
        /// Rounds have stalled, and an aggregator finds no other cause, for example because the servers open no rounds.
        NoHeader = "no-header",
        /// A client has not heard of an aggregator.
        NoAggregatorKnown = "no-aggregator-known",
        /// A client knows the aggregator, but reaches it neither directly nor through a relay.
        AggregatorUnreachable = "aggregator-unreachable",
        /// A client's registration is refused. The client is not on the allow-list of the aggregator or of its relay,
        /// or a server's operator refuses it. A withdrawn refusal can still bar the client until 16 rounds after the
        /// refusal began.
        Barred = "barred",
        /// A client is refused, and cannot tell whether that is because an allow-list omits it. The client
        /// reports this together with `barred`, or with `declines` if a server has excluded it from the
        /// round.
        MaybeUnlisted = "maybe-unlisted",
        /// A server takes part in no round, because it cannot exclude all registered clients that are not on its
        /// allow-list. They exceed its quota of refusals, or too few clients would remain.
        UnlistedClients = "unlisted-clients",
        /// A client has seen no header that lists it as a registered client, or the latest header omits it.
        NotEnrolled = "not-enrolled",
        /// A client has declined the last header that it received, for example because the roster lacks a server that
        /// it pins.
        Declines = "declines",
        /// A client, reader or relay has received no broadcast in the expected time, although it is connected. A client
        /// does not report this if it finds a more specific cause, such as `not-enrolled` or `declines`.
        NoBroadcast = "no-broadcast",
        /// A reader is linked with no server and no aggregator.
        NobodyLinked = "nobody-linked",
        /// Attestation has failed between this node and one that rounds depend on: one of the two rejects the other's
        /// evidence. A node reports this only together with another stall cause, or in place of one.
        EvidenceRefused = "evidence-refused",
        /// So many voters run without the disks that hold their votes that no leader can be elected.
        MajorityLost = "majority-lost",
        /// The log's aggregator is not one that a server's operator has chosen with `ZIPNET_AGGREGATOR` or `zipnet
        /// approve`, so that server signs no round's header.
        AggregatorNotNamed = "aggregator-not-named",
        /// A client's participant floor is above the floor of the last round in which it took part, so it sends only
        /// cover traffic and its messages wait.
        CoverOnly = "cover-only",
        /// A client requires countersignatures, and those of some servers for a round's header have not arrived in
        /// time.
        NotCountersigned = "not-countersigned",
        /// A relay reports this if the aggregator in use is not linked with it or has not accepted it. During a stall,
        /// it also reports this if a linked standby has not accepted it. An aggregator accepts only the relays in its
        /// `ZIPNET_RELAYS`. If it sets `ZIPNET_GATED_CLIENTS`, the relay must set that too.
        RelayUnused = "relay-unused",
        /// A client can use none of its relays, and is not linked with the aggregator.
        NoUsableRelay = "no-usable-relay",
        /// Rounds have stalled, and an aggregator has rejected a round's header because too few of the servers that it
        /// trusts take part in that round.
        UntrustedRoster = "untrusted-roster",
        /// The headers of the rounds that the leader opens keep contradicting the state that this server has computed
        /// from the log.
        Diverged = "diverged",
        /// Rounds have stalled, and a server's `ZIPNET_ROUND_DEADLINE` is below 1 s, which even healthy nodes can miss.
        /// The server reports this instead of naming the late nodes if all of them are connected, unless the last round
        /// was abandoned for having too few envelopes.
        DeadlineTooShort = "deadline-too-short",
        /// The node was frozen or suspended a moment ago. It reports this instead of calling its peers absent or late.
        Resuming = "resuming",
        /// A server withholds its partial, because the round reaches its floor only with pending clients.
        TooFewCounted = "too-few-counted",
        /// Rounds lack clients, and other servers exclude a client that this one counts, or have another floor.
        ListsDiffer = "lists-differ",
        /// The leader finds that a server lacks log entries which it has acknowledged.
        RestoredServer = "restored-server",
        /// Rounds finish without a client: its envelopes are late or dropped, or it is shown no headers.
        LeftOut = "left-out",
        /// Noise has spoiled at least five of the last eight rounds that a server has seen finalized. The status lists
        /// this as a note, not as a stall cause.
        RoundsSpoiled = "rounds-spoiled",
        /// An aggregator finds that clients on its allow-list are not registered, or that registered clients sent no
        /// envelope for the last round. The status lists this as a note, not as a stall cause.
        ClientsAbsent = "clients-absent",
        /// A client is told by its aggregator that too few clients are online. The status lists this as a note, not as a
        /// stall cause.
        MembersMissing = "members-missing",
        /// A node other than a client has seen no recent round, and finds no other cause yet.
        AwaitingRound = "awaiting-round",
        /// No recent confirmed record lists a client, and it finds no other cause yet.
        AwaitingInclusion = "awaiting-inclusion",
        /// The records that reach a client lack signatures, so it cannot tell whether it takes part.
        Unconfirmed = "unconfirmed",
        /// A client or reader has reached nobody, because its proxy gives it no connection.
        ProxyFailed = "proxy-failed",
    }
}

impl Cause {
    /// The names under which nodes report this cause; any one of them matches. Most causes have only their own name.
    #[must_use]
    pub fn names(self) -> Vec<&'static str> {
        match self {
            // Nodes distinguish a missing quorum from an election in progress.
            Self::NoLeader => vec!["no-quorum", "election"],
            // Nodes distinguish their own missing bundle from those of other nodes.
            Self::BundlesMissing => vec!["bundles-missing", "not-registered"],
            // Earlier releases report a short deadline under this name.
            Self::NoRounds => vec!["no-rounds", "deadline-too-short"],
            Self::AwaitingServer => vec!["unsigned", "missing-partial"],
            _ => vec![self.name()],
        }
    }
}
