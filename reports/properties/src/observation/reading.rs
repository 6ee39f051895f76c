//! What the applications of readers, members and archives observe.

use core::ops::Range;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;

/// For each record in an archive's files, whether it has all signatures, and its digest.
pub type Held = BTreeMap<(LogId, Round), (bool, Digest)>;

/// An event in a reader's application.
#[derive(Debug)]
pub enum Read<'a> {
    /// The process starts.
    Begins {
        /// The positions that it has loaded, with the current log last.
        positions: &'a [(LogId, Round, Digest)],
        /// The servers that its own settings pin.
        pins: &'a BTreeSet<PeerId>,
        /// How long it retries archives.
        wait: Duration,
    },
    /// The application receives a record.
    Record {
        /// The delivered record.
        record: &'a Record,
        /// Whether the reader calls it confirmed.
        confirmed: bool,
        /// The servers whose signatures are valid.
        signers: &'a [PeerId],
    },
    /// The reader reports a gap.
    Gap {
        /// The log that has the gap.
        log: LogId,
        /// The first round, and the one after the last.
        rounds: (Round, Round),
        /// Fully signed records of these rounds, in archives whose web servers are at worst slow or down.
        archived: &'a [Record],
    },
    /// A member gets a confirmed record of an earlier gap.
    Recovered {
        /// The record.
        record: &'a Record,
        /// The servers whose signatures on it are valid.
        signers: &'a [PeerId],
    },
    /// A member that has read nothing yet begins at this round.
    StartsAt(LogId, Round),
    /// A member's list, when it starts, every few seconds and when the run ends.
    Lists(&'a MemberList),
    /// The reader reports that this log comes next.
    Enters(LogId),
    /// It has durably stored a confirmed record or its position.
    Saved(LogId, Round),
    /// The fully signed records that archives serve of the rounds which the next event concerns, each with the time since
    /// when it is served.
    Served(&'a [(Record, Time)]),
    /// The application was so slow that the reader's queue has overflowed.
    Overflows,
    /// Its files were damaged or edited while it was down. Its position may now have this digest.
    Edited(Option<Digest>),
    /// An archive's files show a mistake. The text follows its name.
    Mishandles(&'a str),
    /// The process that has just started is an archive.
    Archives,
    /// An archive has durably queued a live record, until it has the earlier ones.
    Queued(LogId, Round),
    /// It sends a request to this archive.
    Asks(&'a str),
    /// A request has failed for now.
    Unavailable {
        /// The archive's name.
        archive: &'a str,
        /// How long its web server tells the reader to wait.
        retry_after: Option<Duration>,
    },
    /// Its catch-up begins to sleep.
    Pauses,
    /// It gives the application this warning.
    Warns(&'a str),
    /// An archive's files, with those that have expired, when it starts and when the run ends.
    Holds(&'a Held),
    /// It has no effect; see [`Self::KeepsRounds`].
    Expires,
    /// The history of the aggregator that has just started keeps only this many rounds.
    KeepsRounds(u64),
    /// The run is over, and an aggregator's history has these records.
    HistoryHolds(&'a Held),
    /// The run is over for a member.
    MemberEnds,
}

/// What a member's page shows.
#[derive(Debug, Default)]
pub struct MemberList {
    /// The listed messages of each round, in their order.
    pub messages: BTreeMap<(LogId, Round), Vec<Vec<u8>>>,
    /// The rounds that it calls missing or unconfirmed.
    pub marks: Vec<(LogId, Range<Round>)>,
    /// The round of each log up to which it will not read again, with the current log last.
    pub positions: Vec<(LogId, Round)>,
    /// Its entries from before this time have expired. `None` if the run is not that old yet.
    pub kept_since: Option<Time>,
    /// Whether a new process has just read it from its file.
    pub is_restored: bool,
}
