//! The `durability` property: what a server has acknowledged survives its crash.
//!
//! A violation reveals a missing sync or a reused store id, through which Raft could lose a committed entry or count a
//! second vote in one term.

use litemap::LiteMap;
use zipnet_core::types::id::{PeerId, StoreId};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::lite_set::LiteSet;
use crate::observation::{Fault, Internal, Seen, Subject};
use crate::property::Property;

/// Checks that a server with an intact disk restarts with every log entry that it has acknowledged, and its last vote.
#[derive(Debug, Default)]
pub(crate) struct Durability {
    store: LiteMap<PeerId, StoreId>,
    /// The last entry that each store has acknowledged. Indexes start at zero, so `None` differs from `Some(0)`.
    acknowledged: LiteMap<(PeerId, StoreId), Option<u64>>,
    /// The last term in which each has voted.
    voted: LiteMap<(PeerId, StoreId), u64>,
    /// The stores whose disks were lost. A server that returns with such a store id has forgotten its votes.
    lost: LiteSet<(PeerId, StoreId)>,
    /// Whether any server has reported an acknowledgment.
    told: bool,
    cases: u64,
}

impl Durability {
    fn acknowledge(&mut self, peer: PeerId, change: impl FnOnce(Option<u64>) -> Option<u64>) {
        let Some(store) = self.store.get(&peer) else { return };
        let acknowledged = self.acknowledged.entry((peer, *store)).or_default();
        *acknowledged = change(*acknowledged);
    }
}

impl Property for Durability {
    fn name(&self) -> &'static str {
        "durability"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        let peer = subject.peer;
        if let Seen::Fault(Fault::DiskLost) = seen {
            self.acknowledged.retain(|(owner, _), _| *owner != peer);
            self.lost.extend(self.store.remove(&peer).map(|store| (peer, store)));
        }
        // Otherwise it would take that id again after losing its databases, and could vote twice in a term.
        if let Seen::Internal(Internal::Founds { is_recorded: false }) = seen {
            return Err(format!(
                "{} uses its store id as a founder, but has not stored that it does",
                subject.name
            ));
        }
        match seen.fact() {
            Some(Fact::Opened { store, last_log, term }) => {
                self.store.insert(peer, *store);
                let has_lost_disk = self.lost.iter().any(|(owner, _)| *owner == peer);
                self.cases += u64::from(has_lost_disk || self.acknowledged.contains_key(&(peer, *store)));
                if self.lost.contains(&(peer, *store)) {
                    return Err(format!(
                        "{} lost its disk and came back as the same store {:x}",
                        subject.name, store.0
                    ));
                }
                let acknowledged = self.acknowledged.get(&(peer, *store)).copied().flatten();
                if acknowledged > *last_log {
                    let last = last_log.map_or_else(|| "nothing".to_owned(), |last| format!("entry {last}"));
                    return Err(format!(
                        "{} acknowledged entry {} but restarted with {last}",
                        subject.name,
                        acknowledged.unwrap_or_default(),
                    ));
                }
                if let Some(voted) = self.voted.get(&(peer, *store)).filter(|voted| *voted > term) {
                    return Err(format!(
                        "{} voted in term {voted} but restarted in term {term}",
                        subject.name
                    ));
                }
            }
            Some(Fact::VoteSynced { term, .. }) => {
                if let Some(store) = self.store.get(&peer) {
                    self.voted.insert((peer, *store), *term);
                }
            }
            Some(Fact::Appended { index, .. }) => {
                self.told = true;
                self.acknowledge(peer, |last| last.max(Some(*index)));
            }
            Some(Fact::SnapshotInstalled { index }) => self.acknowledge(peer, |last| last.max(Some(*index))),
            // A real loss is found earlier, when the server opens its store.
            Some(Fact::Stalled { causes })
                if cluster.is_benign() && causes.iter().any(|stall| stall.cause == "restored-server") =>
            {
                return Err(format!("{} reports that a server has lost acknowledged entries", subject.name));
            }
            // Entries that the leader replaced were never committed.
            Some(Fact::Truncated { after }) => self.acknowledge(peer, |last| last.min(*after)),
            // During the gap, entries or even the disk may have been replaced.
            Some(Fact::LinesLost { .. }) => {
                self.acknowledged.retain(|(owner, _), _| *owner != peer);
                self.store.remove(&peer);
            }
            _ => {}
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (!self.told).then_some("no server reported an acknowledgment")
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{Judge, lines_lost};
    use super::*;

    fn opened(last_log: Option<u64>) -> Fact {
        Fact::Opened { store: StoreId(1), last_log, term: 1 }
    }

    fn appended(index: u64) -> Fact {
        Fact::Appended { index, term: 1 }
    }

    #[test]
    fn what_was_acknowledged_is_back() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        judge.fact("server-1", appended(5)).expect("entries");
        judge.see("server-1", Seen::Killed).expect("a crash");
        judge.fact("server-1", opened(Some(5))).expect("all of them");
    }

    #[test]
    fn a_lost_entry_is_a_violation() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        judge.fact("server-1", appended(5)).expect("entries");
        judge.fact("server-1", opened(Some(4))).expect_err("one is missing");
    }

    #[test]
    fn a_truncated_entry_may_be_gone() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        judge.fact("server-1", appended(5)).expect("entries");
        let truncated = Fact::Truncated { after: Some(3) };
        judge.fact("server-1", truncated).expect("the leader has others");
        judge.fact("server-1", opened(Some(3))).expect("what is left");
    }

    #[test]
    fn who_has_acknowledged_nothing_owes_nothing() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        let leads = Fact::Leader { leader: None, store: None, term: 1, local: false };
        judge.fact("server-1", leads).expect("no entry");
        judge.fact("server-1", opened(None)).expect("empty still");
        judge.fact("server-1", appended(0)).expect("the first entry");
        judge.fact("server-1", opened(None)).expect_err("it is missing");
    }

    #[test]
    fn what_is_said_of_a_disk_that_is_not_known_is_owed_by_none() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", appended(5)).expect("of which disk?");
        judge.fact("server-1", opened(None)).expect("an empty one");
    }

    #[test]
    fn a_log_that_was_truncated_to_nothing_owes_nothing() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        judge.fact("server-1", appended(2)).expect("entries");
        let truncated = Fact::Truncated { after: None };
        judge.fact("server-1", truncated).expect("the leader has others");
        judge.fact("server-1", opened(None)).expect("nothing is left");
    }

    #[test]
    fn a_lost_disk_owes_nothing() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        judge.fact("server-1", appended(5)).expect("entries");
        judge.see("server-1", Seen::Fault(Fault::DiskLost)).expect("a wiped disk");
        let fresh = Fact::Opened { store: StoreId(2), last_log: None, term: 1 };
        judge.fact("server-1", fresh).expect("empty again, as another store");
    }

    #[test]
    fn a_store_does_not_come_back_after_its_disk_was_lost() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        judge.see("server-1", Seen::Fault(Fault::DiskLost)).expect("a wiped disk");
        judge.fact("server-1", opened(None)).expect_err("it has forgotten its vote");
    }

    #[test]
    fn what_was_replaced_in_a_gap_may_be_gone() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        judge.fact("server-1", appended(5)).expect("entries");
        judge.fact("server-1", lines_lost()).expect("a gap");
        judge.fact("server-1", appended(4)).expect("of which disk?");
        judge.fact("server-1", opened(Some(3))).expect("the leader had others");
    }

    #[test]
    fn without_an_acknowledged_entry_nothing_is_said() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(Some(5))).expect("entries");
        assert_eq!(judge.cannot_tell(), Some("no server reported an acknowledgment"));
        judge.fact("server-1", appended(6)).expect("another one");
        assert_eq!(judge.cannot_tell(), None);
    }

    #[test]
    fn a_forgotten_vote_is_a_violation() {
        let mut judge = Judge::new(Durability::default());
        judge.fact("server-1", opened(None)).expect("empty");
        for term in [1, 2] {
            judge
                .fact("server-1", Fact::VoteSynced { term, candidate: PeerId::default(), store: StoreId(2) })
                .expect("a vote");
            assert_eq!(judge.fact("server-1", opened(None)).is_ok(), term == 1);
        }
    }
}
