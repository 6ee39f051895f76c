//! A server without a log: when it founds one or joins again, and the warnings while it waits.

use core::mem::{self, Discriminant};
use std::collections::BTreeSet;

use zipnet_core::checks::Checks;
use zipnet_core::types::id::{LogId, PeerId, RaftId};
use zipnet_core::types::time::Time;
use zipnet_link::committee::founding::{Step, explain};
use zipnet_link::connection::admit::YIELDS_MAX;
use zipnet_link::endpoint::BACKOFF_MAX;
use zipnet_link::event::Event;
use zipnet_link::host::Host;

use super::{Restart, ServerDriver, ServerEvent};
use crate::consensus::State;
use crate::consensus::codec::{Frame, decode_frame};
use crate::consensus::validation::SenderRole;
use crate::event::Observer;
use crate::host::Node;
use crate::server::founding::{PATIENCE, Sight, step};

const _: () = assert!(BACKOFF_MAX.as_secs() < PATIENCE.as_secs(), "a redial comes before the warning");

/// The state of founding a log with other servers; see [`crate::server::founding`].
#[derive(Debug, Default)]
pub(super) struct Founding {
    /// The founders, including this server. Empty if it had no vote in the log that was set aside.
    pub(super) voters: BTreeSet<RaftId>,
    /// If the old log was migrated: the retired servers that the new one starts with.
    retired: Option<BTreeSet<PeerId>>,
    /// Since when this server has had no log.
    since: Time,
    /// The current step.
    next: Option<Step>,
    /// The kind of step for which the last warning was logged.
    warned: Option<Discriminant<Step>>,
    /// The leader of another log, which wants this founder to follow.
    rival: Option<PeerId>,
    /// Whether `ZIPNET_FOUNDER` still lets it start a log alone.
    may_found: bool,
}

impl Founding {
    pub(super) const fn new(
        voters: BTreeSet<RaftId>,
        retired: Option<BTreeSet<PeerId>>,
        may_found: bool,
        now: Time,
    ) -> Self {
        Self { voters, retired, since: now, next: None, warned: None, rival: None, may_found }
    }

    /// Called when the server has a log or is stopping.
    fn reset(&mut self, now: Time) {
        (self.next, self.warned, self.since) = (None, None, now);
    }

    /// Records the current step. After [`PATIENCE`] without a log, returns a warning whenever the kind of step changes.
    fn advance(&mut self, now: Time, next: Step) -> Option<String> {
        let kind = mem::discriminant(&next);
        let is_due = now.since(self.since) >= PATIENCE && self.warned != Some(kind);
        let text = explain(&next).filter(|_| is_due);
        if text.is_some() {
            self.warned = Some(kind);
        }
        self.next = Some(next);
        text
    }

    /// The step that this server is blocked on, after [`PATIENCE`] without a log.
    pub(super) fn awaits(&self, now: Time) -> Option<Step> {
        let lasts = now.since(self.since) >= PATIENCE;
        self.next.clone().filter(|step| lasts && *step != Step::Found)
    }

    /// Asserts the invariants that hold between events.
    pub(super) fn check(&self, now: Time, me: RaftId) {
        assert!(
            self.voters.is_empty() || self.voters.contains(&me),
            "server {me} founds a log in which it is not a voter"
        );
        assert!(
            self.since <= now,
            "the wait for a log starts at {:?}, after the current time {now:?}",
            self.since
        );
        assert!(
            self.warned.is_none() || self.next.is_some(),
            "the warning about a missing log remains although the server is not waiting for one"
        );
    }
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    /// Founds a log with the other voters of the log that was set aside, as soon as that is possible.
    pub(super) fn review_founding(&mut self, node: &mut Node<W, C>, now: Time) {
        if let Some(leader) = self.founding.rival.take()
            && !node.stopping
        {
            self.join_again(node, leader);
        }
        if node.stopping || !self.raft.voters().1.is_empty() {
            self.founding.reset(now);
            return;
        }
        let next = step(&self.sight(node, self.raft.state().term > 0));
        if next == Step::Ask {
            self.start_first_log(node);
        } else {
            self.founding.may_found = false;
        }
        if next == Step::Found && !self.changing {
            let voters = self.founding.voters.clone();
            node.host.observe(Event::Founding { voters: voters.iter().map(|id| id.peer).collect() });
            self.changing = true;
            if let Some(retired) = self.founding.retired.clone() {
                self.restart(node, Restart::Found { voters, retired });
                return;
            }
            let raft = self.raft.clone();
            self.mailbox.spawn(async move {
                // This fails if the server has voted meanwhile. Consensus itself reports a failing disk.
                drop(raft.found_group(voters).await);
                Some(ServerEvent::ChangeEnded)
            });
        }
        // The refusal has its own warning. Advice to start a new log would be wrong, because the log exists.
        if let Some(text) = self.founding.advance(now, next).filter(|_| !node.is_unlisted()) {
            node.host.observe(Event::Warned(text));
        }
    }

    /// Starts a log alone once all other servers are linked, none of which has one. After a lost disk, a server that is
    /// away could have the instance's log.
    fn start_first_log(&mut self, node: &Node<W, C>) {
        if !self.founding.may_found || self.changing {
            return;
        }
        let bootstrap = || node.config.bootstrap.iter().map(|named| named.peer).collect();
        let others: BTreeSet<_> = self.part.allowed.clone().unwrap_or_else(bootstrap);
        if others.iter().any(|peer| *peer != self.me.peer && !self.servers.contains_key(peer)) {
            return;
        }
        self.founding.may_found = false;
        self.is_sole_founder = true;
        self.changing = true;
        let raft = self.raft.clone();
        self.mailbox.spawn(async move {
            // This fails if the server has voted meanwhile. Consensus itself reports a failing disk.
            drop(raft.start_group().await);
            Some(ServerEvent::ChangeEnded)
        });
    }

    /// A joining server may have followed a leader whose log has yielded since. The vote that it has stored would make
    /// it refuse the other log's leader for a whole term, so it yields too.
    pub(super) fn contradicted(&mut self, node: &mut Node<W, C>, leader: PeerId) {
        let (_, voters) = self.raft.voters();
        let is_founder = self.is_forced || !self.founding.voters.is_empty();
        let is_joining = self.log().is_none() && !is_founder && !voters.contains(&self.me);
        let followed = self.raft.state().leader;
        let is_followed_linked = self.servers.values().any(|server| Some(server.id) == followed);
        if is_joining && !is_followed_linked {
            self.join_again(node, leader);
        }
    }

    /// Whether Raft may see this message. It takes all first entries for equal, so a founder that has only its own would
    /// keep that in any other log, and diverge. Such a founder must yield to that log's leader.
    pub(super) fn admits_consensus(&mut self, from: RaftId, message: &[u8]) -> bool {
        if self.told_voters.contains_key(&from) {
            return true;
        }
        let (index, founders) = self.raft.voters();
        let is_founding = index == Some(0) && founders.len() > 1 && founders.contains(&self.me);
        if !is_founding || founders.contains(&from) {
            return true;
        }

        // A founder's store id is a voter in no other log.
        let Some((_, voters)) = self.servers.get(&from.peer).and_then(|server| server.voters.as_ref()) else {
            return false;
        };
        if voters.contains(&self.me) {
            return true;
        }
        if let Ok(Frame::Request(_, request)) = decode_frame(message)
            && SenderRole::of(&request) == SenderRole::Leader
            && self.named.contains(&from)
        {
            self.founding.rival = Some(from.peer);
        }
        false
    }

    /// Discards what this server has stored, and follows that leader with a new store.
    fn join_again(&mut self, node: &mut Node<W, C>, leader: PeerId) {
        if self.yields >= YIELDS_MAX {
            return;
        }
        let other = node.links.hello(&leader).and_then(|hello| hello.log).unwrap_or_default();
        node.host.observe(Event::LogYielded { own: LogId::default(), other, store: self.me.store });
        self.restart(node, Restart::JoinAgain);
    }

    /// Whether this server withholds its vote and accepts only a log until it has written a first entry itself. See
    /// [`AcceptedSenders::holds_vote`](crate::consensus::AcceptedSenders::holds_vote).
    pub(super) fn holds_vote(&self) -> bool {
        !self.founding.voters.is_empty()
            && !matches!(self.founding.next, Some(Step::Follow(_) | Step::MajorityLost(_)))
    }

    pub(super) fn check_state_of_founding(&self, node: &Node<W, C>, state: &State, now: Time) {
        let Founding { voters: founders, since, next, warned, .. } = &self.founding;
        let waits = self.told_voters.is_empty() && !node.stopping;
        assert_eq!(
            next.is_some(),
            waits,
            "the founding step does not match whether the server waits for a log"
        );
        let Some(next) = next else { return };
        let follows = matches!(next, Step::Follow(_) | Step::MajorityLost(_));
        assert_eq!(
            self.holds_vote(),
            !founders.is_empty() && !follows,
            "whether the server withholds its vote does not match founding step {next:?}"
        );
        let is_shown = now.since(*since) >= PATIENCE && *next != Step::Found;
        assert_eq!(
            self.founding.awaits(now).is_some(),
            is_shown,
            "the status hides the wait for a log, or shows it early"
        );
        assert!(
            !is_shown || *warned == Some(mem::discriminant(next)),
            "the operator was not warned about founding step {next:?}"
        );
        assert!(
            warned.is_none() || now.since(*since) >= PATIENCE,
            "the operator was warned about a missing log before {PATIENCE:?} had passed"
        );

        let store_of = |peer: &PeerId| {
            self.servers.get(peer).map(|it| it.id).or((*peer == self.me.peer).then_some(self.me))
        };
        let reported = |peer: &PeerId| self.servers.get(peer)?.voters.as_ref().map(|(_, voters)| voters);
        let has_log = |peer: &PeerId| {
            node.links.hello(peer).is_some_and(|hello| hello.log.is_some())
                || reported(peer).is_some_and(|voters| voters != founders)
        };
        if let Step::Follow(peer) | Step::MajorityLost(peer) = next {
            assert!(has_log(peer), "the server waits for the log of {peer}, which has none");
            let voters = reported(peer).into_iter().flatten();
            let lost = voters.clone().filter(|id| store_of(&id.peer).is_some_and(|it| it != **id)).count();
            let is_hopeless = lost > 0 && 2 * lost >= voters.count();
            assert_eq!(
                matches!(next, Step::MajorityLost(_)),
                is_hopeless,
                "founding step {next:?} does not match the {lost} voters that lost their stores"
            );
            return;
        }
        assert!(!self.servers.keys().any(has_log), "the server ignores the log of a linked server");
        assert_eq!(
            matches!(next, Step::Ask),
            founders.is_empty(),
            "founding step {next:?} does not match the {} founders",
            founders.len()
        );
        let (here, away): (Vec<&RaftId>, Vec<_>) =
            founders.iter().partition(|id| store_of(&id.peer) == Some(**id));
        let reach = self.reach();
        let is_hub = |hub: &&RaftId| {
            let joined = founders.iter().filter(|id| id == hub || reach[&hub.peer].contains(&id.peer));
            2 * joined.count() > founders.len()
        };
        let has_majority = 2 * here.len() > founders.len() || here.iter().any(is_hub);
        assert_eq!(
            matches!(next, Step::Found | Step::Chose),
            has_majority,
            "founding step {next:?} does not match the {} of {} founders that are present",
            here.len(),
            founders.len()
        );
        match next {
            Step::Found => assert!(
                self.changing && state.term == 0,
                "the server should be founding a log, but is not (term {})",
                state.term
            ),
            Step::Chose => assert!(state.term > 0, "the server waits for a candidate without having voted"),
            Step::Wait { missing, .. } => {
                assert!(
                    missing.iter().eq(away.iter().map(|id| &id.peer)),
                    "the founders reported missing differ from the {} that are absent",
                    away.len()
                )
            }
            Step::Follow(_) | Step::MajorityLost(_) | Step::Ask => {}
        }
    }

    /// The input of [`step`]: which linked servers have a log, and which may found one.
    fn sight(&self, node: &Node<W, C>, voted: bool) -> Sight {
        let linked = self.servers.values().map(|it| {
            let has_log = node.links.hello(&it.id.peer).is_some_and(|hello| hello.log.is_some());
            (it.id, has_log || it.voters.as_ref().is_some_and(|(_, voters)| *voters != self.founding.voters))
        });
        let named = self.servers.iter().filter_map(|(peer, it)| Some((*peer, it.voters.as_ref()?.1.clone())));
        Sight {
            me: self.me,
            founders: self.founding.voters.clone(),
            linked: linked.collect(),
            reach: self.reach(),
            named: named.collect(),
            voted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample::{broken, raft};

    #[test]
    fn the_operator_is_told_once_and_again_when_something_else_is_waited_for() {
        let (mut founding, now) = (Founding::default(), Time(0).after(PATIENCE));
        assert_eq!(founding.advance(Time(1), Step::Ask), None, "it has not lasted");
        assert!(founding.advance(now, Step::Ask).is_some() && founding.advance(now, Step::Ask).is_none());
        assert!(founding.advance(now, Step::Chose).is_some());
        assert_eq!(founding.awaits(now), Some(Step::Chose));
        founding.reset(now);
        assert_eq!(founding.awaits(now.after(PATIENCE)), None);
    }

    #[test]
    fn each_clause_is_tripped_by_what_it_is_about() {
        let id = |number| raft(number, 1);
        let voters =
            |numbers: &[u8]| Founding::new(numbers.iter().copied().map(id).collect(), None, false, Time(0));
        let warned = Some(mem::discriminant(&Step::Ask));
        let no_voter = format!("server {} founds a log in which it is not a voter", id(1));
        for (founding, sentence) in [
            (voters(&[1, 2]), ""),
            (voters(&[2, 3]), &no_voter),
            (
                Founding::new(BTreeSet::new(), None, false, Time(2)),
                "the wait for a log starts at Time(2), after the current time Time(1)",
            ),
            (
                Founding { warned, ..Founding::default() },
                "the warning about a missing log remains although the server is not waiting for one",
            ),
        ] {
            assert_eq!(broken(|| founding.check(Time(1), id(1))), sentence);
        }
    }
}
