//! Where a program that shows only confirmed records continues after a restart, and when it stops waiting for signatures.

use std::collections::BTreeMap;

use zipnet_core::types::id::{LogId, Round};

use crate::{Gap, Position, Positions};

const PROVISIONAL_MAX: usize = 4_096;

/// Follows a reader's stream.
#[derive(Clone, Debug, Default)]
pub struct Bookmark {
    reached: Positions,
    /// The rounds that have arrived only as provisional, each with the position before it.
    provisional: BTreeMap<(LogId, Round), Option<Position>>,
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
        let is_of_log = |at: &Position| at.parts().0 == log;
        let mut before =
            self.provisional.range((log, Round(0))..(log, last)).filter_map(|(_, before)| *before);
        let earlier = before.find(is_of_log);
        let position = |at: Position| earlier.filter(|_| is_of_log(&at)).unwrap_or(at);
        self.reached.iter().map(position).collect()
    }

    /// How many rounds are still provisional, and the first of them.
    #[must_use]
    pub fn provisional(&self) -> Option<(usize, Round)> {
        self.provisional.keys().next().map(|(_, round)| (self.provisional.len(), *round))
    }

    /// Takes a provisional record.
    pub fn wait_for(&mut self, log: LogId, round: Round) {
        if self.provisional.len() < PROVISIONAL_MAX {
            self.provisional.entry((log, round)).or_insert(self.reached.current());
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
        let passed = self.provisional.iter().filter(|((log, round), before)| {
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
