//! The Merkle tree of RFC 6962, section 2.1, over a round's messages or an audit log's lines.
//!
//! It uses plain SHA-256 without a zipnet context, so that standard transparency log tools can verify its proofs.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::types::id::Digest;

/// A tree head, which commits to a list of entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tree {
    /// The number of entries.
    pub size: u64,
    /// The Merkle root.
    pub root: Digest,
}

impl Tree {
    /// Computes the tree head of these entries.
    #[must_use]
    pub fn of<'a>(entries: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let mut frontier = Frontier::default();
        entries.into_iter().for_each(|entry| frontier.push(leaf(entry)));
        frontier.tree()
    }

    /// Verifies an inclusion proof: whether `path` leads from `entry` at `index` to the root.
    #[must_use]
    pub fn includes(&self, entry: &[u8], mut index: u64, path: &[Digest]) -> bool {
        let Some(mut last) = self.size.checked_sub(1).filter(|last| index <= *last) else { return false };
        let (mut hash, mut path) = (leaf(entry), path.iter());
        while last > 0 {
            // The last node of a level may have no sibling.
            if index ^ 1 <= last {
                let Some(sibling) = path.next() else { return false };
                hash = if index & 1 == 0 { node(&hash, sibling) } else { node(sibling, &hash) };
            }
            (index, last) = (index / 2, last / 2);
        }
        path.next().is_none() && hash == self.root
    }
}

impl Default for Tree {
    /// The empty tree.
    fn default() -> Self {
        Self { size: 0, root: Digest(Sha256::digest([]).into()) }
    }
}

/// Computes a tree head incrementally, without storing the entries.
#[derive(Clone, Debug, Default)]
pub struct Frontier {
    size: u64,
    /// The roots of the full subtrees, the largest first: one for each bit that is set in `size`.
    roots: Vec<Digest>,
}

impl Frontier {
    /// Appends an entry, given its [`leaf`] hash.
    pub fn push(&mut self, mut hash: Digest) {
        for _ in 0..self.size.trailing_ones() {
            hash = node(
                &self.roots.pop().expect("the Merkle tree has fewer subtree roots than its size requires"),
                &hash,
            );
        }
        self.roots.push(hash);
        self.size = self.size.saturating_add(1);
    }

    /// The tree head of the entries appended so far.
    #[must_use]
    pub fn tree(&self) -> Tree {
        let root = self.roots.iter().rev().copied().reduce(|right, left| node(&left, &right));
        root.map_or_else(Tree::default, |root| Tree { size: self.size, root })
    }
}

/// Computes each entry's inclusion proof: the sibling hashes on its path to the root, lowest first.
#[must_use]
pub fn paths(entries: &[&[u8]]) -> Vec<Vec<Digest>> {
    let mut level: Vec<Digest> = entries.iter().copied().map(leaf).collect();
    let mut ways: Vec<(usize, Vec<Digest>)> = (0..level.len()).map(|index| (index, Vec::new())).collect();
    while level.len() > 1 {
        for (index, path) in &mut ways {
            path.extend(level.get(*index ^ 1));
            *index /= 2;
        }
        let (pairs, single) = level.as_chunks();
        level = pairs.iter().map(|[left, right]| node(left, right)).chain(single.iter().copied()).collect();
    }
    ways.into_iter().map(|(_, path)| path).collect()
}

/// The leaf hash of an entry.
#[must_use]
pub fn leaf(entry: &[u8]) -> Digest {
    Digest(Sha256::new().chain_update([0]).chain_update(entry).finalize().into())
}

fn node(left: &Digest, right: &Digest) -> Digest {
    Digest(Sha256::new().chain_update([1]).chain_update(left.0).chain_update(right.0).finalize().into())
}
