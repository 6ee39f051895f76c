//! A member's own messages: which drafts may be sent, and what became of those that were.
//!
//! A finished message is soon forgotten, so that the page cannot show afterwards what its member wrote.

use std::collections::VecDeque;

use serde::Serialize;
use zipnet::{Outcome, Round};
use zipnet_reader::conversation::Moment;

use super::wording;
use crate::tool::invisible;

const LISTED_MAX: usize = 100;

#[derive(Default)]
pub(in crate::tool::join) struct Outbox {
    /// Oldest first, with rising ids.
    pub(super) listed: VecDeque<Own>,
    /// Whether a message that came back was forgotten since the last one was sent.
    pub(super) has_lost_text: bool,
    count: u64,
}

#[derive(Serialize)]
pub(super) struct Own {
    id: u64,
    text: String,
    /// The outcome's name, or `None` while the message waits.
    outcome: Option<&'static str>,
    state: String,
    /// What was removed from the draft, or nothing.
    notice: String,
    #[serde(skip)]
    exposure: Exposure,
    #[serde(skip)]
    finished: Option<Moment>,
}

/// What a further copy of a text would risk.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Exposure {
    /// It was withdrawn in time.
    None,
    /// The client has handed it back unread.
    Returned,
    MayBeRead,
}

/// A draft that may be sent.
pub(in crate::tool::join) struct Reviewed {
    pub(in crate::tool::join) text: String,
    pub(in crate::tool::join) notice: String,
}

/// Why a draft was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::tool::join) enum Refusal {
    #[error("The message is empty, or is not text.")]
    Empty,
    #[error("The message is too long.")]
    TooLong,
    #[error("Too many of your messages are waiting. Try again when some have been sent.")]
    TooMany,
    #[error("The program has not connected yet.")]
    Connecting,
    #[error("The program is stopping.")]
    Stopping,
    /// The message `earlier` has the same text.
    #[error("{warning}")]
    NeedsConsent { earlier: u64, warning: &'static str },
}

/// What ended a message's wait early.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::tool::join) enum Interruption {
    Withdrawal,
    Suspension,
}

impl Outbox {
    /// `consent` must name the newest message with the same text, if there is one, so it permits only one more copy.
    pub(in crate::tool::join) fn review(
        &self,
        draft: &str,
        consent: Option<u64>,
    ) -> Result<Reviewed, Refusal> {
        let (text, removed) = invisible::cleaned(draft);
        if text.is_empty() {
            return Err(Refusal::Empty);
        }
        if self.listed.iter().filter(|own| own.outcome.is_none()).count() >= LISTED_MAX {
            return Err(Refusal::TooMany);
        }
        let comparable = invisible::comparable(&text);
        let is_copy =
            |own: &&Own| own.exposure != Exposure::None && invisible::comparable(&own.text) == comparable;
        let copies = Vec::from_iter(self.listed.iter().filter(is_copy));
        if let Some(newest) = copies.last().filter(|newest| consent != Some(newest.id)) {
            let is_unread = copies.iter().all(|copy| copy.exposure == Exposure::Returned);
            let warning = if is_unread { wording::RETURNED } else { wording::REPEATED };
            return Err(Refusal::NeedsConsent { earlier: newest.id, warning });
        }
        Ok(Reviewed { text, notice: wording::removed(removed) })
    }

    /// Lists a message that the client has accepted, and returns its id.
    pub(in crate::tool::join) fn queue(&mut self, Reviewed { text, notice }: Reviewed) -> u64 {
        if self.listed.len() >= LISTED_MAX
            && let Some(oldest) = self.listed.iter().position(|own| own.outcome.is_some())
        {
            self.listed.remove(oldest);
        }
        self.has_lost_text = false;
        self.count += 1;

        self.listed.push_back(Own {
            id: self.count,
            text,
            outcome: None,
            state: wording::WAITING.to_owned(),
            notice,
            exposure: Exposure::MayBeRead,
            finished: None,
        });
        self.count
    }

    /// `place` is the message's round and the number of its participants.
    pub(in crate::tool::join) fn deliver(
        &mut self,
        now: Moment,
        id: u64,
        outcome: Outcome,
        place: Option<(Round, u32)>,
        interruption: Option<Interruption>,
    ) {
        let Some(own) = self.listed.iter_mut().find(|own| own.id == id) else { return };
        own.outcome = Some(outcome.name());
        own.state = wording::outcome(outcome, place, interruption);
        own.finished = Some(now);
        own.exposure = match (outcome, interruption) {
            (Outcome::Dropped, Some(Interruption::Withdrawal)) => Exposure::None,
            (Outcome::Dropped, _) => Exposure::Returned,
            _ => Exposure::MayBeRead,
        };
    }

    /// Forgets the messages that finished this many seconds ago. Either clock suffices, because the date can be set
    /// back, and the other may stand still while the machine sleeps.
    pub(super) fn forget(&mut self, now: Moment, after_s: u64) {
        let age = |at: Moment| now.date.saturating_sub(at.date).max(now.elapsed.saturating_sub(at.elapsed));
        let is_old = |own: &Own| own.finished.is_some_and(|at| age(at) >= after_s);

        self.has_lost_text |= self.listed.iter().any(|own| is_old(own) && own.exposure == Exposure::Returned);
        self.listed.retain(|own| !is_old(own));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Moment = Moment { date: 1_000, elapsed: 0 };

    #[test]
    fn a_finished_message_is_forgotten_by_either_clock() {
        for (date, elapsed, is_forgotten) in [(1_299, 299, false), (1_300, 1, true), (0, 300, true)] {
            let mut outbox = Outbox::default();
            let [landed, _] = ["landed", "waits"].map(|text| send(&mut outbox, text, None).unwrap());
            outbox.deliver(START, landed, Outcome::Landed, None, None);

            outbox.forget(Moment { date, elapsed }, 300);
            assert_eq!(outbox.listed.len(), if is_forgotten { 1 } else { 2 });
            assert_eq!(
                outbox.review("landed", None).is_ok(),
                is_forgotten,
                "a warning would confirm the author"
            );
            assert!(!outbox.has_lost_text);
        }
    }

    #[test]
    fn a_member_still_learns_that_a_forgotten_message_came_back() {
        let mut outbox = Outbox::default();
        let id = send(&mut outbox, "a", None).unwrap();
        outbox.deliver(START, id, Outcome::Dropped, None, None);

        outbox.forget(START, 0);
        assert!(outbox.listed.is_empty() && outbox.has_lost_text);
        send(&mut outbox, "b", None).unwrap();
        assert!(!outbox.has_lost_text);
    }

    #[test]
    fn a_repeat_needs_consent_unless_it_was_withdrawn_in_time() {
        let outcomes = [Outcome::Landed, Outcome::Collided, Outcome::Unknown, Outcome::Dropped];
        for outcome in outcomes.map(Some).into_iter().chain([None]) {
            let mut outbox = Outbox::default();
            let id = send(&mut outbox, "the café", None).unwrap();
            if let Some(outcome) = outcome {
                outbox.deliver(START, id, outcome, None, Some(Interruption::Withdrawal));
            }
            let expected = (outcome != Some(Outcome::Dropped)).then_some(repeat_of(id));
            for draft in ["the café", " The\n\u{a0}CAFÉ", "t\u{200b}he cafe\u{301}\u{fe0f}"] {
                assert_eq!(outbox.review(draft, None).err(), expected, "{draft:?} after {outcome:?}");
            }
        }
    }

    #[test]
    fn consent_permits_one_copy_of_one_text() {
        let mut outbox = Outbox::default();
        let [first, other] = ["a", "b"].map(|text| send(&mut outbox, text, None).unwrap());
        assert_eq!(send(&mut outbox, "b", Some(first)), Err(repeat_of(other)));
        let second = send(&mut outbox, "a", Some(first)).unwrap();
        assert_eq!(send(&mut outbox, "a", Some(first)), Err(repeat_of(second)));
        outbox.deliver(START, second, Outcome::Dropped, None, Some(Interruption::Suspension));
        assert_eq!(send(&mut outbox, "a", None), Err(repeat_of(second)));
    }

    #[test]
    fn a_returned_message_needs_consent() {
        for interruption in [None, Some(Interruption::Suspension)] {
            let mut outbox = Outbox::default();
            let earlier = send(&mut outbox, "a", None).unwrap();
            outbox.deliver(START, earlier, Outcome::Dropped, None, interruption);

            let warning = wording::RETURNED;
            assert_eq!(send(&mut outbox, "a", None), Err(Refusal::NeedsConsent { earlier, warning }));
            send(&mut outbox, "a", Some(earlier)).unwrap();
        }
    }

    #[test]
    fn an_invisible_draft_is_empty() {
        assert_eq!(send(&mut Outbox::default(), "\0 \u{3164}\u{200d}\u{2800}\n", None), Err(Refusal::Empty));
    }

    #[test]
    fn a_waiting_message_is_never_forgotten() {
        let mut outbox = Outbox::default();
        let first = send(&mut outbox, "first", None).unwrap();
        for _ in 0..3 * 100 {
            let id = send(&mut outbox, "other", None).unwrap();
            outbox.deliver(START, id, Outcome::Dropped, None, Some(Interruption::Withdrawal));
        }
        assert_eq!((outbox.listed.len(), outbox.listed[0].id), (100, first));
        for number in 1..100 {
            send(&mut outbox, &number.to_string(), None).unwrap();
        }
        assert_eq!(send(&mut outbox, "last", None), Err(Refusal::TooMany));
        assert_eq!((outbox.listed.len(), outbox.listed[0].id), (100, first));
    }

    fn send(outbox: &mut Outbox, draft: &str, consent: Option<u64>) -> Result<u64, Refusal> {
        outbox.review(draft, consent).map(|reviewed| outbox.queue(reviewed))
    }

    const fn repeat_of(earlier: u64) -> Refusal {
        Refusal::NeedsConsent { earlier, warning: wording::REPEATED }
    }
}
