//! A connected client misses no round, from the first header that lists it.
//!
//! This holds while all nodes are honest, and no fault affects the client, a server or an aggregator. A fault at another
//! client excuses nothing, and neither does a key change. Loss and limited bandwidth excuse a client only if they have
//! delayed messages enough for its envelope to be late.

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::crypto::key::PublicKey;
use zipnet_core::server;
use zipnet_core::step::{Input, Step};
use zipnet_core::types::id::{LogId, PeerId, RegistryVersion, Role, Round};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_link::config::Part;

use super::delays::{Delays, HOPS};
use crate::cluster::{Cluster, grace};
use crate::observation::{Internal, Request, Seen, Setting, Subject};

/// Compares the participants of each first round with the clients that must be in it.
#[derive(Debug, Default)]
pub(super) struct Attendance {
    clients: LiteMap<PeerId, Client>,
    /// When the last fault or change at a server or an aggregator has settled.
    calm_from: Time,
    /// Whether a round was opened. Before that, nodes that start disturb nothing.
    has_rounds: bool,
    /// The longest that a header and its envelope take over a relay without delays, with one more hop as a margin.
    round_trip_max: Duration,
    /// The delays at aggregators, which concern every client.
    delays: Delays,
    /// The shortest fold deadline of any aggregator. On a slower network, any envelope can be late.
    fold_deadline: Option<Duration>,
    /// The round that was checked last.
    judged: Option<(LogId, Round)>,
    pub(super) cases: u64,
}

#[derive(Debug, Default)]
struct Client {
    name: String,
    stage: Stage,
    /// When its own last fault has settled.
    calm_from: Time,
    /// It must be in the rounds of this log, from this version of the registry and this round on.
    due: Option<(LogId, RegistryVersion, Round)>,
    /// The first round that it has missed, and when. A reason to decline that round may still be on its way.
    missed: Option<(Round, Time)>,
    delays: Delays,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Down,
    Started,
    /// It has drawn its first round key.
    Joining(PublicKey),
    /// It has sealed an envelope, or has had a reason to stay out.
    Joined,
}

impl Client {
    /// Expects nothing of it until it seals again.
    fn excuse(&mut self) {
        (self.due, self.missed) = (None, None);
        if matches!(self.stage, Stage::Joining(_)) {
            self.stage = Stage::Joined;
        }
    }
}

impl Attendance {
    pub(super) fn see(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        cluster: &Cluster,
    ) -> Result<(), String> {
        let is_calm = now >= self.calm_from && !cluster.has_faulty_server_or_aggregator();
        match seen {
            Seen::Setting(Setting::Network { latency, .. }) => {
                self.round_trip_max = latency * (u32::from(HOPS) + 1)
            }
            Seen::Internal(Internal::Delayed(delay)) => self.delayed(now, subject, delay),
            Seen::Setting(Setting::Config(config)) => {
                if let Part::Aggregator(part) = &config.part {
                    let deadline = part.fold_deadline.unwrap_or(zipnet_core::aggregator::FOLD_DEADLINE_MIN);
                    self.fold_deadline = self.fold_deadline.into_iter().chain([deadline]).min();
                }
            }
            Seen::Fact(Fact::RoundOpened { .. }) => self.has_rounds = true,
            Seen::Fact(Fact::EvidenceRejected { peer, .. }) if subject.role != Role::Client => {
                self.clients.get_mut(peer).into_iter().for_each(Client::excuse);
            }
            Seen::Step(Step::Serves(Some(log), Some(registry))) if is_calm => {
                for (peer, client) in &mut self.clients {
                    if let (Stage::Joining(key), None) = (client.stage, client.due)
                        && registry.get(peer).is_some_and(|bundle| bundle.round_key == key)
                        && now >= client.calm_from
                        && !cluster.is_peer_faulty(peer)
                    {
                        client.due = Some((log, registry.version(), Round::default()));
                    }
                }
            }
            Seen::Internal(Internal::Mixed(mixed @ Mixed { what: Mixture::Partial { .. }, .. }))
                if cluster.is_benign() =>
            {
                return self.unmasked(now, mixed);
            }
            _ if subject.role == Role::Client => {
                self.follow(now, subject, seen, is_calm && !cluster.is_peer_faulty(&subject.peer));
            }
            _ if self.is_disturbance(seen) => {
                self.calm_from = now.after(grace::ROUNDS_SETTLE);
                self.clients.iter_mut().for_each(|(_, client)| client.excuse());
            }
            _ => {}
        }
        Ok(())
    }

    /// Excuses the clients whose envelopes this delay can make late.
    fn delayed(&mut self, now: Time, subject: &Subject, delay: Duration) {
        let Some(deadline) = self.fold_deadline else { return };
        let is_shared = subject.role != Role::Client;
        if is_shared {
            self.delays.add(now, delay, deadline);
        } else {
            self.clients.entry(subject.peer).or_default().delays.add(now, delay, deadline);
        }
        for (_, client) in self.clients.iter_mut().filter(|(peer, _)| is_shared || **peer == subject.peer) {
            if self.round_trip_max + client.delays.worst_with(&self.delays, now) > deadline {
                client.excuse();
                client.calm_from = client.calm_from.max(now.after(delay + grace::ROUNDS_SETTLE));
            }
        }
    }

    /// Whether this is a fault or an operator's action at a server or an aggregator, which may affect any client.
    const fn is_disturbance(&self, seen: Seen<'_>) -> bool {
        match seen {
            _ if seen.is_fault_change() => true,
            Seen::Killed
            | Seen::Exited { .. }
            | Seen::Setting(Setting::AllowedClients(_) | Setting::MaxAbsent(_))
            | Seen::Request(Request::Refuse)
            | Seen::Step(Step::Took { input: Input::Server(server::Input::Refuse { .. }), .. })
            | Seen::Fact(Fact::Departing | Fact::Challenged { .. }) => true,
            // A long stall can bring a key to its maximum age.
            Seen::Started(_)
            | Seen::Setting(Setting::Manifest { .. })
            | Seen::Fact(Fact::AggregatorRegistered { .. } | Fact::Stalled { .. } | Fact::GoesOn) => {
                self.has_rounds
            }
            _ => false,
        }
    }

    /// Takes an observation of a client.
    fn follow(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, is_calm: bool) {
        let client = self.clients.entry(subject.peer).or_default();
        match seen {
            Seen::Started(_) => {
                client.excuse();
                (client.stage, client.name) = (Stage::Started, subject.name.clone());
            }
            Seen::Internal(Internal::Drawn(key)) if client.stage == Stage::Started => {
                client.stage = Stage::Joining(*key)
            }
            Seen::Internal(Internal::Mixed(Mixed { header, .. })) if client.stage != Stage::Down => {
                client.stage = Stage::Joined;
                if is_calm && now >= client.calm_from && header.repeat.is_none() {
                    client.due = Some((header.log, header.clients.version, header.round));
                }
            }
            Seen::Killed | Seen::Exited { .. } | Seen::Fact(Fact::Departing) => {
                client.excuse();
                client.stage = Stage::Down;
            }
            _ if seen.is_fault_change() => {
                client.excuse();
                client.calm_from = client.calm_from.max(now.after(grace::ROUNDS_SETTLE));
            }
            // A key change can cause these. They count at once, because a round that many clients miss is never unmasked.
            Seen::Fact(Fact::HeaderUntrusted {
                round,
                reason: Refused::NotInRegistry | Refused::RefusedClient | Refused::WrongTime,
            }) if client.stage == Stage::Joined => {
                let is_due = client.due.is_some_and(|(_, _, sealed)| sealed < *round);
                client.missed = client.missed.or(is_due.then_some((*round, now)));
            }
            Seen::Fact(Fact::HeaderUntrusted { reason: Refused::NotInRegistry, .. }) => {}
            Seen::Fact(
                Fact::HeaderUntrusted { .. }
                | Fact::ClientBarred { .. }
                | Fact::EvidenceRejected { .. }
                | Fact::Unlinked { role: Role::Aggregator, .. },
            ) => client.excuse(),
            _ => {}
        }
    }

    /// Checks the clients in a partial.
    fn unmasked(&mut self, now: Time, mixed: &Mixed<'_>) -> Result<(), String> {
        let (header, round) = (mixed.header, Some((mixed.header.log, mixed.header.round)));
        let Some(patience) = self.fold_deadline.filter(|fold| self.round_trip_max <= *fold) else {
            return Ok(());
        };
        if header.repeat.is_some() || core::mem::replace(&mut self.judged, round) == round {
            return Ok(());
        }
        let participants = BTreeSet::from_iter(mixed.pads.iter().map(|(client, _)| client));
        for (peer, client) in &mut self.clients {
            if let Some((round, _)) = client.missed.filter(|(_, at)| now >= at.after(patience)) {
                return Err(format!("{} is connected and has no fault, but has missed {round}", client.name));
            }
            let is_due = client.due.is_some_and(|(log, version, round)| {
                log == header.log && version <= header.clients.version && round <= header.round
            });
            if is_due {
                self.cases += 1;
                client.missed =
                    client.missed.or((!participants.contains(peer)).then_some((header.round, now)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Counter;
    use zipnet_core::wire::registry::ClientRegistry;

    use super::super::Participation;
    use super::*;
    use crate::observation::Fault;
    use crate::sample::{Judge, bundle, configured, header, peer, started};

    /// The property after two clients have taken part in round 1.
    fn judge() -> Judge<Participation> {
        let mut judge = Judge::new(Participation::default());
        judge.see("aggregator-1", Seen::Setting(Setting::Config(&configured(Role::Aggregator)))).unwrap();
        for client in ["client-1", "client-2"] {
            judge.see(client, started()).unwrap();
            judge.see(client, Seen::Internal(Internal::Drawn(&PublicKey([1; 32])))).unwrap();
            judge.envelope(client, 1, None).unwrap();
        }
        judge.partial("server-1", 1, &["client-1", "client-2"]).unwrap();
        judge
    }

    /// Whether it is noticed that client-1 misses a single round after this event.
    fn is_noticed(node: &str, seen: Seen<'_>) -> bool {
        let mut judge = judge();
        judge.see(node, seen).unwrap();
        judge.partial("server-1", 2, &["client-2"]).expect("the client may yet give a reason");
        judge.pass(Duration::from_secs(3));
        judge.partial("server-1", 3, &["client-1", "client-2"]).is_err()
    }

    #[test]
    fn a_round_is_missed_even_if_it_is_never_unmasked() {
        let mut judge = judge();
        judge
            .fact("client-1", Fact::HeaderUntrusted { round: Round(2), reason: Refused::NotInRegistry })
            .unwrap();
        judge.pass(Duration::from_secs(3));
        judge.partial("server-1", 3, &["client-1", "client-2"]).expect_err("its key change has cost round 2");
    }

    #[test]
    fn only_what_affects_a_client_excuses_a_missed_round() {
        let declines = |reason| Fact::HeaderUntrusted { round: Round(2), reason };
        assert!(is_noticed("client-1", Seen::Internal(Internal::Drawn(&PublicKey([2; 32])))));
        assert!(is_noticed("client-1", Seen::Fact(&declines(Refused::NotInRegistry))));
        assert!(is_noticed("client-1", Seen::Fact(&declines(Refused::RefusedClient))));
        assert!(!is_noticed("client-1", Seen::Fact(&declines(Refused::PinMissing))));
        for fault in [Seen::Killed, Seen::Fault(Fault::Changed { over: false })] {
            assert!(is_noticed("client-2", fault));
            assert!(!is_noticed("client-1", fault) && !is_noticed("aggregator-1", fault));
        }
        let second = Duration::from_secs(1);
        assert!(!is_noticed(
            "server-1",
            Seen::Setting(Setting::Network { latency: second, delay_max: second })
        ));
    }

    #[test]
    fn only_a_long_delay_on_its_path_excuses_a_client() {
        let (short, long) = (Duration::from_millis(100), Duration::from_secs(9));
        assert!(is_noticed("server-1", Seen::Setting(Setting::Network { latency: short, delay_max: long })));
        assert!(is_noticed("client-2", Seen::Internal(Internal::Delayed(long))));
        for node in ["client-1", "aggregator-1"] {
            assert!(
                is_noticed(node, Seen::Internal(Internal::Delayed(short)))
                    && !is_noticed(node, Seen::Internal(Internal::Delayed(long)))
            );
        }
    }

    #[test]
    fn a_restarted_client_is_due_once_it_is_registered_although_it_has_missed_a_repeat() {
        let (mut judge, bundle, mut registry) = (judge(), bundle("client-1"), ClientRegistry::new());
        judge.see("client-1", started()).unwrap();
        judge.see("client-1", Seen::Internal(Internal::Drawn(&bundle.round_key))).unwrap();
        registry.apply(&[bundle], &[], Counter(1));
        judge.see("aggregator-1", Seen::Step(Step::Serves(Some(header(1, 1).log), Some(&registry)))).unwrap();
        judge.fact("aggregator-1", Fact::RepeatMissed { client: peer("client-1"), round: Round(1) }).unwrap();

        judge.partial("server-1", 2, &["client-2"]).unwrap();
        judge.pass(Duration::from_secs(3));
        judge.partial("server-1", 3, &["client-2"]).unwrap_err();
    }
}
