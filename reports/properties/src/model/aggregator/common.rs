//! Models what aggregators and relays do alike: they accept envelopes, and keep, forward and request records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use zipnet_core::aggregator::{RECORD_BYTES_KEPT, RECORDS_KEPT};
use zipnet_core::crypto::key::Signature;
use zipnet_core::machine::{Input, Report};
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Envelope, Header, Message, Record, RecordSignature};
use zipnet_core::wire::registry::ClientRegistry;

use crate::model::signatures::is_signed_by;
use crate::model::turn::{Broken, Turn, Verdict, exactly, need};
use crate::model::words::{are_most, signatures, signers};

/// For how many headers rosters and disclaimers are kept, and for how many topics countersignatures are.
pub(in crate::model) const HEADERS_KEPT: usize = 64;
pub(in crate::model) const TOPICS_KEPT: usize = 128;
/// The most sets of disclaimers, and the most records, in one answer.
pub(in crate::model) const DISCLAIMED_PER_ANSWER: usize = 4;
const RECORDS_PER_ANSWER: usize = 16;

/// Checks that a message is refused for its kind exactly if its sender may not send that kind.
#[track_caller]
pub(in crate::model) fn judge_sender(may_send: bool, turn: &Turn<'_>) -> Verdict {
    let is_refused = turn.reports().any(|it| matches!(it, Report::Refused { kind: "message", .. }));
    exactly(&[(may_send, "its sender has no role for it")], !is_refused, "handle a message")
}

/// Checks that received bytes which are no message are refused.
pub(in crate::model) fn judge_malformed(turn: &Turn<'_>) -> Verdict {
    let is_undecoded = matches!(turn.common, Some(Input::Received { .. })) && turn.received.is_none();
    need(
        !is_undecoded || turn.refusal().is_some() || turn.relay_received().is_some(),
        "accepts a malformed message",
    )
}

/// Whether a request is granted that is limited to one per resend interval. If so, `last` becomes `now`.
pub(in crate::model) fn is_granted(last: &mut Option<Time>, resend: Duration, now: Time) -> bool {
    let is_due = last.is_none_or(|at| at.after(resend) <= now);
    *last = if is_due { Some(now) } else { *last };
    is_due
}

/// A client's position in the registry, if its envelope fits that and the header with this digest.
pub(in crate::model) fn place_of(
    (header, digest): (&Header, Digest),
    clients: &ClientRegistry,
    (client, envelope): (&PeerId, &Envelope),
) -> Option<u32> {
    let fits = (envelope.log, envelope.round, envelope.header) == (header.log, header.round, digest)
        && (envelope.epoch, envelope.body.len())
            == (clients.get(client)?.epoch, header.params.vector_bytes());
    clients.index_of(client).filter(|_| fits)
}

/// By position: the signature of the folded envelope, and whether the client has sent a different envelope since.
#[derive(Debug, Default)]
pub(in crate::model) struct Envelopes(BTreeMap<u32, (Signature, bool)>);

impl Envelopes {
    /// A first envelope is accepted while the fold is open, and a copy of it at any time. `place` is `None` for an
    /// envelope that is invalid, or whose sender may not take part.
    pub(in crate::model) fn judge(&mut self, place: Option<u32>, is_open: bool, turn: &Turn<'_>) -> Verdict {
        let Some((client, Message::Envelope(envelope))) = &turn.received else { return Ok(()) };
        let is_accepted = turn.refusal().is_none();
        let Some((first, has_differed)) = place.and_then(|place| self.0.get_mut(&place)) else {
            self.0.extend(place.filter(|_| is_accepted).map(|place| (place, (envelope.signature, false))));
            let conditions =
                [(place.is_some(), "it is invalid or not awaited"), (is_open, "the fold is over")];
            return exactly(&conditions, is_accepted, "accept an envelope");
        };
        let is_copy = *first == envelope.signature && is_signed_by(envelope, client);
        *has_differed |= !is_copy;
        need(
            is_accepted == is_copy || (is_copy && *has_differed),
            "misjudges whether an envelope is a resend",
        )
    }
}

/// The records of one log.
#[derive(Debug, Default)]
pub(in crate::model) struct Records {
    kept: BTreeMap<Round, Kept>,
    /// The record that it has to ask for, when it does so next, and how often it has asked.
    missing: Option<(Round, Time, u32)>,
}

#[derive(Debug)]
struct Kept {
    /// Without its broadcast, which has this many `bytes`.
    record: Record,
    bytes: usize,
    digest: Digest,
    signed: BTreeSet<PeerId>,
}

impl Records {
    pub(in crate::model) fn roster(&self, round: Round) -> Option<&Vec<PeerId>> {
        self.kept.get(&round).map(|kept| &kept.record.servers)
    }

    pub(in crate::model) fn is_confirmed(&self, round: Round) -> bool {
        self.kept.get(&round).is_some_and(|kept| kept.signed.len() == kept.record.servers.len())
    }

    /// Checks that exactly the valid records and signatures are accepted, and that `listeners` get each record once,
    /// and its signatures once more when they are complete. Returns the header of a new record.
    pub(in crate::model) fn hear(
        &mut self,
        message: &Message,
        log: Option<LogId>,
        is_credible: impl FnOnce(&Record, &BTreeSet<PeerId>) -> bool,
        listeners: impl Iterator<Item = PeerId>,
        turn: &Turn<'_>,
    ) -> Result<Option<Digest>, Broken> {
        let (more, mut new) = (signatures(message), None);
        let (is_valid, news) = match message {
            Message::Record { record, .. } if Some(record.log) != log => (false, None),
            Message::Record { record, .. } => match (self.kept.get(&record.round), record.digest()) {
                (Some(kept), digest) if kept.digest == digest => self.sign(more),
                (Some(_), _) => (false, None),
                (None, digest) => {
                    let signed = signers(more, record, digest);
                    let has_majority =
                        signed.len() == more.len() && are_most(signed.len(), record.servers.len());
                    new = (has_majority && is_credible(record, &signed)).then_some(record.header);
                    (new.is_some(), new.and_then(|_| self.insert(record, digest, signed)))
                }
            },
            _ => self.sign(more),
        };
        let conditions = [(is_valid, "it lacks valid signatures, or contradicts what is known")];
        exactly(&conditions, turn.refusal().is_none(), "accept a record")?;
        let is_news = |it: &Message| {
            Some(signatures(it).len()) == news && matches!(it, Message::Record { .. }) == new.is_some()
        };
        let owed: BTreeSet<PeerId> = listeners.filter(|_| news.is_some()).collect();
        let sent = turn.sent.iter().filter(|(_, it)| !signatures(it).is_empty()).count();
        need(
            turn.told(is_news) == owed && sent <= owed.len(),
            "does not forward exactly what is new of a record",
        )?;
        self.missing = self.missing.filter(|(round, ..)| !self.is_confirmed(*round));
        Ok(new)
    }

    /// Returns the number of signatures to forward, unless the record is too old to be kept.
    fn insert(&mut self, record: &Record, digest: Digest, signed: BTreeSet<PeerId>) -> Option<usize> {
        let (round, bytes, record) = (record.round, record.broadcast.len(), record.clone());
        self.kept.insert(
            round,
            Kept { record: Record { broadcast: Vec::new(), ..record }, bytes, digest, signed },
        );
        while self.kept.len() > RECORDS_KEPT
            || (self.kept.len() > 1
                && self.kept.values().map(|it| it.bytes).sum::<usize>() > RECORD_BYTES_KEPT)
        {
            self.kept.pop_first();
        }
        self.kept.get(&round).map(|kept| kept.signed.len())
    }

    /// Returns whether all signatures are valid, and the number to forward if they confirm a record.
    fn sign(&mut self, more: &[RecordSignature]) -> (bool, Option<usize>) {
        let kept =
            more.first().and_then(|one| self.kept.get_mut(&one.round).filter(|it| it.digest == one.record));
        let Some(Kept { record, digest, signed, .. }) = kept else { return (true, None) };
        let (valid, before, all) = (signers(more, record, *digest), signed.len(), record.servers.len());
        let are_valid = valid.len() == more.len();
        signed.extend(valid.into_iter().filter(|_| are_valid));
        (are_valid, (before < all && signed.len() == all).then_some(all))
    }

    /// Checks the answer to a request for the records from `first` on. `None` if the request comes too soon.
    pub(in crate::model) fn judge_answer(&self, first: Option<Round>, turn: &Turn<'_>) -> Verdict {
        let owed = first.into_iter().flat_map(|first| self.kept.range(first..).take(RECORDS_PER_ANSWER));
        let sent = turn.sent.iter().filter_map(|(_, sent)| match &**sent {
            Message::Record { record, signatures } => Some((record.round, signatures.len())),
            _ => None,
        });
        need(
            sent.eq(owed.map(|(round, kept)| (*round, kept.signed.len()))),
            "does not answer exactly one request per resend interval with the records that it has",
        )
    }

    /// A new header names `last` as finalized. A young request for the signatures of an earlier record goes on.
    pub(in crate::model) fn expect(&mut self, last: Round, now: Time) {
        let goes_on = |(round, _, asked): &(Round, Time, u32)| {
            *round < last && self.kept.contains_key(round) && *asked < 3
        };
        let new = (last > Round(0) && !self.is_confirmed(last)).then_some((last, now, 0));
        self.missing = self.missing.filter(goes_on).map(|(round, _, asked)| (round, now, asked)).or(new);
    }

    /// The record that it has to ask for in this step. It asks five times, once per resend interval.
    pub(in crate::model) fn due(
        &mut self,
        resend: Duration,
        turn: &Turn<'_>,
    ) -> Result<Option<Round>, Broken> {
        self.missing.take_if(|(_, at, asked)| *at <= turn.now && *asked == 5);
        let Some((round, at, asked)) = &mut self.missing else { return Ok(None) };
        let is_due = *at <= turn.now;
        if is_due {
            (*at, *asked) = (turn.now.after(resend), *asked + 1);
        }
        turn.by(*at, "ask for a record again")?;
        Ok(is_due.then_some(*round))
    }
}
