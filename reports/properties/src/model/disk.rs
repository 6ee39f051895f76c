//! Checks that a node has stored what it reports as stored.
//!
//! A missing sync matters only if the power fails at that moment, which is rare. So the simulator inspects what a power
//! failure would leave, without causing one.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::step::Step;
use zipnet_core::types::id::{Digest, PeerId, UniqueId};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use super::turn::{Verdict, need};
use crate::observation::{Fault, Internal, Seen, Setting, Stored};

/// How long an aggregator may take to store its trusted servers.
const WRITTEN: Duration = Duration::from_secs(2);
/// How long a server may take to purge what a snapshot covers. A leader first finishes sending those entries.
const PURGED: Duration = Duration::from_secs(15);

/// What a node has reported about its disk.
#[derive(Debug, Default)]
pub(super) struct Disk {
    term: u64,
    /// The last term in which this process has stored a vote, and whether it has logged its restored state.
    voted: u64,
    is_restored: bool,
    /// Whether this is a simulated server, of which no report is missing.
    is_followed: bool,
    /// The highest index that the log has ever reached.
    reached: Option<u64>,
    /// The term and the index of the newest acknowledgment.
    acknowledged: (u64, Option<u64>),
    /// The last remaining entry, if the log has just been truncated.
    cut: Option<Option<u64>>,
    snapshot: Option<u64>,
    /// The entry that finalized each record, and the highest such entry among the records that the server has signed.
    records: BTreeMap<Digest, u64>,
    signed: Option<u64>,
    /// An aggregator's trusted servers, and the time by which they are stored.
    believed: Option<(Vec<PeerId>, Time)>,
    instance: Option<UniqueId>,
    /// The trusted servers that this process has last logged.
    logged: Option<Vec<PeerId>>,
    /// How many entries that a snapshot covers may stay in the log: some always, and some for a slow follower.
    kept_max: u64,
    /// The snapshots that this process has stored without a fault, each with the time by which its entries are purged.
    purges: Vec<(u64, Time)>,
}

impl Disk {
    /// `is_faulty` says whether a fault affects the node.
    pub(super) fn see(&mut self, now: Time, seen: Seen<'_>, is_faulty: bool) -> Verdict {
        match seen {
            Seen::Fact(fact @ Fact::ServersBelieved { servers }) => {
                let is_change = self.logged.replace(servers.clone()).as_ref() != Some(servers);
                need(is_change, "logs a change of its trusted servers, which are the same as before")?;
                self.tell(now, fact, is_faulty);
            }
            Seen::Fact(fact @ Fact::Leader { term, local: true, .. }) if self.is_followed => {
                need(*term <= self.voted, "leads a term in which it has not stored its own vote")?;
                self.tell(now, fact, is_faulty);
            }
            Seen::Fact(fact @ Fact::Restored { .. }) if self.is_followed => {
                need(!self.is_restored, "logs its restored state a second time")?;
                self.tell(now, fact, is_faulty);
            }
            Seen::Fact(fact) => self.tell(now, fact, is_faulty),
            Seen::Setting(Setting::Config(config)) => {
                self.kept_max = config.tuning.keep_after_snapshot + config.tuning.snapshot_every;
                self.purges.clear();
            }
            Seen::Internal(Internal::Acknowledges { term, index }) => {
                self.term = self.term.max(term);
                self.acknowledged = self.acknowledged.max((term, index));
                need(index <= self.reached, "acknowledges an entry that it has not stored")?;
            }
            Seen::Internal(Internal::Vouches { record }) => {
                self.signed = self.signed.max(self.records.get(&record).copied())
            }
            Seen::Internal(Internal::Stored(stored)) => {
                self.compare(stored)?;
                let due = self.purges.extract_if(.., |(_, by)| *by <= now).map(|(index, _)| index).max();
                let last = due.and_then(|snapshot| snapshot.checked_sub(self.kept_max));
                need(stored.purged >= last, "keeps entries that a snapshot has long covered")?;
            }
            _ if seen.is_fault_change() => {
                self.purges.clear();
                self.believed.take_if(|(_, written)| is_faulty && now < *written);
            }
            Seen::Fault(Fault::DiskLost) | Seen::Fault(Fault::FileFailed) => self.believed = None,
            Seen::Killed | Seen::Exited { .. } => _ = self.believed.take_if(|(_, written)| now < *written),
            Seen::Step(Step::Server(_)) => self.is_followed = true,
            // It keeps nothing of another instance.
            Seen::Step(Step::Aggregator(config))
                if self.instance.replace(config.instance) != Some(config.instance) =>
            {
                self.believed = None
            }
            Seen::Step(Step::Aggregator(config)) => {
                need(
                    self.believed.take().is_none_or(|(servers, _)| servers == config.believed.servers),
                    "has forgotten its set of trusted servers",
                )?;
            }
            _ => {}
        }
        Ok(())
    }

    fn tell(&mut self, now: Time, fact: &Fact, is_faulty: bool) {
        self.cut = None;
        match fact {
            Fact::Opened { last_log, .. } => {
                *self = Self {
                    reached: *last_log,
                    kept_max: self.kept_max,
                    is_followed: self.is_followed,
                    ..Self::default()
                }
            }
            Fact::Spawning { .. } => {
                (self.term, self.acknowledged, self.snapshot, self.signed) = Default::default();
                self.logged = None;
            }
            Fact::VoteSynced { term, .. } => (self.term, self.voted) = (*term, *term),
            Fact::Restored { .. } => self.is_restored = true,
            Fact::Appended { index, .. } => self.reached = self.reached.max(Some(*index)),
            Fact::Truncated { after } => self.cut = Some(*after),
            Fact::SnapshotTaken { index } | Fact::SnapshotInstalled { index } => {
                self.snapshot = self.snapshot.max(Some(*index));
                self.reached = self.reached.max(self.snapshot);
                self.purges.extend((!is_faulty).then_some((*index, now.after(PURGED))));
            }
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => {
                self.records.insert(end.record, end.index);
            }
            Fact::ServersBelieved { .. } if is_faulty => self.believed = None,
            Fact::ServersBelieved { servers } => self.believed = Some((servers.clone(), now.after(WRITTEN))),
            _ => {}
        }
    }

    fn compare(&mut self, stored: &Stored) -> Verdict {
        let first = stored.purged.map_or(0, |purged| purged + 1);
        if let Some((index, due)) = stored.entries.iter().zip(first..).find(|(index, due)| *index != due) {
            return Err(format!("has stored entry {index} where entry {due} belongs").into());
        }
        need(stored.purged <= stored.snapshot, "has purged entries that no stored snapshot covers")?;
        need(stored.term >= self.term, "has not stored its vote")?;
        // Only the leader of a later term can replace an acknowledged entry.
        let last = stored.entries.last().copied().max(stored.snapshot);
        need((stored.term, last) >= self.acknowledged, "has acknowledged an entry that is not on its disk")?;
        need(stored.snapshot >= self.snapshot, "has not stored its newest snapshot")?;
        need(
            self.cut.take().is_none_or(|end| stored.entries.last().copied() <= end),
            "still has entries that it has truncated",
        )?;
        need(
            stored.committed.max(stored.snapshot) >= self.signed,
            "signs a record whose entries are not stored as committed",
        )
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;

    use super::*;

    #[test]
    fn a_disk_holds_what_its_server_has_said() {
        let sound =
            Stored { term: 0, entries: vec![4, 5], purged: Some(3), committed: Some(4), snapshot: Some(3) };
        let holds = |said: Fact, stored: &Stored| {
            let mut disk = Disk::default();
            disk.tell(Time(0), &said, false);
            disk.compare(stored).is_ok()
        };
        assert!(
            holds(Fact::SnapshotTaken { index: 3 }, &sound)
                && !holds(Fact::SnapshotInstalled { index: 4 }, &sound)
        );
        assert!(
            holds(Fact::Truncated { after: Some(5) }, &sound)
                && !holds(Fact::Truncated { after: Some(4) }, &sound)
        );
        for entries in [vec![5], vec![4, 6], vec![3, 4]] {
            assert!(!holds(Fact::GoesOn, &Stored { entries, ..sound.clone() }));
        }
        assert!(!holds(Fact::GoesOn, &Stored { snapshot: Some(2), ..sound }));
    }

    #[test]
    fn only_a_new_process_may_log_the_same_trusted_servers() {
        let mut disk = Disk::default();
        let mut see = |fact: &Fact| disk.see(Time(0), Seen::Fact(fact), false).is_ok();
        let believed = Fact::ServersBelieved { servers: vec![PeerId::default()] };
        let spawning = Fact::Spawning { role: Role::Aggregator, peer: PeerId::default() };

        assert_eq!([&believed, &spawning, &believed, &believed].map(&mut see), [true, true, true, false]);
    }

    #[test]
    fn an_acknowledged_entry_is_on_the_disk_whatever_the_server_reports() {
        for (term, entries, holds) in [(2, vec![0, 1], true), (2, vec![0], false), (3, vec![0], true)] {
            let mut disk = Disk::default();
            disk.tell(Time(0), &Fact::Appended { index: 1, term: 2 }, false);
            disk.see(Time(0), Seen::Internal(Internal::Acknowledges { term: 2, index: Some(1) }), false)
                .unwrap();
            assert_eq!(disk.compare(&Stored { term, entries, ..Stored::default() }).is_ok(), holds);
        }
    }
}
