//! The state changes that applied commands report. The server reacts to them, and passes them on for events and
//! metrics.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::bitmap::Bitmap;
use crate::types::id::{Digest, Epoch, LogId, PeerId, RegistryVersion, Round};
use crate::wire::message::{Header, Record};

/// A change of the replicated state, caused by one command.
#[derive(Clone, Debug)]
pub enum Transition {
    /// The log was started.
    LogStarted {
        /// The log's identifier.
        log: LogId,
    },
    /// A round was opened.
    RoundOpened {
        /// The log index of the command.
        index: u64,
        /// The header that opened the round.
        header: Arc<Header>,
        /// The header's digest.
        digest: Digest,
    },
    /// The whole roster has signed the header.
    HeaderLive {
        /// The round's number.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// The clients that at least one signature refuses.
        refused: Bitmap,
    },
    /// The round's aggregate was accepted.
    AggregateApplied {
        /// The log index of the command.
        index: u64,
        /// The round's number.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// The aggregate's digest.
        aggregate: Digest,
        /// The clients whose envelopes the aggregate contains.
        participants: Bitmap,
    },
    /// A server's partial was accepted.
    PartialApplied {
        /// The log index of the command.
        index: u64,
        /// The round's number.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// The digest of the aggregate that the partial names.
        aggregate: Digest,
        /// The server that made the partial.
        server: PeerId,
    },
    /// The last partial was applied, and the round has a record.
    RoundFinalized {
        /// The log index of that partial.
        index: u64,
        /// The round's record.
        record: Arc<Record>,
        /// The record's digest.
        digest: Digest,
        /// The servers that signed the header.
        signed: Vec<PeerId>,
        /// The servers whose partials were applied.
        partials: Vec<PeerId>,
        /// Whether the local server is in the roster and took part live, as opposed to replaying the log. The
        /// operators' health line covers such rounds. The state machine reports `false`, and the server fills it in.
        rostered: bool,
    },
    /// The open round was abandoned without a record.
    RoundAbandoned {
        /// The log index of the command that caused this.
        index: u64,
        /// The round's number.
        round: Round,
        /// The header's digest.
        header: Digest,
        /// What the round was waiting for.
        reason: Abandonment,
        /// The servers that it was waiting for. Empty if it lacked the aggregate.
        missing: Vec<PeerId>,
    },
    /// The whole roster has signed the record.
    RecordConfirmed {
        /// The round's number.
        round: Round,
        /// The record's digest.
        record: Digest,
    },
    /// A server registered, for the first time or with a later bundle.
    ServerRegistered {
        /// The server's identity.
        server: PeerId,
        /// The epoch of its bundle.
        epoch: Epoch,
    },
    /// A server departed. Unless it also retires, it may register again.
    ServerDeparted {
        /// The server's identity.
        server: PeerId,
    },
    /// A server announced its retirement. It serves until it departs.
    ServerLeaving {
        /// The server's identity.
        server: PeerId,
    },
    /// A voter testified that a server has failed permanently.
    ServerTestified {
        /// The server that is said to have failed.
        server: PeerId,
        /// The voter that testified.
        witness: PeerId,
    },
    /// A server was retired, and can never register again.
    ServerRetired {
        /// The server's identity.
        server: PeerId,
        /// Whether testimonies retired it without a retirement notice of its own.
        forced: bool,
    },
    /// A majority approved an aggregator, or a later bundle of the current one.
    AggregatorRegistered {
        /// The aggregator's identity.
        aggregator: PeerId,
    },
    /// The client registry changed.
    ClientsChanged {
        /// The registry's version after the change.
        version: RegistryVersion,
        /// The number of registered clients after the change.
        count: u32,
    },
    /// A server refused a client, which removed the client from the registry.
    ClientRefused {
        /// The refusing server.
        server: PeerId,
        /// The refused client.
        client: PeerId,
    },
    /// A server explicitly withdrew its refusal of a client.
    RefusalWithdrawn {
        /// The server that had refused the client.
        server: PeerId,
        /// The client that it had refused.
        client: PeerId,
    },
}

/// Why a round was abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Abandonment {
    /// A server of the roster did not sign the header in time.
    Unsigned,
    /// No valid aggregate arrived in time.
    NoAggregate,
    /// No aggregate arrived, and the aggregator reported too few envelopes. The server derives this from `NoAggregate`.
    TooFewEnvelopes,
    /// A server of the roster gave no partial in time, left, or changed its key.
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
