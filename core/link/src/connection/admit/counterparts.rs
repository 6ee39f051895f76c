//! Attestation of the nodes that share pads with this one: the registered clients for a server, the roster's servers for a
//! client.
//!
//! Counterparts connect through the aggregator, which is untrusted. A node that requires evidence therefore fetches each
//! counterpart's quote, from the aggregator first and then from linked servers, and verifies it like that of a link. The
//! quote names the boot key that signed the counterpart's round key, so it attests the process that derives the other half
//! of the pads.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use zipnet_core::checks::Checks;
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::signatures::attestation::Rejection;
use zipnet_core::types::id::{Digest, PeerId};
use zipnet_core::types::time::Time;

use super::evidence::{Judged, Question, Subject, VerificationQueue};
use crate::connection::frame::ASKED_MAX;

/// The timeout after which another node is asked.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// The largest backoff, as a multiple of [`ASK_AGAIN`].
const WAITS_MAX: u32 = 64;
/// After this many failed requests, a counterpart counts as having no evidence.
const ASKED_MIN: u32 = 3;

/// The attestation state of a node's counterparts.
#[derive(Debug, Default)]
pub struct Counterparts {
    /// The digest of the current list of counterparts.
    followed: Digest,
    known: BTreeMap<PeerId, Counterpart>,
    /// The node that was asked last, and the quotes that it still owes.
    asked: Option<(PeerId, BTreeSet<PeerId>)>,
    asked_at: Time,
    /// How many nodes are asked in turn.
    pub(crate) sources: u32,
}

#[derive(Debug)]
struct Counterpart {
    end: PadParty,
    /// The expected report data; `None` if no boot key signed the round key.
    process: Option<[u8; 64]>,
    quote: Option<Arc<[u8]>>,
    state: State,
    /// The nodes that were asked for this quote and have not answered. An answer may arrive after its timeout.
    asked: BTreeSet<PeerId>,
    /// The number of requests for this quote.
    attempts: u32,
    ask_at: Time,
}

#[derive(Debug)]
enum State {
    Awaited,
    Admitted(Box<Judged>),
    Refused,
}

impl Counterpart {
    const fn is_admitted(&self) -> bool {
        matches!(self.state, State::Admitted(_))
    }

    fn question(&self) -> Option<Question> {
        Some(Question::new(Arc::clone(self.quote.as_ref()?), self.process?))
    }

    /// Whether another quote would help.
    const fn wants_quote(&self) -> bool {
        let helps = match self.state {
            State::Awaited => self.quote.is_none(),
            State::Admitted(_) => false,
            State::Refused => true,
        };
        helps && self.process.is_some()
    }

    fn refuse(&mut self, now: Time) -> PadParty {
        (self.state, self.ask_at) = (State::Refused, now.max(self.ask_at));
        self.end
    }
}

impl Counterparts {
    /// Updates the counterparts from the list with this digest. Each comes with its expected report data, if a boot key
    /// signed its round key. Returns those that are new or have a new round key.
    pub fn follow<P: FnOnce() -> Option<[u8; 64]>>(
        &mut self,
        now: Time,
        list: Digest,
        ends: impl Iterator<Item = (PadParty, P)>,
    ) -> Vec<PeerId> {
        if self.followed == list {
            return Vec::new();
        }
        let (mut before, mut fresh) = (mem::take(&mut self.known), Vec::new());
        let follow = |(end, process): (PadParty, P)| {
            let known = match before.remove(&end.peer) {
                Some(known) if known.end == end => known,
                known => {
                    fresh.push(end.peer);
                    let process = process();
                    // A quote outlives a round key.
                    let quote = known.filter(|known| known.process == process).and_then(|known| known.quote);
                    Counterpart {
                        end,
                        process,
                        quote,
                        state: State::Awaited,
                        asked: BTreeSet::new(),
                        attempts: 0,
                        ask_at: now,
                    }
                }
            };
            (end.peer, known)
        };
        self.known = ends.map(follow).collect();
        self.followed = list;
        fresh
    }

    /// The input for verifying a counterpart, if its quote has arrived.
    #[must_use]
    pub fn question(&self, peer: &PeerId) -> Option<Question> {
        self.known.get(peer)?.question()
    }

    /// The counterparts whose quotes have arrived.
    pub fn shown(&self) -> impl Iterator<Item = PeerId> {
        self.known.iter().filter(|(_, known)| known.quote.is_some()).map(|(peer, _)| *peer)
    }

    /// The quote of an admitted counterpart, for relaying to another server.
    #[must_use]
    pub fn quote(&self, peer: &PeerId) -> Option<&Arc<[u8]>> {
        self.known.get(peer).filter(|known| known.is_admitted())?.quote.as_ref()
    }

    /// The number of earlier attempts, and up to [`ASKED_MAX`] counterparts whose quotes are due to be requested. `None`
    /// while an answer is awaited.
    #[must_use]
    pub fn missing(&self, now: Time) -> Option<(u32, BTreeSet<PeerId>)> {
        let is_answered = self.asked.as_ref().is_none_or(|(_, peers)| peers.is_empty());
        if !is_answered && now < self.asked_at.after(ASK_AGAIN) {
            return None;
        }
        let due = || self.known.iter().filter(|(_, known)| known.wants_quote() && known.ask_at <= now);
        let (_, first) = due().next()?;
        let peers = due().filter(|(_, known)| known.attempts == first.attempts).take(ASKED_MAX);
        Some((first.attempts, peers.map(|(peer, _)| *peer).collect()))
    }

    /// Records that `node` was asked for these quotes.
    pub fn ask(&mut self, now: Time, node: PeerId, peers: BTreeSet<PeerId>) {
        assert!(
            peers.len() <= ASKED_MAX,
            "{} quotes are requested from {node}, above the limit of {ASKED_MAX}",
            peers.len()
        );
        for peer in &peers {
            let Some(known) = self.known.get_mut(peer) else { continue };
            let waits = 1_u32.checked_shl(known.attempts).unwrap_or(WAITS_MAX).min(WAITS_MAX);
            // Only one source may have the quote, so later backoffs are for a whole turn through the sources.
            let sharing = if known.attempts < ASKED_MIN { 1 } else { self.sources.max(1) };
            known.ask_at = now.after(ASK_AGAIN.saturating_mul(waits.div_ceil(sharing)));
            known.attempts = known.attempts.saturating_add(1);
            known.asked.insert(node);
        }
        (self.asked, self.asked_at) = (Some((node, peers)), now);
    }

    /// Resets the backoff of all missing quotes, because a new node can be asked.
    pub(crate) fn ask_again(&mut self, now: Time) {
        for known in self.known.values_mut().filter(|known| known.wants_quote()) {
            (known.attempts, known.ask_at) = (0, now);
        }
    }

    /// Whether this end's evidence was admitted, once that is decided.
    #[must_use]
    pub fn verdict(&self, end: &PadParty) -> Option<bool> {
        match &self.known.get(&end.peer).filter(|known| known.end == *end)?.state {
            State::Awaited => None,
            State::Admitted(_) => Some(true),
            State::Refused => Some(false),
        }
    }

    /// Handles an answer; an empty quote means that `node` has none. Returns whether there is a quote to verify, or `None`
    /// if the answer was unsolicited.
    pub fn answered(&mut self, node: &PeerId, peer: &PeerId, quote: Vec<u8>) -> Option<bool> {
        if let Some((_, peers)) = self.asked.as_mut().filter(|(asked, _)| asked == node) {
            peers.remove(peer);
        }
        let known = self.known.get_mut(peer).filter(|known| known.asked.contains(node))?;
        known.asked.remove(node);
        // A rejected quote is verified again, since the clock may have been wrong.
        let helps = !quote.is_empty() && known.wants_quote();
        if helps {
            known.quote = Some(quote.into());
        }
        Some(helps)
    }

    /// Records a verification result. If the counterpart's status changed, returns it and whether its pads now count.
    pub fn judged(
        &mut self,
        now: Time,
        peer: &PeerId,
        question: &Question,
        result: Result<Judged, ()>,
    ) -> Option<(PadParty, bool)> {
        // The boot key may have changed in the meantime.
        let known = self.known.get_mut(peer).filter(|known| known.question().as_ref() == Some(question))?;
        match result {
            Ok(judged) => {
                let was_admitted = known.is_admitted();
                (known.state, known.attempts) = (State::Admitted(Box::new(judged)), 0);
                (!was_admitted).then_some((known.end, true))
            }
            Err(()) => {
                let was_refused = matches!(known.state, State::Refused);
                let end = known.refuse(now);
                (!was_refused).then_some((end, false))
            }
        }
    }

    /// Called after [`Self::silent`], and after [`Self::ended`] at Unix time `wall`.
    pub(crate) fn check_state(&self, now: Time, wall: u64, queue: &VerificationQueue, is_verifying: bool) {
        let mut awaited = Vec::new();
        for (peer, known) in &self.known {
            assert!(
                known.ask_at.since(now) <= ASK_AGAIN * WAITS_MAX,
                "the request for the quote of {peer} is scheduled too late"
            );
            match &known.state {
                State::Admitted(judged) => {
                    assert_eq!(
                        known.question().as_ref(),
                        Some(judged.question()),
                        "the verified quote of {peer} is not the stored one"
                    );
                    assert!(
                        wall < judged.clearance().until,
                        "{peer} is still admitted after its evidence expired"
                    );
                    assert_eq!(
                        known.attempts, 0,
                        "the quote of {peer} is still requested after its admission"
                    );
                }
                State::Awaited => {
                    let has_hope = known.quote.is_some() || known.attempts < ASKED_MIN || now < known.ask_at;
                    assert!(
                        known.process.is_some() && has_hope,
                        "{peer} is not refused although no evidence can arrive"
                    );
                    awaited.extend(known.quote.is_some().then_some(Subject::Counterpart(*peer)));
                }
                State::Refused => {}
            }
            let is_untouched = known.quote.is_none() && known.asked.is_empty();
            assert!(
                known.process.is_some() || is_untouched,
                "the quote of {peer} is requested or stored without a process id to match"
            );
            assert!(
                known.quote.as_ref().is_none_or(|quote| !quote.is_empty()),
                "the stored quote of {peer} is empty"
            );
        }
        queue.check_state(&awaited, is_verifying);
    }

    /// Called after [`Self::answered`]. Each quote costs a verification, so a request allows only one.
    pub(crate) fn check_state_after_answer(&self, node: &PeerId, peer: &PeerId) {
        assert!(
            self.known.get(peer).is_none_or(|known| !known.asked.contains(node)),
            "{node} could answer twice for the quote of {peer}"
        );
        let is_owed = self.asked.as_ref().is_some_and(|(asked, peers)| asked == node && peers.contains(peer));
        assert!(!is_owed, "the answer of {node} for the quote of {peer} is still awaited after it arrived");
    }

    /// Refuses and returns the counterparts without evidence: no boot key signed their round key, or no node has their
    /// quote.
    pub fn silent(&mut self, now: Time) -> Vec<PadParty> {
        let silent = |known: &&mut Counterpart| {
            let is_awaited = matches!(known.state, State::Awaited) && known.quote.is_none();
            let is_asked = known.attempts >= ASKED_MIN && known.ask_at <= now;
            is_awaited && (known.process.is_none() || is_asked)
        };
        self.known.values_mut().filter(silent).map(|known| known.refuse(now)).collect()
    }

    /// Refuses and returns the counterparts whose evidence has expired at Unix time `wall`, with the reason.
    pub fn ended(&mut self, now: Time, wall: u64, checks: &impl Checks) -> Vec<(PadParty, Rejection)> {
        let end = |known: &mut Counterpart| {
            let State::Admitted(judged) = &known.state else { return None };
            let then = (!judged.holds(wall, checks)).then(|| judged.clearance().then.clone())?;
            Some((known.refuse(now), then))
        };
        self.known.values_mut().filter_map(end).collect()
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;
    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::signatures::attestation::{Clearance, Clock, Edition, Gate};

    use super::super::evidence::Flaw;
    use super::*;
    use crate::sample::{A, B, clearance, peer};

    /// A gate whose valid quotes equal the report data.
    #[derive(Debug)]
    struct Mirror;

    impl Gate for Mirror {
        fn judge(&self, quote: &[u8], report_data: &[u8; 64], _: Clock) -> Result<Clearance, Rejection> {
            if quote == report_data { Ok(clearance()) } else { Err(Flaw::Missing.into()) }
        }

        fn edition(&self) -> Edition {
            Edition::default()
        }
    }

    /// Sets the counterparts, as pairs of peer and round key byte. Each process has ten keys, and keys 0 to 9 have no known
    /// process.
    fn follow(counterparts: &mut Counterparts, list: u8, peers: &[(u8, u8)]) -> Vec<PeerId> {
        let process = |key: u8| move || (key >= 10).then_some([key / 10; 64]);
        let ends = peers.iter().map(|(peer, key)| (end(*peer, *key), process(*key)));
        counterparts.follow(Time(0), Digest([list; 32]), ends)
    }

    fn question(clients: &Counterparts, client: u8) -> Question {
        clients.question(&peer(client)).expect("its quote is here")
    }

    /// Verifies a client's current quote and records the result.
    fn verify_now(clients: &mut Counterparts, client: u8) -> Option<(PadParty, bool)> {
        verify(clients, client, &question(clients, client))
    }

    fn verify(clients: &mut Counterparts, client: u8, question: &Question) -> Option<(PadParty, bool)> {
        let result = question.clone().judge(&Mirror, Clock { now: 0, floor: 0 }).map_err(drop);
        clients.judged(Time(0), &peer(client), question, result)
    }

    /// Counterparts of which nothing is known yet.
    fn fresh(members: &[(u8, u8)]) -> Counterparts {
        let mut clients = Counterparts::default();
        let all: Vec<_> = members.iter().map(|(client, _)| peer(*client)).collect();
        assert_eq!(follow(&mut clients, 1, members), all);
        clients
    }

    fn end(client: u8, key: u8) -> PadParty {
        PadParty { peer: peer(client), round_key: PublicKey([key; 32]) }
    }

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn each_counterpart_is_judged_by_the_quote_that_speaks_for_its_round_key() {
        let mut clients = fresh(&[(1, 10), (2, 20)]);
        let (attempts, asked) = clients.missing(Time(0)).expect("two quotes are missing");
        assert_eq!((attempts, asked.len()), (0, 2));
        clients.ask(Time(0), A, asked);
        assert_eq!(clients.missing(Time(0)), None, "an answer is awaited");
        assert_eq!(clients.answered(&B, &peer(1), vec![1; 64]), None, "another node was asked");
        assert_eq!(clients.answered(&A, &peer(3), vec![1; 64]), None, "it was not requested");
        for client in [1, 2] {
            assert_eq!(clients.answered(&A, &peer(client), vec![1; 64]), Some(true));
            assert_eq!(clients.answered(&A, &peer(client), vec![9; 64]), None, "one answer each");
        }
        assert_eq!(verify_now(&mut clients, 1), Some((end(1, 10), true)));
        assert_eq!(verify_now(&mut clients, 1), None, "that is known");
        assert!(clients.quote(&peer(1)).is_some());
        assert_eq!(verify_now(&mut clients, 2), Some((end(2, 20), false)));
        assert_eq!(clients.quote(&peer(2)), None, "a rejected quote is not relayed");
        assert_eq!(
            [1, 2].map(|client| clients.verdict(&end(client, client * 10))),
            [Some(true), Some(false)]
        );

        // The verifier's clock may have been wrong, so the same quote is verified again.
        let later = Time(0).after(SECOND);
        clients.ask_again(later);
        assert_eq!(clients.missing(later), Some((0, [peer(2)].into())));
        clients.ask(later, B, [peer(2)].into());
        assert_eq!(clients.answered(&A, &peer(2), vec![1; 64]), None);
        assert_eq!(clients.answered(&B, &peer(2), vec![1; 64]), Some(true));
    }

    #[test]
    fn a_quote_outlives_a_round_key_and_not_its_process() {
        let mut clients = fresh(&[(1, 10), (2, 20)]);
        let (_, asked) = clients.missing(Time(0)).expect("two quotes are missing");
        clients.ask(Time(0), A, asked);
        for client in [1, 2] {
            assert_eq!(clients.answered(&A, &peer(client), vec![client; 64]), Some(true));
            assert!(verify_now(&mut clients, client).is_some());
        }
        let late = question(&clients, 2);
        let changed = follow(&mut clients, 2, &[(1, 11), (2, 30)]);
        assert_eq!(changed, [peer(1), peer(2)]);
        assert_eq!(verify_now(&mut clients, 1), Some((end(1, 11), true)));
        assert_eq!(clients.question(&peer(2)), None);
        assert_eq!(verify(&mut clients, 2, &late), None, "that was about another process");
        assert!(follow(&mut clients, 3, &[(1, 11)]).is_empty());
        assert_eq!(clients.shown().collect::<Vec<_>>(), [peer(1)]);
    }

    #[test]
    fn a_counterpart_without_a_boot_key_or_quote_is_refused() {
        let mut clients = fresh(&[(1, 1), (2, 20)]);
        assert_eq!(clients.silent(Time(0)), [end(1, 1)]);
        let mut now = Time(0);
        for (attempts, node) in [(0, A), (1, B), (2, A)] {
            assert!(clients.silent(now).is_empty(), "after {attempts}");
            let missing = clients.missing(now).expect("it is asked for");
            assert_eq!(missing, (attempts, [peer(2)].into()));
            clients.ask(now, node, missing.1);
            assert_eq!(clients.answered(&node, &peer(2), Vec::new()), Some(false));
            now = now.after(SECOND * (1 << attempts));
        }
        assert_eq!(clients.silent(now), [end(2, 20)]);
        assert!(clients.silent(now).is_empty(), "that is said once");
        assert_eq!(clients.missing(now), Some((3, [peer(2)].into())), "it may still show something");
    }

    #[test]
    fn every_source_of_a_large_committee_is_asked_within_two_minutes() {
        for sources in [1, 7, 25, 100] {
            let mut clients = Counterparts { sources, ..fresh(&[(1, 10)]) };
            let mut times = Vec::new();
            for second in 0..600 {
                let now = Time(0).after(SECOND * second);
                if let Some((_, peers)) = clients.missing(now) {
                    clients.ask(now, A, peers);
                    times.push(second);
                }
            }
            let mut turns = times.iter().zip(&times[sources as usize..]).map(|(at, again)| again - at);
            assert!(turns.next_back() >= Some(WAITS_MAX), "{sources} sources are asked too often: {times:?}");
            assert!(turns.all(|seconds| seconds < 120), "{sources} sources are asked too rarely: {times:?}");
        }
    }

    #[test]
    fn a_verdict_ends_with_its_time() {
        let mut clients = fresh(&[(1, 10)]);
        clients.ask(Time(0), A, [peer(1)].into());
        assert_eq!(clients.answered(&A, &peer(1), vec![1; 64]), Some(true));
        verify_now(&mut clients, 1);
        let Clearance { until, then, .. } = clearance();
        assert_eq!(clients.ended(Time(0), until - 1, &Strict), []);
        assert_eq!(clients.ended(Time(0), until, &Strict), [(end(1, 10), then)]);
        assert_eq!(clients.ended(Time(0), until, &Strict), []);
        assert!(clients.missing(Time(0).after(SECOND)).is_some(), "another quote may do");
    }
}
