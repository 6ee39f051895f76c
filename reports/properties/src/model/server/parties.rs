//! Models whom a server leaves out of a round: the servers that were late, and the clients that it does not admit.

use std::collections::BTreeSet;

use zipnet_core::crypto::pad::PadParty;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Bundle;
use zipnet_core::wire::registry::ClientRegistry;

use super::Server;
use crate::model::words::refused_max;

/// For how many rounds a leader omits a server that has delayed one, and how many of them remain.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pause {
    length: u32,
    pub(super) left: u32,
}

impl Server {
    /// Notes the end of a round that counts. Each further delay doubles a pause, and a punctual round ends it.
    pub(super) fn count_round(&mut self, punctual: &[PeerId], late: &[PeerId]) {
        self.own.pauses.retain(|server, _| !punctual.contains(server) || late.contains(server));
        if late.is_empty() {
            self.own.pauses.iter_mut().for_each(|(_, pause)| pause.left = pause.left.saturating_sub(1));
        }
        for server in late.iter().filter(|server| **server != self.config.me) {
            let pause = self.own.pauses.entry(*server).or_default();
            let length = (2 * pause.length).clamp(1, 8);
            *pause = Pause { length, left: length };
        }
    }

    pub(super) fn within_reach(&self) -> Vec<PeerId> {
        let present = self.log.present().map(|bundle| bundle.peer);
        present.filter(|peer| *peer == self.config.me || self.told.links.contains_key(peer)).collect()
    }

    /// The roster of a first round. It omits a reachable server only if enough others have a shorter pause.
    pub(super) fn next_roster(&self, now: Time) -> Vec<PeerId> {
        let (near, floor) = (self.within_reach(), self.log.roster_floor());
        if near.len() < floor {
            return self.log.present().map(|bundle| bundle.peer).collect();
        }
        let overdue = if self.round_deadline() <= now { self.awaited() } else { &[] };
        let pause = |server: &PeerId| {
            let is_overdue = *server != self.config.me && overdue.contains(server);
            if is_overdue { u32::MAX } else { self.own.pauses.get(server).map_or(0, |pause| pause.left) }
        };
        let is_needed =
            |server: &PeerId| near.iter().filter(|other| pause(other) < pause(server)).count() < floor;
        near.iter().copied().filter(is_needed).collect()
    }

    /// The clients that it excludes: all that are unlisted or unattested, and those that its operator refuses as far as
    /// the quota allows. `None` if the former exceed the quota. The bundles in the model's log are all verified.
    pub(super) fn excluded(&self, clients: &ClientRegistry) -> Option<BTreeSet<PeerId>> {
        let (told, gates) = (&self.told, self.config.gates_clients);
        if told.allowed.is_none() && told.unwanted.is_empty() && !gates {
            return Some(BTreeSet::new());
        }
        let is_unfit = |client: &&Bundle| {
            told.allowed.as_ref().is_some_and(|allowed| !allowed.contains(&client.peer))
                && !told.pending.contains(&client.peer)
                || gates && told.verdicts.get(&PadParty::from(*client)) != Some(&true)
        };
        let (before, quota) = (self.log.kept_out(&self.config.me), refused_max(clients.len()));
        let fits = |all: &BTreeSet<PeerId>| {
            all.len() <= quota && all.difference(&before).count() <= quota.saturating_sub(before.len())
        };
        let unfit = clients.bundles().iter().filter(is_unfit).map(|client| client.peer);
        let mut all = Some(unfit.collect()).filter(fits)?;
        for client in told.unwanted.iter().filter(|client| clients.get(client).is_some()) {
            if all.insert(*client) && !fits(&all) {
                all.remove(client);
            }
        }
        Some(all)
    }

    /// Until when it withholds its header signature because the attestation of a client is not yet verified.
    pub(super) fn awaits_evidence(&self, now: Time) -> Option<Time> {
        let open =
            self.log.open.as_ref().filter(|it| self.config.gates_clients && it.header.repeat.is_none())?;
        let is_judged = |client: &Bundle| self.told.verdicts.contains_key(&PadParty::from(client));
        let until = self.round_began().after(self.config.resend);
        (now < until && !open.clients.bundles().iter().all(is_judged)).then_some(until)
    }

    /// Drops the attestation results of the clients that are neither registered nor in the open round.
    pub(super) fn forget_clients(&mut self) {
        let registries = [Some(&self.log.clients), self.log.open.as_ref().map(|open| &open.clients)];
        self.told.verdicts.retain(|client, _| {
            registries.iter().flatten().any(|all| all.get(&client.peer).map(PadParty::from) == Some(*client))
        });
    }
}
