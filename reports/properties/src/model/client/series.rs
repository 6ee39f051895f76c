//! Models what a client of a coded instance seals in repeats, when it leaves a series, and which outcome it reports.

use zipnet_core::layout::coded::Entry;
use zipnet_core::machine::{Job, Outcome};
use zipnet_core::types::id::{Digest, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::broadcast::Contents;
use zipnet_core::wire::message::{Header, Record};

use super::{Client, DISCLAIMERS_WAITED, Envelope, ROUNDS_KEPT, ROUNDS_WAITED};
use crate::model::turn::{Turn, Verdict, exactly, need};
use crate::model::words::has_same_parties;

/// How long the client waits for the next repeat, in multiples of `resend`.
const REPEAT_WAITED: u32 = 60;

/// A series whose first round the client has sealed, with a message or under cover.
#[derive(Debug)]
pub(super) struct Series {
    pub(super) first: Envelope,
    entry: Entry,
    text: Vec<u8>,
    /// The envelopes whose fate is not known yet.
    pub(super) pending: Vec<Envelope>,
    /// The client still seals its repeats, until `leaves_at`.
    pub(super) is_open: bool,
    leaves_at: Time,
    has_landed: bool,
    /// The fate of an envelope that held the message will never be known.
    is_unsure: bool,
}

impl Series {
    fn covers(&self, header: &Header) -> bool {
        header.repeat.is_none_or(|repeat| (repeat.lots.start..repeat.lots.end).contains(&self.entry.lot()))
    }

    fn give_up(&mut self, is_lost: impl Fn(&Envelope) -> bool) {
        let lost: Vec<_> = self.pending.extract_if(.., |envelope| is_lost(envelope)).collect();
        self.is_unsure |= lost.iter().any(|envelope| self.covers(&envelope.header));
    }
}

impl Client {
    pub(super) fn pending(&self) -> impl Iterator<Item = &Envelope> {
        self.series.iter().flat_map(|series| &series.pending)
    }

    fn open_series(&self) -> Option<&Series> {
        self.series.iter().find(|series| series.is_open)
    }

    /// Checks that the client may seal under this header, if it is a repeat.
    pub(super) fn may_repeat(&self, header: &Header) -> Verdict {
        let Some(repeat) = header.repeat else { return Ok(()) };
        let series = self.open_series().filter(|series| series.first.digest == repeat.first);
        let first = &series.ok_or("it is not in the series of that repeat")?.first.header;
        need(has_same_parties(header, first), "the parties are not those of the first round")
    }

    /// A repeat holds the message of the first round if its lot is in the range, whatever has happened since.
    pub(super) fn judge_repeat(&self, job: &Job) -> Verdict {
        let (Job::SealCoded { header, payload, lot, cover, .. }, Some(series)) = (job, self.open_series())
        else {
            return Err("seals a repeat as if it had slots".into());
        };
        let conditions = [
            (series.first.message.is_some(), "it did not write in the first round"),
            (series.covers(header), "its lot is outside the range"),
        ];
        exactly(&conditions, !cover, "write in this repeat")?;
        need(*lot == Some(series.entry.lot()), "changes its lot within a series")?;
        need(payload.as_bytes()[..payload.text_len()] == series.text, "changes its message within a series")
    }

    /// Adds the envelope that was just sealed to its series, which a first round starts.
    pub(super) fn join_series(&mut self, entry: Entry) {
        let Some(current) = self.own.current.as_mut().filter(|_| self.own.is_needed) else { return };
        (current.slot, self.own.is_asked_for) = (Some(0), true);
        if current.header.repeat.is_none() {
            let letter = self.letters.iter_mut().find(|letter| Some(letter.request) == current.message);
            let text = letter.map(|letter| {
                letter.is_in_series = true;
                letter.text.clone()
            });
            self.series.push(Series {
                first: current.clone(),
                entry,
                text: text.unwrap_or_default(),
                pending: Vec::new(),
                is_open: true,
                leaves_at: Time::NEVER,
                has_landed: false,
                is_unsure: false,
            });
        }
        for series in self.series.iter_mut().filter(|series| series.is_open) {
            series.pending.push(current.clone());
        }
        if self.pending().count() > ROUNDS_KEPT {
            let oldest = self.pending().map(|envelope| envelope.header.round).min();
            self.series.iter_mut().for_each(|series| series.give_up(|it| Some(it.header.round) == oldest));
        }
    }

    /// Leaves the open series if it is the one with this first header, or in any case for `None`.
    pub(super) fn leave_series(&mut self, first: Option<Digest>) {
        let is_meant =
            |series: &&mut Series| series.is_open && first.is_none_or(|it| it == series.first.digest);
        let Some(series) = self.series.iter_mut().find(is_meant) else { return };
        series.is_open = false;
        // A repeat that is still being sealed is not sent.
        self.own.is_needed &=
            self.own.current.as_ref().is_none_or(|it| it.header.repeat.is_none() || it.slot.is_some());
    }

    /// Updates every series when a header becomes the newest.
    pub(super) fn advance_series(&mut self, header: &Header, digest: Digest, now: Time) {
        let is_superseded = |first: &Envelope| {
            first.header.log != header.log || header.repeat.is_none() && first.digest != digest
        };
        if self.open_series().is_some_and(|series| is_superseded(&series.first)) {
            self.leave_series(None);
        }
        self.skip_rounds(header.previous.round, header.round, now);
        let is_lost = |it: &Envelope| {
            it.header.log != header.log
                || it.must_end == Time::NEVER && it.header.round.0 + ROUNDS_WAITED < header.round.0
        };
        self.series.iter_mut().for_each(|series| series.give_up(is_lost));
        self.own.in_slots.retain(|it| !is_lost(it));
    }

    /// Notes that the rounds between `before` and `after` were abandoned.
    pub(super) fn skip_rounds(&mut self, before: Round, after: Round, now: Time) {
        let patience = now.after(self.config.resend * DISCLAIMERS_WAITED);
        let pending =
            self.series.iter_mut().flat_map(|series| &mut series.pending).chain(&mut self.own.in_slots);
        for envelope in pending.filter(|it| before < it.header.round && it.header.round < after) {
            envelope.must_end = envelope.must_end.min(patience);
        }
    }

    /// Notes that an envelope can never be unblinded. That frees its message only if it belongs to a first round.
    pub(super) fn stays_unread(&mut self, header: Digest) {
        self.own.in_slots.retain(|it| it.digest != header);
        let has_it = |series: &Series| series.pending.iter().any(|envelope| envelope.digest == header);
        let Some(at) = self.series.iter().position(has_it) else { return };
        let first = self.series[at].first.digest;
        self.leave_series(Some(first));
        if first != header {
            return self.series[at].pending.retain(|envelope| envelope.digest != header);
        }
        let message = self.series.remove(at).first.message;
        for letter in self.letters.iter_mut().filter(|letter| Some(letter.request) == message) {
            letter.is_in_series = false;
            self.outcomes.push((letter.request, Outcome::Dropped));
        }
    }

    /// Applies a confirmed record to the series that awaits it.
    pub(super) fn tally(&mut self, record: &Record, digest: Digest) -> Verdict {
        let is_its =
            |envelope: &Envelope| (envelope.header.round, envelope.digest) == (record.round, record.header);
        self.own.in_slots.retain(|it| !is_its(it));
        let Some(envelope) = self.pending().find(|envelope| is_its(envelope)) else { return Ok(()) };
        self.told.is_countersigned(&envelope.header, digest)?;
        if !record.participants.get(envelope.place) {
            self.stays_unread(record.header);
            return Ok(());
        }
        let contents = Contents::of(&self.config.params, record).ok_or("accepts a malformed record")?;
        let Some(series) = self.series.iter_mut().find(|series| series.pending.iter().any(is_its)) else {
            return Ok(());
        };
        series.pending.retain(|envelope| !is_its(envelope));
        series.has_landed |=
            contents.messages.iter().any(|it| it.entry == Some(series.entry) && it.payload == series.text);
        let first = series.first.digest;
        if contents.status.is_none_or(|status| !status.continues) {
            self.leave_series(Some(first));
        }
        Ok(())
    }

    /// Applies the timeouts. An outcome is due once the client has left the series and awaits none of its envelopes.
    pub(super) fn settle_series(&mut self, turn: &Turn<'_>) -> Verdict {
        let timeout = turn.now.after(self.config.resend * REPEAT_WAITED);
        self.own.in_slots.retain(|it| turn.now < it.must_end);
        for series in &mut self.series {
            series.give_up(|envelope| envelope.must_end <= turn.now);
            series.leaves_at =
                if series.pending.is_empty() { series.leaves_at.min(timeout) } else { Time::NEVER };
        }
        let key_ends_at = self.keys.drawn.after(self.config.key_age_max);
        if self.open_series().is_some_and(|series| series.leaves_at.min(key_ends_at) <= turn.now) {
            self.leave_series(None);
        }
        for series in self.series.extract_if(.., |series| !series.is_open && series.pending.is_empty()) {
            let outcome = match (series.has_landed, series.is_unsure) {
                (true, _) => Outcome::Landed,
                (false, true) => Outcome::Unknown,
                (false, false) => Outcome::Collided,
            };
            self.outcomes.extend(series.first.message.map(|request| (request, outcome)));
        }
        self.awaited().try_for_each(|envelope| turn.by(envelope.must_end, "give up on an envelope"))?;
        self.open_series().map_or(Ok(()), |series| turn.by(series.leaves_at, "leave its series"))
    }
}
