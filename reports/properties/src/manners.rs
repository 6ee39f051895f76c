//! The `manners` property: honest nodes reject each other's messages only for reasons that delays, restarts or operator
//! mistakes explain. They link only within their instance, and servers only within their committee.
//!
//! A violation reveals a sender and a receiver that disagree about the protocol, or a missing check in the handshake.

mod conflicts;
mod handshakes;

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::fact::Name;
use zipnet_facts::{Fact, Refusal};

use self::conflicts::Conflicts;
use self::handshakes::Handshakes;
use crate::cluster::{Cluster, grace};
use crate::lite_set::LiteSet;
use crate::observation::{Fault, Internal, Seen, Setting, Subject};
use crate::property::Property;

/// The rejections that can occur between honest nodes: the kind of message, the reason, and how it happens.
const EXPLAINED: [(&str, &str, &str); 11] = [
    ("quotes-wanted", "wrong-role", "an aggregator learns later than the servers that it was replaced"),
    ("consensus", "busy", "a server was away and is asked for more at once than it can do"),
    ("consensus", "not-member", "a server that joins or leaves learns of it later than others"),
    ("consensus", "retired", "a server that was retired learns of it later than others"),
    ("consensus", "misdirected", "a delayed transfer of leadership reaches a server that has no vote"),
    ("consensus", "contradiction", "by mistake, two committees were founded"),
    ("peers-wanted", "too-often", "nodes ask on every new connection, and connections keep breaking"),
    ("hello", "overdue", "a connection is so slow that the other end gives up"),
    ("link", "other-peer", "a new node has the address of a former one"),
    ("voter", "not-listed", "the operators of two servers list different ones as allowed"),
    ("peer-entry", "stranger", "the address of a server that has left is passed on for a while"),
];

/// A server that is catching up on membership changes occasionally rejects a request, and accepts the next one.
const CONTRADICTIONS_MAX: u32 = 5;

/// Checks each rejection and each link. A wrong rejection is otherwise rarely noticed, because the sender retries or
/// asks another peer.
#[derive(Debug, Default)]
pub(crate) struct Manners {
    /// Each peer's name, and whether it is Byzantine or replays messages.
    peers: LiteMap<PeerId, (String, bool)>,
    /// The nodes that replay or forge messages. Such a fault stays with a node that gets a new identity.
    replayers: BTreeSet<usize>,
    /// The logs that were started. In a simulation these are all.
    logs: LiteSet<LogId>,
    /// The last fault, start or exit of any node.
    disturbed_at: Time,
    handshakes: Handshakes,
    conflicts: Conflicts,
    /// The nodes whose current process has too low a limit for unregistered peers.
    cramped: BTreeSet<PeerId>,
    /// The servers whose current process has logged that it has a vote, outside a change of membership.
    voters: BTreeSet<PeerId>,
    /// The last round that each server has declined with `WrongPrevious`.
    declined: LiteMap<PeerId, Round>,
    /// How often one server has found that another contradicts it.
    contradictions: LiteMap<(PeerId, PeerId), u32>,
    cases: u64,
}

impl Manners {
    /// A node with a drifting clock and its peers disagree about rates.
    fn drifts(peer: &PeerId, now: Time, cluster: &Cluster) -> bool {
        cluster
            .peer_clock_wrong_until(peer)
            .is_some_and(|until| until > now || now.since(until) < grace::REJECTIONS)
    }

    /// Checks that a completed handshake has joined nodes of the same instance and committee.
    fn linked(&mut self, subject: &Subject, peer: &PeerId) -> Result<(), String> {
        self.cases += 1;
        let is_honest =
            !subject.is_byzantine && self.peers.get(peer).is_none_or(|(_, is_byzantine)| !is_byzantine);
        match self.handshakes.difference([&subject.peer, peer]).filter(|_| is_honest) {
            Some(what) => Err(format!(
                "{} has linked with {}, which belongs to another {what}",
                subject.name,
                peer.short()
            )),
            None => Ok(()),
        }
    }

    /// Whether a fault, a start or an exit may still have effects on connections.
    fn is_disturbed(&self, now: Time, cluster: &Cluster) -> bool {
        !cluster.is_benign() || cluster.has_faulty_node() || now < self.disturbed_at.after(grace::REJECTIONS)
    }

    /// Whether a rejection is one of those [explained](EXPLAINED), and what explains it has happened.
    fn is_explained(
        &self,
        now: Time,
        subject: &Subject,
        kind: &str,
        reason: &str,
        cluster: &Cluster,
    ) -> bool {
        let has_happened = match (kind, reason) {
            _ if !cluster.is_benign() => true,
            ("hello", "overdue") | ("peers-wanted", "too-often") => {
                self.is_disturbed(now, cluster) || !self.cramped.is_empty()
            }
            ("consensus", "misdirected") => {
                self.is_disturbed(now, cluster) && !self.voters.contains(&subject.peer)
            }
            ("consensus", "retired") => self.handshakes.is_any_retired(),
            ("voter", "not-listed") => self.handshakes.has_list(&subject.peer),
            _ => true,
        };
        has_happened && EXPLAINED.iter().any(|(of, why, _)| (*of, *why) == (kind, reason))
    }
}

impl Property for Manners {
    fn name(&self) -> &'static str {
        "manners"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        // An audit sees no steps, and would fill its memory with the rounds.
        if cluster.is_simulated() {
            self.conflicts.see(subject.node, seen);
        }
        if let Seen::Step(_) = seen {
            return Ok(());
        }
        if let Seen::Fault(Fault::Replays) = seen {
            self.replayers.insert(subject.node);
        }
        let replays = self.replayers.contains(&subject.node);
        if replays && cluster.is_untampered(subject.node) {
            self.replayers.remove(&subject.node);
        }
        let known = self.peers.entry(subject.peer).or_insert_with(|| (subject.name.clone(), false));
        // The mark is permanent, because messages may still be in flight after the node turns honest again.
        known.1 |= subject.is_byzantine || replays;
        self.handshakes.see(subject, seen);
        if seen.is_fault_change() || matches!(seen, Seen::Started(_) | Seen::Exited { .. } | Seen::Killed) {
            self.disturbed_at = now;
        }
        if let Some(Fact::LogStarted { log }) = seen.fact() {
            self.logs.insert(*log);
        }
        match seen {
            Seen::Fact(Fact::Linked { peer, .. }) => return self.linked(subject, peer),
            // After the loss of a disk, the old store may be a voter and the new one a learner.
            Seen::Fact(Fact::MembersChanged { voters, learners, joint: false, .. })
                if voters.contains(&subject.peer) && !learners.contains(&subject.peer) =>
            {
                self.voters.insert(subject.peer);
            }
            Seen::Started(_)
            | Seen::Fact(Fact::MembersChanged { .. } | Fact::LogYielded { .. } | Fact::LinesLost { .. }) => {
                self.voters.remove(&subject.peer);
            }
            Seen::Setting(Setting::PeerLimitTooLow) => _ = self.cramped.insert(subject.peer),
            Seen::Exited { .. } | Seen::Killed => _ = self.cramped.remove(&subject.peer),
            _ => {}
        }
        let has_one_past = cluster.is_benign() && self.logs.len() == 1;
        let (kind, reason, from, explained) = match seen {
            // A header that was in flight while a round was finalized names a stale predecessor. The next must not.
            Seen::Fact(Fact::HeaderDeclined { round, reason: Refused::WrongPrevious, .. })
                if has_one_past =>
            {
                let again =
                    self.declined.insert(subject.peer, *round).is_some_and(|last| last.next() == *round);
                return if again {
                    Err(format!("{} has a different state from the server that opened {round}", subject.name))
                } else {
                    Ok(())
                };
            }
            // Either the server is wrong, or two honest servers have computed different states.
            Seen::Fact(Fact::Stalled { causes })
                if !cluster.has_had_byzantine_server()
                    && causes.iter().any(|stall| stall.cause == "diverged") =>
            {
                return Err(format!(
                    "{} reports that its state has diverged from the leader's",
                    subject.name
                ));
            }
            Seen::Fact(Fact::Rejected { kind, reason, from })
                if has_one_past && reason == "contradiction" =>
            {
                let times = self.contradictions.entry((subject.peer, *from)).or_default();
                *times += 1;
                (kind, &**reason, from, *times <= CONTRADICTIONS_MAX)
            }
            Seen::Fact(Fact::Rejected { kind, reason, from })
                if kind == "link" && reason.ends_with("-full") =>
            {
                // Every dial that timed out during a pause arrives when the node resumes.
                let has_backlog = reason == "peer-full"
                    && (!cluster.is_simulated()
                        || cluster.was_faulty_within(subject.node, grace::CONNECTION_BACKLOG, now));
                (kind, &**reason, from, has_backlog || self.cramped.contains(&subject.peer))
            }
            Seen::Fact(Fact::Rejected { kind, reason, from })
                if reason == "too-often"
                    && (Self::drifts(from, now, cluster) || Self::drifts(&subject.peer, now, cluster)) =>
            {
                (kind, &**reason, from, true)
            }
            Seen::Fact(Fact::Rejected { kind, reason, from }) => {
                (kind, &**reason, from, self.is_explained(now, subject, kind, reason, cluster))
            }
            Seen::Internal(Internal::Throttled(by)) => {
                let is_honest = |peer| self.peers.get(peer).is_some_and(|(_, is_byzantine)| !is_byzantine);
                return if is_honest(&subject.peer) && is_honest(&by) && !self.is_disturbed(now, cluster) {
                    Err(format!("{} sends more bytes per second than {} allows", subject.name, by.short()))
                } else {
                    Ok(())
                };
            }
            Seen::Fact(Fact::PeerRefused { peer, reason }) if cluster.is_benign() => {
                // The connection of a dead process may be read after that of its successor.
                let is_stale = *reason == Refusal::DuplicateIdentity && self.is_disturbed(now, cluster);
                let is_explained = is_stale || self.handshakes.explain([&subject.peer, peer], *reason);
                (&Name::Borrowed("hello"), reason.name(), peer, is_explained)
            }
            Seen::Fact(Fact::Refused {
                kind,
                reason: reason @ (Refused::Equivocation | Refused::Malformed),
                from: Some(from),
            }) => (kind, reason.name(), from, !cluster.is_benign()),
            _ => return Ok(()),
        };
        self.cases += 1;
        match self.peers.get(from) {
            Some((sender, false)) if !subject.is_byzantine && !explained => {
                let conflict =
                    self.conflicts.describe(subject.node).filter(|_| reason == Refused::Equivocation.name());
                let conflict = conflict.map(|text| format!("; {text}")).unwrap_or_default();
                Err(format!("{} has refused a message of {sender}: {kind}, {reason}{conflict}", subject.name))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.peers.len() < 2).then_some("fewer than two nodes reported anything")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::machine::{Effect, Input, Outbox, Report};
    use zipnet_core::types::id::{Digest, Role};
    use zipnet_core::wire::{self, message::Message};

    use super::super::sample::{Judge, log_started, peer, record, started_in};
    use super::*;

    fn refused(reason: &'static str, from: &str) -> Fact {
        Fact::Rejected { kind: "consensus".into(), reason: reason.into(), from: peer(from) }
    }

    #[test]
    fn only_what_is_explained_is_refused() {
        let mut judge = Judge::new(Manners::default());
        assert!(judge.cannot_tell().is_some());
        judge.fact("server-1", refused("malformed", "server-2")).expect("who that is, nobody knows");
        judge.fact("server-2", log_started(1)).expect("an honest server");
        assert_eq!(judge.cannot_tell(), None);
        judge.fact("server-1", refused("busy", "server-2")).expect("that happens");
        judge.fact("server-1", refused("malformed", "server-2")).expect_err("that does not");
    }

    #[test]
    fn only_a_byzantine_server_explains_a_report_of_divergence() {
        let stall = zipnet_facts::Stall { cause: "diverged".into(), peers: Vec::new(), text: String::new() };
        let diverged = || Fact::Stalled { causes: vec![stall.clone()] };
        let mut judge = Judge::new(Manners::default());
        judge.fact("server-1", diverged()).expect_err("all nodes are honest");
        judge.lie("aggregator-1", Fact::GoesOn).expect("a Byzantine aggregator");
        judge.fact("server-1", diverged()).expect_err("it has no say in the log");
        judge.lie("server-2", log_started(1)).expect("a Byzantine server");
        judge.fact("server-1", diverged()).expect("it may have accepted what the rules forbid");
    }

    #[test]
    fn liars_are_refused_and_refuse_what_they_like() {
        let mut judge = Judge::new(Manners::default());
        judge.lie("server-2", log_started(1)).expect("a liar");
        judge.fact("server-1", refused("malformed", "server-2")).expect("its lies");
        judge.lie("server-2", refused("malformed", "server-1")).expect("another lie");
        judge.see("server-3", Seen::Fault(Fault::Replays)).expect("a parrot");
        judge.fact("server-1", refused("malformed", "server-3")).expect("what is old");
    }

    #[test]
    fn servers_of_one_log_do_not_contradict_each_other() {
        let mut judge = Judge::new(Manners::default());
        let paces =
            Seen::Setting(Setting::RoundTiming { period: Default::default(), deadline: Default::default() });
        judge.see("server-1", paces).expect("a simulation");
        let declined = |round| Fact::HeaderDeclined {
            round: Round(round),
            header: Default::default(),
            reason: Refused::WrongPrevious,
        };
        judge.fact("server-2", log_started(1)).expect("a log");
        judge.fact("server-1", declined(1)).expect("once");
        judge.fact("server-1", declined(2)).expect_err("twice in a row");
        let contradicted =
            (0..9).find(|_| judge.fact("server-1", refused("contradiction", "server-2")).is_err());
        assert_eq!(contradicted, Some(CONTRADICTIONS_MAX));
        judge.fact("server-2", log_started(2)).expect("another log");
        judge.fact("server-1", refused("contradiction", "server-2")).expect("that explains it");
    }

    fn linked(name: &str) -> Fact {
        Fact::Linked { peer: peer(name), role: Role::Server }
    }

    #[test]
    fn nodes_link_only_within_their_instance() {
        let up = |name: &str, instance: &str| Fact::Up {
            network: "tests".into(),
            instance: instance.into(),
            peer: peer(name),
            address: None,
            role: Role::Server,
        };
        let mut judge = Judge::new(Manners::default());
        judge.fact("server-1", up("server-1", "one")).expect("it starts");
        judge.fact("server-1", linked("server-2")).expect("the instance of the peer is unknown");
        judge.fact("server-2", up("server-2", "two")).expect("it starts");
        assert!(judge.fact("server-1", linked("server-2")).unwrap_err().ends_with("another instance"));
        judge.fact("server-2", up("server-2", "one")).expect("it starts again");
        judge.fact("server-1", linked("server-2")).expect("the same instance");
    }

    #[test]
    fn servers_link_only_within_their_committee() {
        let mut judge = Judge::new(Manners::default());
        for (name, group) in [("server-1", 1), ("server-2", 1), ("server-3", 2)] {
            judge.see(name, started_in(group)).expect("it starts");
        }
        judge.fact("server-1", linked("server-2")).expect("the same committee");
        assert!(judge.fact("server-1", linked("server-3")).unwrap_err().ends_with("another committee"));
        judge.lie("server-3", linked("server-1")).expect("a Byzantine server is not judged");
        judge.fact("server-1", linked("server-3")).expect("nor is a link with it");
    }

    #[test]
    fn too_many_connections_of_a_peer_are_explained_only_by_a_recent_fault() {
        let full =
            || Fact::Rejected { kind: "link".into(), reason: "peer-full".into(), from: peer("server-2") };
        let mut judge = Judge::new(Manners::default());
        judge.fact("server-2", log_started(1)).expect("an honest server");
        judge.fact("server-1", full()).expect("real logs do not show pauses");
        judge
            .see(
                "server-1",
                Seen::Setting(Setting::RoundTiming {
                    period: grace::CONNECTION_BACKLOG,
                    deadline: grace::CONNECTION_BACKLOG,
                }),
            )
            .expect("a simulation");
        judge.fact("server-1", full()).expect_err("there was no fault");
        for over in [false, true] {
            judge.see("server-1", Seen::Fault(Fault::Changed { over })).expect("a pause");
            judge.fact("server-1", full()).expect("connections have queued up");
        }
        judge.pass(grace::CONNECTION_BACKLOG);
        judge.fact("server-1", full()).expect_err("the queue is empty by now");
    }

    #[test]
    fn only_a_drifting_clock_at_either_end_explains_an_exceeded_rate() {
        for (drifting, is_explained) in [("server-1", true), ("server-2", true), ("server-3", false)] {
            let mut judge = Judge::new(Manners::default());
            judge.see("server-2", Seen::Fault(Fault::Changed { over: true })).expect("the sender is known");
            judge.see(drifting, Seen::Fault(Fault::Drifts { over: false })).expect("a fault");
            let rejected = Fact::Rejected {
                kind: "checkpoint".into(),
                reason: "too-often".into(),
                from: peer("server-2"),
            };
            assert_eq!(judge.fact("server-1", rejected.clone()).is_ok(), is_explained, "{drifting}");
            judge.see(drifting, Seen::Fault(Fault::Drifts { over: true })).expect("its end");
            judge.pass(grace::REJECTIONS);
            judge.fact("server-1", rejected).expect_err("the clocks agree again");
        }
    }

    /// A simulation in which two servers of one committee have run for a while.
    fn settled() -> Judge<Manners> {
        let mut judge = Judge::new(Manners::default());
        for server in ["server-1", "server-2"] {
            judge.see(server, started_in(1)).expect("it starts");
            judge
                .see(
                    server,
                    Seen::Setting(Setting::RoundTiming {
                        period: grace::CONNECTION_BACKLOG,
                        deadline: grace::CONNECTION_BACKLOG,
                    }),
                )
                .expect("a simulation");
        }
        judge.pass(grace::REJECTIONS);
        judge
    }

    #[test]
    fn a_refusal_or_rejection_needs_what_explains_it() {
        let (from, listed) = (peer("server-2"), BTreeSet::new());
        let refuses = |reason| Fact::PeerRefused { peer: from, reason };
        let rejects = |kind: &'static str, reason: &'static str| Fact::Rejected {
            kind: kind.into(),
            reason: reason.into(),
            from,
        };
        let retired = Fact::ServerRetired { server: from, forced: false };
        for (fact, explanation) in [
            (refuses(Refusal::GroupProof), started_in(2)),
            (refuses(Refusal::DuplicateIdentity), Seen::Fault(Fault::Changed { over: true })),
            (refuses(Refusal::Retired), Seen::Fact(&retired)),
            (refuses(Refusal::NotListed), Seen::Setting(Setting::AllowedServers(&listed))),
            (rejects("hello", "overdue"), Seen::Fault(Fault::Changed { over: true })),
            (rejects("peers-wanted", "too-often"), Seen::Fault(Fault::Changed { over: false })),
            (rejects("consensus", "misdirected"), Seen::Fault(Fault::Changed { over: true })),
            (rejects("consensus", "retired"), Seen::Fact(&retired)),
            (rejects("voter", "not-listed"), Seen::Setting(Setting::AllowedServers(&listed))),
        ] {
            let mut judge = settled();
            assert!(judge.fact("server-1", fact.clone()).is_err(), "{fact:?}");
            judge.see("server-1", explanation).expect("it happens");
            judge.fact("server-1", fact).expect("it is explained");
        }
    }

    #[test]
    fn equivocation_is_reported_with_both_records_and_their_logs() {
        let (held, mut received) = (record(5, Digest::default()), record(5, Digest::default()).0);
        received.log = LogId([2; 32]);
        let expected =
            [&held.0, &received].map(|it| format!("{} of log {}", it.digest().short(), it.log.short()));
        let (from, reason, mut effects) = (peer("server-2"), Refused::Equivocation, Outbox::new());
        effects.push(Effect::Report(Report::Refused { kind: "record", reason, from: Some(from) }));
        let bytes = wire::encode(&Message::Record { record: received, signatures: Vec::new() });
        let mut judge = settled();
        judge.fact("server-1", held.finalized()).expect("a record");
        let input = Input::Received { from, bytes: bytes.to_vec().into() };
        judge.step("client-1", input.into(), &effects).expect("a step");
        let refused = Fact::Refused { kind: "record".into(), reason, from: Some(from) };
        let error = judge.fact("client-1", refused).expect_err("the server is honest");
        assert!(expected.iter().all(|text| error.contains(text)), "{error}");
    }

    #[test]
    fn no_fault_explains_a_misdirected_transfer_to_a_voter() {
        let mut judge = settled();
        judge.see("server-1", Seen::Fault(Fault::Changed { over: false })).unwrap();
        for (voter, is_explained) in [("server-1", false), ("server-2", true)] {
            let (index, stores, learners, joint) = Default::default();
            let members = Fact::MembersChanged { index, voters: vec![peer(voter)], stores, learners, joint };
            judge.fact("server-1", members).unwrap();
            assert_eq!(judge.fact("server-1", refused("misdirected", "server-2")).is_ok(), is_explained);
        }
    }

    #[test]
    fn only_a_recent_fault_explains_an_exceeded_byte_rate() {
        let mut judge = Judge::new(Manners::default());
        judge
            .see(
                "server-1",
                Seen::Setting(Setting::RoundTiming {
                    period: grace::CONNECTION_BACKLOG,
                    deadline: grace::CONNECTION_BACKLOG,
                }),
            )
            .expect("a simulation");
        judge.see("server-1", Seen::Killed).expect("a fault");
        judge
            .see("client-1", Seen::Internal(Internal::Throttled(peer("server-1"))))
            .expect("it has a backlog");
        judge.pass(grace::REJECTIONS * 2);
        judge
            .see("client-1", Seen::Internal(Internal::Throttled(peer("server-1"))))
            .expect_err("the limit is too low");
    }
}
