//! Registers and expires clients, and follows the servers' client registry. One signed batch of changes is outstanding
//! at a time, and is resent until the log has it.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Deref as _;

use super::delegating::refuse_bundle;
use super::{Aggregator, BATCH_PATIENCE, Batch, CLIENT_PENALTY};
use crate::checks::Checks;
use crate::machine::retry::Retry;
use crate::machine::{Effect, Handled, Job, Outbox, Report};
use crate::signatures::signed::{Attributed, Signed, Verified, is_majority};
use crate::types::id::{Counter, Epoch, LogId, PeerId, RegistryVersion, Role};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::message::{Bundle, ClientBatch, ClientSet, Message};
use crate::wire::registry::ClientRegistry;

impl<C: Checks> Aggregator<C> {
    /// Validates a client's bundle, and queues it for registration if it is new. The client is shown the live header if
    /// this bundle is registered, or if the fold waits for it: during a key change it still has the key that is listed.
    pub(super) fn client_bundle(&mut self, from: PeerId, bundle: Bundle, out: &mut Outbox) -> Handled {
        // The bundle of an unlisted client is kept, so that a reload can register it at once.
        self.notify_if_unlisted(from, out);
        let refused = |reason| Err(("bundle", reason));
        let registered = self.replicas.newest().and_then(|registry| registry.get(&from));
        let client =
            self.clients.get_mut(&from).expect("a client's bundle is handled, but the client is unknown");
        let (mut known, relay) = (client.bundle.as_deref().map(Verified::deref), client.via());
        let lately = client.shown.is_some_and(|at| self.now < at.after(self.config.resend));
        let is_awaited = self.current.as_ref().is_some_and(|current| current.awaits(&from));
        if known == Some(&bundle) {
            // The bundle may have first arrived before the registry was known.
            require_newest(&bundle, registered, from, relay, out)?;
            // A client resends its bundle until it sees its place in a header.
            if (registered == known || is_awaited) && !lately {
                client.shown = Some(self.now);
                self.show(from, out);
            }
            return Ok(());
        }
        if bundle.peer != from || bundle.role != Role::Client {
            return refused(Refused::WrongRole);
        }
        if bundle.instance != self.config.instance {
            return refused(Refused::WrongInstance);
        }
        if !bundle.round_key.is_contributory() {
            return refused(Refused::WeakKey);
        }
        if known.is_none_or(|known| registered.is_some_and(|registered| registered.epoch > known.epoch)) {
            known = registered;
        }
        require_newest(&bundle, known, from, relay, out)?;
        let verified = bundle.verified(&self.checks).map_err(|reason| ("bundle", reason))?;
        let registered = registered == Some(&bundle);
        client.bundle = Some(Box::new(verified.cloned()));
        if self.later.remove(&(client.not_before, from)) {
            self.queue.push_back(from);
        }
        client.not_before = Time::default();
        if registered || (is_awaited && !lately) {
            client.shown = Some(self.now);
            self.show(from, out);
        }
        if !registered {
            out.report(Report::ClientSeen { client: from });
            self.enqueue(from);
        }
        Ok(())
    }

    /// Queues a client for registration, unless it is already queued or its bundle is registered.
    fn enqueue(&mut self, peer: PeerId) {
        // Nothing empties the queue of a standby. All clients are reviewed when it gets a registry.
        if self.is_standby() {
            return;
        }
        let registered = self.replicas.newest().and_then(|registry| registry.get(&peer));
        let Some(client) = self.clients.get_mut(&peer) else { return };
        let Some(bundle) = &client.bundle else { return };
        if !client.queued && registered.is_none_or(|registered| registered.epoch < bundle.epoch) {
            client.queued = true;
            self.queue.push_back(peer);
        }
    }

    pub(super) fn registry_sent(
        &mut self,
        from: PeerId,
        log: LogId,
        version: RegistryVersion,
        counter: Counter,
        clients: Vec<Bundle>,
    ) -> Handled {
        if version.0 == u64::MAX || counter.0 == u64::MAX {
            return Err(("registry", Refused::Malformed));
        }
        if !self.speaks_of(from, log) {
            return Err(("registry", Refused::WrongLog));
        }
        if self.is_doubted(&from) {
            return Ok(());
        }
        // An older version usually comes from a lagging server. It is accepted only after every server has been asked.
        let asked = self.wanted.map(|wanted| usize::try_from(wanted.attempts).unwrap_or(usize::MAX));
        let wanted = self.registry().is_none_or(|registry| match asked {
            None => registry.version() < version,
            Some(asked) => registry.version() <= version || asked > self.believed_servers().count(),
        });
        if !wanted {
            return Ok(());
        }
        let Ok(registry) = ClientRegistry::from_parts(version, counter, clients) else {
            return Err(("registry", Refused::Malformed));
        };
        self.wanted = None;
        // Stored versions from this one on are false, or predate a server's loss of entries.
        self.replicas.discard_from(version);
        self.take_registry([from].into(), registry);
        self.review_clients();
        Ok(())
    }

    /// Compares the linked clients with the newest registry: queues the unregistered ones, and marks the unlinked ones
    /// absent.
    pub(super) fn review_clients(&mut self) {
        if let Some(registry) = self.replicas.newest() {
            self.absent.retain(|peer| registry.get(peer).is_some());
            for (peer, _) in registry.iter().filter(|(peer, _)| !self.clients.contains_key(*peer)) {
                self.absent.insert(*peer, self.now);
            }
        }
        let linked: Vec<PeerId> = self.clients.keys().copied().collect();
        for peer in linked {
            self.enqueue(peer);
        }
    }

    /// Starts over from the servers' registry if a header contradicts a replica.
    pub(super) fn validate_replicas(&mut self, pinned: ClientSet) {
        if self.replicas.discard_contradicted(pinned) {
            self.end_batch();
            self.wanted = Some(Retry::at(self.now));
            self.review_clients();
        }
    }

    /// Whether to ignore a server's registry messages because it supplied a false version. It is still heard if no
    /// other server is available or helps, since it may only have extended a version that another server forged.
    fn is_doubted(&self, server: &PeerId) -> bool {
        let mut others = self.believed_servers().filter(|(_, known)| known.log == self.log);
        let asked = self.wanted.map_or(0, |wanted| usize::try_from(wanted.attempts).unwrap_or(usize::MAX));
        self.replicas.is_doubted(server)
            && others.any(|(other, _)| !self.replicas.is_doubted(other))
            && asked <= self.believed_servers().count()
    }

    pub(super) fn registry_changed(&mut self, from: PeerId, version: RegistryVersion, batch: &ClientBatch) {
        if !self.speaks_of(from, batch.log) || self.is_doubted(&from) {
            return;
        }
        let Some(registry) = self.registry() else { return };
        if version <= registry.version() {
            return;
        }
        // Only this node's next batch is applied directly. After a gap or another aggregator's batch, fetch the full
        // registry.
        if version != registry.version().next()
            || batch.counter != registry.counter().next()
            || !registry.has_room(batch.register.len())
            || version.0 == u64::MAX
            || batch.counter.0 == u64::MAX
            || batch.verified_by(&self.config.me, &self.checks).is_err()
        {
            self.wanted.get_or_insert(Retry::at(self.now));
            return;
        }
        let mut registry = registry.clone();
        registry.apply(&batch.register, &batch.expire, batch.counter);
        let mut told = self.replicas.sources();
        told.insert(from);
        self.take_registry(told, registry);
        self.batch_len = self.batch_len.saturating_mul(2).min(ClientBatch::LEN_MAX);
        for (peer, _) in &batch.expire {
            self.absent.remove(peer);
            self.enqueue(*peer);
        }
        for bundle in &batch.register {
            if self.clients.contains_key(&bundle.peer) {
                self.enqueue(bundle.peer);
            } else {
                self.absent.insert(bundle.peer, self.now);
            }
        }
    }

    /// Stores a registry version, and ends the outstanding batch if that version includes or supersedes it.
    fn take_registry(&mut self, from: BTreeSet<PeerId>, registry: ClientRegistry) {
        let over = self.batch.as_ref().is_some_and(|batch| batch.counter <= registry.counter());
        self.replicas.push(registry, from, self.now);
        if over {
            for peer in self.end_batch() {
                self.enqueue(peer);
            }
        }
    }

    /// Drops the outstanding batch, and returns the clients that it would have registered, for the caller to requeue.
    pub(super) fn end_batch(&mut self) -> Vec<PeerId> {
        let Some(batch) = self.batch.take() else { return Vec::new() };
        for peer in &batch.register {
            if let Some(client) = self.clients.get_mut(peer) {
                client.queued = false;
            }
        }
        batch.register
    }

    pub(super) fn repeat_wanted(&mut self, out: &mut Outbox) {
        let Some(mut wanted) = self.wanted.filter(|wanted| wanted.due <= self.now) else { return };
        match self.server(wanted.attempts) {
            Some(server) => {
                out.send(server, &Message::RegistryWanted);
                wanted.again(self.now, self.config.resend);
            }
            None => wanted.due = self.now.after(self.config.resend),
        }
        self.wanted = Some(wanted);
    }

    pub(super) fn repeat_batch(&mut self, out: &mut Outbox) {
        let (now, resend) = (self.now, self.config.resend);
        let Some(batch) = self.batch.as_ref() else { return };
        let (Some(message), true) = (batch.message.clone(), batch.retry.due <= now) else { return };
        if batch.retry.attempts >= BATCH_PATIENCE {
            // One invalid entry makes the committee reject the whole batch. Halve the size, and defer a client that
            // fails alone.
            self.batch_len = (self.batch_len.min(batch.register.len().max(batch.expire.len())) / 2).max(1);
            // This node's copy of the registry may also be wrong.
            self.wanted.get_or_insert(Retry::at(now));
            let peers = self.end_batch();
            if let [peer] = peers.as_slice()
                && let Some(client) = self.clients.get_mut(peer)
            {
                client.not_before = now.after(resend.saturating_mul(CLIENT_PENALTY));
            }
            for peer in peers {
                self.enqueue(peer);
            }
            return;
        }
        let server = self.server(batch.retry.attempts);
        let Some(batch) = &mut self.batch else { return };
        match server {
            Some(to) => {
                batch.retry.again(now, resend);
                out.push(Effect::Send { to, bytes: message });
            }
            None => batch.retry.due = now.after(resend),
        }
    }

    /// Handles a server's report that a client of the outstanding batch is barred. The client is deferred and notified
    /// only once a majority agrees, so that a single server cannot exclude it.
    pub(super) fn client_barred(&mut self, server: PeerId, client: &PeerId, out: &mut Outbox) {
        let servers = self.servers.values().filter(|server| server.log == self.log).count();
        let Some(batch) = &mut self.batch else { return };
        if !batch.register.contains(client) {
            return;
        }
        let says = batch.barred.entry(*client).or_default();
        let fresh = says.insert(server);
        if !is_majority(says.len(), servers) {
            // Try the next server, which may accept the batch.
            if fresh {
                batch.retry.due = self.now;
            }
            return;
        }
        let not_before = self.now.after(self.config.resend.saturating_mul(CLIENT_PENALTY));
        if let Some(client) = self.clients.get_mut(client) {
            client.not_before = not_before;
        }
        // It may have registered while its bar was waived. Its old key could then keep rounds from opening, and only
        // rounds end the bar.
        self.barred.insert(*client);
        // The rest of the batch goes next, and alone. Barred clients that return could otherwise spoil every batch.
        let waiting = self.queue.len();
        for peer in self.end_batch().iter().filter(|peer| *peer != client) {
            self.enqueue(*peer);
        }
        self.resubmitted = self.queue.len().saturating_sub(waiting);
        self.queue.rotate_right(self.resubmitted);
        self.enqueue(*client);
        refuse_bundle(*client, self.relay_of(client), Refused::Barred, None, out);
    }

    /// When the next batch may be made, unless that is now.
    pub(super) fn pause_ends(&self) -> Option<Time> {
        let is_full = self.queue.len() >= ClientBatch::LEN_MAX;
        self.replicas.pause_ends(self.config.resend, is_full).filter(|end| *end > self.now)
    }

    /// Assembles the next batch and requests its signature, if there is anything to change.
    pub(super) fn plan_batch(&mut self, out: &mut Outbox) {
        let (None, Some(log), Some(registry)) = (&self.batch, self.log, self.replicas.newest()) else {
            return;
        };
        if self.pause_ends().is_some() {
            return;
        }
        while let Some((at, peer)) = self.later.first().copied().filter(|(at, _)| *at <= self.now) {
            self.later.remove(&(at, peer));
            self.queue.push_back(peer);
        }
        let mut register = Vec::new();
        // A client that has reconnected may be in the queue twice.
        let mut taken = BTreeSet::new();
        let room = match core::mem::take(&mut self.resubmitted) {
            0 => self.batch_len,
            resubmitted => resubmitted,
        };
        while register.len() < room
            && let Some(peer) = self.queue.pop_front()
        {
            let Some(client) = self.clients.get_mut(&peer).filter(|_| taken.insert(peer)) else { continue };
            let entry = registry.get(&peer);
            match client.bundle.as_ref().filter(|_| self.allow_list.allows(&peer)) {
                Some(bundle) if entry.is_none_or(|entry| entry.epoch < bundle.epoch) => {
                    if client.not_before > self.now {
                        self.later.insert((client.not_before, peer));
                    } else {
                        register.push(Bundle::clone(bundle));
                    }
                }
                Some(_) | None => client.queued = false,
            }
        }
        let due = |since: &Time| since.after(self.config.expire_after) <= self.now;
        let unlisted = self.allow_list.unlisted(registry, self.batch_len);
        let absent = self
            .absent
            .oldest_first()
            .take_while(|(since, _)| due(since))
            .filter(|(_, peer)| self.allow_list.allows(peer))
            .filter_map(|(_, peer)| Some((*peer, registry.get(peer)?.epoch)));
        let barred = core::mem::take(&mut self.barred)
            .into_iter()
            .filter(|peer| self.clients.contains_key(peer) && self.allow_list.allows(peer))
            .filter_map(|peer| Some((peer, registry.get(&peer)?.epoch)));
        let expire: Vec<(PeerId, Epoch)> =
            unlisted.into_iter().chain(barred).chain(absent).take(self.batch_len).collect();
        expire.iter().for_each(|(peer, _)| self.notify_if_unlisted(*peer, out));
        if register.is_empty() && expire.is_empty() {
            return;
        }
        let counter = registry.counter().next();
        self.batch = Some(Batch {
            counter,
            register: register.iter().map(|bundle| bundle.peer).collect(),
            expire: expire.iter().map(|(peer, _)| *peer).collect(),
            barred: BTreeMap::new(),
            message: None,
            retry: Retry::at(Time::NEVER),
        });
        out.push(Effect::Work(Job::SignBatch { log, counter, register, expire }));
    }
}

/// Refuses a bundle that does not supersede the `known` one, and sends that to the client.
fn require_newest(
    bundle: &Bundle,
    known: Option<&Bundle>,
    client: PeerId,
    relay: Option<PeerId>,
    out: &mut Outbox,
) -> Handled {
    let Some(last) = known.filter(|last| bundle.epoch <= last.epoch && *last != bundle) else {
        return Ok(());
    };
    refuse_bundle(client, relay, Refused::StaleEpoch, Some(last.clone()), out);
    Err(("bundle", Refused::StaleEpoch))
}
