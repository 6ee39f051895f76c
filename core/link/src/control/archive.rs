//! What an aggregator needs from the files of its history.

use core::fmt::Debug;
use core::time::Duration;
use std::io;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::history::History;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, PeerId, Round};

use crate::connection::download::{Chunk, Range};
use crate::status::HistoryStatus;

/// The files in which an aggregator keeps its records. Every method blocks, and returns the errors of the file system.
#[expect(clippy::missing_errors_doc, reason = "the trait's own comment covers them")]
pub trait Archive: Debug + Send + Sync {
    /// The log and round of the newest confirmed record.
    fn last(&self) -> io::Result<Option<(LogId, Round)>>;

    /// The same, unless a record before it that the servers may still keep is missing or lacks signatures.
    fn last_if_complete(&self) -> io::Result<Option<(LogId, Round)>> {
        self.last()
    }
    /// Durably stores records.
    fn add(&self, records: &[SignedRecord]) -> io::Result<()>;
    /// Durably stores a verified history, unless the stored one says as much.
    fn add_history(&self, history: &History) -> io::Result<()>;
    /// Reads a part of a public file. The name may come from any peer.
    fn read(&self, range: &Range) -> io::Result<Chunk>;

    /// Deletes what has expired or has no room, and reports what is left.
    fn sweep(&self) -> io::Result<SweepReport> {
        Ok(SweepReport::default())
    }

    /// Compares this archive with another aggregator's [`SweepReport::listing`], which is not trusted. `live` is the newest
    /// record that this aggregator has got from the servers.
    fn plan_fill(&self, _listing: &[u8], _live: Option<(LogId, Round)>) -> io::Result<FillPlan> {
        Ok(FillPlan::default())
    }

    /// Adds the records of another aggregator's file that the trusted `servers` have signed, or that lead to a stored
    /// record. Returns their number.
    fn fill(&self, _: &WantedFile, _bytes: Vec<u8>, _servers: &[PeerId]) -> io::Result<usize> {
        Ok(0)
    }
}

/// The result of [`Archive::sweep`].
#[derive(Clone, Debug, Default)]
pub struct SweepReport {
    /// What the archive holds.
    pub status: HistoryStatus,
    /// The same in detail, for other aggregators. `None` while some files are unchecked.
    pub listing: Option<Vec<u8>>,
    /// The deletions since the last report that an operator would not expect.
    pub warnings: Vec<String>,
}

/// What to take from another aggregator.
#[derive(Clone, Debug, Default)]
pub struct FillPlan {
    /// Oldest first. They are fetched from the end, because a record is verified by its successor.
    pub files: Vec<WantedFile>,
    /// The files of the operators' histories that differ from the stored ones. They are not verified.
    pub histories: Vec<String>,
}

/// A file of another aggregator that is said to have missing records.
#[derive(Clone, Debug)]
pub struct WantedFile {
    /// Its path in that archive.
    pub name: String,
    /// A longer download is given up.
    pub bytes_max: u64,
    /// The log of its records.
    pub log: LogId,
    /// Its number in that log.
    pub number: u64,
    /// The round parameters of that log.
    pub params: RoundParams,
    /// The log that follows that one, if any.
    pub next_log: Option<LogId>,
    /// The age of its newest record.
    pub age: Duration,
}
