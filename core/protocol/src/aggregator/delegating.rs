//! The aggregator's side of its [relays](crate::relay): accepts their offers, tracks their clients, assigns them rounds
//! and folds their sums.
//!
//! A client behind a relay has an entry in [`Aggregator::clients`] like any other, so registration, expiry and the
//! allow-list treat both alike.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::paths::Paths;
use super::{Aggregator, Client, LiveRound};
use crate::checks::{Check, Checks};
use crate::machine::{Deadline, Effect, Handled, Job, Outbox, Report};
use crate::signatures::delegation::{Delegation, ROUNDS_MAX};
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{PeerId, Role, Round};
use crate::types::refused::Refused;
use crate::types::time::Time;
use crate::wire;
use crate::wire::message::{Bundle, LiveHeader, Message};
use crate::wire::registry::{CLIENTS_MAX, Changes, ClientRegistry};
use crate::wire::relay::{Assignment, RegistryChange, RelayMessage, Sum};

/// How many assignments for one round a relay may be sent per resend interval, while its clients keep arriving.
const ASSIGNMENTS_PER_RESEND: u32 = 10;

/// Exists only in an aggregator whose operator has listed relays.
#[derive(Debug, Default)]
pub(super) struct Relays {
    listed: BTreeSet<PeerId>,
    gates_clients: bool,
    /// The linked relays whose offers were accepted.
    links: BTreeMap<PeerId, Link>,
    paths: Paths,
    /// The header of the live round, with its signatures.
    live: Option<LiveHeader>,
    /// The newest sum of each relay in that round. It outlasts the relay's link.
    sums: BTreeMap<PeerId, Sum>,
}

#[derive(Debug)]
struct Link {
    delegation: Option<Delegation>,
    /// The keyring is signing a delegation.
    is_signing: bool,
    /// The registry of its last assignment.
    registry: Option<ClientRegistry>,
    /// When it is sent an assignment next.
    due: Time,
    /// The earliest time of another assignment for the same round.
    not_before: Time,
    /// When it was last sent records on request.
    served: Option<Time>,
}

/// The peers that are sent records, disclaimers and farewells: directly linked clients, and relays.
pub(super) fn listeners<'a>(
    clients: &'a BTreeMap<PeerId, Client>,
    relays: Option<&'a Relays>,
) -> impl Iterator<Item = &'a PeerId> + Clone {
    let direct = clients.iter().filter(|(_, client)| !client.is_relayed).map(|(peer, _)| peer);
    direct.chain(relays.into_iter().flat_map(|relays| relays.links.keys()))
}

/// Tells a client that its bundle is refused, through its relay if it has no link of its own.
pub(super) fn refuse_bundle(
    client: PeerId,
    relay: Option<PeerId>,
    reason: Refused,
    last: Option<Bundle>,
    out: &mut Outbox,
) {
    match relay {
        None => out.send(client, &Message::BundleRefused { reason, last }),
        Some(relay) => {
            out.relay([&relay], &RelayMessage::ClientRefused { client, reason, last: last.map(Box::new) });
        }
    }
}

impl Relays {
    /// A new round is live.
    pub(super) fn open(&mut self, live: &LiveHeader) {
        self.paths.begin_round(&live.header, live.header.digest());
        self.live = Some(live.clone());
        self.sums.clear();
    }

    /// The earlier of `deadline` and the next assignment.
    pub(super) fn deadline(&self, deadline: Deadline, now: Time) -> Deadline {
        self.links.values().fold(deadline, |deadline, link| {
            let signing = || link.is_signing.then_some("the signature of a delegation");
            deadline.or_from(now, link.due, "a relay's assignment", signing)
        })
    }

    fn assignment(&self, relay: &PeerId, current: &LiveRound, now: Time) -> Option<Assignment> {
        let link = self.links.get(relay)?;
        let clients = self.paths.clients_of(relay).filter(|place| current.admits(*place));
        Some(Assignment {
            delegation: link.delegation.filter(|delegation| delegation.covers(current.header()))?,
            live: self.live.clone()?,
            clients: Bitmap::from_ones(current.header().clients.count, clients)?,
            remaining_ms: current.remaining(now).as_millis().try_into().unwrap_or(u32::MAX),
            registry: difference(link.registry.as_ref(), current.open_registry()?),
        })
    }
}

impl<C: Checks> Aggregator<C> {
    /// Delegates to these relays. If `gates_clients`, this node requires attestation of clients, and accepts only
    /// relays that do too. Call it before the first link.
    pub fn use_relays(&mut self, listed: BTreeSet<PeerId>, gates_clients: bool) {
        self.relays = Some(Box::new(Relays { listed, gates_clients, ..Relays::default() }));
    }

    /// Each listed relay with the number of clients that it serves; `None` if it is not linked and accepted.
    #[must_use]
    pub fn relays(&self) -> Vec<(PeerId, Option<usize>)> {
        let Some(relays) = &self.relays else { return Vec::new() };
        let mut served = BTreeMap::from_iter(relays.links.keys().map(|relay| (*relay, 0_usize)));
        for relay in self.clients.values().filter_map(Client::via) {
            served.entry(relay).and_modify(|count| *count = count.saturating_add(1));
        }
        relays.listed.iter().map(|relay| (*relay, served.get(relay).copied())).collect()
    }

    /// Whether a peer is a linked relay whose offer was accepted.
    #[must_use]
    pub fn is_relay(&self, peer: &PeerId) -> bool {
        self.relays.as_ref().is_some_and(|relays| relays.links.contains_key(peer))
    }

    /// The relay of a client that has no link of its own.
    #[must_use]
    pub fn relay_of(&self, client: &PeerId) -> Option<PeerId> {
        self.clients.get(client)?.via()
    }

    pub(super) fn relay_offered(&mut self, relay: PeerId, gates_clients: bool, out: &mut Outbox) -> Handled {
        let listed = self.relays.as_mut().filter(|relays| relays.listed.contains(&relay));
        let relays = listed.ok_or(("relay-offered", Refused::AggregatorNotConfigured))?;
        if relays.gates_clients && !gates_clients {
            return Err(("relay-offered", Refused::ParamsMismatch));
        }
        let (due, not_before) = (self.now, self.now);
        let link =
            Link { delegation: None, is_signing: false, registry: None, due, not_before, served: None };
        relays.links.entry(relay).or_insert(link);
        out.relay([&relay], &RelayMessage::Accepted);
        if !self.farewells.is_empty() {
            out.send(relay, &self.retired());
        }
        self.send_disclaimed(relay, Round(0), out);
        Ok(())
    }

    /// If the peer is a relay, forgets its link and the clients behind it.
    pub(super) fn drop_relay(&mut self, relay: &PeerId) {
        if self.relays.as_mut().and_then(|relays| relays.links.remove(relay)).is_some() {
            let behind = self.clients.iter().filter(|(_, client)| client.relay == Some(*relay));
            for client in Vec::from_iter(behind.map(|(peer, _)| *peer)) {
                self.client_left(&client, *relay);
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "every other kind of message is refused")]
    pub(super) fn relay_sent(&mut self, relay: PeerId, bytes: &[u8], out: &mut Outbox) -> Handled {
        let malformed = |_| ("message", Refused::Malformed);
        match RelayMessage::decode(bytes).transpose().map_err(malformed)? {
            Some(RelayMessage::Clients { joined, left }) => {
                left.iter().for_each(|client| self.client_left(client, relay));
                for bundle in joined {
                    let client = bundle.peer;
                    if let Err((kind, reason)) = self.client_joined(bundle, relay, out) {
                        // A relay verifies the bundles that it reports, so a bad signature is attributed to the relay.
                        out.refuse(
                            kind,
                            reason,
                            if reason == Refused::BadSignature { relay } else { client },
                        );
                    }
                }
            }
            Some(RelayMessage::Sum(sum)) => self.sum(relay, sum, out).map_err(|reason| ("sum", reason))?,
            Some(_) => return Err(("message", Refused::WrongRole)),
            None => {
                let link = self.relays.as_mut().and_then(|relays| relays.links.get_mut(&relay));
                let link = link.expect("a relay's message is handled, but the relay is not linked");
                match wire::decode(bytes).map_err(malformed)? {
                    Message::RegistryWanted => link.registry = None,
                    Message::RecordsWanted { from } => {
                        if link.served.is_none_or(|at| at.after(self.config.resend) <= self.now) {
                            link.served = Some(self.now);
                            self.records.answer(relay, from, out);
                            self.send_disclaimed(relay, from, out);
                        }
                    }
                    _ => return Err(("message", Refused::WrongRole)),
                }
            }
        }
        Ok(())
    }

    /// Records a relay's claim to a client. The newest claim wins, but a direct link takes precedence over any relay.
    fn client_joined(&mut self, bundle: Bundle, relay: PeerId, out: &mut Outbox) -> Handled {
        let peer = bundle.peer;
        if self.clients.len() >= index(CLIENTS_MAX) && !self.clients.contains_key(&peer) {
            return Err(("bundle", Refused::TooMany));
        }
        let client =
            self.clients.entry(peer).or_insert_with(|| Client { is_relayed: true, ..Client::default() });
        client.relay = Some(relay);
        if client.is_relayed {
            self.absent.remove(&peer);
            self.show(peer, out);
        }
        self.client_bundle(peer, bundle, out)
    }

    fn client_left(&mut self, peer: &PeerId, relay: PeerId) {
        if let Some(client) = self.clients.get_mut(peer).filter(|client| client.relay == Some(relay)) {
            client.relay = None;
            if client.is_relayed {
                self.remove_client(peer);
            }
        }
    }

    fn sum(&mut self, relay: PeerId, sum: Sum, out: &mut Outbox) -> Result<(), Refused> {
        let relays = self.relays.as_mut().expect("a relay's sum is handled, but no relays are configured");
        let current = self.current.as_mut().filter(|current| current.digest() == sum.header);
        let current = current.ok_or(Refused::WrongHeader)?;
        let is_its_own = |place: u32| relays.paths.has(place, &relay);
        if !sum.participants.iter_ones().all(is_its_own) && self.checks.enforce(Check::OnePath) {
            return Err(Refused::RefusedClient);
        }
        let added = current.add_sum(&sum, relays.sums.get(&relay))?;
        for (place, reason) in sum.declined.iter().filter(|(place, _)| is_its_own(*place)) {
            current.decline_at(*place, *reason);
        }
        let (round, participants) = (current.header().round, sum.participants.count_ones());
        out.report(Report::SumFolded { relay, round, participants, added });
        relays.sums.insert(relay, sum);
        Ok(())
    }

    /// Sends the live header to every known client, directly or through its relay's assignment.
    pub(super) fn show_to_all(&mut self, out: &mut Outbox) {
        let Some(current) = &self.current else { return };
        let Some(relays) = &mut self.relays else {
            return self.clients.keys().for_each(|peer| current.show(*peer, out));
        };
        relays.links.values_mut().for_each(|link| link.due = self.now);
        // Both are in the order of peer ids, so one pass finds all places.
        let mut places =
            current.registry().into_iter().flat_map(ClientRegistry::iter).zip(0_u32..).peekable();
        for (peer, client) in &self.clients {
            while places.next_if(|((registered, _), _)| *registered < peer).is_some() {}
            let (place, via) = (places.next_if(|((registered, _), _)| *registered == peer), client.via());
            let takes_path =
                |(_, place)| relays.paths.assign(place, via.unwrap_or(self.config.me), &self.checks);
            if place.is_none_or(takes_path) && via.is_none() {
                current.show(*peer, out);
            }
        }
    }

    /// Sends the live header to a client on its current path, unless it has another path in this series.
    pub(super) fn show(&mut self, peer: PeerId, out: &mut Outbox) {
        let via = self.relay_of(&peer);
        if !self.takes_path(&peer, via.unwrap_or(self.config.me)) {
            return;
        }
        match via {
            None => self.current.iter().for_each(|current| current.show(peer, out)),
            Some(relay) => {
                // The relay itself shows the header to clients that are not registered.
                let is_registered = self.place_of(&peer).is_some();
                let link = self.relays.as_mut().and_then(|relays| relays.links.get_mut(&relay));
                if let Some(link) = link.filter(|_| is_registered) {
                    link.due = link.due.min(link.not_before.max(self.now));
                }
            }
        }
    }

    /// Gives a client this path in the live series. False if it has another one.
    pub(super) fn takes_path(&mut self, client: &PeerId, path: PeerId) -> bool {
        let place = self.relays.as_ref().and_then(|_| self.place_of(client));
        let assignable = self.relays.as_mut().zip(place);
        assignable.is_none_or(|(relays, place)| relays.paths.assign(place, path, &self.checks))
    }

    fn place_of(&self, client: &PeerId) -> Option<u32> {
        self.current.as_ref()?.place_of(client)
    }

    /// Takes a signed delegation from the keyring.
    pub(super) fn delegated(&mut self, delegation: Delegation, out: &mut Outbox) {
        let Delegation { relay, first, last, .. } = delegation;
        if let Some(link) = self.relays.as_mut().and_then(|relays| relays.links.get_mut(&relay)) {
            (link.delegation, link.is_signing) = (Some(delegation), false);
            out.report(Report::RelayDelegated { relay, first, last });
        }
    }

    /// Sends the assignments that are due, or first has their delegations signed.
    pub(super) fn assign_relays(&mut self, out: &mut Outbox) {
        let Some(relays) = &mut self.relays else { return };
        let (now, open) = (self.now, self.current.as_ref().filter(|it| it.open_registry().is_some()));
        let due = relays.links.iter().filter(|(_, link)| link.due <= now && !link.is_signing);
        for relay in Vec::from_iter(due.map(|(relay, _)| *relay)) {
            let assignment = open.and_then(|current| relays.assignment(&relay, current, now));
            let Some(link) = relays.links.get_mut(&relay) else { continue };
            match (open, assignment) {
                (None, _) => link.due = Time::NEVER,
                (Some(current), None) => {
                    link.is_signing = true;
                    let (log, first) = (current.header().log, current.header().round);
                    let last = Round(first.0.saturating_add(ROUNDS_MAX - 1));
                    out.push(Effect::Work(Job::Delegate { log, relay, first, last }));
                }
                (Some(current), Some(assignment)) => {
                    let pause = self.config.resend.checked_div(ASSIGNMENTS_PER_RESEND).unwrap_or_default();
                    (link.due, link.not_before) = (Time::NEVER, now.after(pause));
                    link.registry = current.open_registry().cloned();
                    out.relay([&relay], &RelayMessage::Assignment(Box::new(assignment)));
                }
            }
        }
    }

    pub(super) fn check_state_of_relays(&self, linked: &BTreeMap<PeerId, Role>) {
        let Some(relays) = &self.relays else { return };
        relays.paths.check_state(&self.checks);
        for (relay, link) in &relays.links {
            assert!(
                linked.contains_key(relay) && relays.listed.contains(relay),
                "relay {relay} is used although it is unlinked or unlisted"
            );
            assert!(
                link.delegation.is_none_or(|it| it.relay == *relay),
                "relay {relay} holds another relay's delegation"
            );
        }
        let Some(current) = &self.current else { return };
        assert_eq!(
            relays.live.as_ref().map(|it| &it.header),
            Some(current.header()),
            "the header sent to relays is not that of the live round"
        );
        for sum in relays.sums.values() {
            let is_folded = sum.participants.is_subset(current.participants().bitmap());
            assert!(
                sum.header == current.digest() && is_folded,
                "a relay's sum is kept, but is not in the fold of round {}",
                current.header().round
            );
        }
    }
}

/// The change that turns a relay's `old` registry into the `new` one.
fn difference(old: Option<&ClientRegistry>, new: &ClientRegistry) -> RegistryChange {
    let earlier = old.cloned().unwrap_or_default();
    let Changes { registered, removed } = new.changes_since(&earlier);
    RegistryChange {
        is_full: old.is_none(),
        register: registered.into_iter().cloned().collect(),
        expire: removed.iter().map(|bundle| (bundle.peer, bundle.epoch)).collect(),
    }
}
