//! Synchronisation handles and helpers that several services share.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{Instant, timeout_at};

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

/// Holds back background work while urgent work is in progress, but only for a limited time.
#[derive(Debug, Default)]
pub(crate) struct Deferral(watch::Sender<Option<Instant>>);

impl Deferral {
    /// Starts to hold back work. Another call before [`Self::end`] does not extend the limit.
    pub(crate) fn begin(&self, limit: Duration) {
        self.0
            .send_modify(|until| *until = until.or(Some(Instant::now() + limit)));
    }

    pub(crate) fn end(&self) {
        self.0.send_replace(None);
    }

    /// Waits until background work may run.
    pub(crate) async fn wait(&self) {
        let mut changes = self.0.subscribe();
        let until = *changes.borrow();
        if let Some(until) = until.filter(|it| *it > Instant::now()) {
            let _ = timeout_at(until, changes.wait_for(Option::is_none)).await;
        }
    }
}

/// Lets other tasks run once this thread has worked for a time slice. On a saturated runtime, each
/// yield waits for dozens of tasks, so urgent work that yields after a few items would starve.
pub(crate) async fn yield_after_slice() {
    const SLICE: Duration = Duration::from_millis(10);
    thread_local! {
        static RESUMED: Cell<Option<Instant>> = const { Cell::new(None) };
    }
    if RESUMED.get().is_none_or(|at| at.elapsed() > SLICE) {
        tokio::task::yield_now().await;
        RESUMED.set(Some(Instant::now()));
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

    #[tokio::test]
    async fn a_deferral_lasts_until_its_end_or_its_first_limit() {
        use futures_util::FutureExt as _;
        let (deferral, hour) = (Deferral::default(), Duration::from_secs(3600));
        assert!(deferral.wait().now_or_never().is_some());
        deferral.begin(hour);
        let mut waiting = Box::pin(deferral.wait());
        assert!(waiting.as_mut().now_or_never().is_none());
        deferral.end();
        assert!(waiting.now_or_never().is_some());

        deferral.begin(Duration::from_millis(10));
        deferral.begin(hour);
        deferral.wait().await;
    }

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
