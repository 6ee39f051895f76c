//! A client's part in a series: a coded round and its repeats.
//!
//! What it seals in a repeat depends only on its first envelope and on the range. It reports an outcome only once it
//! has left the series and knows the result of all its envelopes, so that neither the envelopes nor the time of the
//! outcome show which range held the message. Cover traffic takes every step too, with a blank message.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::hint::black_box;

use super::{Awaited, Client};
use crate::checks::{Check, Checks};
use crate::layout::coded::Entry;
use crate::layout::slot::Payload;
use crate::machine::{Job, Outbox, Outcome, RequestId};
use crate::types::id::{Digest, Epoch, Round};
use crate::types::time::Time;
use crate::wire::broadcast::Contents;
use crate::wire::message::{Header, Record};

/// A client leaves a series if no repeat follows its last record within this many resend intervals.
pub const SERIES_PATIENCE: u32 = 60;

/// The round and the digest of a series' first header.
type SeriesId = (Round, Digest);

#[derive(Default)]
pub(super) struct Participation {
    /// The series whose repeats this client seals.
    open: Option<Open>,
    /// That series, and earlier ones with envelopes that are still awaited.
    tallies: BTreeMap<SeriesId, Tally>,
}

struct Open {
    id: SeriesId,
    first: Arc<Header>,
    /// When the client leaves unless a repeat follows. [`Time::NEVER`] while an envelope of the series is awaited.
    until: Time,
}

/// What a client sealed in a first round, and what it has learned about the outcome.
struct Tally {
    entry: Entry,
    /// A copy, because the queue drops a message whose deadline has passed.
    payload: Payload,
    /// The message's number in the queue; `None` for cover traffic.
    written: Option<u64>,
    request: Option<RequestId>,
    /// The round whose confirmed record lists the message.
    landed: Option<Round>,
    /// The outcome of an envelope that contained the message is unknown.
    is_unsure: bool,
}

/// Which series an envelope belongs to.
#[derive(Clone, Copy)]
pub(super) struct Part {
    id: SeriesId,
    /// Whether the range of its round contains the client's lot.
    has_lot: bool,
}

impl Participation {
    pub(super) fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub(super) fn leaves_at(&self) -> Time {
        self.open.as_ref().map_or(Time::NEVER, |open| open.until)
    }

    /// The first round of each message under way, by its number in the queue.
    pub(super) fn written(&self) -> impl Iterator<Item = (u64, Round)> {
        self.tallies.iter().filter_map(|((round, _), tally)| Some((tally.written?, *round)))
    }

    /// Marks the outcome of this envelope as unknown.
    pub(super) fn lose(&mut self, part: Part) {
        if let Some(tally) = self.tallies.get_mut(&part.id) {
            tally.is_unsure |= part.has_lot;
        }
    }
}

impl<C: Checks> Client<C> {
    /// Whether this header repeats the latest first round that this client sealed, with the same parties.
    pub(super) fn may_repeat(&self, header: &Header) -> bool {
        self.series.open.as_ref().zip(header.repeat).is_some_and(|(open, repeat)| {
            repeat.first == open.id.1
                && (header.has_parties_of(&open.first) || !self.checks.enforce(Check::RepeatRoster))
        })
    }

    /// Builds the sealing job for a repeat that [`Client::may_repeat`] has accepted.
    pub(super) fn repeat_job(&self, header: Arc<Header>, epoch: Epoch) -> Job {
        let tally = self.series.open.as_ref().and_then(|open| self.series.tallies.get(&open.id));
        let tally = tally.expect("a round is repeated, but the open series has no tally");
        let lot = tally.entry.lot();
        let mut cover = tally.written.is_none() | !header.lots().contains(lot);
        if !self.checks.enforce(Check::RepeatContent) {
            cover |= !self.records.contains_key(&header.previous.round)
                || tally.landed.is_some()
                || tally.written.is_some_and(|number| self.queue.is_expired(number));
        }
        Job::SealCoded { header, epoch, payload: tally.payload.clone(), lot: Some(lot), cover }
    }

    /// An envelope was made with this entry. `sealed` is the message that the queue gave for a first round. Returns the
    /// envelope's part in its series, and the message that it holds.
    pub(super) fn join_series(
        &mut self,
        header: &Arc<Header>,
        digest: Digest,
        entry: Entry,
        sealed: Option<(u64, RequestId)>,
    ) -> Option<(Part, Option<RequestId>)> {
        if header.repeat.is_none() {
            let id = (header.round, digest);
            let (written, request) = sealed.unzip();
            let payload =
                written.and_then(|number| self.queue.payload(number)).unwrap_or(&self.blank).clone();
            // An earlier tally exists only if `Check::SealOnce` is disabled.
            if self.series.tallies.get(&id).is_none_or(|earlier| earlier.written.is_none()) {
                let tally = Tally { entry, payload, written, request, landed: None, is_unsure: false };
                self.series.tallies.insert(id, tally);
            }
            self.series.open = Some(Open { id, first: Arc::clone(header), until: Time::NEVER });
        }
        let id = self.series.open.as_ref()?.id;
        let has_lot = header.lots().contains(entry.lot());
        Some((Part { id, has_lot }, self.series.tallies.get(&id)?.request.filter(|_| has_lot)))
    }

    /// Seals no further repeat of the open series, not even one whose envelope is being made.
    pub(super) fn leave_series(&mut self) {
        self.series.open = None;
        let is_pending =
            |current: &&mut super::Current| current.header.repeat.is_some() && current.envelope.is_none();
        if let Some(current) = self.current.as_mut().filter(is_pending) {
            current.over = true;
        }
    }

    fn leave(&mut self, id: SeriesId) {
        if self.series.open.as_ref().is_some_and(|open| open.id == id) {
            self.leave_series();
        }
    }

    /// Handles an envelope that can never be read. The message is handed back only if that was the first round's,
    /// because an honest server then unblinds no repeat that includes this client.
    pub(super) fn stayed_unread(&mut self, part: Part, round: Round, out: &mut Outbox) {
        self.leave(part.id);
        if round != part.id.0 && self.checks.enforce(Check::SeriesKept) {
            return;
        }
        self.awaited.retain(|_, awaited| !awaited.is_part_of(part.id));
        if let Some(number) = self.series.tallies.remove(&part.id).and_then(|tally| tally.written) {
            self.queue.complete(number, Outcome::Dropped, round, out);
        }
    }

    /// Updates a series' tally from the confirmed record of one of its envelopes.
    pub(super) fn tally_record(&mut self, part: Part, index: u32, record: &Record, out: &mut Outbox) {
        if !record.participants.get(index) {
            return self.stayed_unread(part, record.round, out);
        }
        let Some(tally) = self.series.tallies.get_mut(&part.id) else { return };
        let contents = Contents::of(&self.config.params, record).unwrap_or_default();
        let is_listed = contents.lists(tally.entry, tally.payload.as_bytes());
        if black_box(is_listed) || !self.checks.enforce(Check::SlotRead) {
            tally.landed.get_or_insert(record.round);
            if !self.checks.enforce(Check::OutcomeHeld)
                && let Some(number) = tally.written.take()
            {
                self.queue.complete(number, Outcome::Landed, record.round, out);
            }
        }
        if contents.status.is_none_or(|status| !status.continues) {
            self.leave(part.id);
        }
    }

    /// Leaves a series that has timed out, and reports the outcomes of the series that are over.
    pub(super) fn settle_series(&mut self, out: &mut Outbox) {
        let is_awaited = |id: SeriesId| self.awaited.values().any(|awaited| awaited.is_part_of(id));
        if let Some(open) = &mut self.series.open {
            let timeout = self.now.after(self.config.resend.saturating_mul(SERIES_PATIENCE));
            open.until = if is_awaited(open.id) { Time::NEVER } else { open.until.min(timeout) };
        }
        let has_timed_out = self.series.leaves_at() <= self.now && self.series.is_open();
        let open = self.series.open.as_ref().map(|open| open.id).filter(|_| !has_timed_out);
        for ((first, _), tally) in
            self.series.tallies.extract_if(.., |id, _| Some(*id) != open && !is_awaited(*id))
        {
            let outcome = match tally.landed {
                Some(_) => Outcome::Landed,
                None if tally.is_unsure => Outcome::Unknown,
                None => Outcome::Collided,
            };
            if let Some(number) = tally.written {
                self.queue.complete(number, outcome, tally.landed.unwrap_or(first), out);
            }
        }
        if has_timed_out {
            self.leave_series();
        }
    }
}

impl Awaited {
    fn is_part_of(&self, id: SeriesId) -> bool {
        self.part.is_some_and(|part| part.id == id)
    }
}
