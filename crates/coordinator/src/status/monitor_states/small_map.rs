//! A map for a few entries that rarely change. A `BTreeMap` allocates eleven slots for one entry.

use std::borrow::Borrow;

/// A sorted slice without spare capacity. An insertion copies all entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SmallMap<K, V>(Box<[(K, V)]>);

type Iter<'a, K, V> = std::iter::Map<std::slice::Iter<'a, (K, V)>, fn(&(K, V)) -> (&K, &V)>;

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self(Box::default())
    }
}

impl<K, V> SmallMap<K, V> {
    pub(crate) const fn len(&self) -> usize {
        self.0.len()
    }

    /// Iterates over the entries in key order.
    pub(crate) fn iter(&self) -> Iter<'_, K, V> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &V> + Clone {
        self.0.iter().map(|(_, value)| value)
    }

    pub(super) fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|(_, value)| value)
    }

    /// Returns the position of a key, or the position at which it would be inserted.
    pub(super) fn position<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.0
            .binary_search_by(|(known, _)| known.borrow().cmp(key))
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.position(key).ok().map(|at| &self.0[at].1)
    }

    /// Returns the value at a [`Self::position`].
    pub(super) fn at(&mut self, position: usize) -> &mut V {
        &mut self.0[position].1
    }

    /// Inserts an entry at the [`Self::position`] of its key.
    pub(super) fn insert_at(&mut self, position: usize, key: K, value: V) {
        let mut entries = std::mem::take(&mut self.0).into_vec();
        entries.reserve_exact(1);
        entries.insert(position, (key, value));
        self.0 = entries.into();
    }

    /// Returns the value of a key, and inserts the default if there is none.
    pub(super) fn get_or_default(&mut self, key: K) -> &mut V
    where
        K: Ord,
        V: Default,
    {
        let position = self.position(&key).unwrap_or_else(|position| {
            self.insert_at(position, key, V::default());
            position
        });
        self.at(position)
    }

    pub(super) fn retain(&mut self, keep: impl Fn(&K) -> bool) {
        let mut entries = std::mem::take(&mut self.0).into_vec();
        entries.retain(|(key, _)| keep(key));
        self.0 = entries.into();
    }
}

impl<K: Clone, V: Clone> From<&std::collections::BTreeMap<K, V>> for SmallMap<K, V> {
    fn from(map: &std::collections::BTreeMap<K, V>) -> Self {
        let entries = map.iter().map(|(key, value)| (key.clone(), value.clone()));
        Self(entries.collect())
    }
}

impl<'a, K, V> IntoIterator for &'a SmallMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_stay_sorted_and_unique() {
        let mut map = SmallMap::<&str, u32>::default();
        for key in ["m", "z", "a", "m"] {
            *map.get_or_default(key) += 1;
        }
        assert_eq!(*map.0, [("a", 1), ("m", 2), ("z", 1)]);
        map.retain(|key| *key != "a");
        assert_eq!((map.get("a"), map.get("m")), (None, Some(&2)));
    }
}
