//! Exports evidence and rollups.

use model::MonitorId;
use store::transfer::Page;
use store::{EvidenceKey, Kept, RollupKey, StoreError};
use window::{Level, Rollup};

use super::{Export, Item, paginate};
use crate::control::Row;
use crate::error::corrupt;
use crate::{block, keys, rollups};

impl Export {
    /// Returns the batches, and counts the corrupt rows in `skipped`.
    pub(super) fn evidence(&self, skipped: &mut u64) -> impl Iterator<Item = Item<Kept>> {
        let mut decode = move |(key, value): Row| -> Result<Vec<_>, StoreError> {
            let (_, key) = keys::parse_evidence(&key).ok_or_else(|| corrupt("a batch's key"))?;
            let batches = block::decode(key, &value, 0, usize::MAX);
            *skipped += u64::from(batches.is_err());
            let batches = batches.unwrap_or_default();
            let bytes = value.len() / batches.len().max(1);
            Ok(batches
                .into_iter()
                .map(|batch| Ok((batch, bytes)))
                .collect())
        };
        let rows = self
            .rows_from(keys::EVIDENCE, &[])
            .chain(self.journal.rows().map(Ok));
        rows.flat_map(move |row| {
            row.and_then(&mut decode)
                .unwrap_or_else(|error| vec![Err(error)])
        })
    }

    pub(super) fn rollup_progress(&self) -> impl Iterator<Item = Item<(Level, EvidenceKey)>> {
        self.rows(keys::ROLLUPS, vec![0]).map(|row| {
            let (key, value) = row?;
            let progress = parse_progress(&key, &value);
            let progress = progress.ok_or_else(|| corrupt("the rollup progress"))?;
            Ok((progress, key.len() + value.len()))
        })
    }

    /// Exports each time partition lane by lane, because the rollups of a lane are stored together
    /// in PostgreSQL. Holds the names of one partition's monitors in memory.
    pub(super) fn read_rollups<E: From<StoreError>>(
        &self,
        sink: &mut impl FnMut(Page) -> Result<(), E>,
    ) -> Result<(), E> {
        for level in Level::ALL {
            let mut from = 0;
            while let Some(begin) = self.next_partition(level, from)? {
                let monitors = self.names(keys::ROLLUPS, rollups::partition_prefix(level, begin));
                let mut monitors = monitors.collect::<Result<Vec<_>, _>>()?;
                monitors.sort_by_cached_key(MonitorId::lane);
                let all = monitors
                    .into_iter()
                    .flat_map(|monitor| self.rollups_of(level, begin, monitor));
                paginate(all, Page::Rollups, sink)?;
                from = begin + level.piece_seconds();
            }
        }
        Ok(())
    }

    /// Returns the start of the first time partition from `from` on that has rollups.
    fn next_partition(&self, level: Level, from: u64) -> Result<Option<u64>, StoreError> {
        let start = rollups::partition_prefix(level, from);
        let first = self.rows_from(keys::ROLLUPS, &start).next().transpose()?;
        let number = first.and_then(|(key, _)| {
            let number = key.strip_prefix(&start[..1])?.first_chunk()?;
            Some(u64::from(u32::from_be_bytes(*number)))
        });
        let begin = number.map(|number| number * level.piece_seconds());
        Ok(begin.filter(|begin| *begin >= from))
    }

    fn rollups_of(
        &self,
        level: Level,
        partition: u64,
        monitor: MonitorId,
    ) -> impl Iterator<Item = Item<(RollupKey, Rollup)>> {
        let prefix = rollups::monitor_prefix(level, partition, &monitor);
        let suffix_offset = prefix.len();
        let decode = move |(key, value): Row| -> Result<Vec<_>, StoreError> {
            let (begin, region) = rollups::time_and_region(level, &key[suffix_offset..])?;
            let regions = match region {
                Some(region) => vec![(region, rollups::decode(&value)?)],
                None => rollups::decode_increment(&value)?,
            };
            let bytes = value.len() / regions.len().max(1);
            let items = regions.into_iter().map(|(region, rollup)| {
                let key = RollupKey {
                    level,
                    begin,
                    monitor: monitor.clone(),
                    region,
                };
                Ok(((key, rollup), bytes))
            });
            Ok(items.collect())
        };
        self.rows(keys::ROLLUPS, prefix).flat_map(move |row| {
            let items = row.and_then(&decode);
            items.unwrap_or_else(|error| vec![Err(error)])
        })
    }
}

fn parse_progress(key: &[u8], value: &[u8]) -> Option<(Level, EvidenceKey)> {
    let hour = u32::from_be_bytes(*key.get(1..)?.first_chunk()?);
    let has_level = |level: &Level| key.starts_with(&rollups::progress_prefix(*level, hour));
    let through = EvidenceKey {
        hour,
        lane: keys::trailing_lane(key)?,
        position: u64::from_be_bytes(value.try_into().ok()?),
    };
    Some((Level::ALL.into_iter().find(has_level)?, through))
}
