//! Estimates the clock offset of each process, using the fact that all servers finalize a round at nearly the same
//! time.

use core::cmp::Reverse;
use std::collections::BTreeMap;

use zipnet_core::types::id::{Digest, PeerId};
use zipnet_facts::Fact;
use zipnet_reports_format::audit_log::Entry;

use super::files::Summary;

/// The most rounds that are kept of a file.
const SAMPLE_MAX: usize = 1_024;

/// When a process first saw some records, by its own clock. All processes keep the smallest digests, so that their
/// samples overlap.
#[derive(Debug, Default)]
pub(super) struct Sample(BTreeMap<Digest, i64>);

impl Sample {
    pub(super) fn add(&mut self, entry: &Entry) {
        if let Fact::RoundFinalized { end: zipnet_facts::RoundEnd { record, .. } }
        | Fact::RoundApplied { end: zipnet_facts::RoundEnd { record, .. } }
        | Fact::RecordSeen { record, .. } = &entry.account.fact
        {
            self.0.entry(*record).or_insert(signed(entry.at));
        }
        if self.0.len() > SAMPLE_MAX {
            self.0.pop_last();
        }
    }
}

/// What has to be added to the times of each process, in microseconds.
pub(super) fn offsets(processes: &[Vec<Summary<'_>>]) -> Vec<i64> {
    let rounds = |number: usize| processes[number].iter().flat_map(|file| &file.rounds.0);
    let mut knowers: BTreeMap<&Digest, Vec<(usize, i64)>> = BTreeMap::new();
    for number in 0..processes.len() {
        rounds(number).for_each(|(record, at)| knowers.entry(record).or_default().push((number, *at)));
    }
    // For each unaligned process: its offsets from the aligned ones in their common rounds, and its sample size.
    let mut left: BTreeMap<usize, (Vec<i64>, usize)> =
        (0..processes.len()).map(|number| (number, (Vec::new(), rounds(number).count()))).collect();
    let mut offsets = vec![0; processes.len()];
    let mut of_nodes: BTreeMap<PeerId, i64> = BTreeMap::new();
    while let Some(next) = left
        .iter()
        .max_by_key(|(number, (apart, count))| (apart.len(), *count, Reverse(**number)))
        .map(|(it, _)| *it)
    {
        let (mut apart, _) = left.remove(&next).unwrap_or_default();
        apart.sort_unstable();
        // A process that shares no round takes the offset of another process of its node, or else zero.
        let node = processes[next][0].header.node;
        let offset = apart.get(apart.len() / 2).or(of_nodes.get(&node)).copied().unwrap_or_default();
        for (record, known) in rounds(next) {
            for (other, at) in &knowers[record] {
                if let Some((apart, _)) = left.get_mut(other) {
                    apart.push(known.saturating_add(offset).saturating_sub(*at));
                }
            }
        }
        offsets[next] = offset;
        of_nodes.entry(node).or_insert(offset);
    }
    offsets
}

pub(super) fn signed(at: u64) -> i64 {
    i64::try_from(at).unwrap_or(i64::MAX)
}
