//! A two-generation map for per-round state, with which a long audit bounds its memory.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Keeps the entries that were used since the second-to-last call of [`Recent::forget`].
#[derive(Debug)]
pub(super) struct Recent<K, V> {
    new: BTreeMap<K, V>,
    old: BTreeMap<K, V>,
}

impl<K, V> Default for Recent<K, V> {
    fn default() -> Self {
        Self { new: BTreeMap::new(), old: BTreeMap::new() }
    }
}

impl<K: Ord, V> Recent<K, V> {
    pub(super) fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        if let Some((key, value)) = self.old.remove_entry(&key) {
            self.new.insert(key, value);
        }
        self.new.entry(key)
    }

    pub(super) fn contains(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        self.new.get(key).or_else(|| self.old.get(key))
    }

    pub(super) fn forget(&mut self) {
        self.old = core::mem::take(&mut self.new);
    }
}
