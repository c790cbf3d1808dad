//! Agents' spools: their epochs and metadata.

use store::StoreError;

use crate::PostgresStore;
use crate::sql::{Columns as _, sql};

/// Number of earlier spools that are retained per agent. An agent without a working disk gets a new
/// spool on every start, and those must not quickly evict the spool on its failed disk.
pub(crate) const MAX_SPOOLS: usize = 64;

/// Returns `claimed` if that epoch was issued to this agent, and otherwise issues a new one.
pub(crate) async fn epoch(
    store: &PostgresStore,
    agent: &str,
    claimed: u64,
) -> Result<u64, StoreError> {
    if mark(store, agent, claimed).await?.is_some() {
        return Ok(claimed);
    }
    let evict = sql("WITH evicted AS (
             DELETE FROM parallax.spools WHERE agent = $1 AND epoch IN (
                 SELECT epoch FROM parallax.spools WHERE agent = $1 ORDER BY epoch DESC OFFSET $2
             ) RETURNING epoch
         )
         DELETE FROM parallax.applied WHERE agent = $1 AND epoch IN (SELECT epoch FROM evicted)");
    let insert = sql(
        "INSERT INTO parallax.spools VALUES ($1, parallax.allocate('spool_epoch', 1), '') RETURNING epoch",
    );
    let rows = store
        .write(vec![evict.bind(agent).bind(MAX_SPOOLS), insert.bind(agent)])
        .await?;
    Ok(rows.number(0)?)
}

/// Returns a spool's metadata, or `None` if the spool is unknown.
pub(crate) async fn mark(
    store: &PostgresStore,
    agent: &str,
    epoch: u64,
) -> Result<Option<Vec<u8>>, StoreError> {
    let select = sql("SELECT mark FROM parallax.spools WHERE agent = $1 AND epoch = $2");
    let rows = store.read(select.bind(agent).bind(epoch)).await?;
    Ok(rows.first().map(|row| row.column(0)).transpose()?)
}

/// Stores the metadata of a known spool.
pub(crate) async fn set_mark(
    store: &PostgresStore,
    agent: &str,
    epoch: u64,
    mark: Vec<u8>,
) -> Result<(), StoreError> {
    let update = sql("UPDATE parallax.spools SET mark = $3 WHERE agent = $1 AND epoch = $2");
    store
        .write(vec![update.bind(agent).bind(epoch).bind(mark)])
        .await
        .map(drop)
}
