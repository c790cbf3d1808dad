//! Monitors, whose specs are stored as encrypted JSON.

use model::{MAX_STORED_DEPTH, Monitor, MonitorDefinition, MonitorId, json_depth};
use store::monitor_rows::{self, MonitorRows};
use store::{MonitorCommit, MonitorWrite, StoreError, Transaction};
use tokio_postgres::Row;
use vault::Keyring;

use crate::error::corrupt;
use crate::sql::{Columns as _, Statement, sql};
use crate::{PostgresStore, database, entries, keys, watcher};

/// Maximum number of monitors that one statement of [`all`] reads.
const PAGE_SIZE: usize = 2000;

/// Returns a statement that selects what [`decode`] reads from `monitors`, and continues with `$rest`.
macro_rules! select {
    ($rest:literal) => {
        sql(concat!(
            "SELECT id, generation, spec, (SELECT value FROM parallax.entries
                 WHERE collection = 'monitor-options' AND entries.id = convert_to(monitors.id, 'UTF8')) ",
            $rest
        ))
    };
}

/// Implements [`store::Store::commit_monitor`].
///
/// The counter's lock serialises all changes to monitors.
pub(crate) async fn commit(
    store: &PostgresStore,
    id: &MonitorId,
    write: MonitorWrite,
    mut transaction: Transaction,
) -> Result<MonitorCommit, StoreError> {
    if write.is_delete() {
        return delete(store, id, write.feed_row(), transaction).await;
    }

    let mut open = entries::begin(store, &transaction).await?;
    let (stored, generation) = lock(&mut open, store, id).await?;
    let put = write.into_put(id, stored, generation);
    let put = put.ok_or_else(|| StoreError::permanent("a put has no spec"))?;
    let monitor = std::slice::from_ref(&put.monitor);
    if put.changed {
        monitor_rows::add_options(&mut transaction, monitor)?;
    }
    let mut statements = match entries::prepare(store, &mut open, &transaction).await? {
        Ok(statements) => statements,
        Err(conflict) => {
            open.rollback().await;
            return Ok(MonitorCommit::Conflict(conflict));
        }
    };
    if put.changed {
        statements.push(upsert(store.shared.keys.ring(), monitor)?);
    }
    if put.changed || !transaction.is_empty() {
        open.commit(statements).await?;
    } else {
        drop(statements);
        open.rollback().await;
    }
    Ok(MonitorCommit::Put(Box::new(put)))
}

/// Deletes a monitor with its ordinals and transitions, and appends `feed_row` if it existed.
///
/// The feed is locked after the entries, as a consumer does, and before the monitor's row, as a
/// transition does.
async fn delete(
    store: &PostgresStore,
    id: &MonitorId,
    feed_row: Option<&[u8]>,
    transaction: Transaction,
) -> Result<MonitorCommit, StoreError> {
    let mut open = entries::begin(store, &transaction).await?;
    let lock_counter = sql("SELECT FROM parallax.counters WHERE name = 'generation' FOR UPDATE");
    open.run(vec![lock_counter]).await?;
    let mut statements = match entries::prepare(store, &mut open, &transaction).await? {
        Ok(statements) => statements,
        Err(conflict) => {
            open.rollback().await;
            return Ok(MonitorCommit::Conflict(conflict));
        }
    };

    let of_monitor = |text: &'static str| sql(text).bind(id.as_str());
    statements.extend([
        // Waits for a transition that is being added, so that the next statements see it.
        sql("SELECT FROM parallax.feed_state FOR UPDATE"),
        of_monitor("SELECT FROM parallax.monitors WHERE id = $1 FOR UPDATE"),
    ]);
    if let Some(row) = feed_row {
        statements.extend(append_to_feed(store, id, row));
    }
    statements.extend([
        of_monitor("DELETE FROM parallax.ordinals WHERE monitor = $1"),
        of_monitor("DELETE FROM parallax.transitions WHERE monitor = $1"),
        of_monitor(
            "DELETE FROM parallax.monitors WHERE id = $1 RETURNING (SELECT head FROM parallax.feed_state)",
        ),
    ]);

    let deleted = open.commit(statements).await?;
    if let Some(row) = deleted.first() {
        watcher::raise(&store.shared.feed_head, row.number(0)?);
    }
    Ok(MonitorCommit::Deleted(!deleted.is_empty()))
}

/// Returns the statements that append a feed entry if the monitor exists. They issue its position as
/// `parallax.add_transitions` does.
fn append_to_feed<'a>(
    store: &PostgresStore,
    id: &'a MonitorId,
    row: &'a [u8],
) -> [Statement<'a>; 3] {
    let append = sql("WITH issued AS (
             UPDATE parallax.feed_state
             SET head = greatest(head, reserved_through, parallax.now_us()) + 1, entries = entries + 1
             WHERE EXISTS (SELECT FROM parallax.monitors WHERE id = $1) RETURNING head
         )
         INSERT INTO parallax.feed SELECT head, $1,
             (SELECT coalesce(max(number), 0) + 1 FROM parallax.transitions WHERE monitor = $1), $2
         FROM issued");
    [
        append.bind(id.as_str()).bind(row),
        sql("SELECT parallax.trim_feed($1)").bind(store.shared.options.feed_capacity.max(1)),
        sql("SELECT pg_notify('parallax', '')"),
    ]
}

/// Implements [`store::Store::put_monitors`], with the locks in the order of [`commit`].
pub(crate) async fn put_all(
    store: &PostgresStore,
    specs: Vec<(MonitorId, MonitorDefinition)>,
    mut writes: Transaction,
) -> Result<Vec<Monitor>, StoreError> {
    let mut open = entries::begin(store, &writes).await?;
    let allocate = sql("SELECT parallax.allocate('generation', $1)").bind(specs.len());
    let first: u64 = open.run(vec![allocate]).await?.number(0)?;
    let numbered = specs.into_iter().zip(first..);
    let monitors = Vec::from_iter(numbered.map(|((id, spec), generation)| Monitor {
        id,
        generation,
        spec,
    }));
    monitor_rows::add_options(&mut writes, &monitors)?;
    let mut statements = vec![upsert(store.shared.keys.ring(), &monitors)?];
    let prepared = entries::prepare(store, &mut open, &writes).await?;
    statements.extend(prepared.map_err(|_| StoreError::permanent("plain writes had a conflict"))?);
    open.commit(statements).await?;
    Ok(monitors)
}

/// Locks a monitor. Returns it if it exists, and an unused generation.
async fn lock(
    open: &mut database::Transaction,
    store: &PostgresStore,
    id: &MonitorId,
) -> Result<(Option<Monitor>, u64), StoreError> {
    let statements = vec![
        sql("SELECT parallax.allocate('generation', 1)"),
        sql("SELECT FROM parallax.monitors WHERE id = $1 FOR NO KEY UPDATE").bind(id.as_str()),
        select!(
            ", value FROM parallax.counters
             LEFT JOIN parallax.monitors ON id = $1 WHERE name = 'generation'"
        )
        .bind(id.as_str()),
    ];
    let rows = open.run(statements).await?;
    let stored = decode(store, rows.first()).await?;
    Ok((stored, rows.number(4)?))
}

/// Returns a statement that encrypts and stores monitors with distinct IDs, without their options.
pub(crate) fn upsert<'a>(
    keyring: &Keyring,
    monitors: &'a [Monitor],
) -> Result<Statement<'a>, StoreError> {
    let specs: Result<Vec<_>, _> = monitors
        .iter()
        .map(|monitor| encode(keyring, monitor))
        .collect();
    let upsert = sql(
        "INSERT INTO parallax.monitors SELECT * FROM unnest($1, $2, $3)
         ON CONFLICT (id) DO UPDATE SET generation = excluded.generation, spec = excluded.spec",
    );
    Ok(upsert
        .bind_all(monitors.iter().map(|monitor| monitor.id.as_str()))
        .bind_all(monitors.iter().map(|monitor| monitor.generation))
        .bind_all(specs?))
}

/// Returns a monitor, or `None` if it does not exist.
pub(crate) async fn read(
    store: &PostgresStore,
    id: &MonitorId,
) -> Result<Option<Monitor>, StoreError> {
    let select = select!("FROM parallax.monitors WHERE id = $1");
    let rows = store.read(select.bind(id.as_str())).await?;
    decode(store, rows.first()).await
}

/// Implements [`store::Store::read_monitors`].
pub(crate) async fn read_all(
    store: &PostgresStore,
    ids: &[MonitorId],
) -> Result<Vec<Option<Monitor>>, StoreError> {
    // `LIMIT` rules out a join that reads the whole table.
    let select = select!("FROM unnest($1) WITH ORDINALITY AS given (name, n)
         LEFT JOIN LATERAL (SELECT * FROM parallax.monitors WHERE id = name LIMIT 1) AS monitors ON true ORDER BY n");
    let mut monitors = Vec::with_capacity(ids.len());
    for row in store
        .read(select.bind_all(ids.iter().map(MonitorId::as_str)))
        .await?
    {
        monitors.push(decode(store, Some(&row)).await?);
        tokio::task::consume_budget().await;
    }
    Ok(monitors)
}

/// Implements [`store::Store::monitors_page`].
pub(crate) async fn page(
    store: &PostgresStore,
    after: Option<&MonitorId>,
    limit: usize,
) -> Result<Vec<Monitor>, StoreError> {
    let mut after = after.map(MonitorId::to_string).unwrap_or_default();
    let mut monitors = Vec::new();
    // Only the last page may be short, so further rows take the place of unreadable ones.
    while monitors.len() < limit {
        let wanted = limit - monitors.len();
        let select = select!("FROM parallax.monitors WHERE id > $1 ORDER BY id LIMIT $2");
        let rows = store.read(select.bind(after.as_str()).bind(wanted)).await?;
        for row in &rows {
            monitors.extend(decode(store, Some(row)).await?);
            tokio::task::consume_budget().await;
        }
        match rows.get(wanted - 1) {
            Some(last) => after = last.column(0)?,
            None => break,
        }
    }
    Ok(monitors)
}

/// Implements [`store::Store::unreadable_monitors`]. Reads them again, because any replica may have
/// replaced or deleted them.
pub(crate) async fn unreadable(store: &PostgresStore) -> Result<Vec<MonitorId>, StoreError> {
    let known = store.shared.unreadable.lock().clone();
    if known.is_empty() {
        return Ok(Vec::new());
    }
    let select = select!("FROM parallax.monitors WHERE id = ANY($1)");
    let mut repaired = known.clone();
    for row in store
        .read(select.bind_all(known.iter().map(MonitorId::as_str)))
        .await?
    {
        if decode(store, Some(&row)).await?.is_none() {
            repaired.remove(&parse_id(row.column(0)?)?);
        }
    }
    let mut unreadable = store.shared.unreadable.lock();
    unreadable.retain(|id| !repaired.contains(id));
    Ok(unreadable.iter().cloned().collect())
}

pub(crate) async fn ids(
    store: &PostgresStore,
    after: Option<&MonitorId>,
    limit: usize,
) -> Result<Vec<MonitorId>, StoreError> {
    let select = sql("SELECT id FROM parallax.monitors WHERE id > $1 ORDER BY id LIMIT $2");
    let select = select.bind(after.map_or("", MonitorId::as_str)).bind(limit);
    let mut ids = Vec::new();
    for row in store.read(select).await? {
        let id: &str = row.column(0)?;
        ids.push(id.parse().map_err(StoreError::permanent)?);
    }
    Ok(ids)
}

/// Returns all monitors. Reads them in pages, to stay within the statement timeout.
pub(crate) async fn all(store: &PostgresStore) -> Result<Vec<Monitor>, StoreError> {
    let mut monitors: Vec<Monitor> = Vec::new();
    loop {
        let after = monitors.last().map(|monitor| &monitor.id);
        let next = page(store, after, PAGE_SIZE).await?;
        let is_last = next.len() < PAGE_SIZE;
        monitors.extend(next);
        if is_last {
            return Ok(monitors);
        }
    }
}

/// Returns the context that binds a ciphertext to its row.
pub(crate) fn context(id: &str) -> Vec<u8> {
    [b"monitor\0", id.as_bytes()].concat()
}

fn encode(keyring: &Keyring, monitor: &Monitor) -> Result<Vec<u8>, StoreError> {
    let plain = monitor_rows::split(&monitor.spec)?.spec.to_string();
    keyring
        .seal(&context(monitor.id.as_str()), plain.as_bytes())
        .map_err(StoreError::retryable)
}

fn parse_id(name: &str) -> Result<MonitorId, StoreError> {
    name.parse().map_err(|_| corrupt("a monitor's name"))
}

/// Decodes a row of ID, generation, spec and options. Returns `None` if the row is absent, null or unreadable.
async fn decode(store: &PostgresStore, row: Option<&Row>) -> Result<Option<Monitor>, StoreError> {
    let Some(row) = row else {
        return Ok(None);
    };
    let Some(name) = row.column::<Option<&str>>(0)? else {
        return Ok(None);
    };
    let id = parse_id(name)?;
    let plain = keys::decrypt(store, &context(name), row.column(2)?).await?;
    let options = entries::decrypt(store, monitor_rows::OPTIONS, name, row.column(3)?).await?;
    if json_depth(&plain) <= MAX_STORED_DEPTH
        && let Ok(spec) = serde_json::from_slice(&plain)
        && let Some(spec) = monitor_rows::join(&MonitorRows { spec, options })
    {
        let generation = row.number(1)?;
        return Ok(Some(Monitor {
            id,
            generation,
            spec,
        }));
    }
    if store.shared.unreadable.lock().insert(id) {
        tracing::error!(monitor = name, "skipping an unreadable monitor");
    }
    Ok(None)
}
