//! The client registry: a sorted, versioned list of a log's client bundles, with a Merkle tree.
//!
//! A round's header commits to the whole registry in 44 bytes, and each client checks its own entry with a [`Proof`].
//!
//! Versions share their entries, and the pages of the tree that have not changed. Replacing a bundle rehashes one path.
//! Adding or removing a client moves all later places, so their pages are rehashed.

mod merkle;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use once_cell::race::OnceBox;
use serde::{Deserialize, Serialize, Serializer};

use self::merkle::{Hashed, Merkle, node};
use crate::crypto::digest::{Context, Fields};
use crate::types::bitmap::{PLACES_MAX, index};
use crate::types::id::{Counter, Digest, Epoch, PeerId, RegistryVersion};
use crate::wire::message::{Bundle, ClientSet, Proof};

/// The maximum number of clients in a log.
pub const CLIENTS_MAX: u32 = PLACES_MAX;

/// The maximum length of a [`Proof`]'s path.
pub(crate) const PATH_MAX: usize = 18;

const _: () = assert!(1 << PATH_MAX >= CLIENTS_MAX, "a path reaches every client");

/// The number of entries in every page but the last.
const PAGE: usize = 64;

const _: () = assert!(PAGE.is_power_of_two(), "a page is not a subtree of the tree over all entries");

/// The registered clients, in ascending order of peer ids. Cloning is cheap.
#[derive(Clone, Deserialize)]
#[serde(try_from = "RawRegistry<Bundle>")]
pub struct ClientRegistry(Arc<Inner>);

struct Inner {
    version: RegistryVersion,
    counter: Counter,
    len: usize,
    pages: Merkle<Page>,
    /// The copy that [`ClientRegistry::bundles`] returns.
    bundles: OnceBox<Vec<Bundle>>,
}

type Page = Merkle<Entry>;

#[derive(Clone)]
struct Entry {
    bundle: Bundle,
    leaf: Digest,
}

/// What distinguishes a registry from an earlier one. Both lists are in ascending order of peer ids.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changes<'a> {
    /// The bundles that are new, or have replaced another.
    pub registered: Vec<&'a Bundle>,
    /// The last bundles of the clients that were removed.
    pub removed: Vec<&'a Bundle>,
}

impl ClientRegistry {
    /// An empty registry, with version and counter zero.
    #[must_use]
    pub fn new() -> Self {
        Self::build(RegistryVersion::default(), Counter::default(), Merkle::new(Vec::new()))
    }

    /// Builds a registry from the parts that another node sent. The caller must verify the bundles, or compare
    /// [`Self::set`] with a header that the committee signed.
    ///
    /// # Errors
    /// If the bundles are not in strictly ascending order of peer ids, or exceed [`CLIENTS_MAX`].
    pub fn from_parts(
        version: RegistryVersion,
        counter: Counter,
        bundles: Vec<Bundle>,
    ) -> Result<Self, Disordered> {
        let few = u32::try_from(bundles.len()).is_ok_and(|count| count <= CLIENTS_MAX);
        if !few || !bundles.is_sorted_by(|one, next| one.peer < next.peer) {
            return Err(Disordered);
        }
        let entries = Vec::from_iter(bundles.into_iter().map(Entry::new));
        Ok(Self::build(version, counter, paginate(&Vec::from_iter(&entries), &[])))
    }

    fn build(version: RegistryVersion, counter: Counter, pages: Merkle<Page>) -> Self {
        let len = pages.items().iter().map(|page| page.items().len()).sum();
        assert!(
            len <= index(CLIENTS_MAX),
            "the registry has {len} clients, above the limit of {CLIENTS_MAX}"
        );
        Self(Arc::new(Inner { version, counter, len, pages, bundles: OnceBox::new() }))
    }

    /// Applies a batch that the committee has verified, and increments the version. Each client in `expire` is removed
    /// if it still has that epoch. Then each bundle in `register` is added, or replaces the peer's existing one.
    ///
    /// # Panics
    /// If there would be more than [`CLIENTS_MAX`] clients: see [`Self::has_room`].
    pub fn apply(&mut self, register: &[Bundle], expire: &[(PeerId, Epoch)], counter: Counter) {
        // The last of a peer's bundles wins.
        let mut fresh = BTreeMap::new();
        fresh.extend(register.iter().map(|bundle| (bundle.peer, Entry::new(bundle.clone()))));
        let removed =
            expire.iter().filter(|(peer, _)| !fresh.contains_key(peer)).filter_map(|(peer, epoch)| {
                self.search(peer).ok().filter(|place| self.entry(*place).bundle.epoch == *epoch)
            });
        let removed = BTreeSet::from_iter(removed);

        let (mut pages, mut added) = (self.0.pages.clone(), Vec::new());
        for (peer, entry) in fresh {
            match self.search(&peer) {
                Ok(place) => pages.change(place / PAGE, |page| {
                    Arc::make_mut(page).change(place % PAGE, |old| *old = entry);
                }),
                Err(place) => added.push((place, entry)),
            }
        }
        if !added.is_empty() || !removed.is_empty() {
            let mut entries = Vec::with_capacity(self.0.len.saturating_add(added.len()));
            let mut added = added.iter().peekable();
            for (place, old) in pages.items().iter().flat_map(|page| page.items()).enumerate() {
                while let Some((_, entry)) = added.next_if(|(before, _)| *before == place) {
                    entries.push(entry);
                }
                if !removed.contains(&place) {
                    entries.push(old);
                }
            }
            entries.extend(added.map(|(_, entry)| entry));
            pages = paginate(&entries, pages.items());
        }
        *self = Self::build(self.0.version.next(), counter, pages);
    }

    /// Compares this registry with another. It skips the pages that the two share.
    #[must_use]
    pub fn changes_since<'a>(&'a self, earlier: &'a Self) -> Changes<'a> {
        let (mut changes, mut old) = (Changes::default(), earlier.unshared_with(self).peekable());
        for new in self.unshared_with(earlier) {
            if old.next_if(|old| core::ptr::eq(*old, new)).is_some() {
                continue;
            }
            while let Some(gone) = old.next_if(|old| old.peer < new.peer) {
                changes.removed.push(gone);
            }
            if old.next_if(|old| old.peer == new.peer) != Some(new) {
                changes.registered.push(new);
            }
        }
        changes.removed.extend(old);
        changes
    }

    /// The bundles of the pages that `other` does not have.
    fn unshared_with<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Bundle> {
        let mut others = other.0.pages.items().iter();
        let is_own = move |page: &&Arc<Page>| others.next().is_none_or(|other| !Arc::ptr_eq(page, other));
        self.0.pages.items().iter().filter(is_own).flat_map(|page| page.items()).map(|entry| &entry.bundle)
    }

    /// Whether `more` additional clients fit within [`CLIENTS_MAX`].
    #[must_use]
    pub fn has_room(&self, more: usize) -> bool {
        self.0.len.saturating_add(more) <= index(CLIENTS_MAX)
    }

    /// The version, which each [`Self::apply`] increments.
    #[must_use]
    pub fn version(&self) -> RegistryVersion {
        self.0.version
    }

    /// The counter of the last applied batch.
    #[must_use]
    pub fn counter(&self) -> Counter {
        self.0.counter
    }

    /// The number of clients.
    #[must_use]
    pub fn len(&self) -> u32 {
        u32::try_from(self.0.len).expect("the number of registered clients exceeds 32 bits")
    }

    /// Whether no client is registered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.len == 0
    }

    /// A client's bundle.
    #[must_use]
    pub fn get(&self, client: &PeerId) -> Option<&Bundle> {
        self.search(client).ok().map(|place| &self.entry(place).bundle)
    }

    /// A client's place: its bit in the bitmaps of a round over this version.
    #[must_use]
    pub fn index_of(&self, client: &PeerId) -> Option<u32> {
        self.search(client).ok().and_then(|place| u32::try_from(place).ok())
    }

    /// The client at a place.
    #[must_use]
    pub fn at(&self, place: u32) -> Option<(&PeerId, &Bundle)> {
        (index(place) < self.0.len).then(|| self.entry(index(place)).client())
    }

    /// All clients, in ascending order of peer ids.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&PeerId, &Bundle)> + DoubleEndedIterator {
        (0..self.0.len).map(|place| self.entry(place).client())
    }

    /// The bundles in ascending order of peer ids, as [`Self::from_parts`] takes them. The first call on a version
    /// copies all of them, which [`Self::iter`] avoids.
    #[must_use]
    pub fn bundles(&self) -> &[Bundle] {
        self.0.bundles.get_or_init(|| Box::new(self.iter().map(|(_, bundle)| bundle.clone()).collect()))
    }

    /// The commitment to this version that a header carries. It is cheap, because the root is precomputed.
    #[must_use]
    pub fn set(&self) -> ClientSet {
        ClientSet { version: self.0.version, count: self.len(), root: self.0.pages.digest() }
    }

    /// The Merkle proof of a client's entry, if the client is registered.
    #[must_use]
    pub fn proof(&self, client: &PeerId) -> Option<Proof> {
        let (place, pages) = (self.search(client).ok()?, &self.0.pages);
        let path = pages.items()[place / PAGE].path(place % PAGE).chain(pages.path(place / PAGE)).collect();
        Some(Proof { index: u32::try_from(place).ok()?, bundle: self.entry(place).bundle.clone(), path })
    }

    fn entry(&self, place: usize) -> &Entry {
        &self.0.pages.items()[place / PAGE].items()[place % PAGE]
    }

    /// A client's place, or else the place at which it would be inserted.
    fn search(&self, client: &PeerId) -> Result<usize, usize> {
        let pages = self.0.pages.items();
        let number = pages.partition_point(|page| page.items()[0].bundle.peer <= *client).saturating_sub(1);
        let entries = pages.get(number).map_or(&[][..], |page| page.items());
        let place = |offset: usize| number.saturating_mul(PAGE).saturating_add(offset);
        entries.binary_search_by(|entry| entry.bundle.peer.cmp(client)).map(place).map_err(place)
    }
}

/// Builds the tree over these entries, and reuses each `earlier` page that has stayed the same.
fn paginate(entries: &[&Arc<Entry>], earlier: &[Arc<Page>]) -> Merkle<Page> {
    let mut earlier = earlier.iter();
    let page = |entries: &[&Arc<Entry>]| {
        let entries = || entries.iter().copied();
        let same =
            earlier.next().filter(|page| page.items().iter().map(Arc::as_ptr).eq(entries().map(Arc::as_ptr)));
        same.cloned().unwrap_or_else(|| Arc::new(Page::new(entries().cloned().collect())))
    };
    Merkle::new(entries.chunks(PAGE).map(page).collect())
}

impl Entry {
    fn new(bundle: Bundle) -> Arc<Self> {
        Arc::new(Self { leaf: leaf(&bundle), bundle })
    }

    const fn client(&self) -> (&PeerId, &Bundle) {
        (&self.bundle.peer, &self.bundle)
    }
}

impl Hashed for Entry {
    fn digest(&self) -> Digest {
        self.leaf
    }
}

impl Default for ClientRegistry {
    fn default() -> Self {
        Self::new()
    }
}

impl PartialEq for ClientRegistry {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || (self.0.counter == other.0.counter && self.set() == other.set())
    }
}

impl Eq for ClientRegistry {}

impl fmt::Debug for ClientRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClientRegistry({} at version {})", self.len(), self.0.version.0)
    }
}

impl Proof {
    /// Whether the set contains the bundle at this index. The root does not cover the set's version; the header does.
    #[must_use]
    pub fn verify(&self, set: &ClientSet) -> bool {
        if self.index >= set.count || set.count > CLIENTS_MAX || self.path.len() > PATH_MAX {
            return false;
        }
        let mut path = self.path.iter();
        let mut digest = leaf(&self.bundle);
        let (mut place, mut width) = (self.index, set.count);
        while width > 1 {
            if place & 1 == 1 {
                let Some(left) = path.next() else { return false };
                digest = node(left, &digest);
            } else if (place | 1) < width {
                let Some(right) = path.next() else { return false };
                digest = node(&digest, right);
            }
            place >>= 1;
            width = width.div_ceil(2);
        }
        path.next().is_none() && digest == set.root
    }
}

fn leaf(bundle: &Bundle) -> Digest {
    Fields::new(Context::RegistryLeaf).bytes(&bundle.digest().0).signature(&bundle.signature.0).digest()
}

/// A registry's entries are not in strictly ascending order of peer ids, or there are too many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disordered;

impl fmt::Display for Disordered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "accept client registry: entries are not in rising order or exceed {CLIENTS_MAX}")
    }
}

impl core::error::Error for Disordered {}

#[derive(Serialize, Deserialize)]
struct RawRegistry<B> {
    version: RegistryVersion,
    counter: Counter,
    bundles: Vec<B>,
}

impl Serialize for ClientRegistry {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let bundles = self.iter().map(|(_, bundle)| bundle).collect();
        RawRegistry { version: self.0.version, counter: self.0.counter, bundles }.serialize(serializer)
    }
}

impl TryFrom<RawRegistry<Bundle>> for ClientRegistry {
    type Error = Disordered;

    fn try_from(raw: RawRegistry<Bundle>) -> Result<Self, Disordered> {
        Self::from_parts(raw.version, raw.counter, raw.bundles)
    }
}

/// The number of clients that a server may always refuse, however small the registry is.
pub const REFUSED_MIN: u32 = 16;

/// A server may refuse one in this many registered clients, if that is more than [`REFUSED_MIN`].
pub(crate) const REFUSED_SHARE: u32 = 4;

const _: () = assert!(REFUSED_SHARE > 2, "no server keeps out half of the clients of a large registry");

/// One server's refusal quota, for a registry of this size. Without it, a server could exclude honest clients until a
/// targeted sender has no anonymity set.
#[must_use]
pub fn refused_max(registered: u32) -> usize {
    index(REFUSED_MIN.max(registered / REFUSED_SHARE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::committee::tests::cast::Cast;

    #[test]
    fn a_change_rebuilds_only_the_pages_that_it_affects() {
        let template = Cast::new().clients[0].bundle.clone();
        let bundle = |peer, epoch| Bundle { peer: PeerId([peer; 32]), epoch: Epoch(epoch), ..template };
        let mut before = ClientRegistry::new();
        before.apply(&Vec::from_iter((0..200).map(|peer| bundle(peer, 1))), &[], Counter(1));
        for (register, expire, rebuilt) in [
            (Some(bundle(70, 2)), None, 64),
            (Some(bundle(200, 1)), None, 9),
            (None, Some((PeerId([130; 32]), Epoch(1))), 71),
        ] {
            let mut after = before.clone();
            after.apply(register.as_slice(), expire.as_slice(), Counter(2));
            assert_eq!(after.unshared_with(&before).count(), rebuilt);
            let is_shared = |peer, bundle| before.get(peer).is_some_and(|old| core::ptr::eq(old, bundle));
            let copied = after.iter().filter(|(peer, bundle)| !is_shared(*peer, *bundle));
            assert_eq!(copied.count(), register.as_slice().len());
        }
    }
}
