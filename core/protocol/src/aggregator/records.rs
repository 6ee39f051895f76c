//! Finished and abandoned rounds, as clients are told of them.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use super::{
    Aggregator, DISCLAIMED_PER_ANSWER, Kept, Known, RECORD_BYTES_KEPT, RECORD_PATIENCE, RECORDS_KEPT,
    RECORDS_PER_ANSWER, Stage,
};
use crate::checks::{Check, Checks};
use crate::id::{PeerId, Round};
use crate::machine::{Handled, Outbox};
use crate::message::{Disclaimer, Message, Record, RecordSignature};
use crate::refused::Refused;
use crate::signed::{Attributed, SignedRecord};

impl<C: Checks> Aggregator<C> {
    /// A server sent a finalized round.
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
        if let Some(kept) = self.records.get(&record.round) {
            if kept.signed.digest != signed.digest {
                return refused(Refused::Equivocation);
            }
            return self.record_signed(signatures, out);
        }
        if let Some(known) = self.headers.iter().find(|known| known.round == record.round) {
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
        let is_known = self.headers.iter().any(|known| known.round == record.round);
        signed.add(signatures, &self.checks).map_err(|reason| ("record", reason))?;
        if !signed.provisional() {
            return refused(Refused::BadSignature);
        }
        // Without its header, the roster is the record's own word.
        let signers = signatures.iter().map(|signature| signature.server).collect();
        if !is_known && (self.belief.is_blank() || !self.stand_for(&signers)) {
            return refused(Refused::WrongRoster);
        }
        if let Some(current) = &mut self.current
            && current.digest == record.header
        {
            current.stage = Stage::Over;
        }
        self.records.insert(record.round, Kept { signed, forwarded: false, confirmed: false });
        self.prune_records();
        self.forward_records(out);
        Ok(())
    }

    /// Further signatures of a record came.
    pub(super) fn record_signed(&mut self, signatures: &[RecordSignature], out: &mut Outbox) -> Handled {
        let Some(first) = signatures.first() else { return Ok(()) };
        let kept = self.records.get_mut(&first.round).filter(|kept| kept.signed.digest == first.record);
        // One that is not here is asked for as a whole.
        let Some(kept) = kept else { return Ok(()) };
        kept.signed.add(signatures, &self.checks).map_err(|reason| ("record-signature", reason))?;
        self.forward_records(out);
        Ok(())
    }

    /// Hands records to all clients, once when they have a majority and once when they have all signatures.
    fn forward_records(&mut self, out: &mut Outbox) {
        for kept in self.records.values_mut() {
            let message = if kept.forwarded {
                if kept.confirmed || !kept.signed.confirmed() {
                    continue;
                }
                Message::RecordSigned { signatures: kept.signed.signatures() }
            } else {
                kept.signed.message()
            };
            kept.forwarded = true;
            kept.confirmed = kept.signed.confirmed();
            out.send_all(self.clients.keys(), &message);
        }
        if let Some((round, _)) = &self.missing
            && self.records.get(round).is_some_and(|kept| kept.confirmed)
        {
            self.missing = None;
        }
    }

    fn prune_records(&mut self) {
        let bytes = |records: &BTreeMap<Round, Kept>| {
            records.values().map(|kept| kept.signed.record.broadcast.len()).fold(0, usize::saturating_add)
        };
        while self.records.len() > 1
            && (self.records.len() > RECORDS_KEPT || bytes(&self.records) > RECORD_BYTES_KEPT)
        {
            self.records.pop_first();
        }
    }

    /// A client asks for records; answered at most once per [`Config::resend`].
    pub(super) fn records_wanted(&mut self, from: PeerId, round: Round, out: &mut Outbox) {
        let client = self.clients.get_mut(&from).expect("the caller has looked");
        if client.served.is_some_and(|at| self.now < at.after(self.config.resend)) {
            return;
        }
        client.served = Some(self.now);
        for kept in self.records.range(round..).map(|(_, kept)| kept).take(RECORDS_PER_ANSWER) {
            out.send(from, &kept.signed.message());
        }
        self.send_disclaimed(from, round, out);
    }

    /// Servers say that they gave no partial under abandoned headers. Clients are told of each header once, as soon as
    /// its whole roster has said so: before that, it means nothing to them.
    pub(super) fn disclaimed(&mut self, disclaimers: &[Disclaimer], out: &mut Outbox) -> Handled {
        for disclaimer in disclaimers {
            let known = self.headers.iter_mut().find(|known| known.digest == disclaimer.header);
            // A header that no client was shown, or that is too old, is of no interest.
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
                out.send_all(self.clients.keys(), &message);
            }
        }
        Ok(())
    }

    /// Tells a client of the newest disclaimed headers from this round on.
    pub(super) fn send_disclaimed(&self, to: PeerId, from: Round, out: &mut Outbox) {
        let newest = self.headers.iter().rev().take_while(|known| known.round >= from);
        for message in newest.filter_map(Known::disclaimed).take(DISCLAIMED_PER_ANSWER) {
            out.send(to, &message);
        }
    }

    pub(super) fn repeat_missing(&mut self, out: &mut Outbox) {
        let Some((round, mut retry)) = self.missing.filter(|(_, retry)| retry.due <= self.now) else {
            return;
        };
        if retry.attempts >= RECORD_PATIENCE {
            self.missing = None;
            return;
        }
        if let Some(server) = self.server(retry.attempts) {
            out.send(server, &Message::RecordsWanted { from: round });
        }
        retry.again(self.now, self.config.resend);
        self.missing = Some((round, retry));
    }
}
