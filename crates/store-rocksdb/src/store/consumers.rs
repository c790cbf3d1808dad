//! Registers and removes consumers of the transition feed.

use rocksdb::{DB, WriteBatch};
use store::{FeedPosition, StoreError};

use super::RocksStore;
use super::write::WriteGuard;
use crate::control::Control;
use crate::feed::FeedState;
use crate::syncer::SyncMode;

impl RocksStore {
    /// Implements [`store::Store::register_consumer`].
    pub(super) async fn add_cursor(
        &self,
        name: &str,
        start_after: FeedPosition,
    ) -> Result<FeedPosition, StoreError> {
        let guard = self.lock_writes().await;
        let feed = self.control().feed.clone();
        if let Some(cursor) = feed.cursors.get(name) {
            return Ok(*cursor);
        }
        let cursor = feed.clamp(start_after);
        self.write_cursor(guard, name, Some(cursor)).await?;
        Ok(cursor)
    }

    /// Implements [`store::Store::remove_consumer`].
    pub(super) async fn remove_cursor(&self, name: &str) -> Result<bool, StoreError> {
        let guard = self.lock_writes().await;
        if !self.control().feed.cursors.contains_key(name) {
            return Ok(false);
        }
        self.write_cursor(guard, name, None).await?;
        Ok(true)
    }

    async fn write_cursor(
        &self,
        guard: WriteGuard,
        name: &str,
        cursor: Option<FeedPosition>,
    ) -> Result<(), StoreError> {
        let (batch, feed) = self.prepare_cursor(name.to_owned(), cursor).await?;
        let update_cache = move |control: &mut Control| control.feed = feed;
        self.write_with_sync(guard, batch, SyncMode::Immediate, update_cache)
            .await
    }

    /// Returns a batch that sets or removes a cursor, and the feed's state after that batch. The
    /// caller must hold the write lock. Trimming can scan the whole feed, so this runs on a
    /// blocking thread.
    pub(super) async fn prepare_cursor(
        &self,
        name: String,
        cursor: Option<FeedPosition>,
    ) -> Result<(WriteBatch, FeedState), StoreError> {
        let mut feed = self.control().feed.clone();
        self.run_blocking(move |db: &DB| {
            let mut batch = WriteBatch::default();
            feed.set_cursor(db, &mut batch, &name, cursor)?;
            Ok((batch, feed))
        })
        .await
    }
}
