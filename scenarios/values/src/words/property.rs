//! The names of the properties that runs are checked against.

use super::{Word, words};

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
