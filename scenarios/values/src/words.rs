//! The closed lists of names.

use zipnet_facts::Fact;

/// A closed list of names, each with the sentence that explains it.
pub trait Word: Copy + Eq + 'static {
    /// Every name with its value and its sentence, in the order of the documentation.
    const ALL: &'static [(Self, &'static str, &'static str)];

    /// The name as it stands in a scenario file.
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
                &[$( (Self::$Word, $text, concat!($($wdoc),+)), )+];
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
    /// What a choice is about, and what its subject is then.
    Concern {
        /// The whole run. The subject is `end`.
        Run = "run",
        /// A step that picks a node or cuts the power, by its id.
        Step = "step",
        /// A strike of a fault, by its id.
        Fault = "fault",
        /// A round in which a client may write, by the id of the workload and the client.
        Workload = "workload",
        /// A power failure, by the node.
        Power = "power",
        /// A message, by its sender, its receiver and its kind.
        Link = "link",
        /// A piece of blocking work, by the node.
        Disk = "disk",
    }
}

words! {
    /// What a choice decides, and what happens if it is plain.
    Aspect {
        /// 1: the run goes on after the procedure. Plain: it does not.
        Lingers = "lingers",
        /// When a fault strikes, in milliseconds of the run, or as soon as it may after that. Plain: never.
        At = "at_ms",
        /// The number of the node. Plain: the first one that is possible.
        Node = "node",
        /// How long a fault lasts, how far a clock jumps, or the deadline of a message. Plain: the least that is allowed.
        For = "for_ms",
        /// How many operations a disk still makes before its power fails. Plain: it fails at once.
        Operations = "operations",
        /// The length of the message. Plain: cover traffic.
        Bytes = "bytes",
        /// The seed of the pattern in which writes are kept, lost and torn. Plain: 0.
        Remains = "remains",
        /// The quantile of the time that it takes, in permille. Plain: the median.
        Takes = "takes",
        /// How often it is lost. Plain: never.
        Lost = "lost",
        /// The quantile of the time after which a datagram arrives again, in permille. Plain: it arrives once.
        Again = "again",
        /// 1: a datagram takes four times as long. Plain: it does not.
        Overtaken = "overtaken",
    }
}

words! {
    /// How a node is told to stop.
    Signal {
        /// The node says goodbye and leaves.
        Term = "TERM",
        /// The process is gone at once; what it wrote to its files stays.
        Kill = "KILL",
    }
}

words! {
    /// What an operator thinks of doing with a server.
    Plan {
        /// Stop it; it comes back.
        Stop = "stop",
        /// Give it an empty disk.
        ReplaceDisk = "replace-disk",
        /// Take it away for good, with a farewell if it answers.
        Remove = "remove",
        /// Add one.
        Add = "add",
    }
}

words! {
    /// What a plan foretells of rounds.
    Foretold {
        /// They go on.
        GoOn = "go-on",
        /// They are open, and those clients sit them out that were told no floor.
        ClientsDecide = "clients-decide",
        /// The floor of a server keeps them from being opened.
        Pause = "pause",
        /// No majority is left.
        Stop = "stop",
        /// The step is refused.
        Refused = "refused",
    }
}

words! {
    /// What happens to the writes that were not yet synced when the power fails.
    DiskFate {
        /// Each one is kept, lost or torn in the middle, as the seed decides.
        Torn = "torn",
        /// They are kept up to a place that the seed decides, and lost from there on.
        Prefix = "prefix",
        /// All of them are lost.
        LoseAll = "lose-all",
        /// All of them are kept.
        KeepAll = "keep-all",
    }
}

words! {
    /// How the web server of an archive answers.
    Hosting {
        /// With the archive's current files.
        Sound = "sound",
        /// Not at all.
        Down = "down",
        /// To one request in two seconds, and otherwise with `Retry-After`.
        Throttled = "throttled",
        /// With the files as they are now.
        Stale = "stale",
        /// With only the first half of each record file.
        Truncated = "truncated",
        /// With records that are altered, left out, or lack a signature.
        Forged = "forged",
        /// That no file exists.
        Empty = "empty",
    }
}

words! {
    /// What is the matter with the disk of a machine.
    Disk {
        /// Nothing.
        Sound = "sound",
        /// It is full: no file grows, and none is made or replaced.
        Full = "full",
        /// It can be read, and fails at whatever is written.
        Failing = "failing",
        /// It fails at whatever is read or written.
        Dead = "dead",
        /// It reports syncs as done, and does none. A power failure sets its databases back to this moment.
        Forgetful = "forgetful",
    }
}

words! {
    /// What happens to a page of a file.
    Damage {
        /// One bit changes.
        BitRot = "bit-rot",
        /// It gets what was meant for another page.
        Misdirected = "misdirected",
    }
}

words! {
    /// What a node that starts finds in its state folder.
    State {
        /// What it left there.
        Keep = "keep",
        /// Nothing.
        Empty = "empty",
        /// What it left there, after all nodes were migrated from state format 1.
        Format1 = "format-1",
    }
}

words! {
    /// Whether a binary applies commands as its signature says.
    Apply {
        /// As every other binary of this signature.
        Same = "same",
        /// Otherwise: a developer changed what commands do and forgot to change the signature.
        Drifted = "drifted",
    }
}

words! {
    /// What is the matter with the platform under a node, as far as its evidence shows it.
    Platform {
        /// Nothing: BIOS, microcode and TDX module are the newest, and guests start as they should.
        Sound = "sound",
        /// The quote service of the host does not answer.
        Silent = "silent",
        /// Guests start with debugging on, so the host can read their memory.
        Debug = "debug",
        /// There is none, and the node shows nothing.
        Absent = "absent",
        /// There is none, and the node shows the newest quote of another one.
        Stolen = "stolen",
    }
}

words! {
    /// Which of its two sets of collateral Intel changes.
    Update {
        /// The one that is published months before it is in force.
        Early = "early",
        /// The one in force, and the early one with it.
        Standard = "standard",
    }
}

words! {
    /// What a lying node does differently. Everything else about it is honest.
    Deviation {
        /// It is honest again.
        Honest = "honest",
        /// An aggregator folds the envelope of one client only, and claims that client alone.
        SingleParticipant = "single-participant",
        /// An aggregator folds the envelope of one client only, and claims others besides to reach the floor.
        ForgeParticipants = "forge-participants",
        /// A server that does not lead proposes its partial of the round before instead of the present one.
        StalePartial = "stale-partial",
        /// From its next start on, a server registers the round key of the first other one that is honest.
        CopyServerKey = "copy-server-key",
        /// From its next start on, a client registers the round key of the first other one that is honest.
        CopyClientKey = "copy-client-key",
        /// A server that is given no vote, because it learns nothing, says that it leads: each voter gets entries that
        /// nobody else gets, states, and demands for votes.
        LeadUninvited = "lead-uninvited",
        /// A server that leads opens every second round with another header for each follower.
        ForkLog = "fork-log",
        /// A server that leads cuts off a follower that has given its partial, gives it a state in which the round has no
        /// aggregate yet, and has the round abandoned there.
        TakeBackAggregate = "take-back-aggregate",
        /// A server that leads cuts off a follower that has given its partial, and gives it a state in which the aggregate of
        /// the round has one participant fewer.
        TakeBackParticipant = "take-back-participant",
        /// A server that leads cuts off a follower that has signed a record, gives it a state in which the round has no
        /// partials yet, and finalises it there with another one.
        TakeBackRecord = "take-back-record",
        /// A server that does not lead signs another record besides each that it signs, and an aggregator passes that on to
        /// clients.
        SignTwoRecords = "sign-two-records",
        /// In every hello it claims a log with records that nobody has.
        ClaimLog = "claim-log",
        /// It refuses every peer, before or after its own hello, for any reason, and says goodbye.
        RefuseEverybody = "refuse-everybody",
        /// A server tells every aggregator that it finds of a round far ahead and of its record; a client listens for one
        /// to start from.
        Usurp = "usurp",
        /// It speaks before its hello, and afterwards tells of peers that do not exist and asks for everything, without end.
        Flood = "flood",
        /// A server answers the committee with what it has heard or would say, changed, cut, repeated or made up, so that
        /// it never gets a vote.
        Babble = "babble",
        /// It shows the evidence that another process with its identity has shown on another connection.
        ReplayEvidence = "replay-evidence",
        /// It shows each peer the evidence that this peer has shown.
        ReflectEvidence = "reflect-evidence",
        /// An aggregator loses every envelope of the first client that sends one.
        ExcludeClient = "exclude-client",
        /// An aggregator also shows clients headers whose roster is itself.
        InventCommittee = "invent-committee",
        /// A server keeps its word in consensus, and says nothing else to anybody.
        SayNothing = "say-nothing",
        /// It also signs its messages with one thing changed, and commands that nobody has asked for.
        SignAnything = "sign-anything",
        /// An aggregator stages rounds for each client, with the keys of the servers that deviate in the same way.
        StageRounds = "stage-rounds",
        /// A server stays honest, but its host gives its identity key to the Byzantine nodes.
        LeakIdentityKey = "leak-identity-key",
        /// An aggregator uses leaked identity keys to tell clients that broadcast rounds were disclaimed, or left them out.
        ForgeOutcomes = "forge-outcomes",
        /// An aggregator uses leaked identity keys to add a provisional record of a round far ahead.
        ForgeFutureRecords = "forge-future-records",
        /// An aggregator folds repeats without one of their participants, and a server accepts such aggregates.
        DropFromRepeats = "drop-from-repeats",
        /// An aggregator withholds the headers of some repeats from one client each.
        WithholdRepeats = "withhold-repeats",
        /// An aggregator withholds some records from one client each.
        WithholdRecords = "withhold-records",
        /// A leader proposes repeats that are not due, and an aggregator shows clients repeats without the honest servers.
        AlterRepeats = "alter-repeats",
        /// A client takes part in first rounds only.
        MissRepeats = "miss-repeats",
        /// A client sends random bytes as its vector.
        WriteNoise = "write-noise",
        /// A client writes more messages into each coded round than fit.
        Overfill = "overfill",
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
    /// Why somebody is refused.
    Reason {
        /// It does not know the committee secret of this group.
        GroupProof = "group-proof",
        /// Another living node has the same identity.
        DuplicateIdentity = "duplicate-identity",
        /// Its identity was retired.
        Retired = "retired",
        /// It encodes messages differently.
        WireVersion = "wire-version",
        /// Its committee machine has another signature.
        MachineSignature = "machine-signature",
        /// Its rounds have another shape.
        Parameters = "parameters",
        /// A server leaves the client out of the round.
        RefusedClient = "refused-client",
        /// A server of the header has not shown the client what it runs.
        UnfitServer = "unfit-server",
        /// Its header names another last record or state than the node that judges it.
        WrongPrevious = "wrong-previous",
        /// The roster is smaller than the client accepts, or lacks a pinned server.
        RosterTooSmall = "roster-too-small",
        /// The aggregate has fewer participants than the floor.
        TooFewParticipants = "too-few-participants",
        /// Without this server no majority would be left.
        NoMajority = "no-majority",
        /// The server that is said to be dead answers.
        StillAlive = "still-alive",
        /// The evidence of what it runs on is not accepted; the names below say why.
        Attestation = "attestation",
        /// It shows no evidence.
        EvidenceMissing = "evidence-missing",
        /// It shows evidence for another connection.
        EvidenceOfAnotherLink = "evidence-of-another-link",
        /// Its platform has not made a quote yet.
        QuotePending = "quote-pending",
        /// Its quote speaks for another process.
        ReportData = "report-data",
        /// Nobody has released its image.
        MeasurementUnknown = "measurement-unknown",
        /// Its host can read its memory.
        DebugTd = "debug-td",
        /// Collateral has expired.
        CollateralExpired = "collateral-expired",
        /// Intel has revoked the keys of its machine.
        CertificateRevoked = "certificate-revoked",
        /// Its machine is out of date.
        TcbStatus = "tcb-status",
    }
}

words! {
    /// What status and readiness name as the cause of a state: the node's own names, and some that stand for several.
    Cause {
        /// Fewer clients are registered than the participant floor.
        TooFewClients = "too-few-clients",
        /// No leader is known.
        NoLeader = "no-leader",
        /// A bundle has not reached the registries.
        BundlesMissing = "bundles-missing",
        /// The open round waits for a server.
        AwaitingServer = "awaiting-server",
        /// A server left unannounced, and its vote still counts.
        VoteStillCounts = "vote-still-counts",
        /// A server has a new disk, and the vote is still that of the old one.
        VoteOfOldDisk = "vote-of-old-disk",
        /// The participant floor is below two.
        NoAnonymity = "no-anonymity",
        /// A client found no committee of its instance within its time.
        ConnectTimeout = "connect-timeout",
        /// A server has no log.
        NotInCommittee = "not-in-committee",
        /// Too few voters are reachable for a leader.
        NoQuorum = "no-quorum",
        /// Enough voters answer, and none leads.
        Election = "election",
        /// Two servers do not reach each other, and others reach both.
        LinkCut = "link-cut",
        /// A server gets the log and has no vote.
        CatchingUp = "catching-up",
        /// A server has announced that it leaves for good.
        Leaving = "leaving",
        /// A server was retired.
        Retired = "retired",
        /// A server's own bundle is not in the registry.
        NotRegistered = "not-registered",
        /// The first round waits for votes.
        FirstVoters = "first-voters",
        /// The log has no aggregator.
        NoAggregator = "no-aggregator",
        /// The log's aggregator is not linked with this server.
        AggregatorAway = "aggregator-away",
        /// More clients have not shown a server what they run than it may leave out.
        UnfitClients = "unfit-clients",
        /// Fewer servers take part than `ZIPNET_MIN_SERVERS` asks for.
        TooFewServers = "too-few-servers",
        /// A round waits for signatures under its header.
        Unsigned = "unsigned",
        /// A round waits for clients that are away or take no part.
        TooFewEnvelopes = "too-few-envelopes",
        /// A round waits for its aggregator.
        NoAggregate = "no-aggregate",
        /// A round waits for partials.
        MissingPartial = "missing-partial",
        /// Nothing that the node knows of stands in the way, and no round ends.
        NoRounds = "no-rounds",
        /// An aggregator is linked with no server.
        NoServer = "no-server",
        /// An aggregator believes none of the servers that it is linked with.
        StrangersOnly = "strangers-only",
        /// Too few servers approve an aggregator.
        NotApproved = "not-approved",
        /// An aggregate was sent, and servers have not put it into the log.
        AggregateNotApplied = "aggregate-not-applied",
        /// The servers open no round that an aggregator could fold.
        NoHeader = "no-header",
        /// A client has not heard of an aggregator.
        NoAggregatorKnown = "no-aggregator-known",
        /// A client is not linked with the aggregator.
        AggregatorUnreachable = "aggregator-unreachable",
        /// Servers refuse a client.
        Barred = "barred",
        /// A client is excluded, possibly by an allow-list.
        MaybeUnlisted = "maybe-unlisted",
        /// A server's allow-list excludes too many registered clients.
        UnlistedClients = "unlisted-clients",
        /// A client is not registered.
        NotEnrolled = "not-enrolled",
        /// A client takes no part in the rounds that it is shown.
        Declines = "declines",
        /// A client does its part, or a reader listens, and no broadcast comes.
        NoBroadcast = "no-broadcast",
        /// A reader has nobody to ask.
        NobodyLinked = "nobody-linked",
        /// Those that rounds need do not accept each other's evidence of what they run on.
        EvidenceRefused = "evidence-refused",
        /// Too many voters have lost their disks.
        MajorityLost = "majority-lost",
        /// The log has another aggregator than a server's operator has named.
        AggregatorNotNamed = "aggregator-not-named",
        /// A client's participant floor is above that of the rounds.
        CoverOnly = "cover-only",
        /// A client requires countersignatures, and does not get them.
        NotCountersigned = "not-countersigned",
        /// A relay has no aggregator to work for.
        RelayUnused = "relay-unused",
        /// A client can use none of its relays, and is not linked with the aggregator.
        NoUsableRelay = "no-usable-relay",
        /// An aggregator rejects headers, because too few of its trusted servers support them.
        UntrustedRoster = "untrusted-roster",
        /// A server's state differs from the leader's.
        Diverged = "diverged",
    }
}

impl Deviation {
    /// The properties that are not promised against somebody who deviates in this way: Raft trusts whoever leads.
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
            | Self::DropFromRepeats
            | Self::WithholdRepeats
            | Self::WithholdRecords
            | Self::AlterRepeats
            | Self::MissRepeats
            | Self::WriteNoise
            | Self::Overfill
            | Self::SayNothing => &[],
        }
    }
}

impl Cause {
    /// The names by which nodes know it; one of them is enough. Most causes have the same name here and there.
    #[must_use]
    pub fn names(self) -> Vec<&'static str> {
        match self {
            // Where somebody leads, too few voters are reachable for anything else.
            Self::NoLeader => vec!["no-quorum", "election"],
            // Its own bundle, or that of others.
            Self::BundlesMissing => vec!["bundles-missing", "not-registered"],
            Self::AwaitingServer => vec!["unsigned", "missing-partial"],
            _ => vec![self.name()],
        }
    }
}

words! {
    /// What became of a payload.
    Outcome {
        /// It stands in a confirmed record.
        Landed = "landed",
        /// Its round was abandoned: the adversary may have read it, and it may never be published.
        Unknown = "unknown",
        /// It cannot have been read, and is not sent again: its deadline passed in the queue, or its attempts are used up.
        Dropped = "dropped",
    }
}

words! {
    /// From when on something is counted.
    Since {
        /// From the beginning of this step.
        Step = "step",
        /// From the latest start of the node.
        Start = "start",
        /// From the beginning of the run.
        Run = "run",
    }
}

words! {
    /// What nodes must agree on.
    Subject {
        /// The output of each finalized round.
        RoundOutput = "round-output",
    }
}

words! {
    /// The properties that are checked at every event of every run.
    Property {
        /// One output per (log, round), on every node, for ever.
        Agreement = "agreement",
        /// A finalized round has every rostered signature and partial.
        CompleteRoster = "complete-roster",
        /// Among honest nodes a broadcast holds what participants submitted, and loses nothing that did not collide.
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
        /// One honest server hides who of a round's honest participants wrote what.
        Anonymity = "anonymity",
        /// What a client tells of a message is so, and it tells it once, and soon.
        Receipts = "receipts",
        /// A server that disclaims a round gives no partial in it.
        Disclaimers = "disclaimers",
        /// No round key is drawn by two processes.
        FreshKeys = "fresh-keys",
        /// The slot of a message tells nothing about its sender.
        Slots = "slots",
        /// A server has one vote, and keeps it until it leaves for good.
        Votes = "votes",
        /// Honest nodes refuse nothing from each other without a reason.
        Manners = "manners",
        /// Whoever asks for evidence is linked, and takes part, with admitted images only.
        AdmittedImages = "admitted-images",
        /// A node names another one as what rounds wait for only if something was the matter with that one.
        Blame = "blame",
        /// Whoever has taken part in rounds, and is well, does so again.
        Participation = "participation",
        /// While nothing happens to anybody, rounds are finished and the leader stays.
        Calm = "calm",
        /// A client seals only for a roster that has signed, and that it has a reason to trust.
        Consent = "consent",
        /// The gauges of a server show what it holds.
        Gauges = "gauges",
        /// Each node does what a model of its role requires, and nothing that the model forbids.
        Model = "model",
        /// A round gets its time, and does not wait for what is there.
        Pace = "pace",
        /// A server links with each voter, and a link delivers what is sent.
        Links = "links",
        /// A reader delivers every record once and in order, or reports what is missing.
        Reading = "reading",
    }
}

words! {
    /// A rule of the core or the node that a defective build could lack.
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
        /// Two live nodes with one identity: the newcomer is refused.
        UniqueIdentity = "unique-identity",
        /// A retired identity stays barred.
        RetiredBarred = "retired-barred",
        /// A client refuses rosters below its floor or without its pinned servers.
        ClientFloor = "client-floor",
        /// Two nodes that disagree on the machine's state find out at the next header.
        StateDigest = "state-digest",
        /// A log without records yields to one with records.
        LogYields = "log-yields",
        /// One server keeps out no more clients than a share of the registry.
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
        /// A server signs the records that it has seen made by the entries of its log, and one per round.
        RecordsApplied = "records-applied",
        /// An aggregator takes the word of servers that it believes, and of no others.
        ServersBelieved = "servers-believed",
        /// Only peers that the operator named end a server by refusing it, or make it give up its log.
        NamedJudges = "named-judges",
        /// Only servers speak of a log when they say hello.
        ServersHaveLogs = "servers-have-logs",
        /// An aggregator serves a log once a majority of its voters have approved it.
        MajorityApproves = "majority-approves",
        /// Servers whose log was set aside found another one together, by a majority of those who had a vote.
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
        /// A client that has nothing to say sends what looks like a message.
        CoverSent = "cover-sent",
        /// A client draws the slot of each message.
        SlotDrawn = "slot-drawn",
        /// A round key is drawn, and follows from nothing.
        KeyDrawn = "key-drawn",
        /// Whoever has to show what it runs on and does not is refused.
        EvidenceShown = "evidence-shown",
        /// Evidence counts for the connection that its boot key has signed, and for no other.
        LinkSigned = "link-signed",
        /// A quote speaks for one peer and one boot key, not for whoever shows it.
        QuoteBound = "quote-bound",
        /// A verdict on evidence ends with its time, and with the manifest and collateral that it was given by.
        VerdictsEnd = "verdicts-end",
        /// A server takes part only with clients that have shown what they run, where its operator asks for that.
        ClientsJudged = "clients-judged",
        /// A client that asks servers what they run seals only for rosters of those that have shown it.
        ServersJudged = "servers-judged",
        /// Neither a release manifest nor collateral is followed by an older one.
        EditionRises = "edition-rises",
        /// A round that lacks clients is said to lack clients, and not to wait for the aggregator.
        TurnoutTold = "turnout-told",
        /// A server that was too late for a round is asked again after some finished rounds.
        LateForgiven = "late-forgiven",
        /// A server whose round key has ended registers another one.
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
    }
}

words! {
    /// The metrics that nodes export.
    Metric {
        /// 1 on the leader, 0 elsewhere.
        LeaderIsLocal = "mosaik_groups_leader_is_local",
        /// 1 for each peer with a live link.
        Bonds = "mosaik_groups_bonds",
        /// The last index known to be committed.
        CommittedIndex = "mosaik_groups_committed_index",
        /// Rounds finalized by this process.
        RoundsFinalized = "zipnet_rounds_finalized_total",
        /// Rounds opened.
        RoundsOpened = "zipnet_rounds_opened_total",
        /// Rounds abandoned.
        RoundsAbandoned = "zipnet_rounds_abandoned_total",
        /// Partials given.
        PartialsSubmitted = "zipnet_partials_submitted_total",
        /// Registered clients.
        ClientRegistrySize = "zipnet_client_registry_size",
        /// Refusals of clients that were applied.
        ClientsRefused = "zipnet_clients_refused_total",
        /// Registered servers.
        ServerRegistrySize = "zipnet_server_registry_size",
        /// Participants of the last finalized round.
        RoundParticipants = "zipnet_round_participants",
        /// The participant floor in force.
        MinParticipants = "zipnet_min_participants",
        /// Servers in the roster.
        RosterServers = "zipnet_roster_servers",
        /// Servers in the roster that can be reached.
        RosterServersLive = "zipnet_roster_servers_live",
        /// From opening to finalising.
        RoundDuration = "zipnet_round_duration_seconds",
        /// How long no round has been finalized.
        RoundStalled = "zipnet_round_stalled_seconds",
        /// By cause: 1 while rounds stall because of it.
        RoundStallCause = "zipnet_round_stall_cause",
        /// By reason: clients that take no part in a round that too few take part in.
        RoundEnvelopesMissing = "zipnet_round_envelopes_missing",
        /// Nodes whose evidence will be refused if nobody does anything.
        EvidenceEnding = "zipnet_evidence_ending",
        /// Messages and commands refused.
        Rejected = "zipnet_rejected_total",
        /// Rounds that the aggregator has folded.
        AggregatesForwarded = "zipnet_aggregates_forwarded_total",
        /// Envelopes in those rounds.
        EnvelopesFolded = "zipnet_envelopes_folded_total",
        /// By relay: envelopes that the aggregator has received in sums.
        RelayedEnvelopes = "zipnet_relayed_envelopes_total",
        /// Clients that the aggregator has left out of rounds, once per round.
        ClientsLeftOut = "zipnet_clients_left_out_total",
        /// Envelopes that a client has made.
        EnvelopesSealed = "zipnet_envelopes_sealed_total",
        /// No metric of a node: how many honest participants each finalized round hides. For thresholds of simulations.
        Anonymity = "anonymity",
        /// How many messages count for `delivery_ppm`. Only for thresholds of simulations.
        DeliveryMessages = "delivery_messages",
        /// How many of a million messages land. Only for thresholds of simulations.
        DeliveryPpm = "delivery_ppm",
    }
}

impl Metric {
    /// Whether it needs the fate of every message.
    #[must_use]
    pub const fn is_of_delivery(self) -> bool {
        matches!(self, Self::DeliveryMessages | Self::DeliveryPpm)
    }

    /// Whether it is a length of time.
    #[must_use]
    pub fn is_time(self) -> bool {
        self.name().ends_with("_seconds")
    }
}

words! {
    /// A statistic over the values of all runs.
    Stat {
        /// The least.
        Min = "min",
        /// The median.
        P50 = "p50",
        /// Nine of ten are not above it.
        P90 = "p90",
        /// 99 of 100 are not above it.
        P99 = "p99",
        /// The greatest.
        Max = "max",
    }
}
