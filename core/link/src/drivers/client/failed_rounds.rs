//! Counts the rounds that a client's route may have cost it.
//!
//! A round without a record counts only if its envelope was slow to leave, so that a stall of the whole instance does not
//! move every client to TCP. Cover traffic is treated like a message.

use std::collections::BTreeSet;

use zipnet_core::aggregator::FOLD_DEADLINE_MIN;
use zipnet_core::client::ROUNDS_WAITED;
use zipnet_core::types::id::{LogId, Round};
use zipnet_core::types::time::Time;

use crate::connection::route::Route;

/// So many failed rounds in a row are a verdict. Fewer can be the result of a short outage.
const VERDICT: usize = 3;

/// The evidence against one route, from the rounds of one log.
#[derive(Debug, Default)]
pub(super) struct FailedRounds {
    subject: Option<(Route, LogId)>,
    /// The rounds that have failed since the last inclusion, at most [`VERDICT`] of them.
    failed: BTreeSet<Round>,
    /// The rounds that were sealed on this route, and have no confirmed record.
    awaited: BTreeSet<Round>,
    /// The newest round whose header has arrived.
    shown: Round,
    /// The newest envelope, until its round has a record.
    envelope: Option<Envelope>,
}

#[derive(Clone, Copy, Debug)]
enum Envelope {
    /// It should have arrived by `due`.
    Sent {
        round: Round,
        due: Time,
    },
    Late {
        round: Round,
    },
}

impl FailedRounds {
    /// Starts over if the client has another route or log.
    pub(super) fn follow(&mut self, route: Route, log: LogId) {
        if self.subject != Some((route, log)) {
            *self = Self { subject: Some((route, log)), ..Self::default() };
        }
    }

    /// The route, if enough rounds have failed on it.
    pub(super) fn verdict(&self) -> Option<Route> {
        let (route, _) = self.subject?;
        (self.failed.len() >= VERDICT).then_some(route)
    }

    pub(super) fn sealed(&mut self, now: Time, round: Round) {
        if let Some(Envelope::Late { round: earlier }) = self.envelope {
            self.fail(earlier);
        }
        self.envelope = Some(Envelope::Sent { round, due: now.after(FOLD_DEADLINE_MIN) });
        self.shown = round;

        // The machine does not decide the outcome of older ones.
        self.awaited.retain(|earlier| earlier.0.saturating_add(ROUNDS_WAITED) >= round.0);
        self.awaited.insert(round);
    }

    /// The client has declined a header.
    pub(super) fn declined(&mut self, round: Round, is_too_late: bool) {
        self.shown = round;
        if is_too_late {
            self.fail(round);
        }
    }

    /// When [`Self::check_envelope`] has work.
    pub(super) const fn deadline(&self) -> Time {
        match self.envelope {
            Some(Envelope::Sent { due, .. }) => due,
            Some(Envelope::Late { .. }) | None => Time::NEVER,
        }
    }

    pub(super) fn check_envelope(&mut self, now: Time, is_under_way: impl FnOnce() -> bool) {
        if let Some(Envelope::Sent { round, due }) = self.envelope
            && due <= now
        {
            self.envelope = is_under_way().then_some(Envelope::Late { round });
        }
    }

    /// A round has a record, which says more than the state of its envelope.
    pub(super) fn recorded(&mut self, recorded: Round) {
        self.envelope.take_if(|(Envelope::Sent { round, .. } | Envelope::Late { round })| *round == recorded);
    }

    /// `is_left_out` says that the last record of a sealed round lacks the client.
    pub(super) fn confirmed(&mut self, round: Round, is_left_out: bool) {
        if !self.awaited.remove(&round) {
            return;
        }
        if is_left_out {
            self.fail(round);
        } else {
            self.failed.clear();
            self.awaited.retain(|other| *other > round);
        }
    }

    /// Records keep arriving while the client seals nothing. This is one of them.
    pub(super) fn omitted(&mut self, round: Round) {
        if round > self.shown {
            self.fail(round);
        }
    }

    /// Whether a later round has begun.
    pub(super) fn is_past(&self, round: Round) -> bool {
        round < self.shown
    }

    fn fail(&mut self, round: Round) {
        if self.failed.len() < VERDICT {
            self.failed.insert(round);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::at;

    fn on_udp() -> FailedRounds {
        let mut rounds = FailedRounds::default();
        rounds.follow(Route::Udp, LogId::default());
        rounds
    }

    /// Seals a round every ten seconds, and checks its envelope.
    fn seal(rounds: &mut FailedRounds, round: u64, is_slow: bool) {
        rounds.sealed(at(round * 10_000), Round(round));
        rounds.check_envelope(rounds.deadline(), || is_slow);
    }

    #[test]
    fn an_inclusion_clears_the_rounds_that_left_the_client_out() {
        let mut rounds = on_udp();
        for (round, is_left_out) in (1..).zip([true, true, false, true, true, true]) {
            assert_eq!(rounds.verdict(), None);
            seal(&mut rounds, round, true);
            rounds.recorded(Round(round));
            rounds.confirmed(Round(round), is_left_out);
        }
        assert_eq!(rounds.verdict(), Some(Route::Udp));
    }

    #[test]
    fn a_stall_counts_only_with_slow_envelopes() {
        for is_slow in [false, true] {
            let mut rounds = on_udp();
            for round in 1..=4 {
                assert_eq!(rounds.verdict(), None);
                seal(&mut rounds, round, is_slow);
            }
            assert_eq!(rounds.verdict().is_some(), is_slow);
        }
    }

    #[test]
    fn a_round_counts_once() {
        let mut rounds = on_udp();
        for round in 1..=3 {
            seal(&mut rounds, round, true);
        }
        for round in 1..=2 {
            rounds.confirmed(Round(round), true);
            rounds.declined(Round(round), true);
        }
        assert_eq!(rounds.verdict(), None);
    }

    #[test]
    fn late_and_missing_headers_count_but_other_declined_ones_do_not() {
        let mut rounds = on_udp();
        rounds.declined(Round(1), true);
        rounds.omitted(Round(2));
        rounds.declined(Round(3), false);
        rounds.omitted(Round(3));
        assert_eq!(rounds.verdict(), None);

        rounds.omitted(Round(4));
        assert_eq!(rounds.verdict(), Some(Route::Udp));
    }

    #[test]
    fn rounds_of_the_former_route_do_not_count() {
        let mut rounds = on_udp();
        for round in 1..=3 {
            seal(&mut rounds, round, false);
        }
        rounds.follow(Route::Tcp, LogId::default());
        for round in 1..=3 {
            rounds.confirmed(Round(round), true);
        }
        assert_eq!(rounds.verdict(), None);
    }
}
