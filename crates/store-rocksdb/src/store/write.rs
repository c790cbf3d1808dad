//! Serialised writes. Each one goes to the database first and then to the in-memory cache.

use std::sync::Arc;
use std::time::Duration;

use rocksdb::{DB, WriteBatch};
use store::StoreError;
use tokio::sync::{OwnedMutexGuard, oneshot};

use super::RocksStore;
use crate::control::{Control, write_batch};
use crate::syncer::SyncMode;
use crate::writer::Work;

/// How long to wait for the writer thread before reporting that the disk is too slow.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// The held write lock. What its holder reads stays valid until the holder's own write completes.
pub(super) type WriteGuard = OwnedMutexGuard<()>;

impl RocksStore {
    /// Waits for the write lock. Evidence, rollups and spool marks are written without it.
    pub(super) async fn lock_writes(&self) -> WriteGuard {
        Arc::clone(&self.write_lock).lock_owned().await
    }

    /// Returns a function for a blocking thread, which writes a batch and has it synced.
    pub(super) fn batch_writer(
        &self,
        sync: SyncMode,
    ) -> impl FnOnce(&DB, WriteBatch) -> Result<(), StoreError> + Send + use<> {
        let requests = Arc::clone(&self.sync_requests);
        move |db: &DB, batch| {
            write_batch(db, batch, sync == SyncMode::Immediate)?;
            if sync == SyncMode::Periodic {
                requests.request();
            }
            Ok(())
        }
    }

    /// Writes a batch that is synced together with the evidence, and then updates the cache.
    pub(super) async fn write(
        &self,
        guard: WriteGuard,
        batch: WriteBatch,
        update_cache: impl FnOnce(&mut Control) + Send + 'static,
    ) -> Result<(), StoreError> {
        self.write_with_sync(guard, batch, SyncMode::Periodic, update_cache)
            .await
    }

    /// Writes a batch, has it synced as `sync` requires, and then updates the cache. This runs to
    /// completion even if the caller is cancelled, so that the cache always matches the database.
    pub(super) async fn write_with_sync(
        &self,
        guard: WriteGuard,
        batch: WriteBatch,
        sync: SyncMode,
        update_cache: impl FnOnce(&mut Control) + Send + 'static,
    ) -> Result<(), StoreError> {
        let control = Arc::clone(&self.control);
        let write = self.batch_writer(sync);
        self.run_blocking(move |db: &DB| {
            write(db, batch)?;
            update_cache(&mut control.lock());
            drop(guard);
            Ok(())
        })
        .await
    }

    /// Waits until the writer thread has written all evidence that was appended so far.
    pub(super) async fn flush_appends(&self) -> Result<(), StoreError> {
        self.ask_writer(Work::Barrier).await
    }

    /// Like [`Self::flush_appends`], and also moves that evidence out of the journal.
    pub(super) async fn end_segment(&self) -> Result<(), StoreError> {
        self.ask_writer(Work::EndSegment).await
    }

    async fn ask_writer(&self, request: fn(oneshot::Sender<()>) -> Work) -> Result<(), StoreError> {
        let work = self.work.as_ref().ok_or(StoreError::Closed)?;
        let flushed = async {
            let (done, wait) = oneshot::channel();
            work.send(request(done))
                .await
                .map_err(|_| StoreError::Closed)?;
            wait.await.map_err(|_| StoreError::Closed)
        };
        let timed_out = |_| StoreError::retryable("timed out waiting for writes to reach the disk");
        tokio::time::timeout(FLUSH_TIMEOUT, flushed)
            .await
            .map_err(timed_out)?
    }

    /// Runs `work` on a blocking thread, so that it cannot stall the async runtime. A sync takes
    /// milliseconds, and on a slow disk RocksDB also stalls unsynced writes.
    pub(super) async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&DB) -> Result<T, StoreError> + Send + 'static,
    ) -> Result<T, StoreError> {
        let db = Arc::clone(&self.db);
        let joined = tokio::task::spawn_blocking(move || work(&db)).await;
        joined.map_err(|_| StoreError::Closed)?
    }
}
