//! The address book: self-signed entries that say where peers listen.
//!
//! Servers and the aggregator each sign an entry and renew it every announce interval. A change is forwarded to all nodes,
//! but a renewal reaches only the linked servers and aggregators. The others send a digest ([`PeerBook::digest`]) when an
//! entry ages, and get what they lack ([`PeerBook::newer_than`]).
//! Clients have no entry, so their addresses stay private.
//!
//! Identities are free to create, so entries have three ranks. *Precious* entries ([`PeerBook::set_precious`]) are never
//! evicted for other peers. *Vouched* entries came from a trusted peer, and are forwarded like precious ones. The rest are
//! *unvouched*: few are kept, none is forwarded, and they evict only each other.

mod invariants;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use zipnet_core::checks::{Checks, Strict};
use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::crypto::key::{Identity, Signature};
use zipnet_core::types::id::{Digest, PeerId, Role, UniqueId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::SERVERS_MAX;

use crate::connection::transport::{ADDRESS_LEN_MAX, Address};

/// The capacity of a book: the largest committee, and as many aggregators and joining servers.
pub(crate) const BOOK_LEN_MAX: usize = 2 * SERVERS_MAX;

/// The most entries in a digest. Nodes of all releases refuse a longer one.
pub const DIGEST_LEN_MAX: usize = 256;

/// The most unvouched entries in a book.
pub const STRANGERS_MAX: usize = 64;

/// The most entries in one frame.
pub const ENTRIES_LEN_MAX: usize = 64;

/// The lifetime of an entry that is not renewed, in announce intervals.
pub const INTERVALS_MAX: u32 = 4;

const _: () = assert!(STRANGERS_MAX < BOOK_LEN_MAX, "unvouched entries leave room for members");
const _: () = assert!(ENTRIES_LEN_MAX <= BOOK_LEN_MAX, "a frame holds a part of a book");
const _: () = assert!(INTERVALS_MAX > 1, "an entry outlives the next announcement");

/// A peer's signed statement of its address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerEntry {
    /// The signer.
    pub peer: PeerId,
    /// The instance that the peer takes part in.
    pub instance: UniqueId,
    /// A server or the aggregator.
    pub role: Role,
    /// Where it listens; `None` if it has left.
    pub address: Option<Address>,
    /// Increases with each entry of the peer, also across restarts.
    pub sequence: u64,
    /// The peer's signature over all other fields.
    pub signature: Signature,
}

impl PeerEntry {
    /// Creates and signs an entry for `identity`.
    #[must_use]
    pub fn sign(
        identity: &Identity,
        instance: UniqueId,
        role: Role,
        address: Option<Address>,
        sequence: u64,
    ) -> Self {
        let mut entry =
            Self { peer: identity.peer(), instance, role, address, sequence, signature: Signature([0; 64]) };
        entry.signature = identity.sign(&entry.digest());
        entry
    }

    /// The signed digest.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let Self { peer, instance, role, address, sequence, signature: _ } = self;
        let mut fields = Fields::new(Context::PeerEntry);
        fields.bytes(&peer.0).bytes(&instance.0).byte(role.code()).u64(*sequence);
        match address {
            None => fields.byte(0),
            Some(address) => fields.byte(1).vector(address.0.as_bytes()),
        };
        fields.digest()
    }

    /// Whether the entry is short enough to be kept and sent.
    #[must_use]
    pub fn within_limits(&self) -> bool {
        self.address.as_ref().is_none_or(|address| address.0.len() <= ADDRESS_LEN_MAX)
    }
}

/// Why an entry was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryRefused {
    /// The entry belongs to another instance.
    #[error("take a peer entry: it is of another instance")]
    WrongInstance,
    /// Clients have no entries.
    #[error("take a peer entry: clients have none")]
    WrongRole,
    /// The entry is this node's own. Its next one will have a higher sequence.
    #[error("take a peer entry: it is of this node itself")]
    Own,
    /// Its address is too long.
    #[error("take a peer entry: its address is too long")]
    TooLong,
    /// The sequence is not higher than the known one.
    #[error("take a peer entry: a newer one is known")]
    Stale,
    /// The signature is not the peer's.
    #[error("take a peer entry: the signature is not the peer's")]
    BadSignature,
    /// The book is full, and no entry can be evicted.
    #[error("take a peer entry: the book is full")]
    Full,
}

impl EntryRefused {
    /// The stable name used in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::WrongInstance => "wrong-instance",
            Self::WrongRole => "wrong-role",
            Self::Own => "own",
            Self::TooLong => "too-long",
            Self::Stale => "stale",
            Self::BadSignature => "bad-signature",
            Self::Full => "full",
        }
    }
}

/// The newest entry of every known peer.
#[derive(Clone, Debug)]
pub struct PeerBook {
    own: PeerId,
    instance: UniqueId,
    lifetime: Duration,
    /// At most [`BOOK_LEN_MAX`].
    kept: BTreeMap<PeerId, Kept>,
    /// Peers whose entries are never evicted for other peers.
    precious: BTreeSet<PeerId>,
    /// The highest sequence that this identity is known to have signed, in this process or before.
    own_sequence: u64,
}

#[derive(Clone, Debug)]
struct Kept {
    entry: PeerEntry,
    /// When this sequence was first seen here.
    since: Time,
    /// Whether a trusted peer has introduced this one.
    vouched: bool,
    /// The first sender of the entry. Only used for unvouched entries.
    from: PeerId,
}

/// The eviction priority of an entry, lowest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Unvouched,
    Vouched,
    Precious,
}

/// The sender of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// The linked peer that sent it.
    pub from: PeerId,
    /// Whether that peer is trusted to introduce others.
    pub vouches: bool,
}

impl PeerBook {
    /// An empty book of the node `own`; entries live for [`INTERVALS_MAX`] announce intervals.
    #[must_use]
    pub fn new(own: PeerId, instance: UniqueId, announce_interval: Duration) -> Self {
        Self {
            own,
            instance,
            lifetime: announce_interval.saturating_mul(INTERVALS_MAX),
            kept: BTreeMap::new(),
            precious: BTreeSet::new(),
            own_sequence: 0,
        }
    }

    /// The sequence for this node's next entry, above all that it is known to have signed. This survives a lost state
    /// folder, because peers send the old entry back.
    #[must_use]
    pub const fn next_sequence(&self) -> u64 {
        self.own_sequence.saturating_add(1)
    }

    /// When this node last set its own entry.
    pub(crate) fn announced_at(&self) -> Option<Time> {
        self.kept.get(&self.own).map(|kept| kept.since)
    }

    /// Sets this node's own entry. In a full book, it evicts the oldest entry of the lowest rank.
    ///
    /// # Panics
    /// If it is another node's.
    pub fn announce(&mut self, now: Time, entry: PeerEntry) {
        assert_eq!(entry.peer, self.own, "the node announces another peer's address entry as its own");
        self.own_sequence = self.own_sequence.max(entry.sequence);
        if !self.kept.contains_key(&entry.peer) && self.kept.len() >= BOOK_LEN_MAX {
            let oldest =
                self.kept.iter().min_by_key(|(peer, kept)| (self.rank(peer, kept.vouched), kept.since));
            if let Some(oldest) = oldest.map(|(peer, _)| *peer) {
                self.kept.remove(&oldest);
            }
        }
        let from = entry.peer;
        self.kept.insert(entry.peer, Kept { entry, since: now, vouched: true, from });
        self.check();
    }

    /// Asserts the invariants that hold after every change.
    fn check(&self) {
        assert!(
            self.kept.len() <= BOOK_LEN_MAX,
            "the address book has {} entries, above the limit of {BOOK_LEN_MAX}",
            self.kept.len()
        );
        let own = self.kept.get(&self.own).map_or(0, |kept| kept.entry.sequence);
        assert!(
            own <= self.own_sequence,
            "the own address entry has sequence {own}, above the last signed sequence {}",
            self.own_sequence
        );
    }

    fn rank(&self, peer: &PeerId, vouched: bool) -> Rank {
        match (self.precious.contains(peer) || *peer == self.own, vouched) {
            (true, _) => Rank::Precious,
            (false, true) => Rank::Vouched,
            (false, false) => Rank::Unvouched,
        }
    }

    fn of_rank(&self, rank: Rank) -> impl Iterator<Item = (&PeerId, &Kept)> {
        self.kept.iter().filter(move |(peer, kept)| self.rank(peer, kept.vouched) == rank)
    }

    /// Sets the peers that are protected from eviction: the log's members, its aggregator and configured peers. Returns
    /// their previously unvouched entries, which have not been forwarded yet.
    pub fn set_precious(&mut self, peers: BTreeSet<PeerId>) -> Vec<PeerEntry> {
        let fresh = self.of_rank(Rank::Unvouched).filter(|(peer, _)| peers.contains(*peer));
        let fresh = fresh.map(|(_, kept)| kept.entry.clone()).collect();
        self.precious = peers;
        // A peer that was precious once stays vouched for.
        for (peer, kept) in &mut self.kept {
            kept.vouched |= self.precious.contains(peer);
        }
        fresh
    }

    /// Whether a peer's entry is protected from eviction.
    #[must_use]
    pub fn is_precious(&self, peer: &PeerId) -> bool {
        self.precious.contains(peer)
    }

    /// Whether an entry is newer than the known one, so that its signature is worth verifying.
    #[must_use]
    pub fn is_news(&self, entry: &PeerEntry) -> bool {
        if entry.peer == self.own {
            return entry.sequence > self.own_sequence;
        }
        self.kept.get(&entry.peer).is_none_or(|kept| kept.entry.sequence < entry.sequence)
    }

    /// Whether an entry only repeats the address and role of one that has been forwarded already.
    pub(crate) fn is_renewal(&self, entry: &PeerEntry) -> bool {
        let is_same = |known: &PeerEntry| known.address == entry.address && known.role == entry.role;
        self.hands_on(&entry.peer) && self.get(&entry.peer).is_some_and(is_same)
    }

    /// Whether other peers have entries that are forwarded, and none of these has missed its last renewal.
    pub(crate) fn is_current(&self, now: Time) -> bool {
        let others = self.kept.iter().filter(|(peer, _)| **peer != self.own && self.hands_on(peer));
        let oldest = others.map(|(_, kept)| kept.since).min();
        oldest.is_some_and(|since| !self.is_overdue(since, now))
    }

    /// Whether this peer's entry has missed its last renewal.
    pub(crate) fn has_missed_renewal(&self, peer: &PeerId, now: Time) -> bool {
        self.kept.get(peer).is_some_and(|kept| self.is_overdue(kept.since, now))
    }

    fn is_overdue(&self, renewed_at: Time, now: Time) -> bool {
        now.since(renewed_at) >= self.lifetime / INTERVALS_MAX * 3 / 2
    }

    /// Adds an entry from a trusted peer.
    ///
    /// # Errors
    /// As [`PeerBook::receive_from`].
    pub fn receive(&mut self, now: Time, entry: PeerEntry) -> Result<(), EntryRefused> {
        let from = entry.peer;
        self.receive_from(now, entry, Source { from, vouches: true })
    }

    /// Adds an entry from any source, if its signature is valid. Idempotent.
    ///
    /// # Errors
    /// Why the entry was refused. The book is unchanged, except that a known entry may become vouched for.
    pub fn receive_from(&mut self, now: Time, entry: PeerEntry, source: Source) -> Result<(), EntryRefused> {
        self.receive_with(&Strict, now, entry, source)
    }

    /// As [`PeerBook::receive_from`], with the node's way of verifying signatures.
    pub(crate) fn receive_with(
        &mut self,
        checks: &impl Checks,
        now: Time,
        entry: PeerEntry,
        source: Source,
    ) -> Result<(), EntryRefused> {
        let is_signed = || checks.verify(&entry.peer, &entry.digest().0, &entry.signature);
        if entry.instance != self.instance {
            return Err(EntryRefused::WrongInstance);
        }
        if entry.role == Role::Client {
            return Err(EntryRefused::WrongRole);
        }
        if !entry.within_limits() {
            return Err(EntryRefused::TooLong);
        }
        if entry.peer == self.own {
            if entry.sequence <= self.own_sequence {
                return Err(EntryRefused::Own);
            }
            let signed = is_signed();
            if signed {
                self.own_sequence = self.own_sequence.max(entry.sequence);
            }
            return Err(if signed { EntryRefused::Own } else { EntryRefused::BadSignature });
        }
        if let Some(kept) = self.kept.get_mut(&entry.peer)
            && kept.entry.sequence >= entry.sequence
        {
            kept.vouched |= source.vouches && kept.entry == entry;
            return Err(EntryRefused::Stale);
        }
        let known = self.kept.get(&entry.peer);
        let matters = self.precious.contains(&entry.peer);
        let vouched = source.vouches || matters || known.is_some_and(|kept| kept.vouched);
        let from = known.map_or(source.from, |kept| kept.from);
        let victim =
            if known.is_none() { self.victim(self.rank(&entry.peer, vouched), source.from)? } else { None };
        if !is_signed() {
            return Err(EntryRefused::BadSignature);
        }
        if let Some(victim) = victim {
            self.kept.remove(&victim);
        }
        self.kept.insert(entry.peer, Kept { entry, since: now, vouched, from });
        self.check();
        Ok(())
    }

    /// The entry to evict for a new one of this rank.
    ///
    /// An unvouched entry evicts one from the sender with the most unvouched entries, so that a flooding sender cannot
    /// evict those of others.
    fn victim(&self, rank: Rank, from: PeerId) -> Result<Option<PeerId>, EntryRefused> {
        let is_full = self.kept.len() >= BOOK_LEN_MAX;
        if rank == Rank::Unvouched {
            let mut counts: BTreeMap<PeerId, usize> = BTreeMap::from([(from, 1)]);
            for (_, kept) in self.of_rank(Rank::Unvouched) {
                let count = counts.entry(kept.from).or_default();
                *count = count.saturating_add(1);
            }
            if !is_full && counts.values().sum::<usize>() <= STRANGERS_MAX {
                return Ok(None);
            }
            let most = counts.values().copied().max().unwrap_or_default();
            let sent_most = |from: &PeerId| counts.get(from).is_some_and(|count| *count == most);
            let oldest = self.of_rank(Rank::Unvouched).filter(|(_, kept)| sent_most(&kept.from));
            let oldest = oldest.min_by_key(|(_, kept)| kept.since).map(|(peer, _)| *peer);
            return oldest.map(Some).ok_or(EntryRefused::Full);
        }
        if !is_full {
            return Ok(None);
        }
        let oldest = |wanted| self.of_rank(wanted).min_by_key(|(_, kept)| kept.since).map(|(peer, _)| *peer);
        let oldest = oldest(Rank::Unvouched).or_else(|| oldest(Rank::Vouched));
        oldest.map(Some).ok_or(EntryRefused::Full)
    }

    /// Removes entries that were not renewed. A departure is kept for the full lifetime, so that older entries cannot
    /// return.
    pub fn expire(&mut self, now: Time) {
        let lifetime = self.lifetime;
        let own = self.own;
        self.kept.retain(|peer, kept| *peer == own || now.since(kept.since) < lifetime);
    }

    /// When the next entry expires.
    #[must_use]
    pub fn deadline(&self) -> Time {
        let others = self.kept.iter().filter(|(peer, _)| **peer != self.own);
        others.map(|(_, kept)| kept.since.after(self.lifetime)).min().unwrap_or(Time::NEVER)
    }

    /// The known peers and sequences, for the other side's [`PeerBook::newer_than`]. That repeats the entries which do
    /// not fit, and the unvouched ones, so that a trusted peer's copy can vouch for them.
    #[must_use]
    pub fn digest(&self) -> Vec<(PeerId, u64)> {
        let trusted = self.kept.iter().filter(|(peer, _)| self.hands_on(peer));
        trusted.map(|(peer, kept)| (*peer, kept.entry.sequence)).take(DIGEST_LEN_MAX).collect()
    }

    /// The entries that are newer than in `have`: precious ones, then vouched ones, each in PeerId order.
    #[must_use]
    pub fn newer_than(&self, have: &[(PeerId, u64)]) -> Vec<PeerEntry> {
        let have: BTreeMap<_, _> = have.iter().copied().collect();
        let newer =
            self.of_rank(Rank::Precious).chain(self.of_rank(Rank::Vouched)).map(|(_, kept)| &kept.entry);
        let newer = newer.filter(|entry| have.get(&entry.peer).is_none_or(|known| *known < entry.sequence));
        newer.cloned().collect()
    }

    /// Whether a peer's entry is forwarded, because it is precious or vouched for.
    #[must_use]
    pub fn hands_on(&self, peer: &PeerId) -> bool {
        self.kept.get(peer).is_some_and(|kept| self.rank(peer, kept.vouched) > Rank::Unvouched)
    }

    /// The newest entry of a peer.
    #[must_use]
    pub fn get(&self, peer: &PeerId) -> Option<&PeerEntry> {
        self.kept.get(peer).map(|kept| &kept.entry)
    }

    /// Where a peer can be dialled; `None` if that is unknown or it has left.
    #[must_use]
    pub fn address(&self, peer: &PeerId) -> Option<&Address> {
        self.get(peer)?.address.as_ref()
    }

    /// Every entry in PeerId order, this node's own and departures included.
    pub fn iter(&self) -> impl Iterator<Item = &PeerEntry> {
        self.kept.values().map(|kept| &kept.entry)
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::NodeSecret;

    use super::*;

    const INSTANCE: UniqueId = UniqueId([3; 32]);
    const INTERVAL: Duration = Duration::from_secs(15);

    fn identity(number: usize) -> Identity {
        Identity::from_secret(&NodeSecret::from_bytes(UniqueId::from_text(&format!("{number:064x}")).0))
    }

    fn entry(number: usize, sequence: u64) -> PeerEntry {
        let address = Address(format!("10.0.0.{number}:4000"));
        PeerEntry::sign(&identity(number), INSTANCE, Role::Server, Some(address), sequence)
    }

    fn book(number: usize) -> PeerBook {
        let mut book = PeerBook::new(identity(number).peer(), INSTANCE, INTERVAL);
        book.announce(Time(0), entry(number, 1));
        book
    }

    fn pull(from: &PeerBook, to: &mut PeerBook) {
        for entry in from.newer_than(&to.digest()) {
            to.receive(Time(0), entry).expect("it was missing");
        }
    }

    #[test]
    fn a_renewal_is_not_a_change_and_keeps_the_book_current() {
        let (mut book, at) = (book(1), |intervals| Time(0).after(INTERVAL * intervals));
        assert!(!book.is_current(at(0)) && !book.is_renewal(&entry(2, 1)));
        book.receive(at(0), entry(2, 1)).unwrap();
        assert!(book.is_renewal(&entry(2, 2)));
        assert!(!book.is_renewal(&PeerEntry { address: None, ..entry(2, 2) }), "a departure");
        assert!(book.is_current(at(1)) && !book.is_current(at(2)));
        book.receive(at(2), entry(2, 2)).unwrap();
        assert!(book.is_current(at(3)));

        book.receive_from(at(0), entry(3, 1), Source { from: identity(3).peer(), vouches: false }).unwrap();
        assert!(!book.is_renewal(&entry(3, 2)), "an unvouched entry has not been forwarded");
        assert!(book.is_current(at(3)), "and no peer would renew it");
    }

    #[test]
    fn books_become_equal_by_asking() {
        let (mut a, mut b, mut c) = (book(1), book(2), book(3));
        pull(&b, &mut a);
        pull(&c, &mut b);
        pull(&a, &mut c);
        pull(&b, &mut a);
        pull(&c, &mut b);
        assert_eq!(a.digest(), b.digest());
        assert_eq!(b.digest(), c.digest());
        assert_eq!(a.iter().count(), 3);
        assert!(a.newer_than(&b.digest()).is_empty());
    }

    #[test]
    fn what_is_not_the_peers_own_newest_word_is_refused() {
        let mut book = book(1);
        book.receive(Time(0), entry(2, 5)).expect("new");
        let forged = PeerEntry { address: Some(Address("evil:1".to_owned())), ..entry(3, 1) };
        let client = PeerEntry::sign(&identity(3), INSTANCE, Role::Client, None, 1);
        let foreign = PeerEntry::sign(&identity(3), UniqueId([9; 32]), Role::Server, None, 1);
        let long = Address("h".repeat(ADDRESS_LEN_MAX + 1));
        let long = PeerEntry::sign(&identity(3), INSTANCE, Role::Server, Some(long), 1);
        let table = [
            (entry(2, 5), EntryRefused::Stale),
            (entry(2, 4), EntryRefused::Stale),
            (forged, EntryRefused::BadSignature),
            (PeerEntry { sequence: 9, ..entry(2, 5) }, EntryRefused::BadSignature),
            (PeerEntry { role: Role::Aggregator, ..entry(3, 1) }, EntryRefused::BadSignature),
            (client, EntryRefused::WrongRole),
            (foreign, EntryRefused::WrongInstance),
            (long, EntryRefused::TooLong),
            (entry(1, 9), EntryRefused::Own),
        ];
        for (entry, reason) in table {
            assert_eq!(book.receive(Time(0), entry), Err(reason));
        }
        assert_eq!(book.iter().count(), 2);
    }

    #[test]
    fn departures_spread_and_older_addresses_do_not_come_back() {
        let (mut a, mut b) = (book(1), book(2));
        pull(&b, &mut a);
        let before = entry(2, 1);
        b.announce(Time(0), PeerEntry::sign(&identity(2), INSTANCE, Role::Server, None, 2));
        pull(&b, &mut a);
        assert_eq!(a.address(&before.peer), None);
        assert_eq!(a.receive(Time(0), before), Err(EntryRefused::Stale));
    }

    #[test]
    fn a_node_that_forgot_its_sequence_learns_it_from_others() {
        let (mut a, mut b) = (book(1), book(2));
        b.receive(Time(0), entry(1, 41)).expect("from before the restart");
        for entry in b.newer_than(&a.digest()) {
            let expected = if entry.peer == identity(1).peer() { Err(EntryRefused::Own) } else { Ok(()) };
            assert_eq!(a.receive(Time(0), entry), expected);
        }
        assert_eq!(a.next_sequence(), 42);
        let forged = PeerEntry { sequence: 99, ..entry(1, 1) };
        assert_eq!(a.receive(Time(0), forged), Err(EntryRefused::BadSignature));
        assert_eq!(a.next_sequence(), 42);
    }

    #[test]
    fn entries_without_news_expire_and_renewed_ones_stay() {
        let mut book = book(1);
        book.receive(Time(0), entry(2, 1)).expect("new");
        book.receive(Time(0), entry(3, 1)).expect("new");
        let lifetime = INTERVAL.saturating_mul(4);
        assert_eq!(book.deadline(), Time(0).after(lifetime));
        book.receive(Time(1), entry(3, 2)).expect("newer");
        book.expire(Time(0).after(lifetime));
        assert!(book.get(&identity(2).peer()).is_none());
        assert!(book.get(&identity(3).peer()).is_some());
        book.expire(Time::NEVER);
        assert_eq!(book.iter().count(), 1, "a node keeps its own entry");
        assert_eq!(book.deadline(), Time::NEVER);
    }

    #[test]
    fn a_full_book_makes_room_for_the_own_entry() {
        let mut book = PeerBook::new(identity(1).peer(), INSTANCE, INTERVAL);
        for number in 2..2 + 512 {
            book.receive(at(number), entry(number, 1)).expect("there is room");
        }
        let friend = identity(2).peer();
        book.set_precious(BTreeSet::from([friend]));
        assert!(book.is_precious(&friend));
        book.announce(Time(999), entry(1, 1));
        assert_eq!(book.digest().len(), DIGEST_LEN_MAX, "more do not fit a frame");
        assert!(book.get(&friend).is_some() && book.get(&identity(1).peer()).is_some());
        assert!(book.get(&identity(3).peer()).is_none(), "the oldest other entry is evicted");
    }

    #[test]
    fn a_flood_of_strangers_does_not_push_out_those_who_matter() {
        let mut book = book(1);
        let friend = entry(2, 1);
        book.receive(Time(0), friend.clone()).expect("new");
        book.set_precious(BTreeSet::from([friend.peer]));
        for number in 3..3 + 512 + 20 {
            book.receive(at(number), entry(number, 1)).expect("it evicts an entry that is not precious");
        }
        assert_eq!(book.iter().count(), 512);
        assert!(book.get(&friend.peer).is_some());
        book.set_precious(book.iter().map(|entry| entry.peer).collect());
        assert_eq!(book.receive(Time(9), entry(9999, 1)), Err(EntryRefused::Full));
    }

    #[test]
    fn the_largest_committee_fits_with_its_aggregators() {
        let (mut book, members) = (book(1), Vec::from_iter((2..=SERVERS_MAX + 8).map(|it| entry(it, 1))));
        book.set_precious(members.iter().map(|entry| entry.peer).collect());
        members.iter().for_each(|entry| book.receive(Time(0), entry.clone()).expect("there is room"));
        assert_eq!(book.newer_than(&[]).len(), SERVERS_MAX + 8);
    }

    fn untrusted(of: usize) -> Source {
        Source { from: identity(of).peer(), vouches: false }
    }

    fn at(number: usize) -> Time {
        Time(u64::try_from(number).expect("small"))
    }

    #[test]
    fn a_flooding_sender_evicts_only_its_own_entries() {
        let mut book = book(1);
        for number in 2..7 {
            book.receive(Time(0), entry(number, 1)).expect("it is vouched for");
        }
        for other in 10..20 {
            book.receive_from(Time(0), entry(other, 1), untrusted(other)).expect("there is room");
        }
        for number in 1000..1000 + 2 * 512 {
            book.receive_from(at(number), entry(number, 1), untrusted(20)).expect("it pushes out its own");
        }
        assert_eq!(book.iter().count(), 6 + 64);
        for number in (1..7).chain(10..20) {
            assert!(book.get(&identity(number).peer()).is_some(), "{number}");
        }
    }

    #[test]
    fn many_strangers_push_out_neither_who_matters_nor_who_was_vouched_for() {
        let mut book = book(1);
        let friend = identity(2).peer();
        assert_eq!(book.set_precious(BTreeSet::from([friend])), []);
        // A precious peer's entry counts even from an untrusted sender, because it is self-signed.
        book.receive_from(Time(0), entry(2, 1), untrusted(99)).expect("it is self-signed");
        for number in 3..3 + 512 {
            book.receive(at(number), entry(number, 1)).expect("the oldest one goes");
        }
        assert!(book.get(&friend).is_some());
        // The book is full of vouched entries, so no unvouched one fits.
        for number in 1000..1010 {
            let refused = book.receive_from(at(number), entry(number, 1), untrusted(number));
            assert_eq!(refused, Err(EntryRefused::Full));
        }
        assert_eq!(book.iter().count(), 512);
    }

    #[test]
    fn entries_are_forwarded_once_vouched_for_or_precious() {
        let mut book = book(1);
        book.receive_from(Time(0), entry(2, 1), untrusted(2)).expect("there is room");
        book.receive_from(Time(0), entry(3, 1), untrusted(3)).expect("there is room");
        let forwarded =
            |book: &PeerBook| book.newer_than(&[]).iter().map(|entry| entry.peer).collect::<BTreeSet<_>>();
        let (me, second, third) = (identity(1).peer(), identity(2).peer(), identity(3).peer());
        assert_eq!(forwarded(&book), [me].into());
        assert!(!book.hands_on(&second));
        let forged = PeerEntry { address: None, ..entry(2, 1) };
        assert_eq!(book.receive(Time(1), forged), Err(EntryRefused::Stale));
        assert!(!book.hands_on(&second), "the forged entry vouches for nothing");
        assert_eq!(book.receive(Time(1), entry(2, 1)), Err(EntryRefused::Stale));
        assert_eq!(forwarded(&book), [me, second].into());
        assert_eq!(book.set_precious(BTreeSet::from([third, second])), [entry(3, 1)]);
        assert_eq!(forwarded(&book), [me, second, third].into());
        assert_eq!(book.set_precious(BTreeSet::new()), []);
        assert!(book.hands_on(&third), "a peer that was precious stays vouched for");
    }

    #[test]
    fn a_pull_vouches_for_a_peer_that_has_introduced_itself_first() {
        let mut own = book(1);
        let mut trusted = book(2);
        own.receive_from(Time(0), entry(3, 1), untrusted(3)).expect("there is room");
        trusted.receive(Time(0), entry(3, 1)).expect("there is room");

        for entry in trusted.newer_than(&own.digest()) {
            own.receive(Time(1), entry).unwrap_or_default();
        }

        assert!(own.hands_on(&identity(3).peer()));
    }

    #[test]
    fn those_that_matter_are_told_first() {
        let mut book = book(1);
        for number in 2..2 + ENTRIES_LEN_MAX * 3 {
            book.receive(at(number), entry(number, 1)).expect("there is room");
        }
        let last = book.digest().last().expect("it is not empty").0;
        book.set_precious(BTreeSet::from([last]));
        let forwarded = book.newer_than(&[]);
        assert_eq!(forwarded.len(), 1 + ENTRIES_LEN_MAX * 3);
        assert!(forwarded[..2].iter().any(|entry| entry.peer == last));
    }

    #[test]
    fn only_what_is_newer_is_news() {
        let mut book = book(1);
        book.receive(Time(0), entry(2, 5)).expect("new");
        assert!(book.is_news(&entry(3, 1)) && book.is_news(&entry(2, 6)) && book.is_news(&entry(1, 2)));
        assert!(!book.is_news(&entry(2, 5)) && !book.is_news(&entry(1, 1)));
    }
}
