//! The messages that clients sent, compared with what the rounds broadcast.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_core::wire::broadcast::Contents;
use zipnet_core::wire::message::Record;

/// The number of random bytes that identify a message. It begins with them.
pub(super) const MESSAGE: usize = 32;

/// A message, by the client and the request.
type Sent = (usize, RequestId);

/// Every message and every broadcast.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    messages: BTreeMap<Sent, Vec<u8>>,
    fates: BTreeMap<Sent, (Outcome, u64)>,
    refused: usize,
    /// The messages of each confirmed round.
    broadcasts: BTreeMap<u64, BTreeSet<Vec<u8>>>,
}

impl Ledger {
    pub(super) fn pending(&self) -> usize {
        self.messages.len().saturating_sub(self.fates.len())
    }

    pub(super) fn sent(&mut self, sent: Sent, message: [u8; MESSAGE]) {
        self.messages.insert(sent, message.to_vec());
    }

    pub(super) fn refused(&mut self, sent: Sent) {
        self.messages.remove(&sent);
        self.refused += 1;
    }

    pub(super) fn decided(&mut self, sent: Sent, outcome: Outcome, round: u64) {
        self.fates.insert(sent, (outcome, round));
    }

    pub(super) fn confirmed(&mut self, params: &RoundParams, record: &Record) {
        self.broadcasts.entry(record.round.0).or_insert_with(|| {
            let messages = Contents::of(params, record).unwrap_or_default().messages;
            messages.iter().filter_map(|message| Some(message.payload.get(..MESSAGE)?.to_vec())).collect()
        });
    }

    /// Counts the outcomes, and lists those that the broadcasts contradict or that are still pending.
    pub(super) fn settle(&self) -> (BTreeMap<&'static str, usize>, Vec<String>) {
        let (mut counts, mut failures) = (BTreeMap::new(), Vec::new());
        for (sent, payload) in &self.messages {
            let holds =
                |round: &u64| self.broadcasts.get(round).is_some_and(|messages| messages.contains(payload));
            let fate = match self.fates.get(sent) {
                None => {
                    failures.push(format!("message {} of client {} has no outcome", sent.1.0, sent.0));
                    "pending"
                }
                Some((Outcome::Landed, round)) => {
                    if !holds(round) {
                        failures.push(format!(
                            "a message of client {} landed in round {round}, which does not hold it",
                            sent.0
                        ));
                    }
                    "landed"
                }
                Some((Outcome::Collided, round)) => {
                    if holds(round) {
                        failures.push(format!(
                            "a message of client {} collided in round {round}, which holds it",
                            sent.0
                        ));
                    }
                    "collided"
                }
                Some((Outcome::Dropped, _)) => "dropped",
                Some((Outcome::Unknown, _)) => "unknown",
            };
            *counts.entry(fate).or_default() += 1;
        }
        if self.refused > 0 {
            counts.insert("refused by a full queue", self.refused);
        }
        (counts, failures)
    }
}

/// The counts of [`Ledger::settle`] as a phrase, such as `2 collided, 118 landed`.
pub(super) fn outcomes_text(counts: &BTreeMap<impl Display, usize>) -> String {
    if counts.is_empty() {
        return "none".to_owned();
    }
    let outcomes = Vec::from_iter(counts.iter().map(|(outcome, count)| format!("{count} {outcome}")));
    outcomes.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_landed_must_stand_in_its_round() {
        let mut ledger = Ledger::default();
        let (kept, lost) = (vec![1; MESSAGE], vec![2; MESSAGE]);
        ledger.broadcasts.insert(7, BTreeSet::from([kept.clone()]));
        ledger.messages.insert((0, RequestId(1)), kept);
        ledger.fates.insert((0, RequestId(1)), (Outcome::Landed, 7));
        assert_eq!(ledger.settle(), (BTreeMap::from([("landed", 1)]), Vec::new()));
        ledger.messages.insert((1, RequestId(1)), lost);
        assert_eq!(ledger.pending(), 1);
        assert_eq!(ledger.settle().1, ["message 1 of client 1 has no outcome"]);
        ledger.fates.insert((1, RequestId(1)), (Outcome::Landed, 7));
        assert_eq!(ledger.settle().1, ["a message of client 1 landed in round 7, which does not hold it"]);
        ledger.fates.insert((0, RequestId(1)), (Outcome::Collided, 7));
        assert!(
            ledger
                .settle()
                .1
                .contains(&"a message of client 0 collided in round 7, which holds it".to_owned())
        );
    }
}
