//! Storage of API keys.

mod admin_file;
mod invitation;
mod pipeline_keys;
mod record;
mod removal;
mod scope;

use std::sync::Arc;

use alerting::DatedKey;
use store::{DynStore, Kind, Store as _, StoreError};

use super::callers::Access;
use crate::base::table::read_or_empty;

pub(crate) use admin_file::{FILE_ID, load_admin_key, watch_admin_key};
pub(crate) use pipeline_keys::{PipelineKey, PipelineKeys};
pub(crate) use record::{KeyProof, KeyRecord, KeyRejection, Person, PreviousSecret};
pub(crate) use scope::{Scope, grants};

/// The prefix of every API key. It lets secret scanners recognise a key in a repository.
pub(crate) const PREFIX: &str = "plxk_";
/// Lists show this after the name of a key whose invitation has not been accepted.
pub(crate) const INVITED: &str = " (invited)";

/// Splits a key into its ID and its secret.
pub(crate) fn split_key(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix(PREFIX)?.split_once('_')
}

/// Writes a key record if the stored bytes still equal `expected`. Returns whether it was written.
pub(crate) async fn write_record(
    store: &DynStore,
    id: &str,
    expected: Option<&[u8]>,
    row: &KeyRecord,
) -> Result<bool, StoreError> {
    let encoded = Some(row.encode()?);
    store.replace(Kind::ApiKey, id, expected, encoded).await
}

/// Removes API keys and records when they were last used.
#[derive(Debug)]
pub(crate) struct ApiKeys {
    pub(crate) store: DynStore,
    pub(crate) access: Arc<Access>,
}

impl ApiKeys {
    /// Returns the keys that have an expiry. An unreadable key has a warning of its own.
    pub(crate) async fn dated(&self) -> Result<Vec<DatedKey>, StoreError> {
        let rows: Vec<_> = crate::base::table::Entries::new(&self.store, Kind::ApiKey.into(), "")
            .collect()
            .await?;
        let keys = rows.into_iter().filter_map(|(id, row)| {
            let record = KeyRecord::decode(&row).ok()?;
            Some(DatedKey {
                validity: record.created_at_ms..record.expires_at_ms?,
                used_at: record.last_used_at_ms.max(self.access.last_used(&id)),
                name: record.name,
                id,
            })
        });
        Ok(keys.collect())
    }

    /// Stores the last-use times of keys. They need not be exact, so this runs only periodically.
    /// Times that the store rejects are retried on the next call.
    pub(crate) async fn write_uses(&self) -> Result<(), StoreError> {
        let mut result = Ok(());
        for (id, at_ms) in self.access.take_key_uses() {
            if let Err(error) = write_use(&self.store, &id, at_ms).await {
                self.access.record_key_use(&id, at_ms);
                result = result.and(Err(error));
            }
        }
        result
    }
}

async fn write_use(store: &DynStore, id: &str, at_ms: u64) -> Result<(), StoreError> {
    // Pipeline keys are not stored.
    let Some(stored) = read_or_empty(store, Kind::ApiKey.into(), id).await? else {
        return Ok(());
    };
    let mut row = KeyRecord::decode(&stored)?;
    row.last_used_at_ms = row.last_used_at_ms.max(Some(at_ms));
    // If the key was rotated meanwhile, this write is skipped. Its next use records a new time.
    write_record(store, id, Some(&stored), &row).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::callers::AccessOptions;
    use store::MemoryStore;

    #[tokio::test]
    async fn retries_last_use_times_that_a_full_store_rejected() {
        let memory = MemoryStore::new(0);
        let store = DynStore::new(memory.clone());
        let access = Arc::new(Access::new(AccessOptions::example()));
        let keys = ApiKeys {
            store: store.clone(),
            access: Arc::clone(&access),
        };
        for id in ["a", "b", "c"] {
            let row = KeyRecord::new(id, [Scope::Read], "s3cret");
            write_record(&store, id, None, &row).await.unwrap();
            access.record_key_use(id, 5);
        }
        memory.set_full(true);
        keys.write_uses().await.unwrap_err();
        // A time that is waiting for a retry must not override a later use.
        access.record_key_use("c", 7);
        access.record_key_use("c", 6);
        memory.set_full(false);
        keys.write_uses().await.unwrap();
        for (id, at_ms) in [("a", 5), ("b", 5), ("c", 7)] {
            let row = store.entry(Kind::ApiKey, id).await.unwrap().unwrap();
            assert_eq!(
                KeyRecord::decode(&row).unwrap().last_used_at_ms,
                Some(at_ms)
            );
        }
    }
}
