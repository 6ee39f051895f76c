//! What a mistake of an operator leaves behind, and the guards that catch it.

use super::{Word, words};

words! {
    /// Something that a procedure can leave unfinished or inconsistent.
    Leftover {
        /// A step has stopped or crashed a node, and no step has started it again.
        ///
        /// This does not apply to a server that is retired or has announced its retirement. Nor does it apply to an
        /// aggregator or a relay while an aggregator of its instance is running.
        StoppedNode = "stopped-node",
        /// A server that has announced its retirement is still running.
        RetiredServer = "retired-server",
        /// A node was not restarted after a change of its settings, descriptor floors, binary or platform.
        ///
        /// A change of `RUST_LOG` or `ZIPNET_BOOTSTRAP` does not count, and neither does a change of the platform to
        /// `silent`, or from `silent` to `sound`.
        NotRestarted = "not-restarted",
        /// Nodes differ in a variable, a descriptor's floor or collateral that they should share.
        ///
        /// Only nodes of one instance are compared, and an unset variable has its default value. A node that has never
        /// started, or that a step has left stopped, does not count.
        DifferingSettings = "differing-settings",
        /// The servers, the aggregators or the relays of an instance have different binaries or images.
        ///
        /// A node that has never started, or that a step has left stopped, does not count.
        DifferingBinaries = "differing-binaries",
        /// Steps have left a duration that differs from its default by a factor of 50 or more, or a period above 30 s.
        ///
        /// The same name is reported if a node's `ZIPNET_ROUND_DEADLINE` is below 1 s and at least ten rounds were
        /// abandoned since the last finalized one. A node that has never started, or that a step has left stopped, does
        /// not count.
        UnusualDuration = "unusual-duration",
        /// Two nodes have the same identity (`ZIPNET_SECRET`).
        ///
        /// A node that has never started, or that a step has left stopped, does not count.
        SharedIdentity = "shared-identity",
        /// A server's former identity, which no node has any more, still has a vote.
        ///
        /// A server that a step has left stopped does not count.
        OldVote = "old-vote",
        /// An operator's latest statement still names a server that has announced its retirement.
        OutdatedStatement = "outdated-statement",
        /// Only some servers have approved an aggregator, or a restart would undo an approval.
        ///
        /// Only the latest approval on each server counts. A restart undoes it if the server's `ZIPNET_AGGREGATOR`
        /// lists only other aggregators.
        PartialApproval = "partial-approval",
        /// A server still refuses a client that a step made it refuse.
        RefusedClient = "refused-client",
        /// A guest lacks the newest manifest, or that manifest does not admit its image.
        ///
        /// The newest manifest is that of the last `admit` action, or else the one with which the run began. A guest
        /// that has never started, or that a step has left stopped, does not count.
        ManifestMismatch = "manifest-mismatch",
        /// A guest has ignored a variable, because its image fixes another value.
        ///
        /// This applies even if a later step has corrected the variable.
        IgnoredSetting = "ignored-setting",
        /// A step has left a disk in a condition other than `sound`.
        FaultyDisk = "faulty-disk",
        /// A step has left a TDX platform in a condition other than `sound`.
        FaultyPlatform = "faulty-platform",
        /// A step has left an archive's web server with a behavior other than `sound`.
        FaultyWebServer = "faulty-web-server",
        /// At some time after the first archive had started, no archive was running.
        ///
        /// The cause may be a step or a fault. This applies even if one is running again at the end.
        ArchiveOutage = "archive-outage",
        /// A step's partition still separates two running nodes.
        Partition = "partition",
        /// At least 20 messages had an outcome before the final checks, and none landed or reached a reader.
        LostMessages = "lost-messages",
        /// Nodes differ in a list of peers that they should share, such as an allow-list.
        DifferingLists = "differing-lists",
        /// A list of peers still names one that was removed, or lacks one that it needs.
        OutdatedList = "outdated-list",
        /// Like `lost-messages`, but fewer than 20 of them were sent. Unless it is declared, it counts as `lost-messages`.
        ExpiredMessages = "expired-messages",
        /// The servers have replaced a log that had rounds, although the committee secret and round parameters are the same.
        LostLog = "lost-log",
    }
}

words! {
    /// A rule of the core or the node that a canary or control disables, to show that the simulator detects its
    /// absence.
    ///
    /// The names are those of the variants of `zipnet_core::checks::Check`, and of the rules that openraft once broke.
    Guard {
        /// A round is finalized only with the partial of every rostered server.
        CompleteRoster = "complete-roster",
        /// A record is a function of the log alone, down to the order of its servers.
        CanonicalRecord = "canonical-record",
        /// The first valid aggregate of a round wins; a second one changes nothing.
        OneAggregate = "one-aggregate",
        /// A partial counts only for the header and the aggregate that it names.
        PartialOfRound = "partial-of-round",
        /// Rounds below the participant floor are neither opened, aggregated nor unblinded.
        ParticipantFloor = "participant-floor",
        /// A round's number is the last opened one plus one.
        RoundRises = "round-rises",
        /// The nonce of a header is drawn fresh.
        FreshNonce = "fresh-nonce",
        /// A client seals one envelope per header, and only for rounds above every round it has sealed.
        SealOnce = "seal-once",
        /// A client's envelope is folded once.
        FoldOnce = "fold-once",
        /// A record names the digest of the record before it.
        ChainRecords = "chain-records",
        /// A vote is on disk before it is answered.
        VoteSynced = "vote-synced",
        /// Log entries are on disk before they are acknowledged.
        AppendSynced = "append-synced",
        /// Entries are sent with the id of the entry before them.
        PreviousNamed = "previous-named",
        /// An entry is committed only when a majority has it.
        QuorumCounted = "quorum-counted",
        /// A follower is credited only with entries that it has.
        ProgressTrue = "progress-true",
        /// A follower that is behind the purged log gets a snapshot.
        SnapshotSent = "snapshot-sent",
        /// Entries of a former leader are applied like any others.
        BacklogApplied = "backlog-applied",
        /// A snapshot names all members.
        MembersKept = "members-kept",
        /// A peer proves that it knows the committee secret before it is treated as a server.
        GroupProof = "group-proof",
        /// If two live nodes have the same identity, the later one is refused.
        UniqueIdentity = "unique-identity",
        /// A retired identity stays barred.
        RetiredBarred = "retired-barred",
        /// A client refuses rosters below its floor or without its pinned servers.
        ClientFloor = "client-floor",
        /// Two nodes whose committee states differ detect this at the next header.
        StateDigest = "state-digest",
        /// A log without records yields to one with records.
        LogYields = "log-yields",
        /// One server can exclude only a limited share of the registered clients.
        FewRefused = "few-refused",
        /// Peers of another wire version, machine signature or parameters are refused by name.
        Compatibility = "compatibility",
        /// A server with an empty state folder is a new voter, whatever its identity.
        FreshStore = "fresh-store",
        /// A voter is removed only after its announcement or a forced retirement.
        AnnouncedRemoval = "announced-removal",
        /// A retirement that would cost the majority is refused.
        MajorityKept = "majority-kept",
        /// A server is declared dead only after probes that it did not answer.
        ProbedDead = "probed-dead",
        /// Entries and snapshots of the log are taken from voters that a server knows.
        KnownLeader = "known-leader",
        /// A pad belongs to the two peers that share it, not to their keys.
        PadEnds = "pad-ends",
        /// A round key signs one header per round and gives one partial or one disclaimer under it.
        PromiseKept = "promise-kept",
        /// A server signs only records that result from applying its own log entries, and only one per round.
        RecordsApplied = "records-applied",
        /// An aggregator accepts messages from its trusted servers only.
        ServersBelieved = "servers-believed",
        /// Only peers that the operator named can make a server exit by refusing it, or make it give up its log.
        NamedJudges = "named-judges",
        /// Only a server may claim a log in its hello.
        ServersHaveLogs = "servers-have-logs",
        /// An aggregator serves a log once a majority of its voters have approved it.
        MajorityApproves = "majority-approves",
        /// Servers whose log was set aside start the next one together, with a majority of the former voters.
        FoundTogether = "found-together",
        /// A message has landed only if its slot holds it.
        SlotRead = "slot-read",
        /// A client verifies that the whole roster has signed a header.
        RosterSigned = "roster-signed",
        /// Gauges follow every change of the registries.
        GaugesFollow = "gauges-follow",
        /// A client confirms a record only with the signatures of its whole roster.
        AllConfirm = "all-confirm",
        /// A leader gives a round until its deadline, counted from its own election at the earliest.
        DeadlineRestarts = "deadline-restarts",
        /// A client without a message sends cover traffic, which looks like a message.
        CoverSent = "cover-sent",
        /// A client chooses the slot of each message at random.
        SlotDrawn = "slot-drawn",
        /// A round key is random, and is not derived from any other value.
        KeyDrawn = "key-drawn",
        /// A peer that must attest and presents no evidence is refused.
        EvidenceShown = "evidence-shown",
        /// Evidence is valid only for the connection that its boot key has signed.
        LinkSigned = "link-signed",
        /// A quote is bound to one peer and one boot key, so no other peer can present it.
        QuoteBound = "quote-bound",
        /// A verdict on evidence expires with time, and when the manifest or collateral that it was based on changes.
        VerdictsEnd = "verdicts-end",
        /// If its operator requires client attestation, a server runs rounds with attested clients only.
        ClientsJudged = "clients-judged",
        /// A client that requires server attestation seals only for rosters of attested servers.
        ServersJudged = "servers-judged",
        /// Neither a release manifest nor collateral is replaced by an older version.
        EditionRises = "edition-rises",
        /// A round that lacks clients is reported as such, and not as waiting for the aggregator.
        TurnoutTold = "turnout-told",
        /// A server that was too late for a round is asked again after some finished rounds.
        LateForgiven = "late-forgiven",
        /// A server whose round key has expired registers another one.
        KeysRenewed = "keys-renewed",
        /// A leader lets no other server open a round.
        ProposalsJudged = "proposals-judged",
        /// A server signs no header of an aggregator that its operator has not named.
        AggregatorNamed = "aggregator-named",
        /// A client writes in no round that allows fewer participants than its floor.
        ClientParticipantFloor = "client-participant-floor",
        /// A client that requires countersignatures does not act on signatures of identity keys alone.
        Countersigned = "countersigned",
        /// A repeat is unblinded only over exactly the participants of its first round.
        RepeatClients = "repeat-clients",
        /// A repeat has the servers, keys and aggregator of its first round.
        RepeatRoster = "repeat-roster",
        /// What a client seals in a repeat depends only on its first envelope and on the range.
        RepeatContent = "repeat-content",
        /// A message that may have been read in its series is not handed back as unread.
        SeriesKept = "series-kept",
        /// A client reports no outcome before it has left the series.
        OutcomeHeld = "outcome-held",
        /// A first round takes the message of its time, whatever its lot and length.
        NoSelection = "no-selection",
        /// An aggregator takes a client's envelopes of a series from one path only.
        OnePath = "one-path",
        /// No node has this rule. A stored scenario that names it opens, but cannot run.
        FewLeftOut = "few-left-out",
        /// A node dials an address again after a failure.
        DialsAgain = "dials-again",
        /// An archived record is confirmed only if the pinned servers have signed it.
        PinsConfirm = "pins-confirm",
        /// A reader does not go back into a log that the operators have declared ended.
        EndedLogsRefused = "ended-logs-refused",
        /// A reader delivers the rest of a log, or reports it as missing, before it begins the next one.
        LogsFinished = "logs-finished",
        /// A reader retries an archive that is unavailable or lags.
        ArchivesRetried = "archives-retried",
        /// Only a confirmed record takes a reader across a gap, or far ahead.
        GapsConfirmed = "gaps-confirmed",
        /// A running server uses its newest server allow-list.
        ServersReloaded = "servers-reloaded",
        /// A server's participant floor follows its list of clients.
        FloorFollowsList = "floor-follows-list",
        /// A client seals with its old round key until a header lists the new one.
        KeysOverlap = "keys-overlap",
        /// A server signs with its old round key until the log has the new one.
        ServerKeysOverlap = "server-keys-overlap",
        /// A message waits for the send delay that was drawn for it.
        MessagesDelayed = "messages-delayed",
        /// A message goes only into the round that covers its moment.
        MomentKept = "moment-kept",
        /// A server signs first rounds no faster than its own period allows.
        PaceKept = "pace-kept",
        /// A node of a private instance sends rounds and history only to listed ids.
        ListedOnly = "listed-only",
        /// A leader takes an approval only from the server that signed it.
        ApprovalsDirect = "approvals-direct",
        /// A client takes a refusal of its bundle only from the named aggregator or a listed relay.
        RefusalsNamed = "refusals-named",
        /// Only a header with valid signatures replaces one that a client has put aside.
        HeldVerified = "held-verified",
        /// A node exits on refusals only before it was accepted, and only if most of its pinned servers refuse it.
        MostRefuse = "most-refuse",
        /// Two statements of an operator under one sequence number are both forwarded and pinned.
        StatementsCompared = "statements-compared",
        /// A client that cannot seal asks the servers for addresses again, although it is linked with an aggregator.
        ServersAsked = "servers-asked",
        /// A server counts the rounds that noise has spoiled.
        NoiseCounted = "noise-counted",
        /// A confirmed record replaces the provisional ones that contradict it.
        ConfirmedPrevails = "confirmed-prevails",
        /// A client's size and rate limits do not apply to the servers, aggregators and relays that a node knows.
        BatchesAllowed = "batches-allowed",
        /// An operator's former servers confirm only the records of their time.
        TermsBounded = "terms-bounded",
        /// An archive keeps live records on disk while it fetches earlier ones.
        LiveQueued = "live-queued",
        /// An archive still confirms its provisional records after a restart.
        ProvisionalResumed = "provisional-resumed",
        /// A server offers its operator's description only to the peers that it lists.
        OffersListed = "offers-listed",
        /// A node takes a description only from a server.
        OffersFromServers = "offers-from-servers",
        /// A client that keeps missing rounds on one route takes the other.
        RouteJudged = "route-judged",
        /// Followers start an election at once when their leader's process has ended.
        EndedLeaderReplaced = "ended-leader-replaced",
        /// A fold does not wait for clients that have declined for good.
        DeclinesEndFold = "declines-end-fold",
        /// Every loop of a node ends.
        LoopsEnd = "loops-end",
        /// A task that has nothing to do waits, instead of waking itself.
        LoopsWait = "loops-wait",
    }
}
