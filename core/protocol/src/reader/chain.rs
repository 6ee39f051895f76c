//! Puts the accepted records of one log in order, and decides when each is delivered.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::{SEEN_MAX, SIGNED_MAX, UNCONFIRMED_MAX};
use crate::machine::{Outbox, Report};
use crate::signatures::evidence::Contradiction;
use crate::signatures::signed::{SignedRecord, Verified};
use crate::types::id::{Digest, LogId, PeerId, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Record, RecordSignature};

/// The records of one log.
#[derive(Debug, Default)]
pub(super) struct Chain {
    /// The first round wanted; `None`: any.
    pub(super) from: Option<Round>,
    /// The digests of the newest accepted records.
    pub(super) seen: BTreeMap<Round, Seen>,
    /// The first valid signature of each trusted server, for the newest rounds; `None` once its equivocation is
    /// reported.
    pub(super) signed: BTreeMap<Round, BTreeMap<PeerId, Option<Verified<RecordSignature>>>>,
    /// The accepted records that are unconfirmed or undelivered.
    pub(super) kept: BTreeMap<Round, Kept>,
    /// The last record that is chained.
    pub(super) tip: Option<(Round, Digest)>,
    /// The tip is a saved position that no record has matched yet.
    pub(super) is_resumed: bool,
    /// The last chained round whose record is confirmed, or precedes a confirmed one.
    pub(super) authentic: Option<Round>,
    /// Provisional records were replaced, and none is chained until an authentic one has been. The majority could
    /// otherwise send them again while that one waits for its predecessor.
    pub(super) is_disputed: bool,
    /// Since when a record has been waiting for its predecessor.
    pub(super) waiting: Option<Time>,
}

/// The rules for chaining a record that does not directly follow the tip.
#[derive(Clone, Copy, Debug)]
pub(super) struct Growth {
    /// How long the first record waits for earlier ones.
    pub(super) start: Duration,
    /// How long a later record waits for its predecessor.
    pub(super) gap: Duration,
    pub(super) is_only_log: bool,
    /// See [`Check::GapsConfirmed`].
    pub(super) is_strict: bool,
}

/// The chain links of an accepted record, which outlast the record itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seen {
    pub(super) digest: Digest,
    pub(super) previous: Digest,
    /// A conflicting record was reported.
    pub(super) contradicted: bool,
}

/// An accepted record with its signatures.
#[derive(Clone, Debug)]
pub(super) struct Kept {
    pub(super) signed: SignedRecord,
    /// The peer that sent it.
    pub(super) from: PeerId,
    pub(super) stage: Stage,
}

/// A record's progress toward delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Its predecessor is not known.
    Held,
    /// It is chained, and has been waiting for its last signatures since this time.
    Chained(Time),
    /// It was delivered as provisional.
    Shown,
}

impl Chain {
    /// Stores a record. Returns false if there is no room for it.
    pub(super) fn keep(&mut self, kept: Kept, previous: Digest, kept_max: usize) -> bool {
        let (round, digest) = (kept.signed.record.round, kept.signed.digest);
        if self.kept.len() >= kept_max {
            // Earlier records take priority. An evicted one is requested again.
            match self.kept.last_key_value() {
                Some((last, held)) if round < *last && held.stage == Stage::Held => self.discard(*last),
                Some(_) | None => return false,
            }
        }
        self.remember(round, Seen { digest, previous, contradicted: false });
        self.kept.insert(round, kept);
        true
    }

    /// Remembers a trusted server's signature. Returns an equivocation proof if it has signed another record of the
    /// round.
    pub(super) fn note(&mut self, signature: Verified<RecordSignature>) -> Option<Contradiction> {
        let known = self.signed.entry(signature.round).or_default();
        let first = known.entry(signature.server).or_insert(Some(signature));
        let pair = first.take_if(|first| first.record != signature.record);
        if self.signed.len() > SIGNED_MAX {
            self.signed.pop_first();
        }
        pair.map(|one| Contradiction { one: one.into_inner(), other: signature.into_inner() })
    }

    pub(super) fn remember(&mut self, round: Round, seen: Seen) {
        if self.seen.len() == SEEN_MAX {
            self.seen.pop_first();
        }
        self.seen.insert(round, seen);
    }

    /// Whether a record of this round could exist, which it cannot between a record and its predecessor.
    pub(super) fn has_room_at(&self, round: Round) -> bool {
        let before = self.seen.range(..round).next_back();
        let after = self.seen.range(round..).next();
        match (before, after) {
            (Some((_, before)), Some((_, after))) => after.previous != before.digest,
            (Some(_) | None, None) | (None, Some(_)) => true,
        }
    }

    pub(super) fn resumes_at(&self, round: Round) -> bool {
        self.is_resumed && self.tip.is_some_and(|(tip, _)| tip == round)
    }

    /// What is known of the round of a record. A saved position is not signed, so a record cannot contradict it.
    pub(super) fn compare(&mut self, round: Round, digest: Digest) -> Option<Seen> {
        self.is_resumed &= self.tip != Some((round, digest));
        self.seen.get(&round).copied().filter(|_| !self.resumes_at(round))
    }

    /// Whether a kept record or one of its descendants is confirmed.
    fn is_authentic(&self, round: Round, mut digest: Digest) -> bool {
        self.kept.range(round..).any(|(_, Kept { signed, .. })| {
            if signed.record.previous == digest {
                digest = signed.digest;
            }
            signed.digest == digest && signed.confirmed()
        })
    }

    /// The last chained round that is authentic, including those whose confirmation is not delivered yet.
    pub(super) fn settled(&self) -> Option<Round> {
        let confirmed =
            self.kept.iter().rfind(|(_, kept)| kept.stage != Stage::Held && kept.signed.confirmed());
        self.authentic.max(confirmed.map(|(round, _)| *round))
    }

    /// The round from which on the chain may be forged, unless its tip is authentic.
    pub(super) fn first_unsettled(&self) -> Option<Round> {
        let ((tip, _), settled) = (self.tip?, self.settled());
        (Some(tip) > settled).then(|| settled.map(Round::next).or(self.from).unwrap_or(Round(1)))
    }

    /// Removes the provisional records that contradict this one, if it is authentic. Returns whether it prevails.
    pub(super) fn make_way_for(&mut self, signed: &SignedRecord) -> bool {
        let (&Record { round, previous, .. }, settled) = (&*signed.record, self.settled());
        let prevails = Some(round) > settled
            && Some(round) >= self.from
            && (signed.confirmed() || self.is_authentic(round, signed.digest))
            && self.seen.get(&round).is_none_or(|rival| !self.is_authentic(round, rival.digest));
        if !prevails {
            return false;
        }
        self.discard(round);
        let extends = |&(tip, last): &(Round, Digest)| tip < round && last == previous;
        if let Some((tip, _)) = self.tip.filter(|tip| Some(tip.0) > settled && !extends(tip)) {
            let mut earlier = self.seen.range(..round).take_while(|(at, _)| **at < tip);
            let parent = earlier.find(|(_, seen)| seen.digest == previous).map(|(at, _)| *at);
            if round.0.saturating_sub(1) <= tip.0 || parent.is_some() || previous == Digest::default() {
                self.rewind(parent.filter(|at| Some(*at) >= self.from).max(settled));
                self.is_disputed = true;
            }
        }
        // Nor may a held record between it and its predecessor delay it.
        let parent = self.seen.range(..round).rfind(|(_, seen)| seen.digest == previous).map(|(at, _)| *at);
        let between = self.kept.range(..round).filter(|(at, kept)| {
            parent.is_some_and(|parent| parent < **at)
                && kept.stage == Stage::Held
                && !kept.signed.confirmed()
        });
        Vec::from_iter(between.map(|(at, _)| *at)).into_iter().for_each(|at| self.discard(at));
        true
    }

    /// Drops the chained records after this round.
    pub(super) fn rewind(&mut self, last: Option<Round>) {
        let (first, Some((tip, _))) = (self.from, self.tip.filter(|(tip, _)| Some(*tip) > last)) else {
            return;
        };
        let stays = |round: Round| Some(round) < first || Some(round) <= last || round > tip;
        self.kept.retain(|round, _| stays(*round));
        self.seen.retain(|round, _| stays(*round));
        self.tip = last.map(|last| (last, self.seen.get(&last).map(|seen| seen.digest).unwrap_or_default()));
    }

    /// Drops a held record. It is requested again.
    fn discard(&mut self, round: Round) {
        self.kept.remove(&round);
        self.seen.remove(&round);
    }

    /// Chains the held records that follow the tip, and crosses or discards at a gap whose wait is over.
    pub(super) fn grow(&mut self, log: LogId, now: Time, growth: Growth, out: &mut Outbox) {
        loop {
            let held = self.kept.iter().find(|(_, kept)| kept.stage == Stage::Held);
            let Some((&round, kept)) = held else {
                self.waiting = None;
                return;
            };
            let (previous, digest, from) = (kept.signed.record.previous, kept.signed.digest, kept.from);
            let since = *self.waiting.get_or_insert(now);
            let has_no_gap = previous == Digest::default()
                || self.seen.range(..round).any(|(_, earlier)| earlier.digest == previous);
            let (follows, forks, wanted, patience) = match self.tip {
                None => (has_no_gap || self.from == Some(round), false, self.from, growth.start),
                Some((tip, last)) => {
                    let next = tip.0.checked_add(1).map(Round);
                    (
                        previous == last,
                        previous != last && (has_no_gap || next == Some(round)),
                        next,
                        growth.gap,
                    )
                }
            };
            if forks && !self.is_resumed {
                self.discard(round);
                out.refuse("record", Refused::WrongPrevious, from);
                continue;
            }
            let has_waited = since.after(patience) <= now;
            let base = self.authentic.or(self.from).unwrap_or_default();
            let may_lead = !self.is_disputed && round.0.saturating_sub(base.0) <= UNCONFIRMED_MAX;
            if (follows || forks || has_waited) && (!growth.is_strict || self.is_authentic(round, digest)) {
                (self.authentic, self.is_disputed) = (Some(round), false);
            } else if !(follows && may_lead && (self.tip.is_some() || growth.is_only_log)) {
                if !has_waited {
                    return;
                }
                self.discard(round);
                continue;
            }
            if let Some(from) = wanted.filter(|_| !follows) {
                out.report(Report::RecordsMissing { log, from, oldest: round });
            }
            if let Some((position, _)) = self.tip
                && self.is_resumed
                && !follows
            {
                // Nothing has vouched for the saved position, so the true record of its round is no contradiction.
                self.seen.remove(&position);
            }
            self.is_resumed = false;
            self.tip = Some((round, digest));
            self.waiting = None;
            if let Some(kept) = self.kept.get_mut(&round) {
                kept.stage = Stage::Chained(now);
            }
        }
    }

    /// Delivers chained records in order: once confirmed, or as provisional after `patience`.
    pub(super) fn show(&mut self, now: Time, patience: Duration, shown_max: usize, out: &mut Outbox) {
        let mut in_order = true;
        let mut done = Vec::new();
        for (round, kept) in &mut self.kept {
            let confirmed = kept.signed.confirmed();
            let show = match kept.stage {
                Stage::Held => break,
                Stage::Shown => confirmed,
                Stage::Chained(since) => {
                    in_order &= confirmed || since.after(patience) <= now;
                    in_order
                }
            };
            if show {
                let (record, digest) = (Arc::clone(&kept.signed.record), kept.signed.digest);
                out.report(Report::RecordSeen { record, digest, confirmed, note: kept.signed.note().into() });
                kept.stage = Stage::Shown;
            }
            if confirmed && show {
                done.push(*round);
            }
        }
        for round in done {
            self.authentic = self.authentic.max(Some(round));
            self.kept.remove(&round);
        }
        let shown: Vec<Round> = self
            .kept
            .iter()
            .filter(|(_, kept)| kept.stage == Stage::Shown)
            .map(|(round, _)| *round)
            .collect();
        for round in shown.iter().rev().skip(shown_max) {
            self.kept.remove(round);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::committee::tests::cast::{LOG, Stage as Committee, Step};

    #[test]
    fn a_provisional_record_is_at_most_64_rounds_ahead() {
        let committee = Committee::at(Step::Finalized);
        let growth =
            Growth { start: Duration::ZERO, gap: Duration::ZERO, is_only_log: true, is_strict: true };
        for (round, tip) in [(74, 74), (75, 10)] {
            let record =
                Record { round: Round(round), ..Record::clone(&committee.machine.records()[0].record) };
            let (previous, signed) = (record.previous, SignedRecord::new(Arc::new(record)));
            let mut chain =
                Chain { tip: Some((Round(10), previous)), authentic: Some(Round(10)), ..Chain::default() };
            assert!(chain.keep(Kept { signed, from: PeerId::default(), stage: Stage::Held }, previous, 1));
            chain.grow(LOG, Time(0), growth, &mut Outbox::new());
            assert_eq!(chain.tip.map(|(round, _)| round.0), Some(tip));
        }
    }
}
