//! The log entries behind the newest records, kept for audits.
//!
//! A record names its aggregate and partials by digest, and its chain covers every command since the previous record.
//! An auditor with those commands can therefore verify the record without trusting a server, as the implementation in
//! `tests/reference` does. Each server keeps them outside the replicated state, and the protocol does not depend on
//! them.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::committee::RECORDS_KEPT;
use crate::crypto::digest::chain_digest;
use crate::types::id::Round;
use crate::wire::message::Record;

/// The most bytes of commands that a server keeps for audits. A single round that exceeds this is not kept.
pub(crate) const PART_BYTES_MAX: usize = 64 << 20;

/// Commands with their positions in the log.
pub type Entries = Vec<(u64, Arc<[u8]>)>;

/// The command entries of the newest rounds. A round's entries are those after the previous record, up to its own.
#[derive(Debug, Default)]
pub struct Parts {
    /// The finalized rounds, oldest first.
    kept: VecDeque<(Round, Entries)>,
    /// The entries since the newest record, or `None` if some are missing.
    current: Option<Entries>,
    /// The total length of the commands in `kept` and `current`.
    bytes: usize,
}

impl Parts {
    /// Starts at the beginning of a log. In contrast, `default` keeps nothing until the next record.
    #[must_use]
    pub fn new() -> Self {
        Self { current: Some(Entries::new()), ..Self::default() }
    }

    /// Forgets everything, because a snapshot has left a gap in the entries.
    pub(crate) fn skip(&mut self) {
        *self = Self::default();
    }

    /// Appends the next command entry.
    pub(crate) fn enter(&mut self, index: u64, command: &[u8]) {
        let Some(current) = &mut self.current else { return };
        current.push((index, command.into()));
        self.bytes = self.bytes.saturating_add(command.len());
        self.shrink();
    }

    /// Notes that the last entry finalized `round`.
    pub(crate) fn finalized(&mut self, round: Round) {
        if let Some(entries) = self.current.replace(Entries::new()) {
            self.kept.push_back((round, entries));
        }
        self.shrink();
    }

    /// Enforces the limits by dropping the oldest rounds first, and the unfinished one last.
    fn shrink(&mut self) {
        while self.bytes > PART_BYTES_MAX || self.kept.len() > RECORDS_KEPT {
            let oldest = self.kept.pop_front().map(|(_, entries)| entries);
            let Some(entries) = oldest.or_else(|| self.current.take()) else { return };
            let bytes = entries.iter().map(|(_, command)| command.len()).fold(0, usize::saturating_add);
            self.bytes = self.bytes.saturating_sub(bytes);
        }
    }

    /// Asserts that the entries fit the newest record.
    pub(crate) fn check_state(&self, newest: Option<&Record>) {
        let all = self.kept.iter().map(|(_, entries)| entries).chain(&self.current).flatten();
        assert_eq!(
            self.bytes,
            all.map(|(_, command)| command.len()).sum::<usize>(),
            "the size of the stored round entries is miscounted"
        );
        assert!(
            self.kept.len() <= RECORDS_KEPT,
            "the log entries of {} records are kept, above the limit of {RECORDS_KEPT}",
            self.kept.len()
        );
        if let Some((round, entries)) = self.kept.back() {
            let last = entries.last().map(|(index, _)| (*round, *index));
            assert_eq!(
                last,
                newest.map(|it| (it.round, it.index)),
                "the stored log entries do not end with the newest record"
            );
        }
        let first = self.current.iter().flatten().next().map(|(index, _)| *index);
        let is_later = first.zip(newest).is_none_or(|(first, record)| record.index < first);
        assert!(is_later, "log entry {first:?} of a finalized round counts toward the next round");
    }

    /// Whether the kept entries of the record's round reproduce its hash chain. Also true if none are kept.
    #[must_use]
    pub fn make(&self, record: &Record) -> bool {
        self.of(record.round).is_none_or(|entries| {
            let all = entries.iter();
            record.chain
                == all.fold(record.previous, |chain, (index, bytes)| chain_digest(&chain, *index, bytes))
        })
    }

    /// The commands since the previous record, ending with the one that finalized `round`.
    #[must_use]
    pub fn of(&self, round: Round) -> Option<&Entries> {
        self.kept.iter().find(|(kept, _)| *kept == round).map(|(_, entries)| entries)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    fn indices(parts: &Parts, round: u64) -> Option<Vec<u64>> {
        parts.of(Round(round)).map(|entries| entries.iter().map(|(index, _)| *index).collect())
    }

    #[test]
    fn the_newest_rounds_are_kept_whole_or_not_at_all() {
        let mut parts = Parts::new();
        for round in 1..=10 {
            parts.enter(2 * round, b"one");
            parts.enter(2 * round + 1, b"two");
            parts.finalized(Round(round));
        }
        assert_eq!((indices(&parts, 2), indices(&parts, 3)), (None, Some(vec![6, 7])));
        assert_eq!(indices(&parts, 10), Some(vec![20, 21]));
        assert_eq!(parts.bytes, 6 * RECORDS_KEPT);
        parts.enter(30, b"before the gap");
        parts.skip();
        parts.enter(40, b"behind it");
        parts.finalized(Round(11));
        assert_eq!((indices(&parts, 10), indices(&parts, 11)), (None, None));
        parts.enter(41, b"whole");
        parts.finalized(Round(12));
        assert_eq!(indices(&parts, 12), Some(vec![41]));
    }

    #[test]
    fn what_is_kept_is_bounded_in_bytes() {
        let (mut parts, half) = (Parts::new(), vec![0; PART_BYTES_MAX / 2]);
        for round in 1..=3 {
            parts.enter(round, &half);
            parts.finalized(Round(round));
        }
        assert_eq!(
            (indices(&parts, 1), indices(&parts, 2), indices(&parts, 3)),
            (None, Some(vec![2]), Some(vec![3]))
        );
        // A round that is larger than the bound is not kept, and the next one is.
        for index in 4..=6 {
            parts.enter(index, &half);
            assert!(parts.bytes <= PART_BYTES_MAX);
        }
        parts.finalized(Round(4));
        assert_eq!((indices(&parts, 3), indices(&parts, 4), parts.bytes), (None, None, 0));
        parts.enter(7, b"small");
        parts.finalized(Round(5));
        assert_eq!(indices(&parts, 5), Some(vec![7]));
    }
}
