//! A client's handling of records: validates them, collects their signatures, and derives outcomes once they are
//! confirmed.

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
    /// Validates and stores a record that a majority of its roster has signed.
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

    /// Checks a record against the round parameters, its header and the preceding record.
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
            // Without the header, accept only a roster of servers that appear in other trusted headers.
            let servers: BTreeSet<PeerId> = record.servers.iter().copied().collect();
            let trusted = |server| self.headers.values().any(|known| known.roster.contains(server));
            if servers.len() != record.servers.len() || !servers.iter().all(trusted) {
                return Err(Refused::WrongRoster);
            }
            self.judge_servers(record.log, &servers)?;
        }
        // A record of the directly preceding round must be this record's predecessor.
        let before = record.round.0.checked_sub(1).and_then(|round| self.records.get(&Round(round)));
        if before.is_some_and(|before| before.digest != record.previous) && chained {
            return Err(Refused::WrongPrevious);
        }
        Ok(())
    }

    /// Adds late signatures to a stored record.
    pub(super) fn record_signed(&mut self, signatures: &[RecordSignature], out: &mut Outbox) -> Handled {
        let Some(first) = signatures.first() else { return Ok(()) };
        let kept = self.records.get_mut(&first.round).filter(|kept| kept.digest == first.record);
        // An unknown record is requested as a whole, and a confirmed one needs no more signatures.
        let Some(signed) = kept.and_then(|kept| kept.unconfirmed.as_mut()) else { return Ok(()) };
        signed.add(signatures, &self.checks).map_err(|reason| ("record-signature", reason))?;
        self.confirm(first.round, out);
        Ok(())
    }

    /// Reports a record and decides the outcome of its envelope, once the whole roster has signed it.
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
        // All rounds between this record and its predecessor were abandoned.
        let before = self.records.range(..round).find(|(_, earlier)| earlier.digest == previous);
        let before = before.map(|(round, _)| *round);
        if let Some(before) = before.or_else(|| self.headers.get(&round).map(|known| known.previous.0)) {
            self.skip_rounds(before, round);
        }
        if let Some(awaited) = self.awaited.remove(&(round, record.header)) {
            self.decide(&awaited, &record, out);
        }
    }

    /// The first round whose record is overdue: missing or unconfirmed.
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
