//! What an applied command has changed.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::bitmap::Bitmap;
use crate::types::id::{Digest, Epoch, LogId, PeerId, RegistryVersion, Round};
use crate::wire::message::{Header, Record};

/// A change of the replicated state, as every server sees it.
#[derive(Clone, Debug)]
pub enum Transition {
    /// A log was named.
    LogStarted {
        /// The log.
        log: LogId,
    },
    /// A round was opened.
    RoundOpened {
        /// Position in the log.
        index: u64,
        /// The header.
        header: Arc<Header>,
        /// Of the header.
        digest: Digest,
    },
    /// Every rostered server has signed.
    HeaderLive {
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// Clients that some server refuses.
        refused: Bitmap,
    },
    /// The aggregate of a round.
    AggregateApplied {
        /// Position in the log.
        index: u64,
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// Of the aggregate.
        aggregate: Digest,
        /// Whose envelopes are in.
        participants: Bitmap,
    },
    /// A partial.
    PartialApplied {
        /// Position in the log.
        index: u64,
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// The aggregate that the partial names.
        aggregate: Digest,
        /// Whose.
        server: PeerId,
    },
    /// A round is finished.
    RoundFinalized {
        /// Position in the log.
        index: u64,
        /// The record.
        record: Arc<Record>,
        /// Of the record.
        digest: Digest,
        /// Servers whose header signature the round had.
        signed: Vec<PeerId>,
        /// Servers whose partial the round had.
        partials: Vec<PeerId>,
        /// Whether this server is in the roster and this process has given its part: the health line of operators is about
        /// such rounds.
        rostered: bool,
    },
    /// A round is given up.
    RoundAbandoned {
        /// Position in the log.
        index: u64,
        /// The round.
        round: Round,
        /// Of the header.
        header: Digest,
        /// What was missing.
        reason: Abandonment,
        /// From whom.
        missing: Vec<PeerId>,
    },
    /// Every rostered server has signed the record.
    RecordConfirmed {
        /// The round.
        round: Round,
        /// Of the record.
        record: Digest,
    },
    /// A server takes part, or renewed its keys.
    ServerRegistered {
        /// Who.
        server: PeerId,
        /// Of its bundle.
        epoch: Epoch,
    },
    /// A server left for now.
    ServerDeparted {
        /// Who.
        server: PeerId,
    },
    /// A server has announced that it leaves for good.
    ServerLeaving {
        /// Who.
        server: PeerId,
    },
    /// A voter has testified that a server is dead for good.
    ServerTestified {
        /// Who is said to be dead.
        server: PeerId,
        /// Who says so.
        witness: PeerId,
    },
    /// A server is barred for good.
    ServerRetired {
        /// Who.
        server: PeerId,
        /// By the testimony of others instead of its own word.
        forced: bool,
    },
    /// The log has an aggregator.
    AggregatorRegistered {
        /// Who.
        aggregator: PeerId,
    },
    /// The client registry changed.
    ClientsChanged {
        /// Of the registry.
        version: RegistryVersion,
        /// Clients in it.
        count: u32,
    },
    /// A server refuses a client, which is out of the registry.
    ClientRefused {
        /// Who refuses.
        server: PeerId,
        /// Whom.
        client: PeerId,
    },
    /// A server no longer refuses a client, by its own word.
    RefusalWithdrawn {
        /// Who refused.
        server: PeerId,
        /// Whom.
        client: PeerId,
    },
}

/// Why a round was abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Abandonment {
    /// Some rostered server did not sign the header in time.
    Unsigned,
    /// No valid aggregate came in time.
    NoAggregate,
    /// The same, and the aggregator has said that too few envelopes had come.
    TooFewEnvelopes,
    /// Some rostered server gave no partial in time, left or took a new key.
    MissingPartial,
}

impl Abandonment {
    /// All of them, in declaration order.
    pub const ALL: [Self; 4] =
        [Self::Unsigned, Self::NoAggregate, Self::TooFewEnvelopes, Self::MissingPartial];

    /// The stable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unsigned => "unsigned",
            Self::NoAggregate => "no-aggregate",
            Self::TooFewEnvelopes => "too-few-envelopes",
            Self::MissingPartial => "missing-partial",
        }
    }
}
