//! A server's part in its group: who leads, who votes, and whether two logs have met.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use zipnet_core::checks::{Check, Checks};
use zipnet_core::id::{LogId, PeerId, RaftId, Role, StoreId};
use zipnet_core::server;
use zipnet_core::time::Time;
use zipnet_facts::Change;

use super::control::NoTransfer;
use super::links::{Entry, Linked};
use super::{HOUSEKEEPING, Happening, Machine, Node, lock, view};
use crate::admit::ConnectionId;
use crate::believed::named;
use crate::consensus::{self, Believed};
use crate::event::{Event, Observer};
use crate::frame::Frame;
use crate::members::{Membership, membership_plan};

/// After how long without a majority a leader says that nobody leads: the others may have elected another one.
const DESERTED: Duration = Duration::from_secs(6);

const _: () = assert!(HOUSEKEEPING.as_millis() < DESERTED.as_millis(), "somebody notices");

/// Servers that speak as members and that this one does not know.
#[derive(Debug, Default)]
pub(super) struct Strangers {
    /// When one did last.
    spoke_at: Option<Time>,
    /// The operator was told.
    told: bool,
}

impl Strangers {
    /// One speaks.
    pub(super) const fn speak(&mut self, now: Time) {
        self.spoke_at = Some(now);
    }

    /// Whether the operator has to be told, once, because nobody leads whom this server knows.
    fn alarm(&mut self, now: Time) -> bool {
        let is_recent = self.spoke_at.is_some_and(|at| now.since(at) <= DESERTED);
        is_recent && !std::mem::replace(&mut self.told, true)
    }
}

impl<W: Observer, C: Checks> Node<W, C> {
    /// Asks a linked voter to take over, and returns it: `to`, or if possible one that answers and has not departed, and of
    /// these the furthest.
    pub(super) fn hand_over(&self, to: Option<PeerId>) -> Option<PeerId> {
        let Machine::Server { member, group } = &self.machine else { return None };
        let present = lock(member).server.committee().roster();
        let state = group.state();
        let me = self.own.peer;
        let others =
            state.members.voters.iter().filter(|voter| voter.peer != me && self.links.is_linked(&voter.peer));
        let fitness = |voter: &&RaftId| {
            let follower = state.followers.get(voter)?;
            let stays = present.iter().any(|server| server.peer == voter.peer);
            Some((follower.answers(&self.config.tuning), stays, follower.matched))
        };
        let best =
            others.filter(|voter| to.is_none_or(|to| to == voter.peer)).max_by_key(fitness).copied()?;
        let group = group.clone();
        drop(W::Runtime::spawn(async move {
            // A hand-over that fails leaves the group to its election timeout.
            drop(group.transfer_leadership(best).await);
        }));
        Some(best.peer)
    }

    /// The same at an operator's request.
    pub(super) fn transfer_leadership(&self, to: Option<PeerId>) -> Result<PeerId, NoTransfer> {
        match self.seat.leader {
            Some(leader) if to == Some(leader) => Ok(leader),
            Some(leader) if leader == self.own.peer => self.hand_over(to).ok_or(NoTransfer::NoCandidate(to)),
            leader => Err(NoTransfer::NotLeader(leader)),
        }
    }

    pub(super) fn led(&mut self, leader: Option<PeerId>) {
        if self.seat.leader != leader {
            self.seat.led_since = self.world.now();
        }
        self.seat.leader = leader;
        let Machine::Server { member, .. } = &self.machine else { return };
        let mut member = lock(member);
        if leader == Some(self.own.peer) && member.server.committee().log().is_none() {
            member.handle(server::Input::StartLog { log: LogId(self.random.bytes()) });
        }
        member.handle(server::Input::Led { leader });
    }

    /// Two servers may be linked before they have a log, and then join different ones. They have to meet again, so that
    /// one of the logs yields.
    pub(super) fn part_from_other_logs(&mut self) {
        let Machine::Server { group, .. } = &self.machine else { return };
        let Some(own) = self.log() else { return };
        let members = group.state().members;
        let strangers: Vec<_> = self
            .links
            .linked_entries()
            .filter(|Linked { entry, hello, .. }| {
                let Some(store) = hello.store.filter(|_| hello.role == Role::Server) else { return false };
                let id = RaftId { peer: entry.peer, store };
                let is_member = members.voters.contains(&id) || members.learners.contains(&id);
                match hello.log {
                    Some(log) => log != own,
                    None => entry.said != Some(own) && !is_member,
                }
            })
            .map(|link| link.id)
            .collect();
        for id in strangers {
            self.closed(id, None);
        }
    }

    /// Tells one linked server whose votes count here.
    pub(super) fn name_voters(&self, id: ConnectionId) {
        let Machine::Server { group, .. } = &self.machine else { return };
        if let (Some(index), voters) = group.voters() {
            self.links.send(id, &Frame::Members { log: self.log(), index, voters });
        }
    }

    /// Tells every linked server whose votes count here, if that has changed.
    pub(super) fn tell_voters(&mut self) {
        let Machine::Server { group, .. } = &self.machine else { return };
        let voters = group.voters();
        if voters != self.seat.told_voters {
            self.seat.told_voters = voters;
            for id in self.links.of_role(Role::Server) {
                self.name_voters(id);
            }
        }
    }

    /// A linked server says whose votes count at its end. Whether that is believed is decided whenever it matters.
    pub(super) fn voters_named(
        &mut self,
        id: ConnectionId,
        log: Option<LogId>,
        index: u64,
        voters: BTreeSet<RaftId>,
    ) {
        let own = self.log();
        let Some((hello, told)) = self.links.get_mut(id).and_then(Entry::told_mut) else { return };
        let is_other_log = own.is_some() && log.is_some() && own != log;
        let is_older = told.named.as_ref().is_some_and(|(known, _)| *known > index);
        if hello.role != Role::Server || is_other_log || is_older {
            return;
        }
        told.named = Some((index, voters));
        self.look_whom_to_believe();
    }

    /// Has consensus take messages from whoever is believed here beside the voters in the log.
    pub(super) fn look_whom_to_believe(&self) {
        let Machine::Server { member, group } = &self.machine else { return };
        let (_, voters) = group.voters();
        let linked = self.links.linked_entries().filter(|link| link.hello.role == Role::Server);
        let linked: BTreeMap<RaftId, Option<&BTreeSet<RaftId>>> = linked
            .filter_map(|Linked { entry, hello, told, .. }| {
                let id = RaftId { peer: entry.peer, store: hello.store? };
                Some((id, told.named.as_ref().map(|(_, voters)| voters)))
            })
            .collect();
        let pointers = self.pointers(&self.bootstrap, !voters.is_empty());
        let pointed = pointers.pointed(&linked.keys().copied().collect());
        let mut named = named(&linked, &voters, &pointed);
        let is_fresh = voters.is_empty();
        if is_fresh {
            let listed = |id: &&RaftId| self.allowed().is_none_or(|allowed| allowed.contains(&id.peer));
            named.extend(self.seat.founding.voters.iter().filter(listed));
        }
        let retired = if self.checks.enforce(Check::RetiredBarred) {
            lock(member).server.committee().retired().iter().copied().collect()
        } else {
            BTreeSet::new()
        };
        group.believe(Believed { pointed, named, retired, holds_vote: is_fresh && self.holds_vote() });
    }

    /// Tells the machine how consensus stands; the leader also looks after the membership.
    pub(super) fn look_after_members(&mut self) {
        let now = self.world.now();
        self.tell_voters();
        self.look_whom_to_believe();
        let Machine::Server { group, .. } = &self.machine else { return };
        let state = group.state();
        // A leader keeps its office until another one is elected, and its followers remember it as long. Without a
        // majority there is none, whoever that was.
        let leads = state.role == consensus::Role::Leader;
        let leader = state.leader.filter(|leader| {
            if leads {
                state.quorum_acked.is_none_or(|ago| ago <= DESERTED)
            } else {
                // One that came back with another disk leads nothing.
                self.links.hello(&leader.peer).is_some_and(|hello| hello.store == Some(leader.store))
            }
        });
        if leader.map(|leader| leader.peer) != self.seat.leader {
            let told = consensus::Event::Leader { term: state.term, leader, me: leads && leader.is_some() };
            self.world.observe(Event::Consensus(told));
            self.led(leader.map(|leader| leader.peer));
        }
        if self.seat.leader.is_some() {
            self.seat.strangers = Strangers::default();
        } else if now.since(self.started) >= DESERTED && self.seat.strangers.alarm(now) {
            // The whole committee may have been replaced while this server was away.
            let text = "no known server is the leader, but unknown servers claim to be members: if the \
                 committee was replaced while this server was down, restart it with ZIPNET_BOOTSTRAP \
                 set to a current server";
            self.world.observe(Event::Warned(text.to_owned()));
        }
        let Machine::Server { member, group } = &self.machine else { return };
        let caught_up = state.leader.is_some() && state.applied.is_some() && state.applied >= state.committed;
        let mut member = lock(member);
        member.handle(server::Input::CaughtUp(caught_up));
        if caught_up && !self.seat.restored {
            self.seat.restored = true;
            let committee = member.server.committee();
            let present = committee.servers().iter().filter(|(_, entry)| entry.takes_part());
            self.world.observe(Event::Restored {
                index: state.applied.unwrap_or(0),
                clients: committee.clients().len(),
                servers: present.map(|(peer, _)| *peer).collect(),
            });
        }
        if self.seat.changing
            || self.stopping
            || state.role != consensus::Role::Leader
            || !state.members_committed
        {
            return;
        }
        let committee = member.server.committee();
        let linked: BTreeMap<PeerId, StoreId> =
            self.links.linked().filter_map(|(peer, hello)| Some((*peer, hello.store?))).collect();
        let founders = &self.seat.founding.voters;
        let here = founders.iter().filter(|id| linked.get(&id.peer) == Some(&id.store));
        self.seat.founders_seen.extend(here.map(|id| (*id, now)));
        let deserted = |since: Time| now.since(since) >= DESERTED;
        let seen = |id: &RaftId| self.seat.founders_seen.get(id).copied();
        let absent = founders.iter().copied().filter(|id| seen(id).is_none_or(deserted));
        let matched = state.followers.iter().filter_map(|(id, follower)| Some((*id, follower.matched?)));
        let membership = Membership {
            leader: RaftId { peer: self.own.peer, store: self.seat.store.unwrap_or_default() },
            voters: state.members.voters.clone(),
            learners: state.members.learners.clone(),
            servers: view::server_states(committee),
            linked,
            matched: matched.collect(),
            committed: state.committed.unwrap_or(0),
            allowed: self.allowed().cloned(),
            members_at: group.voters().0.unwrap_or(0),
            founders: absent.filter(|_| deserted(self.seat.led_since)).collect(),
        };
        // A change of voters that another leader left half done comes first.
        let change = if state.members.joint { None } else { membership_plan(&membership, &self.checks) };
        if !state.members.joint && change.is_none() {
            return;
        }
        if let Some(change) = change {
            assert_ne!(change, Change::RemoveVoter(membership.leader), "a leader would take its own vote");
            self.world.observe(Event::MembershipChange(change));
        }
        self.seat.changing = true;
        let (group, voters) = (group.clone(), state.members.voters);
        drop(member);
        self.meanwhile(async move {
            // Whatever was not done is planned again.
            match change {
                Some(Change::AddLearner(id)) => drop(group.add_learner(id).await),
                Some(Change::RemoveLearner(id)) => drop(group.remove_learners(BTreeSet::from([id])).await),
                Some(change) => drop(group.change_voters(change.voters(&voters), false).await),
                None => drop(group.complete_change().await),
            }
            Happening::Changed
        });
    }
}
