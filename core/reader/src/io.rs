//! What a catch-up needs from its process, and what it gives to the application.

use core::time::Duration;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::Report;
use zipnet_core::signatures::checkpoint::Note;
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;

use crate::layout::FileSize;
use crate::{Notice, Position};

/// The environment of a [`CatchUp`](crate::CatchUp).
pub trait Io: Send {
    /// Monotonic time.
    fn now(&self) -> Time;
    /// Lets time pass.
    fn sleep(&mut self, duration: Duration) -> impl Future<Output = ()> + Send;
    /// Fetches a whole file from the archive with this place in [`Settings::archives`](crate::Settings::archives).
    fn fetch(
        &mut self,
        archive: usize,
        name: &str,
        limits: Limits,
    ) -> impl Future<Output = Result<Vec<u8>, FetchError>> + Send;
    /// Passes an item to the application, which may take any time.
    fn deliver(&mut self, item: Item) -> impl Future<Output = ()> + Send;
    /// Reports a warning at once. Its name is `archive`, `unverified` or `ended-log`.
    fn warn(&mut self, name: &'static str, text: String);
    /// Whether this archive is an aggregator's history, which can gain a record after later ones.
    fn is_history(&self, _archive: usize) -> bool {
        false
    }
    /// The size of the archives' files. Only simulations change it.
    fn file_size(&self) -> FileSize {
        FileSize::default()
    }
}

/// When a download is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// A larger file is [`FetchError::TooLarge`].
    pub bytes: u64,
    /// A slower one is [`FetchError::Unavailable`].
    pub time: Duration,
}

impl Limits {
    /// For a file of at most this size that no other archive can supply sooner.
    #[must_use]
    pub const fn patient(bytes: u64) -> Self {
        Self { bytes, time: Duration::from_secs(3600) }
    }
}

/// Why a file was not fetched. Each text says what happened, and contains no credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    /// The archive says that it has no such file.
    #[error("{0}")]
    NotFound(String),
    /// A later request may succeed.
    #[error("{cause}")]
    Unavailable {
        /// What happened.
        cause: String,
        /// How long the server asks its clients to wait.
        retry_after: Option<Duration>,
    },
    /// The file exceeds this many bytes.
    #[error("it exceeds {0} bytes")]
    TooLarge(u64),
}

/// An element of a reader's stream.
#[derive(Clone, Debug)]
pub enum Item {
    /// The next record, or the confirmation of a provisional one.
    Record(Delivered),
    /// The next record does not follow the last confirmed one.
    Gap(Gap),
    /// The following items belong to another log.
    NewLog {
        /// The log that the reader leaves.
        old: LogId,
        /// The one that it continues in.
        new: LogId,
    },
    /// The node has seen a contradiction, or has refused a record.
    Doubt(Box<Report>),
    /// This many items were dropped, because the application was too slow.
    Dropped(u64),
    /// Only a [member](crate::CatchUp::for_member) gets these.
    Notice(Notice),
}

/// A verified record.
#[derive(Clone, Debug)]
pub struct Delivered {
    /// The record.
    pub record: Arc<Record>,
    /// Its digest.
    pub digest: Digest,
    /// Whether its whole roster has signed it, including the pinned servers.
    pub confirmed: bool,
    /// Its signatures.
    pub note: Box<Note>,
    /// The round parameters of its log.
    pub params: RoundParams,
}

impl Delivered {
    /// What to save in order to resume after it.
    #[must_use]
    pub fn position(&self) -> Position {
        Position::new(self.record.log, self.record.round, self.digest)
    }
}

/// Rounds whose records are unavailable. Some of them may have been abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The log.
    pub log: LogId,
    /// The first round.
    pub from: Round,
    /// The round after the last one. It equals `from` if the extent of the gap is unknown.
    pub oldest: Round,
}
