//! Passes the servers' countersignatures from the aggregators to the clients that ask for them. Clients verify them.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use super::{Relay, accepted};
use crate::aggregator::HEADERS_KEPT;
use crate::checks::Checks;
use crate::machine::Outbox;
use crate::signatures::countersign::{Countersignatures, Exchange, Topic};
use crate::types::id::{PeerId, Role};
use crate::types::time::Time;
use crate::wire::SERVERS_MAX;

/// How many topics are kept: two per round.
const KEPT: usize = 2 * HEADERS_KEPT;

#[derive(Debug, Default)]
pub(super) struct Cache {
    /// Oldest first.
    sets: VecDeque<Countersignatures>,
    /// The linked clients that have asked.
    subscribers: BTreeSet<PeerId>,
    /// The topics requested from the aggregators within the last resend interval.
    asked: BTreeMap<Topic, Time>,
}

impl Cache {
    pub(super) fn unsubscribe(&mut self, client: &PeerId) {
        self.subscribers.remove(client);
    }

    /// Merges a set with the known one, because a standby may have fewer, and forwards the result if it has anything
    /// new.
    pub(super) fn add(&mut self, set: &Countersignatures, out: &mut Outbox) {
        let position = self.sets.iter().position(|known| known.topic == set.topic);
        let known = position.and_then(|it| self.sets.get(it)).map_or(&[][..], |known| &known.signatures);
        if set.signatures.iter().all(|signature| known.contains(signature)) {
            return;
        }
        let others = known.iter().filter(|(server, _)| set.of(server).is_none());
        let signatures = Vec::from_iter(set.signatures.iter().chain(others).copied().take(SERVERS_MAX));
        let merged = Countersignatures { topic: set.topic, signatures };
        if let Some(replaced) = position.or((self.sets.len() == KEPT).then_some(0)) {
            self.sets.remove(replaced);
        }
        self.sets.push_back(merged.clone());
        out.exchange(&self.subscribers, Exchange::Signatures(merged));
    }

    pub(super) fn check_state(&self, linked: &BTreeMap<PeerId, Role>) {
        assert!(
            self.subscribers.iter().all(|it| linked.contains_key(it)),
            "an unlinked client is subscribed to countersignatures"
        );
        let topics: BTreeSet<Topic> = self.sets.iter().map(|set| set.topic).collect();
        assert!(
            topics.len() == self.sets.len() && topics.len() <= KEPT,
            "the {} stored countersignature sets repeat a topic or exceed the limit of {KEPT}",
            self.sets.len()
        );
    }
}

impl<C: Checks> Relay<C> {
    /// Answers from the cache, and asks the aggregators at most once per topic and resend interval. That also
    /// subscribes this relay to later topics.
    pub(super) fn countersignatures_wanted(&mut self, client: PeerId, topic: Topic, out: &mut Outbox) {
        let is_known = self.header().is_some_and(|it| it.log == topic.log && it.round >= topic.round);
        let cache = &mut self.countersignatures;
        cache.subscribers.insert(client);
        if let Some(set) = cache.sets.iter().find(|set| set.topic == topic) {
            out.exchange([&client], Exchange::Signatures(set.clone()));
        }
        cache.asked.retain(|_, at| self.now < at.after(self.config.resend));
        if is_known && cache.asked.len() < KEPT && !cache.asked.contains_key(&topic) {
            cache.asked.insert(topic, self.now);
            out.exchange(accepted(&self.uplinks), Exchange::Wanted(topic));
        }
    }
}
