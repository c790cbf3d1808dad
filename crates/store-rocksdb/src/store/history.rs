//! The [`History`] implementation.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::MonitorId;
use rocksdb::{DB, Direction, IteratorMode, Range, WriteBatch};
use store::{EvidenceKey, History, Kept, Position, RollupKey, StoreError};
use window::{Level, Rollup};

use super::RocksStore;
use super::evidence::{self, delete_range};
use crate::control::{family, scan_prefix};
use crate::error::{corrupt, db_error};
use crate::syncer::SyncMode;
use crate::{keys, rollups};

impl History for RocksStore {
    async fn lane_evidence(
        &self,
        hour: u32,
        lane: u16,
        after: Position,
        limit: usize,
    ) -> Result<Vec<Kept>, StoreError> {
        let mut found = Vec::new();
        evidence::read(self, (hour, lane), after, limit, &mut found)?;
        Ok(found)
    }

    async fn lane_evidence_since(
        &self,
        lane: u16,
        since_ms: u64,
        after: Option<EvidenceKey>,
        limit: usize,
    ) -> Result<Vec<Kept>, StoreError> {
        let last = *self.position.lock();
        evidence::lane_page(self, lane, since_ms, after, limit, last)
    }

    async fn rolled_up(&self, level: Level, hour: u32) -> Result<Vec<(u16, Position)>, StoreError> {
        let rows = scan_prefix(
            &self.db,
            keys::ROLLUPS,
            &rollups::progress_prefix(level, hour),
        )?;
        let lanes = rows.iter().map(|(key, value)| {
            let lane = keys::trailing_lane(key);
            let position = value[..].try_into().ok().map(u64::from_be_bytes);
            lane.zip(position)
                .ok_or_else(|| corrupt("the rollup progress"))
        });
        lanes.collect()
    }

    async fn roll_up(
        &self,
        level: Level,
        after: Position,
        through: EvidenceKey,
        rollups: Vec<(RollupKey, Rollup)>,
    ) -> Result<bool, StoreError> {
        // The lock makes the read, merge and write atomic.
        let mut writes = Arc::clone(&self.rollup_writes).lock_owned().await;
        let write = self.batch_writer(SyncMode::Periodic);
        self.run_blocking(move |db: &DB| {
            let family = family(db, keys::ROLLUPS)?;
            let mut at = rollups::progress_prefix(level, through.hour);
            at.extend(through.lane.to_be_bytes());
            let stored = db.get_cf(family, &at).map_err(db_error)?;
            if stored.unwrap_or_else(|| vec![0; 8]) != after.to_be_bytes() {
                return Ok(false);
            }
            let mut batch = WriteBatch::default();
            batch.put_cf(family, at, through.position.to_be_bytes());
            *writes += 1;
            add_rollups(db, &mut batch, *writes, rollups)?;
            write(db, batch)?;
            Ok(true)
        })
        .await
    }

    async fn rollups(
        &self,
        level: Level,
        monitor: &MonitorId,
        from: u64,
        to: u64,
    ) -> Result<Vec<(RollupKey, Rollup)>, StoreError> {
        let mut found = Vec::new();
        let mut at = level.begin(from.saturating_add(level.seconds() - 1));
        while at < to {
            let partition = at - at % level.piece_seconds();
            let end = to.min(partition + level.piece_seconds());
            read(&self.db, level, monitor, at..end, &mut found)?;
            at = partition + level.piece_seconds();
        }
        Ok(found)
    }

    async fn forget_rollups(&self, level: Level, before: u64) -> Result<(), StoreError> {
        let (begin, end) = (
            rollups::partition_prefix(level, 0),
            rollups::partition_prefix(level, before),
        );
        let delete = move |db: &DB| delete_range(db, keys::ROLLUPS, &begin, &end);
        self.run_blocking(delete).await
    }

    async fn evidence_bytes(&self) -> Result<Vec<(u32, u64)>, StoreError> {
        let family = family(&self.db, keys::EVIDENCE)?;
        let with_size = |hour: u32| {
            let (begin, end) = (hour.to_be_bytes(), hour.saturating_add(1).to_be_bytes());
            let range = [Range::new(&begin, &end)];
            let sizes = self.db.get_approximate_sizes_cf(family, &range);
            (hour, sizes.first().copied().unwrap_or_default())
        };
        let hours = evidence::hours(self, 0);
        hours.map(|hour| hour.map(with_size)).collect()
    }
}

/// Adds the writes that merge `rollups` into the stored ones to `batch`. `write_id` is unique.
fn add_rollups(
    db: &DB,
    batch: &mut WriteBatch,
    write_id: u64,
    mut rollups: Vec<(RollupKey, Rollup)>,
) -> Result<(), StoreError> {
    let family = family(db, keys::ROLLUPS)?;
    rollups.sort_by(|(a, _), (b, _)| period(a).cmp(&period(b)));
    for group in rollups.chunk_by_mut(|(a, _), (b, _)| period(a) == period(b)) {
        let first = &group[0].0;
        if first.level == Level::Minute {
            let key = rollups::increment_key(first, write_id);
            batch.put_cf(family, key, rollups::encode_increment(group));
            continue;
        }
        for (key, rollup) in group {
            let key = rollups::key(key);
            if let Some(stored) = db.get_pinned_cf(family, &key).map_err(db_error)? {
                rollup.merge(&rollups::decode(&stored)?);
            }
            batch.put_cf(family, key, rollups::encode(rollup));
        }
    }
    Ok(())
}

const fn period(key: &RollupKey) -> (Level, &MonitorId, u64) {
    (key.level, &key.monitor, key.level.begin(key.begin))
}

/// Appends a monitor's rollups in `time` to `found`. The range must be within one time partition.
fn read(
    db: &DB,
    level: Level,
    monitor: &MonitorId,
    time: std::ops::Range<u64>,
    found: &mut Vec<(RollupKey, Rollup)>,
) -> Result<(), StoreError> {
    let prefix = rollups::monitor_prefix(level, time.start, monitor);
    let begin = rollups::period_prefix(level, time.start, monitor);
    let begin = IteratorMode::From(&begin, Direction::Forward);
    let mut merged = BTreeMap::<(u64, String), Rollup>::new();
    for row in db.iterator_cf(family(db, keys::ROLLUPS)?, begin) {
        let (key, value) = row.map_err(db_error)?;
        let Some(rest) = key.strip_prefix(&prefix[..]) else {
            break;
        };
        let (begin, region) = rollups::time_and_region(level, rest)?;
        if begin >= time.end {
            break;
        }
        let regions = match region {
            Some(region) => vec![(region, rollups::decode(&value)?)],
            None => rollups::decode_increment(&value)?,
        };
        for (region, rollup) in regions {
            let total = merged.entry((begin, region));
            total
                .and_modify(|total| total.merge(&rollup))
                .or_insert(rollup);
        }
    }
    found.extend(merged.into_iter().map(|((begin, region), rollup)| {
        let monitor = monitor.clone();
        (
            RollupKey {
                level,
                begin,
                monitor,
                region,
            },
            rollup,
        )
    }));
    Ok(())
}
