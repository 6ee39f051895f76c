//! The versions of the client registry that servers have sent, and which servers sent false ones.

use alloc::collections::{BTreeSet, VecDeque};
use core::time::Duration;

use super::{CHANGE_PAUSE, REPLICAS_KEPT};
use crate::types::bitmap::index;
use crate::types::id::{PeerId, RegistryVersion};
use crate::types::time::Time;
use crate::wire::message::{ClientBatch, ClientSet};
use crate::wire::registry::ClientRegistry;

/// After this many changes since the newest header, a batch that is not full waits for the next header.
const SMALL_BATCHES: usize = 7;

#[derive(Debug, Default)]
pub(super) struct Replicas {
    /// The newest version and some before it, oldest first.
    versions: VecDeque<Replica>,
    /// When the newest version arrived.
    changed_at: Time,
    /// The sources of versions that a header has contradicted.
    doubted: BTreeSet<PeerId>,
}

/// A registry version, as servers reported it.
#[derive(Clone, Debug)]
struct Replica {
    registry: ClientRegistry,
    /// The servers that sent it, or sent the changes that led to it from a version that a header has pinned.
    from: BTreeSet<PeerId>,
    /// It was known before the newest live header arrived, so the next header must pin it or a later version.
    settled: bool,
}

impl Replicas {
    pub(super) fn newest(&self) -> Option<&ClientRegistry> {
        self.versions.back().map(|replica| &replica.registry)
    }

    /// The servers that supplied the newest version.
    pub(super) fn sources(&self) -> BTreeSet<PeerId> {
        self.versions.back().map(|replica| replica.from.clone()).unwrap_or_default()
    }

    pub(super) fn pinned(&self, set: ClientSet) -> Option<&ClientRegistry> {
        self.versions.iter().map(|replica| &replica.registry).find(|registry| registry.set() == set)
    }

    pub(super) fn is_doubted(&self, server: &PeerId) -> bool {
        self.doubted.contains(server)
    }

    pub(super) fn push(&mut self, registry: ClientRegistry, from: BTreeSet<PeerId>, now: Time) {
        if self.versions.len() == REPLICAS_KEPT {
            self.versions.pop_front();
        }
        self.versions.push_back(Replica { registry, from, settled: false });
        self.changed_at = now;
    }

    /// Discards this version and all later ones.
    pub(super) fn discard_from(&mut self, version: RegistryVersion) {
        self.versions.retain(|replica| replica.registry.version() < version);
    }

    /// Discards the versions that a trusted header contradicts, and returns whether there were any.
    ///
    /// A header pins the registry as it was at the round's opening. So a version is false if the header pins the same
    /// number with other clients, or an earlier number although the version was known before the previous header.
    pub(super) fn discard_contradicted(&mut self, pinned: ClientSet) -> bool {
        let before = self.versions.len();
        self.versions.retain_mut(|replica| {
            let (version, is_pinned) = (replica.registry.version(), replica.registry.set() == pinned);
            let is_false =
                (version == pinned.version && !is_pinned) || (version > pinned.version && replica.settled);
            if is_false {
                self.doubted.extend(&replica.from);
            } else if is_pinned {
                replica.from.clear();
            }
            replica.settled = true;
            !is_false
        });
        self.versions.len() < before
    }

    /// Until when no change of the registry is proposed.
    ///
    /// A batch that `is_full` waits only if it could evict the version that the next header pins. Any other waits longer
    /// with each change since the newest header, so that a burst of new keys fills a few large batches. In a large
    /// registry some key is always changing, so there it waits from the first change on.
    pub(super) fn pause_ends(&self, resend: Duration, is_full: bool) -> Option<Time> {
        let fresh = self.versions.iter().filter(|replica| !replica.settled).count();
        let is_large = index(self.newest()?.len()) > ClientBatch::LEN_MAX;
        let pause = match fresh {
            _ if is_full && fresh < REPLICAS_KEPT - 1 => return None,
            SMALL_BATCHES.. => resend.saturating_mul(CHANGE_PAUSE),
            _ if is_large => resend,
            3..SMALL_BATCHES => resend.checked_div(1 << SMALL_BATCHES >> fresh)?,
            0..3 => return None,
        };
        Some(self.changed_at.after(pause))
    }

    pub(super) fn check(&self) {
        assert!(
            self.versions.len() <= REPLICAS_KEPT,
            "{} registry versions are kept, above the limit of {REPLICAS_KEPT}",
            self.versions.len()
        );
        let versions = self.versions.iter().map(|replica| replica.registry.version());
        let rising = versions.is_sorted_by(|one, next| one < next);
        assert!(rising, "the stored registry versions are not in increasing order");
    }

    /// The newest header, which is not a repeat, has pinned these clients and arrived at `since`.
    pub(super) fn check_state(&self, pinned: ClientSet, since: Time) {
        for Replica { registry, from, settled } in &self.versions {
            assert!(
                *settled || self.changed_at >= since,
                "registry {:?} was not compared with the header",
                registry.version()
            );
            assert!(
                *settled || !from.is_empty(),
                "unconfirmed registry {:?} has no recorded source",
                registry.version()
            );
            if *settled && registry.version() == pinned.version {
                assert!(
                    registry.set() == pinned && from.is_empty(),
                    "confirmed registry {:?} differs from the header or still lists its sources",
                    pinned.version
                );
            }
        }
    }

    #[cfg(test)]
    pub(super) fn repeat_newest(&mut self, times: usize) {
        self.versions.extend(core::iter::repeat_n(self.versions.back().cloned(), times).flatten());
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::committee::tests::cast::Cast;
    use crate::types::id::Counter;

    const RESEND: Duration = Duration::from_secs(1);

    #[test]
    fn fifteen_full_batches_need_no_pause_and_sixteen_versions_are_kept() {
        let mut replicas = Replicas::default();
        for changes in 1..=17 {
            replicas.push(ClientRegistry::new(), BTreeSet::new(), Time(0));
            assert_eq!(replicas.pause_ends(RESEND, true).is_some(), changes >= 15, "{changes}");
        }
        assert_eq!(replicas.versions.len(), 16);
    }

    #[test]
    fn a_small_batch_waits_if_there_are_more_than_1024_clients() {
        let mut bundle = Cast::new().clients[0].bundle.clone();
        let bundles = Vec::from_iter((0..1_025_u16).map(|number| {
            bundle.peer.0[..2].copy_from_slice(&number.to_be_bytes());
            bundle.clone()
        }));
        for (clients, pause_ends) in [(1_024, None), (1_025, Some(Time(0).after(RESEND)))] {
            let (mut replicas, mut registry) = (Replicas::default(), ClientRegistry::new());
            registry.apply(&bundles[..clients], &[], Counter(1));
            replicas.push(registry, BTreeSet::new(), Time(0));
            assert_eq!(replicas.pause_ends(RESEND, false), pause_ends);
        }
    }
}
