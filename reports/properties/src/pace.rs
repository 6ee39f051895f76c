//! The `pace` property: rounds follow the configured timing, and do not wait for contributions that already exist.
//!
//! A violation reveals a leader that opens or abandons rounds too early, or a server that signs them too often or does not
//! resend a lost proposal.

mod signatures;

use core::time::Duration;

use litemap::LiteMap;
use zipnet_core::committee::Abandonment;
use zipnet_core::types::id::{Digest, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use self::signatures::Signatures;
use crate::cluster::{Cluster, grace};
use crate::observation::{Internal, Seen, Setting, Subject};
use crate::property::Property;

/// How long after reading its clock a server may report an event.
const SLACK: Duration = Duration::from_millis(10);

/// Checks timing during recovery too, unlike `calm`. A leader must keep the period and the deadline even right after
/// its election, and a signature or partial that was lost on its way to the log must be sent again.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    servers: LiteMap<PeerId, Server>,
    signatures: Signatures,
    /// The time of the last fault or change at a server or between two servers.
    troubled_at: Time,
    cases: u64,
}

/// One process of a server.
#[derive(Debug, Default)]
struct Server {
    period: Duration,
    deadline: Duration,
    /// The last term in which it has led, and since when.
    led: (u64, Time),
    /// When the last first round was opened, unless there is a reason to open the next one early.
    opened_at: Option<Time>,
    /// The earliest time at which the last tick of its own first rounds can have ended. A late opening shortens the
    /// wait for the next one.
    tick_ended: Option<Time>,
    /// What that becomes if it has proposed the entry that is being applied.
    next_tick_ended: Option<Time>,
    /// The last round whose header it has declined.
    declined: Round,
    /// The last round that lacked clients, and the last one during which the client registry changed. A round that is
    /// both may be replaced after one period.
    lacking: Round,
    outdated: Round,
    open: Round,
    /// The last repeat, and when it was opened. A repeat does not wait for the period.
    repeat: Option<Round>,
    repeat_at: Time,
    /// The index of the last entry that abandoned a round.
    abandoned: u64,
    /// The violation to report if this server proposed the entry that is being applied.
    early: Option<String>,
    /// The header and time of its last header signature, and of its last partial.
    signed: Option<(Digest, Time)>,
    made: Option<(Digest, Time)>,
}

impl Server {
    fn tell(&mut self, now: Time, fact: &Fact) -> Option<String> {
        match fact {
            Fact::Leader { term, local: true, .. } if *term > self.led.0 => self.led = (*term, now),
            Fact::HeaderSigned { header, .. } => self.signed = Some((*header, now)),
            Fact::PartialMade { header, .. } => self.made = Some((*header, now)),
            Fact::ServerRegistered { .. } | Fact::SnapshotInstalled { .. } | Fact::ReadAgain { .. } => {
                self.opened_at = None
            }
            // Terms start over in another log.
            Fact::Opened { .. } => (self.led, self.opened_at, self.repeat) = Default::default(),
            Fact::HeaderDeclined { round, .. } => self.declined = *round,
            Fact::RoundAbandoned { index, .. } => self.abandoned = *index,
            Fact::TurnoutLow { round, .. } => self.lacking = *round,
            Fact::ClientsChanged { .. } => self.outdated = self.open,
            Fact::RoundOpened { round, .. } if self.repeat == Some(*round) => {
                (self.open, self.repeat_at) = (*round, now)
            }
            Fact::RoundOpened { round, index, .. } => {
                let before = core::mem::replace(&mut self.open, *round);
                let was_repeat = self.repeat == Some(before);
                let is_hopeless = before != Round::default()
                    && self.lacking == before
                    && (was_repeat || self.outdated == before);
                let earliest = crate::time::earlier_by(now, self.period + grace::PROPOSAL_RESEND);
                self.next_tick_ended = Some(earliest);
                let last = self.opened_at.replace(now).filter(|_| self.declined.next() < *round)?;
                let (since, due) = if self.abandoned == *index && !is_hopeless {
                    (if was_repeat { self.repeat_at } else { last }.max(self.led.1), self.deadline)
                } else {
                    let (ended, due) = (self.tick_ended?, self.period.min(self.deadline));
                    self.next_tick_ended = Some(earliest.max(ended.after(due)));
                    (ended, due)
                };
                let waited = now.since(since);
                self.early = (waited + SLACK < due).then(|| {
                    format!("opens {round} after {} ms instead of {}", waited.as_millis(), due.as_millis())
                });
            }
            Fact::EntryApplied { term, .. } => {
                let is_own = *term == self.led.0;
                self.tick_ended = self.next_tick_ended.take().or(self.tick_ended).filter(|_| is_own);
                return self.early.take().filter(|_| is_own);
            }
            _ => {}
        }
        None
    }
}

impl Pace {
    /// Describes the violation if a round was abandoned for lack of a contribution that had been made long before.
    fn waited_in_vain(&self, now: Time, fact: &Fact, cluster: &Cluster) -> Option<String> {
        let Fact::RoundAbandoned { round, header, reason, missing, .. } = fact else { return None };
        let had_it = |server: &&PeerId| {
            let made = self.servers.get(server).and_then(|server| match reason {
                Abandonment::Unsigned => server.signed,
                Abandonment::MissingPartial => server.made,
                _ => None,
            });
            made.is_some_and(|(under, at)| {
                under == *header && now.since(at.max(self.troubled_at)) >= grace::PROPOSAL_RESEND
            })
        };
        let server = missing.iter().find(had_it).filter(|_| !cluster.has_faulty_server())?;
        Some(format!("abandons {round} for lack of a contribution that {} made long before", server.short()))
    }
}

impl Property for Pace {
    fn name(&self) -> &'static str {
        "pace"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        self.signatures.see(now, subject, seen, cluster)?;
        if cluster.has_had_byzantine_server() || subject.role != Role::Server {
            return Ok(());
        }
        match seen {
            Seen::Setting(Setting::RoundTiming { period, deadline }) => {
                self.servers.insert(subject.peer, Server { period, deadline, ..Server::default() });
            }
            Seen::Started(_) | Seen::Exited { .. } | Seen::Killed => {
                self.servers.remove(&subject.peer);
                self.troubled_at = now;
            }
            _ if seen.is_fault_change() => self.troubled_at = now,
            Seen::Internal(Internal::OpensRepeat(round)) => {
                self.servers.entry(subject.peer).and_modify(|server| server.repeat = Some(round));
            }
            Seen::Fact(fact) => {
                self.cases += u64::from(cluster.is_simulated() && matches!(fact, Fact::RoundOpened { .. }));
                if matches!(
                    fact,
                    Fact::Leader { .. }
                        | Fact::Linked { role: Role::Server, .. }
                        | Fact::Unlinked { role: Role::Server, .. }
                        | Fact::SnapshotInstalled { .. }
                        | Fact::EvidenceRejected { .. }
                ) {
                    self.troubled_at = now;
                }
                let early = self.servers.get_mut(&subject.peer).and_then(|server| {
                    server.opened_at.take_if(|at| cluster.clock_wrong_until(subject.node) >= Some(*at));
                    server.tell(now, fact)
                });
                if let Some(what) = early.or_else(|| self.waited_in_vain(now, fact, cluster)) {
                    return Err(format!("{} {what}", subject.name));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str> {
        cluster.cannot_tell()
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{Judge, header_digest, made, opened, peer, record};
    use super::*;
    use crate::observation::Fault;

    fn leader() -> Judge<Pace> {
        let mut judge = Judge::new(Pace::default());
        assert!(judge.cannot_tell().is_some());
        let [period, deadline] = [3, 15].map(Duration::from_secs);
        judge.see("server-1", Seen::Setting(Setting::RoundTiming { period, deadline })).unwrap();
        judge.fact("server-1", Fact::Leader { leader: None, store: None, term: 2, local: true }).unwrap();
        judge.fact("server-1", opened(1, 1)).unwrap();
        judge
    }

    #[test]
    fn a_leader_keeps_the_period_in_its_own_term() {
        for (seconds, term, holds) in [(3, 2, true), (2, 2, false), (2, 1, true)] {
            let mut judge = leader();
            let keeps_pace = (2..30).all(|round| {
                judge.pass(Duration::from_secs(seconds));
                judge.fact("server-1", opened(round, 1)).unwrap();
                let applied = Fact::EntryApplied { index: round, term, digest: Digest::default() };
                judge.fact("server-1", applied).is_ok()
            });
            assert_eq!(keeps_pace, holds, "{seconds} {term}");
        }
    }

    #[test]
    fn a_partial_that_was_made_gets_into_the_log() {
        let mut judge = leader();
        let (reason, missing) = (Abandonment::MissingPartial, vec![peer("server-1")]);
        let given_up =
            Fact::RoundAbandoned { round: Round(1), index: 2, header: header_digest(1, 1), reason, missing };
        judge.fact("server-1", made(1, 7, 2, 2)).unwrap();
        judge.fact("server-2", given_up.clone()).expect("it was made too late");
        judge.pass(grace::PROPOSAL_RESEND);
        judge.fact("server-2", given_up.clone()).expect_err("there was time");
        judge.see("server-2", Seen::Fault(Fault::Changed { over: true })).unwrap();
        judge.fact("server-2", given_up).expect("something was in the way");
    }

    #[test]
    fn a_repeat_follows_at_once_and_has_its_own_deadline() {
        for (seconds, holds) in [(15, true), (14, false)] {
            let mut judge = leader();
            let applied = |index| Fact::EntryApplied { index, term: 2, digest: Digest::default() };
            judge.pass(Duration::from_secs(2));
            judge.fact("server-1", record(1, Digest::default()).finalized()).unwrap();
            judge.pass(Duration::from_millis(500));
            judge.see("server-1", Seen::Internal(Internal::OpensRepeat(Round(2)))).unwrap();
            judge.fact("server-1", opened(2, 1)).unwrap();
            judge.fact("server-1", applied(2)).expect("a repeat does not wait for the period");
            judge.pass(Duration::from_secs(seconds));
            let (header, reason) = (header_digest(2, 1), Abandonment::NoAggregate);
            let given_up =
                Fact::RoundAbandoned { round: Round(2), index: 3, header, reason, missing: Vec::new() };
            judge.fact("server-1", given_up).unwrap();
            judge.fact("server-1", opened(3, 1)).unwrap();
            assert_eq!(judge.fact("server-1", applied(3)).is_ok(), holds, "{seconds}");
        }
    }

    #[test]
    fn only_a_byzantine_server_excuses_the_leader() {
        for (byzantine, holds) in [("server-2", true), ("aggregator-1", false), ("client-1", false)] {
            let mut judge = leader();
            judge.lie(byzantine, Fact::GoesOn).unwrap();
            let keeps_pace = (2..30).all(|round| {
                judge.fact("server-1", opened(round, 1)).unwrap();
                let applied = Fact::EntryApplied { index: round, term: 2, digest: Digest::default() };
                judge.fact("server-1", applied).is_ok()
            });
            assert_eq!(keeps_pace, holds, "{byzantine}");
        }
    }
}
