//! Reads evidence in pages and deletes it by the hour. [`crate::writer`] writes it.

use std::cmp::Ordering;

use rocksdb::{DB, DBRawIterator, Direction, IteratorMode, ReadOptions};
use store::{EvidenceKey, Kept, Position, StoreError};

use super::RocksStore;
use crate::control::family;
use crate::error::{corrupt, db_error};
use crate::keys::Segment;
use crate::{block, keys, rollups};

/// How far the arrival times of a lane's batches may be out of order, in milliseconds. A frame is
/// timestamped before it waits for its lanes.
const DISORDER_MS: u64 = 5000;

/// Reads the blocks of one hour.
struct HourReader<'a> {
    rows: DBRawIterator<'a>,
    hour: u32,
}

impl<'a> HourReader<'a> {
    fn new(db: &'a DB, hour: u32) -> Result<Self, StoreError> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(hour.to_be_bytes());
        if let Some(next) = hour.checked_add(1) {
            options.set_iterate_upper_bound(next.to_be_bytes());
        }
        let rows = db.raw_iterator_cf_opt(family(db, keys::EVIDENCE)?, options);
        Ok(Self { rows, hour })
    }

    /// Adds the batches of `lane` with positions above `after` and up to `end` to `found`, until it
    /// holds `limit`. A corrupt block is logged and skipped, so that the others stay readable.
    fn read(
        &mut self,
        lane: u16,
        after: Position,
        end: Position,
        limit: usize,
        found: &mut Vec<Kept>,
    ) -> Result<(), StoreError> {
        let Some(first) = after.checked_add(1) else {
            return Ok(());
        };
        let end_of_segment = self.key(Some(first), u16::MAX, Position::MAX);
        self.rows.seek_for_prev(end_of_segment);
        let segment = self.current()?.and_then(|(segment, _)| segment);
        self.seek(segment, lane, first);
        while found.len() < limit
            && let Some((segment, key)) = self.current()?
        {
            match key.lane.cmp(&lane) {
                Ordering::Less => self.seek(segment, lane, first),
                Ordering::Greater => self.skip_segment(segment),
                Ordering::Equal if key.position > end => break,
                Ordering::Equal => {
                    let row = self.rows.value().unwrap_or_default();
                    match block::decode(key, row, after, limit - found.len()) {
                        Ok(batches) => found.extend(batches),
                        Err(error) => {
                            tracing::error!(%error, ?key, "skipping a corrupt block of probe results");
                        }
                    }
                    // Moving on would decompress the next block.
                    if key.position == end || found.len() == limit {
                        break;
                    }
                    self.rows.next();
                }
            }
        }
        Ok(())
    }

    /// Returns the lowest lane from `from` on that has evidence.
    fn next_lane(&mut self, from: u16) -> Result<Option<u16>, StoreError> {
        let mut lowest = None;
        self.seek(None, from, 0);
        while let Some((segment, key)) = self.current()? {
            match key.lane.cmp(&from) {
                Ordering::Less => self.seek(segment, from, 0),
                Ordering::Equal => return Ok(Some(from)),
                Ordering::Greater => {
                    lowest = Some(key.lane.min(lowest.unwrap_or(u16::MAX)));
                    self.skip_segment(segment);
                }
            }
        }
        Ok(lowest)
    }

    fn key(&self, segment: Segment, lane: u16, position: Position) -> Vec<u8> {
        let hour = self.hour;
        keys::evidence(
            segment,
            EvidenceKey {
                hour,
                lane,
                position,
            },
        )
    }

    fn seek(&mut self, segment: Segment, lane: u16, position: Position) {
        let key = self.key(segment, lane, position);
        self.rows.seek(key);
    }

    fn skip_segment(&mut self, segment: Segment) {
        self.seek(Some(segment.map_or(0, |first| first + 1)), 0, 0);
    }

    fn current(&self) -> Result<Option<(Segment, EvidenceKey)>, StoreError> {
        match self.rows.key() {
            Some(key) => parse_key(key).map(Some),
            None => self.rows.status().map(|()| None).map_err(db_error),
        }
    }
}

/// Adds the batches of an hour and lane with positions above `after` to `found`, until it holds
/// `limit`.
pub(super) fn read(
    store: &RocksStore,
    (hour, lane): (u32, u16),
    mut after: Position,
    limit: usize,
    found: &mut Vec<Kept>,
) -> Result<(), StoreError> {
    // A segment can end while blocks are read, which moves the start of the journal.
    while found.len() < limit {
        let journal = store.journal.read();
        let start = journal.start_of((hour, lane));
        if after >= start {
            journal.read(
                EvidenceKey {
                    hour,
                    lane,
                    position: after,
                },
                limit,
                found,
            );
            break;
        }
        drop(journal);
        HourReader::new(&store.db, hour)?.read(lane, after, start, limit, found)?;
        after = start;
    }
    Ok(())
}

/// Returns the lowest lane from `from` on that has evidence in `hour`.
fn next_lane(store: &RocksStore, hour: u32, from: u16) -> Result<Option<u16>, StoreError> {
    let recent = store.journal.read().next_lane((hour, from));
    let recent = recent.filter(|it| it.0 == hour).map(|it| it.1);
    let stored = HourReader::new(&store.db, hour)?.next_lane(from)?;
    Ok(recent.into_iter().chain(stored).min())
}

/// Finds by bisection a position up to which the batches of an hour and lane arrived before
/// `since_ms`. No batch is above `last`.
fn position_before(
    store: &RocksStore,
    hour_lane: (u32, u16),
    since_ms: u64,
    last: Position,
) -> Result<Position, StoreError> {
    let is_old =
        |batch: &Kept| batch.provenance.received_at_ms < since_ms.saturating_sub(DISORDER_MS);
    let (mut low, mut high, mut middle) = (0, last, 0);
    while low < high {
        let mut next = Vec::new();
        read(store, hour_lane, middle, 1, &mut next)?;
        match next.pop().filter(is_old) {
            Some(batch) => low = batch.key.position,
            None => high = middle,
        }
        middle = low.midpoint(high);
    }
    Ok(low)
}

fn parse_key(key: &[u8]) -> Result<(Segment, EvidenceKey), StoreError> {
    keys::parse_evidence(key).ok_or_else(|| corrupt("a batch's key"))
}

/// Returns the hours from `first` on that have evidence. It seeks to each one, because a wrong
/// clock can leave a gap of years.
pub(super) fn hours(
    store: &RocksStore,
    first: u32,
) -> impl Iterator<Item = Result<u32, StoreError>> {
    let seek = move |from: u32| {
        let recent = store.journal.read().next_lane((from, 0)).map(|it| it.0);
        let mut rows = store.db.raw_iterator_cf(family(&store.db, keys::EVIDENCE)?);
        rows.seek(from.to_be_bytes());
        rows.status().map_err(db_error)?;
        let stored = rows.key().map(parse_key).transpose()?;
        Ok(recent
            .into_iter()
            .chain(stored.map(|(_, key)| key.hour))
            .min())
    };
    let mut next = Some(first);
    std::iter::from_fn(move || {
        let hour: Result<u32, StoreError> = seek(next.take()?).transpose()?;
        next = hour.as_ref().ok().and_then(|hour| hour.checked_add(1));
        Some(hour)
    })
}

/// Implements [`store::Store::evidence`].
pub(super) fn page(
    store: &RocksStore,
    since_ms: u64,
    after: Option<EvidenceKey>,
    limit: usize,
) -> Result<Vec<Kept>, StoreError> {
    let first = first_key_of(EvidenceKey::hour_of(since_ms));
    let after = after.map_or(first, |after| after.max(first));
    let mut found = Vec::new();
    for hour in hours(store, after.hour) {
        let hour = hour?;
        let after = after.max(first_key_of(hour));
        let mut next = Some((after.lane, after.position));
        while let Some((lane, position)) = next {
            read(store, (hour, lane), position, limit, &mut found)?;
            if found.len() == limit {
                return Ok(found);
            }
            let Some(from) = lane.checked_add(1) else {
                break;
            };
            next = next_lane(store, hour, from)?.map(|lane| (lane, 0));
        }
    }
    Ok(found)
}

/// Implements [`store::History::lane_evidence_since`]. No batch is above the position `last`.
pub(super) fn lane_page(
    store: &RocksStore,
    lane: u16,
    since_ms: u64,
    after: Option<EvidenceKey>,
    limit: usize,
    last: Position,
) -> Result<Vec<Kept>, StoreError> {
    let first = EvidenceKey::hour_of(since_ms).max(after.map_or(0, |after| after.hour));
    let mut found = Vec::new();
    for hour in hours(store, first) {
        let hour = hour?;
        let mut position = match after.filter(|after| after.hour == hour) {
            Some(after) => after.position,
            None => position_before(store, (hour, lane), since_ms, last)?,
        };
        loop {
            if found.len() == limit {
                return Ok(found);
            }
            let mut page = Vec::new();
            read(
                store,
                (hour, lane),
                position,
                limit - found.len(),
                &mut page,
            )?;
            let Some(newest) = page.last() else { break };
            position = newest.key.position;
            page.retain(|batch| batch.provenance.received_at_ms >= since_ms);
            found.append(&mut page);
        }
    }
    Ok(found)
}

/// Deletes the evidence of the hours that ended by `before_ms`.
pub(super) async fn delete_before(store: &RocksStore, before_ms: u64) -> Result<(), StoreError> {
    let hour = EvidenceKey::hour_of(before_ms);
    let key = |hour| keys::evidence(None, first_key_of(hour));
    let delete = move |db: &DB| delete_range(db, keys::EVIDENCE, &key(0), &key(hour));
    // This comes first, because it frees a full disk without the writer.
    store.run_blocking(delete).await?;
    let oldest = store.journal.read().next_lane((0, 0));
    if oldest.is_some_and(|it| it.0 < hour) {
        store.end_segment().await?;
    }
    // A segment may also have ended by itself.
    store.run_blocking(delete).await?;
    store.journal.write().evict_before(hour);
    // Delete the rollup progress last. Otherwise the evidence could be rolled up a second time.
    let (first, last) = (
        rollups::progress_hour_prefix(0),
        rollups::progress_hour_prefix(hour),
    );
    store
        .run_blocking(move |db| delete_range(db, keys::ROLLUPS, &first, &last))
        .await
}

/// Deletes the keys in `begin..end`. Files that lie entirely in the range are removed immediately,
/// and the remaining space is freed by the next compaction.
pub(super) fn delete_range(
    db: &DB,
    name: &str,
    begin: &[u8],
    end: &[u8],
) -> Result<(), StoreError> {
    let family = family(db, name)?;
    let dropped = db.delete_file_in_range_cf(family, begin, end);
    dropped.map_err(db_error)?;
    // This runs every few minutes. Tombstones for empty ranges would accumulate and slow down
    // reads.
    let from = IteratorMode::From(begin, Direction::Forward);
    let first = db.iterator_cf(family, from).next().transpose();
    if first.map_err(db_error)?.is_some_and(|(key, _)| *key < *end) {
        db.delete_range_cf(family, begin, end).map_err(db_error)?;
    }
    Ok(())
}

fn first_key_of(hour: u32) -> EvidenceKey {
    EvidenceKey {
        hour,
        lane: 0,
        position: 0,
    }
}
