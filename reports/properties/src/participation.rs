//! The `participation` property: a healthy node that has taken part in rounds takes part again.
//!
//! Rounds continue without a server or client that is away, so no other property notices if it never rejoins. The
//! module `attendance` lets a connected client miss no round at all, unless a fault affects it. The module
//! `throttling` does not accept a throttled route as a lasting excuse.

mod attendance;
mod delays;
mod throttling;

use litemap::LiteMap;
use zipnet_core::types::id::{LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use self::attendance::Attendance;
use self::throttling::Throttling;
use crate::cluster::{Cluster, grace};
use crate::observation::{Internal, Seen, Subject};
use crate::property::Property;

/// Checks that a node that has taken part in a log keeps doing so, unless it was excluded or had a reason to decline.
///
/// Only a simulation can check this, because it sees every fault.
#[derive(Debug, Default)]
pub(crate) struct Participation {
    nodes: LiteMap<PeerId, Node>,
    /// The newest finalized round of each log.
    finished: LiteMap<LogId, Round>,
    /// By server: the last repeat that it saw opened. A repeat takes no new node, so it does not count.
    repeating: LiteMap<PeerId, Round>,
    attendance: Attendance,
    throttling: Throttling,
    cases: u64,
}

#[derive(Debug, Default)]
struct Node {
    name: String,
    runs: bool,
    /// Whether it is a reader, which takes part by showing records.
    reads: bool,
    /// When it started, or when a fault last began or ended there.
    since: Time,
    /// The log in which it takes part, and how many consecutive rounds it has missed while healthy.
    log: Option<(LogId, u64)>,
}

impl Participation {
    /// Counts a finalized round against each healthy node. Participants have already reset their counts.
    fn finished(&mut self, now: Time, log: LogId, round: Round, cluster: &Cluster) -> Result<(), String> {
        let newest = self.finished.entry(log).or_default();
        if round <= *newest || !cluster.is_benign() {
            return Ok(());
        }
        *newest = round;
        for (peer, node) in &mut self.nodes {
            let is_well =
                node.runs && !cluster.is_peer_faulty(peer) && now >= node.since.after(grace::REJOIN);
            let Some((_, missed)) = node.log.as_mut().filter(|(own, _)| *own == log) else { continue };
            self.cases += u64::from(is_well);
            *missed = if is_well { *missed + 1 } else { 0 };
            if *missed > grace::ROUNDS_MISSED_MAX {
                return Err(format!(
                    "{} is healthy, but the last {missed} rounds up to {round} were finalized without it",
                    node.name
                ));
            }
        }
        Ok(())
    }

    /// Stops expecting a node to take part.
    fn excuse(&mut self, peer: &PeerId) {
        if let Some(node) = self.nodes.get_mut(peer) {
            node.log = None;
        }
    }
}

impl Property for Participation {
    fn name(&self) -> &'static str {
        "participation"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        self.attendance.see(now, subject, seen, cluster)?;
        self.throttling.see(now, subject, seen, cluster)?;
        if matches!(seen, Seen::Step(_) | Seen::Traffic(_)) {
            return Ok(());
        }
        let node = self.nodes.entry(subject.peer).or_default();
        let is_repeat = |round: &Round| self.repeating.get(&subject.peer) == Some(round);
        match seen {
            Seen::Started(start) => {
                (node.runs, node.reads, node.since) = (true, start.reads, now);
                node.name.clone_from(&subject.name);
                if let Some((_, missed)) = &mut node.log {
                    *missed = 0;
                }
            }
            Seen::Exited { .. } | Seen::Killed => node.runs = false,
            // A fault at another node does not restart this node's grace period.
            _ if cluster.has_health_changed() => node.since = now,
            Seen::Internal(Internal::OpensRepeat(round)) => _ = self.repeating.insert(subject.peer, round),
            Seen::Fact(fact) => match fact {
                Fact::PartialMade { log, .. } | Fact::Sealed { log, .. } => node.log = Some((*log, 0)),
                Fact::RecordSeen { log, .. } if node.reads => node.log = Some((*log, 0)),
                Fact::RoundFinalized { end } if subject.role == Role::Server && !is_repeat(&end.round) => {
                    return self.finished(now, end.log, end.round, cluster);
                }
                // These reasons are transient.
                Fact::HeaderUntrusted {
                    reason:
                        Refused::NotInRegistry
                        | Refused::NotAggregator
                        | Refused::AlreadyPromised
                        | Refused::WrongTime,
                    ..
                }
                | Fact::HeaderDeclined {
                    reason: Refused::ForeignKey | Refused::Stopping | Refused::AlreadyPromised,
                    ..
                } => {}
                // The node has a reason to stay out, or others have a reason to exclude it.
                Fact::HeaderUntrusted { .. }
                | Fact::HeaderDeclined { .. }
                | Fact::RefusedByPeer { .. }
                | Fact::ClientBarred { .. }
                | Fact::LogYielded { .. } => node.log = None,
                Fact::Stalled { causes } if causes.iter().any(|stall| stall.cause == "unlisted-clients") => {
                    node.log = None;
                }
                Fact::ServerLeaving { server } | Fact::ServerRetired { server, .. } => self.excuse(server),
                Fact::ClientRefused { client, .. } => self.excuse(client),
                Fact::EvidenceRejected { peer, .. } => {
                    node.log = None;
                    self.excuse(peer);
                }
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases + self.attendance.cases + self.throttling.cases
    }

    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str> {
        cluster.cannot_tell()
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::types::id::Digest;

    use super::super::sample::{Judge, peer, record, sealed, started};
    use super::*;
    use crate::observation::Fault;

    /// The property after a client has taken part in a round and then been healthy for `time`.
    fn judge(time: Duration) -> Judge<Participation> {
        let mut judge = Judge::new(Participation::default());
        judge.see("server-1", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).expect("a key");
        judge.see("client-1", started()).expect("it starts");
        judge.fact("client-1", sealed(1)).expect("it takes part");
        judge.pass(time);
        judge
    }

    /// The first of 40 rounds in which the property notices a missing node.
    fn noticed(judge: &mut Judge<Participation>) -> Option<u64> {
        (1..=40).find(|round| judge.fact("server-1", record(*round, Digest::default()).finalized()).is_err())
    }

    #[test]
    fn who_is_well_is_missed() {
        assert_eq!(noticed(&mut judge(grace::REJOIN)), Some(grace::ROUNDS_MISSED_MAX + 1));
        assert_eq!(noticed(&mut judge(grace::REJOIN / 2)), None, "it has just been started");
        let mut back = judge(grace::REJOIN);
        back.see("client-1", Seen::Fault(Fault::Changed { over: false })).expect("it is cut off");
        assert_eq!(noticed(&mut back), None);
    }

    #[test]
    fn who_is_down_or_still_hindered_is_not_missed() {
        let mut down = judge(grace::REJOIN);
        for seen in [
            Seen::Killed,
            Seen::Fault(Fault::Changed { over: false }),
            Seen::Fault(Fault::Changed { over: true }),
        ] {
            down.see("client-1", seen).expect("it is down, and its paths are mended");
        }
        down.pass(grace::REJOIN);
        assert_eq!(noticed(&mut down), None);
        let mut slow = judge(grace::REJOIN);
        for seen in [Seen::Fault(Fault::Changed { over: false }), Seen::Killed, started()] {
            slow.see("client-1", seen).expect("it starts again, and its disk is still slow");
        }
        slow.pass(grace::REJOIN);
        assert_eq!(noticed(&mut slow), None);
    }

    #[test]
    fn who_was_away_is_missed_once_it_has_settled() {
        let mut judge = judge(grace::REJOIN);
        judge.see("client-1", Seen::Fault(Fault::Changed { over: false })).expect("it is cut off");
        judge.see("client-1", Seen::Fault(Fault::Changed { over: true })).expect("it is back");
        judge.pass(grace::REJOIN);
        assert_eq!(noticed(&mut judge), Some(grace::ROUNDS_MISSED_MAX + 1));
    }

    #[test]
    fn who_has_a_reason_is_not_missed() {
        let mut judge = judge(grace::REJOIN);
        judge.fact("client-1", Fact::ClientBarred { from: PeerId::default() }).expect("it is refused");
        assert_eq!(noticed(&mut judge), None);
        let mut never = Judge::new(Participation::default());
        never.see("server-1", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).expect("a key");
        never.see("client-1", started()).expect("it starts");
        never.pass(grace::REJOIN);
        assert_eq!(noticed(&mut never), None, "it has never taken part");
    }

    #[test]
    fn repeats_do_not_count_and_a_missed_one_excuses_nothing() {
        let mut judge = judge(grace::REJOIN);
        for round in 1..=20 {
            judge.see("server-1", Seen::Internal(Internal::OpensRepeat(Round(round)))).expect("a repeat");
            judge
                .fact("server-1", record(round, Digest::default()).finalized())
                .expect("it is not in the series");
        }
        let (header, missed) =
            (Digest::default(), Fact::RepeatMissed { client: peer("client-1"), round: Round(20) });
        judge.fact("aggregator-1", missed).expect("the series ends");
        let noticed =
            (21..99).position(|round| judge.fact("server-1", record(round, header).finalized()).is_err());
        assert_eq!(noticed.map(|rounds| rounds as u64), Some(grace::ROUNDS_MISSED_MAX));
    }
}
