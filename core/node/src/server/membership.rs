//! The part of a server's driver that manages Raft membership: it tracks the leader, exchanges voter sets with linked
//! servers, decides whose Raft messages are accepted, and carries out membership changes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use zipnet_core::checks::{Check, Checks};
use zipnet_core::server;
use zipnet_core::types::id::{LogId, PeerId, RaftId, Role, StoreId};
use zipnet_core::types::time::Time;
use zipnet_facts::Change;
use zipnet_link::config::PeerAddress;
use zipnet_link::connection::admit::ConnectionId;
use zipnet_link::connection::frame::Frame;
use zipnet_link::control::NoTransfer;
use zipnet_link::endpoint::HOUSEKEEPING;
use zipnet_link::event::Event;
use zipnet_link::host::{Host, lock};

use super::batch::Batch;
use super::leader_contact::LeaderContact;
use super::{ServerDriver, ServerEvent, view};
use crate::consensus::{self, AcceptedSenders, State};
use crate::event::Observer;
use crate::host::Node;
use crate::server::accepted_senders::{Pointers, named};
use crate::server::members::{Membership, membership_plan};

/// A leader that has not heard from a majority for this long reports no leader, because the others may have elected a
/// new one.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(6);

/// How often a leader checks whether its last membership change has reached every member.
const CHANGE_POLL: Duration = Duration::from_millis(25);
/// After this many checks, it reviews the membership even if a member lags.
const CHANGE_POLLS_MAX: u32 = 12;

const _: () = assert!(
    HOUSEKEEPING.as_millis() < CONTACT_TIMEOUT.as_millis(),
    "HOUSEKEEPING is not shorter than CONTACT_TIMEOUT"
);

/// Tracks Raft messages from servers that this one does not know as members.
#[derive(Debug, Default)]
pub(super) struct Strangers {
    /// When the last such message arrived.
    last_seen: Option<Time>,
    /// The warning has been logged.
    warned: bool,
}

impl Strangers {
    /// Records such a message.
    pub(super) const fn speak(&mut self, now: Time) {
        self.last_seen = Some(now);
    }

    /// Whether such a message arrived recently. Returns true only once. Called while no known server leads.
    fn should_warn(&mut self, now: Time) -> bool {
        let is_recent = self.last_seen.is_some_and(|at| now.since(at) <= CONTACT_TIMEOUT);
        is_recent && !std::mem::replace(&mut self.warned, true)
    }
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    /// Transfers leadership to a linked voter and returns it. Without `to`, it prefers a voter that responds, then one
    /// that has not departed, then the one with the longest log.
    pub(super) fn hand_over(&self, node: &Node<W, C>, to: Option<PeerId>) -> Option<PeerId> {
        let present = lock(&self.member).server.committee().roster();
        let state = self.raft.state();
        let me = node.own.peer;
        let others =
            state.members.voters.iter().filter(|voter| voter.peer != me && node.links.is_linked(&voter.peer));
        let fitness = |voter: &&RaftId| {
            let follower = state.followers.get(voter)?;
            let stays = present.iter().any(|server| server.peer == voter.peer);
            Some((follower.answers(&node.config.tuning), stays, follower.matched))
        };
        let best =
            others.filter(|voter| to.is_none_or(|to| to == voter.peer)).max_by_key(fitness).copied()?;
        self.transfer_to(best);
        Some(best.peer)
    }

    /// Asks a voter to take over. If that fails, the election timeout takes effect.
    pub(super) fn transfer_to(&self, voter: RaftId) {
        let raft = self.raft.clone();
        drop(W::Runtime::spawn(async move { drop(raft.transfer_leadership(voter).await) }));
    }

    /// Starts an election at once, if the server whose process has ended was the leader.
    pub(super) fn replace_leader(&self, node: &Node<W, C>, ended: RaftId) {
        if node.host.checks.enforce(Check::EndedLeaderReplaced) {
            self.raft.process_ended(ended);
        }
    }

    /// Transfers leadership at an operator's request.
    pub(super) fn transfer_leadership(
        &self,
        node: &Node<W, C>,
        to: Option<PeerId>,
    ) -> Result<PeerId, NoTransfer> {
        match self.leader {
            Some(leader) if to == Some(leader) => Ok(leader),
            Some(leader) if leader == node.own.peer => {
                self.hand_over(node, to).ok_or(NoTransfer::NoCandidate(to))
            }
            leader => Err(NoTransfer::NotLeader(leader)),
        }
    }

    pub(super) fn led(&mut self, node: &mut Node<W, C>, leader: Option<PeerId>) {
        if self.leader != leader {
            self.led_since = node.host.now();
            if self.leader.is_some() {
                self.leader_lost_at = self.led_since;
            }
            // The servers resend their commands to the next leader.
            self.batch = Batch::default();
        }
        self.leader = leader;
        self.leader_contact = LeaderContact::new(node.host.now());
        let mut member = lock(&self.member);
        if leader == Some(node.own.peer) && member.server.committee().log().is_none() {
            member.handle(server::Input::StartLog { log: node.config.instance.new_log(node.random.bytes()) });
        }
        member.handle(server::Input::Led { leader });
    }

    /// Sends this server's voter set to one linked server.
    pub(super) fn name_voters(&self, node: &Node<W, C>, id: ConnectionId) {
        if let (Some(index), voters) = self.raft.voters() {
            node.links.send(id, &Frame::Members { log: self.log(), index, voters });
        }
    }

    /// Sends the voter set to all linked servers if it has changed.
    pub(super) fn tell_voters(&mut self, node: &Node<W, C>) {
        let (_, voters) = self.raft.voters();
        if !voters.iter().eq(self.told_voters.keys()) {
            let since = |voter| self.told_voters.get(voter).copied().unwrap_or_else(|| node.host.now());
            self.told_voters = voters.iter().map(|voter| (*voter, since(voter))).collect();
            for id in node.links.of_role(Role::Server) {
                self.name_voters(node, id);
            }
        }
    }

    /// Records the voter set that a linked server sent, unless it is from another log or older than its previous one.
    pub(super) fn voters_named(
        &mut self,
        node: &Node<W, C>,
        peer: PeerId,
        log: Option<LogId>,
        index: u64,
        voters: BTreeSet<RaftId>,
    ) {
        let own = self.log();
        let Some(claims) = self.servers.get_mut(&peer) else { return };
        let is_other_log = own.is_some() && log.is_some() && own != log;
        if is_other_log || claims.voters.as_ref().is_some_and(|(known, _)| *known > index) {
            return;
        }
        // Every server reports each new voter, and only the first report changes which senders are accepted.
        let only_adds = claims.voters.as_ref().is_none_or(|(_, before)| before.is_subset(&voters));
        let is_known = only_adds && voters.is_subset(&self.named);
        claims.voters = Some((index, voters));
        if !is_known {
            self.update_trusted(node);
        }
    }

    /// The settings that decide which servers are trusted, given these bootstrap peers.
    pub(super) fn pointers(&self, node: &Node<W, C>, named: &[PeerAddress], has_voters: bool) -> Pointers {
        let role = |peer: &PeerId| {
            let said = node.links.hello(peer).map(|hello| hello.role);
            said.or_else(|| node.book.get(peer).map(|entry| entry.role))
        };
        let bootstrap: BTreeSet<PeerId> = named.iter().map(|named| named.peer).collect();
        let is_no_server = |peer: &PeerId| role(peer).is_some_and(|role| role != Role::Server);
        let no_servers = bootstrap.iter().copied().filter(is_no_server).collect();
        Pointers { bootstrap, no_servers, has_voters, allowed: self.part.allowed.clone() }
    }

    /// Sets the servers whose Raft messages are accepted in addition to those of the log's voters.
    pub(super) fn update_trusted(&mut self, node: &Node<W, C>) {
        let (_, voters) = self.raft.voters();
        let linked: BTreeMap<_, _> =
            self.servers.values().map(|it| (it.id, it.voters.as_ref().map(|(_, voters)| voters))).collect();
        let pointers = self.pointers(node, &node.bootstrap, !voters.is_empty());
        let pointed = pointers.pointed(&linked.keys().copied().collect());
        let mut named = named(&linked, &voters, &pointed);
        self.named.clone_from(&named);
        let is_fresh = voters.is_empty();
        if is_fresh {
            let listed = |id: &&RaftId| self.is_listed(&id.peer);
            named.extend(self.founding.voters.iter().filter(listed));
        }
        let retired = if node.host.checks.enforce(Check::RetiredBarred) {
            lock(&self.member).server.committee().retired().iter().copied().collect()
        } else {
            BTreeSet::new()
        };
        self.raft.believe(AcceptedSenders {
            pointed,
            named,
            retired,
            holds_vote: is_fresh && self.holds_vote(),
        });
    }

    /// Passes the state of consensus to the machine. The leader also changes the membership.
    pub(super) fn review_membership(&mut self, node: &mut Node<W, C>) {
        let now = node.host.now();
        self.tell_voters(node);
        self.update_trusted(node);
        let state = self.raft.state();
        self.review_leader(node, &state, now);
        self.report_caught_up(node, &state);
        if !self.changing
            && !node.stopping
            && state.role == consensus::Role::Leader
            && state.members_committed
        {
            let membership = self.membership(&state, now);
            self.change_membership(node, state, &membership);
        }
    }

    pub(super) fn check_state_of_leader(&self, node: &Node<W, C>, state: &State, now: Time) {
        assert_eq!(
            lock(&self.member).server.leader(),
            self.leader,
            "the state machine and the driver disagree on the leader"
        );
        let is_in_contact = if state.role == consensus::Role::Leader {
            self.hears_majority(state, now)
        } else {
            self.servers.values().any(|it| Some(it.id) == state.leader)
        };
        let elected = state.leader.map(|leader| leader.peer);
        assert_eq!(
            self.leader,
            elected.filter(|_| is_in_contact),
            "the known leader is not the elected leader that is in contact"
        );
        assert!(
            self.leader.is_none() || node.started <= self.led_since,
            "the leader's election time {:?} is before the node's start",
            self.led_since
        );
        self.leader_contact.check_state(self.led_since, self.leader.is_some());

        let is_current = elected.is_some() && state.applied.is_some() && state.applied >= state.committed;
        assert!(self.restored || !is_current, "the restored state was not logged");
        assert!(
            !self.restored || state.applied.is_some(),
            "a restored state was logged before any entry was applied"
        );

        let Strangers { last_seen, warned } = self.strangers;
        let has_waited = now.since(node.started) >= CONTACT_TIMEOUT;
        assert!(
            self.leader.is_none() || last_seen.is_none(),
            "servers outside the log are still tracked although a leader is known"
        );
        assert!(
            !warned || (has_waited && last_seen.is_some()),
            "the warning about servers outside the log has no cause"
        );
        let is_recent = last_seen.is_some_and(|at| now.since(at) < CONTACT_TIMEOUT);
        assert!(warned || !has_waited || !is_recent, "the warning about servers outside the log is missing");
    }

    fn hears_majority(&self, state: &State, now: Time) -> bool {
        self.quorum_contact.silence(state, now) <= CONTACT_TIMEOUT
    }

    /// Updates the leader that the machine knows, and warns if there is none while unknown servers claim membership.
    fn review_leader(&mut self, node: &mut Node<W, C>, state: &State, now: Time) {
        self.quorum_contact.follow(state, now);

        // In Raft, a leader and its followers keep the leader until a new one is elected. Without a majority, report
        // none.
        let leads = state.role == consensus::Role::Leader;
        let leader = state.leader.filter(|leader| {
            if leads {
                self.hears_majority(state, now)
            } else {
                // A leader that has returned with another store is a different Raft node.
                node.links.hello(&leader.peer).is_some_and(|hello| hello.store == Some(leader.store))
            }
        });
        if leader.map(|leader| leader.peer) != self.leader {
            let event = consensus::Event::Leader { term: state.term, leader, me: leads && leader.is_some() };
            node.host.observe(Event::Consensus(event));
            self.led(node, leader.map(|leader| leader.peer));
        }
        if self.leader.is_some() {
            self.strangers = Strangers::default();
        } else if now.since(node.started) >= CONTACT_TIMEOUT && self.strangers.should_warn(now) {
            // The whole committee may have been replaced while this server was away.
            let text = "no known server is the leader, but unknown servers claim to be members: if the \
                 committee was replaced while this server was down, restart it with ZIPNET_BOOTSTRAP \
                 set to a current server";
            node.host.observe(Event::Warned(text.to_owned()));
        }
    }

    /// Passes to the machine whether it has applied all committed entries, and logs the first time that it has.
    fn report_caught_up(&mut self, node: &Node<W, C>, state: &State) {
        let caught_up = state.leader.is_some() && state.applied.is_some() && state.applied >= state.committed;
        let mut member = lock(&self.member);
        member.handle(server::Input::CaughtUp(caught_up));
        if caught_up && !self.restored {
            self.restored = true;
            let committee = member.server.committee();
            let present = committee.servers().iter().filter(|(_, entry)| entry.takes_part());
            node.host.observe(Event::Restored {
                index: state.applied.unwrap_or(0),
                clients: committee.clients().len(),
                servers: present.map(|(peer, _)| *peer).collect(),
            });
        }
    }

    /// Collects the input of [`membership_plan`], and records which founders are linked.
    fn membership(&mut self, state: &State, now: Time) -> Membership {
        let linked: BTreeMap<PeerId, StoreId> =
            self.servers.values().map(|it| (it.id.peer, it.id.store)).collect();
        let founders = &self.founding.voters;
        let here = founders.iter().filter(|id| linked.get(&id.peer) == Some(&id.store));
        self.founders_seen.extend(here.map(|id| (*id, now)));
        let timed_out = |since: Time| now.since(since) >= CONTACT_TIMEOUT;
        let seen = |id: &RaftId| self.founders_seen.get(id).copied();
        let absent = founders.iter().copied().filter(|id| seen(id).is_none_or(timed_out));
        let matched = state.followers.iter().filter_map(|(id, follower)| Some((*id, follower.matched?)));
        Membership {
            leader: self.me,
            voters: state.members.voters.clone(),
            learners: state.members.learners.clone(),
            servers: view::server_states(lock(&self.member).server.committee()),
            linked,
            matched: matched.collect(),
            committed: state.committed.unwrap_or(0),
            allowed: self.part.allowed.clone(),
            members_at: self.raft.voters().0.unwrap_or(0),
            founders: absent.filter(|_| timed_out(self.led_since)).collect(),
        }
    }

    /// Starts the next membership change, if one is due.
    fn change_membership(&mut self, node: &Node<W, C>, state: State, membership: &Membership) {
        // A joint configuration that a previous leader left behind is completed first.
        let change = if state.members.joint { None } else { membership_plan(membership, &node.host.checks) };
        if !state.members.joint && change.is_none() {
            return;
        }
        if let Some(change) = change {
            assert_ne!(
                change,
                Change::RemoveVoter(membership.leader),
                "the leader would remove itself from the voters"
            );
            node.host.observe(Event::MembershipChange(change));
        }
        self.changing = true;
        let (raft, voters, mailbox) = (self.raft.clone(), state.members.voters, self.mailbox.clone());
        self.mailbox.spawn(async move {
            let result = match change {
                Some(Change::AddLearner(id)) => raft.add_learner(id).await,
                Some(Change::RemoveLearner(id)) => raft.remove_learners(BTreeSet::from([id])).await,
                Some(change) => raft.change_voters(change.voters(&voters), false).await,
                None => raft.complete_change().await,
            };
            mailbox.send(ServerEvent::ChangeEnded);
            // A change that fails is planned again by housekeeping.
            let index = result.ok()?;
            for _ in 0..CHANGE_POLLS_MAX {
                if raft.state().followers.values().all(|follower| follower.matched >= Some(index)) {
                    break;
                }
                W::Runtime::sleep(CHANGE_POLL).await;
            }
            Some(ServerEvent::ChangeReplicated)
        });
    }
}
