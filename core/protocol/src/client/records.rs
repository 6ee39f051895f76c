//! Records, as far as outcomes depend on them.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;

use super::{Client, Kept, RECORD_PATIENCE, ROUNDS_KEPT};
use crate::checks::{Check, Checks};
use crate::machine::{Handled, Outbox, Report};
use crate::signatures::signed::SignedRecord;
use crate::types::id::{PeerId, Round};
use crate::types::refused::Refused;
use crate::wire::broadcast;
use crate::wire::message::{Record, RecordSignature};

impl<C: Checks> Client<C> {
    /// A finalized round.
    pub(super) fn record(
        &mut self,
        record: Record,
        signatures: &[RecordSignature],
        out: &mut Outbox,
    ) -> Handled {
        let refused = |reason| Err(("record", reason));
        if Some(record.log) != self.log {
            return refused(Refused::WrongLog);
        }
        let mut signed = SignedRecord::new(Arc::new(record));
        let (record, digest) = (Arc::clone(&signed.record), signed.digest);
        if let Some(kept) = self.records.get(&record.round) {
            if kept.digest != digest {
                return refused(Refused::Equivocation);
            }
            return self.record_signed(signatures, out);
        }
        self.judge_record(&record).map_err(|reason| ("record", reason))?;
        signed.add(signatures, &self.checks).map_err(|reason| ("record", reason))?;
        if !signed.provisional() {
            return refused(Refused::BadSignature);
        }
        let round = record.round;
        if let Some(current) = &mut self.current
            && current.header.round == round
            && current.envelope.is_some()
        {
            current.over = true;
            // A key that is replaced just before the next round opens is not registered in time, and the client misses that
            // round. Now is the longest time until then.
            if self.rekey_at <= self.now.after(self.config.rekey_lead()) {
                self.rekey_at = self.rekey_at.min(self.now);
            }
        }
        if self.records.len() == ROUNDS_KEPT {
            self.records.pop_first();
        }
        let previous = record.previous;
        if !signed.confirmed() || !self.is_record_countersigned(&record, digest) {
            out.report(Report::RecordSeen { record, digest, confirmed: false, note: signed.note().into() });
        }
        self.records.insert(round, Kept { digest, previous, unconfirmed: Some(signed) });
        self.confirm(round, out);
        Ok(())
    }

    /// Whether a record fits what this client knows of its round.
    fn judge_record(&self, record: &Record) -> Result<(), Refused> {
        if !broadcast::fits(&self.config.params, &record.broadcast) {
            return Err(Refused::WrongLength);
        }
        let chained = self.checks.enforce(Check::ChainRecords);
        if let Some(known) = self.headers.get(&record.round) {
            if record.header != known.digest {
                return Err(Refused::WrongHeader);
            }
            if record.servers != known.roster {
                return Err(Refused::WrongRoster);
            }
            if record.participants.len() != known.clients {
                return Err(Refused::WrongLength);
            }
            if record.previous != known.previous.1 && chained {
                return Err(Refused::WrongPrevious);
            }
        } else {
            // This client has not seen the header: it takes the word of servers that it trusted in another one.
            let servers: BTreeSet<PeerId> = record.servers.iter().copied().collect();
            let trusted = |server| self.headers.values().any(|known| known.roster.contains(server));
            if servers.len() != record.servers.len() || !servers.iter().all(trusted) {
                return Err(Refused::WrongRoster);
            }
            self.judge_servers(record.log, &servers)?;
        }
        // The record before it is known for sure if its round is the one before.
        let before = record.round.0.checked_sub(1).and_then(|round| self.records.get(&Round(round)));
        if before.is_some_and(|before| before.digest != record.previous) && chained {
            return Err(Refused::WrongPrevious);
        }
        Ok(())
    }

    /// Further signatures of a record came.
    pub(super) fn record_signed(&mut self, signatures: &[RecordSignature], out: &mut Outbox) -> Handled {
        let Some(first) = signatures.first() else { return Ok(()) };
        let kept = self.records.get_mut(&first.round).filter(|kept| kept.digest == first.record);
        // One that is not here is asked for as a whole; one that is confirmed needs no more of them.
        let Some(signed) = kept.and_then(|kept| kept.unconfirmed.as_mut()) else { return Ok(()) };
        signed.add(signatures, &self.checks).map_err(|reason| ("record-signature", reason))?;
        self.confirm(first.round, out);
        Ok(())
    }

    /// Tells what a record means, once the whole roster has signed it.
    pub(super) fn confirm(&mut self, round: Round, out: &mut Outbox) {
        let Some(signed) = self.records.get(&round).and_then(|kept| kept.unconfirmed.as_ref()) else {
            return;
        };
        let (record, digest) = (Arc::clone(&signed.record), signed.digest);
        let is_signed = signed.confirmed() || !self.checks.enforce(Check::AllConfirm);
        if !is_signed || !self.is_record_countersigned(&record, digest) {
            return;
        }
        let Some(kept) = self.records.get_mut(&round) else { return };
        let Some(confirmed) = kept.unconfirmed.take() else { return };
        let (note, previous) = (confirmed.note().into(), kept.previous);
        out.report(Report::RecordSeen { record: Arc::clone(&record), digest, confirmed: true, note });
        // Whatever lies between this record and the one before it was abandoned.
        let before = self.records.range(..round).find(|(_, earlier)| earlier.digest == previous);
        let before = before.map(|(round, _)| *round);
        if let Some(before) = before.or_else(|| self.headers.get(&round).map(|known| known.previous.0)) {
            self.skip_rounds(before, round);
        }
        if let Some(awaited) = self.awaited.remove(&(round, record.header)) {
            self.decide(&awaited, &record, out);
        }
    }

    /// The first round whose record should be here and is not.
    pub(super) fn wanted_records(&self) -> Option<Round> {
        let (newest, latest) = self.headers.last_key_value()?;
        let unconfirmed =
            |round: &Round| self.records.get(round).is_none_or(|kept| kept.unconfirmed.is_some());
        let provisional = |round: &Round| self.records.contains_key(round);
        let pending = self.awaited_rounds().find(|round| round < newest || provisional(round));
        let seen = self.headers.get(&latest.previous.0);
        let quiet =
            seen.is_some_and(|known| known.asked < RECORD_PATIENCE) && unconfirmed(&latest.previous.0);
        let chained = quiet.then_some(latest.previous.0);
        pending.into_iter().chain(chained).min()
    }
}
