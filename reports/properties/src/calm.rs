//! The `calm` property: without faults, rounds are finalized, the leader stays and servers remain linked.
//!
//! A violation reveals a bug that costs only time or messages, such as a spurious election or a needless timeout, which
//! no safety property notices.

use std::collections::BTreeSet;
use std::time::Duration;

use litemap::LiteMap;
use zipnet_core::client;
use zipnet_core::committee::Abandonment;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_core::step::{Input, Step};
use zipnet_core::types::id::{Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::{Cluster, grace};
use crate::lite_set::LiteSet;
use crate::observation::{Fault, Internal, Request, Seen, Setting, Subject};
use crate::property::Property;

/// A round that is abandoned sooner than this is tolerated if a server has declined a header, unless for its own key.
const AT_ONCE: Duration = Duration::from_secs(3);

/// Checks liveness in the periods without faults or membership changes.
///
/// Only a simulation can check this, because it sees every fault.
#[derive(Debug, Default)]
pub(crate) struct Calm {
    /// The time of the last fault, recovery or change.
    since: Time,
    /// The same without those at clients, which explain no change of the leader, no lost link between other nodes and
    /// no round that ends for a key change.
    committee_since: Time,
    /// When a server last declined a header that lists its current key.
    interrupted: Time,
    /// The shortest round deadline of any server.
    deadline: Option<Duration>,
    /// The newest round that is a repeat.
    repeat: Round,
    /// When the newest round was opened that is not a repeat.
    began: Time,
    /// The server that last saw a round abandoned well before its deadline, the time, and that round.
    cut_short: Option<(usize, Time, Round)>,
    /// The nodes that report a stall, and their roles.
    stalled: LiteMap<usize, Role>,
    /// The newest round that any server has reported as opened, and when.
    opened: Option<(Round, Time)>,
    /// The newest round that was open outside a calm period. Clients may report its outcomes much later.
    troubled: Round,
    /// The messages that have expired, by node.
    expired: BTreeSet<(usize, RequestId)>,
    /// The nodes whose latest process is opaque, so that no step shows an expiry.
    opaque: LiteSet<usize>,
    cases: u64,
}

impl Calm {
    fn disturb(&mut self, now: Time, subject: &Subject) {
        self.since = now;
        if subject.role != Role::Client {
            self.committee_since = now;
        }
    }

    /// Whether nothing has recently happened to a server or an aggregator.
    fn is_committee_calm(&self, now: Time, cluster: &Cluster) -> bool {
        !cluster.has_faulty_server_or_aggregator()
            && self.stalled.values().all(|role| *role == Role::Client)
            && now >= self.committee_since.after(grace::ROUNDS_SETTLE)
    }
}

impl Property for Calm {
    fn name(&self) -> &'static str {
        "calm"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        if let Seen::Step(step) = seen {
            // The property `receipts` checks that the expiry was due.
            if let Step::Took { input: Input::Client(client::Input::Expire { request }), .. } = step {
                self.expired.insert((subject.node, *request));
            }
            return Ok(());
        }
        if let Seen::Started(start) = seen {
            self.opaque.remove(&subject.node);
            self.opaque.extend(start.is_opaque.then_some(subject.node));
        }
        // The observation that ends the last fault still belongs to it.
        let has_fault = cluster.has_faulty_node() || cluster.has_health_changed();
        let is_calm = !has_fault && self.stalled.is_empty() && now >= self.since.after(grace::ROUNDS_SETTLE);
        let is_committee_calm = self.is_committee_calm(now, cluster);
        if let Some((round, _)) = self.opened.filter(|_| !is_calm) {
            self.troubled = round;
        }
        match seen {
            Seen::Started(_) | Seen::Exited { .. } | Seen::Killed => {
                self.stalled.remove(&subject.node);
                self.disturb(now, subject);
            }
            _ if seen.is_fault_change() => self.disturb(now, subject),
            Seen::Fault(Fault::DiskLost)
            | Seen::Fault(Fault::Deviates)
            | Seen::Setting(Setting::Manifest { .. })
            | Seen::Setting(Setting::AllowedClients(_) | Setting::MaxAbsent(_))
            | Seen::Request(Request::TransferLeadership) => self.disturb(now, subject),
            Seen::Fact(Fact::HeaderDeclined { reason, .. }) if *reason != Refused::ForeignKey => {
                self.interrupted = now
            }
            Seen::Setting(Setting::RoundTiming { deadline, .. }) => {
                self.deadline = self.deadline.into_iter().chain([deadline]).min()
            }
            Seen::Request(Request::Withdraw(request)) if self.opaque.contains(&subject.node) => {
                self.expired.insert((subject.node, request));
            }
            Seen::Internal(Internal::OpensRepeat(round)) => self.repeat = round,
            Seen::Fact(fact) => match fact {
                Fact::ServerDeparted { .. }
                | Fact::ServerLeaving { .. }
                | Fact::ServerTestified { .. }
                | Fact::ServerRetired { .. }
                | Fact::AggregatorRegistered { .. }
                | Fact::MembersChanged { .. }
                | Fact::ClientRefused { .. }
                | Fact::RefusalWithdrawn { .. }
                | Fact::ClientBarred { .. }
                | Fact::EvidenceRejected { .. }
                | Fact::PeerRefused { .. }
                // A server that installs a snapshot wipes its round key, which ends the open round.
                | Fact::SnapshotInstalled { .. }
                | Fact::Departing => self.disturb(now, subject),
                Fact::Stalled { .. } => {
                    self.stalled.insert(subject.node, subject.role);
                }
                Fact::GoesOn => {
                    self.stalled.remove(&subject.node);
                    self.disturb(now, subject);
                }
                Fact::RoundOpened { round, .. } if self.opened.is_none_or(|(newest, _)| newest < *round) => {
                    self.opened = Some((*round, now));
                    if *round != self.repeat {
                        self.began = now;
                    }
                }
                _ if !is_committee_calm || !cluster.is_benign() => {}
                Fact::Unlinked { peer, role: Role::Server | Role::Aggregator, .. } if subject.role == Role::Server => {
                    return Err(format!("{} lost its link to {} without any fault", subject.name, peer.short()));
                }
                Fact::Leader { term, local: true, .. } => {
                    return Err(format!(
                        "{} leads in term {term}, although the previous leader had no fault",
                        subject.name
                    ));
                }
                // A registration is reported right after the abandonment that it causes.
                Fact::ServerRegistered { server, .. } => {
                    if let Some((_, _, round)) = self.cut_short.filter(|it| (it.0, it.1) == (subject.node, now)) {
                        return Err(format!("{round} was abandoned because {} changed its key", server.short()));
                    }
                }
                Fact::RoundAbandoned { round, .. } if !is_calm => {
                    let is_early = self.deadline.is_some_and(|it| now.after(AT_ONCE) < self.began.after(it));
                    let is_needless = is_early && now >= self.interrupted.after(grace::ROUNDS_SETTLE);
                    self.cut_short = is_needless.then_some((subject.node, now, *round));
                }
                _ if !is_calm => {}
                Fact::RoundFinalized { .. } => self.cases += 1,
                Fact::RoundAbandoned { round, reason, .. }
                    if *reason != Abandonment::TooFewEnvelopes
                        && self.opened.is_some_and(|(last, at)| {
                            last == *round && (now >= at.after(AT_ONCE) || now >= self.interrupted.after(grace::ROUNDS_SETTLE))
                        }) =>
                {
                    return Err(format!(
                        "{round} was abandoned ({}) without any fault", reason.name()
                    ));
                }
                Fact::Published { outcome: Outcome::Unknown | Outcome::Dropped, round, request }
                    if subject.role == Role::Client
                        && *round > self.troubled
                        && !self.expired.contains(&(subject.node, *request)) =>
                {
                    return Err(format!(
                        "{} lost a message in {round} without any fault",
                        subject.name
                    ));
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
        self.cases
    }

    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str> {
        let no_cases =
            (self.cases == 0).then_some("no round was finalized 45 s or more after the last fault or change");
        cluster.cannot_tell().or(no_cases)
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::machine::RequestId;
    use zipnet_core::types::id::{Digest, Epoch};

    use super::super::sample::{Judge, header_digest, opened, peer, record, started};
    use super::*;

    /// The property after two nodes have run for `time` without a fault.
    fn judge(time: Duration) -> Judge<Calm> {
        let mut judge = Judge::new(Calm::default());
        judge.see("server-1", started()).expect("it starts");
        judge.see("client-1", started()).expect("it starts");
        judge.see("server-1", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).expect("a key");
        judge.fact("server-1", opened(2, 1)).expect("a round");
        judge.pass(time);
        judge
    }

    fn abandoned(reason: Abandonment) -> Fact {
        Fact::RoundAbandoned {
            round: Round(2),
            index: 7,
            header: header_digest(2, 1),
            reason,
            missing: Vec::new(),
        }
    }

    const fn told(outcome: Outcome) -> Fact {
        Fact::Published { request: RequestId(1), outcome, round: Round(1) }
    }

    fn leads() -> Fact {
        Fact::Leader { leader: None, store: None, term: 2, local: true }
    }

    #[test]
    fn nothing_is_lost_for_no_reason() {
        for (node, fact) in [
            ("server-1", abandoned(Abandonment::MissingPartial)),
            ("server-1", leads()),
            ("client-1", told(Outcome::Unknown)),
        ] {
            judge(grace::ROUNDS_SETTLE / 2).fact(node, fact.clone()).expect("somebody has just come");
            judge(grace::ROUNDS_SETTLE).fact(node, fact).expect_err("nothing happened to anybody");
        }
        let mut at_once = judge(grace::ROUNDS_SETTLE);
        at_once.fact("server-1", opened(3, 1)).expect("the next round");
        at_once.fact("server-1", abandoned(Abandonment::Unsigned)).expect("the one before is over");
        judge(grace::ROUNDS_SETTLE)
            .fact("server-1", abandoned(Abandonment::TooFewEnvelopes))
            .expect("clients may stay away");
        judge(grace::ROUNDS_SETTLE).fact("client-1", told(Outcome::Collided)).expect("that is chance");
    }

    #[test]
    fn a_withdrawal_without_a_step_explains_a_loss_only_at_an_opaque_client() {
        for is_opaque in [false, true] {
            let mut judge = judge(Duration::ZERO);
            judge.see("client-1", Seen::Started(crate::Start { is_opaque, ..Default::default() })).unwrap();
            judge.pass(grace::ROUNDS_SETTLE);
            judge.see("client-1", Seen::Request(Request::Withdraw(RequestId(1)))).unwrap();
            let lost = Fact::Published { request: RequestId(1), outcome: Outcome::Dropped, round: Round(3) };
            assert_eq!(judge.fact("client-1", lost).is_ok(), is_opaque);
        }
    }

    #[test]
    fn whoever_is_hindered_or_knows_of_a_stall_has_a_reason() {
        let is_judged = |seen: &[Seen<'_>]| {
            let mut judge = judge(grace::ROUNDS_SETTLE);
            seen.iter().for_each(|seen| judge.see("server-1", *seen).expect("it happens"));
            judge.pass(grace::ROUNDS_SETTLE);
            judge.fact("server-1", leads()).is_err()
        };
        let stalled = Fact::Stalled { causes: Vec::new() };
        assert!(!is_judged(&[Seen::Fault(Fault::Changed { over: false })]));
        assert!(is_judged(&[
            Seen::Fault(Fault::Changed { over: false }),
            Seen::Fault(Fault::Changed { over: true })
        ]));
        assert!(!is_judged(&[Seen::Fact(&stalled)]));
        assert!(is_judged(&[Seen::Fact(&stalled), Seen::Fact(&Fact::GoesOn)]));
        assert!(is_judged(&[Seen::Fact(&stalled), Seen::Killed, started()]));
    }

    #[test]
    fn it_says_if_nobody_was_ever_at_peace() {
        let mut judge = judge(grace::ROUNDS_SETTLE);
        assert!(judge.cannot_tell().is_some());
        judge.fact("server-1", record(1, Digest::default()).finalized()).expect("a round");
        assert_eq!(judge.cannot_tell(), None);
    }

    #[test]
    fn a_server_keeps_its_links_to_servers_and_aggregators() {
        let unlinked = |role| Fact::Unlinked { peer: peer("other"), role, reason: None };
        for role in [Role::Server, Role::Aggregator] {
            judge(grace::ROUNDS_SETTLE).fact("server-1", unlinked(role)).expect_err("there was no fault");
            judge(grace::ROUNDS_SETTLE / 2)
                .fact("server-1", unlinked(role))
                .expect("a node has just started");
            judge(grace::ROUNDS_SETTLE)
                .fact("client-1", unlinked(role))
                .expect("the links of clients are not judged");
        }
        judge(grace::ROUNDS_SETTLE)
            .fact("server-1", unlinked(Role::Client))
            .expect("nor are links to clients");
    }

    #[test]
    fn trouble_at_a_client_explains_no_election() {
        let stalled = Fact::Stalled { causes: Vec::new() };
        for trouble in [Seen::Killed, Seen::Fault(Fault::Changed { over: false }), Seen::Fact(&stalled)] {
            let mut judge = judge(grace::ROUNDS_SETTLE);
            judge.see("client-1", trouble).expect("it happens");
            judge.fact("server-1", abandoned(Abandonment::NoAggregate)).expect("it may lack that client");
            judge.fact("server-1", leads()).expect_err("the servers had no fault");
        }
    }

    #[test]
    fn a_key_change_explains_no_abandoned_round() {
        let (round, header) = (Round(3), header_digest(3, 1));
        let abandoned = Fact::RoundAbandoned {
            round,
            index: 9,
            header,
            reason: Abandonment::Unsigned,
            missing: Vec::new(),
        };
        for (reason, is_fine) in [(Refused::ForeignKey, false), (Refused::RosterTooSmall, true)] {
            let mut judge = judge(grace::ROUNDS_SETTLE);
            judge.fact("server-1", opened(3, 1)).expect("a round");
            judge.see("server-1", Seen::Internal(Internal::Drawn(&PublicKey([2; 32])))).expect("a key");
            judge.fact("server-1", Fact::HeaderDeclined { round, header, reason }).expect("it declines");
            assert_eq!(judge.fact("server-1", abandoned.clone()).is_ok(), is_fine);
        }
        let deadline = Duration::from_secs(15);
        for (open, is_fine) in [(Duration::ZERO, false), (deadline, true)] {
            let mut judge = judge(grace::ROUNDS_SETTLE);
            judge
                .see("server-1", Seen::Setting(Setting::RoundTiming { period: AT_ONCE, deadline }))
                .expect("its settings");
            judge.see("client-1", Seen::Killed).expect("a client crashes");
            judge.fact("server-1", opened(3, 1)).expect("a round");
            judge.pass(open);
            judge.fact("server-1", abandoned.clone()).expect("it may lack that client");
            let registered = Fact::ServerRegistered { server: peer("server-2"), epoch: Epoch(2) };
            assert_eq!(judge.fact("server-1", registered).is_ok(), is_fine);
        }
    }
}
