//! The invariants of an aggregator that only the simulator checks, because they visit the whole state.

use alloc::collections::{BTreeMap, BTreeSet};

use super::{Aggregator, BATCH_PATIENCE};
use crate::checks::Checks;
use crate::types::id::{PeerId, Role};
use crate::wire::message::AnnouncedState;

impl<C: Checks> Aggregator<C> {
    /// Asserts that the state is consistent in itself and with the driver's links. No effect may be pending.
    ///
    /// # Panics
    /// If an invariant is broken.
    pub fn check_state(&self, linked: &BTreeMap<PeerId, Role>) {
        if self.stopped {
            return;
        }
        let with = |role: Role| linked.iter().filter(move |(_, it)| **it == role).map(|(peer, _)| peer);
        let direct = self.clients.iter().filter(|(_, client)| !client.is_relayed).map(|(peer, _)| peer);
        assert!(direct.eq(with(Role::Client)), "the direct clients differ from the linked clients");
        assert!(
            self.servers.keys().eq(with(Role::Server)),
            "the tracked servers differ from the linked servers"
        );
        let are_linked = self.standby.servers.iter().all(|server| self.servers.contains_key(server));
        assert!(are_linked, "an unlinked server's instruction to stand by is kept");
        self.check_state_of_clients();
        self.check_state_of_registration();
        self.check_state_of_log();
        self.check_state_of_relays(linked);
        self.allow_list.check_state();
        self.records.check_state(self.log, self.now, self.config.resend);
        self.countersignatures.iter().for_each(|forwarder| forwarder.check_state(linked));
    }

    fn check_state_of_clients(&self) {
        let in_batch = self.batch.iter().flat_map(|batch| &batch.register);
        let deferred = self.later.iter().map(|(_, peer)| peer);
        let waiting: BTreeSet<&PeerId> = self.queue.iter().chain(in_batch).chain(deferred).collect();
        for (peer, client) in &self.clients {
            let has_path = client.relay.map_or(!client.is_relayed, |relay| self.is_relay(&relay));
            assert!(has_path, "client {peer} is kept although its relay has dropped it or is gone");
            assert!(
                !client.queued || waiting.contains(peer),
                "client {peer} is marked as queued, but is in no queue or batch"
            );
            let Some(bundle) = &client.bundle else { continue };
            let is_its_own =
                (bundle.peer, bundle.role, bundle.instance) == (*peer, Role::Client, self.config.instance);
            assert!(is_its_own, "the bundle of client {peer} is for another peer, role or instance");
            let is_new =
                self.registry().is_some_and(|it| it.get(peer).is_none_or(|old| old.epoch < bundle.epoch));
            assert!(
                client.queued || !is_new || !self.allow_list.allows(peer),
                "the new bundle of client {peer} is not queued"
            );
        }
        for (at, peer) in &self.later {
            let until = self.clients.get(peer).map(|client| client.not_before);
            assert_eq!(
                until,
                Some(*at),
                "client {peer} is deferred although it has left or has a new bundle"
            );
        }
        self.absent.check_state();
        for (_, peer) in self.absent.oldest_first() {
            assert!(!self.clients.contains_key(peer), "linked client {peer} counts as absent");
            let is_registered = self.registry().map_or(self.log.is_some(), |it| it.get(peer).is_some());
            assert!(is_registered, "unregistered client {peer} counts as absent");
        }
    }

    fn check_state_of_registration(&self) {
        let next = self.now.after(self.config.resend);
        if let Some(wanted) = self.wanted {
            assert!(
                self.log.is_some() && !self.is_standby(),
                "the registry is requested on standby or without a log"
            );
            assert!(
                wanted.due <= next,
                "the registry request is retried too late: at {:?}, after {next:?}",
                wanted.due
            );
        }
        if let Some(batch) = &self.batch {
            assert!(
                self.registry().is_some() || self.current.is_some(),
                "a client batch is outstanding without a registry or a live round"
            );
            assert!(
                batch.message.is_none() || batch.retry.due <= next,
                "the client batch is retried too late: at {:?}, after {next:?}",
                batch.retry.due
            );
            assert!(
                batch.retry.attempts <= BATCH_PATIENCE,
                "a client batch was sent {} times, above the limit of {BATCH_PATIENCE}",
                batch.retry.attempts
            );
            let register: BTreeSet<&PeerId> = batch.register.iter().collect();
            assert_eq!(register.len(), batch.register.len(), "a client batch lists a client twice");
            assert!(
                batch.barred.keys().all(|it| register.contains(it)),
                "a barred client is not in the batch"
            );
        } else if self.registry().is_some() {
            let is_paused = self.pause_ends().is_some();
            assert!(
                is_paused || self.queue.is_empty(),
                "{} clients are queued for registration, but there is no batch",
                self.queue.len()
            );
        }
    }

    fn check_state_of_log(&self) {
        let (oldest, newest) = (self.headers.front(), self.headers.back());
        assert!(
            self.log.is_some() || newest.is_none(),
            "{} headers are kept without a log",
            self.headers.len()
        );
        assert!(
            self.headers.iter().is_sorted_by(|one, next| one.round < next.round),
            "the stored headers are not in increasing round order"
        );
        self.belief.check_state(self.servers.keys(), newest.map(|known| (known.round, &known.roster[..])));
        for known in &self.headers {
            for (server, it) in &known.disclaimers {
                let fits = (Some(it.log), it.round, it.header) == (self.log, known.round, known.digest);
                assert!(
                    fits && it.server == *server && known.roster.contains(server),
                    "the signed abort of {server} is stored under the wrong server or header in round {}",
                    known.round
                );
            }
        }
        let mut logs = BTreeSet::new();
        for (log, round) in &self.rounds {
            assert!(logs.insert(log), "earlier log {log} is remembered twice");
            assert!(
                Some(*log) != self.log || oldest.is_none_or(|it| it.round > *round),
                "a header of log {log} was accepted again, at or before round {round}"
            );
        }
        for (server, it) in &self.farewells {
            let is_farewell =
                (Some(it.log), it.server, it.standing) == (self.log, *server, AnnouncedState::Leaving);
            assert!(
                is_farewell,
                "the stored announcement of {server} is not its retirement notice for this log"
            );
        }
        let Some(current) = &self.current else { return };
        let header = current.header();
        assert_eq!(
            header.aggregator, self.config.me,
            "round {} is folded although its header names another aggregator",
            header.round
        );
        let is_known = self.replicas.pinned(header.clients).is_some();
        assert!(
            current.is_pinned() || !is_known,
            "round {} waits for a registry that is already known",
            header.round
        );
        current.check_state(self.config.params);
        if let Some(waiting) = current.waiting().filter(|it| it.missing.is_none() && header.repeat.is_none())
        {
            self.replicas.check_state(header.clients, waiting.since);
        }
    }
}
