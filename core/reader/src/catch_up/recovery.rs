//! Fetches the records of a member's gaps later, because an aggregator can get them from another one at any time.
//!
//! The record after a gap names the last missing one, so whatever arrives is verified along the hash chain. Attempts follow
//! the clock and the public records, and never the member's own messages.

use core::time::Duration;
use std::collections::VecDeque;

use zipnet_core::archive::{Link, Progress, Start, Walk};
use zipnet_core::checks::Checks;
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_core::types::time::Time;

use super::{CatchUp, Cursor, after};
use crate::{Gap, Io, Notice};

/// The pause before the next attempt doubles, because most gaps stay, and an attempt can cost a file for each.
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_hours(6);
/// Only the newest gaps are tried again. An aggregator can cause any number.
const GAPS_MAX: usize = 32;

/// A gap whose records can be verified if they turn up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenGap {
    /// Its rounds.
    pub rounds: Gap,
    /// The digest of its last record.
    pub last: Digest,
}

#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// Oldest first.
    gaps: VecDeque<OpenGap>,
    due: Time,
    pause: Duration,
    /// The records that are being delivered belong to a gap.
    is_running: bool,
}

impl OpenGap {
    const fn new(log: LogId, from: Round, last: Link) -> Self {
        Self { rounds: Gap { log, from, oldest: after(last.round) }, last: last.digest }
    }
}

impl Recovery {
    pub(super) fn add(&mut self, gap: OpenGap) {
        self.gaps.push_back(gap);
        if self.gaps.len() > GAPS_MAX {
            self.gaps.pop_front();
        }
    }

    pub(super) const fn is_running(&self) -> bool {
        self.is_running
    }

    fn postpone(&mut self, now: Time) {
        self.pause = (self.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
        self.due = now.after(self.pause);
    }
}

impl<I: Io, C: Checks> CatchUp<I, C> {
    /// Reports the rounds up to an authentic record as missing. A member tries them again later.
    pub(super) async fn skip_through(&mut self, log: LogId, last: Link) {
        let gap = OpenGap::new(log, self.cursor(log).start.round(), last);
        if self.member.is_some() {
            self.recovery.add(gap);
            self.recovery.pause = Duration::ZERO;
            self.recovery.postpone(self.archives.io.now());
            self.notify(Notice::GapOpened(gap)).await;
        }
        self.skip(log, gap.rounds.oldest).await;
    }

    /// Makes an attempt, if one is due. The current operators must just have confirmed a record of the `live` log, so that
    /// former ones no longer count.
    pub(super) async fn recover_gaps(&mut self, live: LogId) {
        if self.recovery.gaps.is_empty() || self.archives.io.now() < self.recovery.due {
            return;
        }

        self.recovery.is_running = true;
        for gap in core::mem::take(&mut self.recovery.gaps) {
            let remaining = self.recover(live, gap).await;
            self.recovery.gaps.extend(remaining);
        }
        self.recovery.is_running = false;

        self.recovery.postpone(self.archives.io.now());
        self.archives.reset();
        self.feed.set_filling(false);
    }

    /// Returns what remains of the gap.
    async fn recover(&mut self, live: LogId, gap: OpenGap) -> Option<OpenGap> {
        let Gap { log, from, oldest } = gap.rounds;
        let walk = self.walk(log, Start::From(from), Link::before(oldest, gap.last)).await;
        let remaining = match walk.progress() {
            Progress::Needs(last) => Some(OpenGap::new(log, from, last)),
            Progress::Complete | Progress::Forked => None,
        };
        if remaining == Some(gap) {
            return remaining;
        }

        self.begin_filling(live, None);
        if !self.read_aside(gap.rounds, &walk).await {
            return Some(gap);
        }
        self.notify(Notice::GapShrunk { rounds: gap.rounds, remaining }).await;
        remaining
    }

    /// Delivers a walk's records without moving the log's cursor. Returns whether it got all.
    async fn read_aside(&mut self, gap: Gap, walk: &Walk) -> bool {
        let cursor = self.cursors.insert(gap.log, Cursor::new(Start::From(gap.from)));

        let mut is_complete = true;
        for span in walk.spans() {
            is_complete = is_complete && self.read_span(gap.log, span).await;
        }

        self.cursors.remove(&gap.log);
        self.cursors.extend(cursor.map(|cursor| (gap.log, cursor)));
        is_complete
    }
}
