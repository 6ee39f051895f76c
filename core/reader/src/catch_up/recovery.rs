//! Fetches the records of a member's gaps later, because an aggregator can get them from another one at any time.
//!
//! The record after a gap names the last missing one, so an attempt is an ordinary `fill` up to that one. The signatures
//! of a record that has stayed provisional are fetched too. Attempts follow the clock and the public records, and never
//! the member's own messages.

use core::time::Duration;
use std::collections::VecDeque;

use zipnet_core::archive::{Link, Start};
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
    gap_attempts: Backoff,
    /// The provisional records of the last attempt to get signatures, and the oldest one since then.
    tried: Vec<Link>,
    untried: Option<Link>,
    signature_attempts: Backoff,
    /// While there is one, the delivered records belong to a gap.
    pub(super) attempt: Option<Attempt>,
}

/// What has stayed missing of the gap that is being tried.
#[derive(Debug, Default)]
pub(super) struct Attempt {
    remaining: Vec<OpenGap>,
    /// It has skipped records that no digest names, so the gap stays whole.
    pub(super) has_failed: bool,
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
}

#[derive(Debug, Default)]
struct Backoff {
    due: Time,
    pause: Duration,
}

impl Backoff {
    fn restart(&mut self, now: Time) {
        self.pause = Duration::ZERO;
        self.postpone(now);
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
        if let Some(attempt) = &mut self.recovery.attempt {
            attempt.remaining.push(gap);
            self.cursor(log).skip_to(gap.rounds.oldest);
            return;
        }

        if self.member.is_some() {
            self.recovery.add(gap);
            self.recovery.gap_attempts.restart(self.archives.io.now());
            self.notify(Notice::GapOpened(gap)).await;
        }
        self.skip(log, gap.rounds.oldest).await;
    }

    /// Tries each gap, if that is due. The current operators must just have confirmed a record of the `live` log, so that
    /// former ones no longer count.
    pub(super) async fn recover_gaps(&mut self, live: LogId) {
        if self.recovery.gaps.is_empty() || self.archives.io.now() < self.recovery.gap_attempts.due {
            return;
        }

        self.begin_filling(live, None);
        for gap in core::mem::take(&mut self.recovery.gaps) {
            let remaining = self.recover(gap).await;
            remaining.iter().for_each(|part| self.recovery.add(*part));
            self.notify(Notice::GapTried { gap, remaining }).await;
        }

        self.recovery.gap_attempts.postpone(self.archives.io.now());
        self.end_filling();
    }

    /// Tries to confirm the provisional records before the last confirmed one, if that is due. The node asks for their
    /// signatures only for a while, and its answer can be lost.
    pub(super) async fn recover_signatures(&mut self, log: LogId) {
        let passed = Vec::from_iter(self.cursor(log).passed());
        if passed.is_empty() || self.member.is_none() {
            return;
        }

        let now = self.archives.io.now();
        let untried = passed.iter().copied().find(|link| !self.recovery.tried.contains(link));
        if untried.is_some() && untried != self.recovery.untried {
            self.recovery.untried = untried;
            self.recovery.signature_attempts.restart(now);
        }
        if now < self.recovery.signature_attempts.due {
            return;
        }

        self.begin_filling(log, None);
        for link in &passed {
            self.confirm_from_archives(log, *link).await;
        }
        self.recovery.tried = passed;
        self.recovery.signature_attempts.postpone(self.archives.io.now());
        self.end_filling();
    }

    async fn confirm_from_archives(&mut self, log: LogId, link: Link) {
        let number = self.archives.io.file_size().file_of(link.round);
        for source in self.archives.order() {
            let Some(copy) = self.archives.file(source, log, number).await else { continue };
            let entry =
                copy.file.entries().iter().find(|entry| entry.digest == link.digest && entry.confirmed);
            let Some(Ok(signed)) = entry.map(|entry| entry.open(&copy.params, &self.checks)) else {
                continue;
            };

            // An attempt does not wait for an archive.
            self.recovery.attempt = Some(Attempt::default());
            let is_confirmed = self.is_confirmed(&signed, source).await;
            self.recovery.attempt = None;
            if is_confirmed {
                return self.deliver_archived(signed, true, copy.params).await;
            }
        }
    }

    /// Fills a gap without waiting, and without moving its log's cursor. Returns the parts that are still missing.
    async fn recover(&mut self, gap: OpenGap) -> Vec<OpenGap> {
        let Gap { log, from, oldest } = gap.rounds;
        let cursor = self.cursors.insert(log, Cursor::new(Start::From(from)));
        self.recovery.attempt = Some(Attempt::default());

        self.fill(log, Link::before(oldest, gap.last)).await;

        self.cursors.remove(&log);
        self.cursors.extend(cursor.map(|cursor| (log, cursor)));
        match self.recovery.attempt.take() {
            Some(Attempt { remaining, has_failed: false }) => remaining,
            Some(_) | None => vec![gap],
        }
    }
}
