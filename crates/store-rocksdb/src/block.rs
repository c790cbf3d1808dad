//! A block: consecutive batches of one hour and lane, as one row.
//!
//! A batch usually has one result, and its provenance is larger than that. A block therefore names
//! each agent once, and has a column of differences for each number. The arithmetic wraps, because
//! agents choose some of the numbers.

use prost::Message as _;
use store::{EvidenceKey, Kept, Position, Provenance, StoreError};

use crate::error::corrupt;
use crate::rows::{self, BatchRow};

/// The first byte of a block. No protobuf message starts with it, so no single batch does.
const MARKER: u8 = 0;
/// Any read decodes a whole block, so a block takes no further batch at either of these sizes.
const MAX_BATCHES: usize = 512;
const MAX_BYTES: usize = 128 << 10;

#[derive(Clone, PartialEq, prost::Message)]
struct Columns {
    /// The distinct provenances, without times and records.
    #[prost(message, repeated, tag = "1")]
    sources: Vec<BatchRow>,
    /// For each batch, an index into `sources`.
    #[prost(uint64, repeated, tag = "2")]
    source: Vec<u64>,
    /// For each batch, the difference from the previous one.
    #[prost(sint64, repeated, tag = "3")]
    position: Vec<i64>,
    #[prost(sint64, repeated, tag = "4")]
    received_at_ms: Vec<i64>,
    /// For each batch, the change of its source's `sent_at_us` minus the time of arrival.
    #[prost(sint64, repeated, tag = "5")]
    clock_offset_us: Vec<i64>,
    /// For each batch, the number of records.
    #[prost(uint64, repeated, tag = "6")]
    count: Vec<u64>,
    /// For each record, the difference from the previous one of its source.
    #[prost(sint64, repeated, tag = "7")]
    seq: Vec<i64>,
    /// For each record, its length in `records`.
    #[prost(uint64, repeated, tag = "8")]
    length: Vec<u64>,
    #[prost(bytes = "vec", tag = "9")]
    records: Vec<u8>,
}

/// The latest value of a column of differences.
#[derive(Clone, Copy, Default)]
struct Delta(u64);

impl Delta {
    const fn encode(&mut self, value: u64) -> i64 {
        value
            .wrapping_sub(std::mem::replace(&mut self.0, value))
            .cast_signed()
    }

    const fn decode(&mut self, difference: i64) -> u64 {
        self.0 = self.0.wrapping_add_signed(difference);
        self.0
    }
}

/// A block that is being filled.
#[derive(Default)]
pub(crate) struct Block {
    columns: Columns,
    position: Delta,
    received_at_ms: Delta,
    /// The clock offset and the sequence number of each source.
    sources: Vec<(Delta, Delta)>,
}

impl Block {
    pub(crate) const fn is_full(&self) -> bool {
        self.columns.count.len() >= MAX_BATCHES || self.columns.records.len() >= MAX_BYTES
    }

    /// Returns the position of the last batch.
    pub(crate) const fn end(&self) -> Position {
        self.position.0
    }

    pub(crate) fn push(&mut self, position: Position, mut batch: BatchRow) {
        let columns = &mut self.columns;
        let records = std::mem::take(&mut batch.records);
        let received = std::mem::take(&mut batch.received_at_ms);
        let offset =
            std::mem::take(&mut batch.sent_at_us).wrapping_sub(received.wrapping_mul(1000));
        // The epoch tells sources apart without reading their names.
        let is_same = |known: &BatchRow| known.spool_epoch == batch.spool_epoch && *known == batch;
        let source = columns.sources.iter().position(is_same).unwrap_or_else(|| {
            columns.sources.push(batch);
            self.sources.push(Default::default());
            self.sources.len() - 1
        });
        let (clock, seq) = &mut self.sources[source];
        columns.source.push(source as u64);
        columns.position.push(self.position.encode(position));
        columns
            .received_at_ms
            .push(self.received_at_ms.encode(received));
        columns.clock_offset_us.push(clock.encode(offset));
        columns.count.push(records.len() as u64);
        for row in records {
            columns.seq.push(seq.encode(row.seq));
            columns.length.push(row.record.len() as u64);
            columns.records.extend_from_slice(&row.record);
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        [&[MARKER], &self.columns.encode_to_vec()[..]].concat()
    }

    /// Returns up to `limit` of the batches that follow `after`, which has the block's hour and lane.
    pub(crate) fn read(&self, after: EvidenceKey, limit: usize) -> Vec<Kept> {
        // `push` keeps the columns consistent.
        self.columns.read(after, limit).unwrap_or_default()
    }
}

/// Returns up to `limit` batches of a row of evidence, with positions above `after`. The row's own
/// position must be above it.
pub(crate) fn decode(
    key: EvidenceKey,
    row: &[u8],
    after: Position,
    limit: usize,
) -> Result<Vec<Kept>, StoreError> {
    let Some(block) = row.strip_prefix(&[MARKER]) else {
        return Ok(vec![rows::decode_batch(key, row)?]);
    };
    let after = EvidenceKey {
        position: after,
        ..key
    };
    let batches = Columns::decode(block)
        .ok()
        .and_then(|it| it.read(after, limit));
    batches.ok_or_else(|| corrupt("a block of evidence"))
}

impl Columns {
    /// Returns `None` if the columns do not fit together.
    fn read(&self, after: EvidenceKey, limit: usize) -> Option<Vec<Kept>> {
        let (mut position, mut received) = (Delta::default(), Delta::default());
        let mut sources = vec![(Delta::default(), Delta::default()); self.sources.len()];
        let (mut heads, mut bytes) = (self.seq.iter().zip(&self.length), &self.records[..]);
        let mut found = Vec::new();
        for (index, source) in self.source.iter().enumerate() {
            if found.len() >= limit {
                break;
            }
            let source = usize::try_from(*source).ok()?;
            let (from, (clock, seq)) = (self.sources.get(source)?, sources.get_mut(source)?);
            let position = position.decode(*self.position.get(index)?);
            let received_at_ms = received.decode(*self.received_at_ms.get(index)?);
            let offset = clock.decode(*self.clock_offset_us.get(index)?);
            let (is_wanted, mut records) = (position > after.position, Vec::new());
            for _ in 0..*self.count.get(index)? {
                let (step, length) = heads.next()?;
                let (seq, record) = (
                    seq.decode(*step),
                    bytes.split_off(..usize::try_from(*length).ok()?)?,
                );
                if is_wanted {
                    records.push((seq, record.to_vec()));
                }
            }
            if is_wanted {
                let provenance = Provenance {
                    agent: from.agent.clone(),
                    region: from.region.clone(),
                    provider: from.provider.clone(),
                    spool_epoch: from.spool_epoch,
                    boot_id: from.boot_id.clone(),
                    sent_at_us: offset.wrapping_add(received_at_ms.wrapping_mul(1000)),
                    received_at_ms,
                };
                found.push(Kept {
                    key: EvidenceKey { position, ..after },
                    provenance,
                    records,
                });
            }
        }
        Some(found)
    }
}
