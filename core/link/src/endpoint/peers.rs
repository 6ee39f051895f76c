//! Peer discovery: signed address entries, gossip and dialling.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use bytes::Bytes;
use zipnet_core::checks::{Check, Checks as _};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

use super::dial::{BACKOFF_MAX, Dial};
use super::inbox::LoopEvent;
use super::{Endpoint, HOUSEKEEPING};
use crate::config::tuning::count;
use crate::connection::frame::{FRAME_BYTES_MAX, Frame};
use crate::connection::gossip::book::{
    BOOK_LEN_MAX, DIGEST_LEN_MAX, ENTRIES_LEN_MAX, EntryRefused, PeerEntry, Source,
};
use crate::connection::rate_limit::{Rate, RequestKind};
use crate::connection::transport::{ADDRESS_LEN_MAX, Address, Channel, Connection, LinkError};
use crate::endpoint::driver::{Driver, Peers};
use crate::event::Event;
use crate::host::{Conn, Host};
use crate::state_files::statement_store::Statements;
use crate::status::CONNECT_TIMEOUT;
use crate::{connection::gossip, state_files::remembered};

/// The longest interval between checks for address changes to save.
pub(super) const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// The shortest interval between renewals of the own entry. Each adds two to the sequence, which must not outrun the clock:
/// the next process starts from the clock, and peers would ignore its entries.
pub(super) const RENEWAL_MIN: Duration = Duration::from_secs(2);

/// Entries accepted from a trusted peer per announce interval: a whole book. The sender's own entry and those of members
/// have a separate budget, so that unknown peers cannot crowd them out.
const TRUSTED_BURST: usize = BOOK_LEN_MAX;
/// The budget for entries of members when the sender is not trusted, unless there are more members than that.
const MEMBERS_BURST: usize = 64;
/// The budget for entries of unknown peers when the sender is not trusted.
const UNTRUSTED_BURST: usize = 16;

/// The longest encoding of a number in a frame.
const NUMBER_BYTES_MAX: usize = 10;
/// The size of an entry without its address: peer, instance, length-prefixed signature, role, sequence and address
/// length.
const ENTRY_BYTES_MAX: usize = 32 + 32 + 65 + 1 + NUMBER_BYTES_MAX + 3;

const _: () = assert!(
    ENTRIES_LEN_MAX * (ADDRESS_LEN_MAX + ENTRY_BYTES_MAX) < FRAME_BYTES_MAX,
    "the entries fit a frame, however long the addresses are"
);
const _: () = assert!(DIGEST_LEN_MAX * (32 + NUMBER_BYTES_MAX) < FRAME_BYTES_MAX, "so does a request");
const _: () = assert!(
    BACKOFF_MAX.as_secs() < CONNECT_TIMEOUT.as_secs(),
    "a dial is retried before the connect timeout"
);
const _: () = assert!(
    HOUSEKEEPING.as_millis() < SAVE_INTERVAL.as_millis(),
    "HOUSEKEEPING is not shorter than SAVE_INTERVAL"
);
const _: () = assert!(MEMBERS_BURST < TRUSTED_BURST, "trusted peers have the larger budget");

impl<H: Host> Endpoint<H> {
    /// The peers that the operator named: bootstrap peers, uplinks, pins, a descriptor's servers and a server's
    /// aggregator.
    fn named(&self) -> impl Iterator<Item = PeerId> + '_ {
        self.config
            .bootstrap
            .iter()
            .chain(&self.uplinks)
            .map(|peer| peer.peer)
            .chain(self.pins.iter().copied())
            .chain(self.stated_servers())
    }

    /// Whether the operator named this peer in any setting.
    pub fn is_named(&self, peer: &PeerId) -> bool {
        self.named().any(|named| named == *peer)
    }

    pub(super) fn is_bootstrap_peer(&self, peer: &PeerId) -> bool {
        self.config.bootstrap.iter().any(|named| named.peer == *peer)
    }

    /// Whether the operator named a peer, or a trusted peer introduced it. If the operator named none, any server or
    /// aggregator counts. Nodes that cannot check the committee secret trust these peers.
    pub fn is_introduced(&self, peer: &PeerId, role: Role) -> bool {
        role != Role::Client
            && (self.is_named(peer) || self.book.hands_on(peer) || self.named().next().is_none())
    }

    /// Whether this node is linked with a server that it trusts to introduce the others.
    pub fn has_trusted_server(&self, driver: &dyn Peers<H>) -> bool {
        self.links.peers(Role::Server).any(|peer| driver.vouches(self, &peer, Role::Server))
    }

    /// Updates the set of members, and starts gossip with the peers that have become trusted.
    pub(super) fn review_members(&mut self, driver: &dyn Driver<H>, now: Time) {
        self.rate_limiter.expire(now);
        let mut members = driver.members();
        members.extend(self.named());
        members.remove(&self.own.peer);
        if members != self.members {
            self.members.clone_from(&members);
            if let Some(listener) = &mut self.listener {
                listener.gossip.set_members(members.clone());
            }
            let fresh = self.book.set_precious(members);
            self.spread(&fresh, |_, _| true);
        }
        let Some(listener) = &self.listener else { return };
        let new = self.links.listeners().filter(|(peer, _)| !listener.contacts.contains(peer));
        for (peer, role) in Vec::from_iter(new.map(|(peer, hello)| (*peer, hello.role))) {
            self.start_gossip(driver, peer, role);
        }
    }

    /// Announces this node to a linked peer whose gossip it trusts.
    pub(super) fn start_gossip(&mut self, driver: &dyn Driver<H>, peer: PeerId, role: Role) {
        if driver.vouches(self, &peer, role)
            && let Some(listener) = &mut self.listener
        {
            listener.contacts.insert(peer);
            self.gossip(gossip::Input::Announce { peer });
        }
    }

    pub(super) fn is_renewal_due(&self, now: Time) -> bool {
        if self.config.announce_interval >= RENEWAL_MIN {
            return self.announce_at <= now;
        }
        self.book.announced_at().is_some_and(|at| now.since(at) >= RENEWAL_MIN)
    }

    /// Signs and sends a listening node's own entry. A stopping node withdraws its address. Clients get only changes.
    pub(super) fn announce(&mut self) {
        let Some(address) = self.address() else { return };
        let address = (!self.stopping).then(|| address.clone());
        let sequence = self.choose_sequence();
        let entry = PeerEntry::sign(&self.identity, self.own.instance, self.own.role, address, sequence);
        let is_change = !self.book.is_renewal(&entry);
        self.book.announce(self.host.now(), entry.clone());
        self.spread(&[entry], |_, role| is_change || role != Role::Client);
    }

    /// A withdrawal is odd and any other entry even, so that a process which starts within the same second does not
    /// repeat the sequence of a withdrawal. Peers would see no difference, and keep the withdrawal.
    fn choose_sequence(&self) -> u64 {
        let next = self.book.next_sequence();
        if self.stopping {
            return next | 1;
        }

        // Renewals stay behind the clock, because clients ignore a withdrawal that is ahead of it.
        let is_first = self.book.announced_at().is_none();
        let lag = if is_first { 0 } else { RENEWAL_MIN.as_secs() };
        let from_clock = self.host.wall_clock().saturating_sub(lag);
        next.max(from_clock).saturating_add(1) & !1
    }

    /// Whether this is a client, and the entry is a withdrawal that may outrank the address of its signer's next process.
    /// Other nodes return such an entry to that process, which then outbids it. Clients forward nothing.
    fn is_early_withdrawal(&self, entry: &PeerEntry) -> bool {
        self.listener.is_none() && entry.address.is_none() && entry.sequence > self.host.wall_clock()
    }

    /// Asks every linked server and aggregator for entries and statements if any may be missing. Otherwise a listening
    /// node asks one of them, which repairs a lost frame.
    pub(super) fn pull(&mut self, now: Time) {
        let mut peers = Vec::from_iter(self.links.listeners().map(|(peer, _)| *peer));
        if self.book.is_current(now) && !self.statements.as_ref().is_some_and(Statements::is_behind) {
            if self.listener.is_none() || peers.is_empty() {
                return;
            }
            let chosen = count(self.random.below(peers.len() as u64));
            peers = vec![peers[chosen]];
        }
        let frame: Bytes = Frame::PeersWanted { have: self.book.digest() }.encode().into();
        for peer in &peers {
            self.links.send_to(peer, Channel::Control, frame.clone());
            self.request_statements(peer);
        }
    }

    /// Sends entries to each linked peer for which `needs` is true. Clients forward nothing.
    fn spread(&self, entries: &[PeerEntry], needs: impl Fn(&PeerId, Role) -> bool) {
        if self.listener.is_none() {
            return;
        }
        for frame in Frame::peers(entries) {
            let frame: Bytes = frame.encode().into();
            for (peer, _) in self.links.linked().filter(|(peer, hello)| needs(peer, hello.role)) {
                self.links.send_to(peer, Channel::Control, frame.clone());
            }
        }
    }

    pub(super) fn learn(&mut self, driver: &dyn Driver<H>, from: PeerId, entries: Vec<PeerEntry>) {
        let now = self.host.now();
        let Some(role) = self.links.hello(&from).map(|hello| hello.role) else { return };
        if role == Role::Client {
            return self.rejected("peer-entry", EntryRefused::WrongRole.name(), from);
        }
        let source = Source { from, vouches: driver.vouches(self, &from, role) };
        let (mut fresh, mut learned) = (Vec::new(), false);
        let was_known = self.book.get(&from).is_some();
        for entry in entries {
            if self.is_early_withdrawal(&entry) {
                continue;
            }
            if self.book.is_news(&entry)
                && let Err(reason) = self.admit_entry(driver, now, source, role, &entry)
            {
                self.rejected("peer-entry", reason, from);
                continue;
            }
            // Clients may have dropped the entry of a peer that was away, although this node still has it.
            let has_returned =
                self.listener.is_some() && entry.peer == from && self.book.has_missed_renewal(&from, now);
            let is_renewal = self.book.is_renewal(&entry) && !has_returned;
            let next = self.book.next_sequence();
            let before = H::FOLLOWS.then(|| self.book.before(&entry));
            let received = self.book.receive_with(self.host.checks(), now, entry.clone(), source);
            self.book.check_state_after_entry(before.as_ref(), &entry, source);
            match received {
                Ok(()) if is_renewal => {}
                Ok(()) if self.book.hands_on(&entry.peer) => fresh.push(entry),
                Ok(()) => learned = true,
                // An earlier process's entry outranks this one's. Two running processes must not outbid each other forever.
                Err(EntryRefused::Own)
                    if self.book.next_sequence() > next && (entry.address.is_none() || !self.has_outbid) =>
                {
                    self.has_outbid = true;
                    self.announce();
                }
                // Duplicates are normal in gossip.
                Err(EntryRefused::Own | EntryRefused::Stale) => {}
                Err(reason) => self.rejected("peer-entry", reason.name(), from),
            }
        }
        if learned || !fresh.is_empty() {
            // Servers all link with each other, so one needs an introduction to the rest only when it is new.
            let introduces = !was_known && fresh.iter().any(|entry| entry.peer == from);
            let is_relayed = (role, self.own.role) == (Role::Server, Role::Server) && !introduces;
            self.spread(&fresh, |peer, role| *peer != from && !(is_relayed && role == Role::Server));
            self.stay_active(now);
            self.dial(driver, now);
        }
    }

    /// Filters and rate-limits an entry by sender and subject, before its signature is verified.
    fn admit_entry(
        &mut self,
        driver: &dyn Driver<H>,
        now: Time,
        source: Source,
        role: Role,
        entry: &PeerEntry,
    ) -> Result<(), &'static str> {
        let own = entry.peer == source.from;
        if own && entry.role != role {
            return Err(EntryRefused::WrongRole.name());
        }
        let has_priority = own || entry.peer == self.own.peer || self.book.is_precious(&entry.peer);
        // Servers link with each other directly, so they accept introductions from trusted peers only.
        if !has_priority && !source.vouches && !driver.accepts_hearsay() {
            return Err("stranger");
        }
        let kind = if has_priority { RequestKind::Member } else { RequestKind::Stranger };
        let most = match (source.vouches, has_priority) {
            (true, _) => TRUSTED_BURST,
            (false, true) => self.members.len().clamp(MEMBERS_BURST, TRUSTED_BURST),
            (false, false) => UNTRUSTED_BURST,
        };
        let most = u32::try_from(most).unwrap_or(u32::MAX);
        let every = self.config.announce_interval.checked_div(most).unwrap_or(self.config.announce_interval);
        let allowed = self.rate_limiter.take(now, source.from, kind, Rate { most, every });
        if allowed { Ok(()) } else { Err("too-often") }
    }

    pub(super) fn gossip(&mut self, input: gossip::Input) {
        self.gossip_at(self.host.now(), input);
    }

    /// Runs the failure detector's timers. They are multiples of the housekeeping interval, and need no alarm of their
    /// own if both count from the same `now`.
    pub(super) fn tick_gossip(&mut self, now: Time) {
        if self.listener.as_ref().is_some_and(|listener| listener.gossip.deadline() <= now) {
            self.gossip_at(now, gossip::Input::Tick);
        }
    }

    fn gossip_at(&mut self, now: Time, input: gossip::Input) {
        let Some(listener) = &mut self.listener else { return };
        let mut effects = Vec::new();
        listener.gossip.handle(now, input, &mut effects);
        for effect in effects {
            match effect {
                gossip::Effect::Send { to, bytes } => self.links.send_to(&to, Channel::Datagram, bytes),
                gossip::Effect::Alive { peer } => self.host.observe(Event::GossipAlive { peer }),
                gossip::Effect::Dead { peer } => self.host.observe(Event::GossipDead { peer }),
                gossip::Effect::Rejected { from } => self.rejected("gossip", "malformed", from),
            }
        }
    }

    /// Whether the last dial of this address failed.
    pub fn is_unanswered(&self, address: &Address) -> bool {
        self.dials.get(address).is_some_and(Dial::has_failed)
    }

    /// Resets the backoff for a peer whose link has ended. The failures at its addresses came before it dialed this
    /// node, or were those of an earlier identity.
    pub(super) fn forget_failed_dials(&mut self, peer: PeerId) {
        let failed = self.dials.iter().filter(|(it, dial)| dial.has_failed() && self.is_listed_at(it, peer));
        for address in Vec::from_iter(failed.map(|(address, _)| address.clone())) {
            self.dials.entry(address).and_modify(|dial| dial.forget_failures(self.host.now()));
        }
    }

    /// The addresses known at startup, from the configuration and from an earlier process.
    fn initial_addresses(&self) -> impl Iterator<Item = (PeerId, &Address)> {
        let named = self.bootstrap.iter().filter_map(|named| Some((named.peer, named.address.as_ref()?)));
        named.chain(self.remembered.known.iter().map(|(peer, address)| (*peer, address)))
    }

    /// All known addresses, from any source. A peer may have several.
    pub fn places(&self) -> impl Iterator<Item = (PeerId, &Address)> {
        let listed = self.book.iter().filter_map(|entry| Some((entry.peer, entry.address.as_ref()?)));
        self.initial_addresses().chain(listed).chain(self.uplink_addresses())
    }

    fn uplink_addresses(&self) -> impl Iterator<Item = (PeerId, &Address)> {
        self.uplinks.iter().filter_map(|uplink| Some((uplink.peer, uplink.address.as_ref()?)))
    }

    /// Dials every peer that this node needs and is not connected to.
    pub(super) fn dial(&mut self, driver: &dyn Driver<H>, now: Time) {
        if self.stopping {
            return;
        }
        let mut wanted: BTreeSet<(PeerId, Address)> = BTreeSet::new();
        let targets = driver.dial_targets(self);
        let uplinks = self.uplink_addresses().take(driver.uplinks_to_dial(now));
        let uplinks = uplinks.filter(|(peer, _)| !driver.avoids_uplink(self, peer));
        wanted.extend(uplinks.map(|(peer, address)| (peer, address.clone())));
        if targets.servers {
            wanted.extend(self.initial_addresses().map(|(peer, address)| (peer, address.clone())));
        }
        if targets.expired {
            let expired = self
                .remembered
                .last_addresses()
                .filter(|(peer, _)| self.book.iter().all(|entry| entry.peer != *peer));
            wanted.extend(expired.map(|(peer, address)| (peer, address.clone())));
        }
        for entry in self.book.iter() {
            let needed = match entry.role {
                Role::Server => targets.servers,
                Role::Aggregator => targets.aggregators || driver.dials_aggregator(&entry.peer, now),
                Role::Client => false,
            };
            if let (true, Some(address)) = (needed, &entry.address) {
                wanted.insert((entry.peer, address.clone()));
            }
        }
        // After a shutdown of all nodes, nobody can tell this one that they are back. Servers dial each other anyway.
        if targets.expired
            && self.own.role != Role::Server
            && wanted.iter().all(|(_, address)| self.is_unanswered(address))
        {
            wanted.extend(self.remembered.last_addresses().map(|(peer, address)| (peer, address.clone())));
        }
        // Drop unused dial state, or a peer that keeps announcing new addresses would exhaust memory.
        let listed: BTreeSet<&Address> = wanted.iter().map(|(_, address)| address).collect();
        self.dials.retain(|address, dial| dial.is_active(now) || listed.contains(address));
        for (peer, address) in wanted {
            if peer == self.own.peer || self.links.is_connected(&peer) || driver.is_retired(&peer) {
                continue;
            }
            self.stay_active(now);
            let dial = self.dials.entry(address.clone()).or_default();
            if (dial.has_failed() && !self.host.checks().enforce(Check::DialsAgain)) || !dial.begin(now) {
                continue;
            }
            let sought = self.expected_at(&address).collect();
            self.start_dial(now, address, sought);
        }
    }

    pub(super) fn dialled(
        &mut self,
        driver: &mut dyn Driver<H>,
        address: Address,
        result: Result<Conn<H>, LinkError>,
    ) {
        let now = self.host.now();
        let expected = self.expected_at(&address).next();
        // A peer is identified by its key, so another key at its address counts as a failed dial.
        let result = match result {
            Ok(connection) if !self.is_listed_at(&address, connection.peer()) => {
                self.rejected("link", "other-peer", connection.peer());
                connection.close(0);
                Err(LinkError::Unreachable)
            }
            // An already linked node has taken over the expected peer's address. A second connection would replace its
            // first one on every retry.
            Ok(connection) if expected.is_some() && self.links.is_linked(&connection.peer()) => {
                connection.close(0);
                Err(LinkError::Unreachable)
            }
            result => result,
        };
        let dial = self.dials.entry(address.clone()).or_default();
        match result {
            Ok(connection) => {
                dial.answered(now);
                self.connected(driver, connection);
            }
            Err(_) => {
                let failures = dial.failed(now, Duration::from_millis(self.random.below(100)));
                self.host.observe(Event::DialFailed { peer: expected, address });
                if let Some(peer) = expected {
                    driver.dial_failed(peer, failures);
                }
            }
        }
    }

    /// Whether the configuration or the peer's signed entry lists the peer at this address.
    fn is_listed_at(&self, address: &Address, peer: PeerId) -> bool {
        self.peers_at(address).any(|listed| listed == peer)
    }

    /// The unconnected peers that are listed at an address.
    fn expected_at(&self, address: &Address) -> impl Iterator<Item = PeerId> {
        self.peers_at(address).filter(|peer| !self.links.is_connected(peer))
    }

    fn peers_at(&self, address: &Address) -> impl Iterator<Item = PeerId> {
        self.places()
            .chain(self.remembered.last_addresses())
            .filter(move |(_, place)| *place == address)
            .map(|(peer, _)| peer)
    }

    /// The addresses that this node would forward, except its own.
    pub(super) fn addresses(&self) -> BTreeMap<PeerId, Address> {
        let known = self.book.iter().filter(|entry| entry.peer != self.own.peer);
        let known = known.filter(|entry| self.book.hands_on(&entry.peer));
        known.filter_map(|entry| Some((entry.peer, entry.address.clone()?))).collect()
    }

    /// Saves changed addresses for the next process, one background write at a time.
    pub(super) fn save_addresses(&mut self, now: Time) {
        if self.remembered.file.is_under_way() || now < self.remembered.check_at {
            return;
        }
        self.remembered.check_at = now.after(self.config.announce_interval.min(SAVE_INTERVAL));
        let mut addresses = self.addresses();
        let before = H::FOLLOWS.then(|| self.remembered.seen.clone());
        let is_linked = |peer: &PeerId| self.links.is_linked(peer);
        self.remembered.see(&addresses, is_linked);
        self.remembered.check_state(before.as_deref(), &addresses, is_linked);
        let knows_a_server =
            self.book.iter().any(|entry| entry.role == Role::Server && addresses.contains_key(&entry.peer));
        // The book may list only a bootstrap server that is gone, and none of the peers that answer.
        let kept = self.remembered.last_addresses().filter(|(peer, _)| !knows_a_server || is_linked(peer));
        addresses.extend(kept.map(|(peer, address)| (peer, address.clone())));
        if addresses.is_empty() || !self.remembered.file.begin(&addresses) {
            return;
        }
        self.save(remembered::FILE, remembered::text(&addresses), LoopEvent::AddressesSaved);
    }

    pub(super) fn addresses_saved(&mut self, result: io::Result<()>) {
        self.remembered.file.end();
        let was_unsaved = core::mem::replace(&mut self.remembered.is_unsaved, result.is_err());
        let Err(reason) = result else { return };

        self.remembered.file.forget();
        if !was_unsaved {
            self.host.observe(Event::Warned(format!("the address book could not be saved: {reason}")));
        }
    }
}
