//! Keeps the servers' countersignatures, and forwards them to the clients that ask.
//!
//! They are not verified here, because they may arrive before their header or after a restart that lost it. Each server
//! can only fill its own list, so a bad signature has the same effect as a withheld one.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use super::{Aggregator, HEADERS_KEPT};
use crate::checks::Checks;
use crate::crypto::key::Signature;
use crate::machine::{Handled, Outbox};
use crate::signatures::countersign::{Countersignatures, Exchange, Topic};
use crate::types::id::{PeerId, Role};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire::SERVERS_MAX;

/// How many countersignatures of each server are kept: two per round.
const KEPT: usize = 2 * HEADERS_KEPT;

/// Created when a server first sends a countersignature, or a client first asks for one.
#[derive(Debug, Default)]
pub(super) struct Forwarder {
    /// By server, oldest first.
    kept: BTreeMap<PeerId, VecDeque<(Topic, Signature)>>,
    /// The linked clients that have asked.
    subscribers: BTreeSet<PeerId>,
    /// Only topics whose roster is known.
    progress: BTreeMap<Topic, Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    is_forwarded: bool,
    /// When the servers may be asked next.
    ask_at: Time,
}

impl Forwarder {
    pub(super) fn unsubscribe(&mut self, client: &PeerId) {
        self.subscribers.remove(client);
    }

    fn signature(&self, server: &PeerId, topic: Topic) -> Option<Signature> {
        let found = self.kept.get(server)?.iter().rev().find(|(kept, _)| *kept == topic);
        found.map(|(_, signature)| *signature)
    }

    fn collect<'a>(&self, topic: Topic, servers: impl IntoIterator<Item = &'a PeerId>) -> Countersignatures {
        let signed = |server: &PeerId| Some((*server, self.signature(server, topic)?));
        Countersignatures { topic, signatures: servers.into_iter().filter_map(signed).collect() }
    }

    pub(super) fn check_state(&self, linked: &BTreeMap<PeerId, Role>) {
        assert!(
            self.subscribers.iter().all(|it| linked.contains_key(it)),
            "an unlinked peer is subscribed to countersignatures"
        );
        for kept in self.kept.values() {
            let topics: BTreeSet<&Topic> = kept.iter().map(|(topic, _)| topic).collect();
            assert!(
                topics.len() == kept.len() && kept.len() <= KEPT,
                "the {} stored countersignatures repeat a topic or exceed the limit of {KEPT}",
                kept.len()
            );
        }
    }
}

impl<C: Checks> Aggregator<C> {
    pub(super) fn exchanged(&mut self, from: PeerId, exchange: &Exchange, out: &mut Outbox) -> Handled {
        match exchange {
            Exchange::Signatures(set) => {
                self.keep_countersignature(from, set).map_err(|reason| ("countersignatures", reason))?;
                self.forward_countersignatures(set.topic, out);
            }
            Exchange::Wanted(topic) if self.clients.contains_key(&from) || self.is_relay(&from) => {
                self.countersignatures_wanted(from, *topic, out);
            }
            Exchange::RelayOffered { gates_clients } => self.relay_offered(from, *gates_clients, out)?,
            Exchange::Wanted(_) | Exchange::RelayWanted => return Err((exchange.name(), Refused::WrongRole)),
        }
        Ok(())
    }

    fn keep_countersignature(&mut self, from: PeerId, set: &Countersignatures) -> Result<(), Refused> {
        if !self.servers.contains_key(&from) {
            return Err(Refused::WrongRole);
        }
        if !self.believes(&from) {
            return Err(Refused::NotInRoster);
        }
        let signature = *set.of(&from).ok_or(Refused::Malformed)?;
        let forwarder = self.countersignatures.get_or_insert_default();
        if !forwarder.kept.contains_key(&from) {
            let is_listed = |server: &PeerId| self.headers.iter().any(|known| known.roster.contains(server));
            forwarder.kept.retain(|server, _| self.servers.contains_key(server) || is_listed(server));
            if forwarder.kept.len() >= SERVERS_MAX {
                return Err(Refused::TooMany);
            }
        }
        let kept = forwarder.kept.entry(from).or_default();
        kept.retain(|(topic, _)| *topic != set.topic);
        if kept.len() == KEPT {
            kept.pop_front();
        }
        kept.push_back((set.topic, signature));
        Ok(())
    }

    /// Sends a topic's countersignatures to all subscribers, once, when those of the whole roster are in.
    pub(super) fn forward_countersignatures(&mut self, topic: Topic, out: &mut Outbox) {
        let Some((forwarder, roster)) = self.forwarder_for(topic) else { return };
        let set = forwarder.collect(topic, &roster);
        let progress = forwarder.progress.entry(topic).or_default();
        if set.signatures.len() == roster.len() && !progress.is_forwarded {
            progress.is_forwarded = true;
            out.exchange(&forwarder.subscribers, Exchange::Signatures(set));
        }
    }

    /// Answers with the stored countersignatures. Requests missing ones from the roster, at most once per resend
    /// interval.
    fn countersignatures_wanted(&mut self, client: PeerId, topic: Topic, out: &mut Outbox) {
        let forwarder = self.countersignatures.get_or_insert_default();
        forwarder.subscribers.insert(client);
        let set = forwarder.collect(topic, forwarder.kept.keys());
        let (now, resend) = (self.now, self.config.resend);
        if let Some((forwarder, mut missing)) = self.forwarder_for(topic) {
            let progress = forwarder.progress.entry(topic).or_default();
            if progress.ask_at <= now {
                progress.ask_at = now.after(resend);
                missing.retain(|server| set.of(server).is_none() && self.servers.contains_key(server));
                out.exchange(&missing, Exchange::Wanted(topic));
            }
        }
        out.exchange([&client], Exchange::Signatures(set));
    }

    /// The forwarder and a topic's roster, if both exist. Drops the progress of rounds whose rosters are unknown.
    fn forwarder_for(&mut self, topic: Topic) -> Option<(&mut Forwarder, Vec<PeerId>)> {
        let forwarder = self.countersignatures.as_deref_mut()?;
        let roster = |topic: &Topic| {
            let live = self.headers.iter().rev().find(|known| known.round == topic.round);
            let roster = live.map(|known| &known.roster[..]).or_else(|| self.records.roster_of(topic.round));
            roster.filter(|_| self.log == Some(topic.log))
        };
        let servers = roster(&topic)?.to_vec();
        if !forwarder.progress.contains_key(&topic) {
            forwarder.progress.retain(|topic, _| roster(topic).is_some());
        }
        Some((forwarder, servers))
    }
}
