//! The agent's database file: its tables, and how it is opened and read.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use redb::{
    Builder, Database, DatabaseError, ReadTransaction, ReadableDatabase as _, ReadableTable as _,
    TableDefinition,
};
use tablefile::{guarded, is_damage};
use vault::Key;

use super::checkpoint::Checkpoint;
use super::overlay::OverlayFile;
use super::reached::{self, ReachedAddress};
use super::{migration, row, salvage, sent};
use crate::spool::Lane;

/// Maps lane and sequence number to a record (see [`row`]). Missing sequence numbers were dropped.
pub(super) const RECORDS: TableDefinition<'_, (u16, u64), &[u8]> = TableDefinition::new("rows");
/// Maps a lane to the sequence number below which all records were acknowledged, a number below
/// which all sequence numbers have been assigned, and the count of lost records.
pub(super) const LANES: TableDefinition<'_, u16, (u64, u64, u64)> = TableDefinition::new("spans");
/// Maps a monitor ID to its encrypted schedule item.
pub(super) const ITEMS: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("items");
/// Named integer values.
pub(super) const NUMBERS: TableDefinition<'_, &str, u64> = TableDefinition::new("numbers");

/// Key in [`NUMBERS`]: the epoch, which identifies this spool to the coordinator.
pub(super) const EPOCH: &str = "epoch";
/// Key in [`NUMBERS`]: the token that the coordinator issued with the last report stream.
pub(super) const TOKEN: &str = "token";
/// Key in [`NUMBERS`]: when the schedule expires, in milliseconds since the Unix epoch.
pub(super) const LEASE_ENDS: &str = "lease-ends-ms";
/// Key in [`NUMBERS`]: when the lease was written, in milliseconds since the Unix epoch.
pub(super) const LEASE_WRITTEN: &str = "lease-kept-ms";
/// Key prefix in [`NUMBERS`], followed by a canary's name: when that canary last responded, in
/// milliseconds since the Unix epoch.
pub(super) const CANARY: &str = "canary ";
/// The same for an authorization endpoint, by the URL of its metadata.
/// Older releases ignore these keys.
pub(super) const LOGIN_ENDPOINT: &str = "login ";
/// The same for a monitor's call or login, by its hash in decimal.
pub(super) const SUCCESS: &str = "success ";
/// Key in [`NUMBERS`]: the format version of the tables.
pub(super) const FORMAT: &str = "format";
/// The format version that this release reads and writes.
pub(super) const CURRENT_FORMAT: u64 = 2;

/// Size of the page cache. The redb default is one gigabyte.
const CACHE_BYTES: usize = 1 << 20;
/// Number of corrupt database files to keep: the first and the most recent.
const MAX_DAMAGED_FILES: u8 = 2;

/// The state directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    /// Another agent has locked the database.
    #[error("state-dir: {} is in use by another agent; give each agent its own directory", .0.display())]
    InUse(PathBuf),
    /// The database has an unsupported format version.
    #[error("state-dir: {} has format version {found}, but this release supports version \
             {CURRENT_FORMAT}; run the release that wrote it", path.display())]
    Format {
        /// The database file.
        path: PathBuf,
        /// The format version of the file.
        found: u64,
    },
    /// The encryption key cannot be loaded or created.
    #[error("state-dir: {0}")]
    Key(#[from] vault::OpenError),
    /// The disk is broken, full or read-only.
    #[error("state-dir: {}: {problem}", path.display())]
    Storage {
        /// The state directory.
        path: PathBuf,
        /// The underlying error.
        problem: String,
    },
}

impl OpenError {
    /// Returns `true` if the disk is broken, full or read-only, in which case the agent can run
    /// without it. Other errors are configuration mistakes that an operator must fix.
    pub(crate) fn is_storage_failure(&self) -> bool {
        match self {
            Self::Storage { .. } | Self::Key(vault::OpenError::Io { .. }) => true,
            Self::Key(_) | Self::InUse(_) | Self::Format { .. } => false,
        }
    }
}

/// How long the stored schedule remains valid. Both timestamps come from a clock that may have been
/// wrong, so only their difference is reliable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Lease {
    /// When the schedule expires, in milliseconds since the Unix epoch.
    pub(crate) ends_ms: u64,
    /// When the lease was written, or 0 if an older release wrote it.
    pub(crate) written_ms: u64,
}

/// The state read from the database.
#[derive(Debug)]
pub(crate) struct State {
    /// Identifies this spool to the coordinator. It is 0 for a new spool.
    pub(crate) epoch: u64,
    /// The token that the coordinator issued with the last report stream.
    pub(crate) token: u64,
    /// The spool's lanes.
    pub(crate) lanes: BTreeMap<u16, Lane>,
    /// The schedule: each monitor ID with its encoded item, or `None` if decryption failed.
    pub(crate) items: Vec<(String, Option<Vec<u8>>)>,
    /// How long the schedule remains valid.
    pub(crate) lease: Lease,
    /// When each canary last responded, in milliseconds since the Unix epoch.
    pub(crate) canaries: BTreeMap<String, u64>,
    pub(crate) login_endpoints: BTreeMap<String, u64>,
    pub(crate) successes: BTreeMap<String, u64>,
    /// Each monitor ID with the address at which its server last responded.
    pub(crate) reached: Vec<(String, ReachedAddress)>,
}

/// Opens the database in `folder` and reads its state. Replaces the file if it is corrupt.
pub(super) fn open(folder: &Path) -> Result<(Database, Key, State), OpenError> {
    let storage_error = |problem: String| OpenError::Storage {
        path: folder.to_owned(),
        problem,
    };
    create_private_dir(folder).map_err(|error| storage_error(error.to_string()))?;
    let path = folder.join("state.redb");
    let attempt = || guarded(|| try_open(folder, &path));
    let opened = match attempt() {
        Err(error) if is_damage(&error) => {
            set_aside(folder, &path, &error).map_err(|error| storage_error(error.to_string()))?;
            attempt()
        }
        opened => opened,
    };
    match opened {
        Ok(opened) => opened,
        Err(redb::Error::UpgradeRequired(found)) => Err(OpenError::Format {
            path,
            found: found.into(),
        }),
        Err(redb::Error::DatabaseAlreadyOpen) => Err(OpenError::InUse(path)),
        Err(error) => Err(storage_error(error.to_string())),
    }
}

/// Renames a corrupt database. If there is a checkpoint, creates a new database from it, so that
/// the missing records are reported as lost.
fn set_aside(folder: &Path, path: &Path, error: &redb::Error) -> std::io::Result<()> {
    let aside = |n: u8| path.with_extension(format!("damaged-{n}"));
    let unused = (1..MAX_DAMAGED_FILES).find(|n| !aside(*n).exists());
    let aside = aside(unused.unwrap_or(MAX_DAMAGED_FILES));
    std::fs::rename(path, &aside)?;
    let kept = aside.display();
    let restore = |checkpoint: Checkpoint| {
        let database = open_database(path)?;
        prepare(&database)?;
        checkpoint.restore(&database)
    };
    match Checkpoint::load(folder).map(restore) {
        Some(Ok(records)) => tracing::error!(
            %error, %kept, records,
            "the spool is corrupt and was moved aside; its unsent records will be reported as lost"
        ),
        Some(Err(_)) | None => tracing::error!(
            %error, %kept,
            "the spool is corrupt and was replaced by a new one; its unsent records are lost and \
             cannot be counted"
        ),
    }
    Ok(())
}

/// The result of opening a database that is not corrupt.
type Opened = Result<(Database, Key, State), OpenError>;

fn try_open(folder: &Path, path: &Path) -> Result<Opened, redb::Error> {
    let database = salvage::open_verified(path)?;
    let found = prepare(database.get()?)?;
    if found != CURRENT_FORMAT {
        let path = path.to_owned();
        return Ok(Err(OpenError::Format { path, found }));
    }
    // Open the key after the database, whose lock stops a second agent from creating a different
    // key.
    let key = match Key::open_or_create(&folder.join("state.key")) {
        Ok(key) => key,
        Err(error) => return Ok(Err(error.into())),
    };
    let mut state = read(database.get()?, &key)?;
    sent::begin(database.get()?, &mut state)?;
    Ok(Ok((database.release()?, key, state)))
}

/// Reads the schedule from a directory that cannot be written to. The records are left for a later
/// run that can delete them after uploading.
pub(super) fn read_only(folder: &Path) -> Option<State> {
    let file = File::open(folder.join("state.redb")).ok()?;
    if !file.metadata().ok()?.is_file() {
        return None;
    }
    let key = Key::open(&folder.join("state.key")).ok()?;
    let mut builder = Builder::new();
    let file = OverlayFile::new(file).ok()?;
    let database = builder
        .set_cache_size(CACHE_BYTES)
        .create_with_backend(file);
    let database = database.ok()?;
    let read = database.begin_read().ok()?;
    read_metadata(&read, &key).ok()
}

/// Creates the directory with mode 0700 if it does not exist.
pub(crate) fn create_private_dir(folder: &Path) -> std::io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder)
}

pub(super) fn open_database(path: &Path) -> Result<Database, DatabaseError> {
    // Create the file here instead of in redb, so that it gets mode 0600.
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    drop(options.mode(0o600).open(path)?);
    Builder::new().set_cache_size(CACHE_BYTES).create(path)
}

/// Creates missing tables and migrates format 1. Returns the file's resulting format version.
pub(super) fn prepare(database: &Database) -> Result<u64, redb::Error> {
    let write = database.begin_write()?;
    let format = {
        write.open_table(RECORDS)?;
        write.open_table(LANES)?;
        write.open_table(ITEMS)?;
        let mut numbers = write.open_table(NUMBERS)?;
        let known = numbers.get(FORMAT)?.map(|format| format.value());
        if known == Some(migration::FORMAT) {
            migration::upgrade(&write)?;
        }
        let is_upgraded = known.is_none_or(|known| known == migration::FORMAT);
        if is_upgraded {
            numbers.insert(FORMAT, CURRENT_FORMAT)?;
        }
        known.filter(|_| !is_upgraded).unwrap_or(CURRENT_FORMAT)
    };
    write.commit()?;
    Ok(format)
}

/// Reads the complete state from a database.
pub(super) fn read(database: &Database, key: &Key) -> Result<State, redb::Error> {
    let read = database.begin_read()?;
    let mut lanes = BTreeMap::new();
    let mut ends = Vec::new();
    for row in read.open_table(LANES)?.iter()? {
        let (lane, state) = row?;
        let (released, end, lost) = state.value();
        lanes.insert(lane.value(), Lane::restored(released, lost));
        ends.push((lane.value(), end));
    }
    for entry in read.open_table(RECORDS)?.iter()? {
        let (key, bytes) = entry?;
        let ((lane, seq), bytes) = (key.value(), bytes.value());
        let lane_state: &mut Lane = lanes.entry(lane).or_default();
        // A corrupt record is reported as lost later, when it is read for sending.
        let (created_at, is_failure) =
            row::read(lane, seq, bytes).map_or((0, true), |row| (row.created_at, row.is_failure));
        lane_state.restore_record(seq, bytes.len() as u64, created_at, is_failure);
    }
    for (lane, end) in ends {
        if let Some(lane_state) = lanes.get_mut(&lane) {
            lane_state.skip_to(end);
        }
    }
    let state = read_metadata(&read, key)?;
    Ok(State { lanes, ..state })
}

/// Reads all state except the lanes.
fn read_metadata(read: &ReadTransaction, key: &Key) -> Result<State, redb::Error> {
    let numbers = read.open_table(NUMBERS)?;
    let number = |name: &str| -> Result<u64, redb::Error> {
        Ok(numbers.get(name)?.map_or(0, |number| number.value()))
    };
    let mut items = Vec::new();
    for row in read.open_table(ITEMS)?.iter()? {
        let (monitor, encrypted) = row?;
        let name = monitor.value().to_owned();
        let opened = key.open_sealed(name.as_bytes(), encrypted.value());
        if let Err(error) = &opened {
            // The coordinator will send the item again.
            tracing::warn!(monitor = %name, %error, "cannot decrypt a stored schedule item");
        }
        items.push((name, opened.ok()));
    }
    let with_prefix = |prefix: &str| {
        let mut found = BTreeMap::new();
        for row in numbers.range(prefix..)? {
            let (name, number) = row?;
            let Some(name) = name.value().strip_prefix(prefix) else {
                break;
            };
            found.insert(name.to_owned(), number.value());
        }
        Ok::<_, redb::StorageError>(found)
    };
    let reached = with_prefix(reached::PREFIX)?.into_iter();
    Ok(State {
        epoch: number(EPOCH)?,
        token: number(TOKEN)?,
        lanes: BTreeMap::new(),
        items,
        lease: Lease {
            ends_ms: number(LEASE_ENDS)?,
            written_ms: number(LEASE_WRITTEN)?,
        },
        canaries: with_prefix(CANARY)?,
        login_endpoints: with_prefix(LOGIN_ENDPOINT)?,
        successes: with_prefix(SUCCESS)?,
        reached: reached.filter_map(reached::parse).collect(),
    })
}
