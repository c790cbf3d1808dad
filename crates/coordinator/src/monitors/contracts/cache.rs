//! An LRU cache of tool list comparisons. A comparison depends only on the two fingerprints, the
//! required clients and the ignored tools, so entries never become stale and all monitors can share them.

use std::collections::VecDeque;

use model::contract::Drift;
use parking_lot::Mutex;

/// Maximum number of entries. Each has at most 250 changes of a few hundred characters.
const MAX_ENTRIES: usize = 64;

#[derive(Debug, Clone, Default)]
pub(crate) struct Comparison {
    /// See [`contract::change_id`].
    pub(crate) id: String,
    pub(crate) drift: Drift,
    /// The changes without those of the monitor's `ignore_tools`.
    pub(crate) unignored: Drift,
}

/// Cached comparisons with their keys, most recently used first.
#[derive(Debug, Default)]
pub(crate) struct ComparisonCache(Mutex<VecDeque<(String, Comparison)>>);

impl ComparisonCache {
    pub(super) fn get(&self, key: &str) -> Option<Comparison> {
        let mut entries = self.0.lock();
        let index = entries.iter().position(|it| it.0 == key)?;
        let found = entries.remove(index)?;
        let comparison = found.1.clone();
        entries.push_front(found);
        Some(comparison)
    }

    /// Caches a comparison, evicting the least recently used one if the cache is full.
    pub(super) fn insert(&self, key: String, comparison: Comparison) {
        let mut entries = self.0.lock();
        entries.push_front((key, comparison));
        entries.truncate(MAX_ENTRIES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicts_the_least_recently_used_comparison() {
        let cache = ComparisonCache::default();
        let insert = |id: String| {
            cache.insert(
                id.clone(),
                Comparison {
                    id,
                    ..Comparison::default()
                },
            )
        };
        (0..64).for_each(|number| insert(number.to_string()));
        assert_eq!(cache.get("0").unwrap().id, "0");
        insert("64".to_owned());
        assert_eq!(cache.get("0").unwrap().id, "0");
        assert!(cache.get("1").is_none());
    }
}
