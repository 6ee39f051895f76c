//! A reader's status: its sources of broadcasts, and its position in the log.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::types::id::{LogId, PeerId, Round};

use super::common::CommonView;

/// What a reader knows about the log that it follows.
#[derive(Clone, Debug, Default)]
pub struct ReaderView {
    /// The part that all roles have.
    pub common: CommonView,
    /// The linked servers and aggregators.
    pub linked: BTreeSet<PeerId>,
    /// The linked aggregators besides [`CommonView::aggregator`].
    pub standbys: Vec<PeerId>,
    /// How long the reader has been without any link.
    pub disconnected_for: Duration,
    /// The log that the reader follows.
    pub log: Option<LogId>,
    /// The reader's first round, then the log and its newest round, if that is two or more rounds before the first.
    pub behind_start: Option<(Round, LogId, Round)>,
}
