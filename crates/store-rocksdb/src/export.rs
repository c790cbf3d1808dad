//! Reads the whole of a stopped store, in any supported format, without writing to it.

mod history;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use model::{Monitor, MonitorId};
use rocksdb::{DB, Direction, IteratorMode};
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;
use store::transfer::{Counters, Page, Spool};
use store::{Collection, EntryValue, StoreError};
use vault::{Key, Keyring};

use crate::control::{self, RESTART_COUNTER_JUMP, Row, counter, scan_prefix};
use crate::error::{corrupt, db_error};
use crate::feed::{self, FeedState};
use crate::journal::{self, Journal};
use crate::open::{self, DATA_KEY_FORMAT, OpenError};
use crate::store::APPEND_COUNTER_BITS;
use crate::{damage, keys, rows, sealing};

/// Maximum number of items in a page.
const PAGE_ITEMS: usize = 10_000;
/// Stored size at which a page takes no more items.
const PAGE_BYTES: usize = 2 << 20;

/// An item of a page, and its stored size in bytes.
type Item<T> = Result<(T, usize), StoreError>;

/// A store that is open for reading. No coordinator can open it until this is dropped.
pub struct Export {
    db: DB,
    journal: Journal,
    keyring: Keyring,
    key_file: PathBuf,
    format: u64,
    _lock: Option<File>,
}

impl Export {
    /// Opens the store in `folder`. `secrets_key` is an externally managed master key file.
    ///
    /// # Errors
    /// Fails if there is no store, if it is in use or from a newer release, if the key is wrong,
    /// or if its write-ahead log was damaged and the warning about that is unresolved.
    pub fn open(folder: &Path, secrets_key: Option<&Path>) -> Result<Self, OpenError> {
        let failed = |error: StoreError| OpenError::io(folder, &error);
        let current = folder.join("db/CURRENT").try_exists();
        if !current.map_err(|error| OpenError::io(folder, &error))? {
            return Err(OpenError::Missing(folder.to_owned()));
        }
        let lock = lock(folder)?;
        damage::require_none(folder)?;
        let db = open::open_read_only(folder)?;
        let format = open::checked_format(folder, &db)?;
        let key_file = secrets_key.map_or_else(|| sealing::own_key(folder), Path::to_owned);
        let keyring = Keyring::new(Key::open_given(&key_file)?);
        let needed = control::key_id(&db).map_err(failed)?;
        let is_rotating = secrets_key.is_none() && sealing::next_key(folder).exists();
        if is_rotating || (needed.is_none() && format >= DATA_KEY_FORMAT) {
            let problem =
                "a key rotation was interrupted; run `rotate-key` again with the same files";
            return Err(OpenError::io(folder, &problem));
        }
        if let Some(needed) = needed.filter(|needed| *needed != keyring.id()) {
            return Err(OpenError::OtherKey {
                path: folder.to_owned(),
                given: keyring.id(),
                needed: needed.to_string(),
            });
        }
        let export = Self {
            journal: Journal::load(&db, 0).map_err(failed)?,
            db,
            keyring,
            key_file,
            format,
            _lock: lock,
        };
        // Format 1 does not record its key, so only decrypting a value can verify it.
        export.entries().next().transpose().map_err(failed)?;
        Ok(export)
    }

    /// Returns the path of the key that encrypts the store.
    #[must_use]
    pub fn key_file(&self) -> &Path {
        &self.key_file
    }

    /// Returns the identifiers that the next start of this store would continue from.
    ///
    /// # Errors
    /// Fails if a counter is corrupt.
    pub fn counters(&self) -> Result<Counters, StoreError> {
        let read = |key| counter(&self.db, key).map(Option::unwrap_or_default);
        let generation = read(keys::GENERATIONS)?;
        let feed = FeedState::load(&self.db, generation)?;
        let mut fence = 0;
        for (_, value) in scan_prefix(&self.db, keys::CONTROL, keys::FENCE_PREFIX)? {
            fence = fence.max(control::decode_counter(&value)?);
        }
        Ok(Counters {
            generation: generation.saturating_add(RESTART_COUNTER_JUMP),
            spool_epoch: read(keys::SPOOL_EPOCHS)?.saturating_add(RESTART_COUNTER_JUMP),
            fence,
            position: (read(keys::STARTS)? + 1) << APPEND_COUNTER_BITS,
            feed_position: feed.last_issued.saturating_add(RESTART_COUNTER_JUMP),
            feed_head: feed.head,
            feed_trimmed_through: read(keys::FEED_TRIMMED)?,
            cursors: feed.cursors.into_iter().collect(),
        })
    }

    /// Passes the store's contents to `sink`, page by page. Returns the number of corrupt rows
    /// of evidence, which are skipped as in every other read.
    ///
    /// # Errors
    /// Returns the first error of `sink`, or fails if any other value is unreadable.
    pub fn read<E: From<StoreError>>(
        &self,
        mut sink: impl FnMut(Page) -> Result<(), E>,
    ) -> Result<u64, E> {
        let sink = &mut sink;
        paginate(self.monitors(), Page::Monitors, sink)?;
        paginate(self.ordinals(), Page::Ordinals, sink)?;
        paginate(self.entries(), Page::Entries, sink)?;
        paginate(self.transitions(), Page::Transitions, sink)?;
        paginate(self.spools(), Page::Spools, sink)?;
        let mut after = 0;
        while self.db.cf_handle(keys::FEED).is_some() {
            let entries = feed::page(&self.db, after, PAGE_ITEMS / 10)?.entries;
            let Some(last) = entries.last() else { break };
            after = last.position;
            sink(Page::Feed(entries))?;
        }
        let mut corrupt_rows = self.journal.corrupt_rows;
        paginate(self.evidence(&mut corrupt_rows), Page::Evidence, sink)?;
        paginate(self.rollup_progress(), Page::RollupProgress, sink)?;
        self.read_rollups(sink)?;
        Ok(corrupt_rows)
    }

    /// Returns the rows from the key `start` on. An older store lacks some column families.
    fn rows_from<'a>(
        &'a self,
        name: &str,
        start: &[u8],
    ) -> impl Iterator<Item = Result<Row, StoreError>> + use<'a> {
        let start = IteratorMode::From(start, Direction::Forward);
        let family = self.db.cf_handle(name);
        let rows = family.map(|family| self.db.iterator_cf(family, start));
        rows.into_iter().flatten().map(|row| {
            let (key, value) = row.map_err(db_error)?;
            Ok((key.into_vec(), value.into_vec()))
        })
    }

    /// Returns the rows whose keys start with `prefix`.
    fn rows<'a>(
        &'a self,
        name: &str,
        prefix: Vec<u8>,
    ) -> impl Iterator<Item = Result<Row, StoreError>> + use<'a> {
        let rows = self.rows_from(name, &prefix);
        rows.take_while(move |row| !matches!(row, Ok((key, _)) if !key.starts_with(&prefix)))
    }

    fn decrypt(&self, key: &[u8], sealed: &[u8]) -> Result<Vec<u8>, StoreError> {
        let plain = if self.format < DATA_KEY_FORMAT {
            self.keyring.open_direct(key, sealed)
        } else {
            self.keyring.open(key, sealed)
        };
        plain.map_err(|error| sealing::decryption_error(key, &error))
    }

    fn monitors(&self) -> impl Iterator<Item = Item<Monitor>> {
        self.rows_from(keys::MONITORS, &[]).map(|row| {
            let (id, sealed) = row?;
            let monitor = rows::parse_monitor(&id, &self.decrypt(&id, &sealed)?, None)?;
            Ok((monitor, sealed.len()))
        })
    }

    fn ordinals(&self) -> impl Iterator<Item = Item<(MonitorId, Vec<String>)>> {
        self.names(keys::ORDINALS, Vec::new()).map(|monitor| {
            let monitor = monitor?;
            let (mut agents, mut bytes) = (BTreeMap::new(), 0);
            for row in self.rows(keys::ORDINALS, keys::scoped(monitor.as_str(), &[])) {
                let (key, value) = row?;
                let parsed = control::parse_ordinal(&key, &value);
                let (_, agent, ordinal) = parsed.ok_or_else(|| corrupt("an agent's ordinal"))?;
                agents.insert(ordinal, agent);
                bytes += key.len();
            }
            if !agents.keys().zip(0..).all(|(found, next)| *found == next) {
                return Err(corrupt("an agent's ordinal"));
            }
            Ok(((monitor, agents.into_values().collect()), bytes))
        })
    }

    /// Returns the monitors that have keys of the form `prefix`, monitor ID, 0 and a suffix.
    fn names(
        &self,
        family: &'static str,
        prefix: Vec<u8>,
    ) -> impl Iterator<Item = Result<MonitorId, StoreError>> {
        let mut next = Some(prefix.clone());
        std::iter::from_fn(move || {
            let (key, _) = match self.rows_from(family, &next.take()?).next()? {
                Ok(row) => row,
                Err(error) => return Some(Err(error)),
            };
            let scoped = key.strip_prefix(&prefix[..])?;
            Some(split_monitor(scoped).map(|(monitor, _)| {
                next = Some([&prefix[..], monitor.as_str().as_bytes(), &[1]].concat());
                monitor
            }))
        })
    }

    fn entries(&self) -> impl Iterator<Item = Item<EntryValue>> {
        let mut named = None;
        self.rows_from(keys::ENTRIES, &[]).map(move |row| {
            let (key, sealed) = row?;
            let parsed = match key.split_first() {
                Some((&keys::NAMED_COLLECTION, scoped)) => parse_named_entry(scoped, &mut named),
                Some(_) | None => keys::parse_entry(&key).map(|(kind, id)| (kind.into(), id)),
            };
            let (collection, id) = parsed.ok_or_else(|| control::invalid_entry_key(&key))?;
            let entry = EntryValue {
                collection,
                id,
                value: Some(self.decrypt(&key, &sealed)?),
            };
            Ok((entry, sealed.len()))
        })
    }

    fn transitions(&self) -> impl Iterator<Item = Item<(MonitorId, u64, Vec<u8>)>> {
        self.rows_from(keys::TRANSITIONS, &[]).map(|row| {
            let (key, value) = row?;
            let (monitor, number) = split_monitor(&key)?;
            let number = keys::trailing_number(number);
            let number = number.ok_or_else(|| corrupt("a transition's key"))?;
            let bytes = value.len();
            Ok(((monitor, number, value), bytes))
        })
    }

    fn spools(&self) -> impl Iterator<Item = Item<Spool>> {
        self.rows_from(keys::SPOOLS, &[]).map(|row| {
            let (key, mark) = row?;
            let parsed = split_name(&key).zip(keys::trailing_number(&key));
            let ((agent, _), epoch) = parsed.ok_or_else(|| corrupt("a spool's key"))?;
            let applied = journal::applied(&self.db, &self.journal, &key)?;
            let bytes = mark.len() + size_of_val(&applied[..]);
            let spool = Spool {
                agent: agent.to_owned(),
                epoch,
                mark,
                applied,
            };
            Ok((spool, bytes))
        })
    }
}

/// Takes a shared lock on the file that RocksDB locks exclusively, because a read-only database
/// takes none. Returns `None` if the file does not exist, as in a copy of a store.
fn lock(folder: &Path) -> Result<Option<File>, OpenError> {
    let file = match File::open(folder.join("db/LOCK")) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(OpenError::io(folder, &error)),
    };
    match fcntl_lock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(Some(file)),
        Err(Errno::AGAIN | Errno::ACCESS) => Err(OpenError::io(
            folder,
            &"the data directory is in use; stop the coordinator first",
        )),
        Err(error) => Err(OpenError::io(folder, &error)),
    }
}

fn paginate<T, E: From<StoreError>>(
    items: impl Iterator<Item = Item<T>>,
    to_page: fn(Vec<T>) -> Page,
    sink: &mut impl FnMut(Page) -> Result<(), E>,
) -> Result<(), E> {
    let (mut page, mut page_bytes) = (Vec::new(), 0);
    for item in items {
        let (item, bytes) = item?;
        page.push(item);
        page_bytes += bytes;
        if page.len() >= PAGE_ITEMS || page_bytes >= PAGE_BYTES {
            sink(to_page(std::mem::take(&mut page)))?;
            page_bytes = 0;
        }
    }
    if page.is_empty() {
        return Ok(());
    }
    sink(to_page(page))
}

/// Reverses [`keys::scoped`].
fn split_name(key: &[u8]) -> Option<(&str, &[u8])> {
    let end = key.iter().position(|byte| *byte == 0)?;
    Some((std::str::from_utf8(&key[..end]).ok()?, &key[end + 1..]))
}

fn split_monitor(key: &[u8]) -> Result<(MonitorId, &[u8]), StoreError> {
    let parsed = split_name(key).and_then(|(name, rest)| Some((name.parse().ok()?, rest)));
    parsed.ok_or_else(|| corrupt("a monitor's name"))
}

/// Decodes a collection's name and an ID. A [`Collection`] needs a static name, so each name is
/// leaked once: entries are sorted, and `last` holds the previous entry's name.
fn parse_named_entry(key: &[u8], last: &mut Option<&'static str>) -> Option<(Collection, String)> {
    let (name, id) = split_name(key)?;
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    if name.is_empty() || !name.bytes().all(is_allowed) {
        return None;
    }
    last.take_if(|last| *last != name);
    let name = *last.get_or_insert_with(|| name.to_owned().leak());
    Some((
        Collection::named(name),
        String::from_utf8(id.to_vec()).ok()?,
    ))
}
