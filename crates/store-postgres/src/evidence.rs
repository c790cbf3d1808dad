//! Reads evidence in pages and deletes it by the hour. [`crate::writer`] writes it.

use std::sync::atomic::Ordering;

use store::{EvidenceKey, Kept, Position, StoreError};

use crate::partitions::{self, EVIDENCE};
use crate::sql::{Columns as _, sql};
use crate::{PostgresStore, chunks};

/// Maximum number of chunks that one statement reads.
const MAX_CHUNKS: usize = 256;

/// Appends the batches that follow `after` in its hour to `found`, up to lane `last_lane` and until
/// `found` holds `limit` batches. Skips batches that arrived before `since_ms`.
pub(crate) async fn read_hour(
    store: &PostgresStore,
    mut after: EvidenceKey,
    last_lane: u16,
    since_ms: u64,
    limit: usize,
    found: &mut Vec<Kept>,
) -> Result<(), StoreError> {
    // The size of chunks follows the load, so the last read predicts how many fill a page.
    let batches_per_chunk = &store.shared.batches_per_chunk;
    while found.len() < limit {
        let wanted = (limit - found.len()) / batches_per_chunk.load(Ordering::Relaxed).max(1);
        let wanted = wanted.saturating_add(2).min(MAX_CHUNKS);
        // With an equality on the lane, the index scan starts at the position, not at the lane.
        let range = if after.lane == last_lane {
            "lane = $2 AND position > $3"
        } else {
            "(lane, position) > ($2, $3) AND lane <= $4"
        };
        let select = sql(format!(
            "SELECT lane, position, body FROM parallax.evidence WHERE part = $1 AND {range}
             ORDER BY lane, position LIMIT $5"
        ));
        let select = select
            .bind(after.hour)
            .bind(after.lane)
            .bind(after.position);
        let rows = store.read(select.bind(last_lane).bind(wanted)).await?;
        let (mut chunks, mut batches) = (0, 0);
        for row in &rows {
            if found.len() == limit {
                break;
            }
            let key = EvidenceKey {
                hour: after.hour,
                lane: row.lane(0)?,
                position: row.number(1)?,
            };
            let decoded = chunks::decode(key.hour, key.lane, row.column(2)?).unwrap_or_else(|| {
                tracing::error!(?key, "skipping a corrupt chunk of probe results");
                Vec::new()
            });
            (chunks, batches) = (chunks + 1, batches + decoded.len());
            let is_wanted =
                |batch: &Kept| batch.key > after && batch.provenance.received_at_ms >= since_ms;
            found.extend(
                decoded
                    .into_iter()
                    .filter(is_wanted)
                    .take(limit - found.len()),
            );
            after = key;
        }
        if let Some(average) = batches.checked_div(chunks) {
            batches_per_chunk.store(average, Ordering::Relaxed);
        }
        if rows.len() < wanted {
            break;
        }
    }
    Ok(())
}

/// Implements [`store::Store::evidence`].
pub(crate) async fn page(
    store: &PostgresStore,
    since_ms: u64,
    after: Option<EvidenceKey>,
    limit: usize,
) -> Result<Vec<Kept>, StoreError> {
    let start_of = |hour| EvidenceKey {
        hour,
        lane: 0,
        position: 0,
    };
    let first = start_of(EvidenceKey::hour_of(since_ms));
    let mut next = Some(after.map_or(first, |after| after.max(first)));
    let mut found = Vec::new();
    while let Some(after) = next {
        read_hour(store, after, u16::MAX, 0, limit, &mut found).await?;
        if found.len() == limit {
            break;
        }
        next = next_hour(store, after.hour).await?.map(start_of);
    }
    Ok(found)
}

/// Implements [`store::History::lane_evidence_since`].
pub(crate) async fn lane_since(
    store: &PostgresStore,
    lane: u16,
    since_ms: u64,
    after: Option<EvidenceKey>,
    limit: usize,
) -> Result<Vec<Kept>, StoreError> {
    let start_of = |hour| EvidenceKey {
        hour,
        lane,
        position: 0,
    };
    let hour = EvidenceKey::hour_of(since_ms);
    let mut next = after.filter(|after| after.hour >= hour);
    if next.is_none() {
        // Scan backwards, because a replay reads only the last few minutes.
        let seek = sql("SELECT position FROM parallax.evidence WHERE part = $1 AND lane = $2 AND received_ms < $3
             ORDER BY position DESC LIMIT 1");
        let rows = store
            .read(seek.bind(hour).bind(lane).bind(since_ms))
            .await?;
        let position = rows.first().map(|row| row.number(0)).transpose()?;
        next = Some(EvidenceKey {
            position: position.unwrap_or_default(),
            ..start_of(hour)
        });
    }
    let mut found = Vec::new();
    while let Some(after) = next {
        read_hour(
            store,
            EvidenceKey { lane, ..after },
            lane,
            since_ms,
            limit,
            &mut found,
        )
        .await?;
        if found.len() == limit {
            break;
        }
        next = next_hour(store, after.hour).await?.map(start_of);
    }
    Ok(found)
}

/// Implements [`store::History::evidence_ends`].
pub(crate) async fn ends(
    store: &PostgresStore,
    hour: u32,
    lanes: &[u16],
) -> Result<Vec<Position>, StoreError> {
    // Each maximum is one step in the index, whereas `GROUP BY` would scan the whole hour.
    let select = sql(
        "SELECT (SELECT coalesce(max(position), 0) FROM parallax.evidence WHERE part = $1 AND lane = given.lane)
         FROM unnest($2) WITH ORDINALITY AS given (lane, number) ORDER BY number",
    );
    let select = select.bind(hour).bind_all(lanes.iter().copied());
    let rows = store.read(select).await?;
    rows.iter().map(|row| Ok(row.number(0)?)).collect()
}

/// Returns the first hour after `hour` that has a partition.
async fn next_hour(store: &PostgresStore, hour: u32) -> Result<Option<u32>, StoreError> {
    let select = sql(
        "SELECT part FROM parallax.partitions WHERE parent = $1 AND part > $2 ORDER BY part LIMIT 1",
    );
    let rows = store.read(select.bind(EVIDENCE).bind(hour)).await?;
    Ok(rows.first().map(|row| row.number(0)).transpose()?)
}

/// Returns the hours that have evidence, each with the size of its partition in bytes.
pub(crate) async fn sizes(store: &PostgresStore) -> Result<Vec<(u32, u64)>, StoreError> {
    // The size is null if the partition is dropped meanwhile.
    let select = sql(
        "SELECT part, coalesce(pg_total_relation_size(relation), 0) FROM parallax.partitions
         WHERE parent = $1 AND pg_relation_size(relation) > 0 ORDER BY part",
    );
    let rows = store.read(select.bind(EVIDENCE)).await?;
    rows.iter()
        .map(|row| Ok((row.number(0)?, row.number(1)?)))
        .collect()
}

/// Deletes the evidence of the hours that ended by `before_ms`.
pub(crate) async fn delete_before(store: &PostgresStore, before_ms: u64) -> Result<(), StoreError> {
    let hour = EvidenceKey::hour_of(before_ms);
    partitions::drop_below(store, EVIDENCE, hour.into()).await?;
    // Delete the rollup progress last. Otherwise the evidence could be rolled up a second time.
    let delete = sql("DELETE FROM parallax.rollup_progress WHERE hour < $1").bind(hour);
    store.write(vec![delete]).await.map(drop)
}
