//! In-memory rollups.

use std::collections::BTreeMap;

use model::MonitorId;
use window::{Level, Rollup};

use super::MemoryStore;
use crate::{EvidenceKey, History, Kept, Position, RollupKey, StoreError};

/// Maximum number of stored rollups. The oldest minute rollups are evicted first.
const MAX_ROLLUPS: usize = 200_000;

/// The rollups, and how much of the evidence they include.
#[derive(Default)]
pub(super) struct Rollups {
    rows: BTreeMap<RollupKey, Rollup>,
    /// The position up to which evidence is rolled up, by hour, level and lane.
    through: BTreeMap<(u32, Level, u16), Position>,
}

impl Rollups {
    /// Deletes the rollup progress of the hours before `hour`, whose evidence has been deleted.
    pub(super) fn forget_before(&mut self, hour: u32) {
        self.through.retain(|(key_hour, ..), _| *key_hour >= hour);
    }
}

impl History for MemoryStore {
    async fn lane_evidence(
        &self,
        hour: u32,
        lane: u16,
        after: Position,
        limit: usize,
    ) -> Result<Vec<Kept>, StoreError> {
        let key = |position| EvidenceKey {
            hour,
            lane,
            position,
        };
        let state = self.lock();
        let range = key(after.saturating_add(1))..=key(Position::MAX);
        let batches = state.evidence.range(range);
        Ok(batches
            .take(limit)
            .map(|(_, batch)| batch.clone())
            .collect())
    }

    async fn evidence_ends(&self, hour: u32, lanes: &[u16]) -> Result<Vec<Position>, StoreError> {
        let state = self.lock();
        let end = |&lane: &u16| {
            let key = |position| EvidenceKey {
                hour,
                lane,
                position,
            };
            let last = state
                .evidence
                .range(key(0)..=key(Position::MAX))
                .next_back();
            last.map_or(0, |(key, _)| key.position)
        };
        Ok(lanes.iter().map(end).collect())
    }

    async fn rolled_up(&self, level: Level, hour: u32) -> Result<Vec<(u16, Position)>, StoreError> {
        let state = self.lock();
        let lanes = (hour, level, 0)..=(hour, level, u16::MAX);
        let through = state.rollups.through.range(lanes);
        Ok(through
            .map(|((.., lane), position)| (*lane, *position))
            .collect())
    }

    async fn roll_up(
        &self,
        level: Level,
        after: Position,
        through: EvidenceKey,
        rollups: Vec<(RollupKey, Rollup)>,
    ) -> Result<bool, StoreError> {
        let mut state = self.lock();
        state.check_writable()?;
        let stored = &mut state.rollups;
        let key = (through.hour, level, through.lane);
        if stored.through.get(&key).copied().unwrap_or_default() != after {
            return Ok(false);
        }
        stored.through.insert(key, through.position);
        for (key, rollup) in rollups {
            stored.rows.entry(key).or_default().merge(&rollup);
        }
        while stored.rows.len() > MAX_ROLLUPS {
            stored.rows.pop_first();
        }
        Ok(true)
    }

    async fn rollups(
        &self,
        level: Level,
        monitor: &MonitorId,
        from: u64,
        to: u64,
    ) -> Result<Vec<(RollupKey, Rollup)>, StoreError> {
        let first_key = |begin| RollupKey {
            level,
            begin,
            monitor: monitor.clone(),
            region: String::new(),
        };
        let state = self.lock();
        let mut found = Vec::new();
        let mut begin = level.begin(from.saturating_add(level.seconds() - 1));
        while begin < to {
            let matches =
                |key: &RollupKey| (key.level, key.begin, &key.monitor) == (level, begin, monitor);
            let from_here = state.rollups.rows.range(first_key(begin)..);
            let of_monitor = from_here.take_while(|(key, _)| matches(key));
            found.extend(of_monitor.map(|(key, rollup)| (key.clone(), rollup.clone())));
            // Skip the periods that have no rows.
            let mut later = state
                .rollups
                .rows
                .range(first_key(begin + level.seconds())..);
            let next = later.next().filter(|(key, _)| key.level == level);
            begin = next.map_or(to, |(key, _)| key.begin);
        }
        Ok(found)
    }

    async fn forget_rollups(&self, level: Level, before: u64) -> Result<(), StoreError> {
        let end = before - before % level.piece_seconds();
        let mut state = self.lock();
        let is_retained = |key: &RollupKey| key.level != level || key.begin >= end;
        state.rollups.rows.retain(|key, _| is_retained(key));
        Ok(())
    }

    async fn evidence_bytes(&self) -> Result<Vec<(u32, u64)>, StoreError> {
        let mut hours: BTreeMap<u32, u64> = BTreeMap::new();
        for (key, batch) in &self.lock().evidence {
            let bytes: usize = batch.records.iter().map(|(_, record)| record.len()).sum();
            *hours.entry(key.hour).or_default() += bytes as u64;
        }
        Ok(hours.into_iter().collect())
    }
}
