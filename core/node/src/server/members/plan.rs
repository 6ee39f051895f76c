//! Plans the leader's next change of the Raft membership, one change at a time. [`membership_plan`] is a pure function,
//! and the server's driver carries out its result.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::{Check, Checks};
use zipnet_core::types::id::{PeerId, RaftId, StoreId};
use zipnet_facts::Change;
use zipnet_link::committee::members::{ServerState, majority};

/// What the leader knows when it plans the next change.
#[derive(Clone, Debug, Default)]
pub struct Membership {
    /// The leader itself.
    pub leader: RaftId,
    /// The current voters.
    pub voters: BTreeSet<RaftId>,
    /// The members that receive the log but do not vote.
    pub learners: BTreeSet<RaftId>,
    /// Each server's state in the committee's state machine. A server that has never registered is absent.
    pub servers: BTreeMap<PeerId, ServerState>,
    /// The linked servers, with the store id from their handshake. The leader itself need not be listed.
    pub linked: BTreeMap<PeerId, StoreId>,
    /// The highest index that each member is known to have.
    pub matched: BTreeMap<RaftId, u64>,
    /// The commit index.
    pub committed: u64,
    /// The leader's allow-list of servers; `None` admits every server that knows the committee secret.
    pub allowed: Option<BTreeSet<PeerId>>,
    /// The index of the current membership entry.
    pub members_at: u64,
    /// The founders of the log that have not been linked for some time.
    pub founders: BTreeSet<RaftId>,
}

/// A learner has caught up when it lacks at most this many committed entries. A round has about ten.
pub(crate) const CAUGHT_UP_LAG: u64 = 16;

/// The next change of the Raft membership, if one is due.
///
/// In order of priority: remove a voter that is gone for good; promote a learner that has caught up, replacing the same
/// server's old store if that is a voter; add a linked server as a learner; remove a learner that is not needed. A
/// change that would leave no linked majority is never planned.
///
/// Nothing is planned until every linked voter that stays has the previous change, because a voter without it would
/// refuse messages from the voter that it added.
#[must_use]
pub fn membership_plan(membership: &Membership, checks: &impl Checks) -> Option<Change> {
    let m = membership;
    if !m.is_known_to_all(checks) {
        return None;
    }
    let changes = m.removable_voters(checks).map(Change::RemoveVoter);
    let changes = changes.chain(m.ready_learners(checks).map(|new| match m.old_voter(new) {
        Some(old) => Change::ReplaceStore { old, new },
        None => Change::Promote(new),
    }));
    let changes = changes.chain(m.welcome(checks).map(Change::AddLearner));
    let changes = changes.chain(m.idle_learners(checks).map(Change::RemoveLearner));
    changes.into_iter().find(|change| m.has_majority(&change.voters(&m.voters)))
}

impl Membership {
    /// The voters that are gone for good: retired servers, leaving servers that are not linked, and founders that never
    /// appeared.
    fn removable_voters(&self, checks: &impl Checks) -> impl Iterator<Item = RaftId> {
        self.voters.iter().copied().filter(|id| {
            let gone = match self.servers.get(&id.peer) {
                Some(ServerState::Retired) => true,
                Some(ServerState::Leaving) => !self.is_linked(*id),
                Some(ServerState::Departed) => !checks.enforce(Check::AnnouncedRemoval),
                Some(ServerState::Registered) => false,
                // A founder that has never registered in this log.
                None => self.founders.contains(id) && !self.is_linked(*id),
            };
            // A retiring leader transfers leadership first.
            gone && *id != self.leader
        })
    }

    /// The learners that have caught up, are linked, and are wanted as members.
    fn ready_learners(&self, checks: &impl Checks) -> impl Iterator<Item = RaftId> {
        self.learners.iter().copied().filter(|id| {
            let matched = self.matched.get(id).copied();
            let caught_up =
                matched.is_some_and(|matched| matched.saturating_add(CAUGHT_UP_LAG) >= self.committed);
            caught_up && self.is_linked(*id) && self.is_wanted(id.peer, checks)
        })
    }

    /// The linked servers that are not yet members under their current store id.
    fn welcome(&self, checks: &impl Checks) -> impl Iterator<Item = RaftId> {
        let linked = self.linked.iter().map(|(peer, store)| RaftId { peer: *peer, store: *store });
        linked.filter(|id| {
            let member = self.voters.contains(id) || self.learners.contains(id);
            !member && id.peer != self.leader.peer && self.is_wanted(id.peer, checks)
        })
    }

    /// The learners whose server has another store, or is not wanted as a member.
    fn idle_learners(&self, checks: &impl Checks) -> impl Iterator<Item = RaftId> {
        self.learners.iter().copied().filter(|id| {
            let replaced = self.linked.get(&id.peer).is_some_and(|store| *store != id.store);
            let has_vote = self.voters.iter().any(|voter| voter.peer == id.peer && self.is_linked(*voter));
            replaced || has_vote || !self.is_wanted(id.peer, checks)
        })
    }

    /// The voter that is the same server with another store.
    fn old_voter(&self, new: RaftId) -> Option<RaftId> {
        self.voters.iter().copied().find(|old| old.peer == new.peer && old.store != new.store)
    }

    /// Whether the allow-list admits a server. A current voter is always admitted, even with another store, because
    /// excluding voters that other leaders added could cost the majority.
    fn may_be_in(&self, peer: PeerId) -> bool {
        let listed = self.allowed.as_ref().is_none_or(|allowed| allowed.contains(&peer));
        listed || self.voters.iter().any(|voter| voter.peer == peer)
    }

    /// Whether every linked voter that stays has the current membership entry.
    fn is_known_to_all(&self, checks: &impl Checks) -> bool {
        let leaves: BTreeSet<RaftId> = self.removable_voters(checks).collect();
        self.voters
            .difference(&leaves)
            .filter(|id| **id != self.leader && self.is_linked(**id))
            .all(|id| self.matched.get(id).is_some_and(|matched| *matched >= self.members_at))
    }

    fn is_wanted(&self, peer: PeerId, checks: &impl Checks) -> bool {
        if !self.may_be_in(peer) {
            return false;
        }
        match self.servers.get(&peer) {
            None | Some(ServerState::Registered | ServerState::Departed) => true,
            Some(ServerState::Leaving) => false,
            Some(ServerState::Retired) => !checks.enforce(Check::RetiredBarred),
        }
    }

    fn is_linked(&self, id: RaftId) -> bool {
        id == self.leader || self.linked.get(&id.peer) == Some(&id.store)
    }

    fn has_majority(&self, voters: &BTreeSet<RaftId>) -> bool {
        let alive = voters.iter().filter(|id| self.is_linked(**id)).count();
        alive >= majority(voters.len())
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::checks::Strict;

    use super::*;
    use crate::sample::{Without, peer, raft};

    /// Three linked and up-to-date voters with store 1. The first is the leader.
    fn three() -> Membership {
        let voters: BTreeSet<_> = (1..=3).map(|number| raft(number, 1)).collect();
        Membership {
            leader: raft(1, 1),
            matched: voters.iter().map(|id| (*id, 1000)).collect(),
            linked: (2..=3).map(|number| (peer(number), StoreId(1))).collect(),
            servers: (1..=3).map(|number| (peer(number), ServerState::Registered)).collect(),
            voters,
            learners: BTreeSet::new(),
            committed: 1000,
            allowed: None,
            members_at: 900,
            founders: BTreeSet::new(),
        }
    }

    #[test]
    fn whoever_had_a_vote_from_the_beginning_and_never_came_has_none() {
        let mut absent = three();
        absent.linked.remove(&peer(3));
        absent.servers.remove(&peer(3));
        assert_eq!(membership_plan(&absent, &Strict), None, "others gave it that vote");
        absent.founders = absent.voters.clone();
        assert_eq!(membership_plan(&absent, &Strict), Some(Change::RemoveVoter(raft(3, 1))));
        let mut late = absent.clone();
        late.linked.insert(peer(3), StoreId(1));
        assert_eq!(membership_plan(&late, &Strict), None, "it is here, and has not registered yet");
        let mut away = absent.clone();
        away.servers.insert(peer(3), ServerState::Registered);
        assert_eq!(membership_plan(&away, &Strict), None, "it was here, and is expected back");
        absent.linked.clear();
        assert_eq!(membership_plan(&absent, &Strict), None, "no majority would be left");
    }

    #[test]
    fn a_settled_group_stays_as_it_is() {
        assert_eq!(membership_plan(&three(), &Strict), None);
        let mut departed = three();
        departed.servers.insert(peer(3), ServerState::Departed);
        departed.linked.remove(&peer(3));
        assert_eq!(membership_plan(&departed, &Strict), None, "it stays a voter: it is expected back");
        let mut crashed = three();
        crashed.linked.remove(&peer(3));
        assert_eq!(membership_plan(&crashed, &Strict), None);
    }

    #[test]
    fn a_server_is_learner_then_caught_up_then_voter() {
        let mut group = three();
        group.linked.insert(peer(4), StoreId(1));
        assert_eq!(membership_plan(&group, &Strict), Some(Change::AddLearner(raft(4, 1))));
        group.learners.insert(raft(4, 1));
        assert_eq!(membership_plan(&group, &Strict), None);
        group.matched.insert(raft(4, 1), 1000 - CAUGHT_UP_LAG - 1);
        assert_eq!(membership_plan(&group, &Strict), None);
        group.matched.insert(raft(4, 1), 1000 - CAUGHT_UP_LAG);
        assert_eq!(membership_plan(&group, &Strict), Some(Change::Promote(raft(4, 1))));
        group.linked.remove(&peer(4));
        assert_eq!(membership_plan(&group, &Strict), None, "a vote is for those who are here");
    }

    #[test]
    fn the_next_change_waits_until_every_linked_voter_that_stays_has_the_last_one() {
        let mut group = three();
        group.linked.insert(peer(4), StoreId(1));
        group.matched.insert(raft(3, 1), 899);
        assert_eq!(membership_plan(&group, &Strict), None);
        group.matched.remove(&raft(3, 1));
        assert_eq!(membership_plan(&group, &Strict), None);
        group.linked.remove(&peer(3));
        assert_eq!(membership_plan(&group, &Strict), Some(Change::AddLearner(raft(4, 1))), "it is not here");
        group.linked.insert(peer(3), StoreId(1));
        group.servers.insert(peer(3), ServerState::Retired);
        assert_eq!(
            membership_plan(&group, &Strict),
            Some(Change::RemoveVoter(raft(3, 1))),
            "whoever goes cannot hold up that it goes"
        );
        group.servers.remove(&peer(3));
        group.matched.insert(raft(3, 1), 900);
        assert_eq!(membership_plan(&group, &Strict), Some(Change::AddLearner(raft(4, 1))));
    }

    #[test]
    fn a_server_with_a_new_disk_replaces_its_old_self_in_one_change() {
        let mut group = three();
        group.linked.insert(peer(3), StoreId(2));
        assert_eq!(membership_plan(&group, &Strict), Some(Change::AddLearner(raft(3, 2))));
        group.learners.insert(raft(3, 2));
        assert_eq!(membership_plan(&group, &Strict), None);
        group.matched.insert(raft(3, 2), 1000);
        let change = membership_plan(&group, &Strict);
        assert_eq!(change, Some(Change::ReplaceStore { old: raft(3, 1), new: raft(3, 2) }));
        let voters = change.expect("planned").voters(&group.voters);
        assert_eq!(voters, BTreeSet::from([raft(1, 1), raft(2, 1), raft(3, 2)]));
        // It lost its disk once more while it was catching up.
        group.linked.insert(peer(3), StoreId(3));
        assert_eq!(membership_plan(&group, &Strict), Some(Change::AddLearner(raft(3, 3))));
        group.learners.insert(raft(3, 3));
        assert_eq!(membership_plan(&group, &Strict), Some(Change::RemoveLearner(raft(3, 2))));
    }

    #[test]
    fn a_leaving_server_loses_its_vote_once_it_is_gone() {
        let mut group = three();
        group.servers.insert(peer(3), ServerState::Leaving);
        assert_eq!(membership_plan(&group, &Strict), None, "it takes part until it goes");
        group.linked.remove(&peer(3));
        assert_eq!(membership_plan(&group, &Strict), Some(Change::RemoveVoter(raft(3, 1))));
        group.linked.remove(&peer(2));
        assert_eq!(membership_plan(&group, &Strict), None, "the two that stay would have no majority");
    }

    #[test]
    fn a_retired_server_loses_its_vote_and_does_not_come_back() {
        let mut group = three();
        group.servers.insert(peer(3), ServerState::Retired);
        assert_eq!(
            membership_plan(&group, &Strict),
            Some(Change::RemoveVoter(raft(3, 1))),
            "even while linked"
        );
        group.voters.remove(&raft(3, 1));
        assert_eq!(membership_plan(&group, &Strict), None, "it is linked, but barred");
        assert_eq!(
            membership_plan(&group, &Without(Check::RetiredBarred)),
            Some(Change::AddLearner(raft(3, 1)))
        );
        group.learners.insert(raft(3, 1));
        assert_eq!(membership_plan(&group, &Strict), Some(Change::RemoveLearner(raft(3, 1))));
    }

    #[test]
    fn whoever_is_not_allowed_becomes_no_member_and_present_voters_stay() {
        let mut group = three();
        group.allowed = Some([1, 2].map(peer).into());
        assert_eq!(membership_plan(&group, &Strict), None, "the third is a voter already");
        group.linked.insert(peer(4), StoreId(1));
        assert_eq!(membership_plan(&group, &Strict), None, "the fourth is not let in");
        // Another leader has added it as a learner, and it has caught up.
        group.learners.insert(raft(4, 1));
        group.matched.insert(raft(4, 1), 1000);
        assert_eq!(membership_plan(&group, &Strict), Some(Change::RemoveLearner(raft(4, 1))));
        group.allowed = Some([1, 2, 4].map(peer).into());
        assert_eq!(membership_plan(&group, &Strict), Some(Change::Promote(raft(4, 1))));

        // A voter that has lost its disk is still admitted.
        let mut group = three();
        group.allowed = Some([1, 2].map(peer).into());
        group.linked.insert(peer(3), StoreId(2));
        assert_eq!(membership_plan(&group, &Strict), Some(Change::AddLearner(raft(3, 2))));
    }

    #[test]
    fn a_leader_does_not_take_its_own_vote() {
        let mut group = three();
        group.servers.insert(peer(1), ServerState::Retired);
        assert_eq!(membership_plan(&group, &Strict), None);
    }

    #[test]
    fn plans_converge_from_every_start() {
        // Four voters. Each follower is unchanged, unreachable, retired, or back with another disk.
        for code in 0..256_u32 {
            let mut group = three();
            group.voters.insert(raft(4, 1));
            group.matched.insert(raft(4, 1), 1000);
            group.linked.insert(peer(4), StoreId(1));
            for number in 2..=4_u8 {
                match code >> (2 * (number - 1)) & 3 {
                    0 => {}
                    1 => {
                        group.linked.remove(&peer(number));
                    }
                    2 => {
                        group.servers.insert(peer(number), ServerState::Retired);
                    }
                    _ => {
                        group.linked.insert(peer(number), StoreId(2));
                    }
                }
            }
            let mut steps = 0;
            while let Some(change) = membership_plan(&group, &Strict) {
                let before = group.voters.clone();
                group.voters = change.voters(&group.voters);
                match change {
                    Change::AddLearner(id) => {
                        group.learners.insert(id);
                        group.matched.insert(id, group.committed);
                    }
                    Change::Promote(id)
                    | Change::RemoveLearner(id)
                    | Change::ReplaceStore { new: id, .. } => {
                        group.learners.remove(&id);
                    }
                    Change::RemoveVoter(_) => {}
                }
                assert!(group.has_majority(&group.voters), "{change} left {:?} of {before:?}", group.voters);
                steps += 1;
                assert!(steps < 20, "{code}: no end");
            }
        }
    }
}
