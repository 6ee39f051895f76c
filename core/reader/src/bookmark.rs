//! Where a program that shows only confirmed records continues after a restart, and when it stops waiting for signatures.

use std::collections::BTreeMap;

use zipnet_core::types::id::{Digest, LogId, Round};

use crate::{Gap, Position, Positions};

const PROVISIONAL_MAX: usize = 4_096;

/// Follows a reader's stream.
#[derive(Clone, Debug, Default)]
pub struct Bookmark {
    reached: Positions,
    /// The rounds that have arrived only as provisional.
    provisional: BTreeMap<(LogId, Round), Provisional>,
}

#[derive(Clone, Copy, Debug)]
struct Provisional {
    /// The position at its arrival, which may be in another log.
    before: Option<Position>,
    is_first_of_log: bool,
}

impl Provisional {
    /// The position in its own log from which it is read again.
    fn rewound(self, log: LogId) -> Option<Position> {
        match self.before {
            Some(before) if before.log == log => Some(before),
            _ if self.is_first_of_log => Some(Position::new(log, Round(0), Digest::default())),
            _ => None,
        }
    }
}

impl Bookmark {
    /// For how many rounds the missing signatures of a record may still arrive: as many as the aggregator keeps.
    pub const SIGNATURES_WAITED: u64 = 64;

    /// Continues at what [`Self::resume_at`] of an earlier process has returned.
    #[must_use]
    pub const fn new(reached: Positions) -> Self {
        Self { reached, provisional: BTreeMap::new() }
    }

    /// The newest confirmed record of each log.
    #[must_use]
    pub const fn reached(&self) -> &Positions {
        &self.reached
    }

    /// Where a later process continues. That is before any recent round that may still be confirmed.
    #[must_use]
    pub fn resume_at(&self) -> Positions {
        let Some((log, last, _)) = self.reached.current().map(|at| at.parts()) else {
            return Positions::default();
        };
        let earlier =
            self.provisional.range((log, Round(0))..(log, last)).find_map(|(_, it)| it.rewound(log));
        let position = |at: Position| earlier.filter(|earlier| earlier.log == at.log).unwrap_or(at);
        self.reached.iter().map(position).collect()
    }

    /// How many rounds are still provisional, and the first of them.
    #[must_use]
    pub fn provisional(&self) -> Option<(usize, Round)> {
        self.provisional.keys().next().map(|(_, round)| (self.provisional.len(), *round))
    }

    /// Takes a provisional record, which names `previous` as its predecessor.
    pub fn wait_for(&mut self, log: LogId, round: Round, previous: Digest) {
        if self.provisional.len() < PROVISIONAL_MAX {
            let is_first_of_log = previous == Digest::default();
            self.provisional
                .entry((log, round))
                .or_insert(Provisional { before: self.reached.current(), is_first_of_log });
        }
    }

    /// Takes a confirmed record. Once no node keeps any of the [provisional](Self::provisional) rounds, it gives them up
    /// together, and returns them.
    pub fn confirm(&mut self, position: Position) -> Option<(usize, Round)> {
        let given_up = self.give_up_at(position);
        given_up.first().map(|(_, first)| (given_up.len(), *first))
    }

    /// Like [`Self::confirm`], with the range of those rounds in each log.
    pub(crate) fn advance(&mut self, position: Position) -> Vec<Gap> {
        ranges(self.give_up_at(position))
    }

    /// The range of the provisional rounds in each log.
    pub(crate) fn awaited(&self) -> Vec<Gap> {
        ranges(self.provisional.keys().copied())
    }

    /// The same for those that a later process will not read again.
    pub(crate) fn passed(&self) -> Vec<Gap> {
        let Some(resumed) = self.resume_at().current() else { return Vec::new() };
        let passed = self.provisional.iter().filter(|((log, round), Provisional { before, .. })| {
            if *log == resumed.log {
                *round <= resumed.round
            } else {
                before.is_none_or(|it| it.log != resumed.log)
            }
        });
        ranges(passed.map(|(place, _)| *place))
    }

    fn give_up_at(&mut self, position: Position) -> Vec<(LogId, Round)> {
        let (log, round, _) = position.parts();
        self.provisional.remove(&(log, round));
        self.reached.advance(position);

        let is_lost =
            |at: &(LogId, Round)| at.0 != log || at.1.0.saturating_add(Self::SIGNATURES_WAITED) < round.0;
        if self.provisional.len() < PROVISIONAL_MAX && !self.provisional.keys().all(is_lost) {
            return Vec::new();
        }
        core::mem::take(&mut self.provisional).into_keys().collect()
    }
}

fn ranges(sorted: impl IntoIterator<Item = (LogId, Round)>) -> Vec<Gap> {
    let mut ranges: Vec<Gap> = Vec::new();
    for (log, round) in sorted {
        let from = ranges.pop_if(|last| last.log == log).map_or(round, |last| last.from);
        ranges.push(Gap { log, from, oldest: Round(round.0.saturating_add(1)) });
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: LogId = LogId([1; 32]);
    const CURRENT: LogId = LogId([2; 32]);
    const NEXT: LogId = LogId([3; 32]);
    const PREVIOUS: Digest = Digest([4; 32]);

    fn position(log: LogId, round: u64) -> Position {
        Position::new(log, Round(round), Digest::default())
    }

    #[test]
    fn too_many_provisional_rounds_are_given_up_together() {
        let mut bookmark = Bookmark::default();
        (2..5_000).for_each(|round| bookmark.wait_for(CURRENT, Round(round), PREVIOUS));

        assert_eq!(bookmark.confirm(position(CURRENT, 1)), Some((PROVISIONAL_MAX, Round(2))));
        assert_eq!(bookmark.provisional(), None);
    }

    #[test]
    fn a_provisional_round_is_given_up_once_its_signatures_can_no_longer_arrive() {
        let mut bookmark = Bookmark::default();
        bookmark.wait_for(CURRENT, Round(2), PREVIOUS);
        let last_chance = 2 + Bookmark::SIGNATURES_WAITED;

        assert_eq!(bookmark.confirm(position(CURRENT, last_chance)), None);
        assert_eq!(bookmark.confirm(position(CURRENT, last_chance + 1)), Some((1, Round(2))));
    }

    #[test]
    fn a_restart_passes_the_provisional_rounds_of_an_earlier_log_but_not_of_a_later_one() {
        let mut bookmark = Bookmark::default();
        bookmark.confirm(position(OLD, 1));
        for (log, round) in [(OLD, 2), (OLD, 3), (CURRENT, 1)] {
            bookmark.wait_for(log, Round(round), PREVIOUS);
        }
        bookmark.confirm(position(CURRENT, 2));
        bookmark.wait_for(NEXT, Round(1), PREVIOUS);

        let gap = |log, from, oldest| Gap { log, from: Round(from), oldest: Round(oldest) };
        assert_eq!(bookmark.passed(), [gap(OLD, 2, 4), gap(CURRENT, 1, 2)]);
    }

    #[test]
    fn a_restart_reads_a_provisional_first_record_of_a_log_again() {
        let mut bookmark = Bookmark::default();
        bookmark.confirm(position(OLD, 9));
        bookmark.wait_for(CURRENT, Round(2), Digest::default());
        bookmark.confirm(position(CURRENT, 3));

        assert_eq!(Vec::from_iter(bookmark.resume_at().iter()), [position(OLD, 9), position(CURRENT, 0)]);
        assert_eq!(bookmark.passed(), []);
    }
}
