//! Log compaction: decides when a snapshot is worth its size, and when to purge the entries that it covers.
//!
//! A follower that needs a purged entry has to install the snapshot instead. It then needs another round key, and the
//! most recent records never get its signature. openraft would purge as soon as a snapshot is built, so its policy is
//! disabled, and the leader here waits for followers that lag only slightly.

use openraft_rt::{Instant, WatchReceiver};
use zipnet_link::config::tuning::Tuning;

use super::Follower;
use super::machine::Machine;
use super::network::Raft;
use crate::world::World;

/// A snapshot up to this size costs no more than the log writes of one round.
const SMALL_SNAPSHOT: usize = 256 << 10;

/// The least that a command counts for. A small one can be slow to apply, so this limits how many a restart replays.
const COMMAND_BYTES_MIN: usize = 4 << 10;

/// The size of the newest snapshot, and of the commands that were applied since.
#[derive(Debug, Default)]
pub(super) struct Growth {
    snapshot: usize,
    commands: usize,
}

impl Growth {
    pub(super) const fn since(snapshot: &[u8]) -> Self {
        Self { snapshot: snapshot.len(), commands: 0 }
    }

    pub(super) fn add(&mut self, command: &[u8]) {
        self.commands = self.commands.saturating_add(command.len().max(COMMAND_BYTES_MIN));
    }

    /// Whether the log has grown by about the size of a snapshot. Snapshots then write about as much as the log,
    /// however large the client registry is. openraft asks once in [`Tuning::snapshot_every`] entries.
    pub(super) const fn repays_snapshot(&self) -> bool {
        self.commands.saturating_add(SMALL_SNAPSHOT) >= self.snapshot
    }
}

/// Purges the log whenever a purge is due, until consensus stops.
pub(super) async fn run<W: World, M: Machine>(raft: Raft<W, M>, tuning: Tuning) {
    let mut metrics = raft.metrics();
    let mut requested = None;
    loop {
        let due = {
            let metrics = metrics.borrow_and_update();
            let others = metrics.replication.iter().flatten().filter(|(id, _)| **id != metrics.id);
            let followers = others.map(|(id, matched)| {
                let acked = metrics.heartbeat.as_ref().and_then(|all| *all.get(id)?);
                Follower { matched: matched.map(|id| id.index), acked: acked.map(|acked| acked.elapsed()) }
            });
            metrics.snapshot.and_then(|snapshot| last_to_purge(snapshot.index, followers, &tuning))
        };
        if let Some(last) = due.filter(|last| requested < Some(*last)) {
            requested = due;
            if raft.trigger().purge_log(last).await.is_err() {
                return;
            }
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// The last index to purge, given the index of the snapshot. A lagging follower delays the purge by at most one
/// snapshot interval.
fn last_to_purge(
    snapshot: u64,
    mut followers: impl Iterator<Item = Follower>,
    tuning: &Tuning,
) -> Option<u64> {
    let last = snapshot.checked_sub(tuning.keep_after_snapshot)?;
    let earlier = last.checked_sub(tuning.snapshot_every);
    let is_needed = followers.any(|follower| {
        follower.answers(tuning)
            && follower.matched.is_some_and(|matched| matched < last)
            && follower.matched >= earlier
    });
    if is_needed { earlier } else { Some(last) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn snapshots_of_a_large_registry_write_about_as_much_as_the_log() {
        let (snapshot, interval) = (vec![0; 16 << 20], vec![0; 3 << 20]);
        let mut growth = Growth::since(&snapshot);
        let intervals = (1..).find(|_| {
            growth.add(&interval);
            growth.repays_snapshot()
        });
        assert_eq!(intervals, Some(6));
    }

    #[test]
    fn a_snapshot_above_256_kib_waits_for_commands_of_at_least_4_kib_each() {
        for (len, commands, repays) in
            [(262_144, 0, true), (262_145, 0, false), (270_336, 2, true), (270_337, 2, false)]
        {
            let mut growth = Growth::since(&vec![0; len]);
            (0..commands).for_each(|_| growth.add(&[0]));
            assert_eq!(growth.repays_snapshot(), repays, "{len} bytes, {commands} commands");
        }
    }

    #[test]
    fn only_a_follower_that_answers_and_is_a_little_behind_delays_a_purge() {
        let tuning = Tuning { snapshot_every: 20, keep_after_snapshot: 5, ..Tuning::default() };
        for (matched, silent_s, last) in [(95, 0, 95), (94, 0, 75), (75, 0, 75), (74, 0, 95), (94, 60, 95)] {
            let follower = Follower { matched: Some(matched), acked: Some(Duration::from_secs(silent_s)) };
            assert_eq!(last_to_purge(100, [follower].into_iter(), &tuning), Some(last), "{follower:?}");
        }
        assert_eq!(last_to_purge(4, [].into_iter(), &tuning), None);
    }
}
