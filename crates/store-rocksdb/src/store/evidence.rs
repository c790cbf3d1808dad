//! Reads evidence in pages and deletes it by the hour. [`crate::writer`] writes it.

use std::cmp::Ordering;

use rocksdb::{DB, DBRawIterator, Direction, IteratorMode, ReadOptions};
use store::{EvidenceKey, Kept, Position, StoreError};

use crate::control::family;
use crate::error::{corrupt, db_error};
use crate::keys::Segment;
use crate::{keys, rollups, rows};

/// How far the arrival times of a lane's batches may be out of order, in milliseconds. A frame is
/// timestamped before it waits for its lanes.
const DISORDER_MS: u64 = 5000;

/// Reads the evidence of one hour, lane by lane.
pub(super) struct HourReader<'a> {
    rows: DBRawIterator<'a>,
    hour: u32,
}

impl<'a> HourReader<'a> {
    pub(super) fn new(db: &'a DB, hour: u32) -> Result<Self, StoreError> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(hour.to_be_bytes());
        if let Some(next) = hour.checked_add(1) {
            options.set_iterate_upper_bound(next.to_be_bytes());
        }
        let rows = db.raw_iterator_cf_opt(family(db, keys::EVIDENCE)?, options);
        Ok(Self { rows, hour })
    }

    /// Adds the batches of `lane` with positions above `after` to `found`, until it holds `limit`.
    /// A corrupt batch is logged and skipped, so that the others stay readable.
    pub(super) fn read(
        &mut self,
        lane: u16,
        after: Position,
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
                Ordering::Equal => {
                    match rows::decode_batch(key, self.rows.value().unwrap_or_default()) {
                        Ok(batch) => found.push(batch),
                        Err(error) => {
                            tracing::error!(%error, ?key, "skipping a corrupt batch of probe results");
                        }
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

    /// Finds by bisection a position up to which the batches of `lane` arrived before `since_ms`.
    /// No batch is above `last`.
    fn position_before(
        &mut self,
        lane: u16,
        since_ms: u64,
        last: Position,
    ) -> Result<Position, StoreError> {
        let is_old =
            |batch: &Kept| batch.provenance.received_at_ms < since_ms.saturating_sub(DISORDER_MS);
        let (mut low, mut high, mut middle) = (0, last, 0);
        while low < high {
            let mut next = Vec::new();
            self.read(lane, middle, 1, &mut next)?;
            match next.pop().filter(is_old) {
                Some(batch) => low = batch.key.position,
                None => high = middle,
            }
            middle = low.midpoint(high);
        }
        Ok(low)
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

fn parse_key(key: &[u8]) -> Result<(Segment, EvidenceKey), StoreError> {
    keys::parse_evidence(key).ok_or_else(|| corrupt("a batch's key"))
}

/// Returns the hours from `first` on that have evidence. It seeks to each one, because a wrong
/// clock can leave a gap of years.
pub(super) fn hours(db: &DB, first: u32) -> impl Iterator<Item = Result<u32, StoreError>> {
    let seek = move |from: u32| {
        let mut rows = db.raw_iterator_cf(family(db, keys::EVIDENCE)?);
        rows.seek(from.to_be_bytes());
        rows.status().map_err(db_error)?;
        rows.key().map(|key| Ok(parse_key(key)?.1.hour)).transpose()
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
    db: &DB,
    since_ms: u64,
    after: Option<EvidenceKey>,
    limit: usize,
) -> Result<Vec<Kept>, StoreError> {
    let first = first_key_of(EvidenceKey::hour_of(since_ms));
    let after = after.map_or(first, |after| after.max(first));
    let mut found = Vec::new();
    for hour in hours(db, after.hour) {
        let mut reader = HourReader::new(db, hour?)?;
        let after = after.max(first_key_of(reader.hour));
        let mut next = Some((after.lane, after.position));
        while let Some((lane, position)) = next {
            reader.read(lane, position, limit, &mut found)?;
            if found.len() == limit {
                return Ok(found);
            }
            let Some(from) = lane.checked_add(1) else {
                break;
            };
            next = reader.next_lane(from)?.map(|lane| (lane, 0));
        }
    }
    Ok(found)
}

/// Implements [`store::History::lane_evidence_since`]. No batch is above the position `last`.
pub(super) fn lane_page(
    db: &DB,
    lane: u16,
    since_ms: u64,
    after: Option<EvidenceKey>,
    limit: usize,
    last: Position,
) -> Result<Vec<Kept>, StoreError> {
    let first = EvidenceKey::hour_of(since_ms).max(after.map_or(0, |after| after.hour));
    let mut found = Vec::new();
    for hour in hours(db, first) {
        let mut reader = HourReader::new(db, hour?)?;
        let mut position = match after.filter(|after| after.hour == reader.hour) {
            Some(after) => after.position,
            None => reader.position_before(lane, since_ms, last)?,
        };
        loop {
            if found.len() == limit {
                return Ok(found);
            }
            let mut page = Vec::new();
            reader.read(lane, position, limit - found.len(), &mut page)?;
            let Some(newest) = page.last() else { break };
            position = newest.key.position;
            page.retain(|batch| batch.provenance.received_at_ms >= since_ms);
            found.append(&mut page);
        }
    }
    Ok(found)
}

/// Deletes the evidence of the hours that ended by `before_ms`.
pub(super) fn delete_before(db: &DB, before_ms: u64) -> Result<(), StoreError> {
    let hour = EvidenceKey::hour_of(before_ms);
    let key = |hour| keys::evidence(None, first_key_of(hour));
    delete_range(db, keys::EVIDENCE, &key(0), &key(hour))?;
    // Delete the rollup progress last. Otherwise the evidence could be rolled up a second time.
    let (first, last) = (
        rollups::progress_hour_prefix(0),
        rollups::progress_hour_prefix(hour),
    );
    delete_range(db, keys::ROLLUPS, &first, &last)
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
