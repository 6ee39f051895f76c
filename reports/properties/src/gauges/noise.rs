//! What a server must, and may, say about noise in its rounds, for the `gauges` and `status` properties.
//!
//! It may call a round spoiled only after some node has become Byzantine. It must report a round of which nothing can be
//! read, and call it spoiled if the manual says that so few participants cannot overload the vector.

use std::collections::VecDeque;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::wire::broadcast::{Contents, Verdict};
use zipnet_core::wire::message::Record;
use zipnet_facts::Fact;

use crate::observation::{Internal, Seen};

/// A note appears if more than half of this many rounds count.
const RECENT: usize = 8;

/// The fewest and the most rounds that a server may report as spoiled, and as spoiled or saturated.
#[derive(Clone, Copy, Debug, Default)]
struct Bounds {
    spoiled: (u64, u64),
    damaged: (u64, u64),
}

impl Bounds {
    fn plus(self, other: &Self) -> Self {
        let add = |one: (u64, u64), other: (u64, u64)| (one.0 + other.0, one.1 + other.1);
        Self { spoiled: add(self.spoiled, other.spoiled), damaged: add(self.damaged, other.damaged) }
    }
}

/// The rounds that one server's process has finalized.
#[derive(Debug, Default)]
pub(crate) struct Noise {
    params: RoundParams,
    /// Whether the last fact was the end of a round. Its record follows.
    awaits_record: bool,
    all: Bounds,
    /// The latest rounds, newest first.
    recent: VecDeque<Bounds>,
}

impl Noise {
    pub(crate) fn new(params: RoundParams) -> Self {
        Self { params, ..Self::default() }
    }

    /// `is_byzantine` says whether any node has been Byzantine so far.
    pub(crate) fn see(&mut self, seen: Seen<'_>, is_byzantine: bool) {
        match seen {
            Seen::Fact(fact) => {
                self.awaits_record = matches!(fact, Fact::RoundFinalized { .. } | Fact::RoundApplied { .. });
            }
            Seen::Internal(Internal::Record(record)) if self.awaits_record => {
                let bounds = self.bounds(record, is_byzantine);
                self.all = self.all.plus(&bounds);
                self.recent.push_front(bounds);
                self.recent.truncate(RECENT);
            }
            _ => {}
        }
    }

    fn bounds(&self, record: &Record, is_byzantine: bool) -> Bounds {
        let Contents { garbled, status, .. } = Contents::of(&self.params, record).unwrap_or_default();
        let verdict = status.map(|status| status.verdict);
        let (is_lost, is_small) = match verdict {
            Some(verdict) => (verdict != Verdict::Delivered, record.participants.count_ones() <= 127),
            None => {
                let slots = self.params.num_slots();
                (garbled == slots, record.participants.count_ones() < 2 * slots)
            }
        };
        let is_noise = is_lost && is_small && verdict != Some(Verdict::Full);
        Bounds {
            spoiled: (is_noise.into(), is_byzantine.into()),
            damaged: (is_lost.into(), (is_byzantine || is_lost || garbled > 0).into()),
        }
    }

    /// Checks the counters of spoiled and of saturated rounds.
    pub(super) fn check_counts(&self, spoiled: u64, saturated: u64) -> Result<(), String> {
        let damaged = ("spoiled or saturated", spoiled + saturated, self.all.damaged);
        for (what, shown, (least, most)) in [("spoiled", spoiled, self.all.spoiled), damaged] {
            if !(least..=most).contains(&shown) {
                return Err(format!("counts {shown} {what} rounds, but there were {least} to {most}"));
            }
        }
        Ok(())
    }

    /// Checks whether a status has the notes about spoiled and about saturated rounds.
    pub(crate) fn check_notes(&self, spoiled: bool, saturated: bool) -> Result<(), String> {
        let recent = self.recent.iter().fold(Bounds::default(), Bounds::plus);
        let is_most = |count: u64| 2 * count > RECENT as u64;
        let damaged = ("spoiled or saturated", spoiled || saturated, recent.damaged);
        for (what, shown, (least, most)) in [("spoiled", spoiled, recent.spoiled), damaged] {
            if shown != is_most(least) && shown != is_most(most) {
                let verb = if shown { "notes" } else { "does not note" };
                return Err(format!("{verb} {what} rounds, but {least} to {most} of its last {RECENT} were"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::tree::Tree;
    use zipnet_core::types::bitmap::Bitmap;

    use super::*;

    /// A server after five rounds of three clients, whose vectors are filled with this byte.
    fn after_rounds(byte: u8, is_byzantine: bool) -> Noise {
        let (log, round, header, previous, aggregate, chain) = Default::default();
        let record = Record {
            participants: Bitmap::from_ones(3, 0..3).unwrap(),
            broadcast: vec![byte; RoundParams::DEFAULT.vector_bytes()],
            messages: Tree::default(),
            servers: Vec::new(),
            partials: Vec::new(),
            index: 0,
            log,
            round,
            header,
            previous,
            aggregate,
            chain,
        };
        let mut noise = Noise { awaits_record: true, ..Noise::default() };
        (0..5).for_each(|_| noise.see(Seen::Internal(Internal::Record(&record)), is_byzantine));
        noise
    }

    #[test]
    fn noise_is_neither_missed_nor_invented() {
        let noisy = after_rounds(7, true);
        assert_eq!((noisy.check_counts(5, 0), noisy.check_notes(true, false)), (Ok(()), Ok(())));
        assert_eq!(noisy.check_counts(0, 5).unwrap_err(), "counts 0 spoiled rounds, but there were 5 to 5");
        noisy.check_notes(false, false).expect_err("the note is missing");

        let honest = after_rounds(0, false);
        assert_eq!((honest.check_counts(0, 0), honest.check_notes(false, false)), (Ok(()), Ok(())));
        honest.check_counts(1, 0).expect_err("no node is Byzantine");
        honest.check_counts(0, 1).expect_err("nothing was lost");
        honest.check_notes(true, false).expect_err("no node is Byzantine");
    }
}
