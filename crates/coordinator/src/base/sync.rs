//! Synchronisation handles and helpers that several services share.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use tokio::sync::{Mutex, MutexGuard, watch};

/// Number of entries that a reader of a large map copies each time it takes the lock.
pub(crate) const BATCH_SIZE: usize = 16;

/// Serialises changes that must update the store and the in-memory state together.
///
/// Clones share one lock. It only excludes writers in this process.
#[derive(Debug, Clone, Default)]
pub(crate) struct WriteLock(Arc<Mutex<()>>);

impl WriteLock {
    /// Waits until no other change is in progress. The lock is not reentrant.
    pub(crate) async fn lock(&self) -> MutexGuard<'_, ()> {
        self.0.lock().await
    }
}

/// A revision counter that wakes its subscribers on every change. Clones share one counter.
#[derive(Debug, Clone, Default)]
pub(crate) struct ChangeSignal(watch::Sender<u64>);

impl ChangeSignal {
    /// Increments the revision and wakes the subscribers.
    pub(crate) fn notify(&self) {
        self.0.send_modify(|revision| *revision += 1);
    }

    /// Returns a receiver of the current revision.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.0.subscribe()
    }
}

/// A gate that opens once and then stays open.
#[derive(Debug, Default)]
pub(crate) struct Latch(tokio::sync::SetOnce<()>);

impl Latch {
    pub(crate) fn open(&self) {
        let _ = self.0.set(());
    }

    pub(crate) fn is_open(&self) -> bool {
        self.0.initialized()
    }

    /// Waits until the latch is open. It is safe to cancel.
    pub(crate) async fn wait(&self) {
        self.0.wait().await;
    }
}

/// Returns the result of `copy` for every entry of the map that `select` returns, in key order.
///
/// The lock is released after each small batch, so that a large map does not block writers. Two
/// entries may therefore be copied at slightly different times.
pub(crate) fn copy_in_batches<S, K: Ord + Clone, V, T>(
    mutex: &parking_lot::Mutex<S>,
    select: impl Fn(&S) -> &BTreeMap<K, V>,
    copy: impl Fn(&K, &V) -> T,
) -> Vec<T> {
    let mut copies = Vec::new();
    let mut start: Bound<K> = Bound::Unbounded;
    loop {
        let state = mutex.lock();
        let remaining = (start.as_ref(), Bound::Unbounded);
        let batch = select(&state).range::<K, _>(remaining).take(BATCH_SIZE);
        let Some((last, _)) = batch.clone().last() else {
            return copies;
        };
        start = Bound::Excluded(last.clone());
        copies.extend(batch.map(|(key, value)| copy(key, value)));
        // After a plain unlock, this thread could take the lock again before a waiting writer.
        parking_lot::MutexGuard::unlock_fair(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_every_entry_once_across_batches() {
        for len in [0, 1, BATCH_SIZE, 2 * BATCH_SIZE + 1] {
            let entries: Vec<(usize, usize)> = (0..len).map(|key| (key, key * 2)).collect();
            let map: BTreeMap<usize, usize> = entries.iter().copied().collect();
            let mutex = parking_lot::Mutex::new(map);
            let copies = copy_in_batches(&mutex, |map| map, |key, value| (*key, *value));
            assert_eq!(copies, entries);
        }
    }
}
