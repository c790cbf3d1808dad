//! Removal of API keys. A removed key stops working at once, even if the store is not accepting
//! writes.

use store::{Kind, Store as _, StoreError};

use super::{ApiKeys, KeyRecord};
use crate::base::clock::unix_ms;
use crate::base::table::read_or_empty;

impl ApiKeys {
    /// Removes a key. Returns whether it existed. If the store rejects the deletion, the key is
    /// disabled in memory, which lasts only until the coordinator exits.
    pub(crate) async fn remove(&self, id: &str) -> Result<bool, StoreError> {
        // Pipeline keys are not stored.
        if self.access.pipeline_keys.remove(id) {
            return Ok(true);
        }
        // Retry if a concurrent rotation or last-use update changes the record.
        while let Some(stored) = read_or_empty(&self.store, Kind::ApiKey.into(), id).await? {
            let removed = self.store.replace(Kind::ApiKey, id, Some(&stored), None);
            let removed = removed
                .await
                .inspect_err(|_| self.access.set_disabled(id, true))?;
            if removed {
                self.access.set_disabled(id, false);
                return Ok(true);
            }
        }
        self.access.set_disabled(id, false);
        Ok(false)
    }

    /// Removes the key that expired first. Returns `false` if none has expired. This is needed
    /// because clients that create a key for each job often never delete them.
    pub(crate) async fn evict_expired(
        &self,
        stored: &[(String, Vec<u8>)],
    ) -> Result<bool, StoreError> {
        let now_ms = unix_ms(telemetry::clock::wall());
        let expired = stored.iter().filter_map(|(id, bytes)| {
            let expiry = KeyRecord::decode(bytes).ok()?.expires_at_ms?;
            (expiry <= now_ms).then_some((expiry, id))
        });
        let Some((_, id)) = expired.min() else {
            return Ok(false);
        };
        tracing::info!(key = %id, "evicting an expired API key to stay within the key limit");
        self.remove(id).await
    }

    /// Retries the deletions that the store rejected earlier.
    pub(crate) async fn retry_removals(&self) {
        for id in self.access.disabled_keys() {
            match self.remove(&id).await {
                Ok(_) => {
                    tracing::info!(key = %id, "deleted a revoked API key now that the store accepts writes")
                }
                Err(error) => {
                    tracing::debug!(key = %id, %error, "a revoked API key is disabled but cannot be deleted yet")
                }
            }
        }
    }
}
