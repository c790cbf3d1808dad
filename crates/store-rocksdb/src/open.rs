//! Opens the database in a data directory and checks its format.

use std::path::{Path, PathBuf};

use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode,
    ErrorKind, FlushOptions,
};
use vault::{Key, KeyId, Keyring};

use crate::{backup, damage, keys, sealing};

/// The format version that this release writes. Older stores, down to [`OLDEST_FORMAT`], are
/// migrated when they are opened. Raise it also for a new column family, which older releases
/// refuse, so that the [upgrade](crate::upgrade) can be undone.
///
/// | Format | Change |
/// |---|---|
/// | 1 | Initial format |
/// | 2 | Each encrypted value has its own data key and carries the ID of its master key |
/// | 3 | Evidence is in a journal and in blocks. Rows with a single batch stay readable |
/// | 4 | A latency window can have parts, which an older release would leave out of its rollups |
pub(crate) const FORMAT: u64 = 4;
/// The first format that has data keys.
pub(crate) const DATA_KEY_FORMAT: u64 = 2;
/// The oldest format version that this release can read.
const OLDEST_FORMAT: u64 = 1;
/// Ends the errors about a store that a newer release has opened.
pub(crate) const DOWNGRADE_HINT: &str = "a newer release wrote it; run that release or its `downgrade` command, or run `restore` with a backup from before the upgrade";
/// Maximum total size of all memtables.
const MAX_MEMTABLE_BYTES: usize = 64 << 20;
/// Size of the memtable for data that is written rarely, or that overwrites a few keys. A larger one
/// would hold a burst of changes in memory long after it ended.
const SMALL_MEMTABLE_BYTES: usize = 4 << 20;
/// Size of the memtable for rollups, which leaves room for two segments of evidence.
const ROLLUP_MEMTABLE_BYTES: usize = 16 << 20;
/// Size of the block cache, which all column families share.
const BLOCK_CACHE_BYTES: usize = 8 << 20;
/// Size of a block of evidence or rollups. Both are read in runs, and large blocks compress better.
const HISTORY_BLOCK_BYTES: usize = 16 << 10;
/// Size of the write-ahead log at which memtables are flushed, so that the log can be truncated.
const MAX_WAL_BYTES: u64 = 128 << 20;
/// Maximum number of files that RocksDB holds open.
const MAX_OPEN_FILES: i32 = 256;

/// The point at which a write counts as durable and can be acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// The write has reached the operating system, so it survives a crash of the process. Writes
    /// are synced every 5 s.
    Process,
    /// The write is synced to disk, so it also survives a power failure. Evidence is synced at most
    /// once a second.
    Power,
}

/// Options for [`RocksStore::open`](crate::RocksStore::open).
#[derive(Debug)]
pub struct Options {
    /// The point at which a write can be acknowledged.
    pub durability: Durability,
    /// The number above which the generations, spool epochs and feed positions of a *new* store
    /// start. Agents and pipelines remember these, so a store that replaces a lost one must not
    /// reuse them. Derive the seed from the wall clock.
    pub seed: u64,
    /// An externally managed master key file, such as a systemd credential or a Kubernetes volume.
    /// If this is `None`, the store uses `secrets.key` in its data directory.
    pub secrets_key: Option<PathBuf>,
}

/// An error in opening, restoring or re-encrypting a store.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process holds the database lock.
    #[error("{}: the data directory is in use by another coordinator; give each coordinator its own directory", .0.display())]
    InUse(PathBuf),
    /// The data directory or the database in it cannot be read or written.
    #[error("{}: {problem}", path.display())]
    Io {
        /// The data directory.
        path: PathBuf,
        /// The underlying error message.
        problem: String,
    },
    /// The master key cannot be loaded.
    #[error(transparent)]
    Key(#[from] vault::OpenError),
    /// The new key file of a rotation is the key file that the rotation would delete.
    #[error("{}: this file is the store's own key, so it cannot be the new key; use a file outside the data directory", .0.display())]
    OwnKey(PathBuf),
    /// The store has an unsupported format version.
    #[error("{}: the store has format {found}, but this release supports only formats {OLDEST_FORMAT} to {FORMAT}: {DOWNGRADE_HINT}", path.display())]
    Format {
        /// The data directory.
        path: PathBuf,
        /// The store's format version.
        found: u64,
    },
    /// The store has column families that a newer release added.
    #[error("{}: the store has column families that this release does not know ({families}): {DOWNGRADE_HINT}", path.display())]
    Newer {
        /// The data directory.
        path: PathBuf,
        /// The names of the unknown column families, separated by commas.
        families: String,
    },
    /// The master key is not the one that encrypts this store.
    #[error("{}: the store is encrypted with another key: it needs key {needed}, but key {given} was supplied; restore the key file that belongs to this store", path.display())]
    OtherKey {
        /// The data directory.
        path: PathBuf,
        /// The ID of the supplied key.
        given: KeyId,
        /// The ID of the key that encrypts the store.
        needed: String,
    },
    /// An externally managed key is to be rotated, but no new key was supplied.
    #[error(
        "new-key-file: required with --secrets-key-file, because Parallax does not replace a key file that you manage; write the new key to a separate file"
    )]
    NoNewKey,
    /// The directory contains no store.
    #[error("{}: no store found; check that this is a coordinator's data directory", .0.display())]
    Missing(PathBuf),
    /// The directory to restore into already contains a store.
    #[error("{}: the directory already contains a store; restore into a new directory, or move the existing store away", .0.display())]
    Taken(PathBuf),
}

impl OpenError {
    /// Creates an [`OpenError::Io`].
    pub(crate) fn io(path: &Path, problem: &dyn std::fmt::Display) -> Self {
        Self::Io {
            path: path.to_owned(),
            problem: problem.to_string(),
        }
    }
}

/// Opens or creates the database in `folder`, and loads its master key.
pub(crate) fn open(folder: &Path, options: &Options) -> Result<(DB, Keyring), OpenError> {
    create_private_dir(folder).map_err(|error| OpenError::io(folder, &error))?;
    let db = open_database(folder)?;
    let io = |error: store::StoreError| OpenError::io(folder, &error);
    let given = options.secrets_key.as_deref();
    if crate::control::counter(&db, keys::FORMAT)
        .map_err(io)?
        .is_some()
    {
        // Never generate a key for an existing store, because it could not decrypt anything.
        let ring = sealing::unlock(folder, &db, given)?;
        if checked_format(folder, &db)? < FORMAT {
            crate::control::set_format(&db, FORMAT).map_err(io)?;
        }
        backup::advance_counters_after_damage(folder, &db, options.seed)?;
        return Ok((db, ring));
    }
    let key = match given {
        Some(given) => Key::open_given(given)?,
        None => Key::open_or_create(&sealing::own_key(folder))?,
    };
    crate::control::initialize(&db, FORMAT, options.seed, key.id()).map_err(io)?;
    Ok((db, Keyring::new(key)))
}

/// Returns the store's format version. Fails if this release does not support it.
pub(crate) fn checked_format(folder: &Path, db: &DB) -> Result<u64, OpenError> {
    let found = crate::control::counter(db, keys::FORMAT);
    let found = found.map_err(|error| OpenError::io(folder, &error))?;
    let found = found.ok_or_else(|| OpenError::Missing(folder.to_owned()))?;
    if (OLDEST_FORMAT..=FORMAT).contains(&found) {
        return Ok(found);
    }
    Err(OpenError::Format {
        path: folder.to_owned(),
        found,
    })
}

/// Opens the database in `folder` without loading a key, and creates missing column families.
pub(crate) fn open_database(folder: &Path) -> Result<DB, OpenError> {
    open_staged(folder, folder)
}

/// Like [`open_database`], and records damage to the log in `data_dir`.
pub(crate) fn open_staged(folder: &Path, data_dir: &Path) -> Result<DB, OpenError> {
    if has_database(folder) {
        known_families(folder)?;
    }
    open_families(folder, data_dir, &keys::ALL.map(str::to_owned))
}

/// Opens an existing database without adding a column family, which an older release would refuse.
pub(crate) fn open_unchanged(folder: &Path) -> Result<DB, OpenError> {
    open_copy(folder, folder)
}

/// Like [`open_unchanged`], for a copy of the database in a subdirectory of `data_dir`.
pub(crate) fn open_copy(folder: &Path, data_dir: &Path) -> Result<DB, OpenError> {
    open_families(folder, data_dir, &known_families(folder)?)
}

/// Writes all memtables to table files, which empties the write-ahead log. A failure loses nothing,
/// because the log then stays.
pub(crate) fn flush(db: &DB) {
    let families = Vec::from_iter(keys::ALL.iter().filter_map(|name| db.cf_handle(name)));
    if let Err(error) = db.flush_cfs_opt(&families, &FlushOptions::default()) {
        tracing::warn!(%error, "data-dir: cannot flush the store; the next start reads its write-ahead log");
    }
}

/// Changes the format's number, and no data, so that a test can start an upgrade.
///
/// # Errors
/// Fails if there is no store, or it is in use.
pub fn overwrite_format(folder: &Path, format: u64) -> Result<(), OpenError> {
    let written = crate::control::set_format(&open_unchanged(folder)?, format);
    written.map_err(|error| OpenError::io(folder, &error))
}

pub(crate) fn has_database(folder: &Path) -> bool {
    folder.join("db/CURRENT").exists()
}

fn open_families(folder: &Path, data_dir: &Path, names: &[String]) -> Result<DB, OpenError> {
    damage::record_and_open(folder, data_dir, |is_damaged| {
        recover(folder, names, is_damaged)
    })
}

/// Opens the database, and replays its write-ahead log up to the first invalid record.
fn recover(folder: &Path, names: &[String], is_damaged: bool) -> Result<DB, OpenError> {
    let open = |mode| {
        let mut options = options();
        options.set_wal_recovery_mode(mode);
        DB::open_cf_descriptors(&options, folder.join("db"), descriptors(names.to_vec()))
    };
    let opened = match open(DBRecoveryMode::PointInTime) {
        // RocksDB cannot stop at the damage if a column family was flushed after it.
        Err(error) if is_damaged && error.kind() == ErrorKind::Corruption => {
            open(DBRecoveryMode::SkipAnyCorruptedRecord)
        }
        opened => opened,
    };

    opened.map_err(|error| {
        // RocksDB has no error code for a held lock. The first message means that another process
        // holds it, and the second that this process does.
        let text = error.to_string();
        if text.contains("While lock file") || text.contains("lock hold by current process") {
            OpenError::InUse(folder.to_owned())
        } else {
            OpenError::io(folder, &text)
        }
    })
}

/// Opens the database in `folder` without changing any file, and without taking its lock.
pub(crate) fn open_read_only(folder: &Path) -> Result<DB, OpenError> {
    let families = descriptors(known_families(folder)?);
    DB::open_cf_descriptors_read_only(&options(), folder.join("db"), families, false)
        .map_err(|error| OpenError::io(folder, &error))
}

fn descriptors(names: Vec<String>) -> impl Iterator<Item = ColumnFamilyDescriptor> {
    let cache = Cache::new_lru_cache(BLOCK_CACHE_BYTES);
    names.into_iter().map(move |name| {
        let options = family_options(&name, &cache);
        ColumnFamilyDescriptor::new(name, options)
    })
}

/// Returns the column families of an existing database. Fails if a newer release has added one.
fn known_families(folder: &Path) -> Result<Vec<String>, OpenError> {
    let existing = DB::list_cf(&options(), folder.join("db"));
    let existing = existing.map_err(|error| OpenError::io(folder, &error))?;
    let is_known = |name: &String| name == "default" || keys::ALL.contains(&name.as_str());
    let (known, unknown): (Vec<_>, Vec<_>) = existing.into_iter().partition(is_known);
    if unknown.is_empty() {
        return Ok(known);
    }
    Err(OpenError::Newer {
        path: folder.to_owned(),
        families: unknown.join(", "),
    })
}

/// Creates a directory that only its owner can access, unless it already exists.
pub(crate) fn create_private_dir(folder: &Path) -> std::io::Result<()> {
    use std::os::unix::fs::DirBuilderExt as _;
    let mut builder = std::fs::DirBuilder::new();
    builder.recursive(true).mode(0o700).create(folder)
}

fn options() -> rocksdb::Options {
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_db_write_buffer_size(MAX_MEMTABLE_BYTES);
    options.set_max_total_wal_size(MAX_WAL_BYTES);
    options.set_max_open_files(MAX_OPEN_FILES);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(1 << 20);
    options
}

fn family_options(name: &str, cache: &Cache) -> rocksdb::Options {
    let mut options = rocksdb::Options::default();
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    options.set_compression_type(DBCompressionType::Lz4);
    match name {
        keys::EVIDENCE => {
            // A file is moved to the next level unchanged only if both use the same compression.
            options.set_compression_type(DBCompressionType::Zstd);
            table.set_block_size(HISTORY_BLOCK_BYTES);
        }
        keys::ROLLUPS => {
            // Old rollups are rarely read, so stronger compression is worthwhile.
            options.set_bottommost_compression_type(DBCompressionType::Zstd);
            options.set_write_buffer_size(ROLLUP_MEMTABLE_BYTES);
            // Each compaction rewrites the current partition, so collect more files for it.
            options.set_level_zero_file_num_compaction_trigger(8);
            table.set_block_size(HISTORY_BLOCK_BYTES);
        }
        // The journal is flushed when a segment ends.
        keys::JOURNAL => {}
        _ => options.set_write_buffer_size(SMALL_MEMTABLE_BYTES),
    }
    options.set_block_based_table_factory(&table);
    options
}

/// Stops RocksDB from rewriting each file of evidence when it reaches the last level. That rewrite
/// removes old versions of keys, and evidence has none.
pub(crate) fn skip_evidence_rewrites(db: &DB) -> Result<(), store::StoreError> {
    let ten_years = [("bottommost_file_compaction_delay", "315360000")];
    let evidence = crate::control::family(db, keys::EVIDENCE)?;
    db.set_options_cf(evidence, &ten_years)
        .map_err(crate::error::db_error)
}
