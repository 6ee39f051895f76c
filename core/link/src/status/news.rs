//! Tells the records that show that rounds go on from those that a node is only catching up on.
//!
//! A record has no time. A peer answers a new link with its last records, however old, and passes later ones on at once.
//! It also repeats those that a reader has refused.

use std::collections::BTreeMap;

use zipnet_core::machine::Input;
use zipnet_core::server::LATE;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Record;

/// When a record last showed that rounds go on.
#[derive(Debug, Default)]
pub struct News {
    /// By linked peer: when it last had a reason to send old records.
    asked_at: BTreeMap<PeerId, Time>,
    /// Whether the last message came later than the answers to that.
    is_unasked: bool,
    newest: Option<(LogId, Round)>,
    /// The newest record that did not come as news.
    old_through: Option<(LogId, Round)>,
    /// When the node took its first records, which may be old ones that it has waited for or requested.
    first_at: Option<Time>,
    /// When a record last came as news.
    last_at: Option<Time>,
}

impl News {
    /// Notes an input, before the machine gets it.
    pub fn take_input(&mut self, now: Time, input: &Input) {
        match input {
            Input::Linked { peer, .. } => _ = self.asked_at.insert(*peer, now),
            Input::Unlinked { peer } => _ = self.asked_at.remove(peer),
            Input::Received { from, .. } => {
                self.is_unasked = self.asked_at.get(from).is_some_and(|at| now.since(*at) >= LATE);
            }
            _ => {}
        }
    }

    /// Notes the newest record that the last input has added to a reader's chain. It may come out much later, after a wait
    /// for signatures. It `was_held` if it had waited for a predecessor.
    pub(crate) fn take_chained(&mut self, log: LogId, round: Round, was_held: bool) {
        if was_held || !self.is_unasked {
            self.old_through = Some((log, round));
        } else if self.old_through.is_some_and(|(old_log, old)| old_log == log && old >= round) {
            // This record has replaced the old ones, which were forged.
            self.old_through = Some((log, Round(round.0.saturating_sub(1))));
        }
    }

    pub(crate) fn take_refusal(&mut self, now: Time) {
        self.asked_at.values_mut().for_each(|at| *at = now);
    }

    /// Notes a record that the last input has brought. Harmless if repeated.
    pub(crate) fn take_record(&mut self, now: Time, record: &Record) {
        let covers = |(log, round): (LogId, Round)| log == record.log && round >= record.round;
        if self.newest.is_some_and(covers) {
            return;
        }
        self.newest = Some((record.log, record.round));
        let first_at = *self.first_at.get_or_insert(now);
        if self.is_unasked && now.since(first_at) >= LATE && !self.old_through.is_some_and(covers) {
            self.last_at = Some(now);
        }
    }

    pub(crate) const fn last_at(&self) -> Option<Time> {
        self.last_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_record_in_the_place_of_old_ones_makes_its_round_news() {
        let log = LogId::default();
        for (round, was_held, old_through) in [(21, false, 20), (10, false, 9), (10, true, 10)] {
            let mut news = News { is_unasked: true, ..News::default() };
            news.take_chained(log, Round(20), true);
            news.take_chained(log, Round(round), was_held);
            assert_eq!(news.old_through, Some((log, Round(old_through))), "r{round}");
        }
    }
}
