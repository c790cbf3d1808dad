//! The task that watches for the writes of other replicas.
//!
//! A notification only triggers a poll. Notifications are lost while the connection is down, and
//! are not requested through a connection pooler, so the task also polls at an interval.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::database::Database;
use crate::error::SqlError;
use crate::postgres_store::Shared;
use crate::sql::{Columns as _, sql};

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(750);
/// Limits the rate of polls during a burst of notifications.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Updates the store's watch channels, and reconnects after errors.
pub(crate) async fn run(shared: Arc<Shared>, database: Database) {
    loop {
        let Err(error) = follow(&shared, &database).await;
        tracing::debug!(
            error = error.message,
            "cannot watch the database for changes; reconnecting"
        );
        sleep(POLL_INTERVAL).await;
    }
}

async fn follow(shared: &Shared, database: &Database) -> Result<Infallible, SqlError> {
    let mut connection = database.connection().await?;
    if !connection.is_pooled {
        connection.read(sql("LISTEN parallax")).await?;
    }
    // Both channels fire after a reconnection, because a restored database can repeat a value.
    let (mut cluster, mut trust) = (None, None);
    loop {
        let poll = sql("SELECT poll.*, key_id FROM parallax.poll(), parallax.schema_info");
        let rows = connection.read(poll).await?;
        // Without the database's key, reads and writes fail, and the next connection reports why.
        let _ = shared.keys.follow(rows.column(4)?);
        shared.queue.follow_clock(rows.number(0)?);
        raise(&shared.feed_head, rows.number(1)?);
        fire_if_changed(&shared.cluster_changes, &mut cluster, rows.number(2)?);
        fire_if_changed(&shared.trust_changes, &mut trust, rows.number(3)?);
        sleep(MIN_POLL_INTERVAL).await;
        // A notification and a timeout both lead to the next poll.
        let _ = timeout(POLL_INTERVAL, database.notifications.notified()).await;
    }
}

fn fire_if_changed(channel: &watch::Sender<u64>, known: &mut Option<u64>, current: u64) {
    if known.replace(current) != Some(current) {
        channel.send_modify(|changes| *changes += 1);
    }
}

/// Sets a channel to `value` if that is higher than its current value.
pub(crate) fn raise(channel: &watch::Sender<u64>, value: u64) {
    channel.send_if_modified(|current| {
        let is_higher = value > *current;
        *current = value.max(*current);
        is_higher
    });
}
