//! Migrates a database from format 1. The migration runs when the file is opened.

use prost::Message as _;
use redb::{ReadableTable as _, TableDefinition, WriteTransaction};
use rpc::v1;

use super::layout::{LANES, RECORDS};
use super::row::Row;
use crate::record;

/// The format version that this module migrates from.
pub(super) const FORMAT: u64 = 1;

/// Maps lane and sequence number to a record.
const ROWS: TableDefinition<'_, (u16, u64), &[u8]> = TableDefinition::new("records");
/// Maps a lane to its oldest stored sequence number and the number below which all records were
/// acknowledged.
const SPANS: TableDefinition<'_, u16, (u64, u64)> = TableDefinition::new("lanes");

/// Rewrites the records and lanes in the current format and deletes the old tables.
pub(super) fn upgrade(write: &WriteTransaction) -> Result<(), redb::Error> {
    let now = telemetry::clock::wall().as_second();
    let created_at = u64::try_from(now).unwrap_or_default();
    let mut records = write.open_table(RECORDS)?;
    for row in write.open_table(ROWS)?.iter()? {
        let (key, record) = row?;
        let (lane, seq) = key.value();
        let decoded = v1::Record::decode(record.value()).unwrap_or_default();
        let row = Row {
            created_at,
            is_failure: record::is_failure(&decoded),
            record: record.value(),
        };
        records.insert((lane, seq), &row.write(lane, seq)[..])?;
    }
    let mut lanes = write.open_table(LANES)?;
    for row in write.open_table(SPANS)?.iter()? {
        let (lane, state) = row?;
        let (first, released) = state.value();
        lanes.insert(lane.value(), (released, first, 0))?;
    }
    write.delete_table(ROWS)?;
    write.delete_table(SPANS)?;
    Ok(())
}
