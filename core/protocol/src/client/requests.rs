//! Follows each published message from the queue, through its envelope, to its outcome.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hint::black_box;

use super::inclusion::Sealing;
use super::{Awaited, Client, DISCLAIM_PATIENCE, ROUNDS_KEPT};
use crate::checks::{Check, Checks};
use crate::layout::coded::Entry;
use crate::layout::slot::{Payload, SlotLayout};
use crate::machine::{Effect, Handled, Outbox, Outcome, Report, RequestId};
use crate::signatures::signed::Attributed;
use crate::types::id::{Digest, PeerId, Round};
use crate::types::refused::Refused;
use crate::wire;
use crate::wire::message::{Disclaimer, Envelope, Message, Record};

impl<C: Checks> Client<C> {
    pub(super) fn publish(&mut self, request: RequestId, payload: &[u8], out: &mut Outbox) {
        let padded = self
            .accepts(payload)
            .map_err(|error| error.reason())
            .and_then(|()| Payload::new(payload, &self.config.params).map_err(|_| Refused::WrongLength));
        match padded {
            Ok(payload) => {
                let delay = if self.checks.enforce(Check::MessagesDelayed) { self.delay.draw() } else { 0 };
                self.queue.push(request, payload, delay, self.now);
            }
            Err(reason) => out.report(Report::Refused { kind: "publish", reason, from: None }),
        }
    }

    pub(super) fn expire(&mut self, request: RequestId, out: &mut Outbox) {
        let current = self.current.as_ref().map(|current| current.header.round);
        let found = self.written().collect::<Vec<_>>();
        let sealed_in =
            |number| found.iter().find(|(written, _)| *written == number).map(|(_, round)| *round);
        self.queue.expire(request, current, sealed_in, out);
    }

    /// Starts the wait for disclaimers of the rounds between `finalized` and `opened`, which were abandoned.
    pub(super) fn skip_rounds(&mut self, finalized: Round, opened: Round) {
        let until = self.now.after(self.config.resend.saturating_mul(DISCLAIM_PATIENCE));
        for ((round, _), awaited) in &mut self.awaited {
            if finalized < *round && *round < opened {
                awaited.disclaimed_until.get_or_insert(until);
            }
        }
    }

    /// Gives up on the matching envelopes. Their messages may have been read.
    pub(super) fn lose(&mut self, is_lost: impl Fn(Round, &Awaited) -> bool, out: &mut Outbox) {
        let lost = self.awaited.extract_if(.., |(round, _), awaited| is_lost(*round, awaited));
        for ((round, _), awaited) in lost.collect::<Vec<_>>() {
            if let Some(number) = awaited.written {
                self.queue.complete(number, Outcome::Unknown, round, out);
            }
            if let Some(part) = awaited.part {
                self.series.lose(part);
            }
        }
    }

    /// The rounds of the envelopes whose records are awaited, in ascending order.
    pub(super) fn awaited_rounds(&self) -> impl Iterator<Item = Round> {
        let awaited = self.awaited.iter().filter(|(_, awaited)| awaited.disclaimed_until.is_none());
        awaited.map(|((round, _), _)| *round)
    }

    /// The sealed messages, by their number in the queue, with the round in which each was first sealed.
    pub(super) fn written(&self) -> impl Iterator<Item = (u64, Round)> {
        let in_slots =
            self.awaited.iter().filter_map(|((round, _), awaited)| Some((awaited.written?, *round)));
        in_slots.chain(self.series.written())
    }

    /// Verifies that the whole roster has disclaimed a header. No envelope under it can then be read, so this client's
    /// message is handed back.
    pub(super) fn disclaimed(&mut self, disclaimers: &[Disclaimer], out: &mut Outbox) -> Handled {
        let refused = |reason| Err(("disclaimed", reason));
        let Some(Disclaimer { log, round, header, .. }) = disclaimers.first().copied() else {
            return refused(Refused::Malformed);
        };
        let current = self.current.as_ref().filter(|current| current.digest == header);
        let roster: Vec<PeerId> = match (current, self.awaited.get(&(round, header))) {
            (Some(current), _) => current.header.roster().collect(),
            (None, Some(awaited)) => awaited.roster.clone(),
            // This client has no envelope under that header.
            (None, None) => return Ok(()),
        };
        if self.log != Some(log) || disclaimers.iter().any(|each| each.log != log) {
            return refused(Refused::WrongLog);
        }
        if current.is_some_and(|current| current.header.round != round)
            || disclaimers.iter().any(|each| each.round != round)
        {
            return refused(Refused::WrongRound);
        }
        if disclaimers.iter().any(|each| each.header != header) {
            return refused(Refused::WrongHeader);
        }
        if !disclaimers.iter().map(|each| each.server).eq(roster) {
            return refused(Refused::WrongRoster);
        }
        if !disclaimers.iter().all(|each| each.verified(&self.checks).is_ok()) {
            return refused(Refused::BadSignature);
        }
        if self.are_disclaimers_countersigned(header, disclaimers) {
            self.abandon(round, header, out);
        }
        Ok(())
    }

    /// Ends a round that its whole roster has disclaimed, and hands back the message that was sealed for it.
    pub(super) fn abandon(&mut self, round: Round, header: Digest, out: &mut Outbox) {
        if let Some(current) = self.current.as_mut().filter(|current| current.digest == header) {
            // Cover traffic takes the same steps, so the two are indistinguishable.
            current.over = true;
            self.queue.cancel_sealing();
            if current.header.repeat.is_some() {
                self.leave_series();
            }
        }
        let Some(awaited) = self.awaited.remove(&(round, header)) else { return };
        if let Some(part) = awaited.part {
            self.stayed_unread(part, round, out);
        } else if let Some(number) = awaited.written {
            self.queue.complete(number, Outcome::Dropped, round, out);
        }
    }

    /// The keyring has made an envelope, with a slot or, in a coded instance, an entry.
    pub(super) fn envelope_sealed(
        &mut self,
        envelope: Envelope,
        slot: u32,
        entry: Option<Entry>,
        out: &mut Outbox,
    ) {
        let Some(current) = &self.current else { return };
        if current.digest != envelope.header
            || (current.envelope.is_some() && self.checks.enforce(Check::SealOnce))
            || (current.envelope.is_none() && current.over)
        {
            return;
        }
        let (header, index, to) = (Arc::clone(&current.header), current.place, current.recipient);
        let sealed = self.queue.finish_sealing();
        let (written, part, request) = match entry {
            None => (sealed.map(|(number, _)| number), None, sealed.map(|(_, request)| request)),
            Some(entry) => {
                let Some((part, request)) = self.join_series(&header, envelope.header, entry, sealed) else {
                    return;
                };
                (None, Some(part), request)
            }
        };
        let roster: Vec<PeerId> = header.roster().collect();
        out.report(Report::Sealed {
            log: envelope.log,
            round: envelope.round,
            header: envelope.header,
            envelope: Digest(*blake3::hash(&envelope.body).as_bytes()),
            servers: roster.clone(),
            request,
        });
        let is_sent = request.is_some() || self.checks.enforce(Check::CoverSent);
        let place = (envelope.round, envelope.header);
        // An earlier envelope exists only if `Check::SealOnce` is disabled.
        let earlier = self.awaited.remove(&place).and_then(|awaited| awaited.written);
        let written = written.or(earlier);
        let sealing =
            Sealing { at: self.now, previous: header.previous.round, is_repeat: header.repeat.is_some() };
        let awaited = Awaited { sealing, roster, index, slot, written, part, disclaimed_until: None };
        self.awaited.insert(place, awaited);
        let bytes = wire::encode(&Message::Envelope(envelope));
        if is_sent && self.aggregators.contains(&to) {
            out.push(Effect::Send { to, bytes: Arc::clone(&bytes) });
        }
        if let Some(current) = &mut self.current {
            current.envelope = Some(bytes);
        }
        // This bounds memory if an aggregator ends no round, or shows many at once.
        if self.awaited.len() > ROUNDS_KEPT
            && let Some((oldest, _)) = self.awaited.first_key_value()
        {
            let oldest = oldest.0;
            self.lose(|round, _| round == oldest, out);
        }
    }

    /// Derives an envelope's outcome from its confirmed record. The slot is compared for cover traffic too: the
    /// aggregator chooses when this runs, and could otherwise identify writers by the delay until their next envelope.
    pub(super) fn decide(&mut self, awaited: &Awaited, record: &Record, out: &mut Outbox) {
        let is_included = record.participants.get(awaited.index);
        if is_included {
            self.inclusions.add(record, awaited.sealing);
            self.count_confirmed(record.round, awaited.sealing);
            self.left_out = 0;
        } else {
            self.streak = None;
            self.left_out = self.left_out.saturating_add(1);
        }

        if let Some(part) = awaited.part {
            return self.tally_record(part, awaited.index, record, out);
        }
        let payload = awaited.written.and_then(|number| self.queue.payload(number)).unwrap_or(&self.blank);
        let layout = SlotLayout::new(&self.config.params, &record.header);
        let is_there = black_box(layout.holds(awaited.slot, payload.as_bytes(), &record.broadcast));
        let Some(number) = awaited.written else { return };
        if !is_included {
            return self.queue.complete(number, Outcome::Dropped, record.round, out);
        }
        let has_landed = is_there || !self.checks.enforce(Check::SlotRead);
        let outcome = if has_landed { Outcome::Landed } else { Outcome::Collided };
        self.queue.complete(number, outcome, record.round, out);
    }
}
