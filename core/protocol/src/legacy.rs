//! Reads the snapshots and log entries of state format 1 (release d345382), for migration.
//!
//! Nothing here takes part in consensus. It extracts what outlives the old log: retired servers, the aggregator, and
//! the records.
//!
//! - `format`: the old encodings and digests
//! - `members`: replays the commands about servers and the aggregator
//! - `rounds`: rebuilds records from the commands of rounds

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use self::format::{Command, State, decode};
pub use self::format::{Participants, Record};
use self::members::Members;
use self::rounds::Rounds;
use crate::types::id::{Digest, LogId, PeerId};
use crate::wire;

mod format;
mod members;
mod rounds;

/// The format of a log entry. Many commands are encoded the same way in both formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryFormat {
    /// Only valid in format 1.
    Legacy,
    /// Only valid in the current format.
    Current,
    /// Valid in both or in neither.
    Ambiguous,
}

impl EntryFormat {
    /// Classifies the bytes of a command.
    #[must_use]
    pub fn of(command: &[u8]) -> Self {
        let legacy = Command::decode(command);
        // The current format forbids a bitmap's trailing zero bytes, and format 1 requires them.
        let legacy = legacy.is_some_and(|command| command.has_whole_bitmaps());
        match (legacy, wire::decode_command(command).is_ok()) {
            (true, false) => Self::Legacy,
            (false, true) => Self::Current,
            (true, true) | (false, false) => Self::Ambiguous,
        }
    }
}

/// A record of format 1. Its signatures cannot be verified under the current protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRecord {
    /// The record.
    pub record: Record,
    /// Its digest in format 1.
    pub digest: Digest,
    /// The servers whose signature was stored with it.
    pub signers: BTreeSet<PeerId>,
}

/// The state of a committee of format 1, as far as a migration needs it.
#[derive(Debug, Default)]
pub struct Replay {
    log: Option<LogId>,
    members: Members,
    rounds: Rounds,
}

impl Replay {
    /// Starts from a snapshot. `None` if the bytes are not a snapshot of format 1.
    #[must_use]
    pub fn from_snapshot(snapshot: &[u8]) -> Option<Self> {
        let state: State = decode(snapshot)?;
        Some(Self { log: state.log, members: Members::of(&state), rounds: Rounds::of(state) })
    }

    /// Applies a membership entry.
    pub fn set_voters(&mut self, voters: BTreeSet<PeerId>) {
        self.members.voters = voters;
    }

    /// Applies a command entry. Invalid commands are skipped, as they were in format 1.
    pub fn apply(&mut self, command: &[u8]) {
        let Some(command) = Command::decode(command) else { return };
        if let Command::StartLog { log } = command {
            self.log.get_or_insert(log);
        }
        if self.log == Some(command.log()) {
            self.members.apply(&command);
            self.rounds.apply(command);
        }
    }

    /// The id of the log, if it was started.
    #[must_use]
    pub const fn log(&self) -> Option<LogId> {
        self.log
    }

    /// The retired servers, including those that have announced their retirement: they could not register again after a
    /// restart.
    #[must_use]
    pub fn retired(&self) -> BTreeSet<PeerId> {
        self.members.retired()
    }

    /// The approved aggregator.
    #[must_use]
    pub fn aggregator(&self) -> Option<PeerId> {
        self.members.aggregator()
    }

    /// The finalized records, oldest first: those of the snapshot, and all that later entries made.
    #[must_use]
    pub fn into_records(self) -> Vec<StoredRecord> {
        self.rounds.into_records()
    }
}
