//! Checks what the publishing application gets from a client, which takes another path than the client's log.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_link::control::Fate;

/// The receipts that one process of a client owes.
#[derive(Debug, Default)]
pub(super) struct Owed {
    /// The logged outcomes, each with the number of participants in its round, if that is known.
    logged: LiteMap<RequestId, (Fate, Option<u32>)>,
    /// The messages whose receipts said that the process had ended.
    dropped: BTreeSet<RequestId>,
}

impl Owed {
    /// The client logs an outcome. The error completes a sentence about the client.
    pub(super) fn logs(&mut self, request: RequestId, fate: Fate, size: Option<u32>) -> Result<(), String> {
        self.logged.insert(request, (fate, size));
        if self.dropped.remove(&request) { Err(withheld(request)) } else { Ok(()) }
    }

    /// The application gets a receipt. It may be one of an earlier process.
    pub(super) fn gets(
        &mut self,
        request: RequestId,
        got: Option<(Fate, Option<u32>)>,
    ) -> Result<(), String> {
        let Some((logged, size)) = self.logged.remove(&request) else {
            self.dropped.extend(got.is_none().then_some(request));
            return Ok(());
        };
        let (fate, participants) = got.ok_or_else(|| withheld(request))?;
        let words = |fate: Fate| format!("{} in {}", fate.outcome.name(), fate.round);
        if fate != logged {
            let (given, logged) = (words(fate), words(logged));
            return Err(format!("logged message {} as {logged}, but its receipt says {given}", request.0));
        }
        let expected = match fate.outcome {
            Outcome::Landed | Outcome::Collided => size.or(participants),
            _ => None,
        };
        if participants == expected {
            return Ok(());
        }
        let [given, expected] =
            [participants, expected].map(|count| count.map_or("no number".to_owned(), |it| it.to_string()));
        Err(format!(
            "gave {given} as the participants of message {} ({}), instead of {expected}",
            request.0,
            words(fate)
        ))
    }
}

fn withheld(request: RequestId) -> String {
    format!("logged the outcome of message {}, but did not give it to the publisher", request.0)
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Round;

    use super::*;

    const REQUEST: RequestId = RequestId(1);

    fn fate(outcome: Outcome) -> Fate {
        Fate { outcome, round: Round(1) }
    }

    #[test]
    fn a_receipt_has_the_logged_outcome_and_the_participants_of_its_record() {
        let (landed, unknown) = (fate(Outcome::Landed), fate(Outcome::Unknown));
        for (logged, got, holds) in [
            (landed, Some((landed, Some(4))), true),
            (landed, Some((landed, Some(5))), false),
            (landed, Some((landed, None)), false),
            (landed, Some((unknown, None)), false),
            (landed, None, false),
            (unknown, Some((unknown, None)), true),
            (unknown, Some((unknown, Some(4))), false),
        ] {
            let mut owed = Owed::default();
            owed.logs(REQUEST, logged, Some(4)).expect("no receipt was dropped");
            assert_eq!(owed.gets(REQUEST, got).is_ok(), holds, "{logged:?}: {got:?}");
        }
    }

    #[test]
    fn a_receipt_is_not_dropped_by_a_process_that_continues() {
        let mut owed = Owed::default();
        owed.gets(REQUEST, None).expect("the process may have ended");
        owed.logs(REQUEST, fate(Outcome::Landed), None).expect_err("it has not");
    }
}
