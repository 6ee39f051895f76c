//! Changes to the client registry: the aggregator's batches, and servers' refusals of single clients.
//!
//! A refusal removes a client from the registry and bars it for [`BARRED_ROUNDS`] rounds, even if it is withdrawn
//! sooner. Each server may exclude at most [`refused_max`] clients, so that a Byzantine server cannot shrink the
//! anonymity set at will.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::{Committee, Transition, refused_max};
use crate::checks::{Check, Checks};
use crate::signatures::signed::{Attributed, Signed};
use crate::types::id::{PeerId, Role, Round};
use crate::types::refused::Refused;
use crate::wire::message::{ClientBatch, ClientRefusal};
use crate::wire::registry::ClientRegistry;

/// How many rounds must be opened before a refused client may register again.
pub const BARRED_ROUNDS: u64 = 16;

impl<C: Checks> Committee<C> {
    /// The current client registry, which the next first round pins.
    #[must_use]
    pub fn clients(&self) -> &ClientRegistry {
        &self.state.clients
    }

    /// The clients that count toward this server's refusal quota: those that it refuses, and those that it has refused
    /// within the last [`BARRED_ROUNDS`] rounds.
    #[must_use]
    pub fn kept_out_by(&self, server: &PeerId) -> BTreeSet<PeerId> {
        let refused = self.refused_by(server);
        let opened = self.state.opened;
        let lately = self
            .state
            .barred
            .iter()
            .filter(|(_, until)| until.get(server).is_some_and(|until| opened < *until));
        refused.copied().chain(lately.map(|(client, _)| *client)).collect()
    }

    /// The clients that this server refuses, in peer id order.
    pub fn refused_by(&self, server: &PeerId) -> impl Iterator<Item = &PeerId> {
        self.state.refusals.iter().filter(|(_, servers)| servers.contains(server)).map(|(client, _)| client)
    }

    /// For each refused client, the servers that refuse it.
    #[must_use]
    pub fn refusals(&self) -> &BTreeMap<PeerId, BTreeSet<PeerId>> {
        &self.state.refusals
    }

    /// Whether a client is barred from registering. The bar that outlasts a withdrawn refusal is waived while too few
    /// clients are registered to open a round, because it would otherwise never expire.
    #[must_use]
    pub fn is_barred(&self, client: &PeerId) -> bool {
        let over = |until: &Round| *until <= self.state.opened;
        let enough = || self.state.clients.len() >= self.participant_floor(self.state.servers.keys());
        self.state.refusals.contains_key(client)
            || self.state.barred.get(client).is_some_and(|bars| !bars.values().all(over)) && enough()
    }

    /// Applies a batch of registrations and expiries. One invalid bundle causes the whole batch to be refused.
    pub(super) fn change_clients(
        &mut self,
        batch: &ClientBatch,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        self.require_log(batch.log)?;
        let aggregator = self.state.aggregator.as_ref().ok_or(Refused::NotAggregator)?;
        if batch.counter != self.state.clients.counter().next() {
            return Err(Refused::StaleCounter);
        }
        let room = self.state.clients.has_room(batch.register.len());
        if !room || batch.register.len() > ClientBatch::LEN_MAX || batch.expire.len() > ClientBatch::LEN_MAX {
            return Err(Refused::TooMany);
        }
        batch.verified_by(&aggregator.peer, &self.checks)?;
        for bundle in &batch.register {
            if bundle.role != Role::Client {
                return Err(Refused::WrongRole);
            }
            if self.state.clients.get(&bundle.peer).is_some_and(|known| bundle.epoch <= known.epoch) {
                return Err(Refused::StaleEpoch);
            }
            if self.is_barred(&bundle.peer) {
                return Err(Refused::Barred);
            }
            self.check_bundle(bundle)?;
        }
        self.state.clients.apply(&batch.register, &batch.expire, batch.counter);
        self.report_clients(transitions);
        Ok(())
    }

    pub(super) fn refuse_client(
        &mut self,
        refusal: &ClientRefusal,
        transitions: &mut Vec<Transition>,
    ) -> Result<(), Refused> {
        self.require_log(refusal.log)?;
        let server = self.state.servers.get_mut(&refusal.server).ok_or(Refused::NotRegistered)?;
        if !server.takes_part() {
            return Err(Refused::NotRegistered);
        }
        if refusal.counter <= server.refusal_counter {
            return Err(Refused::StaleCounter);
        }
        refusal.verified(&self.checks)?;
        if refusal.refuse {
            let known = self.state.clients.get(&refusal.client).ok_or(Refused::NotInRegistry)?;
            if known.epoch != refusal.epoch {
                return Err(Refused::StaleEpoch);
            }
            let mut kept_out = self.kept_out_by(&refusal.server);
            kept_out.insert(refusal.client);
            if kept_out.len() > refused_max(self.state.clients.len())
                && self.checks.enforce(Check::FewRefused)
            {
                return Err(Refused::TooMany);
            }
            self.state.refusals.entry(refusal.client).or_default().insert(refusal.server);
            let opened = self.state.opened;
            let until = Round(opened.0.saturating_add(BARRED_ROUNDS));
            // Expired bars are pruned here.
            self.state.barred.retain(|_, bars| {
                bars.retain(|_, until| opened < *until);
                !bars.is_empty()
            });
            self.state.barred.entry(refusal.client).or_default().insert(refusal.server, until);
            let counter = self.state.clients.counter();
            self.state.clients.apply(&[], &[(refusal.client, refusal.epoch)], counter);
            self.report_clients(transitions);
            transitions.push(Transition::ClientRefused { server: refusal.server, client: refusal.client });
        } else {
            self.withdraw(&refusal.client, &refusal.server);
            transitions.push(Transition::RefusalWithdrawn { server: refusal.server, client: refusal.client });
        }
        let server = self
            .state
            .servers
            .get_mut(&refusal.server)
            .expect("the server that signed a refusal is not registered");
        server.refusal_counter = refusal.counter;
        Ok(())
    }

    fn report_clients(&self, transitions: &mut Vec<Transition>) {
        let set = self.state.clients.set();
        transitions.push(Transition::ClientsChanged { version: set.version, count: set.count });
    }

    fn withdraw(&mut self, client: &PeerId, server: &PeerId) {
        if let Some(refusals) = self.state.refusals.get_mut(client) {
            refusals.remove(server);
            if refusals.is_empty() {
                self.state.refusals.remove(client);
            }
        }
    }

    pub(super) fn withdraw_refusals(&mut self, server: &PeerId) {
        let clients: Vec<_> = self.state.refusals.keys().copied().collect();
        for client in clients {
            self.withdraw(&client, server);
        }
    }
}
