//! A Merkle tree over shared items. A tree can be an item itself, so that copies of a large tree share its subtrees.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::crypto::digest::{Context, Fields};
use crate::types::id::Digest;

/// An item that has computed its digest in advance.
pub(super) trait Hashed {
    fn digest(&self) -> Digest;
}

#[derive(Clone)]
pub(super) struct Merkle<T> {
    items: Vec<Arc<T>>,
    /// The levels above the items. Each is half as long as the one below, rounded up, and the last has one digest.
    levels: Vec<Vec<Digest>>,
}

impl<T: Hashed> Merkle<T> {
    pub(super) fn new(items: Vec<Arc<T>>) -> Self {
        let mut width = items.len();
        let mut tree = Self { items, levels: Vec::new() };
        while width > 1 {
            let level = (0..width).step_by(2).map(|left| tree.parent(tree.levels.len(), left));
            tree.levels.push(level.collect());
            width = width.div_ceil(2);
        }
        tree
    }

    pub(super) fn items(&self) -> &[Arc<T>] {
        &self.items
    }

    /// Changes the item at a place, and rehashes its path.
    pub(super) fn change(&mut self, mut place: usize, change: impl FnOnce(&mut Arc<T>)) {
        change(&mut self.items[place]);
        for height in 0..self.levels.len() {
            self.levels[height][place / 2] = self.parent(height, place & !1);
            place /= 2;
        }
    }

    /// The siblings on the way from a place to the root, lowest first.
    pub(super) fn path(&self, place: usize) -> impl Iterator<Item = Digest> {
        (0..self.levels.len()).filter_map(move |height| self.get(height, (place >> height) ^ 1))
    }

    fn get(&self, height: usize, place: usize) -> Option<Digest> {
        match height.checked_sub(1) {
            None => self.items.get(place).map(|item| item.digest()),
            Some(level) => self.levels[level].get(place).copied(),
        }
    }

    /// The digest above the one at the even place `left`. An unpaired last digest moves up unchanged.
    fn parent(&self, height: usize, left: usize) -> Digest {
        let digest =
            self.get(height, left).expect("a node's position is outside its level of the Merkle tree");
        self.get(height, left | 1).map_or(digest, |right| node(&digest, &right))
    }
}

impl<T: Hashed> Hashed for Merkle<T> {
    /// The root, which is zero without items.
    fn digest(&self) -> Digest {
        self.get(self.levels.len(), 0).unwrap_or_default()
    }
}

pub(super) fn node(left: &Digest, right: &Digest) -> Digest {
    Fields::new(Context::RegistryNode).bytes(&left.0).bytes(&right.0).digest()
}

#[cfg(test)]
mod tests {
    use core::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn a_change_rehashes_one_path() {
        struct Counted<'a>(&'a AtomicUsize);
        impl Hashed for Counted<'_> {
            fn digest(&self) -> Digest {
                self.0.fetch_add(1, Ordering::Relaxed);
                Digest::default()
            }
        }
        let reads = AtomicUsize::new(0);
        let mut tree = Merkle::new((0..64).map(|_| Arc::new(Counted(&reads))).collect());
        assert_eq!(reads.swap(0, Ordering::Relaxed), 64);
        tree.levels.iter_mut().for_each(|level| level.fill(Digest::default()));
        tree.change(37, |_| ());
        let rehashed = tree.levels.iter().flatten().filter(|it| **it != Digest::default());
        assert_eq!((reads.load(Ordering::Relaxed), rehashed.count()), (2, 6));
    }
}
