//! Chooses the rounds that `--skip-empty` leaves out.

use std::collections::BTreeMap;

use zipnet::{Broadcast, LogId, Round};

use super::style::remarks;

pub(super) struct Filter {
    skips_empty: bool,
    /// The highest round of each log that was printed as provisional.
    provisional: BTreeMap<LogId, Round>,
}

impl Filter {
    pub(super) const fn new(skips_empty: bool) -> Self {
        Self { skips_empty, provisional: BTreeMap::new() }
    }

    /// Takes the next record, and returns whether it is left out.
    ///
    /// A provisional record is always printed, because a forged empty one could hide messages. So is the confirmed
    /// record that follows it, which may withdraw forged messages.
    pub(super) fn skips(&mut self, broadcast: &Broadcast) -> bool {
        if !self.skips_empty {
            return false;
        }
        if !broadcast.confirmed {
            let highest = self.provisional.entry(broadcast.log).or_insert(broadcast.round);
            *highest = broadcast.round.max(*highest);
            return false;
        }
        broadcast.messages.is_empty()
            && broadcast.garbled == 0
            && broadcast.decoding.is_none_or(|decoding| remarks(decoding).is_empty())
            && self.provisional.get(&broadcast.log).is_none_or(|highest| *highest < broadcast.round)
    }
}
