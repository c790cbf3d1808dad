//! Deletes what is older than the record's 400 days.

use std::time::Duration;

use model::MonitorId;
use record::DAY;
use store::{StoreError, Transaction};
use verdict::Ms;

use super::Record;
use super::annotations::CORRECTIONS;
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

    /// Deletes a name's log and its part of each correction. Returns whether it had a log.
    pub(crate) async fn erase(&self, monitor: &MonitorId) -> Result<bool, StoreError> {
        let (name, _writing) = (monitor.as_str(), self.writing.lock().await);
        let Some(head) = HEADS.get(&self.sources.store, name).await? else {
            return Ok(false);
        };
        let mut writes = rows::deletion(name, &head.log);
        for mut correction in self.corrections() {
            if correction.monitors.remove(name) {
                let remaining = (!correction.monitors.is_empty()).then_some(&correction);
                writes = CORRECTIONS.write(writes, &correction.id, remaining)?;
            }
        }
        self.commit(writes, std::iter::once(name)).await?;
        self.reload_annotations().await?;
        Ok(true)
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

        let expired = self
            .corrections()
            .into_iter()
            .filter(|correction| correction.period.end < oldest);
        let writes = expired.fold(Transaction::new(), |writes, it| {
            CORRECTIONS.delete(writes, it.id)
        });
        self.commit(writes, std::iter::empty()).await?;
        self.reload_annotations().await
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
