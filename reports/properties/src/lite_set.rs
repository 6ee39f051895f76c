//! A set for a few elements, which compiles to far less code than a B-tree.

use core::borrow::Borrow;

use litemap::LiteMap;

/// The keys of a [`LiteMap`], in ascending order. Its methods mean the same as those of `BTreeSet`, but an insertion or
/// a removal takes linear time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LiteSet<T>(LiteMap<T, ()>);

impl<T> Default for LiteSet<T> {
    fn default() -> Self {
        Self(LiteMap::new())
    }
}

impl<T: Ord> LiteSet<T> {
    pub(crate) fn insert(&mut self, value: T) -> bool {
        self.0.insert(value, ()).is_none()
    }

    pub(crate) fn remove(&mut self, value: &T) -> bool {
        self.0.remove(value).is_some()
    }

    pub(crate) fn contains<Q: Ord + ?Sized>(&self, value: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.0.contains_key(value)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.0.keys()
    }
}

/// Inserts one by one, because the bulk insertion of a [`LiteMap`] compiles a sort for each type.
impl<T: Ord> Extend<T> for LiteSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, values: I) {
        for value in values {
            self.insert(value);
        }
    }
}

impl<T: Ord> FromIterator<T> for LiteSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(values: I) -> Self {
        let mut set = Self::default();
        set.extend(values);
        set
    }
}
