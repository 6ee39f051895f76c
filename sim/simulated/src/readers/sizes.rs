//! The sizes of readers' queues, archives' files and clients' messages, which `[tuning]` makes small enough for a short run
//! to exceed, and how long readers wait for archives.

use core::time::Duration;

use zipnet_link::config::tuning::count;
use zipnet_link::connection::allowance::OVERHEAD;
use zipnet_reader::Retention;
use zipnet_reader::layout::FileSize;
use zipnet_scenarios_format::tuning::{
    ARCHIVE_WAIT, KEEP_ROUNDS, MEMBER_KEEP, MESSAGE_OVERHEAD, READER_QUEUE, ROUNDS_PER_FILE, Tuning,
};

/// The `--keep` of archives and members. It is short, so that runs reach it.
const KEEP: Duration = Duration::from_secs(600);
/// The readers' `--archive-wait` without tuning. It is short for the same reason, and hardly outlasts a reader's minimum of
/// retries.
const ARCHIVE_WAIT_S: u64 = 45;

/// The sizes of one run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    pub(crate) file: FileSize,
    pub(crate) retention: Retention,
    /// `None` means the size in production.
    pub(crate) queue: Option<usize>,
    pub(crate) message_overhead: usize,
    pub(crate) archive_wait: Duration,
    pub(crate) member_keep: Duration,
}

impl Sizes {
    pub(crate) fn of(tuning: Option<&Tuning>) -> Self {
        let value = |name| tuning?.0.get(name).copied();
        Self {
            file: value(ROUNDS_PER_FILE).map(FileSize::at_most).unwrap_or_default(),
            retention: Retention { age: Some(KEEP), rounds: value(KEEP_ROUNDS) },
            queue: value(READER_QUEUE).and_then(|reports| usize::try_from(reports).ok()),
            message_overhead: value(MESSAGE_OVERHEAD).map_or(OVERHEAD, count),
            archive_wait: Duration::from_secs(value(ARCHIVE_WAIT).unwrap_or(ARCHIVE_WAIT_S)),
            member_keep: value(MEMBER_KEEP).map_or(KEEP, Duration::from_secs),
        }
    }
}
