//! Models aggregator failover: when a server approves a standby, and when it revokes that approval.

use core::time::Duration;

use litemap::LiteMap;
use zipnet_core::committee::Abandonment;
use zipnet_core::machine;
use zipnet_core::server::{Config, Input};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Bundle;

use super::Server;
use super::duties::Deed;

/// How long the aggregator must have been silent when a standby answers.
const SILENCE: Duration = Duration::from_secs(4);
/// How long a standby must have been known before it replaces an aggregator that was never heard.
const GRACE: Duration = Duration::from_secs(15);
/// How old the last answer of an aggregator may be if it counts as reachable.
const ANSWER_AGE: Duration = Duration::from_secs(2);
/// The delay between the approvals of two standbys.
const STAGGER: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Failover {
    /// The configured aggregator followed by its standbys, or empty if there are no standbys.
    list: Vec<PeerId>,
    /// The operator has approved an aggregator outside the list.
    is_overridden: bool,
    preferred: Option<PeerId>,
    /// The first sign of life of each listed aggregator since its last gap, and the newest one.
    heard: LiteMap<PeerId, (Time, Time)>,
    /// The newest valid bundle of each listed aggregator, on the current link.
    pub(super) offers: LiteMap<PeerId, Bundle>,
    /// The log's aggregator, and when each round ended that it has left unanswered since its last answer.
    in_use: Option<PeerId>,
    pub(super) idle_rounds: Vec<Time>,
}

impl Failover {
    pub(super) fn new(config: &Config) -> Self {
        let first = config.aggregator.filter(|_| !config.standbys.is_empty());
        Self { list: first.into_iter().chain(config.standbys.iter().copied()).collect(), ..Self::default() }
    }

    pub(super) fn lists(&self, peer: &PeerId) -> bool {
        !self.is_overridden && self.list.contains(peer)
    }

    pub(super) fn hear(&mut self, input: &Input, now: Time) {
        if let Input::Common(machine::Input::Linked { peer, .. } | machine::Input::Unlinked { peer }) = input
        {
            self.offers.remove(peer);
        }
        if let Input::Common(
            machine::Input::Linked { peer, .. } | machine::Input::Received { from: peer, .. },
        )
        | Input::Answered { peer } = input
            && self.lists(peer)
        {
            let first = self.answers(peer, now).map_or(now, |(first, _)| first);
            self.heard.insert(*peer, (first, now));
        }
    }

    /// The first and the newest answer of an aggregator that counts as reachable.
    fn answers(&self, peer: &PeerId, now: Time) -> Option<(Time, Time)> {
        self.heard.get(peer).copied().filter(|(_, last)| now.since(*last) <= ANSWER_AGE)
    }
}

impl Server {
    /// Applies the operator's approval of an aggregator.
    pub(super) fn name_aggregator(&mut self, aggregator: PeerId) {
        self.told.outgoing = if self.failover.list.is_empty() {
            self.told.outgoing.or(self.config.aggregator).or(self.log.aggregator)
        } else {
            self.log.aggregator.filter(|in_use| self.is_named(in_use) || self.told.outgoing == Some(*in_use))
        };
        let is_listed = self.failover.list.contains(&aggregator);
        (self.failover.is_overridden, self.failover.preferred) = (!is_listed, Some(aggregator));
        self.config.aggregator = Some(aggregator);
        self.told.offer.take_if(|offer| offer.peer != aggregator);
    }

    pub(super) fn is_named(&self, aggregator: &PeerId) -> bool {
        self.config.aggregator == Some(*aggregator) || self.failover.lists(aggregator)
    }

    /// An approval by the operator ends once it has taken effect, and a new aggregator has no idle rounds.
    pub(super) fn follow_aggregator(&mut self) {
        self.failover.preferred.take_if(|preferred| self.log.aggregator == Some(*preferred));
        if core::mem::replace(&mut self.failover.in_use, self.log.aggregator) != self.log.aggregator {
            self.failover.idle_rounds.clear();
        }
    }

    /// An abandoned round is idle if it was live for half the round deadline, with neither aggregate nor turnout.
    pub(super) fn count_idle_round(&mut self, reason: Abandonment, is_news: bool, now: Time) {
        let had_time = 2 * now.since(self.step_began()) >= self.config.round_deadline;
        if reason == Abandonment::TooFewEnvelopes || self.told.aggregate.is_some() {
            self.failover.idle_rounds.clear();
        } else if reason == Abandonment::NoAggregate && is_news && had_time {
            self.failover.idle_rounds.push(now);
        }
    }

    /// The listed aggregators that are not in use.
    pub(super) fn others_listed(&self) -> impl Iterator<Item = PeerId> {
        let listed = self.failover.list.iter().copied();
        listed.filter(|peer| self.failover.lists(peer) && self.log.aggregator != Some(*peer))
    }

    pub(super) fn standbys(&self) -> Vec<PeerId> {
        self.others_listed().filter(|peer| self.failover.offers.contains_key(peer)).collect()
    }

    /// The approvals and revocations that are due. No approval may be left to count toward a later switch: a server
    /// proposes one at a time, never approves the aggregator in use, and revokes an approval once its reason has ended.
    pub(super) fn failover_deeds(&self, now: Time) -> Vec<Deed> {
        let Self { config, log, told, failover, .. } = self;
        let mut candidates = self.standbys();
        candidates.retain(|peer| failover.offers.get(peer).is_some_and(|offer| log.is_electable(offer)));
        if candidates.is_empty() || told.leader.is_none() || !told.caught_up || !self.is_registered() {
            return Vec::new();
        }
        let in_use = log.aggregator.filter(|in_use| failover.lists(in_use));
        let primary = in_use.or(failover.preferred).unwrap_or(failover.list[0]);
        let idle_at = in_use.and(failover.idle_rounds.get(1).copied());
        let mut order = failover.list.clone();
        order.rotate_left(failover.list.iter().take_while(|peer| **peer != primary).count());
        let successors = order[1..].iter().filter(|peer| candidates.contains(peer));
        let answering = successors.filter_map(|peer| Some((*peer, failover.answers(peer, now)?)));
        let mut supported = Vec::from_iter([primary].into_iter().chain(failover.preferred));
        for (place, (peer, (first, last))) in (0_u32..).zip(answering) {
            // Silence during a gap of the standby may be an outage of this server.
            let heard = failover.heard.get(&primary).filter(|it| it.1 >= first);
            let silent_at = heard.map_or(first.after(GRACE), |it| it.1.after(SILENCE));
            let due = silent_at.min(idle_at.unwrap_or(Time::NEVER)).after(STAGGER * place);
            supported.extend((due <= last).then_some(peer));
        }
        let is_approved =
            |peer: &PeerId| failover.offers.get(peer).is_some_and(|it| log.has_approval(&config.me, it));
        let next = supported.iter().find(|peer| candidates.contains(peer) && !is_approved(peer));
        let works = in_use.is_some_and(|peer| failover.answers(&peer, now).is_some()) && idle_at.is_none();
        let stale = candidates.iter().filter(|peer| works && !supported.contains(peer) && is_approved(peer));
        next.copied().map(Deed::Approve).into_iter().chain(stale.copied().map(Deed::Revoke)).collect()
    }
}
