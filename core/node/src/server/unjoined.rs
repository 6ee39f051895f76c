//! A server without a log: whether it founds one, and what its operator should know.

use core::mem::{self, Discriminant};
use std::collections::BTreeSet;

use zipnet_core::checks::Checks;
use zipnet_core::id::{PeerId, RaftId, Role};
use zipnet_core::time::Time;

use super::dial::BACKOFF_MAX;
use super::links::Linked;
use super::{End, Happening, Machine, Node};
use crate::event::{Event, Observer};
use crate::founding::{PATIENCE, Sight, Step, explain, step};

const _: () = assert!(
    BACKOFF_MAX.as_secs() < PATIENCE.as_secs(),
    "whoever can be reached was dialled before that is told"
);

/// The log that a server may found with others, as long as it has none; see [`crate::founding`].
#[derive(Debug, Default)]
pub(super) struct Founding {
    /// Its voters, this server among them. None if that had no vote in the log that was set aside.
    pub(super) voters: BTreeSet<RaftId>,
    /// If the old log was migrated: the retired servers that the new one starts with.
    retired: Option<BTreeSet<PeerId>>,
    /// Since when this server has had no log.
    since: Time,
    /// What it does about that.
    next: Option<Step>,
    /// The operator was told what it waits for.
    told: Option<Discriminant<Step>>,
}

impl Founding {
    pub(super) const fn new(voters: BTreeSet<RaftId>, retired: Option<BTreeSet<PeerId>>, now: Time) -> Self {
        Self { voters, retired, since: now, next: None, told: None }
    }

    /// There is a log, or nobody wants one any more.
    fn is_over(&mut self, now: Time) {
        (self.next, self.told, self.since) = (None, None, now);
    }

    /// There is none yet, and this is what the server does about it. Returns what the operator should know, once for each
    /// kind of it.
    fn goes_on(&mut self, now: Time, next: Step) -> Option<String> {
        let kind = mem::discriminant(&next);
        let is_news = now.since(self.since) >= PATIENCE && self.told != Some(kind);
        let text = explain(&next).filter(|_| is_news);
        if text.is_some() {
            self.told = Some(kind);
        }
        self.next = Some(next);
        text
    }

    /// What a server that has had no log for some time waits for.
    pub(super) fn awaits(&self, now: Time) -> Option<Step> {
        let lasts = now.since(self.since) >= PATIENCE;
        self.next.clone().filter(|step| lasts && *step != Step::Found)
    }

    /// What holds between any two happenings.
    pub(super) fn check(&self, now: Time, me: Option<RaftId>) {
        let is_founder = me.is_some_and(|me| self.voters.contains(&me));
        assert!(self.voters.is_empty() || is_founder, "a server founds a log in which it has no vote");
        assert!(self.since <= now, "a server will have no log from a later moment on");
        assert!(self.told.is_none() || self.next.is_some(), "the operator waits for a log that is there");
    }
}

impl<W: Observer, C: Checks> Node<W, C> {
    /// Founds a log with the others that had a vote in the one that was set aside, once that is possible.
    pub(super) fn look_after_founding(&mut self, now: Time) {
        let Machine::Server { group, .. } = &self.machine else { return };
        if self.stopping || !group.voters().1.is_empty() {
            self.seat.founding.is_over(now);
            return;
        }
        let next = step(&self.sight(group.state().term > 0));
        if next == Step::Found && !self.seat.changing {
            let voters = self.seat.founding.voters.clone();
            self.world.observe(Event::Founding { voters: voters.iter().map(|id| id.peer).collect() });
            self.seat.changing = true;
            if let Some(retired) = self.seat.founding.retired.clone() {
                let me = RaftId { peer: self.own.peer, store: self.seat.store.unwrap_or_default() };
                let gate = self.config.attestation.gate.clone();
                self.end.get_or_insert(End::Found { me, voters, retired, gate });
                return;
            }
            let group = group.clone();
            self.meanwhile(async move {
                // A vote may have come in between; what the disk refuses, it says elsewhere.
                drop(group.found_group(voters).await);
                Happening::Changed
            });
        }
        if let Some(text) = self.seat.founding.goes_on(now, next) {
            self.world.observe(Event::Warned(text));
        }
    }

    /// Whether this server takes nothing but a log before it has made the first entry of one itself. See
    /// [`Believed::holds_vote`](crate::consensus::Believed::holds_vote).
    pub(super) fn holds_vote(&self) -> bool {
        !self.seat.founding.voters.is_empty()
            && !matches!(self.seat.founding.next, Some(Step::Follow(_) | Step::MajorityLost(_)))
    }

    /// What this server sees of those that may have a log, or found one with it.
    fn sight(&self, voted: bool) -> Sight {
        let linked = self.links.linked_entries().filter(|link| link.hello.role == Role::Server);
        let linked = linked.filter_map(|Linked { entry, hello, told, .. }| {
            let id = RaftId { peer: entry.peer, store: hello.store? };
            let others = told.named.as_ref().is_some_and(|(_, voters)| *voters != self.seat.founding.voters);
            Some((id, hello.log.is_some() || others))
        });
        let named = self.links.linked_entries();
        let named = named.filter_map(|link| Some((link.entry.peer, link.told.named.as_ref()?.1.clone())));
        Sight {
            me: RaftId { peer: self.own.peer, store: self.seat.store.unwrap_or_default() },
            founders: self.seat.founding.voters.clone(),
            linked: linked.collect(),
            reach: self.reach(),
            named: named.collect(),
            voted,
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::id::{PeerId, StoreId};

    use super::*;
    use crate::memory::broken;

    #[test]
    fn the_operator_is_told_once_and_again_when_something_else_is_waited_for() {
        let (mut founding, now) = (Founding::default(), Time(0).after(PATIENCE));
        assert_eq!(founding.goes_on(Time(1), Step::Ask), None, "it has not lasted");
        assert!(founding.goes_on(now, Step::Ask).is_some() && founding.goes_on(now, Step::Ask).is_none());
        assert!(founding.goes_on(now, Step::Chose).is_some());
        assert_eq!(founding.awaits(now), Some(Step::Chose));
        founding.is_over(now);
        assert_eq!(founding.awaits(now.after(PATIENCE)), None);
    }

    #[test]
    fn each_clause_is_tripped_by_what_it_is_about() {
        let id = |number| RaftId { peer: PeerId([number; 32]), store: StoreId(1) };
        let voters = |numbers: &[u8]| Founding::new(numbers.iter().copied().map(id).collect(), None, Time(0));
        let told = Some(mem::discriminant(&Step::Ask));
        for (founding, sentence) in [
            (voters(&[1, 2]), ""),
            (voters(&[2, 3]), "a server founds a log in which it has no vote"),
            (
                Founding::new(BTreeSet::new(), None, Time(2)),
                "a server will have no log from a later moment on",
            ),
            (Founding { told, ..Founding::default() }, "the operator waits for a log that is there"),
        ] {
            assert_eq!(broken(|| founding.check(Time(1), Some(id(1)))), sentence);
        }
    }
}
