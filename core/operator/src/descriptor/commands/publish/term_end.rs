//! Finds the last round of an operator's former servers.
//!
//! Their keys may be stolen, and the other operators may be dishonest. Together those can sign a record with any round
//! number, so only a record that the new servers have signed establishes the end.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::wire::message::Record;

/// The records that a reader has delivered, by their digests.
#[derive(Default)]
pub(super) struct SeenRecords(BTreeMap<Digest, SeenRecord>);

struct SeenRecord {
    log: LogId,
    round: Round,
    previous: Digest,
    roster: BTreeSet<PeerId>,
    /// Whether its whole roster has signed it.
    is_confirmed: bool,
}

impl SeenRecords {
    pub(super) fn add(&mut self, record: &Record, digest: Digest, is_confirmed: bool) {
        let Record { log, round, previous, .. } = *record;
        let roster = record.servers.iter().copied().collect();
        self.0.insert(digest, SeenRecord { log, round, previous, roster, is_confirmed });
    }

    /// The end while the statement is unpublished: the newest round of each log that the new servers have signed.
    pub(super) fn newest_signed_by(&self, new_servers: &BTreeSet<PeerId>) -> BTreeMap<LogId, Round> {
        let mut ends = BTreeMap::new();
        for record in self.signed_by(new_servers) {
            let end = ends.entry(record.log).or_insert(record.round);
            *end = record.round.max(*end);
        }
        ends
    }

    /// The end once the statement is published: the round that the new servers' first record names as its predecessor.
    /// The first one to arrive would not do, because a peer can withhold those before it.
    pub(super) fn last_before(&self, new_servers: &BTreeSet<PeerId>) -> BTreeMap<LogId, Round> {
        let mut ends = BTreeMap::new();
        for record in self.signed_by(new_servers) {
            let Some(previous) = self.0.get(&record.previous) else { continue };
            let is_earlier = previous.log == record.log && previous.round < record.round;
            if is_earlier && !new_servers.is_subset(&previous.roster) {
                let end = ends.entry(record.log).or_insert(previous.round);
                *end = previous.round.min(*end);
            }
        }
        ends
    }

    /// The logs of all records.
    pub(super) fn logs(&self) -> BTreeSet<LogId> {
        self.0.values().map(|record| record.log).collect()
    }

    fn signed_by(&self, servers: &BTreeSet<PeerId>) -> impl Iterator<Item = &SeenRecord> {
        self.0.values().filter(|record| record.is_confirmed && servers.is_subset(&record.roster))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: LogId = LogId([1; 32]);
    const OLD: PeerId = PeerId([1; 32]);
    const NEW: PeerId = PeerId([2; 32]);

    #[test]
    fn only_the_new_servers_signature_establishes_an_end() {
        let mut records = seen(&[(2, OLD), (3, NEW), (35, OLD)]);
        assert_eq!(records.newest_signed_by(&[NEW].into()), [(LOG, Round(3))].into());
        assert_eq!(records.last_before(&[NEW].into()), [(LOG, Round(2))].into());

        records.0.get_mut(&Digest([3; 32])).unwrap().is_confirmed = false;
        assert!(records.newest_signed_by(&[NEW].into()).is_empty());
        assert!(records.last_before(&[NEW].into()).is_empty());
    }

    #[test]
    fn withheld_records_do_not_lengthen_a_term() {
        let records = seen(&[(2, OLD), (8, NEW), (9, NEW)]);
        assert!(records.last_before(&[NEW].into()).is_empty());
    }

    /// Confirmed records of one chain, each with its round and its only server.
    fn seen(records: &[(u8, PeerId)]) -> SeenRecords {
        let mut seen = SeenRecords::default();
        for &(number, server) in records {
            let round = Round(number.into());
            let previous = Digest([number - 1; 32]);
            let record =
                SeenRecord { log: LOG, round, previous, roster: [server].into(), is_confirmed: true };
            seen.0.insert(Digest([number; 32]), record);
        }
        seen
    }
}
