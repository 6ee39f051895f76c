//! Checks each membership change that a leader begins against what the same process has reported before.

use core::time::Duration;
use std::collections::BTreeSet;

use zipnet_core::types::id::{PeerId, RaftId};
use zipnet_core::types::time::Time;
use zipnet_facts::{Change, Fact};

/// A new leader waits at least this long for a founder that has not registered.
const FOUNDER_AWAITED: Duration = Duration::from_secs(5);

/// What one process knows of the committee.
#[derive(Debug, Default)]
pub(super) struct Leading {
    linked: BTreeSet<PeerId>,
    is_stopping: bool,
    /// The leader that it has reported last, and since when.
    leader: Option<PeerId>,
    led_since: Time,
    /// The newest term that it has reported, and that of its last applied entry.
    term: u64,
    applied_term: u64,
    /// The applied voters, and whether they are those of a joint configuration.
    voters: BTreeSet<RaftId>,
    is_joint: bool,
    /// The servers that have left permanently; `None` unless it has applied the log from its start.
    left: Option<BTreeSet<PeerId>>,
}

impl Leading {
    /// `is_timely` means that no fault can have changed the speed of its clock.
    pub(super) fn see(&mut self, now: Time, me: PeerId, fact: &Fact, is_timely: bool) -> Result<(), String> {
        match fact {
            // A restart within the process closes all links without reporting them.
            Fact::Opened { .. } => self.linked.clear(),
            Fact::Linked { peer, .. } => _ = self.linked.insert(*peer),
            Fact::Unlinked { peer, .. } => _ = self.linked.remove(peer),
            Fact::Departing => self.is_stopping = true,
            Fact::Leader { leader, term, local, .. } => {
                if *local && leader.is_some_and(|leader| leader != me) {
                    return Err("says that it leads, and names another leader".to_owned());
                }
                self.term = *term;
                if self.leader != *leader {
                    (self.leader, self.led_since) = (*leader, now);
                }
            }
            Fact::EntryApplied { index, term, .. } => {
                self.applied_term = *term;
                if *index == 0 {
                    self.left = Some(BTreeSet::new());
                }
            }
            Fact::SnapshotInstalled { .. } | Fact::LogYielded { .. } => self.left = None,
            Fact::ServerLeaving { server } | Fact::ServerRetired { server, .. } => {
                self.left.iter_mut().for_each(|left| _ = left.insert(*server));
            }
            Fact::MembersChanged { voters, stores, joint, .. } => {
                let ids =
                    voters.iter().zip(stores).map(|(peer, store)| RaftId { peer: *peer, store: *store });
                (self.voters, self.is_joint) = (ids.collect(), *joint);
            }
            Fact::MembershipChange { change } => {
                return self
                    .flaw(now, me, *change, is_timely)
                    .map_or(Ok(()), |flaw| Err(format!("is {change}, but {flaw}")));
            }
            _ => {}
        }
        Ok(())
    }

    /// Why this process must not begin a change.
    fn flaw(&self, now: Time, me: PeerId, change: Change, is_timely: bool) -> Option<&'static str> {
        let is_present = |id: &RaftId| id.peer == me || self.linked.contains(&id.peer);
        let has_left = |id: &RaftId| self.left.as_ref().map(|left| left.contains(&id.peer));
        let has_waited = !is_timely || now.since(self.led_since) >= FOUNDER_AWAITED;
        match change {
            _ if self.is_stopping => return Some("it is stopping"),
            Change::AddLearner(new) | Change::Promote(new) | Change::ReplaceStore { new, .. } => {
                if !is_present(&new) {
                    return Some("that server is not linked");
                }
            }
            Change::RemoveVoter(id) if has_left(&id) == Some(false) && !has_waited => {
                return Some("that server has not left, and had no time to appear");
            }
            Change::RemoveVoter(_) | Change::RemoveLearner(_) => {}
        }
        // Until a leader has applied an entry of its own term, it may plan with voters that it has not reported.
        if self.applied_term != self.term || self.is_joint {
            return None;
        }
        let after = change.voters(&self.voters);
        match change {
            Change::AddLearner(id) | Change::RemoveLearner(id) if self.voters.contains(&id) => {
                Some("it is a voter")
            }
            Change::ReplaceStore { old, new } if old.peer != new.peer => {
                Some("that is another server's vote")
            }
            _ => (2 * after.iter().filter(|id| is_present(id)).count() <= after.len())
                .then_some("no majority of the voters would be linked"),
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::{Role, StoreId};

    use super::*;
    use crate::sample::peer;

    #[test]
    fn a_change_needs_a_linked_majority_and_a_leader_that_stays() {
        let mut leading = Leading::default();
        let mut see = |fact: Fact| leading.see(Time(0), peer("a"), &fact, true);
        let linked = |name: &str| Fact::Linked { peer: peer(name), role: Role::Server };
        let adds = || Fact::MembershipChange {
            change: Change::AddLearner(RaftId { peer: peer("c"), store: StoreId(1) }),
        };
        let (voters, stores) = (vec![peer("a"), peer("b")], vec![StoreId(1); 2]);
        see(Fact::MembersChanged { index: 0, voters, stores, learners: Vec::new(), joint: false }).unwrap();
        see(adds()).expect_err("c is not linked");
        see(linked("c")).unwrap();
        see(adds()).expect_err("one of two voters is no majority");
        see(linked("b")).unwrap();
        see(adds()).expect("all are linked");
        see(Fact::Departing).unwrap();
        see(adds()).expect_err("it is stopping");
    }
}
