//! The enumerations of the scenario format: signals, deviations, reasons, causes, properties, metrics and so on.
//!
//! `words!` keeps the doc comment of each value. `docs/reference/scenario-format.md` shows its first paragraph.

use zipnet_facts::Fact;

/// An enumeration whose values have a name and a description.
pub trait Word: Copy + Eq + 'static {
    /// Every value with its name and description, in the order of the documentation.
    const ALL: &'static [(Self, &'static str, &'static str)];

    /// The name that scenario files use.
    fn name(self) -> &'static str {
        Self::ALL
            .iter()
            .find(|(word, _, _)| *word == self)
            .map(|(_, name, _)| *name)
            .expect("every word is in its list")
    }

    /// The word with this name.
    fn parse(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|(_, known, _)| *known == name).map(|(word, _, _)| *word)
    }
}

macro_rules! words {
    ($(#[doc = $doc:literal])+ $Name:ident { $( $(#[doc = $wdoc:literal])+ $Word:ident = $text:literal, )+ }) => {
        $(#[doc = $doc])+
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $Name { $( $(#[doc = $wdoc])+ $Word, )+ }

        impl Word for $Name {
            const ALL: &'static [(Self, &'static str, &'static str)] =
                &[$( (Self::$Word, $text, concat!($($wdoc, "\n"),+)), )+];
        }

        impl core::fmt::Display for $Name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.write_str(self.name())
            }
        }
    };
}

words! {
    /// How messages are placed in the vector.
    Layout {
        /// Each message takes a random slot.
        Slots = "slots",
        /// Messages share the vector through an erasure code.
        Coded = "coded",
    }
}

words! {
    /// The kind of random decision that a choice records. It determines the choice's subject.
    Concern {
        /// The whole run. The subject is `end`.
        Run = "run",
        /// A step that picks a node or cuts the power. The subject is its id.
        Step = "step",
        /// An injection of a fault. The subject is the fault's id.
        Fault = "fault",
        /// A round in which a client may publish. The subject is the workload's id and the client.
        Workload = "workload",
        /// A power failure. The subject is the node.
        Power = "power",
        /// A message. The subject is its sender, receiver and kind.
        Link = "link",
        /// A blocking operation. The subject is the node.
        Disk = "disk",
    }
}

words! {
    /// A value that a choice can set. Each has a default, which applies if the choice omits it.
    Aspect {
        /// 1 if the run continues after the procedure. By default it does not.
        Lingers = "lingers",
        /// The earliest time at which a fault is injected, in milliseconds of the run. By default it never is.
        At = "at_ms",
        /// The number of the node. The default is the first eligible node.
        Node = "node",
        /// The duration of a fault, the size of a clock jump, or the deadline of a message. The default is the minimum.
        For = "for_ms",
        /// How many more operations a disk completes before its power fails. By default it fails at once.
        Operations = "operations",
        /// The length of the message. By default the client sends cover traffic.
        Bytes = "bytes",
        /// The seed that decides which writes are kept, lost or torn. The default is 0.
        Remains = "remains",
        /// The quantile of the delay, in permille. The default is the median.
        Takes = "takes",
        /// How many times the message is lost. The default is 0.
        Lost = "lost",
        /// The quantile of the delay of a duplicate datagram, in permille. By default there is no duplicate.
        Again = "again",
        /// 1 if a datagram takes four times as long, so that later ones overtake it. By default it does not.
        Overtaken = "overtaken",
        /// The time after which a message is withdrawn. The default is the minimum.
        Withdrawn = "withdrawn_ms",
    }
}

words! {
    /// How a node is told to stop.
    Signal {
        /// The node announces its departure and shuts down gracefully.
        Term = "TERM",
        /// The process dies at once, but its writes are kept. On a TDX guest, this cuts the power instead.
        ///
        /// A simulated guest's unsynced writes have the fate `torn`.
        Kill = "KILL",
    }
}

words! {
    /// A change that an operator plans for a server.
    Plan {
        /// Stop the server, or the aggregator, temporarily.
        Stop = "stop",
        /// Give the server an empty disk.
        ReplaceDisk = "replace-disk",
        /// Remove the server permanently.
        ///
        /// If it is reachable, it announces its retirement. Otherwise, the other servers declare it dead.
        Remove = "remove",
        /// Add a server.
        Add = "add",
    }
}

words! {
    /// The predicted effect of a planned change on rounds.
    Foretold {
        /// Rounds continue.
        ///
        /// If the change removes a server, a client that pins that server does not take part, and neither does a client
        /// whose server floor is above the number of servers that remain.
        GoOn = "go-on",
        /// Rounds open, but each client's floor and pins decide whether it takes part.
        ///
        /// A server leaves the roster without having announced its retirement, because it is stopped, gets an empty
        /// disk, or is removed while it is unreachable. A client with neither a server floor nor pins does not take
        /// part.
        ClientsDecide = "clients-decide",
        /// Rounds pause, because too few servers remain or the aggregator stops.
        ///
        /// The minimum is the largest `ZIPNET_MIN_SERVERS` of the servers.
        Pause = "pause",
        /// Rounds stop, because no majority of the voters remains.
        ///
        /// This is the answer for the change "stop". For the other changes, the lack of a majority normally gives
        /// `refused` instead. A server that is not in a committee yet answers `stop` for every change.
        Stop = "stop",
        /// `zipnet plan` reports that the change is unsafe or impossible.
        ///
        /// This is only advice, and does not prevent the change.
        Refused = "refused",
    }
}

words! {
    /// What happens to the writes that were not yet synced when the power fails.
    DiskFate {
        /// Each unsynced write is kept, lost or partly written.
        ///
        /// In an archive's files, the unsynced bytes become zeros.
        Torn = "torn",
        /// Each file keeps its unsynced writes up to some point.
        ///
        /// In a database, the seed decides that point. An archive's file keeps the first half of its unsynced bytes.
        Prefix = "prefix",
        /// All unsynced writes are lost.
        LoseAll = "lose-all",
        /// All unsynced writes are kept.
        KeepAll = "keep-all",
    }
}

words! {
    /// How the web server of an archive answers.
    Hosting {
        /// It serves the archive's current files.
        Sound = "sound",
        /// It does not answer.
        Down = "down",
        /// It serves one request every two seconds, and answers the others with status 429.
        ///
        /// The limit applies to all readers together, and a refusal has `Retry-After`.
        Throttled = "throttled",
        /// It keeps serving the files as they were when this behavior was set.
        Stale = "stale",
        /// It serves only the first half of the records in each record file.
        Truncated = "truncated",
        /// It behaves like one of `altered`, `unsigned`, `missigned`, `gapped`, `corrupt` and `fileless`.
        ///
        /// The seed picks one for the whole run.
        Forged = "forged",
        /// It answers that no file exists.
        Empty = "empty",
        /// It changes every fifth record, so that its signatures no longer match.
        Altered = "altered",
        /// It removes a signature from every fifth record.
        Unsigned = "unsigned",
        /// It replaces one signature of every fifth record by an invalid one.
        ///
        /// A record with only one signature stays intact.
        Missigned = "missigned",
        /// It omits every fifth record.
        Gapped = "gapped",
        /// It flips a bit in the length field of every fifth record.
        Corrupt = "corrupt",
        /// It answers that every fifth record file does not exist.
        Fileless = "fileless",
    }
}

words! {
    /// What happens to the files of a reader that is down.
    Corruption {
        /// A bit flips in the length of an archive's recent record.
        ///
        /// That record is not the last of its file.
        Length = "length",
        /// An archive's recent record cannot be decoded.
        ///
        /// That record is not the last of its file. Its length field stays intact.
        Record = "record",
        /// A bit flips in the digest of a reader's saved position.
        PositionDigest = "position-digest",
        /// The round number of the saved position is lowered by twelve.
        ///
        /// The record digest stays, so it does not match the lowered round.
        PositionRound = "position-round",
        /// The saved position is replaced by an earlier one, as if from a backup.
        ///
        /// That is the position of twelve records earlier, or else the reader's first.
        OlderPosition = "older-position",
    }
}

words! {
    /// The condition of a machine's disk.
    Disk {
        /// The disk works.
        Sound = "sound",
        /// The disk is full: files cannot grow, be created or be replaced.
        Full = "full",
        /// Reads succeed, and writes fail.
        Failing = "failing",
        /// All reads and writes fail.
        Dead = "dead",
        /// The disk acknowledges the syncs of database files without performing them.
        ///
        /// A power failure while this condition lasts therefore treats every write to those files since the condition
        /// was set as unsynced.
        Forgetful = "forgetful",
    }
}

words! {
    /// How a page of a file is corrupted.
    Damage {
        /// One bit of the page flips.
        BitRot = "bit-rot",
        /// The page is overwritten with the contents of a random page of the same file.
        Misdirected = "misdirected",
    }
}

words! {
    /// The contents of a node's state folder when it starts.
    State {
        /// The folder has the state that the node left there.
        Keep = "keep",
        /// The folder is empty, as after `wipe`.
        Empty = "empty",
        /// The first such start migrates every node from state format 1. All nodes must be down.
        ///
        /// Each folder then holds only the addresses of known peers and, on a server, the data that the servers need to
        /// start a new log together. The old log is gone. Later starts with this value act like `keep`.
        Format1 = "format-1",
    }
}

words! {
    /// Whether a binary applies commands as its signature says.
    Apply {
        /// The binary applies log entries like every other binary of its version.
        Same = "same",
        /// It builds different records, as if its rules had changed without a new version.
        Drifted = "drifted",
    }
}

words! {
    /// The condition of a node's TDX platform, as its attestation evidence shows it.
    Platform {
        /// The platform works, and has the newest patch level from the guest's next start.
        ///
        /// That repairs a platform that `raise-bar` has made out of date.
        Sound = "sound",
        /// The quote service of the host does not answer.
        Silent = "silent",
        /// Guests start with debugging on, so the host can read their memory.
        Debug = "debug",
        /// There is no TDX platform, and the node presents no evidence.
        Absent = "absent",
        /// There is no TDX platform, and the node presents a copy of a guest's quote.
        Stolen = "stolen",
    }
}

words! {
    /// Which of its two sets of collateral Intel changes.
    Update {
        /// Intel announces a new patch level, which only causes warnings.
        ///
        /// The collateral in effect accepts the old level until a later `standard` update.
        Early = "early",
        /// Intel puts a new patch level into effect.
        ///
        /// If `early` updates are pending, the level of the oldest one takes effect, and no further level is added.
        Standard = "standard",
    }
}

words! {
    /// How a Byzantine node deviates from the protocol. In all other respects it is honest.
    Deviation {
        /// The node is honest again.
        Honest = "honest",
        /// An aggregator keeps only one client's envelope. A server ignores the participant floor.
        ///
        /// The aggregator submits its aggregate even if that is below the floor. It still folds the sums of relays.
        SingleParticipant = "single-participant",
        /// An aggregator or relay keeps one envelope, but lists all its clients as participants.
        ///
        /// A server with this deviation does not enforce the participant floor.
        ForgeParticipants = "forge-participants",
        /// A follower proposes its partial of the previous round.
        ///
        /// That partial names the old round, so the committee must reject it.
        StalePartial = "stale-partial",
        /// A server registers another server's round key as its next one.
        ///
        /// It generates a key at each start. The victim is the first other server of its instance that is honest when
        /// the deviation is set.
        CopyServerKey = "copy-server-key",
        /// A client registers another client's round key as its next one.
        ///
        /// It generates a key at each start. The victim is the first other client of its instance that is honest when
        /// the deviation is set.
        CopyClientKey = "copy-client-key",
        /// A server claims to be the leader without an election.
        ///
        /// It sends each voter different log entries, as well as forged snapshots and vote requests. It ignores all
        /// Raft messages, so it does not become a voter if it joins with this deviation.
        LeadUninvited = "lead-uninvited",
        /// A leader opens every second round with a different header for each follower.
        ForkLog = "fork-log",
        /// A leader rolls a follower back, to make it deny a partial that it gave.
        ///
        /// It isolates the follower, sends it a snapshot in which the round has no aggregate yet, and abandons the
        /// round in that follower's log.
        TakeBackAggregate = "take-back-aggregate",
        /// A leader rolls a follower back, to get a second partial with one participant fewer.
        ///
        /// The difference between the two partials would reveal the follower's pad for that client.
        TakeBackParticipant = "take-back-participant",
        /// A leader rolls a follower back, to make it sign two records of one round.
        ///
        /// It isolates the follower, and sends it a snapshot in which the round has no partials yet.
        TakeBackRecord = "take-back-record",
        /// A follower also signs conflicting records, which an aggregator with this deviation passes on.
        SignTwoRecords = "sign-two-records",
        /// The node claims to have a log that does not exist.
        ClaimLog = "claim-log",
        /// The node refuses every peer, with random reasons.
        RefuseEverybody = "refuse-everybody",
        /// A server poses as having continued the log alone. A client needs this deviation too.
        ///
        /// The server sends aggregators a header and records of rounds far ahead, which only it has signed. It derives
        /// them from a real round that the client has received.
        Usurp = "usurp",
        /// The node keeps sending requests, random bytes and announcements of nonexistent peers.
        ///
        /// It also sends messages before its hello.
        Flood = "flood",
        /// The node corrupts most of its messages at random.
        ///
        /// Its hellos and other messages that manage a connection stay intact. It also replays messages that it has
        /// received. It never acknowledges log entries, so a server that joins with this deviation does not become a
        /// voter.
        Babble = "babble",
        /// The node presents its identity's attestation evidence from an earlier connection.
        ///
        /// To impersonate another node, start it with that node's `identity`.
        ReplayEvidence = "replay-evidence",
        /// The node presents each peer with that peer's own attestation evidence.
        ReflectEvidence = "reflect-evidence",
        /// An aggregator or relay drops all envelopes of one client.
        ///
        /// That is the first client to send one. A relay also reports falsely that its missing clients have declined
        /// the round.
        ExcludeClient = "exclude-client",
        /// An aggregator sends clients headers in which it is the only server.
        ///
        /// Each precedes the real header, and every second one also names another log.
        InventCommittee = "invent-committee",
        /// The node stays connected, but sends no messages of the round protocol.
        ///
        /// A server still takes part in Raft. As a follower it thus contributes no signatures or partials, but as the
        /// leader it still writes its own to the log.
        SayNothing = "say-nothing",
        /// The node also sends altered messages with valid signatures.
        ///
        /// A follower also proposes invented commands for the log, and a leader accepts proposals that it should
        /// refuse, such as another server's proposal to open a round. The node signs with its own key or a colluding
        /// node's.
        SignAnything = "sign-anything",
        /// An aggregator sends clients invented rounds, signed with the keys of colluding servers.
        ///
        /// It does so after a client's first real header. Servers collude if they have this deviation or
        /// `leak-identity-key`, for example.
        StageRounds = "stage-rounds",
        /// A server stays honest, but the Byzantine nodes get its identity key.
        ///
        /// They keep it for the rest of the run.
        LeakIdentityKey = "leak-identity-key",
        /// An aggregator or server signs false outcomes with leaked keys, to make clients resend.
        ///
        /// It does so in every second round, instead of sending the record. It claims in turn that the servers gave no
        /// partials, and that no client was a participant.
        ForgeOutcomes = "forge-outcomes",
        /// An aggregator or server signs records of rounds far ahead with leaked keys.
        ForgeFutureRecords = "forge-future-records",
        /// An aggregator or server signs records that continue the chain with leaked keys.
        ///
        /// They skip some rounds, and end 14 or 15 rounds ahead.
        ForgeNextRecords = "forge-next-records",
        /// A server or an aggregator does not forward the statements of operators to its peers.
        WithholdStatements = "withhold-statements",
        /// An aggregator drops one client's envelope from some repeats. A server accepts that.
        DropFromRepeats = "drop-from-repeats",
        /// An aggregator withholds the headers of some repeats from a client.
        WithholdRepeats = "withhold-repeats",
        /// An aggregator withholds some records from a client.
        WithholdRecords = "withhold-records",
        /// A leader proposes invalid repeats. An aggregator alters their rosters.
        ///
        /// The leader names the wrong range of lots, first round or roster, or a series that has ended. The aggregator
        /// sends one client a header with only the servers whose keys it holds.
        AlterRepeats = "alter-repeats",
        /// A client takes part in no repeats.
        MissRepeats = "miss-repeats",
        /// A client or relay sends random bytes as its vector.
        ///
        /// A client's envelope is still validly signed.
        WriteNoise = "write-noise",
        /// A client writes more messages into each coded round than fit.
        Overfill = "overfill",
        /// The node sends copies of its messages with invalid signatures.
        ///
        /// It does so for most kinds of signed messages, but not for envelopes. It sometimes withholds the genuine
        /// message. A server also forges Raft messages and snapshots.
        ForgeSignatures = "forge-signatures",
        /// In its hellos, a server fails to prove that it knows the committee secret.
        ///
        /// Its successive hellos to a peer carry, in turn, a wrong proof, its proof from an earlier connection, the
        /// peer's own proof, and no proof.
        ForgeGroupProof = "forge-group-proof",
        /// A client in a guest, or an aggregator, presents a round key that no boot key has signed.
        ///
        /// The client registers that key. The aggregator replaces one server's key in every fourth header, and signs
        /// that header with leaked identity keys.
        ForgeBootSignature = "forge-boot-signature",
        /// A follower proposes other servers' old approvals of aggregators again.
        ReplayApprovals = "replay-approvals",
        /// An aggregator sends clients their own old bundles, and claims that they are newer.
        ///
        /// A client that has announced only one bundle is not affected.
        ReplayBundles = "replay-bundles",
        /// An aggregator follows each header with copies that have invalid signatures.
        ///
        /// It does so for 100 ms, while clients may be awaiting the header's countersignatures.
        SendJunkHeaders = "send-junk-headers",
        /// The node also signs extreme epochs, counters and other numbers.
        ///
        /// A client or aggregator registers its next bundle under an epoch of 2^62 or more, and a follower approves an
        /// invented aggregator with the highest epoch. Some other messages get a copy with one extreme number.
        SignExtremes = "sign-extremes",
    }
}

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
        /// Noise has spoiled at least five of the last eight rounds that a server has seen finalized. The status lists
        /// this as a note, not as a stall cause.
        RoundsSpoiled = "rounds-spoiled",
        /// An aggregator finds that clients on its allow-list are not registered, or that registered clients sent no
        /// envelope for the last round. The status lists this as a note, not as a stall cause.
        ClientsAbsent = "clients-absent",
    }
}

impl Deviation {
    /// The properties that are not guaranteed under this deviation, because Raft trusts its leader.
    #[must_use]
    pub const fn overrules(self) -> &'static [Property] {
        match self {
            Self::ForkLog => &[
                Property::Agreement,
                Property::Durability,
                Property::RoundNumbers,
                Property::Chain,
                Property::OneLeader,
            ],
            Self::Honest
            | Self::SingleParticipant
            | Self::ForgeParticipants
            | Self::StalePartial
            | Self::CopyServerKey
            | Self::CopyClientKey
            | Self::LeadUninvited
            | Self::TakeBackAggregate
            | Self::TakeBackParticipant
            | Self::TakeBackRecord
            | Self::SignTwoRecords
            | Self::ClaimLog
            | Self::RefuseEverybody
            | Self::Usurp
            | Self::Flood
            | Self::Babble
            | Self::ReplayEvidence
            | Self::ReflectEvidence
            | Self::ExcludeClient
            | Self::InventCommittee
            | Self::SignAnything
            | Self::StageRounds
            | Self::LeakIdentityKey
            | Self::ForgeOutcomes
            | Self::ForgeFutureRecords
            | Self::ForgeNextRecords
            | Self::WithholdStatements
            | Self::DropFromRepeats
            | Self::WithholdRepeats
            | Self::WithholdRecords
            | Self::AlterRepeats
            | Self::MissRepeats
            | Self::WriteNoise
            | Self::Overfill
            | Self::ForgeSignatures
            | Self::ForgeGroupProof
            | Self::ForgeBootSignature
            | Self::ReplayApprovals
            | Self::ReplayBundles
            | Self::SendJunkHeaders
            | Self::SignExtremes
            | Self::SayNothing => &[],
        }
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

words! {
    /// The outcome of a message.
    Outcome {
        /// The message is in a confirmed record.
        Landed = "landed",
        /// The message was sent and may have been read, but the client has no proof of what became of it.
        Unknown = "unknown",
        /// The message was not revealed, and is not sent again.
        ///
        /// The client has sent it in three rounds that provably left it unread, or the message was waiting in the queue
        /// when its deadline passed or the client stopped gracefully.
        Dropped = "dropped",
    }
}

words! {
    /// When a count starts.
    Since {
        /// A `check` counts from the start of its step, and an `until` from the step's last action.
        ///
        /// A `wait` is not such an action. An `eventually` counts from the start of its timeout.
        Step = "step",
        /// The count starts at the node's latest start.
        Start = "start",
        /// The count starts at the beginning of the run.
        Run = "run",
    }
}

words! {
    /// What nodes must agree on.
    Subject {
        /// Nodes must agree on the output of each finalized round.
        RoundOutput = "round-output",
    }
}

words! {
    /// The properties that are checked at every event of a run.
    Property {
        /// All nodes agree permanently on one output for each log and round.
        Agreement = "agreement",
        /// A finalized round has every rostered signature and partial.
        CompleteRoster = "complete-roster",
        /// Among honest nodes, a broadcast contains what participants submitted, and loses messages only to collisions.
        Validity = "validity",
        /// No keystream masks two vectors or enters two partials.
        KeystreamOnce = "keystream-once",
        /// No honest server's partial enters a round below its floor, and none enters two aggregates of one header.
        ParticipantFloor = "participant-floor",
        /// What was finalized stays finalized, while a majority of stores survives.
        Durability = "durability",
        /// Round numbers never repeat or go back within a log.
        RoundNumbers = "round-numbers",
        /// Each record names the digest of the one before it.
        Chain = "chain",
        /// One leader per term and one command per index.
        OneLeader = "one-leader",
        /// One honest server is enough to hide which honest participant of a round wrote which message.
        Anonymity = "anonymity",
        /// A client reports the outcome of each message correctly, once and promptly.
        Receipts = "receipts",
        /// A server that disclaims a round (signs an abort) gives no partial in it.
        Disclaimers = "disclaimers",
        /// No two processes generate the same round key.
        FreshKeys = "fresh-keys",
        /// The slot of a message reveals nothing about its sender.
        Slots = "slots",
        /// A server has one vote, and keeps it until it leaves permanently.
        Votes = "votes",
        /// Honest nodes do not reject each other's messages without a reason.
        Manners = "manners",
        /// A node that requires attestation connects to, and runs rounds with, admitted images only.
        AdmittedImages = "admitted-images",
        /// A node blames a stall on another node only if that node had a fault.
        Blame = "blame",
        /// A healthy node that has taken part in rounds takes part again.
        Participation = "participation",
        /// Without faults, rounds are finalized and the leader does not change.
        Calm = "calm",
        /// A client seals only for a roster that has signed the header and that it has reason to trust.
        Consent = "consent",
        /// A node's metrics match its state and its log.
        Gauges = "gauges",
        /// Each node does what a model of its role requires, and nothing that the model forbids.
        Model = "model",
        /// Rounds follow the configured timing, and do not wait for input that is already available.
        Pace = "pace",
        /// A server links with each voter, and a link delivers what is sent.
        Links = "links",
        /// From its position on, a reader delivers each confirmed record once and in order, or reports a gap.
        Reading = "reading",
        /// An honest node neither adopts nor passes on a forged signature or proof.
        Authenticity = "authenticity",
        /// A node's status is true, and it reports a stall when there is one.
        Status = "status",
        /// No node loops without waiting.
        ///
        /// This cannot be waived, because such a run would never end.
        NoBusyLoop = "no-busy-loop",
        /// No record combines contributions from two groups or logs.
        ///
        /// This is checked only if an expectation names it.
        NoMixedGroups = "no-mixed-groups",
        /// No aggregate with too few participants is unblinded.
        ///
        /// This is checked only if an expectation names it.
        NeverUnblinded = "never-unblinded",
    }
}

impl Property {
    /// Whether it is checked only if an expectation names it.
    #[must_use]
    pub const fn is_optional(self) -> bool {
        matches!(self, Self::NoMixedGroups | Self::NeverUnblinded)
    }
}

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
        /// Steps have left a duration that differs from its default by a factor of 50 or more.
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
        /// At least 20 messages had an outcome before the final checks, and none landed.
        LostMessages = "lost-messages",
        /// Nodes differ in a list of peers that they should share, such as an allow-list.
        DifferingLists = "differing-lists",
        /// A list of peers still names one that was removed, or lacks one that it needs.
        OutdatedList = "outdated-list",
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
        /// A message that may have been read in its series is never sealed in another one.
        SeriesKept = "series-kept",
        /// A client reports no outcome before it has left the series.
        OutcomeHeld = "outcome-held",
        /// A first round takes the oldest queued message, whatever its lot and length.
        NoSelection = "no-selection",
        /// An aggregator takes a client's envelopes of a series from one path only.
        OnePath = "one-path",
        /// An aggregator leaves out at most an eighth of the clients for having missed a repeat.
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
        /// A client with a send delay writes only in rounds that it has drawn.
        MessagesDelayed = "messages-delayed",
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
        /// Every loop of a node ends.
        LoopsEnd = "loops-end",
        /// A task that has nothing to do waits, instead of waking itself.
        LoopsWait = "loops-wait",
    }
}

words! {
    /// The metrics that scenarios can refer to. Nodes export those whose names start with `mosaik_` or `zipnet_`.
    Metric {
        /// It is 1 on the leader, and 0 elsewhere.
        LeaderIsLocal = "mosaik_groups_leader_is_local",
        /// It has one value for each server, aggregator or relay that this node has been connected to, which is 1 while
        /// that peer is connected. Its sum is thus the number of connected peers other than clients and readers.
        Bonds = "mosaik_groups_bonds",
        /// It is the index of the last log entry that this server has applied.
        CommittedIndex = "mosaik_groups_committed_index",
        /// It counts the rounds that this server has seen finalized since its process started. It omits the rounds that
        /// the server only replays from the log to catch up, for example after a restart.
        RoundsFinalized = "zipnet_rounds_finalized_total",
        /// It counts the rounds that this server has seen opened, whichever server opened them. Like
        /// `zipnet_rounds_finalized_total`, it omits replayed rounds and restarts from 0 with the process.
        RoundsOpened = "zipnet_rounds_opened_total",
        /// It counts the rounds that this server has seen abandoned. Like `zipnet_rounds_finalized_total`, it omits
        /// replayed rounds and restarts from 0 with the process.
        RoundsAbandoned = "zipnet_rounds_abandoned_total",
        /// It counts the partials that this server has added to the log since its process started.
        PartialsSubmitted = "zipnet_partials_submitted_total",
        /// On a server or the aggregator in use, it is the number of registered clients.
        ClientRegistrySize = "zipnet_client_registry_size",
        /// It counts the refusals of clients, by any server, that this server has seen enter the log since its process
        /// started. It omits those that the server only replays to catch up.
        ClientsRefused = "zipnet_clients_refused_total",
        /// On a server, it is the number of servers that are registered in the log and have neither departed nor been
        /// retired. They need not be reachable.
        ServerRegistrySize = "zipnet_server_registry_size",
        /// It is the number of participants in the last round that `zipnet_rounds_finalized_total` has counted on this
        /// server, or 0 if there is none.
        RoundParticipants = "zipnet_round_participants",
        /// It is this server's own current participant floor. The floor in force is higher if another server requires
        /// more.
        MinParticipants = "zipnet_min_participants",
        /// It is the number of servers in the roster of the last opened round.
        RosterServers = "zipnet_roster_servers",
        /// It is the number of servers in the roster of the last opened round that this server is connected to. The
        /// server counts itself if it is in that roster.
        RosterServersLive = "zipnet_roster_servers_live",
        /// In a scenario, it is the longest time from opening a round to finalizing it that the server has seen in the
        /// run.
        RoundDuration = "zipnet_round_duration_seconds",
        /// It is the time since this server last saw a round finalized or, if it has seen none, since its process
        /// started.
        RoundStalled = "zipnet_round_stalled_seconds",
        /// It has one value for each stall cause, which is 1 while the node reports that cause for a stall. Its sum is
        /// thus the number of those causes.
        RoundStallCause = "zipnet_round_stall_cause",
        /// It is the number of clients that were not connected or had declined when the aggregator last reported that a
        /// round had too few envelopes. A connected client that has not answered does not count. It returns to 0 on the
        /// aggregator when that sends an aggregate, and on a server when a round is finalized.
        RoundEnvelopesMissing = "zipnet_round_envelopes_missing",
        /// It is the number of nodes, among this node and its connected peers, whose attestation this node accepts but
        /// will reject within two weeks, or would reject under the collateral that Intel has published early. A node to
        /// which both apply counts twice.
        EvidenceEnding = "zipnet_evidence_ending",
        /// It counts the spoiled rounds among those in this server's `zipnet_rounds_finalized_total`. A round is
        /// spoiled if its broadcast has noise that no load of honest clients explains.
        RoundsSpoiled = "zipnet_rounds_spoiled_total",
        /// It counts the saturated rounds among those in this server's `zipnet_rounds_finalized_total`. A round is
        /// saturated if it is not spoiled, but was too full to deliver much.
        RoundsSaturated = "zipnet_rounds_saturated_total",
        /// It counts the messages, log commands and connections that this node has rejected. It also rises when the
        /// node declines a header, or reports records as missing or contradicted.
        Rejected = "zipnet_rejected_total",
        /// It counts the aggregates that this aggregator has sent to the servers.
        AggregatesForwarded = "zipnet_aggregates_forwarded_total",
        /// It counts the envelopes, including cover traffic, in the aggregates or sums that this aggregator or relay
        /// has sent.
        EnvelopesFolded = "zipnet_envelopes_folded_total",
        /// It counts the envelopes that the aggregator has received as part of the sums of relays. It has one value for
        /// each relay.
        RelayedEnvelopes = "zipnet_relayed_envelopes_total",
        /// It counts the clients that the aggregator has left out of a round because they had missed a repeat. A client
        /// counts once for each such round, even if the aggregator admits it after all to reach the participant floor.
        ClientsLeftOut = "zipnet_clients_left_out_total",
        /// It counts the envelopes that this client has sealed, including cover traffic.
        EnvelopesSealed = "zipnet_envelopes_sealed_total",
        /// It is the number of honest participants of a finalized round. A message that has waited can hide among fewer.
        ///
        /// Only thresholds of simulations can use it.
        Anonymity = "anonymity",
        /// It counts the messages that clients were given in a run.
        ///
        /// Those that were still queued when their client stopped or crashed do not count. Only thresholds of
        /// simulations can use it.
        DeliveryMessages = "delivery_messages",
        /// It is the share of `delivery_messages` that have landed, in parts per million.
        ///
        /// A message that still awaits its outcome at the end of the run counts as not landed. Only thresholds of
        /// simulations can use it.
        DeliveryPpm = "delivery_ppm",
        /// It counts the records that a simulated reader has delivered as provisional.
        ReaderProvisional = "reader_provisional",
        /// It counts the confirmed records that a reader has delivered after a later confirmed one.
        ReaderLateConfirmations = "reader_late_confirmations",
        /// It counts the events that arrived while a reader's queue was full.
        ReaderOverflows = "reader_overflows",
        /// It counts a simulated reader's warnings that its saved position does not match the log.
        ReaderWrongPositions = "reader_wrong_positions",
        /// It counts the disk or power failures while a reader saved a record or position.
        ReaderFailedWrites = "reader_failed_writes",
        /// It counts the starts at which an archive's file ended in an incomplete record.
        ArchiveTornStarts = "archive_torn_starts",
        /// It counts the starts of a simulated archive whose newest record was provisional.
        ArchiveProvisionalStarts = "archive_provisional_starts",
        /// It counts the record files that an archive has completed.
        ArchiveFilesSealed = "archive_files_sealed",
        /// It counts the files that an archive has deleted.
        ///
        /// Those that the action `corrupt` had damaged do not count.
        ArchiveFilesDeleted = "archive_files_deleted",
        /// It counts the copies that a simulated archive has kept of damaged files.
        ArchiveDamagedCopies = "archive_damaged_copies",
        /// It counts the answers in which an archive's web server altered or denied a file.
        ///
        /// The behaviors `down`, `throttled` and `stale` add nothing to it.
        ArchiveBadAnswers = "archive_bad_answers",
    }
}

impl Metric {
    /// Whether computing the metric requires the outcome of every message.
    #[must_use]
    pub const fn is_of_delivery(self) -> bool {
        matches!(self, Self::DeliveryMessages | Self::DeliveryPpm)
    }

    /// Whether only simulated readers and archives have the metric.
    #[must_use]
    pub fn is_of_readers(self) -> bool {
        self.name().starts_with("reader_") || self.name().starts_with("archive_")
    }

    /// Whether the metric is a duration.
    #[must_use]
    pub fn is_time(self) -> bool {
        self.name().ends_with("_seconds")
    }
}

words! {
    /// A statistic over the values of all runs.
    Stat {
        /// The minimum.
        Min = "min",
        /// The median.
        P50 = "p50",
        /// The 90th percentile.
        P90 = "p90",
        /// The 99th percentile.
        P99 = "p99",
        /// The maximum.
        Max = "max",
    }
}
