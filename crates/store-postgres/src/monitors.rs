//! Monitors, whose specs are stored as encrypted JSON.

use model::{Monitor, MonitorId, MonitorSpec};
use store::{Put, StoreError};
use tokio_postgres::Row;
use vault::Keyring;

use crate::PostgresStore;
use crate::error::corrupt;
use crate::sql::{Columns as _, Statement, sql};

/// Maximum number of monitors that one statement of [`all`] reads.
const PAGE_SIZE: usize = 2000;

/// Creates a monitor or replaces its spec.
pub(crate) async fn put(
    store: &PostgresStore,
    id: &MonitorId,
    spec: MonitorSpec,
) -> Result<Put, StoreError> {
    let keyring = &store.shared.keyring;
    let mut transaction = store.begin().await?;
    // The counter's lock serialises all changes to monitors.
    let lock = sql("SELECT parallax.allocate('generation', 1)");
    let select = sql("SELECT id, generation, spec, value FROM parallax.counters
         LEFT JOIN parallax.monitors ON id = $1 WHERE name = 'generation'");
    let rows = transaction
        .run(vec![lock, select.bind(id.as_str())])
        .await?;
    let created = rows.column::<Option<&str>>(0)?.is_none();
    let existing = rows
        .first()
        .filter(|_| !created)
        .map(|row| decode(keyring, row));
    if let Some(monitor) = existing.transpose()?.filter(|monitor| monitor.spec == spec) {
        transaction.rollback().await;
        return Ok(Put {
            monitor,
            created,
            changed: false,
        });
    }
    let monitor = Monitor {
        id: id.clone(),
        generation: rows.number(3)?,
        spec,
    };
    transaction
        .commit(vec![upsert(keyring, std::slice::from_ref(&monitor))?])
        .await?;
    Ok(Put {
        monitor,
        created,
        changed: true,
    })
}

/// Returns a statement that encrypts and stores monitors with distinct IDs.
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

/// Deletes a monitor with its ordinals and transitions.
pub(crate) async fn delete(store: &PostgresStore, id: &MonitorId) -> Result<bool, StoreError> {
    let of_monitor = |text: &'static str| sql(text).bind(id.as_str());
    let statements = vec![
        sql("SELECT FROM parallax.counters WHERE name = 'generation' FOR UPDATE"),
        // Waits for a transition that is being added, so that the next statements see it.
        of_monitor("SELECT FROM parallax.monitors WHERE id = $1 FOR UPDATE"),
        of_monitor("DELETE FROM parallax.ordinals WHERE monitor = $1"),
        of_monitor("DELETE FROM parallax.transitions WHERE monitor = $1"),
        of_monitor("DELETE FROM parallax.monitors WHERE id = $1 RETURNING true"),
    ];
    Ok(!store.write(statements).await?.is_empty())
}

/// Returns a monitor, or `None` if it does not exist.
pub(crate) async fn read(
    store: &PostgresStore,
    id: &MonitorId,
) -> Result<Option<Monitor>, StoreError> {
    let select = sql("SELECT id, generation, spec FROM parallax.monitors WHERE id = $1");
    let rows = store.read(select.bind(id.as_str())).await?;
    rows.first()
        .map(|row| decode(&store.shared.keyring, row))
        .transpose()
}

/// Implements [`store::Store::monitors_page`].
pub(crate) async fn page(
    store: &PostgresStore,
    after: Option<&MonitorId>,
    limit: usize,
) -> Result<Vec<Monitor>, StoreError> {
    let select = sql(
        "SELECT id, generation, spec FROM parallax.monitors WHERE id > $1 ORDER BY id LIMIT $2",
    );
    let mut monitors = Vec::new();
    for row in store
        .read(select.bind(after.map_or("", MonitorId::as_str)).bind(limit))
        .await?
    {
        monitors.push(decode(&store.shared.keyring, &row)?);
        tokio::task::consume_budget().await;
    }
    Ok(monitors)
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
fn context(id: &MonitorId) -> Vec<u8> {
    [b"monitor\0", id.as_str().as_bytes()].concat()
}

fn encode(keyring: &Keyring, monitor: &Monitor) -> Result<Vec<u8>, StoreError> {
    let unwritable = |_| StoreError::permanent("cannot serialise the monitor's definition");
    let spec = monitor.spec.to_unredacted_json().map_err(unwritable)?;
    let plain = serde_json::to_vec(&spec).map_err(unwritable)?;
    keyring
        .seal(&context(&monitor.id), &plain)
        .map_err(StoreError::retryable)
}

/// Decodes a row of ID, generation and spec.
fn decode(keyring: &Keyring, row: &Row) -> Result<Monitor, StoreError> {
    let id: MonitorId = row
        .column::<&str>(0)?
        .parse()
        .map_err(|_| corrupt("a monitor's name"))?;
    let plain = keyring.open(&context(&id), row.column(2)?);
    let plain =
        plain.map_err(|error| StoreError::permanent(format_args!("monitor {id}: {error}")))?;
    // Discard the parser's error, which could quote a secret from the spec.
    let spec = serde_json::from_slice(&plain).map_err(|_| {
        StoreError::permanent(format_args!(
            "monitor {id}: the stored definition was written by an incompatible release"
        ))
    })?;
    Ok(Monitor {
        id,
        generation: row.number(1)?,
        spec,
    })
}
