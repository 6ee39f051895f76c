//! Schedules the extra rounds that deliver what did not fit into one round of the [coded layout](crate::layout::coded).
//!
//! A first round and its repeats form a series. Each message has a random number, its lot. A repeat has the participants
//! of the first round, and carries only the messages whose lots are in one range. [`Schedule`] chooses the ranges from
//! the result of decoding each round.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::layout::coded::{Code, Decoded, ENTRIES_MAX, Entry, LotRange, PIECES_MAX};
use crate::wire::message::Header;

/// The maximum number of repeats in a series.
pub const REPEATS_MAX: u8 = 16;

/// A series ends after this many consecutive unreadable vectors.
pub const UNREADABLE_MAX: u8 = 3;

impl Header {
    /// The lots whose messages are written in this round of a coded instance.
    #[must_use]
    pub fn lots(&self) -> LotRange {
        self.repeat.map_or(LotRange::ALL, |repeat| repeat.lots)
    }

    /// Whether both have the same log, servers, keys, clients, floor and aggregator, as all headers of a series must.
    #[must_use]
    pub(crate) fn has_parties_of(&self, first: &Self) -> bool {
        let fixed = |it: &Self| (it.log, it.group, it.params, it.clients, it.min_participants, it.aggregator);
        fixed(self) == fixed(first) && self.servers == first.servers
    }
}

/// Chooses the range of each round of a series from the verdicts so far. Ranges ascend, and each starts at the lowest
/// undelivered lot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The range of the next round.
    lots: LotRange,
    /// The undelivered entries that a full vector has listed, in ascending order. Empty if `lots` is a guess.
    known: Vec<Entry>,
    /// The end of the range that `known` covers.
    known_end: u64,
    /// The width of the next guess.
    width: u64,
    /// How many repeats were scheduled, including the next.
    repeats: u8,
    /// How many of the latest vectors were unreadable.
    unreadable: u8,
}

impl Schedule {
    /// The schedule before the first round.
    pub const FIRST: Self = Self {
        lots: LotRange::ALL,
        known: Vec::new(),
        known_end: 0,
        width: LotRange::ALL.end,
        repeats: 0,
        unreadable: 0,
    };

    /// The range of the next round.
    #[must_use]
    pub const fn lots(&self) -> LotRange {
        self.lots
    }

    /// Advances the schedule, given the result of the round over [`Schedule::lots`]. `None` if the series is over.
    #[must_use]
    pub fn after(mut self, code: &Code, decoded: &Decoded) -> Option<Self> {
        self.repeats = self.repeats.checked_add(1).filter(|repeats| *repeats <= REPEATS_MAX)?;
        let LotRange { mut start, end } = self.lots;
        let unreadable = core::mem::take(&mut self.unreadable);
        let was_guess = self.known.is_empty();
        self.known.retain(|entry| entry.lot() >= end);
        match decoded {
            Decoded::Garbled => return None,
            Decoded::Unreadable => {
                self.unreadable = unreadable.checked_add(1).filter(|count| *count < UNREADABLE_MAX)?;
                self.width = end.saturating_sub(start).div_ceil(4);
                self.known.clear();
            }
            Decoded::Full(entries) => {
                // Only a dishonest client makes a repeat list more entries than were known for its range.
                if self.known.is_empty() || self.known.len().saturating_add(entries.len()) > ENTRIES_MAX {
                    self.known.clear();
                    self.known_end = end;
                }
                self.known.splice(..0, entries.iter().copied());
            }
            Decoded::Delivered { entries, .. } => {
                start = end;
                let pieces = entries.iter().map(|entry| code.pieces(*entry)).fold(0, usize::saturating_add);
                if was_guess && pieces < PIECES_MAX / 2 && entries.len() <= ENTRIES_MAX / 2 {
                    self.width = self.width.saturating_mul(2).min(LotRange::ALL.end);
                }
            }
        }
        let end =
            if self.known.is_empty() { start.saturating_add(self.width) } else { self.prefix_end(code)? };
        self.lots = LotRange { start, end: end.min(LotRange::ALL.end) };
        (start < self.lots.end).then_some(self)
    }

    /// The end of the longest range whose known entries fit into a vector. `None` if those of the lowest lot do not.
    fn prefix_end(&self, code: &Code) -> Option<u64> {
        let mut pieces = 0_usize;
        let excess = self.known.iter().find(|entry| {
            pieces = pieces.saturating_add(code.pieces(**entry));
            pieces > PIECES_MAX
        });
        let end = excess.map_or(self.known_end, |entry| entry.lot());
        self.known.first().is_some_and(|lowest| lowest.lot() < end).then_some(end)
    }

    /// Whether a schedule from a snapshot has the invariants that [`Schedule::after`] maintains and relies on.
    pub(crate) fn is_sound(&self) -> bool {
        (LotRange::ALL.start..self.lots.end).contains(&self.lots.start)
            && self.lots.end <= LotRange::ALL.end
            && (1..=REPEATS_MAX).contains(&self.repeats)
            && self.known.len() <= ENTRIES_MAX
    }
}

#[cfg(test)]
mod tests;
