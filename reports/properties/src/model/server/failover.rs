//! Models aggregator failover: when a server may approve a standby, and what it must send to its standbys.

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::aggregator::STAND_BY;
use zipnet_core::machine::{self, Job};
use zipnet_core::server::{Config, Input};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, Message};

use super::Server;
use crate::model::turn::{PAUSE_MAX, Turn, Verdict, need};

/// How long the aggregator must have been silent when a standby answers.
const SILENCE: Duration = Duration::from_secs(4);
/// How long a standby must have been known before it replaces an aggregator that was never heard.
const GRACE: Duration = Duration::from_secs(15);
/// How old the last answer of an aggregator may be if it counts as reachable.
const ANSWER_AGE: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Failover {
    /// The configured aggregator followed by its standbys, or empty if there are no standbys.
    list: Vec<PeerId>,
    /// The operator has approved an aggregator outside the list.
    is_overridden: bool,
    preferred: Option<PeerId>,
    has_leader: bool,
    /// The first sign of life of each listed aggregator since its last gap, and the newest one.
    heard: LiteMap<PeerId, (Time, Time)>,
    /// The peers whose bundle it has answered as a standby's, on the current link.
    standbys: BTreeSet<PeerId>,
    /// The newest such bundle of each, and when this server last asked for another one.
    offers: LiteMap<PeerId, (Bundle, Option<Time>)>,
    /// Live rounds that were abandoned since the last aggregate.
    pub(super) idle_rounds: u32,
}

impl Failover {
    pub(super) fn new(config: &Config) -> Self {
        let first = config.aggregator.filter(|_| !config.standbys.is_empty());
        Self { list: first.into_iter().chain(config.standbys.iter().copied()).collect(), ..Self::default() }
    }

    pub(super) fn lists(&self, peer: &PeerId) -> bool {
        !self.is_overridden && self.list.contains(peer)
    }

    pub(super) fn hear(&mut self, input: &Input, turn: &Turn<'_>) {
        let peer = match input {
            Input::Led { leader } => {
                self.has_leader = leader.is_some();
                return;
            }
            Input::Common(machine::Input::Unlinked { peer }) => {
                self.standbys.remove(peer);
                self.offers.remove(peer);
                return;
            }
            Input::Common(machine::Input::Linked { peer, .. }) => {
                self.standbys.remove(peer);
                self.offers.remove(peer);
                peer
            }
            Input::Common(machine::Input::Received { from: peer, .. }) | Input::Answered { peer } => peer,
            _ => return,
        };
        if !self.lists(peer) {
            return;
        }
        let unbroken = self.heard.get(peer).filter(|(_, last)| turn.now.since(*last) <= ANSWER_AGE);
        self.heard.insert(*peer, (unbroken.map_or(turn.now, |(first, _)| *first), turn.now));
        if let Some((_, Message::Bundle(bundle))) = &turn.received {
            let accepts = |told: &Message| matches!(told, Message::BundleRefused { reason: STAND_BY, last } if last.as_ref() != Some(bundle));
            let known = self.offers.remove(peer).filter(|(known, _)| known == bundle);
            if turn.tells(peer, accepts) {
                self.standbys.insert(*peer);
                self.offers.insert(*peer, known.unwrap_or_else(|| (bundle.clone(), None)));
            }
        }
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
    }

    pub(super) fn is_named(&self, aggregator: &PeerId) -> bool {
        self.config.aggregator == Some(*aggregator) || self.failover.lists(aggregator)
    }

    /// An approval by the operator ends once it has taken effect.
    pub(super) fn follow_aggregator(&mut self) {
        self.failover.preferred.take_if(|preferred| self.log.aggregator == Some(*preferred));
    }

    pub(super) fn judge_listed_approval(&self, peer: PeerId, now: Time) -> Verdict {
        let Failover { list, preferred, heard, .. } = &self.failover;
        need(
            self.failover.has_leader && self.told.caught_up && self.is_registered(),
            "approves a listed aggregator although its log may be out of date",
        )?;
        let in_use = self.log.aggregator.filter(|in_use| list.contains(in_use));
        need(
            in_use != Some(peer),
            "approves the aggregator in use, which can undo a switch that it has not seen",
        )?;
        let primary = in_use.or(*preferred).or(list.first().copied());
        if [primary, *preferred].contains(&Some(peer)) {
            return Ok(());
        }
        let (first, last) = *heard.get(&peer).ok_or("approves a standby that it has never heard from")?;
        need(now.since(last) <= ANSWER_AGE, "approves a standby that does not answer")?;
        // Silence during a gap of the standby may be an outage of this server.
        let primary = primary.and_then(|it| heard.get(&it)).filter(|it| it.1 >= first);
        let due = primary.map_or(first.after(GRACE), |it| it.1.after(SILENCE));
        need(
            due <= last || self.failover.idle_rounds >= 2,
            "approves a standby although the aggregator works",
        )
    }

    /// No approval may be left to count toward a later switch: a server proposes one at a time, and has a standby
    /// replace its bundle once the reason for approving that bundle has ended.
    pub(super) fn judge_approvals(&mut self, turn: &Turn<'_>) -> Verdict {
        let is_up_to_date = self.failover.has_leader && self.told.caught_up && self.is_registered();
        let Self { config, log, failover, .. } = self;
        let is_listed =
            |job: &&Job| matches!(job, Job::Approve { bundle, .. } if failover.lists(&bundle.peer));
        need(turn.jobs().filter(is_listed).count() <= 1, "approves several aggregators at once")?;
        let heard = log.aggregator.filter(|it| failover.lists(it)).and_then(|it| failover.heard.get(&it));
        let works = heard.is_some_and(|it| turn.now.since(it.1) <= ANSWER_AGE) && failover.idle_rounds < 2;
        let must = works && is_up_to_date && log.voters.contains(&config.me);
        for (peer, (bundle, asked)) in failover.offers.iter_mut() {
            let voids = |told: &Message| matches!(told, Message::BundleRefused { reason: STAND_BY, last: Some(last) } if last == bundle);
            if turn.tells(peer, voids) {
                *asked = Some(turn.now);
            }
            let is_stale = must && failover.preferred != Some(*peer) && log.has_approval(&config.me, bundle);
            need(
                !is_stale || asked.is_some_and(|at| turn.now.since(at) <= config.resend * PAUSE_MAX),
                "leaves its approval of a standby in force although the aggregator works",
            )?;
        }
        Ok(())
    }

    pub(super) fn tells_standbys(&self, turn: &Turn<'_>, is_it: impl Fn(&Message) -> bool) -> Verdict {
        let is_standby = |peer: &&PeerId| self.failover.lists(peer) && self.log.aggregator != Some(**peer);
        let are_told = self.failover.standbys.iter().filter(is_standby).all(|peer| turn.tells(peer, &is_it));
        need(are_told, "fails to send a live header or a disclaimer to a standby")
    }
}
