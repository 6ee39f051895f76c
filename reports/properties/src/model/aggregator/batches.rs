//! Models an aggregator's outstanding change of the registry: what it holds, when it is sent, and when it is given up.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::machine::{Done, Input, Job};
use zipnet_core::types::id::{Counter, PeerId};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Message;

use super::{Aggregator, is_barring, relays};
use crate::model::turn::{Turn, Verdict, exactly, need};
use crate::model::words::are_most;

/// How often a batch is sent, and for how many resend intervals a client that has spoiled one waits.
const PATIENCE: u32 = 5;

#[derive(Debug)]
pub(super) struct Batch {
    counter: Counter,
    /// The clients to register, each with the servers that bar it.
    register: BTreeMap<PeerId, BTreeSet<PeerId>>,
    len: usize,
    sent: u32,
    due: Time,
}

/// The servers that have reported a client as barred, in any batch.
#[derive(Debug, Default)]
pub(super) struct Barring {
    servers: BTreeSet<PeerId>,
    pub(super) is_by_majority: bool,
}

impl Aggregator {
    /// `Log::batch` is `None` after a new header, because that may have ended the batch without a visible effect.
    pub(super) fn judge_batch(&mut self, turn: &Turn<'_>) -> Verdict {
        if let Some((from, Message::BundleRefused { reason: Refused::Barred, last: Some(bundle) })) =
            &turn.received
            && self.servers.trusts(from)
        {
            self.bar(*from, bundle.peer, turn)?;
        }
        let registry = self.log.registries.last().cloned().unwrap_or_default();
        self.log.batch.take_if(|batch| batch.counter <= registry.counter());
        let failed = self.log.batch.take_if(|batch| batch.sent == PATIENCE && batch.due <= turn.now);
        if failed.is_some() {
            self.log.replica.ask_by(turn.now.after(self.config.resend));
        }
        if let Some(failed) = failed.as_ref().filter(|failed| failed.register.len() == 1) {
            failed.register.keys().for_each(|client| self.defer(*client, turn.now));
        }
        if let Some(batch) = &mut self.log.batch {
            if matches!(turn.common, Some(Input::Done(Done::BatchSigned(_)))) {
                batch.due = turn.now;
            }
            let (is_due, is_sent) =
                (batch.due <= turn.now, turn.says(|sent| matches!(sent, Message::Propose(_))));
            let has_server = self.servers.of_log().next().is_some();
            exactly(
                &[(is_due, "it is not due"), (has_server, "no server is there")],
                is_sent,
                "send a batch",
            )?;
            if is_due {
                (batch.sent, batch.due) =
                    (batch.sent + u32::from(is_sent), turn.now.after(self.config.resend));
            }
            turn.by(batch.due, "send a batch again")?;
        }
        for job in turn.jobs() {
            let Job::SignBatch { log, counter, register, expire } = job else { continue };
            need(self.log.batch.is_none(), "makes a batch while another is outstanding")?;
            let is_next = (Some(*log), *counter) == (self.log.id, registry.counter().next());
            need(is_next, "makes a batch that does not follow its registry")?;
            let len = register.len().max(expire.len());
            need(
                failed.as_ref().is_none_or(|it| len <= (it.len / 2).max(1)),
                "does not halve a batch that failed",
            )?;
            for new in register {
                need(
                    registry.get(&new.peer).is_none_or(|old| old.epoch < new.epoch),
                    "registers an old bundle",
                )?;
                let is_deferred = !self.relays.is_used && self.log.deferred.get(&new.peer) > Some(&turn.now);
                need(!is_deferred, "registers a client that has just spoiled a batch")?;
            }
            let register = register.iter().map(|new| (new.peer, BTreeSet::new())).collect();
            self.log.batch = Some(Batch { counter: *counter, register, len, sent: 0, due: Time::NEVER });
        }
        Ok(())
    }

    /// A client is barred only if most servers say so. Until then, the next server gets the batch at once.
    fn bar(&mut self, server: PeerId, client: PeerId, turn: &Turn<'_>) -> Verdict {
        let servers = self.servers.linked.values().filter(|it| it.log == self.log.id).count();
        let barring = self.log.barring.entry(client).or_default();
        barring.servers.insert(server);
        barring.is_by_majority |= are_most(barring.servers.len(), servers);

        let Some(batch) = &mut self.log.batch else { return Ok(()) };
        let is_barred = batch.register.get_mut(&client).is_some_and(|barring| {
            if barring.insert(server) {
                batch.due = turn.now;
            }
            are_most(barring.len(), servers)
        });
        if is_barred {
            self.log.batch = None;
            self.defer(client, turn.now);
        }
        if self.allowed.as_ref().is_some_and(|allowed| !allowed.contains(&client)) {
            return Ok(());
        }
        let is_told = turn.tells(&client, is_barring) || relays::bars_listed(turn, |it| *it == client);
        exactly(&[(is_barred, "too few servers say so")], is_told, "tell a client that it is barred")
    }

    fn defer(&mut self, client: PeerId, now: Time) {
        if self.clients.contains_key(&client) {
            self.log.deferred.insert(client, now.after(self.config.resend * PATIENCE));
        }
    }
}
