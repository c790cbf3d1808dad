//! Stores a queue in a redb file.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;

use bytes::Bytes;
use redb::{Builder, Database, ReadableDatabase as _, ReadableTable as _, TableDefinition};
use tablefile::{Guarded, guarded, is_damage};

#[cfg(test)]
use super::tests::FakeDisk;

use super::{Entry, Key};
use crate::Batch;

/// Maps the key of a batch to its body.
const BODIES: TableDefinition<'_, Key, &[u8]> = TableDefinition::new("bodies");
/// Maps the key of a batch to its sample count and size, so that startup need not load the bodies.
const ENTRIES: TableDefinition<'_, Key, (u64, u64)> = TableDefinition::new("entries");

/// The size of the page cache. The default of redb is 1 GiB.
const CACHE_BYTES: usize = 4 << 20;
/// A sample count or size of at least this value indicates corruption.
const CORRUPTION_THRESHOLD: u64 = 1 << 32;

/// Where a queue is stored.
#[derive(Debug)]
pub(super) enum Storage {
    /// A file at this path.
    File(PathBuf),
    /// An in-memory disk with fault injection.
    #[cfg(test)]
    FakeDisk(FakeDisk),
}

/// The metadata of all batches in a file.
pub(super) type Entries = BTreeMap<Key, Entry>;

impl Storage {
    /// Opens or creates the file and returns its entries. A corrupt file is renamed and replaced.
    pub(super) fn open(&self) -> Result<(File, Entries), redb::Error> {
        let mut builder = Builder::new();
        builder.set_cache_size(CACHE_BYTES);
        let path = match self {
            Self::File(path) => path,
            #[cfg(test)]
            Self::FakeDisk(disk) => {
                let open = || File::read_all(builder.create_with_backend(disk.clone())?);
                return guarded(open);
            }
        };
        let open = || {
            // Create the file here, so that only its owner can read it.
            let mut options = OpenOptions::new();
            options.read(true).write(true).create(true).truncate(false);
            drop(options.mode(0o600).open(path)?);
            File::read_all(builder.create(path)?)
        };
        match guarded(open) {
            Err(error) if self.set_aside(&error) => guarded(open),
            opened => opened,
        }
    }

    /// Renames the file to `*.damaged` if `error` shows that it is corrupt. Returns `true` if a new
    /// file can now be created.
    pub(super) fn set_aside(&self, error: &redb::Error) -> bool {
        match self {
            Self::File(path) if is_unrecoverable(error) => {
                tracing::error!(path = %path.display(), %error, "the push queue file is corrupt; renaming it to *.damaged and starting a new one");
                std::fs::rename(path, path.with_extension("damaged")).is_ok()
            }
            Self::File(_) => false,
            #[cfg(test)]
            Self::FakeDisk(_) => false,
        }
    }

    /// Returns the size of the file in bytes.
    pub(super) fn size(&self) -> u64 {
        match self {
            Self::File(path) => path.metadata().map_or(0, |found| found.len()),
            #[cfg(test)]
            Self::FakeDisk(_) => 0,
        }
    }
}

/// Returns `true` if the file is corrupt, or has a format that this version of redb cannot open.
fn is_unrecoverable(error: &redb::Error) -> bool {
    is_damage(error) || matches!(error, redb::Error::UpgradeRequired(_))
}

/// An open queue file.
#[derive(Debug)]
pub(super) struct File(Guarded);

impl File {
    fn read_all(database: Database) -> Result<(Self, Entries), redb::Error> {
        let mut file = Self(database.into());
        // A write over a corrupt page can make redb panic again while it unwinds, which aborts.
        file.0.get_mut()?.check_integrity()?;
        let found = file.entries()?;
        Ok((file, found))
    }

    fn entries(&self) -> Result<Entries, redb::Error> {
        let read = self.0.get()?.begin_read()?;
        let table = match read.open_table(ENTRIES) {
            Ok(table) => table,
            Err(redb::TableError::TableDoesNotExist(_)) => return Ok(Entries::new()),
            Err(error) => return Err(error.into()),
        };
        let mut entries = Entries::new();
        for row in table.iter()? {
            let (key, entry) = row?;
            let (samples, bytes) = entry.value();
            if samples.max(bytes) >= CORRUPTION_THRESHOLD {
                return Err(redb::Error::Corrupted(
                    "an entry has an impossible size or sample count".to_owned(),
                ));
            }
            entries.insert(key.value(), Entry { samples, bytes });
        }
        Ok(entries)
    }

    /// Removes and adds batches in one atomic transaction.
    pub(super) fn write(
        &self,
        pending_deletes: &[Key],
        unwritten: &BTreeMap<Key, Batch>,
    ) -> Result<(), redb::Error> {
        guarded(|| {
            let write = self.0.get()?.begin_write()?;
            {
                let mut bodies = write.open_table(BODIES)?;
                let mut entries = write.open_table(ENTRIES)?;
                for key in pending_deletes {
                    bodies.remove(key)?;
                    entries.remove(key)?;
                }
                for (key, batch) in unwritten {
                    bodies.insert(key, &batch.body[..])?;
                    entries.insert(key, (batch.samples, Entry::of(batch).bytes))?;
                }
            }
            write.commit()?;
            Ok(())
        })
    }

    /// Returns the body of a batch, or `None` if the file does not contain it.
    pub(super) fn read(&self, key: Key) -> Result<Option<Bytes>, redb::Error> {
        guarded(|| {
            let read = self.0.get()?.begin_read()?;
            let table = match read.open_table(BODIES) {
                Ok(table) => table,
                Err(redb::TableError::TableDoesNotExist(_)) => return Ok(None),
                Err(error) => return Err(error.into()),
            };
            let body = table.get(key)?;
            Ok(body.map(|body| Bytes::copy_from_slice(body.value())))
        })
    }

    /// Compacts the file, to release the space that a backlog used.
    pub(super) fn shrink(&mut self) -> Result<(), redb::Error> {
        guarded(|| {
            self.0.get_mut()?.compact(redb::CompactionMode::Balanced)?;
            Ok(())
        })
    }
}
