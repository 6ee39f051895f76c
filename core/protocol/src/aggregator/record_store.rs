//! The newest records of the log, kept for clients, and the request for one that is missing.

use alloc::collections::BTreeMap;
use core::time::Duration;

use super::{RECORD_BYTES_KEPT, RECORD_PATIENCE, RECORDS_KEPT, RECORDS_PER_ANSWER};
use crate::checks::Checks;
use crate::machine::Outbox;
use crate::machine::retry::Retry;
use crate::signatures::signed::SignedRecord;
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Message, Record, RecordSignature};

/// How many times a record's missing signatures are requested although a later round is live.
const EARLIER_ATTEMPTS: u32 = 3;

#[derive(Debug, Default)]
pub(crate) struct RecordStore {
    records: BTreeMap<Round, Kept>,
    /// A record that clients may wait for and that is absent or unconfirmed.
    missing: Option<(Round, Retry)>,
}

/// A record, and how far it has been forwarded to clients.
#[derive(Clone, Debug)]
struct Kept {
    signed: SignedRecord,
    forwarded: bool,
    confirmed: bool,
}

impl RecordStore {
    /// Oldest first, each with its digest and whether it is confirmed.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&Record, Digest, bool)> {
        self.records.values().map(|kept| (&*kept.signed.record, kept.signed.digest, kept.confirmed))
    }

    /// Oldest first.
    pub(crate) fn signed(&self) -> impl DoubleEndedIterator<Item = &SignedRecord> {
        self.records.values().map(|kept| &kept.signed)
    }

    pub(crate) fn digest_of(&self, round: Round) -> Option<Digest> {
        self.records.get(&round).map(|kept| kept.signed.digest)
    }

    pub(crate) fn roster_of(&self, round: Round) -> Option<&[PeerId]> {
        self.records.get(&round).map(|kept| &kept.signed.record.servers[..])
    }

    fn is_confirmed(&self, round: Round) -> bool {
        self.records.get(&round).is_some_and(|kept| kept.confirmed)
    }

    /// Stores a record, and evicts the oldest ones beyond the limits.
    pub(crate) fn insert(&mut self, signed: SignedRecord) {
        self.records.insert(signed.record.round, Kept { signed, forwarded: false, confirmed: false });
        while self.records.len() > 1
            && (self.records.len() > RECORDS_KEPT || self.bytes() > RECORD_BYTES_KEPT)
        {
            self.records.pop_first();
        }
    }

    fn bytes(&self) -> usize {
        self.iter().map(|(record, ..)| record.broadcast.len()).fold(0, usize::saturating_add)
    }

    /// Ignores signatures of a record that is not stored: that is requested as a whole.
    pub(crate) fn add_signatures(
        &mut self,
        signatures: &[RecordSignature],
        checks: &impl Checks,
    ) -> Result<(), Refused> {
        let Some(first) = signatures.first() else { return Ok(()) };
        let kept = self.records.get_mut(&first.round).filter(|kept| kept.signed.digest == first.record);
        kept.map_or(Ok(()), |kept| kept.signed.add(signatures, checks))
    }

    /// Sends each record to the clients once when it has a majority, and once when it has all signatures.
    pub(crate) fn forward<'a>(
        &mut self,
        clients: impl Iterator<Item = &'a PeerId> + Clone,
        out: &mut Outbox,
    ) {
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
            out.send_all(clients.clone(), &message);
        }
        self.missing = self.missing.filter(|(round, _)| !self.is_confirmed(*round));
    }

    /// Answers a request for the records from a round on.
    pub(crate) fn answer(&self, to: PeerId, from: Round, out: &mut Outbox) {
        for (_, kept) in self.records.range(from..).take(RECORDS_PER_ANSWER) {
            out.send(to, &kept.signed.message());
        }
    }

    /// A live header names `previous` as the last finalized round: requests its record now, unless it is confirmed.
    ///
    /// An open request for the signatures of an earlier record is repeated instead. Short rounds would otherwise
    /// replace it before its first retry, and its answer includes the later records.
    pub(crate) fn expect(&mut self, previous: Round, now: Time) {
        self.missing = match self.missing {
            Some((round, retry))
                if round < previous
                    && self.records.contains_key(&round)
                    && retry.attempts < EARLIER_ATTEMPTS =>
            {
                Some((round, Retry { due: now, ..retry }))
            }
            Some(_) | None => {
                (previous.0 > 0 && !self.is_confirmed(previous)).then_some((previous, Retry::at(now)))
            }
        };
    }

    pub(crate) fn request_due(&self) -> Time {
        self.missing.map_or(Time::NEVER, |(_, retry)| retry.due)
    }

    /// The round to request now, if any, and the number of earlier attempts.
    pub(crate) fn next_request(&mut self, now: Time, resend: Duration) -> Option<(Round, u32)> {
        let (round, mut retry) = self.missing.take_if(|(_, retry)| retry.due <= now)?;
        let attempts = Some(retry.attempts).filter(|attempts| *attempts < RECORD_PATIENCE)?;
        retry.again(now, resend);
        self.missing = Some((round, retry));
        Some((round, attempts))
    }

    pub(crate) fn check(&self) {
        assert!(
            self.records.len() <= RECORDS_KEPT,
            "{} records are kept, above the limit of {RECORDS_KEPT}",
            self.records.len()
        );
    }

    pub(crate) fn check_state(&self, log: Option<LogId>, now: Time, resend: Duration) {
        for (round, Kept { signed, forwarded, confirmed }) in &self.records {
            assert_eq!(
                (Some(signed.record.log), signed.record.round),
                (log, *round),
                "a record is stored under the wrong log or round"
            );
            assert!(
                signed.provisional(),
                "the record of round {round} is kept without a majority of signatures"
            );
            assert!(
                *forwarded && *confirmed == signed.confirmed(),
                "the record of round {round} or its signatures were not forwarded"
            );
        }
        if let Some((round, retry)) = self.missing {
            assert!(
                round.0 > 0 && !self.is_confirmed(round),
                "the record of round {round} is requested although it is not missing"
            );
            assert!(
                retry.due <= now.after(resend),
                "the request for the record of round {round} is retried too late"
            );
        }
    }

    #[cfg(test)]
    pub(crate) fn overfill(&mut self, signed: SignedRecord) {
        let kept = Kept { signed, forwarded: true, confirmed: false };
        self.records.extend((0..100).map(|round| (Round(round), kept.clone())));
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use super::*;
    use crate::committee::tests::cast::{Stage, Step};
    use crate::machine::Effect;

    #[test]
    fn the_newest_64_records_are_kept_and_an_answer_has_16() {
        let (store, mut out) = (store(65, 1), Outbox::new());
        assert!(store.records.keys().map(|round| round.0).eq(2..=65));
        store.answer(PeerId::default(), Round(1), &mut out);
        assert_eq!(out.iter().count(), 16);
    }

    #[test]
    fn the_records_take_at_most_64_mib() {
        assert_eq!([32 << 20, (32 << 20) + 1].map(|bytes| store(2, bytes).records.len()), [2, 1]);
    }

    #[test]
    fn a_record_is_encoded_once_for_all_clients() {
        let mut out = Outbox::new();
        store(1, 1).forward([PeerId([1; 32]), PeerId([2; 32])].iter(), &mut out);
        let (Some(Effect::Send { bytes: one, .. }), Some(Effect::Send { bytes: other, .. })) =
            (out.pop(), out.pop())
        else {
            panic!("expected two messages")
        };
        assert!(Arc::ptr_eq(&one, &other));
    }

    fn store(rounds: u64, broadcast_len: usize) -> RecordStore {
        let (stage, mut store) = (Stage::at(Step::Finalized), RecordStore::default());
        for round in 1..=rounds {
            let mut signed = stage.machine.records()[0].clone();
            let record = Arc::make_mut(&mut signed.record);
            (record.round, record.broadcast) = (Round(round), alloc::vec![0; broadcast_len]);
            store.insert(signed);
        }
        store
    }
}
