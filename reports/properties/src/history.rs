//! Finds the events that explain a violation.
//!
//! Ever smaller subsets of the earlier events are replayed to a fresh instance of the property, as long as it reports
//! the same violation. A property that needs more than facts, such as pads or the steps of a state machine, cannot be
//! replayed. For those, the last lines of the nodes that the violation names are listed instead, preferably about its
//! rounds and peers.

use std::collections::VecDeque;
use std::sync::Arc;

use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, Level};
use zipnet_reports_format::{Related, Seconds};

use crate::cluster::Cluster;
use crate::observation::{Fault, Internal, Seen, Setting, Start, Subject};
use crate::property::Property;

/// How many observations are kept: about half an hour of a small instance.
const KEPT: usize = 50_000;

/// How far back an equal fact is looked for. All servers report the same entries at about the same time: with seven
/// of them, four in five facts are found.
const SHARED_WITHIN: usize = 64;

/// The most observations that one search may replay in total.
const EFFORT: usize = 30_000_000;

/// The most events that are listed, and how many of a node's last lines.
const LISTED_MAX: usize = 24;
const LAST_LINES: usize = 4;

/// The newest observations of a run.
#[derive(Debug, Default)]
pub struct History {
    /// Each node once for each identity, and again when it turns Byzantine.
    subjects: Vec<Subject>,
    kept: VecDeque<Observation>,
}

#[derive(Debug)]
struct Observation {
    event: u64,
    at: Time,
    subject: usize,
    what: Arc<What>,
}

/// The part of [`Seen`] that can be kept.
#[derive(Debug)]
enum What {
    Fact(Fact),
    Started(Start),
    Other(Seen<'static>, &'static str),
}

impl History {
    /// Keeps an observation, which belongs to the event with this number.
    pub fn add(&mut self, event: u64, at: Time, subject: &Subject, seen: Seen<'_>) {
        let what = match seen {
            Seen::Fact(fact) => {
                let mut recent = self.kept.iter().rev().take(SHARED_WITHIN).map(|it| &it.what);
                match recent.find(|what| matches!(&***what, What::Fact(other) if other == fact)) {
                    Some(equal) => return self.keep(event, at, subject, Arc::clone(equal)),
                    None => What::Fact(fact.clone()),
                }
            }
            Seen::Started(start) => What::Started(start),
            Seen::Killed => What::Other(Seen::Killed, "is killed or loses power"),
            Seen::Fault(Fault::DiskLost) => What::Other(Seen::Fault(Fault::DiskLost), "loses its disk"),
            Seen::Fault(Fault::Deviates) => What::Other(Seen::Fault(Fault::Deviates), "turns Byzantine"),
            Seen::Exited { code } => What::Other(Seen::Exited { code }, "exits"),
            Seen::Fault(Fault::Changed { over }) | Seen::Fault(Fault::SignaturesDelayed { over }) => {
                What::Other(
                    Seen::Fault(Fault::Changed { over }),
                    if over { "a fault ends" } else { "a fault begins" },
                )
            }
            Seen::Setting(Setting::RoundTiming { period, deadline }) => What::Other(
                Seen::Setting(Setting::RoundTiming { period, deadline }),
                "reads its round period and deadline",
            ),
            Seen::Internal(Internal::OpensRepeat(round)) => {
                What::Other(Seen::Internal(Internal::OpensRepeat(round)), "opens a repeat")
            }
            _ => return,
        };
        self.keep(event, at, subject, Arc::new(what));
    }

    fn keep(&mut self, event: u64, at: Time, subject: &Subject, what: Arc<What>) {
        let known = self.subjects.iter().position(|known| known.node == subject.node && known == subject);
        let subject = known.unwrap_or_else(|| {
            self.subjects.push(subject.clone());
            self.subjects.len() - 1
        });
        if self.kept.len() == KEPT {
            self.kept.pop_front();
        }
        self.kept.push_back(Observation { event, at, subject, what });
    }

    /// The events that make a `fresh` property report `detail` at `node`, oldest first.
    #[must_use]
    pub fn behind(
        &self,
        fresh: impl Fn() -> Option<Box<dyn Property>>,
        node: usize,
        detail: &str,
    ) -> Vec<Related> {
        let violates = |those: &[&Observation]| {
            let Some(mut property) = fresh() else { return false };
            let mut cluster = Cluster::default();
            let mut show = |it: &&Observation| {
                let subject = &self.subjects[it.subject];
                cluster.see(it.at, subject, it.seen());
                property.see(it.at, subject, it.seen(), &cluster).err()
            };
            let Some((last, earlier)) = those.split_last() else { return false };
            earlier.iter().find_map(&mut show).is_none() && show(last).is_some_and(|found| found == detail)
        };
        let is_at = |it: &Observation, node: usize| self.subjects[it.subject].node == node;
        let all: Vec<_> = self.kept.iter().collect();
        let (mut about, most) = if violates(&all) {
            (needed(all, violates), LISTED_MAX)
        } else {
            (self.context(node, detail), LAST_LINES)
        };
        // A property may need to know how a node started, but that proves nothing.
        let last = about.pop();
        about.retain(|it| !it.is_setup());
        about.extend(last);
        about.drain(..about.len().saturating_sub(most));
        // No property needs the crash between two votes, but it explains the second vote.
        let nodes: Vec<_> = about.iter().map(|it| (self.subjects[it.subject].node, it.event)).collect();
        let crashes = self.kept.iter().filter(|it| {
            matches!(*it.what, What::Other(Seen::Killed | Seen::Fault(Fault::DiskLost), _))
                && nodes.iter().any(|(node, event)| is_at(it, *node) && *event < it.event)
        });
        about.extend(crashes.rev().take(LAST_LINES));
        about.sort_by_key(|it| it.event);
        about.dedup_by(|one, other| core::ptr::eq(*one, *other));
        about.into_iter().map(|it| self.related(it)).collect()
    }

    /// The last lines of `node` and of the nodes that `detail` names. Those about the rounds and peers in it come first,
    /// and others fill up the list.
    fn context(&self, node: usize, detail: &str) -> Vec<&Observation> {
        let is_named = |name: &str| detail.split([' ', ',', ';', ':']).any(|word| word == name);
        let named: Vec<_> = self.subjects.iter().filter(|subject| is_named(&subject.name)).collect();
        let mut topics: Vec<_> = subjects_of(detail).into_iter().map(str::to_owned).collect();
        topics.extend(named.iter().map(|subject| subject.peer.short()));
        let is_concerned = |it: &&Observation| {
            let own = self.subjects[it.subject].node;
            if named.is_empty() { own == node } else { named.iter().any(|subject| subject.node == own) }
        };
        let is_line =
            |it: &&Observation| matches!(&*it.what, What::Fact(fact) if fact.level() < Level::Trace);
        let is_about = |it: &&Observation| {
            self.kept.back().is_some_and(|last| last.event == it.event)
                || matches!(&*it.what, What::Fact(fact) if words(&fact.text()).any(|word| topics.iter().any(|it| it == word)))
        };
        let lines = self.kept.iter().rev().filter(is_concerned).filter(is_line);
        let others = lines.clone().filter(|it| !is_about(it));
        let mut chosen: Vec<_> = lines.filter(is_about).chain(others).take(LAST_LINES).collect();
        chosen.sort_by_key(|it| it.event);
        chosen
    }

    fn related(&self, observation: &Observation) -> Related {
        let text = match &*observation.what {
            What::Fact(fact) => fact.text(),
            What::Started(_) => "starts".to_owned(),
            What::Other(_, text) => (*text).to_owned(),
        };
        let (event, at_s) = (observation.event, Seconds::from_nanos(observation.at.0));
        Related { event, at_s, node: self.subjects[observation.subject].name.clone(), text }
    }
}

/// The rounds and the short peer ids in the text of a violation.
fn subjects_of(detail: &str) -> Vec<&str> {
    let is_round = |word: &str| word.strip_prefix('r').is_some_and(|number| number.parse::<u64>().is_ok());
    let is_peer = |word: &str| word.len() == 10 && word.bytes().all(|digit| digit.is_ascii_hexdigit());
    words(detail).filter(|word| is_round(word) || is_peer(word)).collect()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric())
}

impl Observation {
    fn is_setup(&self) -> bool {
        match *self.what {
            What::Other(Seen::Setting(Setting::RoundTiming { .. }), _) => true,
            What::Started(_) => self.at == Time::default(),
            What::Fact(_) | What::Other(..) => false,
        }
    }

    fn seen(&self) -> Seen<'_> {
        match &*self.what {
            What::Fact(fact) => Seen::Fact(fact),
            What::Started(start) => Seen::Started(*start),
            What::Other(seen, _) => *seen,
        }
    }
}

/// Removes ever shorter runs of items while the rest still `fails` (delta debugging). The last item is always kept.
fn needed<T: Copy>(mut items: Vec<T>, fails: impl Fn(&[T]) -> bool) -> Vec<T> {
    let (mut width, mut effort) = (items.len(), 0);
    while width > 1 {
        width = width.div_ceil(2);
        let mut from = 0;
        while from + 1 < items.len() && effort < EFFORT {
            let to = (from + width).min(items.len() - 1);
            let fewer = [&items[..from], &items[to..]].concat();
            effort += fewer.len();
            if fails(&fewer) {
                items = fewer;
            } else {
                from = to;
            }
        }
    }
    items
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::{Digest, Round, StoreId};

    use super::super::Watch;
    use super::super::sample::{peer, subject};
    use super::*;

    #[test]
    fn without_a_proof_lines_about_the_same_round_are_listed_before_others() {
        let (mut history, server) = (History::default(), subject("server-3"));
        let signed = |round| Fact::HeaderSigned { round: Round(round), header: Digest::default() };
        for (event, fact) in (0..).zip([7, 70, 71, 72, 73, 74].map(signed)) {
            history.add(event, Time(event), &server, Seen::Fact(&fact));
        }
        let related = history.behind(|| None, server.node, "server-3 signed twice (during r7)");
        assert_eq!(related.iter().map(|it| it.event).collect::<Vec<_>>(), [0, 3, 4, 5]);
    }

    #[test]
    fn without_a_proof_the_lines_are_those_of_the_named_nodes() {
        let mut history = History::default();
        for (event, name) in (0..).zip(["server-1", "server-2", "client-1"]) {
            history.add(event, Time(event), &subject(name), Seen::Fact(&Fact::GoesOn));
        }
        let related =
            history.behind(|| None, subject("client-1").node, "server-1 has no link with server-2, at all");
        assert_eq!(related.iter().map(|it| &it.node).collect::<Vec<_>>(), ["server-1", "server-2"]);
    }

    #[test]
    fn equal_facts_are_stored_once_and_keep_their_own_node_and_event() {
        let mut history = History::default();
        let signed = |round| Fact::HeaderSigned { round: Round(round), header: Digest::default() };
        let told = [("server-1", signed(7)), ("server-1", signed(8)), ("server-2", signed(7))];
        for (event, (name, fact)) in (0..).zip(&told) {
            history.add(event, Time(event), &subject(name), Seen::Fact(fact));
        }
        assert!(Arc::ptr_eq(&history.kept[0].what, &history.kept[2].what));
        for (event, (name, fact)) in (0..).zip(&told) {
            let oldest = history.kept.pop_front().unwrap();
            let related = history.related(&oldest);
            assert_eq!((related.event, &*related.node, related.text), (event, *name, fact.text()));
        }
    }

    #[test]
    fn a_second_vote_lists_the_first_one_and_the_crash_between() {
        let vote = |term, name| Fact::VoteSynced { term, candidate: peer(name), store: StoreId(1) };
        let opened = Fact::Opened { store: StoreId(7), last_log: None, term: 0 };
        let (first, second, other) = (vote(4, "server-1"), vote(4, "server-2"), vote(3, "server-1"));
        let noise = [Seen::Fact(&Fact::GoesOn); 500];
        let early = [Seen::Fact(&opened), Seen::Fact(&other), Seen::Fact(&first)];
        let all = [&early[..], &noise, &[Seen::Killed], &noise, &[Seen::Fact(&second)]].concat();
        let (mut watch, mut history, server) = (Watch::default(), History::default(), subject("server-3"));
        let mut shown = (0..).zip(all).map(|(event, seen)| {
            history.add(event, Time(event), &server, seen);
            watch.see(Time(event), &server, seen)
        });
        let violation = shown.find_map(Result::err).unwrap();
        let events = |detail: &str| -> Vec<_> {
            let related = history.behind(|| watch.fresh(violation.property), server.node, detail);
            related.iter().map(|it| it.event).collect()
        };
        assert_eq!(events(&violation.detail), [0, 2, 503, 1_004]);
        assert_eq!(events("what facts do not show"), [1_000, 1_001, 1_002, 1_003]);
    }
}
