//! Turns a connection into a link, and ends it: hellos, refusals, duplicates and goodbyes.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft_rt::AsyncRuntime;
use zipnet_core::checks::{Check, Checks};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::{Input, Report};
use zipnet_core::signatures::descriptor::Pins;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

use super::Endpoint;
use super::dial::BACKOFF_MAX;
use super::frames::read;
use crate::config::{Derivation, parameter_differences};
use crate::connection::admit::admission::REFUSAL_GRACE;
use crate::connection::admit::evidence::Judged;
use crate::connection::admit::{Arrival, ConnectionId, Heard, Order, Present, Verdict, admit, hear};
use crate::connection::frame::{Farewell, Frame, Hello, Refusal, Stage};
use crate::connection::gossip;
use crate::connection::limits::ConnectionClass;
use crate::connection::transport::{Address, Connection};
use crate::control::Exit;
use crate::endpoint::driver::Driver;
use crate::event::Event;
use crate::host::{Conn, Host};

/// How often the warning about one set of other round parameters is repeated.
const MISMATCH_PAUSE: Duration = Duration::from_secs(60);
/// The limit for such warnings in that time, because any peer can cause one.
const MISMATCHES_MAX: usize = 8;

impl<H: Host> Endpoint<H> {
    /// The address that this node announces, if it takes part in gossip.
    pub fn address(&self) -> Option<&Address> {
        self.listener.as_ref().map(|listener| &listener.address)
    }

    /// Accepts a connection, if there is room for it, and sends the hello.
    pub(super) fn connected(&mut self, driver: &mut dyn Driver<H>, connection: Conn<H>) {
        let (peer, exporter) = (connection.peer(), connection.exporter());
        let (now, id) = (self.host.now(), self.links.number());
        if connection.dialled().is_none() {
            let known = standing(driver, &self.members, &peer);
            match self.links.limits.arrive(now, id, peer, connection.origin(), known) {
                Ok(None) => {}
                Ok(Some(slow)) => {
                    if let Some(entry) = self.links.get(slow) {
                        self.rejected("hello", "overdue", entry.peer);
                    }
                    self.overload.add(now, 1);
                    self.closed(driver, slow, None);
                }
                Err(full) => {
                    self.rejected("link", full.name(), peer);
                    self.overload.add(now, 1);
                    return connection.close(0);
                }
            }
        }
        let present = Present { address: self.address().cloned(), ..driver.present() };
        self.links.add(now, id, connection.clone(), present.log);
        let mut hello = self.own.hello(&exporter, &peer, present);
        hello.attestation = self.evidence(&exporter, &peer);
        self.links.send(id, &Frame::Hello(Box::new(hello)));
        self.show_credential(id, &exporter);
        drop(H::Runtime::spawn(read(id, connection, self.inbox.arrivals.clone())));
    }

    /// Moves peers that have become members or clients out of the quota and the limits for unregistered peers.
    pub(super) fn promote_connections(&mut self, driver: &dyn Driver<H>) {
        let promoted = self.links.limits.promote(|peer| standing(driver, &self.members, peer));
        promoted.into_iter().filter_map(|id| self.links.get(id)).for_each(|entry| entry.connection.reserve());
        self.lift_limits(driver);
    }

    /// Asks the driver's `sends_batches` again for each linked server and aggregator.
    pub fn lift_limits(&self, driver: &dyn Driver<H>) {
        for role in [Role::Server, Role::Aggregator] {
            let unlimited = self.links.peers(role).filter(|peer| self.is_unlimited(driver, peer, role));
            unlimited.filter_map(|peer| self.links.link(&peer)).for_each(|link| link.connection.trust());
        }
    }

    /// Whether a peer is exempt from the transport's limits for a client.
    fn is_unlimited(&self, driver: &dyn Driver<H>, peer: &PeerId, role: Role) -> bool {
        self.is_proven(role)
            || driver.sends_batches(self, peer, role) && self.host.checks().enforce(Check::BatchesAllowed)
    }

    /// Checks the peer's hello.
    pub(super) fn greeted(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        peer: PeerId,
        hello: Hello,
    ) {
        let Some(entry) = self.links.get(id) else { return };
        let (exporter, params) = (entry.connection.exporter(), hello.params);
        // A client chooses whom it listens to. It is dialled only by mistake, or by a stranger.
        let is_uninvited = self.own.role == Role::Client && entry.connection.dialled().is_none();
        let bars = |role| if is_uninvited { Some(Refusal::Role) } else { driver.bars(&peer, role) };
        match hear(&self.own, hello, &exporter, &peer, bars, self.host.checks()) {
            Ok(heard) => self.examine(driver, id, peer, &exporter, heard),
            Err(reason) => {
                if reason == Refusal::Parameters {
                    self.note_mismatch(id, peer, params);
                }
                self.refuse(driver, id, peer, reason);
            }
        }
    }

    /// Logs which settings differ from a peer's. Both ends check each other's hello, so both do this.
    fn note_mismatch(&mut self, id: ConnectionId, peer: PeerId, params: RoundParams) {
        if let Some(entry) = self.links.get_mut(id) {
            entry.other_params = Some(params);
        }
        let now = self.host.now();
        self.other_params.retain(|_, warned| now.since(*warned) < MISMATCH_PAUSE);
        if self.other_params.len() < MISMATCHES_MAX && !self.other_params.contains_key(&params) {
            self.other_params.insert(params, now);
            let text =
                format!("peer={} has different round parameters: {}", peer.short(), self.mismatch(&params));
            self.host.observe(Event::Warned(text));
        }
    }

    /// The settings that differ from a peer's, and where this node's come from.
    fn mismatch(&self, params: &RoundParams) -> String {
        let source = if self.config.descriptor.is_some() { " (here, from ZIPNET_DESCRIPTOR)" } else { "" };
        format!("{}{source}", parameter_differences(&self.own.params, params))
    }

    /// Whether a peer whose hello was accepted has proven the committee secret to this node.
    pub(super) fn is_proven(&self, role: Role) -> bool {
        role == Role::Server && self.own.committee_secret.is_some()
    }

    /// The connection quota of a peer whose hello was accepted.
    pub(super) fn standing(&self, driver: &dyn Driver<H>, peer: &PeerId, role: Role) -> ConnectionClass {
        let known = standing(driver, &self.members, peer);
        if self.is_proven(role) { known.min(ConnectionClass::Newcomer) } else { known }
    }

    /// Continues the handshake after the hello and the attestation evidence have passed.
    pub(super) fn admit_peer(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        peer: PeerId,
        heard: Heard,
        judged: Option<Judged>,
    ) {
        let Some(entry) = self.links.get(id) else { return };
        let dialled = entry.connection.dialled().is_some();
        let hello = heard.hello();
        let arrival =
            Arrival { connection: id, incarnation: hello.incarnation, succession: hello.succession, dialled };
        // The peer's first message may overtake its welcome, so this cannot wait until the link is up.
        if self.is_unlimited(driver, &peer, hello.role) {
            entry.connection.trust();
        }
        let known = self.standing(driver, &peer, hello.role);
        if known != ConnectionClass::Stranger {
            entry.connection.reserve();
        }
        if let Err(full) = self.links.limits.settle(id, known) {
            self.rejected("link", full.name(), peer);
            self.overload.add(self.host.now(), 1);
            return self.refuse(driver, id, peer, Refusal::Full);
        }
        let logs = driver.compare_logs(self, peer, hello);
        if logs == Verdict::Yield {
            return;
        }
        let asks = self.asks_of(driver, &peer, judged.is_some());
        match admit(heard, asks, judged, logs, self.host.checks()) {
            Ok(admitted) => {
                if let Some(entry) = self.links.get_mut(id) {
                    entry.admit(admitted);
                }
            }
            Err(reason) => return self.refuse(driver, id, peer, reason),
        }
        let mut orders = Vec::new();
        self.duplicates.arrive(self.host.now(), peer, arrival, self.host.checks(), &mut orders);
        self.obey(driver, orders);
    }

    pub(super) fn refuse(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        peer: PeerId,
        reason: Refusal,
    ) {
        self.host.observe(Event::PeerRefused { peer, reason });
        self.links.send(id, &Frame::HelloRefused { reason });
        // The peer may be refusing this node as well. Wait for its answer, so that both ends log the reason.
        match self.links.get_mut(id) {
            Some(entry) if matches!(entry.stage(), Stage::Fresh | Stage::Examined) => entry.refuse(),
            Some(_) | None => self.closed(driver, id, None),
        }
    }

    /// Handles a refusal by a peer. The node exits if most of the deciding peers do so before it was accepted.
    pub(super) fn refused_by(
        &mut self,
        driver: &mut dyn Driver<H>,
        id: ConnectionId,
        peer: PeerId,
        reason: Refusal,
    ) {
        self.host.observe(Event::RefusedByPeer { peer, reason });
        let address = self.links.get(id).and_then(|entry| entry.connection.dialled());
        let dialled = address.is_some();
        if matches!(reason, Refusal::Full | Refusal::Attestation)
            && let Some(dial) = address.and_then(|address| self.dials.get_mut(&address))
        {
            // Neither reason goes away soon. The jitter keeps refused nodes from retrying all at once.
            let jitter = Duration::from_millis(self.random.below(1_000));
            dial.next = self.host.now().after(BACKOFF_MAX.saturating_add(jitter));
        }
        // A peer that is known only from gossip or from a saved address does not speak for the committee.
        let deciding = self.deciding_peers(driver);
        let is_named = self.is_bootstrap_peer(&peer) || deciding.servers.contains(&peer);
        if (dialled && is_named) || !self.host.checks().enforce(Check::NamedJudges) {
            let is_alone = self.links.peers(Role::Server).next().is_none();
            if reason == Refusal::Retired && is_alone && driver.waits_to_register() {
                self.admission.reopen();
            }
            self.admission.refused(peer, reason);
            self.admission.count(&deciding);
            if let Some((reason, code)) = self.admission.verdict() {
                // An older release refuses a coded node for its wire version, but the layout is the cause.
                let explanation = match self.links.get(id).and_then(|entry| entry.other_params) {
                    Some(params) => format!(
                        "refused by the committee: the round parameters differ: {}; correct them and start \
                         again, no state is lost",
                        self.mismatch(&params)
                    ),
                    None => self.explain_refusal(driver, reason),
                };
                let due = self.host.now().after(REFUSAL_GRACE);
                self.pending_exit.get_or_insert((due, Exit { code, reason: explanation }));
                self.exit_if_refused();
            }
        }
        let role = self.links.get(id).and_then(|entry| entry.role());
        // A client may know its aggregator only from a server.
        let is_own_aggregator = (self.own.role, role) == (Role::Client, Some(Role::Aggregator))
            && matches!(reason, Refusal::Attestation | Refusal::DuplicateIdentity | Refusal::Full)
            && self.is_introduced(&peer, Role::Aggregator);
        if is_named || self.members.contains(&peer) || is_own_aggregator {
            self.refusals.insert(peer, (reason, role, self.host.now()));
        }
        self.closed(driver, id, None);
    }

    /// The peers of which a majority must refuse this node before it exits: its pinned servers, counted by operator.
    /// A node without pins asks its bootstrap peers, and a server also the servers of its log that it can dial.
    fn deciding_peers(&self, driver: &dyn Driver<H>) -> Pins {
        if ![Check::MostRefuse, Check::NamedJudges].into_iter().all(|check| self.host.checks().enforce(check))
        {
            return Pins::default();
        }
        let mut local = BTreeSet::new();
        if self.own.role != Role::Server {
            local.extend(&self.pins);
            let stated = self.statements.as_ref().map(|statements| statements.current.pins(&local));
            if let Some(pins) = stated.filter(|pins| !pins.servers.is_empty()) {
                return pins;
            }
        }
        if local.is_empty() {
            let servers = driver.servers_of_log();
            local.extend(self.places().map(|(peer, _)| peer).filter(|peer| servers.contains(peer)));
            local.extend(self.config.bootstrap.iter().map(|named| named.peer));
            local.remove(&self.own.peer);
        }
        Pins { servers: local.iter().copied().collect(), local, ..Pins::default() }
    }

    /// Counts a verified header or record as acceptance, because a client behind a relay never meets a server.
    pub(super) fn note_acceptance(&mut self, report: &Report) {
        if matches!(report, Report::Enrolled { .. } | Report::RecordSeen { .. })
            && self.host.checks().enforce(Check::MostRefuse)
        {
            self.admission.takes_part();
        }
    }

    /// Ends a node that the committee has refused, once all its bootstrap peers have answered or had the time to.
    pub(super) fn exit_if_refused(&mut self) {
        let has_answered = |peer: &PeerId| {
            *peer == self.own.peer || self.admission.has_refused(peer) || self.links.is_linked(peer)
        };
        let is_decided = |(due, _): &mut (Time, Exit)| {
            *due <= self.host.now()
                || self.config.bootstrap.iter().all(|named| has_answered(&named.peer))
                || !self.host.checks().enforce(Check::NamedJudges)
        };
        if let Some((_, exit)) = self.pending_exit.take_if(is_decided)
            && self.admission.verdict().is_some()
        {
            self.exit(exit.code, exit.reason);
        }
    }

    /// The exit message of a node that the committee has refused.
    pub fn explain_refusal(&self, driver: &dyn Driver<H>, reason: Refusal) -> String {
        let hint = match self.config.derivations.committee {
            _ if reason != Refusal::GroupProof => "",
            Derivation::NotText => "",
            Derivation::Standard | Derivation::Detect(_) => {
                ". If the secret is correct and was used with release d345382, set \
                 ZIPNET_COMMITTEE_SECRET_DERIVATION=legacy; if this server's ZIPNET_SECRET is a text \
                 secret from that release, also set ZIPNET_SECRET_DERIVATION=legacy"
            }
            Derivation::Legacy => {
                ". If the secret is correct and was never used with release d345382, set \
                 ZIPNET_COMMITTEE_SECRET_DERIVATION=standard"
            }
        };
        let explained = driver.explain_refusal(reason).unwrap_or_else(|| format!("{reason}{hint}"));
        format!("refused by the committee: {explained}")
    }

    /// Carries out the decisions about connections with the same identity.
    pub(super) fn obey(&mut self, driver: &mut dyn Driver<H>, orders: Vec<Order>) {
        for order in orders {
            match order {
                Order::Use(id) => {
                    if let Some(entry) = self.links.get_mut(id) {
                        entry.take_up();
                        self.links.send(id, &Frame::Welcome);
                        self.establish(driver, id);
                    }
                }
                Order::Challenge(id, nonce) => {
                    if let Some(entry) = self.links.get(id) {
                        self.host.observe(Event::Challenged { peer: entry.peer });
                        self.links.send(id, &Frame::Ping { nonce });
                    }
                }
                Order::CloseSpare(id) => self.drop_connection(driver, id, Some(Farewell::Spare)),
                Order::CloseGhost(id) => self.drop_connection(driver, id, Some(Farewell::Replaced)),
                Order::Refuse(id) => {
                    if let Some(peer) = self.links.get(id).map(|entry| entry.peer) {
                        self.refuse(driver, id, peer, Refusal::DuplicateIdentity);
                    }
                }
            }
        }
    }

    /// Handles the peer's welcome, which says that it has chosen this connection.
    pub(super) fn welcomed(&mut self, driver: &mut dyn Driver<H>, id: ConnectionId) {
        if let Some(entry) = self.links.get_mut(id) {
            entry.welcome();
            self.establish(driver, id);
        }
    }

    /// Makes a connection a link, once both ends use it.
    fn establish(&mut self, driver: &mut dyn Driver<H>, id: ConnectionId) {
        let Some((peer, role)) = self.links.establish(id) else { return };
        self.decide_access(driver, id);
        if role == Role::Server {
            self.admission.accepted(peer);
        }
        if driver.vouches(self, &peer, role) {
            self.counterparts.ask_again(self.host.now());
        }
        // The quote in the hello may have been replaced since.
        if role == Role::Aggregator
            && let Some(entry) = self.links.get(id)
            && let Some(quote) = self.attesting.quote_since(entry.opened)
        {
            self.show_quote(id, quote);
        }
        self.refusals.remove(&peer);
        self.host.observe(Event::Linked { peer, role });
        self.start_gossip(driver, peer, role);
        if role != Role::Client {
            self.links.send(id, &Frame::PeersWanted { have: self.book.digest() });
        }
        self.request_statements(&peer);
        self.request_shorter_forms(id);
        self.announce_lists(id, role);
        driver.linked(self, id, peer, role);
        self.feed(driver, Input::Linked { peer, role });
        for id in driver.spare_links(self, role) {
            self.closed(driver, id, Some(Farewell::Spare));
        }
    }

    /// Closes a connection, or cleans up after one that broke.
    pub fn closed(&mut self, driver: &mut dyn Driver<H>, id: ConnectionId, reason: Option<Farewell>) {
        let Some(peer) = self.links.get(id).map(|entry| entry.peer) else { return };
        self.drop_connection(driver, id, reason);
        let mut orders = Vec::new();
        self.duplicates.closed(peer, id, &mut orders);
        self.obey(driver, orders);
    }

    /// Like [`Self::closed`], for a connection that the duplicate check has already forgotten.
    fn drop_connection(&mut self, driver: &mut dyn Driver<H>, id: ConnectionId, reason: Option<Farewell>) {
        let Some(gone) = self.links.close(id, reason) else { return };
        let peer = gone.peer;
        self.stay_active(self.host.now());
        if gone.role != Role::Client {
            self.forget_failed_dials(peer);
        }
        driver.unlinked(self, &gone);
        self.host.observe(Event::Unlinked { peer, role: gone.role, farewell: gone.farewell });
        if self.listener.as_mut().is_some_and(|listener| listener.contacts.remove(&peer)) {
            self.gossip(gossip::Input::Forget { peer });
        }
        self.feed(driver, Input::Unlinked { peer });
    }
}

/// The connection quota of a peer before its hello.
fn standing<H: Host>(driver: &dyn Driver<H>, members: &BTreeSet<PeerId>, peer: &PeerId) -> ConnectionClass {
    if members.contains(peer) {
        ConnectionClass::Member
    } else if driver.is_registered(peer) {
        ConnectionClass::Client
    } else {
        ConnectionClass::Stranger
    }
}
