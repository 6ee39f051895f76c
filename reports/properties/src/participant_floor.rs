//! The `participant-floor` property: no honest server unblinds a round with fewer participants than its floor, and no
//! honest client seals for fewer servers than its floor.
//!
//! A violation reveals a missing check, through which an aggregator could shrink the anonymity set to a single client.

use litemap::LiteMap;
use zipnet_core::types::id::Digest;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::observation::{Seen, Subject};
use crate::property::Property;
use crate::recent::Recent;

/// Checks partials and records against the participant floor, and envelopes against the client's server floor.
#[derive(Debug, Default)]
pub struct ParticipantFloor {
    cases: u64,
    /// The server floor of each client that has one.
    clients: LiteMap<usize, usize>,
    /// By header: the floor that its whole roster has signed.
    floors: Recent<Digest, u32>,
}

impl Property for ParticipantFloor {
    fn name(&self) -> &'static str {
        "participant-floor"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        if let Seen::Started(start) = seen {
            self.clients.remove(&subject.node);
            if let Some(floor) = start.server_floor {
                self.clients.insert(subject.node, floor);
            }
        }
        if let Some(Fact::Sealed { round, servers, .. }) = seen.fact()
            && let Some(floor) = self.clients.get(&subject.node)
            && servers.len() < *floor
            && !subject.is_byzantine
        {
            let (name, servers) = (&subject.name, servers.len());
            return Err(format!("{name} sealed in {round} for {servers} servers, its floor is {floor}"));
        }
        match seen.fact().filter(|_| !subject.is_byzantine) {
            Some(Fact::RoundOpened { header, min_participants, .. }) => {
                self.floors.entry(*header).or_insert(*min_participants);
            }
            // Records are checked too, because a server's own journal may omit its partial.
            Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) => {
                let floor = self.floors.get(&end.header).copied().unwrap_or_default();
                if end.participants < floor {
                    let (name, round, participants) = (&subject.name, end.round, end.participants);
                    return Err(format!(
                        "{name} finalized {round} with {participants} participants, its floor is {floor}"
                    ));
                }
            }
            _ => {}
        }
        let Some(Fact::PartialMade { round, header, participants, floor, .. }) = seen.fact() else {
            return Ok(());
        };
        self.cases += 1;
        // Clients rely on the header's floor, whatever the server reports as its own.
        let floor = self.floors.get(header).map_or(floor, |signed| signed.max(floor));
        if participants >= floor || subject.is_byzantine {
            return Ok(());
        }
        Err(format!(
            "{} unblinded {round} with {participants} participants, its floor is {floor}",
            subject.name
        ))
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn forget(&mut self) {
        self.floors.forget();
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no partial was reported")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::{Digest, LogId, Round};

    use super::super::Start;
    use super::super::sample::{Judge, made, opened, peer, record};
    use super::*;

    #[test]
    fn as_many_as_the_floor_hold() {
        let mut judge = Judge::new(ParticipantFloor::default());
        judge.fact("server-1", made(1, 7, 2, 2)).expect("two are enough");
    }

    #[test]
    fn fewer_than_the_floor_are_a_violation() {
        let mut judge = Judge::new(ParticipantFloor::default());
        judge.fact("server-1", made(1, 7, 1, 2)).expect_err("one is not enough");
    }

    #[test]
    fn a_client_has_a_floor_of_its_own() {
        for (floor, is_fine) in [(None, true), (Some(2), true), (Some(3), false)] {
            let mut judge = Judge::new(ParticipantFloor::default());
            let start = Start { server_floor: floor, ..Start::default() };
            judge.see("client-1", Seen::Started(start)).expect("it starts");
            let log = LogId::default();
            let servers = vec![peer("server-1"), peer("server-2")];
            let sealed = Fact::Sealed { log, round: Round(1), header: Digest::default(), servers };
            assert_eq!(judge.fact("client-1", sealed).is_ok(), is_fine, "{floor:?}");
        }
    }

    #[test]
    fn without_a_partial_nothing_is_said() {
        let mut judge = Judge::new(ParticipantFloor::default());
        assert_eq!(judge.cannot_tell(), Some("no partial was reported"));
        judge.fact("server-1", made(1, 7, 2, 2)).expect("two are enough");
        assert_eq!(judge.cannot_tell(), None);
    }

    #[test]
    fn a_finalized_round_is_judged_by_the_floor_of_its_header() {
        let (sample, mut judge) = (record(1, Digest::default()), Judge::new(ParticipantFloor::default()));
        judge.fact("server-1", sample.finalized()).expect("the header is unknown");
        judge.fact("server-2", opened(1, 1)).expect("its floor is one");
        for fact in [sample.finalized(), sample.applied()] {
            judge.fact("server-1", fact.clone()).expect_err("the round has no participant");
            judge.lie("server-3", fact).expect("a Byzantine server is not judged");
        }
        let mut end = sample.end();
        end.participants = 1;
        judge.fact("server-1", Fact::RoundFinalized { end }).expect("one is enough");
    }

    #[test]
    fn a_partial_meets_the_floor_of_its_header_too() {
        let mut judge = Judge::new(ParticipantFloor::default());
        judge.fact("server-1", opened(1, 1)).expect("its floor is one");
        judge.fact("server-1", made(1, 7, 0, 0)).expect_err("the server has signed that floor");
    }
}
