//! When a reader that shares a client's links asks for records.
//!
//! The aggregator sends each record to every client unasked, so such a reader asks only while one is overdue. That
//! follows from public records and headers alone, and never from the client's messages.

use core::time::Duration;

use super::chain::Stage;
use super::{QUIET, Reader};
use crate::checks::Checks;
use crate::committee::RECORDS_KEPT;
use crate::types::id::{LogId, Round};
use crate::types::time::Time;

/// After this many requests without a new record, the aggregator may be withholding it.
const AGGREGATOR_PATIENCE: u32 = 2;
/// How many times the pause between fruitless requests doubles. All members ask at once during a stall.
const DOUBLINGS: u32 = 8;

#[derive(Debug, Default)]
pub(super) struct Sharing {
    /// The newest round that is known to have a record.
    finalized: Option<(LogId, Round)>,
}

impl<C: Checks> Reader<C> {
    /// Makes this a reader that shares a client's links. Call it before the first input.
    pub fn share_links(&mut self) {
        self.sharing = Some(Sharing::default());
    }

    /// Tells a reader that [shares links](Self::share_links) that this round has a record, according to a header that the
    /// client trusts. Call it directly before an input.
    pub fn expect(&mut self, log: LogId, round: Round) {
        self.sharing.iter_mut().for_each(|sharing| sharing.finalized = Some((log, round)));
    }

    /// Whether the aggregator has failed to supply a record or a signature that the servers still keep.
    #[must_use]
    pub fn needs_server(&self) -> bool {
        let is_recent = |round: Round| {
            let newest = self.newest.iter().map(|newest| newest.round).chain(self.expected()).max();
            newest.is_some_and(|newest| {
                usize::try_from(newest.0.saturating_sub(round.0)).is_ok_and(|age| age < RECORDS_KEPT)
            })
        };
        (AGGREGATOR_PATIENCE..=QUIET).contains(&self.in_vain)
            && self.is_overdue()
            && (self.expected().is_some() || self.newest.is_some() && is_recent(self.wanted()))
    }

    /// The round of a record that exists, and is newer than all that have arrived.
    fn expected(&self) -> Option<Round> {
        let (log, round) = self.sharing.as_ref()?.finalized?;
        let newest = self.chains.get(&log).and_then(|chain| chain.seen.keys().next_back());
        (round > newest.copied().unwrap_or_default()).then_some(round)
    }

    /// Whether a record is missing, or lacks signatures that the servers can still have.
    fn is_overdue(&self) -> bool {
        let chain = self.newest.as_ref().and_then(|newest| self.chains.get(&newest.log));
        let is_incomplete = chain.is_some_and(|chain| {
            let recent = chain.seen.keys().rev().take(RECORDS_KEPT).min();
            chain.kept.iter().any(|(round, kept)| kept.stage != Stage::Shown || Some(round) >= recent)
        });
        !self.answered || is_incomplete || self.expected().is_some()
    }

    /// Starts or ends the requests of a reader that shares links.
    pub(super) fn schedule_request(&mut self) {
        if self.sharing.is_none() {
            return;
        }
        if !self.is_overdue() {
            (self.ask_due, self.in_vain) = (Time::NEVER, 0);
        } else if self.in_vain == 0 {
            self.ask_due = self.ask_due.min(self.now.after(self.config.resend));
        }
    }

    /// The time from a request to the next one.
    pub(super) fn pause(&self) -> Duration {
        let doublings =
            self.sharing.as_ref().map_or(0, |_| self.in_vain.saturating_sub(QUIET).min(DOUBLINGS));
        self.times(1 << doublings)
    }
}
