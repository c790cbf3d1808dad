//! Chunks: consecutive batches of one lane and hour, which are stored as one compressed row.

use store::{EvidenceKey, Kept, Position, Provenance};

use crate::codec::{Compressor, Encode as _, Reader, decompress};
use crate::sql::{Statement, sql};

/// A chunk that is being filled, or that is ready to be inserted.
#[derive(Default)]
pub(crate) struct Chunk {
    /// The position of the last batch.
    position: Position,
    /// The latest time of arrival, in milliseconds since the Unix epoch.
    received_ms: u64,
    body: Vec<u8>,
}

impl Chunk {
    /// Appends a batch whose position is above all earlier ones. Returns its size in bytes.
    pub(crate) fn push(
        &mut self,
        position: Position,
        from: &Provenance,
        records: &[(u64, Vec<u8>)],
    ) -> usize {
        let body = &mut self.body;
        let before = body.len();
        body.put_number(position - self.position);
        for text in [&from.agent, &from.region, &from.provider, &from.boot_id] {
            body.put_bytes(text.as_bytes());
        }
        for number in [
            from.spool_epoch,
            from.sent_at_us,
            from.received_at_ms,
            records.len() as u64,
        ] {
            body.put_number(number);
        }
        for (seq, record) in records {
            body.put_number(*seq);
            body.put_bytes(record);
        }
        self.position = position;
        self.received_ms = self.received_ms.max(from.received_at_ms);
        body.len() - before
    }

    /// Compresses the chunk, after which no batch may be added.
    pub(crate) fn compress(&mut self, compressor: &mut Compressor) {
        self.body = compressor.compress(&self.body);
    }
}

/// Compressed chunks, each with its hour and lane.
pub(crate) type Chunks = Vec<((u32, u16), Chunk)>;

/// Returns a statement that inserts chunks. Repeating it changes nothing. The partitions must exist.
pub(crate) fn insert(chunks: &Chunks) -> Statement<'_> {
    sql(
        "INSERT INTO parallax.evidence (part, lane, position, received_ms, body)
         SELECT * FROM unnest($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING",
    )
    .bind_all(chunks.iter().map(|((hour, _), _)| *hour))
    .bind_all(chunks.iter().map(|((_, lane), _)| *lane))
    .bind_all(chunks.iter().map(|(_, chunk)| chunk.position))
    .bind_all(chunks.iter().map(|(_, chunk)| chunk.received_ms))
    .bind_all(chunks.iter().map(|(_, chunk)| chunk.body.as_slice()))
}

/// Decodes the batches of a stored chunk. Returns `None` if it is corrupt.
pub(crate) fn decode(hour: u32, lane: u16, block: &[u8]) -> Option<Vec<Kept>> {
    let body = decompress(block)?;
    let mut reader = Reader(&body);
    let (mut batches, mut position) = (Vec::new(), 0_u64);
    while !reader.is_empty() {
        position = position.checked_add(reader.number()?)?;
        batches.push(Kept {
            key: EvidenceKey {
                hour,
                lane,
                position,
            },
            provenance: Provenance {
                agent: reader.text()?.to_owned(),
                region: reader.text()?.to_owned(),
                provider: reader.text()?.to_owned(),
                boot_id: reader.text()?.to_owned(),
                spool_epoch: reader.number()?,
                sent_at_us: reader.number()?,
                received_at_ms: reader.number()?,
            },
            records: reader.list(|reader| Some((reader.number()?, reader.bytes()?.to_vec())))?,
        });
    }
    Some(batches)
}
