//! A member's own messages: which drafts may be sent, and what became of those that were.

use std::collections::VecDeque;

use serde::Serialize;
use zipnet::{Outcome, Round};

use super::wording;
use crate::tool::invisible;

const LISTED_MAX: usize = 100;
const REMEMBERED_MAX: usize = 10_000;

#[derive(Default)]
pub(in crate::tool::join) struct Outbox {
    /// Oldest first, with rising ids.
    pub(super) listed: VecDeque<Own>,
    /// The messages whose texts need consent to be sent again, oldest first. They need not be listed.
    remembered: VecDeque<Remembered>,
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
}

struct Remembered {
    id: u64,
    digest: blake3::Hash,
    /// The client has handed it back unread, although it was not withdrawn.
    is_returned: bool,
}

/// A draft that may be sent. Only [`Outbox::review`] makes one.
pub(in crate::tool::join) struct Reviewed {
    pub(in crate::tool::join) text: String,
    pub(in crate::tool::join) notice: String,
    digest: blake3::Hash,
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
    #[error("This membership sends nothing until you run zipnet join with --fingerprint.")]
    NeedsFingerprint,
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
        let digest = blake3::hash(invisible::comparable(&text).as_bytes());
        let copies = Vec::from_iter(self.remembered.iter().filter(|message| message.digest == digest));
        if let Some(newest) = copies.last().filter(|newest| consent != Some(newest.id)) {
            let is_unread = copies.iter().all(|copy| copy.is_returned);
            let warning = if is_unread { wording::RETURNED } else { wording::REPEATED };
            return Err(Refusal::NeedsConsent { earlier: newest.id, warning });
        }
        Ok(Reviewed { text, notice: wording::removed(removed), digest })
    }

    /// Lists a message that the client has accepted, and returns its id.
    pub(in crate::tool::join) fn queue(&mut self, Reviewed { text, notice, digest }: Reviewed) -> u64 {
        if self.listed.len() >= LISTED_MAX
            && let Some(oldest) = self.listed.iter().position(|own| own.outcome.is_some())
        {
            self.listed.remove(oldest);
        }
        if self.remembered.len() >= REMEMBERED_MAX {
            self.remembered.pop_front();
        }
        self.count += 1;
        let (id, state) = (self.count, wording::WAITING.to_owned());
        self.remembered.push_back(Remembered { id, digest, is_returned: false });
        self.listed.push_back(Own { id, text, outcome: None, state, notice });
        id
    }

    /// `place` is the message's round and the number of its participants.
    pub(in crate::tool::join) fn deliver(
        &mut self,
        id: u64,
        outcome: Outcome,
        place: Option<(Round, u32)>,
        interruption: Option<Interruption>,
    ) {
        if let Some(own) = self.listed.iter_mut().find(|own| own.id == id) {
            (own.outcome, own.state) = (Some(outcome.name()), wording::outcome(outcome, place, interruption));
        }
        if outcome == Outcome::Dropped
            && let Some(index) = self.remembered.iter().position(|message| message.id == id)
        {
            if interruption == Some(Interruption::Withdrawal) {
                self.remembered.remove(index);
            } else {
                self.remembered[index].is_returned = true;
            }
        }
    }

    /// Stops listing the messages that have an outcome.
    pub(in crate::tool::join) fn clear(&mut self) {
        self.listed.retain(|own| own.outcome.is_none());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeat_needs_consent_unless_it_was_withdrawn_in_time() {
        let outcomes = [Outcome::Landed, Outcome::Collided, Outcome::Unknown, Outcome::Dropped];
        for outcome in outcomes.map(Some).into_iter().chain([None]) {
            let mut outbox = Outbox::default();
            let id = send(&mut outbox, "the café", None).unwrap();
            if let Some(outcome) = outcome {
                outbox.deliver(id, outcome, None, Some(Interruption::Withdrawal));
            }
            outbox.clear();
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
        outbox.deliver(second, Outcome::Dropped, None, Some(Interruption::Suspension));
        assert_eq!(send(&mut outbox, "a", None), Err(repeat_of(second)));
    }

    #[test]
    fn a_returned_message_needs_consent() {
        for interruption in [None, Some(Interruption::Suspension)] {
            let mut outbox = Outbox::default();
            let earlier = send(&mut outbox, "a", None).unwrap();
            outbox.deliver(earlier, Outcome::Dropped, None, interruption);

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
            outbox.deliver(id, Outcome::Dropped, None, Some(Interruption::Withdrawal));
        }
        assert_eq!((outbox.listed.len(), outbox.listed[0].id), (100, first));
        outbox.clear();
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
