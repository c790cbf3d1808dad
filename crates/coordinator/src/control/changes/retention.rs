//! Keeps entries in the transition feed for API clients, whose cursors the store does not know.

use std::time::Duration;

use store::{CommitOutcome, DynStore, Store as _, StoreError, Transaction};

use crate::base::clock::unix_ms;
use crate::control::feed::{BatchConsumer, FeedTransition};

/// The name of [`Retention`]'s stored cursor.
pub(crate) const RETENTION_CONSUMER: &str = "api-changes-retention";
/// How long an entry stays in the feed, unless the feed is full.
const RETENTION: Duration = Duration::from_hours(24);

/// A consumer that passes each entry a day late. The store deletes only what all consumers have passed.
#[derive(Debug)]
pub(crate) struct Retention(pub(crate) DynStore);

impl BatchConsumer for Retention {
    const NEEDS_EVERY_ENTRY: bool = false;

    async fn handle_batch(
        &mut self,
        transitions: &[FeedTransition],
        _has_gap: bool,
        cursor: Transaction,
    ) -> Result<CommitOutcome, StoreError> {
        let newest = transitions.iter().map(|entry| entry.transition.at).max();
        let age_ms = unix_ms(telemetry::clock::wall()).saturating_sub(newest.unwrap_or_default());
        tokio::time::sleep(RETENTION.saturating_sub(Duration::from_millis(age_ms))).await;

        self.0.commit(cursor).await
    }
}
