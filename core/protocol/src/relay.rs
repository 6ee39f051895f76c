//! The relay: serves some of an aggregator's clients, and folds their envelopes into one sum.
//!
//! ```text
//! aggregator ── Assignment, Record, Disclaimed, Retired ──▶ relay ── Delegation, LiveFor, Record, … ──▶ clients
//! aggregator ◀── Clients, Sum ───────────────────────────── relay ◀── Bundle, Envelope ──────────────── clients
//! ```
//!
//! A relay has no secret but its identity, keeps nothing on disk and never talks to servers. It links with the
//! aggregator and its standbys, and works for the one that sent the newest assignment.
//!
//! - `clients`: which clients it reports to the aggregators
//! - `round`: assignments, envelopes and sums
//! - `outcomes`: records, disclaimers and farewells; `countersignatures`: their countersignatures

mod clients;
mod countersignatures;
mod invariants;
mod outcomes;
mod round;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::time::Duration;

use self::clients::Client;
use self::countersignatures::Cache;
use self::outcomes::Outcomes;
use self::round::Assigned;
use crate::aggregator::BUNDLE_PACE;
use crate::checks::Checks;
use crate::layout::params::RoundParams;
use crate::machine::{Deadline, Effect, Handled, Input, Outbox};
use crate::signatures::countersign::Exchange;
use crate::signatures::delegation::Delegation;
use crate::types::id::{Digest, LogId, PeerId, Role, UniqueId};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire;
use crate::wire::message::{Header, Message, Record};
use crate::wire::registry::ClientRegistry;
use crate::wire::relay::RelayMessage;

/// For how many resend intervals a relay keeps its clients without its aggregator. A restart takes less.
pub const UPLINK_PATIENCE: u32 = 5;

/// A relay's configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// This relay's identity.
    pub me: PeerId,
    /// The id of the instance to serve.
    pub instance: UniqueId,
    /// The shape of the vector; headers with another one are refused.
    pub params: RoundParams,
    /// The aggregator and its standbys (`ZIPNET_RELAY_OF`).
    pub aggregators: BTreeSet<PeerId>,
    /// Whether this node links only with clients that pass attestation.
    pub gates_clients: bool,
    /// The resend interval: the delay before an unanswered message is sent again.
    pub resend: Duration,
}

/// The sans-IO state machine of a relay.
#[derive(Debug)]
pub struct Relay<C> {
    config: Config,
    checks: C,
    /// The latest time that this machine was given.
    now: Time,
    /// The linked peers among [`Config::aggregators`].
    uplinks: BTreeMap<PeerId, Uplink>,
    /// Since when it has had no aggregator to work for.
    orphaned_at: Option<Time>,
    clients: BTreeMap<PeerId, Client>,
    /// `None`: any client may join.
    allowed: Option<Arc<BTreeSet<PeerId>>>,
    /// Whether `allowed` has changed since the linked clients were compared with it.
    is_list_new: bool,
    /// The delegation of the newest assignment.
    delegation: Option<Delegation>,
    current: Option<Assigned>,
    outcomes: Outcomes,
    countersignatures: Cache,
    stopped: bool,
}

#[derive(Debug)]
struct Uplink {
    /// When the offer is sent next; `None` once it is accepted.
    offer_at: Option<Time>,
    /// The registry after its last assignment. Only the entries match the aggregator's, not the version.
    registry: ClientRegistry,
}

/// The linked aggregators that have accepted this relay.
fn accepted(uplinks: &BTreeMap<PeerId, Uplink>) -> impl Iterator<Item = &PeerId> {
    uplinks.iter().filter(|(_, uplink)| uplink.offer_at.is_none()).map(|(peer, _)| peer)
}

impl<C: Checks> Relay<C> {
    /// Creates a relay that has no links.
    ///
    /// # Panics
    /// If the resend interval is zero.
    pub fn new(config: Config, checks: C) -> Self {
        assert!(!config.resend.is_zero(), "the resend interval is zero");
        Self {
            config,
            checks,
            now: Time::default(),
            uplinks: BTreeMap::new(),
            orphaned_at: None,
            clients: BTreeMap::new(),
            allowed: None,
            is_list_new: false,
            delegation: None,
            current: None,
            outcomes: Outcomes::default(),
            countersignatures: Cache::default(),
            stopped: false,
        }
    }

    /// Applies one input.
    ///
    /// # Panics
    /// If effects of an earlier call were not drained, or an invariant of the core is broken.
    pub fn handle(&mut self, now: Time, input: Input, out: &mut Outbox) {
        assert!(out.is_empty(), "the driver has not drained the outbox before the next input");
        self.now = self.now.max(now);
        if self.stopped {
            return;
        }
        match input {
            // A relay starts no job.
            Input::Tick | Input::Done(_) => {}
            Input::Received { from, bytes } => {
                if let Err((kind, reason)) = self.received(from, &bytes, out) {
                    out.refuse(kind, reason, from);
                }
            }
            Input::Exchanged { from, exchange } => {
                if let Err((kind, reason)) = self.exchanged(from, &exchange, out) {
                    out.refuse(kind, reason, from);
                }
            }
            Input::Linked { peer, role } => self.linked(peer, role, out),
            Input::Unlinked { peer } => self.unlinked(&peer, out),
            Input::Stop => {
                self.stopped = true;
                out.push(Effect::Stopped);
                return;
            }
        }
        self.advance(out);
        self.check();
        self.deadline().check(self.now);
    }

    /// When to call `handle` with `Tick` if nothing else happens first, and what for.
    #[must_use]
    pub fn deadline(&self) -> Deadline {
        if self.stopped {
            return Deadline::NONE;
        }
        let offer = self.uplinks.values().filter_map(|uplink| uplink.offer_at).min();
        Deadline::NONE
            .or(offer.unwrap_or(Time::NEVER), "an aggregator that accepts this relay")
            .or(self.current.as_ref().map_or(Time::NEVER, Assigned::sum_due), "more envelopes")
            .or(self.outcomes.records.request_due(), "a record")
    }

    /// The aggregator that this relay works for, while it is linked and has accepted the relay: that of the newest
    /// assignment, or any before the first one.
    #[must_use]
    pub fn aggregator(&self) -> Option<PeerId> {
        let is_in_use = |peer: &PeerId| self.delegation.is_none_or(|it| it.aggregator == *peer);
        accepted(&self.uplinks).copied().find(is_in_use)
    }

    /// Whether this relay can serve clients. If not, the driver closes their links, so that they find another path.
    #[must_use]
    pub fn serves(&self, now: Time) -> bool {
        self.orphaned_at.is_none_or(|at| now.since(at) < self.config.resend.saturating_mul(UPLINK_PATIENCE))
    }

    /// The linked aggregators that have not accepted this relay.
    pub fn unaccepted_by(&self) -> impl Iterator<Item = PeerId> {
        self.uplinks.iter().filter(|(_, uplink)| uplink.offer_at.is_some()).map(|(peer, _)| *peer)
    }

    /// The newest live header.
    #[must_use]
    pub fn header(&self) -> Option<&Header> {
        self.current.as_ref().map(Assigned::header)
    }

    /// The registry that the newest live header pins.
    #[must_use]
    pub fn registry(&self) -> Option<&ClientRegistry> {
        self.current.as_ref().map(Assigned::registry)
    }

    /// The log whose records it keeps.
    #[must_use]
    pub const fn log(&self) -> Option<LogId> {
        self.outcomes.log
    }

    /// The newest finalized rounds that it holds, oldest first: each with its digest, and whether it is confirmed.
    pub fn records(&self) -> impl DoubleEndedIterator<Item = (&Record, Digest, bool)> {
        self.outcomes.records.iter()
    }

    /// The aggregator of the newest assignment, while it is linked.
    fn linked_assigner(&self) -> Option<PeerId> {
        self.delegation.map(|it| it.aggregator).filter(|it| self.uplinks.contains_key(it))
    }

    fn linked(&mut self, peer: PeerId, role: Role, out: &mut Outbox) {
        // The new link may be that of another process.
        self.unlinked(&peer, out);
        match role {
            Role::Aggregator if self.config.aggregators.contains(&peer) => {
                self.uplinks
                    .insert(peer, Uplink { offer_at: Some(self.now), registry: ClientRegistry::new() });
            }
            Role::Client => {
                self.clients.insert(peer, Client::default());
                self.outcomes.greet(peer, out);
            }
            Role::Aggregator | Role::Server => {}
        }
    }

    fn unlinked(&mut self, peer: &PeerId, out: &mut Outbox) {
        self.uplinks.remove(peer);
        self.countersignatures.unsubscribe(peer);
        if self.clients.remove(peer).is_some_and(|client| client.is_reported()) {
            self.report_clients(&[], &[*peer], out);
        }
    }

    fn received(&mut self, from: PeerId, bytes: &[u8], out: &mut Outbox) -> Handled {
        if self.clients.contains_key(&from) {
            self.client_sent(from, bytes, out)
        } else if self.uplinks.contains_key(&from) {
            self.aggregator_sent(from, bytes, out)
        } else {
            Err(("message", Refused::WrongRole))
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "every other kind of message is refused")]
    fn client_sent(&mut self, client: PeerId, bytes: &[u8], out: &mut Outbox) -> Handled {
        let malformed = |_| ("message", Refused::Malformed);
        if let Some(envelope) = wire::decode_envelope(bytes) {
            return self
                .envelope(client, &envelope.map_err(malformed)?)
                .map_err(|reason| ("envelope", reason));
        }
        match wire::decode(bytes).map_err(malformed)? {
            Message::Bundle(bundle) => {
                self.bundle(client, bundle, out).map_err(|reason| ("bundle", reason))?
            }
            Message::Declined { round: _, header, reason } => self.declined(&client, header, reason),
            Message::RecordsWanted { from } => self.records_wanted(client, from, out),
            _ => return Err(("message", Refused::WrongRole)),
        }
        Ok(())
    }

    fn aggregator_sent(&mut self, aggregator: PeerId, bytes: &[u8], out: &mut Outbox) -> Handled {
        let malformed = |_| ("message", Refused::Malformed);
        let Some(message) = RelayMessage::decode(bytes) else {
            return self.outcome(wire::decode(bytes).map_err(malformed)?, out);
        };
        let message = message.map_err(malformed)?;
        // An aggregator sends these only after it has accepted the offer.
        if self.uplinks.get_mut(&aggregator).and_then(|uplink| uplink.offer_at.take()).is_some() {
            self.report_all_clients(aggregator, out);
        }
        match message {
            RelayMessage::Accepted => {}
            RelayMessage::ClientRefused { client, reason, last } => {
                // Clients cannot tell which aggregator a refusal comes from.
                if self.clients.contains_key(&client)
                    && self.linked_assigner().is_none_or(|it| it == aggregator)
                {
                    out.send(client, &Message::BundleRefused { reason, last: last.map(|last| *last) });
                }
            }
            RelayMessage::Assignment(assignment) => {
                self.assignment(aggregator, *assignment, out).map_err(|reason| ("assignment", reason))?;
            }
            RelayMessage::Clients { .. } | RelayMessage::Sum(_) | RelayMessage::Delegation(_) => {
                return Err(("message", Refused::WrongRole));
            }
        }
        Ok(())
    }

    fn exchanged(&mut self, from: PeerId, exchange: &Exchange, out: &mut Outbox) -> Handled {
        let is_client = self.clients.contains_key(&from);
        match exchange {
            Exchange::RelayWanted if is_client => self.subscribe(from, out),
            Exchange::Wanted(topic) if is_client => self.countersignatures_wanted(from, *topic, out),
            Exchange::Signatures(set) if self.uplinks.contains_key(&from) => {
                self.countersignatures.add(set, out)
            }
            Exchange::RelayWanted
            | Exchange::RelayOffered { .. }
            | Exchange::Wanted(_)
            | Exchange::Signatures(_) => return Err((exchange.name(), Refused::WrongRole)),
        }
        Ok(())
    }

    /// Runs the timers and retries that are due.
    fn advance(&mut self, out: &mut Outbox) {
        let (now, Config { gates_clients, resend, .. }) = (self.now, &self.config);
        for (peer, uplink) in &mut self.uplinks {
            if uplink.offer_at.is_some_and(|at| at <= now) {
                uplink.offer_at = Some(now.after(resend.saturating_mul(BUNDLE_PACE)));
                out.exchange([peer], Exchange::RelayOffered { gates_clients: *gates_clients });
            }
        }
        if let Some((from, _)) = self.outcomes.records.next_request(now, *resend) {
            out.send_all(accepted(&self.uplinks), &Message::RecordsWanted { from });
        }
        self.orphaned_at = self.aggregator().is_none().then(|| self.orphaned_at.unwrap_or(now));
        self.review_allow_list(out);
        self.send_sum(out);
    }

    /// Asserts the invariants that hold between inputs.
    fn check(&self) {
        self.outcomes.records.check();
        if let Some(current) = &self.current {
            let is_delegated = self.delegation.is_some_and(|it| it.covers(current.header()));
            assert!(is_delegated, "the relay has no delegation for live round {}", current.header().round);
            current.check();
        }
    }
}
