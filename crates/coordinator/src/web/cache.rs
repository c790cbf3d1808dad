//! A small cache for data that is costly to read, since every open page refreshes every 5 s.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Holds at most `CAPACITY` values with their age. When it is full, the oldest value is evicted.
///
/// All sessions share a cache, so a handler must check its key's permission before a lookup.
#[derive(Debug)]
pub(super) struct Cache<V, const CAPACITY: usize>(Mutex<BTreeMap<String, (Instant, Arc<V>)>>);

impl<V, const CAPACITY: usize> Default for Cache<V, CAPACITY> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<V, const CAPACITY: usize> Cache<V, CAPACITY> {
    /// Returns a value if it was inserted less than `max_age` ago.
    pub(super) fn get(&self, key: &str, max_age: Duration) -> Option<Arc<V>> {
        let (at, value) = self.entry(key)?;
        (at.elapsed() < max_age).then_some(value)
    }

    /// Returns a value and the time of its insertion.
    pub(super) fn entry(&self, key: &str) -> Option<(Instant, Arc<V>)> {
        self.0.lock().get(key).cloned()
    }

    pub(super) fn insert(&self, key: &str, value: V) -> Arc<V> {
        let value = Arc::new(value);
        let mut entries = self.0.lock();
        entries.remove(key);
        if entries.len() >= CAPACITY {
            let oldest = entries.iter().min_by_key(|(_, (at, _))| *at);
            if let Some(key) = oldest.map(|(key, _)| key.clone()) {
                entries.remove(&key);
            }
        }
        entries.insert(key.to_owned(), (Instant::now(), Arc::clone(&value)));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_expire_and_the_oldest_is_evicted() {
        let cache = Cache::<u8, 2>::default();
        for (key, value) in [("b", 1), ("a", 2), ("c", 3)] {
            cache.insert(key, value);
            std::thread::sleep(Duration::from_millis(1));
        }
        let get = |key, max_age| cache.get(key, max_age).map(|it| *it);
        assert_eq!(
            ["a", "b", "c"].map(|key| get(key, Duration::MAX)),
            [Some(2), None, Some(3)]
        );
        assert_eq!(get("c", Duration::from_millis(1)), None);
    }
}
