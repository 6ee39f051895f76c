//! The client registry: a sorted, versioned list of a log's client bundles, with a Merkle tree.
//!
//! A round's header commits to the whole registry in 44 bytes, and each client checks its own entry with a [`Proof`].

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use crate::crypto::digest::{Context, Fields};
use crate::types::bitmap::{PLACES_MAX, index};
use crate::types::id::{Counter, Digest, Epoch, PeerId, RegistryVersion};
use crate::wire::message::{Bundle, ClientSet, Proof};

/// The maximum number of clients in a log.
pub const CLIENTS_MAX: u32 = PLACES_MAX;

/// The maximum length of a [`Proof`]'s path.
pub const PATH_MAX: usize = 18;

const _: () = assert!(1 << PATH_MAX >= CLIENTS_MAX, "a path reaches every client");

/// The registered clients, in ascending order of peer ids. Cloning is cheap.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "RawRegistry", into = "RawRegistry")]
pub struct ClientRegistry(Arc<Inner>);

struct Inner {
    version: RegistryVersion,
    counter: Counter,
    bundles: Vec<Bundle>,
    /// The Merkle tree, leaves first. Each level is half as long as the one below, rounded up, and the last has at most
    /// one digest.
    levels: Vec<Vec<Digest>>,
}

impl ClientRegistry {
    /// An empty registry, with version and counter zero.
    #[must_use]
    pub fn new() -> Self {
        Self::build(RegistryVersion::default(), Counter::default(), Vec::new(), Vec::new())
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
        let leaves = bundles.iter().map(leaf).collect();
        Ok(Self::build(version, counter, bundles, leaves))
    }

    fn build(version: RegistryVersion, counter: Counter, bundles: Vec<Bundle>, leaves: Vec<Digest>) -> Self {
        let mut levels = Vec::new();
        let mut level = leaves;
        while level.len() > 1 {
            let above = level
                .chunks(2)
                .map(|pair| match pair {
                    [left, right] => node(left, right),
                    // An unpaired last node moves up unchanged.
                    single => single[0],
                })
                .collect();
            levels.push(core::mem::replace(&mut level, above));
        }
        levels.push(level);
        Self(Arc::new(Inner { version, counter, bundles, levels }))
    }

    /// Applies a batch that the committee has verified, and increments the version. Each client in `expire` is removed
    /// if it still has that epoch. Then each bundle in `register` is added, or replaces the peer's existing one.
    ///
    /// # Panics
    /// If there would be more than [`CLIENTS_MAX`] clients: see [`Self::has_room`].
    pub fn apply(&mut self, register: &[Bundle], expire: &[(PeerId, Epoch)], counter: Counter) {
        let inner = &self.0;
        let mut expire: Vec<_> = expire.to_vec();
        expire.sort_unstable();
        let mut fresh: Vec<&Bundle> = register.iter().collect();
        // The sort is stable, so the last of a peer's bundles wins.
        fresh.sort_by_key(|bundle| bundle.peer);
        fresh.reverse();
        fresh.dedup_by_key(|bundle| bundle.peer);

        // `fresh` is in descending order, so popping yields ascending peers.
        let capacity = inner.bundles.len().saturating_add(fresh.len());
        let mut bundles = Vec::with_capacity(capacity);
        let mut leaves = Vec::with_capacity(capacity);
        let mut put = |bundle: &Bundle, digest: Digest| {
            bundles.push(bundle.clone());
            leaves.push(digest);
        };
        for (old, digest) in inner.bundles.iter().zip(inner.leaves()) {
            while let Some(new) = fresh.pop_if(|new| new.peer < old.peer) {
                put(new, leaf(new));
            }
            if let Some(new) = fresh.pop_if(|new| new.peer == old.peer) {
                put(new, leaf(new));
            } else if expire.binary_search(&(old.peer, old.epoch)).is_err() {
                put(old, *digest);
            }
        }
        while let Some(new) = fresh.pop() {
            put(new, leaf(new));
        }
        let version = inner.version.next();
        assert!(
            u32::try_from(bundles.len()).is_ok_and(|count| count <= CLIENTS_MAX),
            "the caller has checked has_room"
        );
        *self = Self::build(version, counter, bundles, leaves);
    }

    /// Whether `more` additional clients fit within [`CLIENTS_MAX`].
    #[must_use]
    pub fn has_room(&self, more: usize) -> bool {
        self.0.bundles.len().saturating_add(more) <= index(CLIENTS_MAX)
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
        u32::try_from(self.0.bundles.len()).expect("there are at most CLIENTS_MAX clients")
    }

    /// Whether no client is registered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.bundles.is_empty()
    }

    /// A client's bundle.
    #[must_use]
    pub fn get(&self, client: &PeerId) -> Option<&Bundle> {
        self.position(client).and_then(|place| self.0.bundles.get(place))
    }

    /// A client's place: its bit in the bitmaps of a round over this version.
    #[must_use]
    pub fn index_of(&self, client: &PeerId) -> Option<u32> {
        self.position(client).and_then(|place| u32::try_from(place).ok())
    }

    /// The client at a place.
    #[must_use]
    pub fn at(&self, place: u32) -> Option<(&PeerId, &Bundle)> {
        self.0.bundles.get(index(place)).map(|bundle| (&bundle.peer, bundle))
    }

    /// All clients, in ascending order of peer ids.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&PeerId, &Bundle)> + DoubleEndedIterator {
        self.0.bundles.iter().map(|bundle| (&bundle.peer, bundle))
    }

    /// The bundles in ascending order of peer ids, as [`Self::from_parts`] takes them.
    #[must_use]
    pub fn bundles(&self) -> &[Bundle] {
        &self.0.bundles
    }

    /// The commitment to this version that a header carries. It is cheap, because the root is precomputed.
    #[must_use]
    pub fn set(&self) -> ClientSet {
        let root = self.0.levels.last().and_then(|top| top.first()).copied().unwrap_or_default();
        ClientSet { version: self.0.version, count: self.len(), root }
    }

    /// The Merkle proof of a client's entry, if the client is registered.
    #[must_use]
    pub fn proof(&self, client: &PeerId) -> Option<Proof> {
        let mut place = self.position(client)?;
        let bundle = self.0.bundles.get(place)?.clone();
        let index = u32::try_from(place).ok()?;
        let mut path = Vec::new();
        for level in &self.0.levels {
            path.extend(level.get(place ^ 1));
            place >>= 1;
        }
        Some(Proof { index, bundle, path })
    }

    fn position(&self, client: &PeerId) -> Option<usize> {
        self.0.bundles.binary_search_by_key(client, |bundle| bundle.peer).ok()
    }
}

impl Inner {
    fn leaves(&self) -> &[Digest] {
        self.levels.first().map_or(&[], Vec::as_slice)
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

fn node(left: &Digest, right: &Digest) -> Digest {
    Fields::new(Context::RegistryNode).bytes(&left.0).bytes(&right.0).digest()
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
struct RawRegistry {
    version: RegistryVersion,
    counter: Counter,
    bundles: Vec<Bundle>,
}

impl From<ClientRegistry> for RawRegistry {
    fn from(registry: ClientRegistry) -> Self {
        let Inner { version, counter, ref bundles, levels: _ } = *registry.0;
        Self { version, counter, bundles: bundles.clone() }
    }
}

impl TryFrom<RawRegistry> for ClientRegistry {
    type Error = Disordered;

    fn try_from(raw: RawRegistry) -> Result<Self, Disordered> {
        Self::from_parts(raw.version, raw.counter, raw.bundles)
    }
}

/// The number of clients that a server may always refuse, however small the registry is.
pub const REFUSED_MIN: u32 = 16;

/// A server may refuse one in this many registered clients, if that is more than [`REFUSED_MIN`].
pub const REFUSED_SHARE: u32 = 4;

const _: () = assert!(REFUSED_SHARE > 2, "no server keeps out half of the clients of a large registry");

/// One server's refusal quota, for a registry of this size. Without it, a server could exclude honest clients until a
/// targeted sender has no anonymity set.
#[must_use]
pub fn refused_max(registered: u32) -> usize {
    index(REFUSED_MIN.max(registered / REFUSED_SHARE))
}
