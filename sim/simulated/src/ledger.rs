//! Keeps the verdicts of coded rounds and, on request, follows every message to its fate.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::layout::params::RoundParams;
use zipnet_core::layout::slot::trimmed;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_core::types::id::Digest;
use zipnet_core::wire::broadcast::{Contents, Status};
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;
use zipnet_reports_format::delivery::{Delivery, Verdicts};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::supplement::Supplement;
use zipnet_sim_world::util::count;

#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// The fate of all messages, once they are no longer followed.
    settled: Option<Delivery>,
    /// By header. Slot rounds are kept only if messages are followed.
    rounds: BTreeMap<Digest, Opened>,
    first_rounds: u64,
    /// `None` unless messages are followed.
    messages: Option<BTreeMap<(NodeId, RequestId), Message>>,
}

#[derive(Debug)]
struct Opened {
    params: RoundParams,
    is_repeat: bool,
    /// Set once a coded round is finalized.
    status: Option<Status>,
    /// The digests of the messages in its record, once a client has confirmed it.
    listed: Option<BTreeSet<Digest>>,
}

#[derive(Debug)]
struct Message {
    bytes: u64,
    /// The digest of the bytes that a record would list.
    digest: Digest,
    /// How many first rounds had been opened when it was offered.
    first_rounds: u64,
    /// The headers that it was sealed for.
    sealed: Vec<Digest>,
    fate: Fate,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Pending,
    Reported(Outcome),
    Interrupted,
}

fn digest(bytes: &[u8]) -> Digest {
    Digest(*blake3::hash(bytes).as_bytes())
}

impl Ledger {
    pub(super) fn follow_messages(&mut self) {
        self.messages.get_or_insert_default();
    }

    /// Keeps the fate of the messages so far, and ignores later ones.
    pub(super) fn settle(&mut self) {
        self.settled = self.delivery();
        self.messages = None;
    }

    /// A client with these parameters is given a message.
    pub(super) fn offer(&mut self, node: NodeId, request: RequestId, params: &RoundParams, payload: &[u8]) {
        let Some(messages) = &mut self.messages else { return };
        let message = Message {
            bytes: count(payload.len()),
            digest: digest(if params.code().is_some() { payload } else { trimmed(payload) }),
            first_rounds: self.first_rounds,
            sealed: Vec::new(),
            fate: Fate::Pending,
        };
        messages.insert((node, request), message);
    }

    /// A node crashes or is told to stop. Only records decide the fate of its pending messages.
    pub(super) fn interrupt(&mut self, node: NodeId) {
        let Some(messages) = &mut self.messages else { return };
        for (_, message) in messages.range_mut((node, RequestId(0))..=(node, RequestId(u64::MAX))) {
            if message.fate == Fate::Pending {
                message.fate = Fate::Interrupted;
            }
        }
    }

    /// Takes in a node's event.
    pub(super) fn see(&mut self, node: NodeId, fact: Option<&Fact>, supplement: Option<Supplement<'_>>) {
        match (fact, supplement) {
            (_, Some(Supplement::Opened { header, digest })) => {
                self.open(digest, header.params, header.repeat.is_some());
            }
            (_, Some(Supplement::Finalized(record))) => self.finalize(record),
            (_, Some(Supplement::RecordSeen { record, confirmed: true, .. })) => self.confirm(record),
            (_, Some(Supplement::Sealed { header, request: Some(request) })) => {
                if let Some(message) = self.message(node, request) {
                    message.sealed.push(header);
                }
            }
            (Some(Fact::Published { request, outcome, .. }), _) => {
                if let Some(message) = self.message(node, *request).filter(|it| it.fate == Fate::Pending) {
                    message.fate = Fate::Reported(*outcome);
                }
            }
            _ => {}
        }
    }

    fn message(&mut self, node: NodeId, request: RequestId) -> Option<&mut Message> {
        self.messages.as_mut()?.get_mut(&(node, request))
    }

    fn open(&mut self, header: Digest, params: RoundParams, is_repeat: bool) {
        if (params.code().is_some() || self.messages.is_some()) && !self.rounds.contains_key(&header) {
            self.first_rounds += u64::from(!is_repeat);
            self.rounds.insert(header, Opened { params, is_repeat, status: None, listed: None });
        }
    }

    fn finalize(&mut self, record: &Record) {
        let Some(opened) = self.rounds.get_mut(&record.header) else { return };
        if opened.params.code().is_some() && opened.status.is_none() {
            opened.status = Contents::of(&opened.params, record).and_then(|contents| contents.status);
        }
    }

    fn confirm(&mut self, record: &Record) {
        let Some(opened) = self.rounds.get_mut(&record.header) else { return };
        if self.messages.is_some() && opened.listed.is_none() {
            let contents = Contents::of(&opened.params, record).unwrap_or_default();
            opened.listed = Some(contents.messages.iter().map(|message| digest(message.bytes())).collect());
        }
    }

    pub(super) fn is_repeat(&self, header: &Digest) -> bool {
        self.rounds.get(header).is_some_and(|opened| opened.is_repeat)
    }

    pub(super) fn verdicts(&self) -> Verdicts {
        let mut verdicts = Verdicts::default();
        for status in self.rounds.values().filter_map(|opened| opened.status) {
            let counts = if status.is_repeat { &mut verdicts.repeats } else { &mut verdicts.first };
            *counts.entry(status.verdict.name().to_owned()).or_default() += 1;
        }
        verdicts
    }

    /// `None` unless messages are followed.
    pub(super) fn delivery(&self) -> Option<Delivery> {
        let Some(messages) = &self.messages else { return self.settled };
        let rounds = || messages.values().map(|message| message.first_rounds);
        let first_rounds = rounds().min().zip(rounds().max()).map_or(0, |(first, last)| last - first + 1);
        let mut delivery = Delivery { first_rounds, ..Delivery::default() };
        for message in messages.values() {
            delivery.offered += 1;
            delivery.offered_bytes += message.bytes;
            let mut records =
                message.sealed.iter().filter_map(|header| self.rounds.get(header)?.listed.as_ref());
            let is_listed = records.any(|listed| listed.contains(&message.digest));
            let counter = match message.fate {
                Fate::Pending => &mut delivery.pending,
                Fate::Reported(Outcome::Landed) => &mut delivery.landed,
                Fate::Reported(Outcome::Collided) => &mut delivery.lost,
                Fate::Reported(Outcome::Unknown) => &mut delivery.unknown,
                Fate::Reported(Outcome::Dropped) => &mut delivery.dropped,
                Fate::Interrupted if is_listed => &mut delivery.interrupted_landed,
                Fate::Interrupted if message.sealed.is_empty() => &mut delivery.interrupted_queued,
                Fate::Interrupted => &mut delivery.interrupted_lost,
            };
            *counter += 1;
        }
        Some(delivery)
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Round;

    use super::*;

    #[test]
    fn only_a_confirmed_record_decides_an_interrupted_message() {
        let (header, params) = (Digest([1; 32]), RoundParams::DEFAULT);
        let mut ledger = Ledger::default();
        ledger.follow_messages();
        ledger.open(header, params, false);
        let landed = |request| Fact::Published {
            request: RequestId(request),
            outcome: Outcome::Landed,
            round: Round(1),
        };
        // Node 0 crashes. Its messages are reported, listed, sealed and queued. Node 1 goes on.
        for (node, request) in [(0, 1_u8), (0, 2), (0, 3), (0, 4), (1, 5)] {
            ledger.offer(node, RequestId(request.into()), &params, &[request, 0]);
        }
        for request in [1, 2, 3] {
            ledger.message(0, RequestId(request)).unwrap().sealed.push(header);
        }
        ledger.see(0, Some(&landed(1)), None);
        ledger.interrupt(0);
        ledger.see(0, Some(&landed(3)), None);
        ledger.rounds.get_mut(&header).unwrap().listed = Some([digest(&[1]), digest(&[2])].into());
        let expected = Delivery {
            offered: 5,
            offered_bytes: 10,
            first_rounds: 1,
            landed: 1,
            pending: 1,
            interrupted_landed: 1,
            interrupted_lost: 1,
            interrupted_queued: 1,
            ..Delivery::default()
        };
        assert_eq!(ledger.delivery(), Some(expected));
        assert_eq!(expected.per_million(), Some(500_000));
    }
}
