//! The ways in which a Byzantine node departs from the protocol.

use super::{Property, Word, words};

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
        /// A leader's header also covers the time of the failed rounds before it.
        ///
        /// Only a client that was not shown those rounds still has messages for that time.
        CoverFailedRounds = "cover-failed-rounds",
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
        /// An aggregator or relay drops one client's envelopes, and strips a signature from its records and aborts.
        ///
        /// That is the first client to send an envelope. No confirmed record tells it that it is left out.
        StripSignatures = "strip-signatures",
        /// The node offers every peer descriptions that no operator has applied, with any revision and at any rate.
        ForgeOffers = "forge-offers",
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
            | Self::CoverFailedRounds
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
            | Self::StripSignatures
            | Self::ForgeOffers
            | Self::SayNothing => &[],
        }
    }
}
