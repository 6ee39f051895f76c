//! The `agreement` property: no two nodes ever disagree about the output of a finalized round.
//!
//! A violation reveals a fork: servers have computed different records, or a client or reader has accepted a forged
//! one.

use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::majority::Majority;
use crate::observation::{Seen, Subject};
use crate::property::Property;
use crate::recent::Recent;

/// Checks that all honest nodes report the same record for each log and round.
#[derive(Debug, Default)]
pub struct Agreement {
    /// The first record reported for each round, and the node that reported it.
    outputs: Recent<(LogId, Round), (Digest, String)>,
    /// By record: its header, participant count and roster, as first reported.
    contents: Recent<Digest, (Digest, u32, Vec<PeerId>)>,
    majority: Majority,
    cases: u64,
}

impl Property for Agreement {
    fn name(&self) -> &'static str {
        "agreement"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        if self.majority.has_forged(seen, cluster) || subject.is_byzantine {
            return Ok(());
        }
        let (log, round, record) = match seen.fact() {
            Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) => {
                let told = (end.header, end.participants, end.servers.clone());
                if *self.contents.entry(end.record).or_insert_with(|| told.clone()) != told {
                    return Err(format!(
                        "{} disagrees with other nodes about the contents of the record of {}",
                        subject.name, end.round
                    ));
                }
                (end.log, end.round, end.record)
            }
            Some(Fact::RecordSeen { log, round, record, .. }) => (*log, *round, *record),
            _ => return Ok(()),
        };
        self.cases += 1;
        let first = self.outputs.entry((log, round)).or_insert_with(|| (record, subject.name.clone()));
        if first.0 == record {
            return Ok(());
        }
        Err(format!(
            "{} has record {} of {round}, {} has {}",
            subject.name,
            record.short(),
            first.1,
            first.0.short()
        ))
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn forget(&mut self) {
        self.outputs.forget();
        self.contents.forget();
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no record was reported")
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{Judge, again, record};
    use super::*;
    use crate::observation::Fault;

    #[test]
    fn the_right_digest_does_not_cover_another_roster() {
        let (mut judge, mut told) =
            (Judge::new(Agreement::default()), record(1, Digest::default()).finalized());
        judge.fact("server-1", told.clone()).expect("the first output");
        let Fact::RoundFinalized { end } = &mut told else { panic!("{told:?}") };
        end.servers.push(PeerId([7; 32]));
        judge.fact("server-2", told).expect_err("one of them lies");
    }

    #[test]
    fn equal_records_agree() {
        let mut judge = Judge::new(Agreement::default());
        let record = record(1, Digest::default());
        judge.fact("server-1", record.finalized()).expect("the first output");
        judge.fact("server-2", record.applied()).expect("the same output");
        judge.fact("client-1", record.seen()).expect("the same output");
    }

    #[test]
    fn whoever_only_reads_agrees_as_well() {
        let mut judge = Judge::new(Agreement::default());
        let mut other = record(1, Digest::default());
        judge.fact("server-1", again(other.finalized())).expect("the first output");
        other.0.broadcast[0] ^= 1;
        judge.fact("server-2", again(other.finalized())).expect_err("another output");
    }

    #[test]
    fn a_different_record_is_a_violation() {
        let mut judge = Judge::new(Agreement::default());
        judge.fact("server-1", record(1, Digest::default()).finalized()).expect("the first output");
        let mut other = record(1, Digest::default());
        other.0.broadcast[0] ^= 1;
        judge.fact("client-1", other.seen()).expect_err("another output");
    }

    #[test]
    fn without_a_record_nothing_is_said() {
        let mut judge = Judge::new(Agreement::default());
        assert_eq!(judge.cannot_tell(), Some("no record was reported"));
        judge.fact("client-1", record(1, Digest::default()).seen()).expect("the first output");
        assert_eq!(judge.cannot_tell(), None);
    }

    #[test]
    fn only_a_byzantine_majority_explains_a_forged_record_and_only_a_provisional_one() {
        let (mut judge, forged) = (Judge::new(Agreement::default()), record(1, Digest([9; 32])));
        judge.fact("server-1", record(1, Digest::default()).finalized()).expect("the genuine record");
        let (log, round, record) = (forged.0.log, forged.0.round, forged.0.digest());
        for (server, is_majority) in [("server-1", false), ("server-2", true)] {
            judge.see(server, Seen::Fault(Fault::Deviates)).expect("it is Byzantine");
            let provisional = Fact::RecordSeen { log, round, record, participants: 0, confirmed: false };
            judge.fact("client-1", provisional.clone()).expect_err("no majority has forged it");
            judge.see(server, Seen::Fault(Fault::ForgesRecord(record))).expect("it is Byzantine");
            assert_eq!(judge.fact("client-1", provisional).is_ok(), is_majority);
        }
        judge.fact("client-1", forged.seen()).expect_err("it is confirmed");
    }
}
