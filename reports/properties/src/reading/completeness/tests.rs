use core::ops::Range;

use super::*;
use crate::Start;
use crate::observation::{Fault, Setting};
use crate::sample::{configured, opened, peer, record, subject};

const WAIT: Duration = Duration::from_secs(45);

#[test]
fn a_fault_excuses_only_the_records_that_the_servers_dropped_meanwhile() {
    let mut run = Run::new();
    run.rounds(10);
    run.see("aggregator", Seen::Fault(Fault::Changed { over: false }));
    run.rounds(20);
    run.see("aggregator", Seen::Fault(Fault::Changed { over: true }));
    run.rounds(20);

    for (missing, holds) in [(5, false), (15, true), (29, false), (40, false)] {
        assert_eq!(run.history_may_lack("aggregator", missing), holds, "r{missing}");
    }
    assert!(run.member_may_skip(15..20));
    assert!(!run.member_may_skip(15..30), "one lost record does not excuse its neighbors");
}

#[test]
fn a_disk_that_was_lost_in_a_stall_gets_what_the_servers_keep_once_rounds_resume() {
    let mut run = Run::new();
    run.rounds(10);
    run.see("aggregator", Seen::Fault(Fault::DiskLost));
    run.now = run.now.after(Duration::from_mins(1));
    run.rounds(10);

    assert!(run.history_may_lack("aggregator", 3), "the first new round has displaced it");
    assert!(!run.history_may_lack("aggregator", 7));
}

#[test]
fn a_new_standby_must_get_the_earlier_records() {
    let mut run = Run::new();
    run.rounds(20);
    run.start("aggregator-2");
    run.rounds(2);
    assert!(run.history_may_lack("aggregator-2", 3));
    assert!(run.member_may_skip(3..4));

    run.rounds(10);
    assert!(!run.history_may_lack("aggregator-2", 3));
    assert!(!run.member_may_skip(3..4));
}

#[test]
fn a_standby_of_the_previous_release_must_also_get_the_earlier_records() {
    let mut run = Run::new();
    run.rounds(20);
    run.start_as("aggregator-2", Start { is_opaque: true, ..Start::default() });
    run.rounds(12);

    assert!(!run.history_may_lack("aggregator-2", 3));
    assert!(!run.history_may_lack("aggregator", 3));
}

#[test]
fn a_member_waits_for_a_record_that_the_servers_still_keep() {
    let mut run = Run::new();
    run.rounds(10);
    assert!(run.member_may_skip(9..10), "no history has it yet");
    run.rounds(5);
    assert!(run.completeness.check_member(run.now, &member(&run.cluster)).is_err());
}

#[test]
fn a_newcomer_must_begin_with_what_the_history_has_then() {
    for (is_disk_lost, rounds_before, holds) in [(true, 3, true), (true, 20, false), (false, 3, false)] {
        let mut run = Run::new();
        if is_disk_lost {
            run.see("aggregator", Seen::Fault(Fault::DiskLost));
        }
        run.start("client-1");
        run.rounds(rounds_before);
        let newest = &record(rounds_before, Digest::default()).0;
        run.read(&Read::Record { record: newest, confirmed: true, signers: &[] }).unwrap();
        run.rounds(5);

        assert_eq!(run.completeness.check_member(run.now, &member(&run.cluster)).is_ok(), holds);
    }
}

#[test]
fn a_member_must_fetch_a_gap_that_the_history_has_closed() {
    for is_fetched in [false, true] {
        let mut run = Run::new();
        run.start("client-1");
        run.rounds(20);
        let missing = &record(10, Digest::default()).0;
        run.read(&Read::Gap { log: missing.log, rounds: (Round(10), Round(11)), archived: &[] }).unwrap();
        run.read(&Read::Record { record: &record(11, Digest::default()).0, confirmed: true, signers: &[] })
            .unwrap();
        if is_fetched {
            run.read(&Read::Recovered { record: missing, signers: &[] }).unwrap();
        }

        let holds = (21..40).all(|round| {
            run.rounds(1);
            let record = &record(round, Digest::default()).0;
            run.read(&Read::Record { record, confirmed: true, signers: &[] }).is_ok()
        });
        assert_eq!(holds, is_fetched);
    }
}

#[test]
fn a_later_fetch_does_not_excuse_a_gap() {
    let mut run = Run::new();
    run.start("client-1");
    run.rounds(20);
    for round in (1..=20).filter(|round| *round != 10) {
        let record = &record(round, Digest::default()).0;
        run.read(&Read::Record { record, confirmed: true, signers: &[] }).unwrap();
    }

    run.read(&Read::Recovered { record: &record(10, Digest::default()).0, signers: &[] }).unwrap();

    let violation = run.completeness.check_member(run.now, &member(&run.cluster)).unwrap_err();
    assert!(violation.starts_with("has gone past r10"), "{violation}");
}

struct Run {
    completeness: Completeness,
    cluster: Cluster,
    now: Time,
    held: Held,
}

impl Run {
    fn new() -> Self {
        let mut run = Self {
            completeness: Completeness::default(),
            cluster: Cluster::simulated(),
            now: Time::default(),
            held: Held::new(),
        };
        run.start("server-1");
        run.start("aggregator");
        run.see("server-1", Seen::Fact(&opened(1, 1)));
        run
    }

    fn see(&mut self, name: &str, seen: Seen<'_>) {
        self.cluster.see(self.now, &subject(name), seen);
        self.completeness.see(self.now, &subject(name), seen, &self.cluster);
    }

    fn start(&mut self, name: &str) {
        self.start_as(name, Start::default());
    }

    fn start_as(&mut self, name: &str, start: Start) {
        let mut config = configured(subject(name).role);
        if let Part::Server(part) = &mut config.part {
            part.aggregator = Some(peer("aggregator"));
            part.standbys = vec![peer("aggregator-2")];
        } else if let Part::Aggregator(part) = &mut config.part {
            part.history = Some(Duration::MAX);
        }
        self.see(name, Seen::Started(start));
        self.see(name, Seen::Setting(Setting::Config(&config)));
    }

    fn rounds(&mut self, count: u64) {
        for _ in 0..count {
            self.now = self.now.after(Duration::from_secs(3));
            let next = record(self.held.len() as u64 + 1, Digest::default());
            self.see("server-1", Seen::Fact(&next.finalized()));
            self.see(
                "server-1",
                Seen::Fact(&Fact::RecordConfirmed { round: next.0.round, record: next.0.digest() }),
            );
            self.held.insert((next.0.log, next.0.round), (true, next.0.digest()));
        }
    }

    fn read(&mut self, read: &Read<'_>) -> Result<(), String> {
        self.completeness.follow_member(self.now, &member(&self.cluster), read);
        self.completeness.check_gaps(self.now, &member(&self.cluster), read)
    }

    fn history_may_lack(&self, name: &str, round: u64) -> bool {
        let mut held = self.held.clone();
        held.retain(|place, _| place.1 != Round(round));
        self.completeness.check_history(subject(name).node, &held).is_ok()
    }

    fn member_may_skip(&mut self, rounds: Range<u64>) -> bool {
        let next = &record(rounds.end, Digest::default()).0;
        let positions = &[(next.log, Round(rounds.start - 1), Digest::default())];
        let begins = Read::Begins { positions, pins: &BTreeSet::new(), wait: WAIT };
        for read in [begins, Read::Record { record: next, confirmed: true, signers: &[] }] {
            self.completeness.follow_member(self.now, &member(&self.cluster), &read);
        }
        self.completeness.check_member(self.now, &member(&self.cluster)).is_ok()
    }
}

fn member(cluster: &Cluster) -> Member<'_> {
    Member { node: subject("client-1").node, pins: &[], wait: WAIT, has_waited: false, cluster }
}
