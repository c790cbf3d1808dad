//! Reads the transition feed and manages its consumers. [`crate::transitions`] appends to it.
//!
//! Positions do not come from a sequence, because concurrent writers could commit them out of order
//! and a reader would skip one. Instead, each transition's transaction ends by updating a one-row
//! counter to `GREATEST(position + 1, now in microseconds)`. The row lock is held until the commit, so
//! positions follow commit order, and the clock prevents reuse after a restore. That row also has the
//! highest removed position, which is read in the same statement as a page.

use store::{CommitOutcome, CursorAdvance, FeedEntry, FeedPage, FeedPosition, StoreError};

use crate::PostgresStore;
use crate::database::Transaction;
use crate::error::corrupt;
use crate::sql::{Columns as _, Statement, sql, unsigned};

/// Implements [`store::Store::feed`].
pub(crate) async fn page(
    store: &PostgresStore,
    after: FeedPosition,
    limit: usize,
) -> Result<FeedPage, StoreError> {
    // One statement sees the entries and `trimmed_through` at the same moment.
    let select = sql("SELECT trimmed_through, position, monitor, number, body FROM parallax.feed_state
         LEFT JOIN (SELECT * FROM parallax.feed WHERE position > $1 ORDER BY position LIMIT $2) AS page ON true
         ORDER BY position");
    let rows = store.read(select.bind(after).bind(limit)).await?;
    let mut entries = Vec::new();
    for row in &rows {
        if let Some(monitor) = row.column::<Option<&str>>(2)? {
            entries.push(FeedEntry {
                position: row.number(1)?,
                monitor: monitor.parse().map_err(|_| corrupt("a monitor's name"))?,
                number: row.number(3)?,
                row: row.column(4)?,
            });
        }
    }
    Ok(FeedPage {
        entries,
        missed_entries: after < rows.number::<u64>(0)?,
    })
}

/// Implements [`store::Store::register_consumer`].
pub(crate) async fn register(
    store: &PostgresStore,
    name: &str,
    start_after: FeedPosition,
) -> Result<FeedPosition, StoreError> {
    let lock = sql("SELECT FROM parallax.feed_state FOR UPDATE");
    // ON CONFLICT would wait for a transaction that moves the cursor, which in turn needs the lock.
    let insert = sql("INSERT INTO parallax.consumers
         SELECT $1, least(greatest($2, trimmed_through), head) FROM parallax.feed_state
         WHERE NOT EXISTS (SELECT FROM parallax.consumers WHERE name = $1)");
    let select = sql("SELECT position FROM parallax.consumers WHERE name = $1");
    let statements = vec![
        lock,
        insert.bind(name).bind(start_after),
        trim(store),
        select.bind(name),
    ];
    Ok(store.write(statements).await?.number(0)?)
}

/// Implements [`store::Store::remove_consumer`].
pub(crate) async fn remove(store: &PostgresStore, name: &str) -> Result<bool, StoreError> {
    let mut transaction = store.begin().await?;
    let delete = sql("DELETE FROM parallax.consumers WHERE name = $1 RETURNING true");
    let deleted = transaction.run(vec![delete.bind(name)]).await?;
    transaction.commit(vec![trim(store)]).await?;
    Ok(!deleted.is_empty())
}

/// Implements [`store::Store::consumers`].
pub(crate) async fn consumers(
    store: &PostgresStore,
) -> Result<Vec<(String, FeedPosition)>, StoreError> {
    let rows = store
        .read(sql(
            "SELECT name, position FROM parallax.consumers ORDER BY name",
        ))
        .await?;
    rows.iter()
        .map(|row| Ok((row.column(0)?, row.number(1)?)))
        .collect()
}

/// Locks a consumer's cursor, and returns the conflict if it cannot be advanced.
pub(crate) async fn check_cursor(
    transaction: &mut Transaction,
    advance: &CursorAdvance,
) -> Result<Option<CommitOutcome>, StoreError> {
    let select = sql(
        "SELECT (SELECT position FROM parallax.consumers WHERE name = $1 FOR UPDATE), head FROM parallax.feed_state",
    );
    let rows = transaction
        .run(vec![select.bind(advance.consumer.as_str())])
        .await?;
    let current = rows.column::<Option<i64>>(0)?.map(unsigned).transpose()?;
    advance.check(current, rows.number(1)?)
}

/// Returns the statements that move a cursor after [`check_cursor`].
pub(crate) fn advance_cursor<'a>(
    store: &PostgresStore,
    advance: &'a CursorAdvance,
) -> [Statement<'a>; 2] {
    let update = sql("UPDATE parallax.consumers SET position = $2 WHERE name = $1");
    [
        update.bind(advance.consumer.as_str()).bind(advance.to),
        trim(store),
    ]
}

fn trim<'a>(store: &PostgresStore) -> Statement<'a> {
    sql("SELECT parallax.trim_feed($1)").bind(store.shared.options.feed_capacity.max(1))
}
