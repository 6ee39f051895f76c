//! Keeps records, disclaimers and farewells, and passes them to a relay's clients. Clients verify all of them.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

use super::{Relay, accepted};
use crate::aggregator::{DISCLAIMED_PER_ANSWER, HEADERS_KEPT, RecordStore};
use crate::checks::Checks;
use crate::machine::{Handled, Outbox};
use crate::signatures::signed::SignedRecord;
use crate::types::id::{LogId, PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Header, Message, Record, RecordSignature};

#[derive(Debug, Default)]
pub(super) struct Outcomes {
    /// The log of the newest assignment or, before the first one, of the first record.
    pub(super) log: Option<LogId>,
    pub(super) records: RecordStore,
    /// The newest [`Message::Disclaimed`] with their rounds, in order of arrival.
    disclaimed: VecDeque<(Round, Message)>,
    /// The newest [`Message::Retired`], which has all farewells.
    retired: Option<Message>,
    /// When the aggregators were last asked for a record that a client wanted.
    asked_at: Option<Time>,
}

impl Outcomes {
    /// A header is live: follows its log, and requests the record that it names if that is missing.
    pub(super) fn expect(&mut self, header: &Header, now: Time) {
        if self.log.replace(header.log).is_some_and(|log| log != header.log) {
            (self.records, self.disclaimed) = Default::default();
        }
        self.records.expect(header.previous.round, now);
    }

    /// Sends a newly linked client what it may have missed.
    pub(super) fn greet(&self, client: PeerId, out: &mut Outbox) {
        self.retired.iter().for_each(|message| out.send(client, message));
        self.send_disclaimed(client, Round(0), out);
    }

    fn send_disclaimed(&self, client: PeerId, from: Round, out: &mut Outbox) {
        let newest = self.disclaimed.iter().rev().filter(|(round, _)| *round >= from);
        newest.take(DISCLAIMED_PER_ANSWER).for_each(|(_, message)| out.send(client, message));
    }
}

impl<C: Checks> Relay<C> {
    /// Handles an aggregator's message that is meant for all clients.
    #[expect(clippy::wildcard_enum_match_arm, reason = "every other kind of message is refused")]
    pub(super) fn outcome(&mut self, message: Message, out: &mut Outbox) -> Handled {
        let outcomes = &mut self.outcomes;
        match message {
            Message::Record { record, signatures } => {
                self.record(record, &signatures).map_err(|reason| ("record", reason))?;
            }
            Message::RecordSigned { signatures } => {
                let added = outcomes.records.add_signatures(&signatures, &self.checks);
                added.map_err(|reason| ("record-signature", reason))?;
            }
            Message::Disclaimed { ref disclaimers } => {
                let round = disclaimers.first().ok_or(("disclaimed", Refused::Malformed))?.round;
                // Standbys send the same ones.
                if outcomes.disclaimed.iter().all(|(_, known)| *known != message) {
                    out.send_all(self.clients.keys(), &message);
                    if outcomes.disclaimed.len() == HEADERS_KEPT {
                        outcomes.disclaimed.pop_front();
                    }
                    outcomes.disclaimed.push_back((round, message));
                }
            }
            Message::Retired { .. } => {
                if outcomes.retired.as_ref() != Some(&message) {
                    out.send_all(self.clients.keys(), &message);
                    outcomes.retired = Some(message);
                }
            }
            _ => return Err(("message", Refused::WrongRole)),
        }
        self.outcomes.records.forward(self.clients.keys(), out);
        Ok(())
    }

    fn record(&mut self, record: Record, signatures: &[RecordSignature]) -> Result<(), Refused> {
        if *self.outcomes.log.get_or_insert(record.log) != record.log {
            return Err(Refused::WrongLog);
        }
        let mut signed = SignedRecord::new(Arc::new(record));
        match self.outcomes.records.digest_of(signed.record.round) {
            Some(known) if known != signed.digest => Err(Refused::Equivocation),
            Some(_) => self.outcomes.records.add_signatures(signatures, &self.checks),
            None => {
                signed.add(signatures, &self.checks)?;
                if !signed.provisional() {
                    return Err(Refused::BadSignature);
                }
                self.current.iter_mut().for_each(|current| current.end(signed.record.header));
                self.outcomes.records.insert(signed);
                Ok(())
            }
        }
    }

    /// Answers a client at most once per resend interval. Requests to the aggregators for missing records have the same
    /// limit.
    pub(super) fn records_wanted(&mut self, peer: PeerId, from: Round, out: &mut Outbox) {
        let (now, resend, outcomes) = (self.now, self.config.resend, &mut self.outcomes);
        let is_due = |last: Option<Time>| last.is_none_or(|at| at.after(resend) <= now);
        let Some(client) = self.clients.get_mut(&peer).filter(|client| is_due(client.served)) else { return };
        client.served = Some(now);
        outcomes.records.answer(peer, from, out);
        outcomes.send_disclaimed(peer, from, out);
        let is_confirmed =
            outcomes.records.iter().any(|(record, _, confirmed)| record.round == from && confirmed);
        if !is_confirmed && is_due(outcomes.asked_at) {
            outcomes.asked_at = Some(now);
            out.send_all(accepted(&self.uplinks), &Message::RecordsWanted { from });
        }
    }
}
