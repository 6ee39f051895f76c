//! The publisher's messages, from submission to their one reported outcome.
//!
//! Each has a moment, which is fixed when it is sent, and goes only into the round whose window has that moment. So
//! nobody can make a message wait until its author is the only one who still has any. It is never sealed twice.
//!
//! The length of the queue is secret, and an aggregator can time the inputs that it causes. No method that such an
//! input reaches may therefore walk the queued messages, except at the client's first round.

use alloc::collections::{BTreeMap, BTreeSet};
use core::hint::black_box;
use core::time::Duration;

use super::timeline::{Timeline, Window};
use crate::layout::slot::Payload;
use crate::machine::{Outbox, Outcome, Report, RequestId};
use crate::types::id::Round;
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::ticks::Ticks;

/// Messages whose outcome is not known, by sequence number.
#[derive(Default)]
pub(super) struct SendQueue {
    /// See [`super::Config::cadence`].
    cadence: u32,
    pub(super) timeline: Timeline,
    entries: BTreeMap<u64, Entry>,
    /// The entry whose envelope for the current round is being made.
    sealing: Option<u64>,
    /// The entries whose envelopes were made and are awaited. All others are queued.
    sealed: BTreeSet<u64>,
    next_number: u64,
    /// The queued entries, by their moments.
    moments: BTreeSet<(Duration, u64)>,
    /// Those before this place have missed their rounds.
    passed: (Duration, u64),
    /// The deadlines of the entries that have not expired.
    deadlines: BTreeSet<(Duration, u64)>,
    /// The entries with lower numbers were published before the last suspension.
    awake_from: u64,
    /// The time that the client's clock has missed. See [`Self::elapsed_at`].
    uncounted: Duration,
}

struct Entry {
    request: RequestId,
    payload: Payload,
    /// Its send delay, in ticks.
    delay: u32,
    /// Until the client's first round, this is when it was sent.
    moment: Duration,
    deadline: Option<Duration>,
    /// It was withdrawn or overdue, and its outcome was reported.
    expired: bool,
}

/// Why a message may wait no longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overdue {
    /// Its deadline has passed.
    Deadline,
    /// The machine was suspended while it was queued.
    Suspension,
    /// The round that covers its moment has not taken it, or none can cover it any more.
    Missed,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// It waits for its round.
    Queued,
    /// Its envelope for the current round is being made.
    Sealing,
    /// Its envelope was made and is awaited.
    Sealed,
}

impl SendQueue {
    pub(super) fn new(cadence: u32) -> Self {
        Self { cadence, ..Self::default() }
    }

    pub(super) fn push(&mut self, request: RequestId, payload: Payload, delay: u32, now: Time) {
        let (number, now) = (self.next_number, self.elapsed_at(now));
        self.next_number = number.checked_add(1).expect("the send queue's counter overflowed 64 bits");
        self.entries
            .insert(number, Entry { request, payload, delay, moment: now, deadline: None, expired: false });
        self.schedule(number, now);
    }

    /// Gives an entry its moment, behind those of the other queued ones.
    fn schedule(&mut self, number: u64, now: Duration) {
        let Some(entry) = self.entries.get_mut(&number) else { return };
        let after = self.moments.range(self.passed..).next_back().map(|(moment, _)| *moment);
        entry.moment = self.timeline.moment(now, after, entry.delay, self.cadence).unwrap_or(now);
        self.moments.insert((entry.moment, number));
    }

    /// Sets the deadline of the newest message, unless `request` was refused or already has one.
    pub(super) fn limit(&mut self, request: RequestId, deadline: Time) {
        let deadline = self.elapsed_at(deadline);
        let Some((&number, entry)) = self.entries.iter_mut().next_back() else { return };
        if entry.request == request && entry.deadline.is_none() && !entry.expired {
            entry.deadline = Some(deadline);
            self.deadlines.insert((deadline, number));
        }
    }

    pub(super) fn resumed(&mut self) {
        self.awake_from = self.next_number;
        self.timeline.resume();
    }

    pub(super) const fn add_uncounted(&mut self, uncounted: Duration) {
        self.uncounted = self.uncounted.saturating_add(uncounted);
    }

    /// Converts a reading of the client's clock into the time that has really passed, in which moments and deadlines
    /// are kept.
    fn elapsed_at(&self, time: Time) -> Duration {
        time.since(Time::default()).saturating_add(self.uncounted)
    }

    /// When no round can cover the earliest moment any more, and its entry.
    fn first_lapse(&self) -> Option<(Duration, u64)> {
        self.moments
            .first()
            .map(|(moment, number)| (moment.saturating_add(self.timeline.patience()), *number))
    }

    pub(super) fn next_expiry(&self) -> Option<Time> {
        let (at, _) = self.deadlines.first().copied().into_iter().chain(self.first_lapse()).min()?;
        Some(Time::default().after(at.saturating_sub(self.uncounted)))
    }

    /// A suspension takes precedence over what has passed during it.
    pub(super) fn overdue(&self, now: Time) -> Option<(RequestId, Overdue)> {
        let now = self.elapsed_at(now);
        let if_due = |(at, number): (Duration, u64)| (at <= now).then_some(number);
        let missed = self.moments.first().filter(|first| **first < self.passed).map(|(_, number)| *number);

        let causes = [
            (self.oldest_queued().filter(|number| *number < self.awake_from), Overdue::Suspension),
            (self.deadlines.first().copied().and_then(if_due), Overdue::Deadline),
            (missed.or(self.first_lapse().and_then(if_due)), Overdue::Missed),
        ];
        causes.into_iter().find_map(|(number, cause)| Some((self.entries.get(&number?)?.request, cause)))
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn count(&self, phase: Phase) -> usize {
        match phase {
            Phase::Queued => self.moments.len(),
            Phase::Sealing => usize::from(self.sealing.is_some()),
            Phase::Sealed => self.sealed.len(),
        }
    }

    fn phase(&self, number: u64) -> Phase {
        if self.sealing == Some(number) {
            Phase::Sealing
        } else if self.sealed.contains(&number) {
            Phase::Sealed
        } else {
            Phase::Queued
        }
    }

    fn oldest_queued(&self) -> Option<u64> {
        self.entries.keys().copied().find(|number| self.phase(*number) == Phase::Queued)
    }

    pub(super) fn payload(&self, number: u64) -> Option<&Payload> {
        self.entries.get(&number).map(|entry| &entry.payload)
    }

    pub(super) fn is_expired(&self, number: u64) -> bool {
        self.entries.get(&number).is_some_and(|entry| entry.expired)
    }

    /// The oldest queued message.
    pub(super) fn peek(&self) -> Option<&Payload> {
        self.payload(self.oldest_queued()?)
    }

    /// The window of a first round; see [`Timeline::admit`]. The messages that were sent before the client's first
    /// round count from its end.
    pub(super) fn admit(&mut self, ticks: Ticks, now: Time) -> Result<Option<Window>, Refused> {
        let is_first = self.timeline.last_end().is_none();
        let window = self.timeline.admit(ticks, self.elapsed_at(now))?;
        if is_first && let Some(end) = self.timeline.last_end() {
            for (_, number) in core::mem::take(&mut self.moments) {
                self.schedule(number, end);
            }
        }
        Ok(window)
    }

    /// Uses up a window, and selects its first message if `may_write`. Its other messages and all earlier ones are then
    /// overdue. If the first one is overdue already, the round gets cover traffic, because the time to skip messages
    /// would reveal them. An empty queue takes the same lookups.
    pub(super) fn start_sealing(&mut self, window: &Window, may_write: bool, now: Time) -> Option<&Payload> {
        let now = self.elapsed_at(now);
        let end = (*window.end(), self.next_number);
        let first = self.moments.range(self.passed.max((*window.start(), 0))..).next().copied();
        self.passed = self.passed.max(end);

        let (moment, number) = first.unwrap_or(end);
        let deadline = self.entries.get(&number).and_then(|entry| entry.deadline).unwrap_or(Duration::MAX);
        let is_overdue = (deadline <= now) | (number < self.awake_from);
        if black_box(!may_write | ((moment, number) >= end) | is_overdue) {
            return None;
        }
        self.moments.remove(&(moment, number));
        assert!(self.sealing.replace(number).is_none(), "the send queue started sealing twice");
        self.payload(number)
    }

    /// Marks the selected message as sealed. `None` for cover traffic.
    pub(super) fn finish_sealing(&mut self) -> Option<(u64, RequestId)> {
        let number = self.sealing.take()?;
        self.sealed.insert(number);
        Some((number, self.entries.get(&number)?.request))
    }

    /// Gives up the selected message, whose envelope was not made. It has missed its round.
    pub(super) fn cancel_sealing(&mut self) {
        let Some(number) = self.sealing.take() else { return };
        match self.entries.get(&number) {
            Some(Entry { moment, expired: false, .. }) => _ = self.moments.insert((*moment, number)),
            Some(_) | None => drop(self.entries.remove(&number)),
        }
    }

    /// Reports a withdrawn or overdue message. One that is in an envelope stays until that envelope's outcome is
    /// known, so that the client's traffic does not change. `sealed_in` finds the round of a sealed message.
    pub(super) fn expire(
        &mut self,
        request: RequestId,
        current: Option<Round>,
        sealed_in: impl FnOnce(u64) -> Option<Round>,
        out: &mut Outbox,
    ) {
        let found = self.entries.iter().find(|(_, entry)| entry.request == request && !entry.expired);
        let Some((&number, _)) = found else { return };
        let round = match self.phase(number) {
            Phase::Queued => return self.complete(number, Outcome::Dropped, Round::default(), out),
            Phase::Sealing => current,
            Phase::Sealed => sealed_in(number),
        };
        self.forget_times(number);
        self.entries.entry(number).and_modify(|entry| entry.expired = true);
        out.report(Report::Published {
            request,
            outcome: Outcome::Unknown,
            round: round.unwrap_or_default(),
        });
    }

    /// Reports every message as dropped that is in no envelope that could be read.
    pub(super) fn drop_unsent(&mut self, out: &mut Outbox) {
        self.sealing = None;
        while let Some(number) = self.oldest_queued() {
            self.complete(number, Outcome::Dropped, Round::default(), out);
        }
    }

    /// Removes a message and reports its outcome, unless its expiry was reported.
    pub(super) fn complete(&mut self, number: u64, outcome: Outcome, round: Round, out: &mut Outbox) {
        self.sealed.remove(&number);
        self.forget_times(number);
        if let Some(Entry { request, expired: false, .. }) = self.entries.remove(&number) {
            out.report(Report::Published { request, outcome, round });
        }
    }

    fn forget_times(&mut self, number: u64) {
        let Some(entry) = self.entries.get_mut(&number) else { return };
        self.moments.remove(&(entry.moment, number));
        if let Some(deadline) = entry.deadline.take() {
            self.deadlines.remove(&(deadline, number));
        }
    }

    pub(super) fn check(&self) {
        let last = self.entries.last_key_value().map(|(number, _)| *number);
        assert!(
            last.is_none_or(|last| last < self.next_number),
            "the send queue's numbering is ahead of its counter"
        );
    }

    /// `written` are the messages in awaited envelopes, and the publisher waits for the outcomes of `unanswered`.
    pub(super) fn check_state(&self, written: &BTreeSet<u64>, unanswered: &BTreeSet<RequestId>) {
        // `assert_eq!` would print both sides, which show whether the client has written.
        assert!(self.sealed == *written, "the send queue disagrees with the envelopes that await an outcome");
        let mut taken = self.sealed.iter().chain(&self.sealing);
        assert!(
            taken.all(|number| self.entries.contains_key(number)),
            "the send queue marks an entry as sealed that it does not hold"
        );

        let queued = || self.entries.iter().filter(|(number, _)| self.phase(**number) == Phase::Queued);
        assert!(queued().all(|(_, entry)| !entry.expired), "the send queue did not remove an expired entry");
        assert!(
            self.moments == queued().map(|(number, entry)| (entry.moment, *number)).collect(),
            "the send queue's moments disagree with its entries"
        );
        let deadlines = self.entries.iter().filter_map(|(number, entry)| Some((entry.deadline?, *number)));
        assert!(
            self.deadlines == deadlines.collect(),
            "the send queue's deadlines disagree with its entries"
        );

        let open = self.entries.values().filter(|entry| !entry.expired).map(|entry| entry.request);
        assert!(
            unanswered.is_subset(&open.collect()),
            "the publisher awaits an outcome that the send queue does not track"
        );
    }

    #[cfg(test)]
    pub(super) fn corrupt_numbering(&mut self) {
        self.next_number = 0;
    }
}
