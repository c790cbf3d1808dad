//! Control-plane state, and the database helpers that read and write it.
//!
//! Monitors, ordinals and most entries are small and are read for every agent's schedule, so they
//! are cached in memory. Contracts, tool lists, traces, the audit log, the record of secrets sent to
//! agents and named collections are read from disk on demand.

use std::collections::BTreeMap;

use model::MonitorId;
use rocksdb::{ColumnFamily, DB, Direction, IteratorMode, WriteBatch, WriteOptions};
use store::{Collection, FeedPosition, Kind, StoreError, monitor_rows};
use tokio::sync::watch;
use vault::{KeyId, Keyring};

use crate::cache::{MonitorCache, OrdinalCache};
use crate::error::{corrupt, db_error};
use crate::feed::FeedState;
use crate::open::DOWNGRADE_HINT;
use crate::{keys, rows};

/// How far counters jump on each start. This exceeds the number of values that can be issued in
/// the unsynced writes that a power failure loses.
pub(crate) const RESTART_COUNTER_JUMP: u64 = 1 << 24;

/// The in-memory cache of control-plane state. It is updated after each write to the database.
#[derive(Default)]
pub(crate) struct Control {
    pub(crate) monitors: MonitorCache,
    pub(crate) entries: BTreeMap<(Kind, String), Vec<u8>>,
    pub(crate) ordinals: OrdinalCache,
    /// The fencing tokens that were issued since the store was opened.
    pub(crate) fences: BTreeMap<u16, u64>,
    pub(crate) last_generation: u64,
    pub(crate) last_spool_epoch: u64,
    pub(crate) feed: FeedState,
    /// Publishes `feed.head` to waiting consumers.
    pub(crate) feed_head: watch::Sender<FeedPosition>,
}

/// Returns the handle of a column family. All of them are opened with the database.
pub(crate) fn family<'a>(db: &'a DB, name: &str) -> Result<&'a ColumnFamily, StoreError> {
    let family = db.cf_handle(name);
    family.ok_or_else(|| StoreError::permanent(format_args!("column family {name} is missing")))
}

/// Reads a counter from the control column family.
pub(crate) fn counter(db: &DB, key: &[u8]) -> Result<Option<u64>, StoreError> {
    let control = family(db, keys::CONTROL)?;
    let bytes = db.get_cf(control, key).map_err(db_error)?;
    bytes.map(|bytes| decode_counter(&bytes)).transpose()
}

pub(crate) fn decode_counter(bytes: &[u8]) -> Result<u64, StoreError> {
    let bytes = bytes.try_into().map_err(|_| corrupt("a counter"))?;
    Ok(u64::from_be_bytes(bytes))
}

/// A key and its value.
pub(crate) type Row = (Vec<u8>, Vec<u8>);

/// Returns the rows of a column family whose keys start with `prefix`.
pub(crate) fn scan_prefix(db: &DB, name: &str, prefix: &[u8]) -> Result<Vec<Row>, StoreError> {
    let mut found = Vec::new();
    let start = IteratorMode::From(prefix, Direction::Forward);
    for row in db.iterator_cf(family(db, name)?, start) {
        let (key, value) = row.map_err(db_error)?;
        if !key.starts_with(prefix) {
            break;
        }
        found.push((key.into_vec(), value.into_vec()));
    }
    Ok(found)
}

/// Returns the collection's kind if its entries are cached in [`Control::entries`].
pub(crate) const fn cached_kind(collection: Collection) -> Option<Kind> {
    match collection {
        Collection::Named(_)
        | Collection::Builtin(
            Kind::Contract | Kind::Surface | Kind::Trace | Kind::SecretsSent | Kind::Audit,
        ) => None,
        Collection::Builtin(kind) => Some(kind),
    }
}

/// Decrypts the value that is stored under the database key `key`. A corrupt one reads as empty, so
/// that its reader treats it like any other value that it cannot decode. Opening the store has
/// verified the keyring.
pub(crate) fn decrypt_entry(keyring: &Keyring, key: &[u8], encrypted: &[u8]) -> Vec<u8> {
    keyring.open(key, encrypted).unwrap_or_default()
}

/// Returns the error for an entry key that is corrupt or has a kind from a newer release.
pub(crate) fn invalid_entry_key(key: &[u8]) -> StoreError {
    match keys::unknown_kind(key) {
        Some(kind) => StoreError::permanent(format_args!(
            "the store has entries of a kind that this release does not know ({kind}): \
             {DOWNGRADE_HINT}"
        )),
        None => corrupt("the key of an entry"),
    }
}

/// Returns the ID of the master key that encrypts all values, or `None` during a key rotation.
pub(crate) fn key_id(db: &DB) -> Result<Option<KeyId>, StoreError> {
    let id = db.get_cf(family(db, keys::CONTROL)?, keys::KEY_ID);
    Ok(id.map_err(db_error)?.and_then(|id| KeyId::of(&id)))
}

/// Writes the initial counters, key ID and format version of a new store.
pub(crate) fn initialize(db: &DB, format: u64, seed: u64, key: KeyId) -> Result<(), StoreError> {
    let control = family(db, keys::CONTROL)?;
    let mut batch = WriteBatch::default();
    batch.put_cf(control, keys::GENERATIONS, seed.to_be_bytes());
    batch.put_cf(control, keys::SPOOL_EPOCHS, seed.to_be_bytes());
    batch.put_cf(control, keys::KEY_ID, key.as_bytes());
    batch.put_cf(control, keys::FORMAT, format.to_be_bytes());
    db.write(batch).map_err(db_error)
}

pub(crate) fn set_format(db: &DB, format: u64) -> Result<(), StoreError> {
    let mut batch = WriteBatch::default();
    batch.put_cf(
        family(db, keys::CONTROL)?,
        keys::FORMAT,
        format.to_be_bytes(),
    );
    write_batch(db, batch, true)
}

/// Writes a batch on the calling thread. With `sync`, the write survives a power failure.
pub(crate) fn write_batch(db: &DB, batch: WriteBatch, sync: bool) -> Result<(), StoreError> {
    let mut options = WriteOptions::default();
    options.set_sync(sync);
    db.write_opt(batch, &options).map_err(db_error)
}

impl Control {
    /// Fails unless `fence` is the shard's current fencing token.
    pub(crate) fn check_fence(&self, shard: u16, fence: u64) -> Result<(), StoreError> {
        let current = self.fences.get(&shard).copied().unwrap_or_default();
        if fence == current {
            return Ok(());
        }
        Err(StoreError::Fenced {
            shard,
            fence: current,
        })
    }

    /// Records that the store was opened, and returns how often that has happened.
    ///
    /// A power failure may have lost the last counter values, which agents, pipelines and feed
    /// consumers still remember. The counters therefore jump past any value that could be lost.
    pub(crate) fn record_start(&mut self, db: &DB) -> Result<u64, StoreError> {
        let starts = counter(db, keys::STARTS)?.unwrap_or_default() + 1;
        let control = family(db, keys::CONTROL)?;
        let mut batch = WriteBatch::default();
        batch.put_cf(control, keys::STARTS, starts.to_be_bytes());
        for (key, value) in [
            (keys::GENERATIONS, &mut self.last_generation),
            (keys::SPOOL_EPOCHS, &mut self.last_spool_epoch),
            (keys::FEED_LAST_ISSUED, &mut self.feed.last_issued),
        ] {
            *value = value.saturating_add(RESTART_COUNTER_JUMP);
            batch.put_cf(control, key, value.to_be_bytes());
        }
        write_batch(db, batch, true)?;
        Ok(starts)
    }

    /// Loads the cache from the database.
    pub(crate) fn load(db: &DB, keyring: &Keyring) -> Result<Self, StoreError> {
        let last_generation = counter(db, keys::GENERATIONS)?.unwrap_or_default();
        // Generations started at the store's seed, so they can seed a feed that is added later.
        let feed = FeedState::load(db, last_generation)?;
        let mut control = Self {
            last_generation,
            last_spool_epoch: counter(db, keys::SPOOL_EPOCHS)?.unwrap_or_default(),
            feed_head: watch::Sender::new(feed.head),
            feed,
            ..Self::default()
        };
        for row in db.iterator_cf(family(db, keys::MONITORS)?, IteratorMode::Start) {
            let (id, encrypted) = row.map_err(db_error)?;
            let key = keys::entry(monitor_rows::OPTIONS, &String::from_utf8_lossy(&id));
            let options = db
                .get_cf(family(db, keys::ENTRIES)?, &key)
                .map_err(db_error)?;
            let options = options.map(|options| decrypt_entry(keyring, &key, &options));
            match rows::decode_monitor(&id, &encrypted, options, keyring) {
                Ok(monitor) => control.monitors.insert(monitor),
                Err(error) => {
                    tracing::error!(%error, "skipping an unreadable monitor");
                    control
                        .monitors
                        .unreadable
                        .extend(String::from_utf8_lossy(&id).parse());
                }
            }
        }
        for row in db.iterator_cf(family(db, keys::ENTRIES)?, IteratorMode::Start) {
            let (key, encrypted) = row.map_err(db_error)?;
            if key.first() == Some(&keys::NAMED_COLLECTION) {
                break; // These sort last and are not cached.
            }
            let (kind, id) = keys::parse_entry(&key).ok_or_else(|| invalid_entry_key(&key))?;
            if cached_kind(kind.into()).is_some() {
                let value = decrypt_entry(keyring, &key, &encrypted);
                control.entries.insert((kind, id), value);
            }
        }
        for row in db.iterator_cf(family(db, keys::ORDINALS)?, IteratorMode::Start) {
            let (key, value) = row.map_err(db_error)?;
            let (monitor, agent, ordinal) =
                parse_ordinal(&key, &value).ok_or_else(|| corrupt("an agent's ordinal"))?;
            control.ordinals.insert(monitor, agent, ordinal);
        }
        Ok(control)
    }
}

/// Decodes a row of the ordinals column family into monitor, agent and ordinal.
pub(crate) fn parse_ordinal(key: &[u8], value: &[u8]) -> Option<(MonitorId, String, u32)> {
    let (monitor, agent) = std::str::from_utf8(key).ok()?.split_once('\0')?;
    let ordinal = u32::from_be_bytes(value.try_into().ok()?);
    Some((monitor.parse().ok()?, agent.to_owned(), ordinal))
}
