//! A small file next to the database that records the spool's position.
//!
//! If the database is corrupt, a new one continues from the checkpoint. The unsent records are then
//! missing from it and are reported as lost, like dropped records. Without the checkpoint, the loss
//! would go unnoticed.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use model::monitor::LANES as LANE_COUNT;
use prost::Message as _;
use redb::ReadableTable as _;
use redb::{Database, ReadableDatabase as _};
use xxhash_rust::xxh3::xxh3_64;

use super::layout::{EPOCH, LANES, NUMBERS, RECORDS, TOKEN};

const FILE_NAME: &str = "state.mark";

/// The spool's identity and the position of each lane.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Checkpoint {
    #[prost(uint64, tag = "1")]
    epoch: u64,
    #[prost(uint64, tag = "2")]
    token: u64,
    #[prost(message, repeated, tag = "3")]
    lanes: Vec<LanePosition>,
}

/// The position of a lane. Records below `released` were acknowledged, `end` is the next sequence
/// number, and `lost` counts the lost records.
#[derive(Clone, PartialEq, prost::Message)]
struct LanePosition {
    #[prost(uint32, tag = "1")]
    lane: u32,
    #[prost(uint64, tag = "2")]
    released: u64,
    #[prost(uint64, tag = "3")]
    end: u64,
    #[prost(uint64, tag = "4")]
    lost: u64,
}

impl Checkpoint {
    /// Builds a checkpoint from the current contents of the database.
    pub(super) fn from_database(database: &Database) -> Result<Self, redb::Error> {
        let read = database.begin_read()?;
        let (lanes, records) = (read.open_table(LANES)?, read.open_table(RECORDS)?);
        let mut positions = Vec::new();
        for lane in 0..LANE_COUNT {
            let stored = lanes.get(lane)?.map(|state| state.value());
            let last = records.range((lane, 0)..=(lane, u64::MAX))?.next_back();
            let last = last.transpose()?.map(|(key, _)| key.value().1);
            if stored.is_none() && last.is_none() {
                continue;
            }
            let (released, end_seq, lost) = stored.unwrap_or_default();
            positions.push(LanePosition {
                lane: lane.into(),
                released,
                end: last.map_or(end_seq, |last| end_seq.max(last.saturating_add(1))),
                lost,
            });
        }
        let numbers = read.open_table(NUMBERS)?;
        let number = |name| {
            numbers
                .get(name)
                .map(|value| value.map_or(0, |n| n.value()))
        };
        Ok(Self {
            epoch: number(EPOCH)?,
            token: number(TOKEN)?,
            lanes: positions,
        })
    }

    /// Overwrites the checkpoint in `folder`. A checksum guards against partial writes.
    pub(super) fn save(&self, folder: &Path) -> std::io::Result<()> {
        let bytes = self.encode_to_vec();
        let checksum = xxh3_64(&bytes).to_be_bytes();
        let mut options = OpenOptions::new();
        // Truncating first would allocate a new block each time.
        options.write(true).create(true).truncate(false).mode(0o600);
        let mut file = options.open(folder.join(FILE_NAME))?;
        file.write_all(&[&checksum[..], &bytes].concat())?;
        let length = (checksum.len() + bytes.len()) as u64;
        if file.metadata()?.len() > length {
            file.set_len(length)?;
        }
        file.sync_data()
    }

    /// Loads the checkpoint from `folder`. Returns `None` if it is missing or corrupt.
    pub(super) fn load(folder: &Path) -> Option<Self> {
        let bytes = std::fs::read(folder.join(FILE_NAME)).ok()?;
        let (checksum, bytes) = bytes.split_first_chunk()?;
        let is_intact = *checksum == xxh3_64(bytes).to_be_bytes();
        Self::decode(bytes).ok().filter(|_| is_intact)
    }

    /// Initializes a new database from this checkpoint. Returns the number of missing records.
    pub(super) fn restore(&self, database: &Database) -> Result<u64, redb::Error> {
        let write = database.begin_write()?;
        let mut missing = 0;
        {
            let mut numbers = write.open_table(NUMBERS)?;
            numbers.insert(EPOCH, self.epoch)?;
            numbers.insert(TOKEN, self.token)?;
            let mut lanes = write.open_table(LANES)?;
            for position in &self.lanes {
                let lane = u16::try_from(position.lane).unwrap_or_default();
                lanes.insert(lane, (position.released, position.end, position.lost))?;
                missing += position.end.saturating_sub(position.released);
            }
        }
        write.commit()?;
        Ok(missing)
    }
}
