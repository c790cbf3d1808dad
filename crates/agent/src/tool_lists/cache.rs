//! The compressed tool lists that are ready for upload. Monitors with the same list share an entry.

use std::collections::{BTreeMap, VecDeque};

/// Maximum total size of the cache. The oldest lists are evicted first.
pub(super) const MAX_CACHE_BYTES: usize = 4 << 20;
/// Estimated memory overhead per list.
const ENTRY_OVERHEAD_BYTES: usize = 192;

#[derive(Debug, Default)]
pub(super) struct Cache {
    /// The lists, by fingerprint.
    pub(super) lists: BTreeMap<Box<[u8]>, Box<[u8]>>,
    /// The fingerprints, oldest first.
    order: VecDeque<Box<[u8]>>,
    bytes: usize,
}

impl Cache {
    pub(super) fn get(&self, fingerprint: &[u8]) -> Option<&[u8]> {
        self.lists.get(fingerprint).map(|list| &list[..])
    }

    pub(super) fn insert(&mut self, fingerprint: &[u8], compressed: Vec<u8>) {
        if self.lists.contains_key(fingerprint) {
            return;
        }
        self.bytes += compressed.len() + ENTRY_OVERHEAD_BYTES;
        self.lists.insert(fingerprint.into(), compressed.into());
        self.order.push_back(fingerprint.into());
        while self.bytes > MAX_CACHE_BYTES
            && let Some(oldest) = self.order.pop_front()
        {
            let evicted = self.lists.remove(&oldest).unwrap_or_default();
            self.bytes -= evicted.len() + ENTRY_OVERHEAD_BYTES;
        }
    }
}
