//! The client's part of the `anonymity` property in a series of the coded layout.
//!
//! Swapping two honest clients' messages and entries must change no sum. So a client's vector in a repeat has to follow
//! from its first vector and the range alone, and the time of its outcome may not depend on its lot or length.

use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::layout::coded::Entry;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, Round};
use zipnet_facts::Fact;

use crate::digests::hash;
use crate::observation::{Internal, Seen};

/// One process of a client.
#[derive(Debug, Default)]
pub(super) struct Writer {
    /// It does not show its entries, so its vector in a repeat cannot be predicted.
    is_opaque: bool,
    first: Option<First>,
    /// The header of its last envelope, if that is a repeat.
    repeat: Option<Digest>,
}

/// The last first round that it has sealed.
#[derive(Debug)]
struct First {
    header: Digest,
    round: Round,
    /// The hash of the message; `None` for cover traffic.
    payload: Option<Digest>,
    entry: Option<Entry>,
    request: Option<RequestId>,
    /// The publisher has been told the outcome.
    is_reported: bool,
}

impl Writer {
    /// Checks an observation. An error is a phrase that follows the client's name.
    pub(super) fn see(&mut self, seen: Seen<'_>) -> Result<(), String> {
        if let Some((header, entry)) = seen.entry() {
            return self.entry(header, entry);
        }
        match seen {
            Seen::Started(start) if start.is_opaque => *self = Self { is_opaque: true, ..Self::default() },
            Seen::Step(Step::Client(_)) => *self = Self::default(),
            Seen::Internal(Internal::Mixed(mixed @ Mixed { what: Mixture::Envelope { payload }, .. })) => {
                return self.envelope(mixed, payload.map(hash));
            }
            Seen::Internal(Internal::Sealed { request, header }) => {
                if let Some(first) = self.first.as_mut().filter(|first| first.header == header) {
                    first.request = Some(request);
                }
            }
            Seen::Fact(Fact::Published { request, outcome, .. }) => {
                // The publisher's own deadline can make an outcome unknown at any time.
                if let Some(first) = self.first.as_mut().filter(|first| first.request == Some(*request)) {
                    first.is_reported = *outcome != Outcome::Unknown;
                }
            }
            Seen::Fact(Fact::Sealed { header, round, .. }) if self.repeat == Some(*header) => {
                if let Some(first) = self.first.as_ref().filter(|first| first.is_reported) {
                    return Err(format!(
                        "reported the outcome of its message of {} before it sealed the repeat {round}: \
                         a publisher that acts on it reveals the range of its lot",
                        first.round
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn entry(&mut self, header: Digest, entry: Entry) -> Result<(), String> {
        match &mut self.first {
            Some(first) if first.header == header => first.entry = Some(entry),
            Some(first) if self.repeat == Some(header) && first.entry != Some(entry) => {
                return Err(format!("changes its entry in a repeat of {}", first.round));
            }
            Some(_) | None => {}
        }
        Ok(())
    }

    fn envelope(&mut self, mixed: &Mixed<'_>, payload: Option<Digest>) -> Result<(), String> {
        let (header, round) = (mixed.digest, mixed.header.round);
        self.repeat = mixed.header.repeat.map(|_| header);
        let Some(repeat) = mixed.header.repeat else {
            self.first =
                Some(First { header, round, payload, entry: None, request: None, is_reported: false });
            return Ok(());
        };
        let first = self.first.as_ref().filter(|first| first.header == repeat.first);
        if self.is_opaque && first.is_some_and(|first| payload.is_none() || payload == first.payload) {
            return Ok(());
        }
        let Some((first, entry)) = first.and_then(|first| Some((first, first.entry?))) else {
            return Err(format!("seals {round}, which does not repeat the last first round that it sealed"));
        };
        if payload == first.payload.filter(|_| (repeat.lots.start..repeat.lots.end).contains(&entry.lot())) {
            return Ok(());
        }
        Err(format!(
            "seals a vector in the repeat {round} that does not follow from its vector in {} and the range: the sum \
             depends on which client has which message",
            first.round
        ))
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::wire::message::Header;

    use super::super::Anonymity;
    use super::*;
    use crate::sample::{Judge, first_header, repeat_header};

    const BOTH: [&str; 2] = ["client-1", "client-2"];
    const MESSAGE: (u64, Option<&[u8]>) = (15, Some(b"a"));
    const COVER: (u64, Option<&[u8]>) = (15, None);

    /// Runs a round in which the first client seals `content` and the second seals cover traffic.
    fn round(
        judge: &mut Judge<Anonymity>,
        header: &Header,
        content: (u64, Option<&[u8]>),
        clients: &[&str],
    ) -> Result<(), String> {
        judge.seal("client-1", header, content)?;
        judge.seal("client-2", header, COVER)?;
        judge.unblind(header, clients)
    }

    /// The property after a first round with a message.
    fn judge() -> Judge<Anonymity> {
        let mut judge = Judge::new(Anonymity::default());
        round(&mut judge, &first_header(1), MESSAGE, &BOTH).expect("a sum of two");
        judge
    }

    #[track_caller]
    fn violated(found: Result<(), String>, part: &str) {
        let detail = found.expect_err("a violation");
        assert!(detail.contains(part), "{part:?} is not in {detail:?}");
    }

    #[test]
    fn a_message_that_has_expired_stays_in_its_series() {
        let mut judge = judge();
        let (request, round_number) = (RequestId(1), first_header(1).round);
        judge
            .fact("client-1", Fact::Published { request, outcome: Outcome::Unknown, round: round_number })
            .unwrap();
        for number in [2, 3] {
            round(&mut judge, &repeat_header(number, 1, 99), MESSAGE, &BOTH).expect("the same series");
        }
        violated(round(&mut judge, &first_header(4), MESSAGE, &BOTH), "sealed its message of r2 again");
    }

    #[test]
    fn any_ranges_may_be_repeated_over_the_same_clients() {
        let mut judge = judge();
        for (number, (start, end, content)) in
            (2..).zip([(1, 15, COVER), (15, 16, MESSAGE), (1, 99, MESSAGE)])
        {
            round(&mut judge, &repeat_header(number, start, end), content, &BOTH).expect("a sum of two");
        }
    }

    #[test]
    fn a_repeat_has_the_crowd_and_the_servers_of_its_first_round() {
        let mut header = repeat_header(2, 1, 99);
        violated(round(&mut judge(), &header, MESSAGE, &BOTH[..1]), "is in only one of them");
        header.servers.pop();
        violated(round(&mut judge(), &header, MESSAGE, &BOTH), "not the sum over a whole anonymity set");
    }

    #[test]
    fn a_repeat_follows_from_the_first_vector_and_the_range() {
        for (end, content) in [(99, COVER), (15, MESSAGE), (99, (15, Some(&b"b"[..])))] {
            violated(judge().seal("client-1", &repeat_header(2, 1, end), content), "does not follow from");
        }
        violated(judge().seal("client-1", &repeat_header(2, 1, 9), (16, None)), "changes its entry");
        violated(judge().seal("client-3", &repeat_header(2, 1, 9), COVER), "does not repeat the last");
    }

    #[test]
    fn a_message_leaves_its_series_only_if_it_stayed_unread() {
        for (clients, holds) in [(&BOTH[..], false), (&BOTH[1..], true)] {
            let mut judge = Judge::new(Anonymity::default());
            round(&mut judge, &first_header(1), MESSAGE, clients).expect("one sum");
            judge.seal("client-1", &repeat_header(2, 1, 99), MESSAGE).expect("it is never unblinded");
            assert_eq!(judge.seal("client-1", &first_header(3), MESSAGE).is_ok(), holds);
        }
    }

    #[test]
    fn an_outcome_ends_the_series_for_its_client() {
        let mut judge = judge();
        let landed = Fact::Published { request: RequestId(1), outcome: Outcome::Landed, round: Round(1) };
        judge.fact("client-1", landed).expect("it may have left");
        violated(judge.seal("client-1", &repeat_header(2, 1, 9), COVER), "before it sealed the repeat");
    }
}
