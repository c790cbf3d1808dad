//! Deletes what is older than the record's 400 days.

use std::time::Duration;

use record::DAY;
use store::{StoreError, Transaction};
use verdict::Ms;

use super::Record;
use super::rows::{self, DAYS, HEADS, StoredHead, day_id};

const RETENTION: Ms = 400 * DAY;
/// A start has enough to do.
const FIRST_DELAY: Duration = Duration::from_mins(10);
const INTERVAL: Duration = Duration::from_hours(24);

impl Record {
    /// Deletes expired rows until it is aborted.
    pub(super) async fn keep_expiring(&self) {
        tokio::time::sleep(FIRST_DELAY).await;
        loop {
            // This time does not follow a jump of the clock.
            let oldest = self
                .sources
                .rollups
                .reference_ms()
                .saturating_sub(RETENTION);
            if let Err(error) = self.expire(oldest).await {
                tracing::warn!(%error, "cannot delete the expired history of monitors; retrying in a day");
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn expire(&self, oldest: Ms) -> Result<(), StoreError> {
        let store = &self.sources.store;
        let mut heads = HEADS.scan(store, "");
        while let Some((monitor, head)) = heads.next().await? {
            if expiry(&monitor, head, oldest)?.is_empty() {
                continue;
            }
            let _writing = self.writing.lock().await;
            if let Some(head) = HEADS.get(store, &monitor).await? {
                let writes = expiry(&monitor, head, oldest)?;
                self.commit(writes, std::iter::once(monitor.as_str()))
                    .await?;
            }
        }
        Ok(())
    }
}

/// Returns the writes that delete a log's time before `oldest`.
fn expiry(monitor: &str, mut head: StoredHead, oldest: Ms) -> Result<Transaction, StoreError> {
    if head
        .name
        .deletion
        .as_ref()
        .is_some_and(|deletion| deletion.at < oldest)
    {
        return Ok(rows::deletion(monitor, &head.log));
    }
    let expired = head.log.expire(oldest);
    if expired.is_empty() {
        return Ok(Transaction::new());
    }
    let writes = HEADS.put(Transaction::new(), monitor, &head)?;
    Ok(expired.into_iter().fold(writes, |writes, day| {
        DAYS.delete(writes, day_id(monitor, day))
    }))
}
