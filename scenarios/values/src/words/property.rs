//! The names and descriptions of the properties that runs are checked against.
//!
//! The manual shows each doc comment in full. Reports show its first line, which must be a whole sentence.

use super::{Word, words};

words! {
    /// The properties that are checked at every event of a run.
    Property {
        /// Honest nodes have the same record for each round of a log.
        ///
        /// The exception is a provisional record that was forged with the keys of a majority of its roster.
        ///
        /// ```toml
        /// always.agreement = { on = "round-output" }
        /// ```
        Agreement = "agreement",
        /// Every server of a finalized round has signed its header and given its partial.
        ///
        /// If no server is Byzantine, and none of the roster has a fault, stops or misses log entries, all of them also
        /// sign the record within eight further rounds.
        CompleteRoster = "complete-roster",
        /// A broadcast has exactly the messages that were sent, apart from collisions and overload.
        ///
        /// This is checked only until a node becomes Byzantine.
        Validity = "validity",
        /// No honest node uses a pad twice.
        KeystreamOnce = "keystream-once",
        /// Honest servers enforce their participant floors, and honest clients their server floors.
        ParticipantFloor = "participant-floor",
        /// Acknowledged log entries and votes survive a restart with the same disk.
        ///
        /// A server that has lost its disk returns with a new store id.
        Durability = "durability",
        /// Within a log, round numbers never repeat or go back.
        RoundNumbers = "round-numbers",
        /// Each record contains the digest of the previous record of its log.
        Chain = "chain",
        /// Each Raft term has at most one leader, and all servers apply the same commands.
        ///
        /// A server votes for at most one candidate in a term, unless it has lost its disk and so has a new store id.
        /// A server that catches up by a snapshot has the same members as if it had applied the entries.
        OneLeader = "one-leader",
        /// One honest server hides each message among the honest participants of its round.
        Anonymity = "anonymity",
        /// An honest client reports one true outcome for a message at most, and seals no expired message.
        ///
        /// An expired or withdrawn message stays in the repeats of its coded series.
        ///
        /// An outcome may be false once a server has been Byzantine. If the message's round has a record, the outcome is
        /// due when the client sends a later message 40 or more rounds after that round.
        Receipts = "receipts",
        /// An honest server never both gives a partial and signs that it gives none.
        Disclaimers = "disclaimers",
        /// Round keys are unique and expire, and no pad can be computed without one.
        ///
        /// A node whose clock has not drifted uses no key more than 5 s beyond the key's maximum age, which is its
        /// lifetime plus a grace period.
        FreshKeys = "fresh-keys",
        /// The slot of a message reveals nothing about its sender.
        ///
        /// In the coded layout, the same holds for the message's lot, the random number that a client draws for it.
        Slots = "slots",
        /// A server gets one vote once it is admitted, and keeps it until it leaves or is declared dead.
        ///
        /// It must also have nearly caught up with the log to get the vote. This is checked only until a server becomes
        /// Byzantine.
        Votes = "votes",
        /// Honest nodes connect only within their instance, and reject each other only with cause.
        ///
        /// The accepted causes are delays, restarts and an operator's mistakes. Two honest servers connect only if they
        /// belong to the same committee.
        Manners = "manners",
        /// A node that requires attestation soon drops a peer whose image is not admitted.
        ///
        /// It does not stay connected to that peer for more than 5 s, and does not share pads with it in three
        /// consecutive rounds.
        AdmittedImages = "admitted-images",
        /// A stall report blames another node only with a reason, such as a recent fault.
        ///
        /// The reasons are not checked if the reporting node has a fault itself, or once a node has been Byzantine.
        Blame = "blame",
        /// A connected client misses no round without a reason, and nodes rejoin after faults.
        ///
        /// A client whose only fault is throttled UDP is in one of ten rounds. These rules are checked only until a node
        /// becomes Byzantine.
        Participation = "participation",
        /// After 45 s without a fault or change, the leader stays and no round with enough clients is abandoned.
        ///
        /// A message is then lost only if it collides or its own deadline passes. Runs with Byzantine nodes are
        /// among the exceptions.
        Calm = "calm",
        /// An honest client sends an envelope only if the whole roster has signed and includes its pins.
        ///
        /// A client with neither a server floor nor a descriptor also accepts no roster that is smaller than its
        /// previous one, not counting servers that have announced their retirement.
        Consent = "consent",
        /// A node's metrics agree with its state and its log lines.
        ///
        /// A gauge may lag by less than eight seconds.
        Gauges = "gauges",
        /// Each honest node follows the reference model of its role.
        ///
        /// A reference model is a second implementation of the role's protocol rules, which sees the node's inputs and
        /// outputs.
        Model = "model",
        /// The leader neither opens nor abandons a round early without a reason.
        ///
        /// No round is abandoned for lack of a header signature or partial that a server made at least nine fault-free
        /// seconds earlier. This is checked only until a server becomes Byzantine.
        Pace = "pace",
        /// Nodes get the connections that they need, and send what their state machines emit, in that order.
        ///
        /// Nodes that refuse or cannot reach each other need no connection. The simulated network asserts its own
        /// order.
        Links = "links",
        /// A reader delivers each confirmed record once and in order, or reports a gap.
        Reading = "reading",
        /// An honest node neither adopts nor passes on a forged signature or proof that it has to verify.
        ///
        /// A few kinds are verified only by a later recipient, such as the signature on an aggregate.
        Authenticity = "authenticity",
        /// A node's status is true, and it logs a stall when rounds are overdue.
        ///
        /// Only servers, clients and readers are checked for a missing stall report.
        Status = "status",
        /// No honest node of a private instance sends rounds or history to an unlisted id.
        ///
        /// A member or reader must be on the sender's own list. A server, aggregator or relay must have been named by an
        /// operator, at any time.
        Access = "access",
        /// No node loops without waiting.
        ///
        /// This cannot be waived, because such a run would never end.
        NoBusyLoop = "no-busy-loop",
        /// No record combines contributions from servers with different group ids or logs.
        ///
        /// This is checked only if an expectation names it.
        NoMixedGroups = "no-mixed-groups",
        /// No aggregate with fewer participants than `below` gets all its partials.
        ///
        /// That would reveal its messages, even if the round is never finalized.
        ///
        /// This is checked only if an expectation names it.
        ///
        /// ```toml
        /// always.never-unblinded = { below = 3 }
        /// ```
        NeverUnblinded = "never-unblinded",
    }
}

impl Property {
    /// The one sentence that states it.
    #[must_use]
    pub fn sentence(self) -> &'static str {
        self.description().lines().next().unwrap_or_default()
    }

    /// Its doc comment, in Markdown: the sentence, any exceptions, and any example.
    #[must_use]
    pub fn description(self) -> &'static str {
        let row = Self::ALL.iter().find(|(property, ..)| *property == self);
        let (_, _, description) = row.expect("every word is in its list");
        description.trim()
    }

    /// Whether it is checked only if an expectation names it.
    #[must_use]
    pub const fn is_optional(self) -> bool {
        matches!(self, Self::NoMixedGroups | Self::NeverUnblinded)
    }
}
