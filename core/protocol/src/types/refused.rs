//! The reasons for which a node rejects a command, message or header. They are sent on the wire, so their order is part
//! of the format.

use core::fmt;

use serde::{Deserialize, Serialize};

/// Defines [`Refused`] from a table of variants and names.
macro_rules! refused {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)*) => {
        /// Why a command, message or header was refused. The names are stable: metrics and scenarios use them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum Refused {
            $($(#[$doc])* #[serde(rename = $text)] $name,)*
        }

        impl Refused {
            /// All reasons, in declaration order.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The stable name that metrics and scenarios use.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

refused! {
    /// It names another log, or no log was started.
    WrongLog = "wrong-log",
    /// The log was already started.
    LogStarted = "log-started",
    /// It names another committee.
    WrongGroup = "wrong-group",
    /// It names another instance.
    WrongInstance = "wrong-instance",
    /// The round parameters differ from this node's.
    ParamsMismatch = "params-mismatch",
    /// It names another round than the expected one. A delayed message from an honest node can cause this.
    WrongRound = "wrong-round",
    /// It names another header than the current one. A delayed message from an honest node can cause this.
    WrongHeader = "wrong-header",
    /// It does not match the aggregate that the log has applied.
    WrongAggregate = "wrong-aggregate",
    /// The client registry is at another version, or has different content at that version.
    WrongRegistry = "wrong-registry",
    /// It builds on a different history than this node has.
    WrongPrevious = "wrong-previous",
    /// A vector or bitmap has the wrong length.
    WrongLength = "wrong-length",
    /// The sender's or the bundle's role does not permit it.
    WrongRole = "wrong-role",
    /// It cannot be decoded, or its fields are inconsistent.
    Malformed = "malformed",
    /// A signature is invalid.
    BadSignature = "bad-signature",
    /// The X25519 key has small order, which would make its pads public.
    WeakKey = "weak-key",
    /// The epoch is not above the last one.
    StaleEpoch = "stale-epoch",
    /// The counter is not above the last one.
    StaleCounter = "stale-counter",
    /// It repeats something that was already accepted.
    Duplicate = "duplicate",
    /// It conflicts with the same peer's earlier contribution. Only a faulty peer causes this.
    Equivocation = "equivocation",
    /// The sender is not in the registry.
    NotRegistered = "not-registered",
    /// The server is not a voter of the group.
    NotVoter = "not-voter",
    /// The server is not in the roster of the round.
    NotInRoster = "not-in-roster",
    /// The roster is not sorted by peer, lists one twice, or is empty.
    UnsortedRoster = "unsorted-roster",
    /// The roster lists a server that is not registered, has left, or has other keys.
    WrongRoster = "wrong-roster",
    /// The roster has fewer servers than a floor requires.
    RosterTooSmall = "roster-too-small",
    /// The header's minimum number of participants is below a floor.
    BelowFloor = "below-floor",
    /// Fewer clients are registered, or took part, than the round needs.
    TooFewParticipants = "too-few-participants",
    /// Not every rostered server has signed the header.
    NotLive = "not-live",
    /// No round is open.
    NoRound = "no-round",
    /// The round already has an aggregate.
    AggregateIn = "aggregate-in",
    /// The participants include a refused client.
    RefusedClient = "refused-client",
    /// The sender is not the aggregator of the log.
    NotAggregator = "not-aggregator",
    /// Another aggregator is configured.
    AggregatorNotConfigured = "aggregator-not-configured",
    /// This node does not hold the record.
    UnknownRecord = "unknown-record",
    /// The server was retired; its identity is barred.
    Retired = "retired",
    /// The client is barred for some rounds after a refusal.
    Barred = "barred",
    /// A list or a quota exceeds its limit.
    TooMany = "too-many",
    /// The round key in the header is not the one that this node holds.
    ForeignKey = "foreign-key",
    /// This node has already signed, sealed or unblinded under a conflicting header.
    AlreadyPromised = "already-promised",
    /// This node is not in the header's client set with its current keys.
    NotInRegistry = "not-in-registry",
    /// A pinned server is not in the roster.
    PinMissing = "pin-missing",
    /// The node is stopping.
    Stopping = "stopping",
    /// A server of the roster does not meet this client's attestation requirements.
    UnfitServer = "unfit-server",
    /// The header has come too late, or covers a time that this client has given to an earlier round.
    WrongTime = "wrong-time",
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl core::error::Error for Refused {}
