//! Compares an archive's files with the records that the servers have confirmed and offered to any of its processes.

use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{Digest, Round};

use super::owed::{Owed, Place};
use super::{Held, Read, Verdict};

/// What one archive must hold. Only damage to its files or the loss of its disk resets it.
#[derive(Debug, Default)]
pub(super) struct Holdings {
    /// The first record that it has saved. It owes no earlier one of that log.
    start: Option<Place>,
    due: BTreeSet<Place>,
    /// The rule `gap` checks whether these were justified.
    gaps: Vec<Range<Place>>,
}

impl Holdings {
    /// `genuine` are the records that the servers have finalized.
    pub(super) fn follow(
        &mut self,
        read: &Read<'_>,
        owed: &mut Owed,
        genuine: &BTreeMap<Digest, Round>,
    ) -> Verdict {
        match *read {
            // A process that is killed before it gets this far may have had no time to store them.
            Read::Saved(log, round) => {
                let start = *self.start.get_or_insert((log, round));
                let is_due = |place: &Place| {
                    (log != start.0 || start <= *place) && !self.gaps.iter().any(|gap| gap.contains(place))
                };
                self.due.extend(owed.take_available((log, round)).filter(is_due));
            }
            Read::Gap { log, rounds: (from, oldest), .. } => self.gaps.push((log, from)..(log, oldest)),
            Read::Edited(_) => (self.start, self.due) = Default::default(),
            Read::Holds(held) => return self.compare(held, genuine),
            _ => {}
        }
        Ok(())
    }

    fn compare(&self, held: &Held, genuine: &BTreeMap<Digest, Round>) -> Verdict {
        for place @ (_, round) in &self.due {
            let mistake = match held.get(place) {
                None => "no record",
                Some((false, _)) => "only a provisional record",
                Some((_, digest)) if genuine.get(digest) != Some(round) => "a forged record",
                Some(_) => continue,
            };
            return Err((
                "archive",
                format!("has stored {mistake} of {round}, although the nodes offered the confirmed one"),
            ));
        }
        Ok(())
    }
}
