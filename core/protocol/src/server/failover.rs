//! Standby aggregators: which of the listed aggregators this server approves, and what it tells the others.
//!
//! Approvals are not exclusive, and the log takes the first candidate that has a majority. Servers with different links
//! therefore converge by approving one more standby every [`STAGGER`].
//!
//! An approval names a bundle, but not the aggregator that it replaces, and the log cannot withdraw it. Three rules
//! keep it from counting toward a later switch. A server never approves the aggregator that it sees in use, it proposes
//! one approval at a time, and it has a standby replace its bundle once the reason for approving that bundle has ended.
//!
//! There is no timer here. The aggregator's silence counts only up to the last answer of a standby, so a server that
//! was isolated or paused draws no conclusion from it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use super::{RequestKind, Server, Want};
use crate::aggregator::STAND_BY;
use crate::checks::Checks;
use crate::committee::Abandonment;
use crate::machine::Outbox;
use crate::signatures::signed::Verified;
use crate::types::id::PeerId;
use crate::types::time::Time;
use crate::wire::message::{Bundle, Message};

/// How long the aggregator may be silent while a standby keeps answering.
const SILENCE: Duration = Duration::from_secs(4);
/// The same limit for an aggregator that has not been heard since the standby began to answer. It may be starting, or
/// waiting to redial.
const GRACE: Duration = Duration::from_secs(15);
/// The longest pause between two answers of a standby that counts as reachable throughout.
const GAP_MAX: Duration = Duration::from_secs(2);
/// The delay between the approvals of two standbys.
const STAGGER: Duration = Duration::from_secs(2);
/// How many live rounds in a row may end with neither aggregate nor turnout.
const IDLE_ROUNDS: u32 = 2;

const _: () = assert!(GAP_MAX.as_secs() < SILENCE.as_secs(), "an outage of this server shows as a gap");

#[derive(Debug, Default)]
pub(super) struct Failover {
    /// The listed aggregators that this process has heard from.
    contacts: BTreeMap<PeerId, Contact>,
    /// The listed aggregator that the operator has approved, until it is in use.
    preferred: Option<PeerId>,
    /// The log's aggregator, to which `idle_rounds` refers.
    in_use: Option<PeerId>,
    idle_rounds: u32,
    /// When `idle_rounds` reached [`IDLE_ROUNDS`].
    idle_at: Time,
}

#[derive(Debug)]
struct Contact {
    /// The start of its current run of answers without a gap.
    since: Time,
    last: Time,
    /// The bundle that it sent over the present link.
    offer: Option<Verified<Bundle>>,
}

impl Failover {
    /// A link came up or went down, so the next bundle may be that of another process.
    pub(super) fn forget_offer(&mut self, peer: &PeerId) {
        if let Some(contact) = self.contacts.get_mut(peer) {
            contact.offer = None;
        }
    }

    pub(super) fn aggregate_applied(&mut self) {
        self.idle_rounds = 0;
    }

    /// Follows the log's aggregator, whether a command or a snapshot has changed it.
    pub(super) fn follow(&mut self, in_use: Option<PeerId>) {
        if self.in_use != in_use {
            (self.in_use, self.idle_rounds) = (in_use, 0);
        }
        self.preferred.take_if(|preferred| in_use == Some(*preferred));
    }

    /// The earliest time at which this standby may replace `primary`.
    fn due(&self, primary: &PeerId, standby: &Contact) -> Time {
        let heard = self.contacts.get(primary).map(|it| it.last).filter(|last| *last >= standby.since);
        let silent_at = heard.map_or(standby.since.after(GRACE), |last| last.after(SILENCE));
        let is_idle = self.idle_rounds >= IDLE_ROUNDS && self.in_use == Some(*primary);
        if is_idle { silent_at.min(self.idle_at) } else { silent_at }
    }

    /// Whether the log's aggregator answers and is not idle.
    fn works(&self, now: Time) -> bool {
        let contact = self.in_use.and_then(|in_use| self.contacts.get(&in_use));
        contact.is_some_and(|contact| now.since(contact.last) <= GAP_MAX) && self.idle_rounds < IDLE_ROUNDS
    }
}

impl<C: Checks> Server<C> {
    /// The configured aggregators in their order. Empty without standbys, or while the operator has approved another
    /// one.
    pub fn listed_aggregators(&self) -> impl Iterator<Item = PeerId> + Clone {
        let applies = !self.config.standbys.is_empty() && self.approved.is_none();
        self.config.aggregator.iter().chain(&self.config.standbys).copied().filter(move |_| applies)
    }

    pub(super) fn lists_aggregator(&self, peer: PeerId) -> bool {
        self.listed_aggregators().any(|listed| listed == peer)
    }

    /// Applies the operator's choice of aggregator. A listed one is approved once, and the list stays in force.
    pub(super) fn approve(&mut self, aggregator: PeerId) {
        let in_use = self.committee.aggregator().map(|bundle| bundle.peer);
        let mut is_listed = false;
        if self.config.standbys.is_empty() {
            self.outgoing = self.outgoing.or(self.appointed()).or(in_use);
        } else {
            self.outgoing = in_use.filter(|in_use| self.accepts_aggregator(*in_use));
            is_listed =
                self.config.aggregator == Some(aggregator) || self.config.standbys.contains(&aggregator);
        }
        self.approved = (!is_listed).then_some(aggregator);
        self.failover.preferred = is_listed.then_some(aggregator);
        self.offer.take_if(|offer| offer.peer != aggregator);
    }

    /// Notes a sign of life, if it comes from a listed aggregator.
    pub(super) fn heard(&mut self, peer: PeerId) {
        if !self.lists_aggregator(peer) {
            return;
        }
        let now = self.now;
        let contact =
            self.failover.contacts.entry(peer).or_insert(Contact { since: now, last: now, offer: None });
        if now.since(contact.last) > GAP_MAX {
            contact.since = now;
        }
        contact.last = now;
    }

    /// Counts an abandoned round against the aggregator if it was live for at least half the round deadline.
    pub(super) fn count_idle_round(&mut self, reason: Abandonment, is_news: bool) {
        let had_time = self.now.since(self.waits_since()).saturating_mul(2) >= self.config.round_deadline;
        if reason == Abandonment::TooFewEnvelopes || self.pending.is_some() {
            self.failover.idle_rounds = 0;
        } else if reason == Abandonment::NoAggregate && is_news && had_time {
            self.failover.idle_rounds = self.failover.idle_rounds.saturating_add(1);
            if self.failover.idle_rounds == IDLE_ROUNDS {
                self.failover.idle_at = self.now;
            }
        }
    }

    /// Stores a listed aggregator's bundle. The aggregator in use gets the registry, whichever of its bundles the log
    /// has. Any other is told to stand by and, if its bundle has changed, gets the live header and the disclaimers.
    pub(super) fn listed_offered(&mut self, bundle: Verified<Bundle>, out: &mut Outbox) {
        let peer = bundle.peer;
        let Some(contact) = self.failover.contacts.get_mut(&peer) else { return };
        let is_new = contact.offer.as_deref() != Some(&*bundle);
        contact.offer = Some(bundle);
        if self.committee.aggregator().is_some_and(|in_use| in_use.peer == peer) {
            if self.may_answer(peer, RequestKind::Registry) {
                self.send_registry(peer, out);
            }
            return;
        }
        self.stand_by(peer, out);
        if is_new {
            self.send_live_to([peer], out);
            let disclaimers = self.promises.disclaimers();
            if !disclaimers.is_empty() {
                out.send(peer, &Message::Disclaimed { disclaimers });
            }
        }
    }

    /// Tells an aggregator to stand by, and with which bundle it was last in use. The log does not accept that one
    /// again.
    pub(super) fn stand_by(&self, peer: PeerId, out: &mut Outbox) {
        let last = self.committee.last_aggregator(&peer).cloned();
        out.send(peer, &Message::BundleRefused { reason: STAND_BY, last });
    }

    /// Revokes an approval by making the standby replace its bundle. Earlier approvals do not count for the
    /// replacement.
    pub(super) fn revoke_approval(&self, peer: PeerId, out: &mut Outbox) {
        let last = self.listed_offer(&peer).map(|offer| Bundle::clone(offer));
        out.send(peer, &Message::BundleRefused { reason: STAND_BY, last });
    }

    /// The log has approved `aggregator`, so all other listed ones stand by.
    pub(super) fn demote_others(&self, aggregator: PeerId, out: &mut Outbox) {
        for peer in
            self.listed_aggregators().filter(|peer| *peer != aggregator && self.links.contains_key(peer))
        {
            self.stand_by(peer, out);
        }
    }

    /// The linked standbys whose bundle this server has. They get live headers and disclaimers.
    pub(super) fn standbys(&self) -> impl Iterator<Item = PeerId> {
        let in_use = self.committee.aggregator().map(|bundle| bundle.peer);
        self.listed_aggregators()
            .filter(move |peer| in_use != Some(*peer) && self.listed_offer(peer).is_some())
    }

    pub(super) fn listed_offer(&self, peer: &PeerId) -> Option<&Verified<Bundle>> {
        self.failover.contacts.get(peer)?.offer.as_ref()
    }

    /// Adds the next approval of a listed aggregator that is due, and revocations of logged approvals whose reason has
    /// ended.
    pub(super) fn want_listed(&self, wanted: &mut Vec<Want>) {
        let (failover, committee) = (&self.failover, &self.committee);
        let in_use = committee.aggregator().map(|bundle| bundle.peer);
        let choices = [in_use, failover.preferred, self.expected, self.config.aggregator];
        let Some(primary) = choices.into_iter().flatten().find(|peer| self.lists_aggregator(*peer)) else {
            return;
        };
        // A server that is still replaying its log would approve an aggregator that has been replaced since.
        if self.leader.is_none() || !self.caught_up || !self.is_registered() {
            return;
        }
        let usable = |peer: &PeerId| {
            let is_fresh = |offer: &&Verified<Bundle>| {
                committee.last_aggregator(peer).is_none_or(|last| last.epoch < offer.epoch)
                    && committee.candidate(peer).is_none_or(|candidate| candidate.epoch <= offer.epoch)
            };
            self.listed_offer(peer).filter(is_fresh).filter(|_| in_use != Some(*peer))
        };
        let listed = self.listed_aggregators();
        let successors = listed.clone().chain(listed).skip_while(|peer| *peer != primary).skip(1);
        let mut approved: Vec<PeerId> = [primary].into_iter().chain(failover.preferred).collect();
        let mut delay = Duration::ZERO;
        for peer in successors.take_while(|peer| *peer != primary).filter(|peer| usable(peer).is_some()) {
            let answers = |contact: &&Contact| self.now.since(contact.last) <= GAP_MAX;
            let Some(contact) = failover.contacts.get(&peer).filter(answers) else { continue };
            if failover.due(&primary, contact).after(delay) <= contact.last {
                approved.push(peer);
            }
            delay = delay.saturating_add(STAGGER);
        }
        let is_logged = |peer: &PeerId| usable(peer).map(|offer| committee.approves(&self.config.me, offer));
        wanted
            .extend(approved.iter().copied().find(|peer| is_logged(peer) == Some(false)).map(Want::Approve));
        if failover.works(self.now) {
            let is_stale = |peer: &PeerId| !approved.contains(peer) && is_logged(peer) == Some(true);
            wanted.extend(self.listed_aggregators().filter(is_stale).map(Want::Revoke));
        }
    }
}
