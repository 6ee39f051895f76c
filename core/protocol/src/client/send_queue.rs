//! The publisher's messages, from submission to their one reported outcome.
//!
//! The length of the queue is secret, and an aggregator can time the inputs that it causes. No method that such an
//! input reaches may therefore walk the queued messages.

use alloc::collections::{BTreeMap, BTreeSet};
use core::hint::black_box;
use core::time::Duration;

use super::ATTEMPTS_MAX;
use crate::layout::slot::Payload;
use crate::machine::{Outbox, Outcome, Report, RequestId};
use crate::types::id::Round;
use crate::types::time::Time;

/// Messages whose outcome is not known, by sequence number. A retry keeps its position.
#[derive(Default)]
pub(super) struct SendQueue {
    entries: BTreeMap<u64, Entry>,
    /// The entry whose envelope for the current round is being made.
    sealing: Option<u64>,
    /// The entries whose envelopes were made and are awaited. All others are queued.
    sealed: BTreeSet<u64>,
    next_number: u64,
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
    /// How many of its envelopes have counted towards [`ATTEMPTS_MAX`].
    attempts: u32,
    deadline: Option<Duration>,
    /// It was withdrawn or overdue, and its outcome was reported.
    expired: bool,
}

/// Why a message may wait no longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overdue {
    /// Its deadline has passed.
    Deadline,
    /// The machine was suspended, and the message is in no envelope that could be read.
    Suspension,
}

/// Whether an envelope that stayed unread counts towards [`ATTEMPTS_MAX`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    Counted,
    FreeWithDeadline,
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
    pub(super) fn push(&mut self, request: RequestId, payload: Payload) {
        let entry = Entry { request, payload, attempts: 0, deadline: None, expired: false };
        self.entries.insert(self.next_number, entry);
        self.next_number =
            self.next_number.checked_add(1).expect("the send queue's counter overflowed 64 bits");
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
    }

    pub(super) const fn advance_deadlines(&mut self, uncounted: Duration) {
        self.uncounted = self.uncounted.saturating_add(uncounted);
    }

    /// Converts a reading of the client's clock into the time that has really passed, in which deadlines are kept.
    fn elapsed_at(&self, time: Time) -> Duration {
        time.since(Time::default()).saturating_add(self.uncounted)
    }

    pub(super) fn next_expiry(&self) -> Option<Time> {
        let (deadline, _) = self.deadlines.first()?;
        Some(Time::default().after(deadline.saturating_sub(self.uncounted)))
    }

    /// A suspension takes precedence over a deadline that has passed during it.
    pub(super) fn overdue(&self, now: Time) -> Option<(RequestId, Overdue)> {
        let now = self.elapsed_at(now);
        let (number, cause) = match self.oldest_queued().filter(|number| *number < self.awake_from) {
            Some(number) => (number, Overdue::Suspension),
            None => (self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?.1, Overdue::Deadline),
        };
        Some((self.entries.get(&number)?.request, cause))
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn count(&self, phase: Phase) -> usize {
        let (sealing, sealed) = (usize::from(self.sealing.is_some()), self.sealed.len());
        match phase {
            Phase::Queued => self.entries.len().saturating_sub(sealing).saturating_sub(sealed),
            Phase::Sealing => sealing,
            Phase::Sealed => sealed,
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

    /// Selects the oldest queued message for the current round, unless it is overdue. The round then gets cover traffic,
    /// because the time to skip overdue messages would reveal them. An empty queue takes the same lookups.
    pub(super) fn start_sealing(&mut self, now: Time) -> Option<&Payload> {
        let now = self.elapsed_at(now);
        let oldest = self.oldest_queued();
        let number = oldest.unwrap_or(self.next_number);
        let deadline = self.entries.get(&number).and_then(|entry| entry.deadline).unwrap_or(Duration::MAX);
        let was_suspended = number < self.awake_from;
        if black_box(oldest.is_none() | (deadline <= now) | was_suspended) {
            return None;
        }
        assert!(self.sealing.replace(number).is_none(), "the send queue started sealing twice");
        self.payload(number)
    }

    /// Marks the selected message as sealed. `None` for cover traffic.
    pub(super) fn finish_sealing(&mut self) -> Option<(u64, RequestId)> {
        let number = self.sealing.take()?;
        self.sealed.insert(number);
        Some((number, self.entries.get(&number)?.request))
    }

    /// Requeues the selected message, whose envelope was not made, unless it has expired.
    pub(super) fn cancel_sealing(&mut self) {
        if let Some(number) = self.sealing.take().filter(|number| self.is_expired(*number)) {
            self.entries.remove(&number);
        }
    }

    /// Requeues a message that provably stayed unread, unless it has expired or used up its attempts.
    pub(super) fn retry(&mut self, number: u64, round: Round, attempt: Attempt, out: &mut Outbox) {
        let Some(entry) = self.entries.get_mut(&number) else { return };
        if attempt == Attempt::Counted || entry.deadline.is_none() {
            entry.attempts = entry.attempts.saturating_add(1);
        }
        self.sealed.remove(&number);
        if entry.attempts >= ATTEMPTS_MAX || entry.expired {
            self.complete(number, Outcome::Dropped, round, out);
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
        self.forget_deadline(number);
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
        self.forget_deadline(number);
        if let Some(Entry { request, expired: false, .. }) = self.entries.remove(&number) {
            out.report(Report::Published { request, outcome, round });
        }
    }

    fn forget_deadline(&mut self, number: u64) {
        if let Some(deadline) = self.entries.get_mut(&number).and_then(|entry| entry.deadline.take()) {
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
        for (number, entry) in &self.entries {
            assert!(
                entry.attempts < ATTEMPTS_MAX,
                "the send queue exceeded the limit of {ATTEMPTS_MAX} attempts"
            );
            assert!(
                !entry.expired || self.phase(*number) != Phase::Queued,
                "the send queue did not remove an expired entry"
            );
        }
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
