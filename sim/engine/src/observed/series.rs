//! The series of coded rounds, as far as they explain why an author cannot report a delivered message as landed.

use std::collections::BTreeMap;

use zipnet_core::machine::Outcome;
use zipnet_core::types::id::Round;
use zipnet_facts::Fact;

/// The series of all deployments, by deployment and first round.
#[derive(Debug, Default)]
pub(super) struct CodedSeries(BTreeMap<(usize, Round), Series>);

#[derive(Debug)]
struct Series {
    /// The latest of its rounds that was decoded.
    last: Round,
    continues: bool,
    /// The messages in its records.
    delivered: u64,
    /// The messages that were reported as unknown while it continued.
    cut_short: u64,
}

impl CodedSeries {
    /// Takes in a fact from an honest node of a deployment.
    pub(super) fn apply(&mut self, home: usize, fact: &Fact) {
        match *fact {
            Fact::RoundDecoded { round, repeat: false, continues, messages, .. } => {
                let first = Series { last: round, continues, delivered: messages.into(), cut_short: 0 };
                self.0.entry((home, round)).or_insert(first);
            }
            Fact::RoundDecoded { round, repeat: true, continues, messages, .. } => {
                let Some((_, series)) = self.0.range_mut((home, Round(0))..(home, round)).next_back() else {
                    return;
                };
                // Every server reports the round.
                if round > series.last {
                    series.last = round;
                    series.continues = continues;
                    series.delivered += u64::from(messages);
                }
            }
            Fact::Published { outcome: Outcome::Unknown, round, .. } => {
                let latest = self.0.range_mut((home, Round(0))..=(home, Round(u64::MAX))).next_back();
                if let Some(((_, first), series)) = latest
                    && series.continues
                    && round >= *first
                {
                    series.cut_short += 1;
                }
            }
            _ => {}
        }
    }

    /// How many messages were delivered by a series that their authors did not wait for.
    ///
    /// A client reports no outcome before the end of a series, except `unknown` at a message's deadline. Facts do not say
    /// which messages a record has, so each series counts with the smaller of the two numbers.
    pub(super) fn delivered_unreported(&self) -> u64 {
        self.0.values().map(|series| series.delivered.min(series.cut_short)).sum()
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::RequestId;

    use super::*;

    #[test]
    fn a_message_counts_if_its_series_delivers_and_outlasts_it() {
        let facts = [first(1), unknown(1), unknown(1), repeat(2, 1, false), repeat(2, 1, false)];
        assert_eq!(delivered_unreported(&facts), 1);
    }

    #[test]
    fn a_series_that_delivers_nothing_explains_nothing() {
        let facts = [first(1), unknown(1), repeat(2, 0, false), first(3), repeat(4, 5, false)];
        assert_eq!(delivered_unreported(&facts), 0);
    }

    #[test]
    fn an_unknown_outcome_after_its_series_is_not_explained() {
        let finished = [first(1), repeat(2, 5, false), unknown(1)];
        assert_eq!(delivered_unreported(&finished), 0);

        let replaced = [first(1), repeat(2, 5, true), first(4), unknown(1), repeat(5, 5, false)];
        assert_eq!(delivered_unreported(&replaced), 0);
    }

    fn delivered_unreported(facts: &[Fact]) -> u64 {
        let mut series = CodedSeries::default();
        facts.iter().for_each(|fact| series.apply(0, fact));
        series.delivered_unreported()
    }

    fn first(round: u64) -> Fact {
        decoded(round, false, 0, true)
    }

    fn repeat(round: u64, messages: u32, continues: bool) -> Fact {
        decoded(round, true, messages, continues)
    }

    fn decoded(round: u64, repeat: bool, messages: u32, continues: bool) -> Fact {
        let verdict = if repeat { "delivered" } else { "full" }.into();
        let round = Round(round);
        Fact::RoundDecoded {
            round,
            verdict,
            repeat,
            continues,
            gives_up: false,
            messages,
            bytes: 0,
            dropped: 0,
        }
    }

    fn unknown(round: u64) -> Fact {
        Fact::Published { request: RequestId(1), outcome: Outcome::Unknown, round: Round(round) }
    }
}
