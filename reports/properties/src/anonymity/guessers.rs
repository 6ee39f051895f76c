//! Guessers that pick an author by when it came, and must be right no more often than a send delay allows.
//!
//! A client with a delay of D writes in a round with a probability of at most p = 1/(D + 1), whatever came before, and of
//! exactly p if a message waits. So the number of right guesses has a binomial tail that is known beforehand.

use std::collections::BTreeMap;

use litemap::LiteMap;
use zipnet_core::types::id::{PeerId, Round};

use super::senders::Sender;

/// Correct clients exceed each bound in fewer than one of this many runs, however long these are.
const RUNS_PER_FALSE_ALARM: f64 = 1e9;

/// Follows the participants that have a send delay.
#[derive(Debug, Default)]
pub(super) struct Guessers {
    /// The first and the last round of each client's latest unbroken participation.
    spans: BTreeMap<PeerId, (Round, Round)>,
    /// By delay: the guesses that a client writes in its first round back. Only those with a waiting message count.
    returning: LiteMap<u32, Score>,
    /// By delay: the guesses that the participant which came last writes.
    newest: LiteMap<u32, Score>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Score {
    guesses: u32,
    right: u32,
}

impl Guessers {
    /// Takes the honest participants of a round that is unmasked.
    pub(super) fn guess(
        &mut self,
        round: Round,
        is_repeat: bool,
        participants: impl Iterator<Item = (PeerId, Sender)>,
    ) -> Result<(), String> {
        let mut candidates = Vec::new();
        for (client, sender) in participants.filter(|(_, sender)| sender.settings.delay > 0) {
            let stayed = self.spans.get(&client).filter(|(_, last)| last.0.checked_add(1) == Some(round.0));
            let since = stayed.map_or(round, |(since, _)| *since);
            self.spans.insert(client, (since, round));
            candidates.extend((sender.may_write && !is_repeat).then_some((since, sender)));
        }
        for (_, sender) in candidates.iter().filter(|(since, sender)| *since == round && sender.has_message) {
            // Too few messages are a leak too: the adversary could rule out every client that it has cut off.
            if let Some((Score { guesses, right }, _)) = add(&mut self.returning, sender) {
                return Err(format!(
                    "clients with a waiting message wrote in {right} of their {guesses} first rounds after an absence, \
                     but their send delay makes it one in {}",
                    sender.settings.delay + 1
                ));
            }
        }
        if let Some((_, sender)) = candidates.iter().max_by_key(|(since, _)| *since)
            && let Some((Score { guesses, right }, true)) = add(&mut self.newest, sender)
        {
            return Err(format!(
                "the newest participant wrote in {right} of {guesses} rounds, but its send delay allows one in {}",
                sender.settings.delay + 1
            ));
        }
        Ok(())
    }
}

/// Counts a guess. If chance does not explain the score, returns it and whether it is too high.
///
/// By the Chernoff bound, a share x of n guesses has a probability of at most exp(−n KL(x, p)) on its side of p. The n-th
/// test may use 1/(n(n + 1)) of the false alarms, and these shares add up to one.
fn add(scores: &mut LiteMap<u32, Score>, sender: &Sender) -> Option<(Score, bool)> {
    let score = scores.entry(sender.settings.delay).or_default();
    score.guesses += 1;
    score.right += u32::from(sender.writes);
    let (n, p) = (f64::from(score.guesses), (f64::from(sender.settings.delay) + 1.0).recip());
    let x = f64::from(score.right) / n;
    let term = |seen: f64, expected: f64| if seen > 0.0 { seen * (seen / expected).ln() } else { 0.0 };
    let divergence = term(x, p) + term(1.0 - x, 1.0 - p);
    (n * divergence > (RUNS_PER_FALSE_ALARM * n * (n + 1.0)).ln()).then_some((*score, x > p))
}

#[cfg(test)]
mod tests {
    use super::super::senders::Settings;
    use super::*;

    /// After how many of 500 rounds a guesser objects to a client with a delay of 3, which is in every `step`-th round.
    fn noticed(step: u64, has_message: bool, writes: fn(u64) -> bool) -> Option<u64> {
        let (mut guessers, settings) = (Guessers::default(), Settings { delay: 3, ..Settings::default() });
        (1..=500).find(|count| {
            let sender = Sender { settings, may_write: true, has_message, writes: writes(*count) };
            guessers.guess(Round(count * step), false, [(PeerId::default(), sender)].into_iter()).is_err()
        })
    }

    #[test]
    fn a_returning_client_writes_neither_too_often_nor_too_rarely() {
        assert_eq!(noticed(2, true, |count| count % 4 == 0), None);
        assert_eq!(noticed(2, true, |_| true), Some(20), "4^20 is the first power above 10^9 n (n + 1)");
        assert_eq!(noticed(2, true, |_| false), Some(105), "it keeps quiet after an absence");
        assert_eq!(noticed(2, false, |_| false), None, "it has nothing to write");
    }

    #[test]
    fn the_newest_client_does_not_write_too_often() {
        assert_eq!(noticed(1, true, |count| count % 4 == 0), None);
        assert_eq!(noticed(1, false, |_| true), Some(20));
    }
}
