//! Limits on inbound connections.
//!
//! Capacity is reserved in this order: committee members and configured peers; servers that have proven the committee
//! secret but are in no log yet; registered clients; unregistered peers. Outbound connections are not counted.
//!
//! - [`PendingHandshakes`]: connections whose peer has not identified itself yet
//! - [`ConnectionLimits`]: all inbound connections

mod pending;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;

pub use self::pending::{PATIENCE, PendingHandshakes, Progress, TurnedAway};
use crate::connection::transport::{ConnectionId, Origin};

/// The limit on inbound connections.
pub const CONNECTIONS_MAX: usize = 16_384;
/// The share reserved for committee members.
pub(crate) const MEMBERS_KEPT: usize = 512;
/// The limit on servers that have proven the committee secret but are in no log.
pub(crate) const NEWCOMERS_MAX: usize = 256;
/// The limit on pending handshakes.
pub(crate) const DOOR_MAX: usize = 1_024;
/// The limit on clients and unregistered peers together.
pub(crate) const OUTSIDERS_MAX: usize = CONNECTIONS_MAX - MEMBERS_KEPT - NEWCOMERS_MAX - DOOR_MAX;
/// The default limit on unregistered peers, which include readers.
pub const STRANGERS_MAX: u32 = 4_096;
/// The highest configurable limit on unregistered peers. The rest is reserved for registered clients.
pub const STRANGERS_MOST: u32 = zipnet_facts::variable::STRANGERS_MOST;
/// The limit per peer: two crossed connections, plus stale ones from its previous processes.
pub const PEER_MAX: usize = 8;
/// One origin may use at most `1 / ADDRESS_SHARE` of the capacity for unregistered peers.
const ADDRESS_SHARE: usize = 4;

const _: () = assert!(STRANGERS_MOST as usize <= OUTSIDERS_MAX, "registered clients have room of their own");

/// The priority class of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConnectionClass {
    /// A member of the committee, its aggregator, or named by the operator.
    Member,
    /// A server that has proven the committee secret and is in no log yet.
    Newcomer,
    /// A registered client.
    Client,
    /// An unregistered peer.
    Stranger,
}

/// The limit that a connection exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Full {
    /// Too many handshakes are pending.
    PendingHandshakes,
    /// Too many unregistered peers come from this origin.
    Address,
    /// The peer has too many connections.
    Peer,
    /// There are too many unregistered peers.
    Strangers,
    /// There are too many clients.
    Clients,
    /// Too many servers are in no log.
    Newcomers,
}

impl Full {
    /// The stable name used in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::PendingHandshakes => "door-full",
            Self::Address => "address-full",
            Self::Peer => "peer-full",
            Self::Strangers => "strangers-full",
            Self::Clients => "clients-full",
            Self::Newcomers => "newcomers-full",
        }
    }
}

/// The accounting of inbound connections.
#[derive(Clone, Debug)]
pub struct ConnectionLimits {
    strangers_max: usize,
    pending: PendingHandshakes,
    held: BTreeMap<ConnectionId, Held>,
    strangers: BTreeSet<ConnectionId>,
    newcomers: BTreeSet<ConnectionId>,
    clients: usize,
    peers: BTreeMap<PeerId, usize>,
    /// Counts unregistered peers only.
    origins: BTreeMap<Origin, usize>,
}

#[derive(Clone, Copy, Debug)]
struct Held {
    peer: PeerId,
    origin: Option<Origin>,
    /// `None` while the handshake is pending.
    standing: Option<ConnectionClass>,
}

impl ConnectionLimits {
    /// Sets the limit on unregistered peers.
    #[must_use]
    pub fn new(strangers_max: u32) -> Self {
        let strangers_max = usize::try_from(strangers_max).unwrap_or(usize::MAX);
        Self {
            strangers_max,
            pending: PendingHandshakes::new(DOOR_MAX, DOOR_MAX / ADDRESS_SHARE),
            held: BTreeMap::new(),
            strangers: BTreeSet::new(),
            newcomers: BTreeSet::new(),
            clients: 0,
            peers: BTreeMap::new(),
            origins: BTreeMap::new(),
        }
    }

    /// Counts a new inbound connection. Members and registered clients are placed at once; other peers are pending until
    /// their hello. Returns the connection that was evicted and must be closed, if any.
    ///
    /// # Errors
    /// If there is no room. The state is then unchanged.
    pub fn arrive(
        &mut self,
        now: Time,
        id: ConnectionId,
        peer: PeerId,
        origin: Option<Origin>,
        standing: ConnectionClass,
    ) -> Result<Option<ConnectionId>, Full> {
        if self.peers.get(&peer).is_some_and(|count| *count >= PEER_MAX) {
            return Err(Full::Peer);
        }
        let mut evicted = None;
        let standing = match standing {
            ConnectionClass::Member | ConnectionClass::Client => {
                self.place(id, origin, standing)?;
                Some(standing)
            }
            ConnectionClass::Newcomer | ConnectionClass::Stranger => {
                evicted = self.pending.enter(now, id.0, origin, Progress::Begun)?.map(ConnectionId);
                None
            }
        };
        self.held.insert(id, Held { peer, origin, standing });
        let count = self.peers.entry(peer).or_default();
        *count = count.saturating_add(1);
        if let Some(id) = evicted {
            self.leave(id);
        }
        self.check();
        Ok(evicted)
    }

    /// Places a pending connection after its hello. Does nothing for outbound or already placed connections.
    ///
    /// # Errors
    /// If there is no room. The connection stays pending until it is closed.
    pub fn settle(&mut self, id: ConnectionId, standing: ConnectionClass) -> Result<(), Full> {
        let Some(held) = self.held.get(&id).copied().filter(|held| held.standing.is_none()) else {
            return Ok(());
        };
        self.place(id, held.origin, standing)?;
        self.pending.leave(id.0);
        self.held.insert(id, Held { standing: Some(standing), ..held });
        self.check();
        Ok(())
    }

    /// Reclassifies peers that have become members or registered clients, which frees their previous capacity.
    /// Returns their connections.
    pub(crate) fn promote(&mut self, standing: impl Fn(&PeerId) -> ConnectionClass) -> Vec<ConnectionId> {
        let mut promoted = Vec::new();
        let waiting: Vec<_> = self.strangers.iter().chain(&self.newcomers).copied().collect();
        for id in waiting {
            let Some(held) = self.held.get(&id).copied() else { continue };
            let now = standing(&held.peer);
            let belongs = matches!(now, ConnectionClass::Member | ConnectionClass::Client);
            if belongs && self.place(id, held.origin, now).is_ok() {
                self.release(id, held);
                self.held.insert(id, Held { standing: Some(now), ..held });
                promoted.push(id);
            }
        }
        self.check();
        promoted
    }

    /// Removes a closed connection.
    pub fn leave(&mut self, id: ConnectionId) {
        let Some(held) = self.held.remove(&id) else { return };
        self.release(id, held);
        decrement(&mut self.peers, held.peer);
        self.check();
    }

    /// Asserts the invariants that hold after every change.
    fn check(&self) {
        let (strangers, newcomers) = (self.strangers.len(), self.newcomers.len());
        assert!(
            self.pending.len() <= DOOR_MAX,
            "{} handshakes are pending, above the limit of {DOOR_MAX}",
            self.pending.len()
        );
        assert!(
            strangers <= self.strangers_max,
            "{strangers} unregistered peers are connected, above the limit of {}",
            self.strangers_max
        );
        assert!(
            newcomers <= NEWCOMERS_MAX,
            "{newcomers} non-member servers are connected, above the limit of {NEWCOMERS_MAX}"
        );
        let outsiders = self.clients.saturating_add(strangers);
        assert!(
            outsiders <= OUTSIDERS_MAX,
            "{outsiders} clients and unregistered peers are connected, above the limit of {OUTSIDERS_MAX}"
        );
        let placed = outsiders.saturating_add(newcomers).saturating_add(self.pending.len());
        assert!(
            placed <= self.held.len(),
            "the connection classes count {placed} connections, but only {} are open",
            self.held.len()
        );
        assert!(
            self.peers.len() <= self.held.len(),
            "{} peers are counted for only {} connections",
            self.peers.len(),
            self.held.len()
        );
        assert!(
            self.origins.len() <= strangers,
            "{} origins are counted for only {strangers} unregistered peers",
            self.origins.len()
        );
    }

    /// `inbound` has every inbound connection, with the class that its peer is entitled to once it is admitted.
    pub(crate) fn check_state(
        &self,
        inbound: impl Iterator<Item = (ConnectionId, PeerId, Option<ConnectionClass>)>,
    ) {
        let (mut peers, mut origins) = (BTreeMap::new(), BTreeMap::new());
        let (mut pending, mut strangers, mut newcomers, mut clients) =
            (Vec::new(), Vec::new(), Vec::new(), 0);
        let has_room = self.clients + self.strangers.len() < OUTSIDERS_MAX;
        for (id, peer, class) in inbound {
            assert_eq!(
                self.held.get(&id).map(|held| held.peer),
                Some(peer),
                "inbound connection {} is not counted for its peer",
                id.0
            );
            let Held { origin, standing, .. } = self.held[&id];
            // A peer keeps its class when it leaves the log, and a client's connection is never promoted.
            let is_placed = match (class, standing) {
                (None, _) | (_, Some(ConnectionClass::Member | ConnectionClass::Client)) => true,
                (Some(class), Some(standing)) => {
                    standing <= class || class == ConnectionClass::Client && !has_room
                }
                (Some(_), None) => false,
            };
            assert!(is_placed, "the connection of {peer} has class {standing:?} instead of {class:?}");
            *peers.entry(peer).or_insert(0) += 1;
            match standing {
                None => pending.push((id.0, origin)),
                Some(ConnectionClass::Member) => {}
                Some(ConnectionClass::Newcomer) => newcomers.push(id),
                Some(ConnectionClass::Client) => clients += 1,
                Some(ConnectionClass::Stranger) => {
                    strangers.push(id);
                    origin.iter().for_each(|origin| *origins.entry(*origin).or_insert(0) += 1);
                }
            }
        }
        assert_eq!(
            self.held.len(),
            peers.values().sum::<usize>(),
            "the number of counted connections differs from the number of open ones"
        );
        self.pending.check_state(&pending);
        assert!(self.newcomers.iter().eq(&newcomers), "the connections of non-member servers are miscounted");
        assert!(self.strangers.iter().eq(&strangers), "the unregistered peers are miscounted");
        assert_eq!(self.clients, clients, "the clients are miscounted");
        assert_eq!(self.origins, origins, "the connections per origin are miscounted");
        assert_eq!(self.peers, peers, "the connections per peer are miscounted");
        assert!(
            peers.values().all(|count| *count <= PEER_MAX),
            "a peer has more than {PEER_MAX} connections"
        );
    }

    /// Counts a connection in its class, if there is room.
    fn place(
        &mut self,
        id: ConnectionId,
        origin: Option<Origin>,
        standing: ConnectionClass,
    ) -> Result<(), Full> {
        let is_full = self.clients.saturating_add(self.strangers.len()) >= OUTSIDERS_MAX;
        match standing {
            // The log and the configuration bound the number of members.
            ConnectionClass::Member => {}
            ConnectionClass::Newcomer if self.newcomers.len() >= NEWCOMERS_MAX => {
                return Err(Full::Newcomers);
            }
            ConnectionClass::Newcomer => drop(self.newcomers.insert(id)),
            ConnectionClass::Client if is_full => return Err(Full::Clients),
            ConnectionClass::Client => self.clients = self.clients.saturating_add(1),
            ConnectionClass::Stranger => {
                let origin_max = self.strangers_max.div_ceil(ADDRESS_SHARE);
                let same_origin = origin.and_then(|origin| self.origins.get(&origin)).copied().unwrap_or(0);
                if self.strangers.len() >= self.strangers_max || is_full {
                    return Err(Full::Strangers);
                }
                if same_origin >= origin_max {
                    return Err(Full::Address);
                }
                self.strangers.insert(id);
                if let Some(origin) = origin {
                    self.origins.insert(origin, same_origin.saturating_add(1));
                }
            }
        }
        Ok(())
    }

    /// Removes a connection from the count of its class.
    fn release(&mut self, id: ConnectionId, held: Held) {
        match held.standing {
            None => self.pending.leave(id.0),
            Some(ConnectionClass::Member) => {}
            Some(ConnectionClass::Newcomer) => drop(self.newcomers.remove(&id)),
            Some(ConnectionClass::Client) => self.clients = self.clients.saturating_sub(1),
            Some(ConnectionClass::Stranger) => {
                self.strangers.remove(&id);
                if let Some(origin) = held.origin {
                    decrement(&mut self.origins, origin);
                }
            }
        }
    }
}

/// Decrements a count, and removes its key at zero.
fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: K) {
    if let Some(count) = counts.get_mut(&key) {
        *count = count.saturating_sub(1);
        if *count == 0 {
            counts.remove(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use core::net::{Ipv4Addr, Ipv6Addr};

    use super::*;
    use crate::sample::{at, broken};

    fn peer(number: usize) -> PeerId {
        let mut peer = [0; 32];
        peer[..8].copy_from_slice(&u64::try_from(number).unwrap().to_be_bytes());
        PeerId(peer)
    }

    fn index(number: u64) -> usize {
        usize::try_from(number).unwrap()
    }

    fn origin(number: usize) -> Option<Origin> {
        Some(Origin::of(Ipv4Addr::from_bits(u32::try_from(number).unwrap()).into()))
    }

    #[test]
    fn each_clause_is_tripped_by_what_it_is_about() {
        type Row = (&'static str, fn(&mut ConnectionLimits));
        let table: [Row; 7] = [
            ("handshakes are pending, above the limit", |limits| {
                limits.pending = PendingHandshakes::new(usize::MAX, 0);
                for number in 0..=DOOR_MAX as u64 {
                    limits.pending.enter(Time(0), number, None, Progress::Begun).unwrap();
                }
            }),
            ("1 unregistered peers are connected, above the limit of 0", |limits| limits.strangers_max = 0),
            ("non-member servers are connected, above the limit", |limits| {
                limits.newcomers = (0..=NEWCOMERS_MAX as u64).map(ConnectionId).collect();
            }),
            ("clients and unregistered peers are connected, above the limit", |limits| {
                limits.clients = OUTSIDERS_MAX
            }),
            ("count 2 connections, but only 1 are open", |limits| limits.clients = 1),
            ("2 peers are counted for only 1 connections", |limits| {
                limits.peers.insert(peer(9), 1);
            }),
            ("2 origins are counted for only 1 unregistered peers", |limits| {
                limits.origins.insert(origin(9).unwrap(), 1);
            }),
        ];
        for (sentence, change) in table {
            let mut limits = ConnectionLimits::new(10);
            limits.arrive(at(0), ConnectionId(1), peer(1), origin(1), ConnectionClass::Stranger).unwrap();
            limits.settle(ConnectionId(1), ConnectionClass::Stranger).unwrap();
            change(&mut limits);
            assert!(broken(|| limits.check()).contains(sentence), "{sentence}");
        }
    }

    /// Opens connections in sequence, each with a new peer and origin.
    struct Inbound {
        limits: ConnectionLimits,
        last: u64,
    }

    impl Inbound {
        fn new(strangers_max: u32) -> Self {
            Self { limits: ConnectionLimits::new(strangers_max), last: 0 }
        }

        fn open(&mut self, standing: ConnectionClass) -> Result<ConnectionId, Full> {
            self.last += 1;
            self.open_from(origin(index(self.last)), standing)
        }

        fn open_from(
            &mut self,
            origin: Option<Origin>,
            standing: ConnectionClass,
        ) -> Result<ConnectionId, Full> {
            self.last += 1;
            let id = ConnectionId(self.last);
            let peer = peer(index(self.last));
            assert_eq!(self.limits.arrive(at(0), id, peer, origin, standing)?, None);
            self.limits.settle(id, standing).map(|()| id).inspect_err(|_| self.limits.leave(id))
        }

        /// Opens connections of one class until one is refused. Returns their number and the reason.
        fn fill(&mut self, standing: ConnectionClass) -> (usize, Full) {
            for count in 0.. {
                if let Err(full) = self.open(standing) {
                    return (count, full);
                }
                assert!(count < 2 * CONNECTIONS_MAX, "without end");
            }
            unreachable!("it ends above")
        }
    }

    #[test]
    fn strangers_leave_room_for_clients_and_both_leave_room_for_servers() {
        let mut inbound = Inbound::new(STRANGERS_MAX);
        let strangers = usize::try_from(STRANGERS_MAX).unwrap();
        assert_eq!(inbound.fill(ConnectionClass::Stranger), (strangers, Full::Strangers));
        assert_eq!(inbound.fill(ConnectionClass::Client), (14_592 - strangers, Full::Clients));
        assert_eq!(inbound.fill(ConnectionClass::Newcomer), (256, Full::Newcomers));
        for _ in 0..512 {
            inbound.open(ConnectionClass::Member).unwrap();
        }
        assert_eq!(inbound.limits.held.len() + 1_024, 16_384);
        assert_eq!(inbound.open(ConnectionClass::Stranger), Err(Full::Strangers));
    }

    #[test]
    fn one_address_has_a_part_of_what_strangers_have() {
        let mut inbound = Inbound::new(10);
        let mut here = Vec::new();
        for _ in 0..3 {
            here.push(inbound.open_from(origin(1), ConnectionClass::Stranger).unwrap());
        }
        assert_eq!(inbound.open_from(origin(1), ConnectionClass::Stranger), Err(Full::Address));
        inbound.open_from(origin(2), ConnectionClass::Stranger).unwrap();
        inbound.open_from(origin(1), ConnectionClass::Client).unwrap();
        inbound.limits.leave(here[0]);
        inbound.open_from(origin(1), ConnectionClass::Stranger).unwrap();
        assert_eq!(inbound.open_from(origin(1), ConnectionClass::Stranger), Err(Full::Address));
        for _ in 0..6 {
            inbound.open_from(None, ConnectionClass::Stranger).unwrap();
        }
        assert_eq!(inbound.open_from(None, ConnectionClass::Stranger), Err(Full::Strangers));
        let v6 = |low: u128| Origin::of(Ipv6Addr::from_bits(0x2001_0db8 << 96 | 7 << 64 | low).into());
        assert_eq!(v6(1), v6(u128::from(u64::MAX)), "they have one subscriber");
        assert_ne!(v6(0), v6(8 << 64));
        let mapped = Ipv4Addr::new(10, 0, 0, 1).to_ipv6_mapped();
        assert_eq!(Origin::of(mapped.into()), Origin::of(Ipv4Addr::new(10, 0, 0, 1).into()));
    }

    #[test]
    fn registration_frees_the_place_of_an_unregistered_peer() {
        let mut inbound = Inbound::new(4);
        let first = inbound.open(ConnectionClass::Stranger).unwrap();
        assert_eq!(inbound.fill(ConnectionClass::Stranger), (3, Full::Strangers));
        inbound.limits.promote(|_| ConnectionClass::Stranger);
        assert_eq!(inbound.open(ConnectionClass::Stranger), Err(Full::Strangers));
        let registered = inbound.limits.held[&first].peer;
        inbound.limits.promote(|peer| {
            if *peer == registered { ConnectionClass::Client } else { ConnectionClass::Stranger }
        });
        inbound.open(ConnectionClass::Stranger).unwrap();
        assert_eq!(inbound.open(ConnectionClass::Stranger), Err(Full::Strangers));
        inbound.limits.leave(first);
        assert_eq!(inbound.limits.clients, 0);
        assert_eq!(
            inbound.open(ConnectionClass::Stranger),
            Err(Full::Strangers),
            "its place was another one"
        );
    }

    #[test]
    fn old_handshakes_are_evicted_and_each_origin_is_capped() {
        let mut limits = ConnectionLimits::new(STRANGERS_MAX);
        let mut arrive = |now, number: usize, from| {
            let id = ConnectionId(u64::try_from(number).unwrap());
            limits.arrive(at(now), id, peer(number), from, ConnectionClass::Stranger)
        };
        for number in 0..256 {
            assert_eq!(arrive(0, number, origin(0)), Ok(None));
        }
        assert_eq!(arrive(0, 5000, origin(0)), Err(Full::Address));
        for number in 256..1_024 {
            assert_eq!(arrive(0, number, origin(number)), Ok(None));
        }
        assert_eq!(
            arrive(999, 6000, origin(6000)),
            Err(Full::PendingHandshakes),
            "none is old enough to evict"
        );
        assert_eq!(arrive(1000, 6001, origin(6001)), Ok(Some(ConnectionId(0))));
        assert_eq!(arrive(1000, 6002, origin(0)), Ok(Some(ConnectionId(1))), "one of these has gone");
        assert_eq!(limits.pending.len(), 1_024);
        let known = limits.arrive(at(0), ConnectionId(9000), peer(9000), origin(0), ConnectionClass::Member);
        assert_eq!(known, Ok(None), "a member is never pending");
        assert_eq!(
            limits.settle(ConnectionId(9001), ConnectionClass::Stranger),
            Ok(()),
            "this node opened it"
        );
    }

    #[test]
    fn connections_per_peer_are_limited() {
        let mut limits = ConnectionLimits::new(STRANGERS_MAX);
        let mut arrive =
            |id| limits.arrive(at(0), ConnectionId(id), peer(1), origin(1), ConnectionClass::Client);
        for id in 0..8 {
            assert_eq!(arrive(id), Ok(None));
        }
        assert_eq!(arrive(8), Err(Full::Peer));
        limits.leave(ConnectionId(3));
        let again = limits.arrive(at(0), ConnectionId(9), peer(1), origin(1), ConnectionClass::Client);
        assert_eq!(again, Ok(None));
        assert_eq!(limits.clients, 8);
        for id in 0..10 {
            limits.leave(ConnectionId(id));
        }
        assert_eq!((limits.clients, limits.held.len(), limits.peers.len()), (0, 0, 0));
    }
}
