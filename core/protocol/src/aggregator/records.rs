//! Validates the records and disclaimers that servers send, and distributes them to clients.

use alloc::sync::Arc;

use super::{Aggregator, DISCLAIMED_PER_ANSWER, Known, listeners};
use crate::checks::{Check, Checks};
use crate::machine::{Handled, Outbox};
use crate::signatures::signed::{Attributed, SignedRecord};
use crate::types::id::{PeerId, Round};
use crate::types::refused::Refused;
use crate::wire::message::{Disclaimer, Record, RecordSignature};

impl<C: Checks> Aggregator<C> {
    /// Like [`Self::records`], with their signatures.
    pub fn signed_records(&self) -> impl DoubleEndedIterator<Item = &SignedRecord> {
        self.records.signed()
    }

    /// Validates, stores and forwards a record that a majority of its roster has signed.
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
        let record = Arc::clone(&signed.record);
        if let Some(digest) = self.records.digest_of(record.round) {
            if digest != signed.digest {
                return refused(Refused::Equivocation);
            }
            return self.record_signed(signatures, out);
        }
        let known = self.headers.iter().find(|known| known.round == record.round);
        if let Some(known) = known {
            if known.digest != record.header {
                return refused(Refused::WrongHeader);
            }
            if known.roster != record.servers {
                return refused(Refused::WrongRoster);
            }
            if known.previous != record.previous && self.checks.enforce(Check::ChainRecords) {
                return refused(Refused::WrongPrevious);
            }
        }
        signed.add(signatures, &self.checks).map_err(|reason| ("record", reason))?;
        if !signed.provisional() {
            return refused(Refused::BadSignature);
        }
        // Without the header, the record's roster is unverified, so a majority of the trusted servers must have signed.
        let signers = signatures.iter().map(|signature| signature.server).collect();
        if known.is_none() && (self.belief.is_blank() || !self.stand_for(&signers)) {
            return refused(Refused::WrongRoster);
        }
        if let Some(current) = self.round_under(record.header) {
            current.end();
        }
        self.records.insert(signed);
        self.forward_records(out);
        Ok(())
    }

    /// Adds late signatures to a stored record, and forwards them if they confirm it.
    pub(super) fn record_signed(&mut self, signatures: &[RecordSignature], out: &mut Outbox) -> Handled {
        self.records
            .add_signatures(signatures, &self.checks)
            .map_err(|reason| ("record-signature", reason))?;
        self.forward_records(out);
        Ok(())
    }

    /// Answers a client's request for records, at most once per resend interval.
    pub(super) fn records_wanted(&mut self, from: PeerId, round: Round, out: &mut Outbox) {
        let client = self
            .clients
            .get_mut(&from)
            .expect("a client's request for records is handled, but the client is unknown");
        if client.served.is_some_and(|at| self.now < at.after(self.config.resend)) {
            return;
        }
        client.served = Some(self.now);
        self.records.answer(from, round, out);
        self.send_disclaimed(from, round, out);
    }

    /// Verifies and stores disclaimers. A header's set is forwarded once it covers the whole roster, because clients
    /// cannot act on fewer.
    pub(super) fn disclaimed(&mut self, disclaimers: &[Disclaimer], out: &mut Outbox) -> Handled {
        for disclaimer in disclaimers {
            let known = self.headers.iter_mut().find(|known| known.digest == disclaimer.header);
            // No client needs the disclaimers of an unknown or evicted header.
            let Some(known) = known.filter(|_| self.log == Some(disclaimer.log)) else { continue };
            if known.disclaimers.contains_key(&disclaimer.server) {
                continue;
            }
            if known.round != disclaimer.round {
                return Err(("disclaimed", Refused::WrongRound));
            }
            if !known.roster.contains(&disclaimer.server) {
                return Err(("disclaimed", Refused::NotInRoster));
            }
            let verified = disclaimer.verified(&self.checks).map_err(|reason| ("disclaimed", reason))?;
            known.disclaimers.insert(disclaimer.server, verified.cloned());
            if let Some(message) = known.disclaimed() {
                out.send_all(listeners(&self.clients, self.relays.as_deref()), &message);
            }
        }
        Ok(())
    }

    /// Sends a client the newest complete disclaimer sets from this round on.
    pub(super) fn send_disclaimed(&self, to: PeerId, from: Round, out: &mut Outbox) {
        let newest = self.headers.iter().rev().take_while(|known| known.round >= from);
        for message in newest.filter_map(Known::disclaimed).take(DISCLAIMED_PER_ANSWER) {
            out.send(to, &message);
        }
    }
}
