//! Decides which of an aggregator's records go into its archive, and which ones it has to fetch for that.
//!
//! The machine keeps only the newest records, and asks only for the one that a header names. After a restart, or as a
//! standby, it can therefore lack others that the servers still have.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use zipnet_core::committee::RECORDS_KEPT;
use zipnet_core::signatures::history::History;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_link::control::Archive;

/// How often a gap or a provisional record is requested from the servers at once. Signatures can be late, so each later
/// record allows one more request, for as long as the servers keep the record.
const ATTEMPTS: usize = 4;
const REQUEST_PAUSE: Duration = Duration::from_secs(1);
/// The interval of further requests. During a stall, the next record may already displace the wanted one on the servers.
const RETRY_INTERVAL: Duration = Duration::from_secs(4);
/// How long a failing disk is left alone.
const FAILURE_PAUSE: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Archiving {
    /// The newest confirmed record that earlier processes have stored, unless they have left recent ones incomplete.
    resumed: Option<(LogId, Round)>,
    /// Those of the machine's records that are stored or being stored, and whether as confirmed.
    stored: BTreeMap<Digest, bool>,
    /// How often the servers were asked about each of the machine's records, or about the gap before it.
    attempts: BTreeMap<Digest, Attempts>,
    ask_at: Time,
    /// The newest unsaved history of each operator.
    histories: BTreeMap<PeerId, History>,
    /// When the next write may begin. `Time::NEVER` while one is under way.
    write_at: Time,
    /// Whether the last write has failed.
    pub(super) has_failed: bool,
}

#[derive(Debug, Default)]
struct Attempts {
    count: usize,
    last_at: Time,
}

/// What one write adds to the archive.
#[derive(Debug)]
pub(super) struct Batch(Vec<SignedRecord>, Vec<History>);

impl Batch {
    /// Blocks.
    pub(super) fn write(&self, archive: &dyn Archive) -> io::Result<()> {
        archive.add(&self.0)?;
        self.1.iter().try_for_each(|history| archive.add_history(history))
    }
}

impl Archiving {
    pub(super) fn new(resumed: Option<(LogId, Round)>) -> Self {
        Self { resumed, ..Self::default() }
    }

    /// Queues a verified history. Any peer can replay an older one, which must not displace it.
    pub(super) fn offer(&mut self, history: History) {
        if self.histories.get(&history.operator).is_none_or(|known| history.supersedes(known)) {
            self.histories.insert(history.operator, history);
        }
    }

    /// Starts a write, if one is due. `records` are the machine's, oldest first.
    pub(super) fn next_batch(&mut self, now: Time, records: &[&SignedRecord]) -> Option<Batch> {
        if now < self.write_at {
            return None;
        }
        // The newest record usually gets its last signatures at once, and replacing a stored one rewrites its file.
        let newest = records.last().filter(|newest| !newest.confirmed());
        let settled = &records[..records.len() - usize::from(newest.is_some())];
        let stored = BTreeMap::from_iter(settled.iter().map(|signed| (signed.digest, signed.confirmed())));
        let is_new = |signed: &&&SignedRecord| self.stored.get(&signed.digest) != stored.get(&signed.digest);
        let new = Vec::from_iter(settled.iter().filter(is_new).map(|signed| (*signed).clone()));
        if new.is_empty() && self.histories.is_empty() {
            return None;
        }
        (self.stored, self.write_at) = (stored, Time::NEVER);
        Some(Batch(new, std::mem::take(&mut self.histories).into_values().collect()))
    }

    /// Ends a write. Returns whether it is the first one in a row to fail.
    pub(super) fn finish(&mut self, now: Time, has_failed: bool) -> bool {
        self.write_at = if has_failed { now.after(FAILURE_PAUSE) } else { now };
        if has_failed {
            self.stored.clear();
        }

        let is_first_failure = has_failed && !self.has_failed;
        self.has_failed = has_failed;
        is_first_failure
    }

    /// Everything that may not be stored yet.
    pub(super) fn last_batch(self, records: &[&SignedRecord]) -> Batch {
        let is_stored = |signed: &SignedRecord| {
            self.write_at != Time::NEVER && self.stored.get(&signed.digest) == Some(&signed.confirmed())
        };
        let new = records.iter().copied().filter(|signed| !is_stored(signed)).cloned().collect();
        Batch(new, self.histories.into_values().collect())
    }

    /// The round from which to request records now, and the number of earlier attempts.
    pub(super) fn next_request(&mut self, now: Time, records: &[&SignedRecord]) -> Option<(Round, usize)> {
        if now < self.ask_at {
            return None;
        }
        self.attempts.retain(|digest, _| records.iter().any(|signed| signed.digest == *digest));

        let kept_by_servers = records.len().saturating_sub(RECORDS_KEPT)..records.len();
        let (digest, from) = kept_by_servers
            .filter(|at| self.may_ask(now, records, *at))
            .find_map(|at| Some((records[at].digest, self.lacks(records, at)?)))?;

        let attempts = self.attempts.entry(digest).or_default();
        let earlier = attempts.count;
        *attempts = Attempts { count: earlier + 1, last_at: now };
        self.ask_at = now.after(REQUEST_PAUSE);
        Some((from, earlier))
    }

    fn may_ask(&self, now: Time, records: &[&SignedRecord], at: usize) -> bool {
        let Some(attempts) = self.attempts.get(&records[at].digest) else { return true };
        let later_records = records.len() - 1 - at;
        attempts.count < ATTEMPTS + later_records || now.since(attempts.last_at) >= RETRY_INTERVAL
    }

    /// The first round of a gap before the record at this position, or its own if it lacks signatures.
    fn lacks(&self, records: &[&SignedRecord], at: usize) -> Option<Round> {
        let record = &records[at].record;
        let gap = match at.checked_sub(1).map(|before| records[before]) {
            Some(before) => (before.digest != record.previous).then(|| before.record.round.next()),
            None if record.previous == Digest::default() => None,
            None => {
                let last = self.resumed.filter(|(log, _)| *log == record.log).map(|(_, round)| round);
                Some(last.unwrap_or_default().next()).filter(|next| *next < record.round)
            }
        };
        gap.or((at + 1 < records.len() && !records[at].confirmed()).then_some(record.round))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zipnet_core::crypto::key::{Identity, NodeSecret};
    use zipnet_core::crypto::tree::Tree;
    use zipnet_core::signatures::history::Term;
    use zipnet_core::types::bitmap::Bitmap;
    use zipnet_core::wire::message::Record;

    use super::*;
    use crate::sample::peer;

    #[test]
    fn missing_signatures_are_requested_throughout_a_stall() {
        let first = unsigned(Round(1), Digest::default());
        let second = unsigned(Round(2), first.digest);
        let mut archiving = Archiving::default();

        let asks_at = |second_of_run: &u64| {
            let now = Time(0).after(Duration::from_secs(*second_of_run));
            archiving.next_request(now, &[&first, &second]).is_some()
        };

        assert_eq!(Vec::from_iter((0..20).filter(asks_at)), [0, 1, 2, 3, 4, 8, 12, 16]);
    }

    #[test]
    fn a_position_in_another_log_says_nothing_about_the_gap_before_the_first_record() {
        let fifth = unsigned(Round(5), Digest([4; 32]));

        for (log, from) in [(fifth.record.log, Round(3)), (LogId([2; 32]), Round(1))] {
            let mut archiving = Archiving::new(Some((log, Round(2))));
            assert_eq!(archiving.next_request(Time(0), &[&fifth]), Some((from, 0)));
        }
    }

    #[test]
    fn the_last_batch_repeats_a_write_that_has_not_finished() {
        let first = unsigned(Round(1), Digest::default());
        let second = unsigned(Round(2), first.digest);

        for (has_finished, unstored) in [(false, 2), (true, 1)] {
            let mut archiving = Archiving::default();
            archiving.next_batch(Time(0), &[&first, &second]).unwrap();
            if has_finished {
                archiving.finish(Time(0), false);
            }
            assert_eq!(archiving.last_batch(&[&first, &second]).0.len(), unstored);
        }
    }

    #[test]
    fn a_replayed_history_does_not_displace_a_queued_one() {
        let operator = Identity::from_secret(&NodeSecret::from_bytes([1; 32]));
        let term = Term { servers: [peer(1)].into(), until: [(LogId([1; 32]), Round(5))].into() };
        let history = |terms| {
            History::sign("acme".to_owned(), (1..=terms).map(|it| (it, term.clone())).collect(), &operator)
        };

        let mut archiving = Archiving::default();
        for terms in [1, 2, 1] {
            archiving.offer(history(terms));
        }
        assert_eq!(archiving.last_batch(&[]).1, [history(2)]);
    }

    fn unsigned(round: Round, previous: Digest) -> SignedRecord {
        SignedRecord::new(Arc::new(Record {
            log: LogId([1; 32]),
            round,
            header: Digest::default(),
            participants: Bitmap::new(2),
            servers: vec![peer(1), peer(2)],
            broadcast: Vec::new(),
            messages: Tree::default(),
            previous,
            aggregate: Digest::default(),
            partials: vec![Digest::default(); 2],
            index: round.0,
            chain: Digest::default(),
        }))
    }
}
