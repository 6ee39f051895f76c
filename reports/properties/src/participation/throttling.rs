//! A client whose only fault is a throttle on one route is in one of ten rounds, because the other works.
//!
//! This holds while all nodes are honest and use TCP, and no fault affects a server or an aggregator. Rounds that are
//! abandoned count too, unless another client may be the cause. A client learns of its rounds through the throttle, so
//! the count begins later if records are not compact.

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::server;
use zipnet_core::step::{Input, Step};
use zipnet_core::types::id::{LogId, PeerId, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::{Cluster, grace};
use crate::observation::{Fault, Internal, Seen, Setting, Subject};

#[derive(Debug, Default)]
pub(super) struct Throttling {
    clients: LiteMap<PeerId, Client>,
    /// Whether any node has run without TCP.
    lacks_tcp: bool,
    /// When the last fault or change at a server or an aggregator has settled.
    calm_from: Time,
    /// The newest round that was opened.
    open: Option<OpenRound>,
    /// The last round that a server has reported as a repeat, which takes no new client.
    repeat: Option<Round>,
    /// The size of the last broadcast.
    record_bytes: u64,
    pub(super) cases: u64,
}

#[derive(Debug)]
struct OpenRound {
    id: (LogId, Round),
    is_repeat: bool,
    /// The clients in its partials.
    participants: BTreeSet<PeerId>,
    is_finalized: bool,
}

#[derive(Debug, Default)]
struct Client {
    name: String,
    throttle: Throttle,
    is_stopped: bool,
    /// When the records that show its absence can have passed the throttle, and an earlier back-off has ended.
    may_wait_until: Time,
    /// How many rounds it has missed since it was in one. `None` if it may have another reason to miss them.
    missed: Option<u64>,
    /// Whether another client has had trouble since then, which can stall rounds.
    shares_blame: bool,
    /// How long it may keep its route after the last link that it has lost, and until when that is.
    backoff: Option<(Duration, Time)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Throttle {
    #[default]
    None,
    /// The next change of its faults is the start of a throttle.
    Announced,
    /// A throttle is its only fault.
    Active,
}

impl Throttling {
    pub(super) fn see(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        cluster: &Cluster,
    ) -> Result<(), String> {
        match seen {
            Seen::Setting(Setting::Config(config)) => self.lacks_tcp |= !config.uses_tcp,
            Seen::Started(start) if start.is_opaque => self.lacks_tcp = true,
            Seen::Internal(Internal::Record(record)) => self.record_bytes = record.broadcast.len() as u64,
            Seen::Internal(Internal::OpensRepeat(round)) => self.repeat = Some(round),
            Seen::Fact(Fact::RoundOpened { log, round, .. }) => {
                return self.opened(now, (*log, *round), cluster);
            }
            Seen::Internal(Internal::Mixed(Mixed {
                what: Mixture::Partial { .. }, header, pads, ..
            })) => {
                if let Some(open) = self.open.as_mut().filter(|open| open.id == (header.log, header.round)) {
                    open.participants = pads.iter().map(|(client, _)| *client).collect();
                }
            }
            Seen::Fact(Fact::RoundFinalized { end }) => self.finalized((end.log, end.round)),
            _ if subject.role == Role::Client => self.follow(now, subject, seen, cluster),
            _ if self.open.is_some() && is_disturbance(seen) => {
                self.calm_from = now.after(grace::ROUNDS_SETTLE);
                self.clients.iter_mut().for_each(|(_, client)| client.missed = None);
            }
            _ => {}
        }
        Ok(())
    }

    /// Takes an observation of a client.
    fn follow(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) {
        let client = self.clients.entry(subject.peer).or_default();
        match seen {
            Seen::Fault(Fault::RouteThrottled { bandwidth, has_full_records })
                if !cluster.is_faulty(subject.node) =>
            {
                let bytes = if has_full_records { self.record_bytes * grace::THROTTLED_RECORDS } else { 0 };
                let informed_at = now.after(Duration::from_millis(bytes * 1_000 / bandwidth));
                client.may_wait_until =
                    client.backoff.map_or(informed_at, |(_, until)| until.max(informed_at));
                client.throttle = Throttle::Announced;
                client.name.clone_from(&subject.name);
                return;
            }
            // Only an earlier change of route can delay the next one, and each ends a link.
            Seen::Fact(Fact::Unlinked { role: Role::Aggregator, reason: None, .. }) => {
                let [first, longest] = grace::ROUTE_BACKOFF;
                let wait = client.backoff.map_or(first, |(last, _)| (last * 2).min(longest));
                client.backoff = Some((wait, now.after(wait)));
                return;
            }
            _ if seen.is_fault_change() && client.throttle == Throttle::Announced => {
                client.throttle = Throttle::Active
            }
            _ if seen.is_fault_change() => {
                client.throttle = Throttle::None;
                client.missed = None;
            }
            Seen::Started(_) | Seen::Killed | Seen::Exited { .. } | Seen::Fact(Fact::Departing) => {
                client.is_stopped = !matches!(seen, Seen::Started(_));
                client.missed = None;
                client.backoff = None;
            }
            // A throttle can delay a header, and the bundle of the next key.
            Seen::Fact(Fact::HeaderUntrusted {
                reason: Refused::WrongTime | Refused::NotInRegistry, ..
            }) => {}
            Seen::Fact(
                Fact::HeaderUntrusted { .. } | Fact::ClientBarred { .. } | Fact::EvidenceRejected { .. },
            ) => {
                client.missed = None;
            }
            _ => return,
        }

        for (_, other) in self.clients.iter_mut().filter(|(peer, _)| **peer != subject.peer) {
            other.shares_blame = true;
        }
    }

    fn finalized(&mut self, id: (LogId, Round)) {
        let Some(open) = self.open.as_mut().filter(|open| open.id == id) else { return };
        open.is_finalized = true;
        for (_, client) in self.clients.iter_mut().filter(|(peer, _)| open.participants.contains(peer)) {
            // An envelope can outlast its process.
            client.missed = (!client.is_stopped).then_some(0);
            client.shares_blame = false;
        }
    }

    /// Ends the round before this one.
    fn opened(&mut self, now: Time, id: (LogId, Round), cluster: &Cluster) -> Result<(), String> {
        if self.open.as_ref().is_some_and(|open| open.id.0 == id.0 && open.id.1 >= id.1) {
            return Ok(());
        }
        let is_repeat = self.repeat == Some(id.1);
        let next = OpenRound { id, is_repeat, participants: BTreeSet::new(), is_finalized: false };
        let Some(ended) = self.open.replace(next) else { return Ok(()) };

        let is_calm = now >= self.calm_from && !cluster.has_faulty_server_or_aggregator();
        if ended.is_repeat || self.lacks_tcp || !is_calm || !cluster.is_benign() {
            return Ok(());
        }
        for (peer, client) in
            self.clients.iter_mut().filter(|(_, client)| client.throttle == Throttle::Active)
        {
            let Some(missed) = &mut client.missed else { continue };
            self.cases += 1;

            let is_included = ended.is_finalized && ended.participants.contains(peer);
            let may_wait = now < client.may_wait_until;
            let is_general_stall = !ended.is_finalized && client.shares_blame;
            if is_included || may_wait || is_general_stall {
                continue;
            }
            *missed += 1;
            if *missed >= grace::THROTTLED_ROUNDS_MAX {
                return Err(format!(
                    "only one route is throttled at {}, but it was in none of the {missed} rounds up to {}",
                    client.name, ended.id.1
                ));
            }
        }
        Ok(())
    }
}

/// Whether this is a fault or an operator's action at a server or an aggregator. A stall is not, because the client's
/// absence can cause it.
const fn is_disturbance(seen: Seen<'_>) -> bool {
    seen.is_fault_change()
        || matches!(
            seen,
            Seen::Started(_)
                | Seen::Killed
                | Seen::Exited { .. }
                | Seen::Setting(Setting::AllowedClients(_) | Setting::MaxAbsent(_))
                | Seen::Setting(Setting::Manifest { .. })
                | Seen::Step(Step::Took { input: Input::Server(server::Input::Refuse { .. }), .. })
                | Seen::Fact(Fact::Departing | Fact::EvidenceRejected { .. })
        )
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::PublicKey;
    use zipnet_core::types::id::Digest;

    use super::super::Participation;
    use super::*;
    use crate::sample::{Judge, opened, peer, record, started};

    const THROTTLE: [Seen<'_>; 2] = [
        Seen::Fault(Fault::RouteThrottled { bandwidth: 1_024, has_full_records: false }),
        Seen::Fault(Fault::Changed { over: false }),
    ];

    /// The first round, of 3 s each, whose opening shows a violation. client-1 was in round 1, and then gets a throttle
    /// between the observations `before` and `after`.
    fn noticed(before: &[Seen<'_>], after: &[(&str, Seen<'_>)], do_rounds_finish: bool) -> Option<u64> {
        let mut judge = Judge::new(Participation::default());
        judge.see("server-1", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).unwrap();
        for seen in before.iter().chain(&THROTTLE) {
            judge.see("client-1", *seen).unwrap();
        }
        first_violation(judge, after, do_rounds_finish)
    }

    fn first_violation(
        mut judge: Judge<Participation>,
        after: &[(&str, Seen<'_>)],
        do_rounds_finish: bool,
    ) -> Option<u64> {
        judge.fact("server-1", opened(1, 1)).unwrap();
        finish(&mut judge, 1, "client-1");
        for (node, seen) in after {
            judge.see(node, *seen).unwrap();
        }

        for round in 2..40 {
            judge.pass(Duration::from_secs(3));
            if judge.fact("server-1", opened(round, 1)).is_err() {
                return Some(round);
            }
            if do_rounds_finish {
                finish(&mut judge, round, "client-3");
            }
        }
        None
    }

    fn finish(judge: &mut Judge<Participation>, round: u64, client: &str) {
        judge.partial("server-1", round, &[client]).unwrap();
        judge.fact("server-1", record(round, Digest::default()).finalized()).unwrap();
    }

    #[test]
    fn ten_missed_rounds_are_noticed_even_if_none_finishes() {
        assert_eq!(noticed(&[], &[], true), Some(12));
        assert_eq!(noticed(&[], &[], false), Some(12));
    }

    #[test]
    fn another_client_excuses_only_a_stall() {
        assert_eq!(noticed(&[], &[("client-2", Seen::Killed)], true), Some(12));
        assert_eq!(noticed(&[], &[("client-2", Seen::Killed)], false), None);
    }

    #[test]
    fn a_restart_does_not_end_the_count() {
        assert_eq!(noticed(&[], &[("client-1", Seen::Killed)], true), None);
        let mut judge = Judge::new(Participation::default());
        judge.see("server-1", Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).unwrap();
        for seen in THROTTLE.into_iter().chain([Seen::Killed, started()]) {
            judge.see("client-1", seen).unwrap();
        }
        assert_eq!(first_violation(judge, &[], true), Some(12));
    }

    #[test]
    fn a_second_fault_on_its_path_excuses_a_client() {
        for node in ["client-1", "aggregator-1"] {
            assert_eq!(noticed(&[], &[(node, Seen::Fault(Fault::Changed { over: false }))], true), None);
        }
    }

    #[test]
    fn only_a_link_that_was_lost_earlier_allows_for_the_backoff() {
        let lost = Fact::Unlinked { peer: peer("aggregator-1"), role: Role::Aggregator, reason: None };
        assert_eq!(noticed(&[Seen::Fact(&lost)], &[], true), Some(20));
        assert_eq!(noticed(&[], &[("client-1", Seen::Fact(&lost))], true), Some(12));
    }
}
