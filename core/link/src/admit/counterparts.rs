//! What those run with whom this node shares pads: to a server, the registered clients; to a client, the servers of the
//! roster.
//!
//! They are linked with the aggregator, which admits whom it likes, and shows what it likes. So a node that asks for evidence
//! asks for the quote of each of its counterparts, the aggregator first and then the servers that it is linked with, and has
//! it judged like those of its own links. The quote names the counterpart's boot key, and that key has signed the round key
//! that pads are agreed on with: what is admitted is the process that makes the other half of the pads.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;

use zipnet_core::attestation::Rejection;
use zipnet_core::checks::Checks;
use zipnet_core::id::{Digest, PeerId};
use zipnet_core::pad::End;
use zipnet_core::time::Time;

use super::evidence::{Judged, Question};

/// For so many counterparts one node is asked at a time.
pub const ASKED_MAX: usize = 64;

/// After so long without an answer, another node is asked.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// The longest wait is so many times as long.
const WAITS_MAX: u32 = 64;
/// A counterpart whose quote was asked for so often in vain has shown nothing.
const ASKED_MIN: u32 = 3;

/// What a node knows of the platforms of its counterparts.
#[derive(Debug, Default)]
pub struct Counterparts {
    /// Names the list that was followed last.
    followed: Digest,
    known: BTreeMap<PeerId, Counterpart>,
    /// Who was asked last, and for whom no answer has come.
    asked: Option<(PeerId, BTreeSet<PeerId>)>,
    asked_at: Time,
}

#[derive(Debug)]
struct Counterpart {
    end: End,
    /// What its quote has to say; `None` if no boot key vouches for its round key.
    process: Option<[u8; 64]>,
    quote: Option<Arc<[u8]>>,
    verdict: Verdict,
    /// Who was asked for its quote and has not answered: an answer may take longer than the patience with it.
    asked: BTreeSet<PeerId>,
    /// How often its quote was asked for.
    attempts: u32,
    ask_at: Time,
}

#[derive(Debug)]
enum Verdict {
    Awaited,
    Admitted(Box<Judged>),
    Refused,
}

impl Counterpart {
    const fn is_admitted(&self) -> bool {
        matches!(self.verdict, Verdict::Admitted(_))
    }

    fn question(&self) -> Option<Question> {
        Some(Question::new(Arc::clone(self.quote.as_ref()?), self.process?))
    }

    /// Whether another quote would help.
    const fn wants_quote(&self) -> bool {
        let helps = match self.verdict {
            Verdict::Awaited => self.quote.is_none(),
            Verdict::Admitted(_) => false,
            Verdict::Refused => true,
        };
        helps && self.process.is_some()
    }

    fn refuse(&mut self, now: Time) -> End {
        (self.verdict, self.ask_at) = (Verdict::Refused, now.max(self.ask_at));
        self.end
    }
}

impl Counterparts {
    /// Follows the list of counterparts, which this digest names: each with what its quote has to say, if a boot key vouches for
    /// it. Returns those that are new, or have a new round key.
    pub fn follow<P: FnOnce() -> Option<[u8; 64]>>(
        &mut self,
        now: Time,
        list: Digest,
        ends: impl Iterator<Item = (End, P)>,
    ) -> Vec<PeerId> {
        if self.followed == list {
            return Vec::new();
        }
        let (mut before, mut fresh) = (mem::take(&mut self.known), Vec::new());
        let follow = |(end, process): (End, P)| {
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
                        verdict: Verdict::Awaited,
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

    /// What is to be judged for a counterpart, if its quote is here.
    #[must_use]
    pub fn question(&self, peer: &PeerId) -> Option<Question> {
        self.known.get(peer)?.question()
    }

    /// Those whose quotes are here.
    pub fn shown(&self) -> impl Iterator<Item = PeerId> {
        self.known.iter().filter(|(_, known)| known.quote.is_some()).map(|(peer, _)| *peer)
    }

    /// The quote of one that is admitted, for another server.
    #[must_use]
    pub fn quote(&self, peer: &PeerId) -> Option<&Arc<[u8]>> {
        self.known.get(peer).filter(|known| known.is_admitted())?.quote.as_ref()
    }

    /// For whose quotes a node should be asked now, and how often that was done before. At most [`ASKED_MAX`]; none as long as
    /// an answer is awaited.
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

    /// This node was asked for these quotes.
    pub fn ask(&mut self, now: Time, node: PeerId, peers: BTreeSet<PeerId>) {
        assert!(peers.len() <= ASKED_MAX, "a node is asked for more than it answers");
        for peer in &peers {
            let Some(known) = self.known.get_mut(peer) else { continue };
            let waits = 1_u32.checked_shl(known.attempts).unwrap_or(WAITS_MAX).min(WAITS_MAX);
            known.ask_at = now.after(ASK_AGAIN.saturating_mul(waits));
            known.attempts = known.attempts.saturating_add(1);
            known.asked.insert(node);
        }
        (self.asked, self.asked_at) = (Some((node, peers)), now);
    }

    /// There is another node to ask: whoever lacks a quote is asked for at once.
    pub fn ask_again(&mut self, now: Time) {
        for known in self.known.values_mut().filter(|known| known.wants_quote()) {
            (known.attempts, known.ask_at) = (0, now);
        }
    }

    /// What came of the evidence of this end, if that is decided.
    #[must_use]
    pub fn verdict(&self, end: &End) -> Option<bool> {
        match &self.known.get(&end.peer).filter(|known| known.end == *end)?.verdict {
            Verdict::Awaited => None,
            Verdict::Admitted(_) => Some(true),
            Verdict::Refused => Some(false),
        }
    }

    /// A node has answered; an empty quote says that it has none. Returns whether there is something to judge; `None` if it was
    /// not asked.
    pub fn answered(&mut self, node: &PeerId, peer: &PeerId, quote: Vec<u8>) -> Option<bool> {
        if let Some((_, peers)) = self.asked.as_mut().filter(|(asked, _)| asked == node) {
            peers.remove(peer);
        }
        let known = self.known.get_mut(peer).filter(|known| known.asked.contains(node))?;
        known.asked.remove(node);
        // One that was refused is judged again: a clock may have been wrong.
        let helps = !quote.is_empty() && known.wants_quote();
        if helps {
            known.quote = Some(quote.into());
        }
        Some(helps)
    }

    /// A quote was judged. Returns what is new: whose pads count from here on, or count no more.
    pub fn judged(
        &mut self,
        now: Time,
        peer: &PeerId,
        question: &Question,
        result: Result<Judged, ()>,
    ) -> Option<(End, bool)> {
        // It may have another boot key by now.
        let known = self.known.get_mut(peer).filter(|known| known.question().as_ref() == Some(question))?;
        match result {
            Ok(judged) => {
                let was_admitted = known.is_admitted();
                (known.verdict, known.attempts) = (Verdict::Admitted(Box::new(judged)), 0);
                (!was_admitted).then_some((known.end, true))
            }
            Err(()) => {
                let was_refused = matches!(known.verdict, Verdict::Refused);
                let end = known.refuse(now);
                (!was_refused).then_some((end, false))
            }
        }
    }

    /// Those that have shown nothing: no boot key vouches for them, or nobody has their quote.
    pub fn silent(&mut self, now: Time) -> Vec<End> {
        let silent = |known: &&mut Counterpart| {
            let is_awaited = matches!(known.verdict, Verdict::Awaited) && known.quote.is_none();
            let is_asked = known.attempts >= ASKED_MIN && known.ask_at <= now;
            is_awaited && (known.process.is_none() || is_asked)
        };
        self.known.values_mut().filter(silent).map(|known| known.refuse(now)).collect()
    }

    /// Those whose verdict has ended by this time, in seconds since 1970, and why.
    pub fn ended(&mut self, now: Time, wall: u64, checks: &impl Checks) -> Vec<(End, Rejection)> {
        let end = |known: &mut Counterpart| {
            let Verdict::Admitted(judged) = &known.verdict else { return None };
            let then = (!judged.holds(wall, checks)).then(|| judged.clearance().then.clone())?;
            Some((known.refuse(now), then))
        };
        self.known.values_mut().filter_map(end).collect()
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::attestation::{Clearance, Clock, Edition, Gate};
    use zipnet_core::checks::Strict;
    use zipnet_core::key::PublicKey;

    use super::super::evidence::Flaw;
    use super::*;
    use crate::sample::{A, B, clearance, peer};

    /// Admits whoever shows its own report data.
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

    /// Follows a list of peers, each with the first byte of its round key. There are ten keys of each process, and the first ten
    /// are of no known one.
    fn follow(counterparts: &mut Counterparts, list: u8, peers: &[(u8, u8)]) -> Vec<PeerId> {
        let process = |key: u8| move || (key >= 10).then_some([key / 10; 64]);
        let ends = peers.iter().map(|(peer, key)| (end(*peer, *key), process(*key)));
        counterparts.follow(Time(0), Digest([list; 32]), ends)
    }

    type Verdict = (Question, Result<Judged, ()>);

    fn verdict(clients: &Counterparts, client: u8) -> Verdict {
        let question = clients.question(&peer(client)).expect("its quote is here");
        (question.clone(), question.judge(&Mirror, Clock { now: 0, floor: 0 }).map_err(drop))
    }

    fn judged(clients: &mut Counterparts, client: u8, (question, result): Verdict) -> Option<(End, bool)> {
        clients.judged(Time(0), &peer(client), &question, result)
    }

    /// Counterparts of which nothing is known yet.
    fn fresh(members: &[(u8, u8)]) -> Counterparts {
        let mut clients = Counterparts::default();
        let all: Vec<_> = members.iter().map(|(client, _)| peer(*client)).collect();
        assert_eq!(follow(&mut clients, 1, members), all);
        clients
    }

    fn end(client: u8, key: u8) -> End {
        End { peer: peer(client), round_key: PublicKey([key; 32]) }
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
        assert_eq!(clients.answered(&A, &peer(3), vec![1; 64]), None, "nobody has asked for that");
        for client in [1, 2] {
            assert_eq!(clients.answered(&A, &peer(client), vec![1; 64]), Some(true));
            assert_eq!(clients.answered(&A, &peer(client), vec![9; 64]), None, "one answer each");
        }
        let own = verdict(&clients, 1);
        assert_eq!(judged(&mut clients, 1, own.clone()), Some((end(1, 10), true)));
        assert_eq!(judged(&mut clients, 1, own), None, "that is known");
        assert!(clients.quote(&peer(1)).is_some());
        let others = verdict(&clients, 2);
        assert_eq!(judged(&mut clients, 2, others), Some((end(2, 20), false)));
        assert_eq!(clients.quote(&peer(2)), None, "nobody is given a bad quote");
        assert_eq!(
            [1, 2].map(|client| clients.verdict(&end(client, client * 10))),
            [Some(true), Some(false)]
        );

        // Whoever judges may have had the wrong time: the same quote is judged again.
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
            let verdict = verdict(&clients, client);
            assert!(judged(&mut clients, client, verdict).is_some());
        }
        let late = verdict(&clients, 2);
        let changed = follow(&mut clients, 2, &[(1, 11), (2, 30)]);
        assert_eq!(changed, [peer(1), peer(2)]);
        let again = verdict(&clients, 1);
        assert_eq!(judged(&mut clients, 1, again), Some((end(1, 11), true)));
        assert_eq!(clients.question(&peer(2)), None);
        assert_eq!(judged(&mut clients, 2, late), None, "that was about another process");
        assert!(follow(&mut clients, 3, &[(1, 11)]).is_empty());
        assert_eq!(clients.shown().collect::<Vec<_>>(), [peer(1)]);
    }

    #[test]
    fn whoever_has_no_boot_key_or_whose_quote_nobody_has_has_shown_nothing() {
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
    fn a_verdict_ends_with_its_time() {
        let mut clients = fresh(&[(1, 10)]);
        clients.ask(Time(0), A, [peer(1)].into());
        assert_eq!(clients.answered(&A, &peer(1), vec![1; 64]), Some(true));
        let own = verdict(&clients, 1);
        judged(&mut clients, 1, own);
        let Clearance { until, then, .. } = clearance();
        assert_eq!(clients.ended(Time(0), until - 1, &Strict), []);
        assert_eq!(clients.ended(Time(0), until, &Strict), [(end(1, 10), then)]);
        assert_eq!(clients.ended(Time(0), until, &Strict), []);
        assert!(clients.missing(Time(0).after(SECOND)).is_some(), "another quote may do");
    }
}
