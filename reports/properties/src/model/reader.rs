//! The reference model of a reader: which records it may show, and in which order.

mod duties;

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::machine::Report;
use zipnet_core::reader::Config;
use zipnet_core::signatures::checkpoint::Note;
use zipnet_core::signatures::descriptor::Pins;
use zipnet_core::signatures::inclusion::InclusionProof;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::wire::broadcast::{Contents, Delivered};
use zipnet_core::wire::message::{Message, Record, RecordSignature};

use self::duties::Duties;
use super::turn::{Turn, Verdict, need};
use super::words::{Shown, are_most, is_roster, signers};
use crate::lite_set::LiteSet;

#[derive(Debug)]
pub(super) struct Reader {
    config: Config,
    pins: Pins,
    duties: Duties,
    /// Whether it shares a client's links, and the last round that the client knows to have a record.
    is_shared: bool,
    expected: Option<(LogId, Round)>,
    signatures: Shown,
    /// The records that it has reason to trust, and their rosters.
    credible: BTreeSet<Digest>,
    rosters: LiteSet<Vec<PeerId>>,
    shown: LiteMap<LogId, BTreeMap<Round, Digest>>,
    /// The last round of each log that it has shown as confirmed, or has resumed after.
    confirmed: LiteMap<LogId, Round>,
    /// The rounds before which it has reported a gap.
    gaps: BTreeSet<(LogId, Round)>,
}

impl Reader {
    pub(super) fn new(config: &Config, is_shared: bool) -> Self {
        let (pins, duties, signatures, credible, rosters, shown, confirmed, gaps) = Default::default();
        let (config, expected) = (config.clone(), None);
        Self {
            config,
            pins,
            duties,
            is_shared,
            expected,
            signatures,
            credible,
            rosters,
            shown,
            confirmed,
            gaps,
        }
    }

    pub(super) const fn expect(&mut self, log: LogId, round: Round) {
        self.expected = Some((log, round));
    }

    pub(super) fn pin(&mut self, pins: &Pins) {
        (self.config.pins, self.pins) = (pins.servers.clone(), pins.clone());
        self.duties.is_answered &= !self.is_shared;
    }

    pub(super) fn resume(&mut self, log: LogId, round: Round, digest: Digest) {
        // A position within the chain moves nothing: the reader still shows the records that it has chained.
        if self.start_after(log, round, digest) {
            self.shown.entry(log).or_default().insert(round, digest);
            self.confirm(log, round);
        }
    }

    pub(super) fn judge(&mut self, turn: &Turn<'_>) -> Verdict {
        if let Some((_, message)) = &turn.received {
            self.signatures.add(message);
            if let Message::Record { record, signatures } = message {
                self.examine(record, signatures);
            }
        }
        for report in turn.reports() {
            match report {
                Report::RecordsMissing { log, oldest, .. } => _ = self.gaps.insert((*log, *oldest)),
                Report::RecordSeen { record, digest, confirmed, note } => {
                    self.show(record, *digest, *confirmed)?;
                    self.check_receipt(record, note, *confirmed)?;
                }
                Report::RecordContradicted { evidence, .. } => need(
                    evidence.iter().all(|proof| proof.verify().is_ok()),
                    "reports an equivocation proof that an auditor rejects",
                )?,
                _ => {}
            }
        }
        self.judge_duties(turn)
    }

    fn examine(&mut self, record: &Record, signatures: &[RecordSignature]) {
        let (Config { pins, min_servers, params, .. }, digest) = (&self.config, record.digest());
        let signed = signers(signatures, record, digest);
        let vouch = |trusted: &Vec<PeerId>| {
            are_most(trusted.iter().filter(|server| signed.contains(server)).count(), trusted.len())
        };
        let is_vouched = if pins.is_empty() {
            self.rosters.is_empty() || self.rosters.iter().any(vouch)
        } else {
            vouch(pins)
        };
        if is_vouched
            && !self.pins.suspended
            && vouch(&record.servers)
            && signed.len() == signatures.len()
            && record.round.0 > 0
            && is_roster(&record.servers)
            && pins.iter().all(|pin| record.servers.contains(pin))
            && min_servers.is_none_or(|floor| record.servers.len() >= floor as usize)
            && Contents::of(params, record).is_some_and(|contents| contents.tree() == record.messages)
        {
            self.credible.insert(digest);
            self.rosters.insert(record.servers.clone());
        }
    }

    fn show(&mut self, record: &Record, digest: Digest, confirmed: bool) -> Verdict {
        need(self.credible.contains(&digest), "shows a record that it has no reason to trust")?;
        need(self.signatures.suffice(record, digest, confirmed), "shows a record without enough signatures")?;
        let (shown, is_after_gap) =
            (self.shown.entry(record.log).or_default(), self.gaps.contains(&(record.log, record.round)));
        // The duties check that only an authentic record replaces provisional ones.
        if !confirmed || shown.get(&record.round) != Some(&digest) {
            let last = self.confirmed.get(&record.log).copied();
            let parent = shown.iter().rfind(|(_, shown)| **shown == record.previous).map(|(round, _)| *round);
            // A provisional record before a gap is not refuted, and may still be confirmed.
            let is_before_gap = |round: &Round| is_after_gap && *round < record.round;
            shown.retain(|round, _| Some(*round) <= last.max(parent) || is_before_gap(round));
        }
        let follows = shown
            .last_key_value()
            .is_none_or(|(round, last)| *round < record.round && (*last == record.previous || is_after_gap));
        let before = shown.insert(record.round, digest);
        if confirmed {
            self.confirm(record.log, record.round);
        }
        match before {
            Some(before) => need(before == digest && confirmed, "shows a round twice"),
            None => need(follows, "shows a record that does not follow the last one, and reports no gap"),
        }
    }

    fn confirm(&mut self, log: LogId, round: Round) {
        let last = self.confirmed.entry(log).or_default();
        *last = round.max(*last);
    }

    /// An auditor accepts the receipt for a record's last message exactly if the record is confirmed.
    fn check_receipt(&self, record: &Record, note: &Note, confirmed: bool) -> Verdict {
        let contents = Contents::of(&self.config.params, record).unwrap_or_default();
        let messages: Vec<_> = contents.messages.iter().map(Delivered::bytes).collect();
        let receipts = InclusionProof::all(&messages, note).or(Err("shows a note for other messages"))?;
        let Some(receipt) = receipts.last() else { return Ok(()) };
        let read: InclusionProof = receipt.to_string().parse().or(Err("makes an unreadable receipt"))?;
        let is_valid = read.verify(&record.servers) == Ok((record.log, record.round));
        need(is_valid == confirmed, "makes a receipt that disagrees with the record's confirmation")
    }
}

#[cfg(test)]
mod tests;
