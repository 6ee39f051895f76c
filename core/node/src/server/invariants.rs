//! The invariants of a server's driver right after housekeeping. Only the simulator checks them. It runs one task at a
//! time, so consensus is still in the state that housekeeping has seen.

use std::collections::BTreeSet;

use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::{PeerId, RaftId, Role};
use zipnet_core::types::time::Time;
use zipnet_link::host::lock;

use super::members::{CAUGHT_UP_LAG, ServerState};
use super::view::server_states;
use super::{OTHER_LOG_SHOWN, ServerDriver};
use crate::consensus::{self, AcceptedSenders, State};
use crate::event::Observer;
use crate::host::Node;

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    /// The operator's settings and commands, and the warnings about them.
    pub(super) fn check_state_of_settings(&self, node: &Node<W, C>, now: Time) {
        let server = &lock(&self.member).server;
        // These are given again after a restart within the process.
        assert!(
            self.orders.refused.iter().flatten().eq(server.unwanted()),
            "the clients that the state machine refuses differ from the operator's list"
        );
        let unlisted = self.orders.approved.filter(|it| !self.part.standbys.contains(it));
        assert_eq!(
            server.appointed(),
            unlisted.or(self.part.aggregator),
            "the state machine approves a different aggregator than the operator named"
        );

        let (founders, wanted) = (self.founding.voters.len(), usize::try_from(self.part.first_voters));
        let is_lowered = wanted != Ok(self.first_voters);
        assert!(
            founders > 0 || !is_lowered,
            "the first round of a new committee waits for {} voters instead of {}",
            self.first_voters,
            self.part.first_voters
        );
        assert!(
            founders < 2 || self.first_voters <= founders / 2 + 1,
            "the first round waits for {} voters, more than a majority of {founders} founders",
            self.first_voters
        );
        assert!(
            self.founders_seen.keys().all(|id| self.founding.voters.contains(id)),
            "a server that is not a founder is counted as one"
        );

        assert!(
            self.part.allowed.is_some() || self.unlisted.is_empty(),
            "{} voters count as unlisted although there is no allow-list",
            self.unlisted.len()
        );
        let shown = OTHER_LOG_SHOWN.saturating_add(node.config.announce_interval);
        assert!(
            self.other_log.is_none_or(|(.., at)| now.since(at) <= shown),
            "a peer's different log is shown for longer than {shown:?}"
        );
    }

    /// Everything that follows from the links and from consensus.
    pub(super) fn check_state_of_committee(&self, node: &Node<W, C>, now: Time) {
        let id = |peer| Some(RaftId { peer, store: node.links.hello(&peer)?.store? });
        let linked = BTreeSet::from_iter(node.links.peers(Role::Server).filter_map(id));
        assert!(
            self.servers.values().map(|it| &it.id).eq(&linked),
            "the tracked servers differ from the linked servers"
        );
        assert!(
            lock(&self.routes.0).keys().eq(&linked),
            "the consensus routes differ from the linked servers"
        );
        assert!(
            self.told_voters.keys().eq(&self.raft.voters().1),
            "the voters reported to linked servers differ from the current voters"
        );

        let state = self.raft.state();
        self.check_state_of_heartbeats(node);
        self.check_state_of_leader(node, &state, now);
        self.check_state_of_reach(node, &state, now);
        self.check_state_of_founding(node, &state, now);
        self.check_state_of_trust(node, &linked);
        if state.role == consensus::Role::Leader
            && state.members_committed
            && !self.changing
            && !node.stopping
        {
            self.check_state_of_idle_leader(node, &state, &linked, now);
        }
    }

    /// Whose Raft messages are accepted.
    fn check_state_of_trust(&self, node: &Node<W, C>, linked: &BTreeSet<RaftId>) {
        let is_fresh = self.told_voters.is_empty();
        let may_be_server = |peer: &PeerId| {
            let said = node.links.hello(peer).map(|hello| hello.role);
            said.or(node.book.get(peer).map(|entry| entry.role)).is_none_or(|role| role == Role::Server)
        };
        let trusts_all = is_fresh && !node.bootstrap.iter().any(|named| may_be_server(&named.peer));
        let is_pointed = |id: &RaftId| match &self.part.allowed {
            Some(allowed) => allowed.contains(&id.peer),
            None => trusts_all || node.bootstrap.iter().any(|named| named.peer == id.peer),
        };
        let mut named = BTreeSet::new();
        for it in
            self.servers.values().filter(|it| is_pointed(&it.id) || self.told_voters.contains_key(&it.id))
        {
            named.extend(it.voters.iter().flat_map(|(_, voters)| voters));
        }
        assert_eq!(self.named, named, "the reported voters are not those of the trusted servers");
        named.extend(self.founding.voters.iter().filter(|id| is_fresh && self.is_listed(&id.peer)));
        let bars = node.host.checks.enforce(Check::RetiredBarred);
        let retired =
            lock(&self.member).server.committee().retired().iter().copied().filter(|_| bars).collect();
        let pointed = linked.iter().copied().filter(is_pointed).collect();
        let holds_vote = is_fresh && self.holds_vote();
        self.raft.check_state(linked, &AcceptedSenders { pointed, named, retired, holds_vote });
    }

    /// A leader that could change the membership, and does not, has nothing to change.
    fn check_state_of_idle_leader(
        &self,
        node: &Node<W, C>,
        state: &State,
        linked: &BTreeSet<RaftId>,
        now: Time,
    ) {
        let (voters, learners) = (&state.members.voters, &state.members.learners);
        assert!(!state.members.joint, "an idle leader has not completed a joint configuration");
        let is_seen = |id| self.founders_seen.get(id).is_some_and(|at| *at >= now);
        assert!(
            self.founding.voters.intersection(linked).all(is_seen),
            "a linked founder would count as absent"
        );

        let matched = |id: &RaftId| state.followers.get(id).and_then(|follower| follower.matched);
        let members_at = Some(self.raft.voters().0.unwrap_or(0));
        let present = voters.iter().filter(|id| **id == self.me || linked.contains(id)).count();
        if 2 * present <= voters.len()
            || voters.intersection(linked).any(|id| matched(id) < members_at)
            || !node.host.checks.enforce(Check::RetiredBarred)
        {
            return;
        }
        let servers = server_states(lock(&self.member).server.committee());
        let has_left =
            |id: &RaftId| matches!(servers.get(&id.peer), Some(ServerState::Leaving | ServerState::Retired));
        let has_vote = |id: &RaftId| voters.iter().any(|voter| voter.peer == id.peer);
        let is_wanted = |id: &RaftId| !has_left(id) && (self.is_listed(&id.peer) || has_vote(id));
        for voter in voters.difference(linked).filter(|id| **id != self.me) {
            assert!(!has_left(voter), "voter {voter} has left, but keeps its vote");
        }
        for id in linked.difference(voters).filter(|id| is_wanted(id)) {
            assert!(learners.contains(id), "linked server {id} is neither a voter nor a learner");
            let lag = matched(id).map(|matched| state.committed.unwrap_or(0).saturating_sub(matched));
            assert!(
                lag.is_none_or(|lag| lag > CAUGHT_UP_LAG),
                "learner {id} has caught up (lag {lag:?}), but is not promoted"
            );
        }
        for learner in learners {
            let is_replaced = self.servers.get(&learner.peer).is_some_and(|it| it.id != *learner);
            assert!(
                is_wanted(learner) && !is_replaced,
                "learner {learner} is kept although it has left, is unlisted or was replaced"
            );
        }
    }
}
