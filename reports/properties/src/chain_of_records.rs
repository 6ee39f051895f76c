//! The `chain` property: every record names the digest of its predecessor, and readers show records in that order.
//!
//! A violation reveals a break in the hash chain, through which a reader that trusts one record could be shown a
//! different history.

use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::types::id::{Digest, LogId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, RoundEnd};

use crate::cluster::Cluster;
use crate::lite_set::LiteSet;
use crate::majority::Majority;
use crate::observation::{Seen, Subject};
use crate::property::Property;
use crate::recent::Recent;

/// Checks each record against the newest one known in its log.
///
/// A record that names another predecessor may also follow a record that was never reported. It counts as a violation
/// only if that is impossible: no facts are missing, or the same process has reported the preceding record, or the
/// named predecessor is known to be older.
#[derive(Debug, Default)]
pub(crate) struct ChainOfRecords {
    /// By log: the digest of each reported record.
    known: LiteMap<LogId, BTreeMap<Round, Digest>>,
    /// By record: its predecessor, as first reported.
    links: Recent<Digest, Digest>,
    /// By node: the log and round of the last record that its process has reported, unless facts are missing since.
    told: LiteMap<usize, (LogId, Round)>,
    /// By node: the last record that it finalized while it was Byzantine. Perhaps no honest node has reported it.
    unverified: LiteMap<usize, Digest>,
    /// All records that Byzantine nodes have reported, and the nodes that may have skipped them with a snapshot, their own included.
    claimed: BTreeSet<Digest>,
    installed: LiteSet<usize>,
    /// The nodes whose start was observed.
    started: LiteSet<usize>,
    /// By reader: the rounds whose records it has shown, in the log of the last one, and whether they may be forged.
    shown: LiteMap<usize, (LogId, BTreeMap<Round, bool>)>,
    /// Whether facts are missing, because they were lost or a process started before the observation did.
    missing: bool,
    majority: Majority,
    cases: u64,
}

impl ChainOfRecords {
    /// Checks the order in which a reader shows records. It may show a record again when that is confirmed.
    fn shown(&mut self, subject: &Subject, log: LogId, round: Round, is_forged: bool) -> Result<(), String> {
        let Some((of, shown)) = self.shown.get_mut(&subject.node) else { return Ok(()) };
        if *of != log {
            (*of, *shown) = (log, BTreeMap::new());
        }
        match shown.iter().rfind(|(_, is_forged)| !**is_forged) {
            Some((last, _)) if *last > round && !shown.contains_key(&round) => {
                Err(format!("{} shows the record of {round} after that of {last}", subject.name))
            }
            Some(_) | None => {
                shown.insert(round, is_forged);
                Ok(())
            }
        }
    }

    fn judge(&mut self, subject: &Subject, end: &RoundEnd) -> Result<(), String> {
        if *self.links.entry(end.record).or_insert(end.previous) != end.previous {
            return Err(format!(
                "{} disagrees with other nodes about the record before that of {}",
                subject.name, end.round
            ));
        }
        let told = self.told.insert(subject.node, (end.log, end.round));
        let skips = self.installed.remove(&subject.node) && self.claimed.contains(&end.previous);
        let resumes = self.unverified.remove(&subject.node) == Some(end.previous) || skips;
        let known = self.known.entry(end.log).or_default();
        let (last, before) =
            known.last_key_value().map(|(round, digest)| (*round, *digest)).unwrap_or_default();
        // The first server to apply a record has applied all earlier ones. `agreement` compares later reports.
        if end.round <= last {
            known.entry(end.round).or_insert(end.record);
            return Ok(());
        }
        let follows = told.is_some_and(|(log, round)| log == end.log && round < end.round);
        let is_other = end.previous != before && known.values().any(|digest| *digest == end.previous)
            || end.previous == Digest::default()
            || end.round == Round(1);
        known.insert(end.round, end.record);
        if end.previous == before {
            self.cases += 1;
            return Ok(());
        }
        if (self.missing || resumes) && !follows && !is_other {
            return Ok(());
        }
        Err(format!(
            "{} finalized {} with the previous record {}, but the record of {last} is {}",
            subject.name,
            end.round,
            end.previous.short(),
            before.short()
        ))
    }
}

impl Property for ChainOfRecords {
    fn name(&self) -> &'static str {
        "chain"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        let is_forged = self.majority.has_forged(seen, cluster);
        if let Seen::Started(start) = seen {
            self.started.insert(subject.node);
            // Its own snapshot may cover records that it has reported only while it was Byzantine.
            if cluster.was_ever_byzantine(subject.node) {
                self.installed.insert(subject.node);
            }
            self.shown.remove(&subject.node);
            if start.reads {
                self.shown.insert(subject.node, Default::default());
            }
        }
        // A record that a Byzantine node has reported does not count as a predecessor.
        if seen.begins() || subject.is_byzantine {
            self.told.remove(&subject.node);
        }
        match seen.fact() {
            Some(Fact::LinesLost { .. }) => {
                self.told.remove(&subject.node);
                self.missing = true;
            }
            Some(Fact::RecordSeen { log, round, .. }) => {
                return self.shown(subject, *log, *round, is_forged);
            }
            // After these, the node skips records without reporting them.
            Some(Fact::SnapshotInstalled { .. }) => {
                self.told.remove(&subject.node);
                self.installed.insert(subject.node);
            }
            Some(Fact::Restored { .. } | Fact::LogYielded { .. }) => {
                self.told.remove(&subject.node);
            }
            Some(Fact::LogStarted { log }) if !subject.is_byzantine => {
                self.told.insert(subject.node, (*log, Round::default()));
            }
            // A round may be finalized while all servers restart, so that they report it only during replay.
            Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) if !subject.is_byzantine => {
                self.missing |= !self.started.contains(&subject.node);
                return self.judge(subject, end);
            }
            Some(Fact::RoundFinalized { end }) => {
                self.unverified.insert(subject.node, end.record);
                self.claimed.insert(end.record);
            }
            _ => {}
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn forget(&mut self) {
        self.links.forget();
        for (_, known) in &mut self.known {
            let newest = known.last_key_value().map(|(round, _)| *round);
            known.retain(|round, record| Some(*round) == newest || self.links.contains(record));
        }
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no record was reported together with its predecessor")
    }
}

#[cfg(test)]
mod tests {
    use super::super::Start;
    use super::super::sample::{Judge, again, lines_lost, log_started, record, started};
    use super::*;

    /// The property after it has observed the start of both servers.
    fn judge() -> Judge<ChainOfRecords> {
        let mut judge = Judge::new(ChainOfRecords::default());
        for name in ["server-1", "server-2"] {
            judge.see(name, started()).expect("a start");
        }
        judge
    }

    #[test]
    fn readers_show_records_in_order() {
        let seen = |round| record(round, Digest::default()).seen();
        for (reads, is_fine) in [(true, false), (false, true)] {
            let mut judge = judge();
            judge.see("client-1", Seen::Started(Start { reads, ..Start::default() })).expect("it starts");
            for round in [1, 3, 1] {
                judge.fact("client-1", seen(round)).expect("in order, and one is confirmed later");
            }
            assert_eq!(judge.fact("client-1", seen(2)).is_ok(), is_fine, "reads: {reads}");
        }
    }

    #[test]
    fn whoever_tells_of_a_record_later_is_not_believed_either() {
        let (mut judge, mut told) = (judge(), record(1, Digest::default()).finalized());
        judge.fact("server-1", told.clone()).expect("the first");
        let Fact::RoundFinalized { end } = &mut told else { panic!("{told:?}") };
        end.previous = Digest([7; 32]);
        judge.fact("server-2", told).expect_err("the same digest with another past");
    }

    #[test]
    fn a_chain_holds() {
        let mut judge = judge();
        let first = record(1, Digest::default());
        judge.fact("server-1", first.finalized()).expect("the first");
        judge.fact("server-2", record(4, first.0.digest()).finalized()).expect("the next");
        judge.fact("server-2", first.finalized()).expect("an old one, late");
    }

    #[test]
    fn a_round_that_is_only_read_of_is_a_link() {
        // All servers restarted after the round's last entry was written and before it was applied.
        let mut judge = judge();
        let first = record(1, Digest::default());
        judge.fact("server-1", again(first.finalized())).expect("nobody has seen it happen");
        judge.fact("server-2", record(2, first.0.digest()).finalized()).expect("the next");
        judge.fact("server-1", again(record(3, Digest([1; 32])).finalized())).expect_err("another past");
    }

    #[test]
    fn a_server_that_is_honest_again_continues_its_own_chain() {
        let first = record(1, Digest::default());
        let second = record(2, first.0.digest());
        for (previous, is_fine) in [(second.0.digest(), true), (Digest([1; 32]), false)] {
            let mut judge = judge();
            judge.fact("server-1", first.finalized()).expect("the first");
            judge.lie("server-1", second.finalized()).expect("it is not judged");
            assert_eq!(judge.fact("server-1", record(3, previous).finalized()).is_ok(), is_fine);
        }
    }

    #[test]
    fn a_snapshot_may_skip_a_record_that_only_byzantine_servers_have_reported() {
        let first = record(1, Digest::default());
        let second = record(2, first.0.digest());
        for (previous, is_fine) in [(second.0.digest(), true), (Digest([1; 32]), false)] {
            let mut judge = judge();
            judge.fact("server-1", first.finalized()).expect("the first");
            judge.lie("server-2", second.finalized()).expect("it is not judged");
            judge.fact("server-1", Fact::SnapshotInstalled { index: 9 }).expect("a snapshot");
            assert_eq!(judge.fact("server-1", record(3, previous).finalized()).is_ok(), is_fine);
        }
    }

    #[test]
    fn only_a_server_that_was_byzantine_may_restart_after_a_record_that_no_honest_one_has_reported() {
        let first = record(1, Digest::default());
        let second = record(2, first.0.digest());
        let third = record(3, second.0.digest());
        for (server, is_fine) in [("server-2", true), ("server-1", false)] {
            let mut judge = judge();
            judge.fact("server-1", first.finalized()).unwrap();
            judge.lie("server-2", second.finalized()).unwrap();
            judge.lie("server-2", third.finalized()).unwrap();

            judge.see(server, started()).unwrap();
            assert_eq!(judge.fact(server, third.finalized()).is_ok(), is_fine, "{server}");
        }
    }

    #[test]
    fn a_broken_chain_is_a_violation() {
        let mut judge = judge();
        judge.fact("server-1", record(1, Digest::default()).finalized()).expect("the first");
        judge.fact("server-1", record(2, Digest::default()).finalized()).expect_err("it forgets the first");
    }

    #[test]
    fn a_first_record_has_nothing_before_it() {
        for round in [1, 2] {
            judge()
                .fact("server-1", record(round, Digest([1; 32])).finalized())
                .expect_err("there was none before");
        }
    }

    #[test]
    fn a_record_that_nobody_told_of_is_no_broken_chain() {
        // A journal that begins late.
        let mut late = Judge::new(ChainOfRecords::default());
        late.fact("server-1", record(7, Digest([1; 32])).finalized()).expect("the sixth is not known");
        // Lines that were lost, with a record in them.
        let mut gap = judge();
        gap.fact("server-1", record(1, Digest::default()).finalized()).expect("the first");
        gap.fact("server-1", lines_lost()).expect("a gap");
        gap.fact("server-1", record(3, Digest([1; 32])).finalized()).expect("the second is not known");
        // A Byzantine server's record is ignored.
        let mut liar = judge();
        liar.fact("server-1", record(1, Digest::default()).finalized()).expect("the first");
        liar.lie("server-1", record(2, Digest([1; 32])).finalized()).expect("a lie");
        liar.fact("server-2", lines_lost()).expect("a gap");
        liar.fact("server-1", record(3, Digest([2; 32])).finalized()).expect("the second is not known");
        // A snapshot covers records of which another server may have lost the lines.
        let mut snapshot = judge();
        let first = record(1, Digest::default());
        for name in ["server-1", "server-2"] {
            snapshot.fact(name, first.finalized()).expect("the first");
        }
        snapshot.fact("server-2", lines_lost()).expect("a gap");
        snapshot.fact("server-1", Fact::SnapshotInstalled { index: 9 }).expect("a snapshot");
        snapshot.fact("server-1", record(3, Digest([1; 32])).finalized()).expect("the second is not known");
    }

    #[test]
    fn a_chain_that_is_broken_behind_a_gap_is_a_violation() {
        // The process has reported the preceding record.
        let mut follows = Judge::new(ChainOfRecords::default());
        follows.fact("server-1", record(7, Digest([1; 32])).finalized()).expect("the sixth is not known");
        follows.fact("server-1", record(8, Digest([1; 32])).finalized()).expect_err("it forgets the seventh");
        // The process has reported the start of the log.
        let mut begins = Judge::new(ChainOfRecords::default());
        begins.fact("server-1", log_started(1)).expect("a log");
        begins.fact("server-1", record(2, Digest([1; 32])).finalized()).expect_err("there was none before");
        // The named predecessor is older than the newest record.
        let mut older = judge();
        let first = record(1, Digest::default());
        let second = record(2, first.0.digest());
        older.fact("server-1", first.finalized()).expect("the first");
        older.fact("server-1", second.finalized()).expect("the second");
        older.fact("server-2", lines_lost()).expect("a gap");
        older.fact("server-2", record(3, first.0.digest()).finalized()).expect_err("it forgets the second");
    }

    #[test]
    fn without_a_record_and_the_one_before_it_nothing_is_said() {
        let mut judge = Judge::new(ChainOfRecords::default());
        assert!(judge.cannot_tell().is_some());
        let seventh = record(7, Digest([1; 32]));
        judge.fact("server-1", seventh.finalized()).expect("the sixth is not known");
        assert_eq!(judge.cannot_tell(), Some("no record was reported together with its predecessor"));
        judge.fact("server-1", record(8, seventh.0.digest()).finalized()).expect("the next");
        assert_eq!(judge.cannot_tell(), None);
    }
}
