//! The `complete-roster` property: a finalized round has the header signature and the partial of every server in its
//! roster, and all of them sign its record.
//!
//! A violation reveals that a round can bypass a server, which may be the only honest one.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::types::id::{Digest, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, RoundEnd};

use crate::cluster::Cluster;
use crate::observation::{Fault, Seen, Subject};
use crate::property::Property;

/// Checks each finalized round against its roster. A partial made for another header or aggregate does not count.
#[derive(Debug, Default)]
pub(crate) struct CompleteRoster {
    /// By server: its open round.
    open: LiteMap<usize, Open>,
    /// By server: records that lack signatures.
    unsigned: LiteMap<usize, Vec<Unsigned>>,
    /// When each server was last interrupted. A server is listed only if its start was observed, because a journal may
    /// begin late.
    interrupted: LiteMap<PeerId, Time>,
    cases: u64,
}

/// A log accepts signatures for this many of its newest records.
const ROUNDS_TO_SIGN: u32 = 8;

/// A record that not all of its roster have signed.
#[derive(Debug)]
struct Unsigned {
    record: Digest,
    round: Round,
    servers: BTreeSet<PeerId>,
    /// How many rounds these servers have finalized since.
    since: u32,
}

/// What a server has reported about a round since its opening.
#[derive(Debug)]
struct Open {
    at: Time,
    header: Digest,
    aggregate: Option<Digest>,
    partials: BTreeSet<PeerId>,
}

impl CompleteRoster {
    fn see_partial(
        &mut self,
        subject: &Subject,
        header: &Digest,
        aggregate: &Digest,
        server: &PeerId,
    ) -> Result<(), String> {
        // A server that learned of the round from a snapshot has not reported its opening.
        let Some(open) = self.open.get_mut(&subject.node) else { return Ok(()) };
        open.partials.insert(*server);
        let counts = open.header == *header && open.aggregate.is_none_or(|applied| applied == *aggregate);
        if counts || subject.is_byzantine {
            return Ok(());
        }
        Err(format!("{} counted a partial that was made for another header or aggregate", subject.name))
    }

    fn see_end(&mut self, subject: &Subject, end: &RoundEnd) -> Result<(), String> {
        self.cases += 1;
        let roster: BTreeSet<_> = end.servers.iter().collect();
        for (what, have) in [("signatures", &end.signed), ("partials", &end.partials)] {
            let have: BTreeSet<_> = have.iter().collect();
            if have != roster {
                return Err(format!(
                    "{} finalized {} with {} of {} {what}",
                    subject.name,
                    end.round,
                    have.len(),
                    roster.len()
                ));
            }
        }
        let open = self.open.get(&subject.node).filter(|open| open.header == end.header);
        match open.and_then(|open| end.servers.iter().find(|server| !open.partials.contains(server))) {
            Some(missing) => Err(format!(
                "{} finalized {} without reporting the partial of {}",
                subject.name,
                end.round,
                missing.short()
            )),
            None => Ok(()),
        }
    }

    /// Expects the roster to sign a record that `subject` has finalized, and checks that no earlier one is overdue. A
    /// server that was interrupted during the round is excused, because it may have taken entries from a peer's
    /// snapshot.
    fn await_signatures(
        &mut self,
        subject: &Subject,
        end: &RoundEnd,
        cluster: &Cluster,
    ) -> Result<(), String> {
        let unsigned = self.unsigned.entry(subject.node).or_default();
        for record in unsigned.iter_mut() {
            record.since += u32::from(record.servers.iter().all(|server| end.servers.contains(server)));
        }
        if let Some(late) = unsigned.iter().find(|record| record.since >= ROUNDS_TO_SIGN) {
            return Err(format!(
                "{} lacks signatures on the record of {}, although its roster has finalized {} rounds since",
                subject.name, late.round, late.since
            ));
        }
        let Some(open) = self.open.get(&subject.node).filter(|open| open.header == end.header) else {
            return Ok(());
        };
        let is_whole = |server: &PeerId| {
            !cluster.is_peer_faulty(server)
                && self.interrupted.get(server).is_some_and(|last| *last < open.at)
        };
        if !cluster.has_had_byzantine_server() && end.servers.iter().all(is_whole) {
            let servers = end.servers.iter().copied().collect();
            unsigned.push(Unsigned { record: end.record, round: end.round, servers, since: 0 });
        }
        Ok(())
    }

    /// Excuses a server that stops, starts or misses entries: it may never sign the records that are still unsigned.
    fn interrupt(&mut self, now: Time, subject: &Subject, is_shown: bool) {
        if is_shown || self.interrupted.contains_key(&subject.peer) {
            self.interrupted.insert(subject.peer, now);
        }
        self.unsigned.remove(&subject.node);
        for (_, unsigned) in &mut self.unsigned {
            unsigned.retain(|record| !record.servers.contains(&subject.peer));
        }
    }
}

impl Property for CompleteRoster {
    fn name(&self) -> &'static str {
        "complete-roster"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        if cluster.has_had_byzantine_server() {
            self.unsigned.clear();
        }
        let is_behind = matches!(seen.fact(), Some(Fact::SnapshotInstalled { .. }));
        let misses = seen.begins() || seen.is_gap() || is_behind;
        if misses {
            self.open.remove(&subject.node);
        }
        if misses || matches!(seen, Seen::Exited { .. } | Seen::Killed | Seen::Fault(Fault::DiskLost)) {
            self.interrupt(now, subject, matches!(seen, Seen::Started(_)));
        }
        // Its signatures may not get through while the fault lasts.
        if cluster.has_health_changed() || seen.is_fault_change() && cluster.is_faulty(subject.node) {
            self.interrupt(now, subject, false);
        }
        match seen.fact() {
            Some(Fact::RoundOpened { header, .. }) => {
                let open = Open { at: now, header: *header, aggregate: None, partials: BTreeSet::new() };
                self.open.insert(subject.node, open);
            }
            Some(Fact::AggregateApplied { aggregate, .. }) => {
                if let Some(open) = self.open.get_mut(&subject.node) {
                    open.aggregate.get_or_insert(*aggregate);
                }
            }
            Some(Fact::PartialApplied { header, aggregate, server, .. }) => {
                return self.see_partial(subject, header, aggregate, server);
            }
            Some(Fact::RoundFinalized { end }) if !subject.is_byzantine => {
                self.see_end(subject, end)?;
                return self.await_signatures(subject, end, cluster);
            }
            Some(Fact::RoundApplied { end }) if !subject.is_byzantine => return self.see_end(subject, end),
            Some(Fact::RecordConfirmed { record, .. }) => {
                if let Some(unsigned) = self.unsigned.get_mut(&subject.node) {
                    unsigned.retain(|other| other.record != *record);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no record was reported")
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use super::super::sample::{
        Judge, header_digest, lines_lost, opened, partial, partial_of, record, started,
    };
    use super::*;

    fn finished(change: impl FnOnce(&mut RoundEnd)) -> Fact {
        let mut end = record(1, Digest::default()).end();
        change(&mut end);
        Fact::RoundFinalized { end }
    }

    #[test]
    fn a_complete_roster_holds() {
        let mut judge = Judge::new(CompleteRoster::default());
        judge.fact("server-1", finished(|_| ())).expect("all are there");
    }

    #[test]
    fn a_missing_partial_is_a_violation() {
        let mut judge = Judge::new(CompleteRoster::default());
        let fact = finished(|end| end.partials.truncate(1));
        judge.fact("server-1", fact).expect_err("one partial is missing");
    }

    #[test]
    fn a_missing_signature_is_a_violation() {
        let mut judge = Judge::new(CompleteRoster::default());
        let fact = finished(|end| end.signed.truncate(1));
        judge.fact("server-1", fact).expect_err("one signature is missing");
    }

    #[test]
    fn a_partial_of_a_round_whose_opening_is_not_known_is_not_judged() {
        let mut judge = Judge::new(CompleteRoster::default());
        judge
            .fact("server-1", partial(1, header_digest(1, 1), 7))
            .expect("a snapshot may have told of the round");
        judge.see("server-1", started()).expect("a start");
        judge.fact("server-1", partial(2, header_digest(2, 1), 7)).expect("nor is this one known");
    }

    #[test]
    fn a_partial_of_the_open_round_counts() {
        let mut judge = Judge::new(CompleteRoster::default());
        judge.fact("server-1", opened(1, 1)).expect("a round");
        judge.fact("server-1", partial(1, header_digest(1, 1), 7)).expect("its partial");
    }

    #[test]
    fn a_partial_of_another_round_is_a_violation() {
        let mut judge = Judge::new(CompleteRoster::default());
        judge.fact("server-1", opened(2, 1)).expect("a round");
        judge.fact("server-1", partial(1, header_digest(1, 1), 7)).expect_err("the partial of the last one");
    }

    #[test]
    fn a_round_that_a_server_followed_ends_with_every_partial_that_it_told_of() {
        for (partials, lost, holds) in [(2, false, true), (1, false, false), (1, true, true)] {
            let mut judge = Judge::new(CompleteRoster::default());
            judge.fact("server-1", opened(1, 1)).expect("a round");
            for server in ["server-1", "server-2"].into_iter().take(partials) {
                judge.fact("server-1", partial_of(1, header_digest(1, 1), 7, server)).expect("a partial");
            }
            if lost {
                judge.fact("server-1", lines_lost()).expect("a gap");
            }
            assert_eq!(judge.fact("server-1", finished(|_| ())).is_ok(), holds, "{partials} {lost}");
        }
    }

    #[test]
    fn what_a_liar_told_counts_once_it_lies_no_more() {
        let mut judge = Judge::new(CompleteRoster::default());
        judge.fact("server-1", opened(1, 1)).expect("a round");
        for server in ["server-1", "server-2"] {
            judge.lie("server-1", partial_of(1, header_digest(1, 1), 7, server)).expect("a partial");
        }
        judge.lie("server-1", partial(9, header_digest(9, 1), 7)).expect("what a liar says proves nothing");
        judge.fact("server-1", finished(|_| ())).expect("both partials are there");
    }

    #[test]
    fn without_a_record_nothing_is_said() {
        let mut judge = Judge::new(CompleteRoster::default());
        judge.fact("server-1", opened(1, 1)).expect("a round");
        assert_eq!(judge.cannot_tell(), Some("no record was reported"));
        judge.fact("server-2", finished(|_| ())).expect("all are there");
        assert_eq!(judge.cannot_tell(), None);
    }

    /// Makes one server report these rounds as finalized, and none as confirmed.
    fn unsigned(
        judge: &mut Judge<CompleteRoster>,
        rounds: core::ops::RangeInclusive<u64>,
    ) -> Result<(), String> {
        for round in rounds {
            judge.pass(Duration::from_secs(1));
            judge.fact("server-1", opened(round, 1))?;
            for server in ["server-1", "server-2"] {
                judge.fact("server-1", partial_of(round, header_digest(round, 1), 7, server))?;
            }
            judge.fact("server-1", record(round, Digest::default()).finalized())?;
        }
        Ok(())
    }

    /// The property after both servers have started.
    fn running() -> Judge<CompleteRoster> {
        let mut judge = Judge::new(CompleteRoster::default());
        for server in ["server-1", "server-2"] {
            judge.see(server, started()).expect("a start");
        }
        judge
    }

    #[test]
    fn a_record_that_its_roster_never_signs_is_a_violation() {
        let mut judge = running();
        unsigned(&mut judge, 1..=8).expect("there is time");
        unsigned(&mut judge, 9..=9).expect_err("the first record has none");
        let mut judge = Judge::new(CompleteRoster::default());
        unsigned(&mut judge, 1..=20).expect("nobody shows whether they were interrupted");
        let mut judge = running();
        for round in 1..=20 {
            unsigned(&mut judge, round..=round).expect("the ones before are signed");
            let record = record(round, Digest::default()).0.digest();
            judge
                .fact("server-2", Fact::RecordConfirmed { round: Round(round), record })
                .expect("a word of another");
            judge
                .fact("server-1", Fact::RecordConfirmed { round: Round(round), record })
                .expect("all have signed");
        }
    }

    #[test]
    fn whoever_was_interrupted_need_not_sign() {
        for interruption in [started(), Seen::Killed] {
            let mut judge = running();
            unsigned(&mut judge, 1..=8).expect("there is time");
            judge.see("server-2", interruption).expect("one of the roster");
            unsigned(&mut judge, 9..=16).expect("it may have forgotten what it was to sign");
            unsigned(&mut judge, 17..=17).expect_err("these it saw from the beginning");
        }
    }
}
