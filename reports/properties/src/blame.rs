//! The `blame` property: a stall report names another node only if that node had a fault and has not recovered.
//!
//! A violation reveals a wrong diagnosis, which would send an operator to a healthy machine.

mod divergence;
mod freezes;
mod replays;
mod votes;

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::step::Step;
use zipnet_core::types::id::{PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::{Fact, Refusal};

use self::divergence::Divergence;
use self::freezes::Freezes;
use self::replays::Replays;
use self::votes::Votes;
use crate::cluster::{Cluster, grace};
use crate::observation::{Request, Seen, Setting, Subject};
use crate::property::Property;

/// The stall causes that accuse the named peers of being away, late or lacking something. Other causes name a peer only
/// as a source of more information.
const BLAMES: [&str; 10] = [
    "aggregator-away",
    "aggregator-unreachable",
    "bundles-missing",
    "declines",
    "link-cut",
    "missing-partial",
    "no-aggregate",
    "no-quorum",
    "too-few-envelopes",
    "unsigned",
];

/// Checks stall reports against the faults that were injected into each node and its links.
///
/// A server whose state has diverged from the others' may blame no node at all.
///
/// Only a simulation can check this, because a real machine may be slow for unknown reasons.
#[derive(Debug, Default)]
pub(crate) struct Blame {
    /// The clients, and the ids that each one's settings pin.
    clients: LiteMap<PeerId, BTreeSet<PeerId>>,
    /// The ids that operators' statements pin.
    stated: BTreeSet<PeerId>,
    /// Pairs of nodes whose settings have kept them from linking, as the first has reported.
    mismatched: BTreeSet<(PeerId, PeerId)>,
    /// The last round that each server has finalized.
    finalized: LiteMap<PeerId, Round>,
    /// Until when each server had pending clients, for which it may withhold a partial.
    pending_until: LiteMap<PeerId, Time>,
    /// When each aggregator last refused a roster while a server had a fault. It folds no round of such a roster.
    roster_refused_at: LiteMap<PeerId, Time>,
    /// The servers that no live header could have had yet, and when each started. `None` before any such header.
    newcomers: Option<LiteMap<PeerId, Time>>,
    /// When the last round opened, and its roster.
    opened: (Time, Vec<PeerId>),
    /// Each server's round period.
    periods: LiteMap<PeerId, Duration>,
    /// By server: the period that it had before its last longer one, and until when.
    former_periods: LiteMap<PeerId, (Duration, Time)>,
    divergence: Divergence,
    freezes: Freezes,
    replays: Replays,
    votes: Votes,
    cases: u64,
}

impl Blame {
    /// Checks that a node has a reason to name a peer for a cause.
    fn check(
        &self,
        now: Time,
        subject: &Subject,
        cause: &str,
        peer: &PeerId,
        cluster: &Cluster,
    ) -> Result<(), String> {
        // No roster can have a client whose id was mistaken for a server's.
        let pins = self.clients.get(&subject.peer);
        let is_wrong_pin = cause == "declines"
            && self.clients.contains_key(peer)
            && pins.is_some_and(|pins| pins.contains(peer) || self.stated.contains(peer));
        let may_withhold = cause == "missing-partial"
            && self.pending_until.get(peer).is_some_and(|until| now.since(*until) < grace::BLAME);
        let lacks_server = cause == "no-aggregate"
            && self.roster_refused_at.get(peer).is_some_and(|at| now.since(*at) < grace::BLAME);
        let is_explained = is_wrong_pin
            || cause == "unsigned" && self.signs_slowly(now, peer)
            || may_withhold
            || lacks_server
            || cause == "declines" && self.newcomers.as_ref().is_some_and(|new| new.contains_key(peer))
            || cause == "declines" && self.replays.has_misled(&subject.peer)
            || cluster.is_peer_faulty(peer)
            || self.mismatched.contains(&(subject.peer, *peer));
        match cluster.recovered_for(peer, now).filter(|_| !is_explained) {
            Some(time) => Err(format!(
                "{} blames {} for {cause}, but that node has had no fault for {} s",
                subject.name,
                peer.short(),
                time.as_secs()
            )),
            None => Ok(()),
        }
    }

    /// Whether a server has a longer period than another one has, or had lately. It signs at its own pace.
    fn signs_slowly(&self, now: Time, server: &PeerId) -> bool {
        let Some(own) = self.periods.get(server) else { return false };
        let had_faster = |(other, (period, until)): (&PeerId, &(Duration, Time))| {
            other != server && period < own && now.since(*until) < grace::BLAME
        };
        self.periods.values().any(|period| period < own) || self.former_periods.iter().any(had_faster)
    }

    /// Whether a fault has left a server behind the others, so that it describes a round that is over.
    fn has_missed_rounds(&self, server: &PeerId, cluster: &Cluster) -> bool {
        cluster.has_had_outage(server)
            && self.finalized.get(server).is_some_and(|own| self.finalized.values().any(|other| other > own))
    }
}

impl Property for Blame {
    fn name(&self) -> &'static str {
        "blame"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        // Only the rule on `majority-lost` holds during an overlap, because that advice cannot be undone.
        let has_overlap = cluster.has_overlap(now);
        if cluster.is_simulated() && !subject.is_byzantine {
            let verdict = self.freezes.see(now, subject, seen, cluster);
            if !has_overlap {
                verdict?;
            }
        }
        if cluster.is_simulated() {
            self.replays.see(now, subject, seen);
        }
        let is_hindered = cluster.was_faulty_within(subject.node, grace::INPUT_BACKLOG, now);
        let is_checked = cluster.is_simulated() && !subject.is_byzantine && !is_hindered && !has_overlap;
        self.cases += u64::from(is_checked && matches!(seen, Seen::Fact(Fact::Stalled { .. })));
        if let Some(cause) = self.divergence.see(now, subject, seen)
            && is_checked
        {
            return Err(format!(
                "{} blames another node for {cause}, but its own state has diverged: it keeps rejecting \
                 openings that another server accepts",
                subject.name
            ));
        }
        seen.fact().inspect(|fact| self.votes.see(subject.peer, fact));
        if let Seen::Fact(Fact::Stalled { causes }) = seen
            && causes.iter().any(|stall| &*stall.cause == "majority-lost")
            && cluster.is_benign()
            && !self.votes.is_majority_lost()
        {
            return Err(format!(
                "{} advises a new log, but most voters still have their disks",
                subject.name
            ));
        }
        match seen {
            Seen::Started(_) if subject.role == Role::Client => {
                self.clients.insert(subject.peer, BTreeSet::new());
            }
            Seen::Started(_) if subject.role == Role::Server => {
                if let Some(newcomers) = &mut self.newcomers {
                    newcomers.insert(subject.peer, now);
                }
            }
            Seen::Fact(Fact::RoundOpened { servers, .. }) => self.opened = (now, servers.clone()),
            Seen::Fact(Fact::RoundLive { .. }) => {
                let (opened_at, roster) = &self.opened;
                self.newcomers.get_or_insert_default().retain(|server, started_at| {
                    !roster.contains(server) && opened_at.since(*started_at) < grace::BLAME
                });
            }
            Seen::Step(Step::Pending(clients)) if clients.is_empty() => {
                self.pending_until.entry(subject.peer).and_modify(|until| *until = now.min(*until));
            }
            Seen::Step(Step::Pending(_)) => _ = self.pending_until.insert(subject.peer, Time::NEVER),
            Seen::Setting(Setting::RoundTiming { period, .. }) => {
                let former = self.periods.insert(subject.peer, period);
                if let Some(former) = former.filter(|former| *former < period) {
                    self.former_periods.insert(subject.peer, (former, now));
                }
            }
            Seen::Setting(Setting::Pins { pins }) => _ = self.clients.insert(subject.peer, pins.clone()),
            Seen::Setting(Setting::Descriptor { operators, .. }) => {
                self.stated.extend(operators.statements().flat_map(|it| &it.declares.servers));
            }
            Seen::Request(Request::Statement(statement)) => self.stated.extend(&statement.declares.servers),
            Seen::Fact(
                Fact::PeerRefused {
                    peer,
                    reason: Refusal::Universe | Refusal::Instance | Refusal::GroupProof,
                }
                | Fact::RefusedByPeer {
                    peer,
                    reason: Refusal::Universe | Refusal::Instance | Refusal::GroupProof,
                },
            ) => _ = self.mismatched.insert((subject.peer, *peer)),
            Seen::Fact(Fact::Refused { reason: Refused::WrongRoster, .. })
                if subject.role == Role::Aggregator && cluster.has_faulty_server() =>
            {
                self.roster_refused_at.insert(subject.peer, now);
            }
            Seen::Fact(Fact::RoundFinalized { end } | Fact::RoundApplied { end }) => {
                self.finalized.insert(subject.peer, end.round);
            }
            Seen::Fact(Fact::Stalled { .. }) if self.has_missed_rounds(&subject.peer, cluster) => {}
            // A node that has a fault itself may misjudge others.
            Seen::Fact(Fact::Stalled { causes }) if cluster.is_benign() && is_checked => {
                for stall in causes.iter().filter(|stall| BLAMES.contains(&&*stall.cause)) {
                    stall
                        .peers
                        .iter()
                        .try_for_each(|peer| self.check(now, subject, &stall.cause, peer, cluster))?;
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
    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::types::id::{Digest, LogId};
    use zipnet_facts::Stall;

    use super::super::sample::{Judge, LOG, opened, peer, record, started};
    use super::*;
    use crate::observation::{Fault, Internal};

    fn stalled(cause: &'static str, by: &str) -> Fact {
        Fact::Stalled {
            causes: vec![Stall { cause: cause.into(), peers: vec![peer(by)], text: String::new() }],
        }
    }

    /// The property after a simulated server has run for `time`.
    fn judge(time: Duration) -> Judge<Blame> {
        let mut judge = Judge::new(Blame::default());
        judge.see("server-1", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).expect("a key");
        judge.see("server-2", started()).expect("it starts");
        judge.pass(time);
        judge
    }

    #[test]
    fn whoever_is_well_is_not_to_blame() {
        judge(grace::BLAME).fact("server-1", stalled("unsigned", "server-2")).expect_err("it is well");
        judge(grace::BLAME / 2)
            .fact("server-1", stalled("unsigned", "server-2"))
            .expect("it has just been started");
        judge(grace::BLAME)
            .fact("server-1", stalled("no-broadcast", "server-2"))
            .expect("that points, and blames nobody");
        judge(grace::BLAME).fact("server-1", stalled("unsigned", "server-3")).expect("nobody knows that one");
        judge(grace::BLAME)
            .lie("server-1", stalled("unsigned", "server-2"))
            .expect("a liar says what it likes");
        let mut real = Judge::new(Blame::default());
        assert!(real.cannot_tell().is_some());
        real.see("server-2", started()).expect("it starts");
        real.pass(grace::BLAME);
        real.fact("server-1", stalled("unsigned", "server-2")).expect("a real machine may be slow");
    }

    #[test]
    fn only_the_server_with_the_longer_period_may_sign_late() {
        for (seconds, is_excused) in [(30, true), (8, false), (3, false)] {
            let mut judge = judge(grace::BLAME);
            for (server, seconds) in [("server-1", 8), ("server-2", seconds)] {
                let period = Duration::from_secs(seconds);
                judge.see(server, Seen::Setting(Setting::RoundTiming { period, deadline: period })).unwrap();
            }
            assert_eq!(
                judge.fact("server-1", stalled("unsigned", "server-2")).is_ok(),
                is_excused,
                "{seconds}"
            );
        }
    }

    #[test]
    fn a_longer_period_on_one_server_excuses_no_other() {
        let mut judge = judge(grace::BLAME);
        for (server, seconds) in [("server-1", 8), ("server-2", 8), ("server-1", 30)] {
            let period = Duration::from_secs(seconds);
            judge.see(server, Seen::Setting(Setting::RoundTiming { period, deadline: period })).unwrap();
        }
        judge.fact("server-1", stalled("unsigned", "server-2")).expect_err("it has the shorter period");
    }

    #[test]
    fn only_a_node_that_was_frozen_blames_itself() {
        let mut judge = judge(grace::BLAME);
        judge.fact("server-1", stalled("resuming", "server-1")).expect_err("it has run all the time");
        for over in [false, true] {
            judge.pass(grace::BLAME);
            judge.see("server-1", Seen::Fault(Fault::Changed { over })).expect("a fault");
            judge.see("server-1", Seen::Fault(Fault::Paused { over })).expect("a freeze");
        }
        judge.fact("server-1", stalled("no-quorum", "server-2")).expect_err("it cannot know yet");
        judge.fact("server-1", stalled("resuming", "server-1")).expect("that is the cause");
    }

    #[test]
    fn a_declined_header_excuses_a_client_only_if_it_was_a_replay_of_another_log() {
        let other_log = LogId([9; 32]);
        for (is_replaying, declined, own_log, is_excused) in [
            (true, 1, None, true),
            (true, 1, Some(other_log), true),
            (true, 1, Some(LOG), false),
            (true, 2, None, false),
            (false, 1, None, false),
        ] {
            let mut judge = judge(Duration::ZERO);
            if is_replaying {
                judge.see("aggregator", Seen::Fault(Fault::Replays)).unwrap();
            }
            judge.fact("server-1", opened(1, 1)).unwrap();
            judge.pass(grace::BLAME);
            judge.fact("server-1", opened(2, 1)).unwrap();
            if let Some(log) = own_log {
                let sealed =
                    Fact::Sealed { log, round: Round(2), header: Digest::default(), servers: Vec::new() };
                judge.fact("client-1", sealed).unwrap();
            }

            let untrusted = Fact::HeaderUntrusted { round: Round(declined), reason: Refused::PinMissing };
            judge.fact("client-1", untrusted).unwrap();
            assert_eq!(
                judge.fact("client-1", stalled("declines", "server-2")).is_ok(),
                is_excused,
                "r{declined} after sealing in {own_log:?}"
            );
        }
    }

    #[test]
    fn a_recent_round_hides_no_replay_once_the_client_has_sealed_a_later_one() {
        let mut judge = judge(Duration::ZERO);
        judge.see("aggregator", Seen::Fault(Fault::Replays)).unwrap();
        judge.fact("server-1", opened(1, 1)).unwrap();
        judge.pass(grace::BLAME);

        let log = LogId([9; 32]);
        let mut reopened = opened(1, 1);
        if let Fact::RoundOpened { log: its_log, .. } = &mut reopened {
            *its_log = log;
        }
        judge.fact("server-1", reopened).unwrap();
        for (sealed, is_excused) in [(1, false), (2, true)] {
            let round = Round(sealed);
            judge
                .fact("client-1", Fact::Sealed { log, round, header: Digest::default(), servers: Vec::new() })
                .unwrap();
            let untrusted = Fact::HeaderUntrusted { round: Round(1), reason: Refused::PinMissing };
            judge.fact("client-1", untrusted).unwrap();
            assert_eq!(judge.fact("client-1", stalled("declines", "server-2")).is_ok(), is_excused);
        }
    }

    #[test]
    fn an_aggregator_may_refuse_a_roster_only_while_a_server_has_a_fault() {
        for has_fault in [false, true] {
            let mut judge = judge(Duration::ZERO);
            judge.see("aggregator", started()).unwrap();
            judge.pass(grace::BLAME);
            if has_fault {
                judge.see("server-2", Seen::Fault(Fault::Changed { over: false })).unwrap();
            }

            let refused = Fact::Refused { kind: "live".into(), reason: Refused::WrongRoster, from: None };
            judge.fact("aggregator", refused).unwrap();
            let report = || stalled("no-aggregate", "aggregator");
            assert_eq!(judge.fact("server-1", report()).is_ok(), has_fault);

            judge.pass(grace::BLAME);
            judge.fact("server-1", report()).expect_err("the refusal is long past");
        }
    }

    #[test]
    fn a_header_lacks_a_new_server_until_a_later_round_is_live() {
        let go_live = |judge: &mut Judge<Blame>, round| {
            judge.fact("server-1", opened(round, 1)).unwrap();
            let live = Fact::RoundLive { round: Round(round), header: Digest::default(), refused: 0 };
            judge.fact("server-1", live).unwrap();
        };
        let mut judge = judge(Duration::ZERO);
        go_live(&mut judge, 1);
        judge.see("server-3", started()).unwrap();
        go_live(&mut judge, 2);
        judge.pass(grace::BLAME);
        judge.fact("server-1", opened(3, 1)).unwrap();
        judge.fact("client-1", stalled("declines", "server-3")).expect("no client has that header");

        go_live(&mut judge, 4);
        judge.fact("client-1", stalled("declines", "server-3")).expect_err("it should be in the roster");
    }

    #[test]
    fn a_pin_that_is_the_id_of_a_client_may_be_named() {
        let mut judge = judge(Duration::ZERO);
        judge.see("client-1", started()).expect("it starts");
        let pins = &[peer("client-1"), peer("server-2")].into();
        judge.see("client-2", Seen::Setting(Setting::Pins { pins })).expect("a mistake");
        judge.pass(grace::BLAME);
        judge.fact("client-2", stalled("declines", "client-1")).expect("no roster has it");
        judge.fact("client-2", stalled("unsigned", "client-1")).expect_err("a client signs nothing");
        judge.fact("client-3", stalled("declines", "client-1")).expect_err("this one does not pin it");
        judge.fact("client-2", stalled("declines", "server-2")).expect_err("it is well");
    }

    /// Both servers open round 1. Then the first rejects an opening every 3 s, and the second one opens a round or not.
    fn rejects_openings(cause: &'static str, other_accepts: bool) -> Result<(), String> {
        let opened = |round: u8| Fact::RoundOpened {
            log: LogId([1; 32]),
            round: Round(round.into()),
            index: round.into(),
            header: Digest([round; 32]),
            servers: Vec::new(),
            clients: 2,
            min_participants: 2,
            aggregator: peer("aggregator-1"),
        };
        let rejected =
            || Fact::Refused { kind: "open-round".into(), reason: Refused::WrongRound, from: None };
        let mut judge = judge(grace::BLAME);
        judge.fact("server-1", opened(1))?;
        judge.fact("server-2", opened(1))?;
        judge.fact("server-1", stalled(cause, "aggregator-1"))?;
        for round in 2..10 {
            judge.pass(Duration::from_secs(3));
            judge.fact("server-2", if other_accepts { opened(round) } else { rejected() })?;
            judge.fact("server-1", rejected())?;
        }
        Ok(())
    }

    #[test]
    fn a_diverged_server_may_blame_no_other_node() {
        let error = rejects_openings("no-aggregate", true).expect_err("the aggregator is not the cause");
        assert!(error.contains("its own state has diverged"), "{error}");
        rejects_openings("diverged", true).expect("it says so");
        rejects_openings("no-aggregate", false).expect("all servers reject these openings");
    }

    #[test]
    fn a_node_may_be_named_until_it_has_recovered_from_a_fault() {
        for happened in [
            Seen::Killed,
            Seen::Exited { code: 0 },
            Seen::Fault(Fault::DiskLost),
            Seen::Fault(Fault::Changed { over: true }),
        ] {
            let mut judge = judge(grace::BLAME);
            judge.see("server-2", happened).expect("it happens");
            judge.see("server-2", started()).expect("it is back");
            judge.pass(grace::BLAME);
            judge
                .fact("server-1", stalled("missing-partial", "server-2"))
                .expect("it may not be back in rounds");
            judge.pass(grace::INPUT_BACKLOG);
            judge.fact("server-1", opened(1, 1)).expect("a round");
            judge.fact("server-1", record(1, Digest::default()).finalized()).expect("it takes part");
            judge.fact("server-1", stalled("missing-partial", "server-2")).expect_err("it has recovered");
        }
    }
}
