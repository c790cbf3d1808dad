//! A simulated in-memory disk with realistic failure modes, and a synchronous version of the disk
//! thread. Used by the simulation and the fuzz targets.

use std::io::{Error, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use delivery::Span;
use parking_lot::{Mutex, MutexGuard};
use redb::{BackendError, Builder, StorageBackend};
use vault::Key;

use super::{DiskEvent, Request, State, Worker, layout, sent};
use crate::frames::LoadId;
use crate::spool::{Change, Ticket};

/// Size of the page cache. It is small because the file is in memory anyway.
const CACHE_BYTES: usize = 1 << 20;

/// A simulated disk that holds an agent's database. Clones share the same disk.
#[derive(Debug, Clone, Default)]
pub struct Medium(Arc<Mutex<Image>>);

#[derive(Debug, Default)]
struct Image {
    bytes: Vec<u8>,
    /// Writes since the last sync, oldest first.
    unsynced: Vec<Write>,
    is_full: bool,
    /// Incremented by each crash or restore, which invalidates the handles opened before it.
    generation: u64,
}

#[derive(Debug)]
struct Write {
    at: usize,
    before: Vec<u8>,
    after: Vec<u8>,
}

impl Image {
    fn put(&mut self, at: usize, bytes: &[u8]) {
        let end = at + bytes.len();
        if self.bytes.len() < end {
            self.bytes.resize(end, 0);
        }
        self.bytes[at..end].copy_from_slice(bytes);
    }
}

impl Medium {
    /// Makes all writes fail as if the disk were full, or makes them succeed again.
    pub fn fill(&self, is_full: bool) {
        self.lock().is_full = is_full;
    }

    /// Simulates a power failure. Calls `survives` for each unsynced write to decide whether it
    /// reached the disk.
    pub fn crash(&self, mut survives: impl FnMut() -> bool) {
        let mut image = self.lock();
        image.generation += 1;
        let unsynced = std::mem::take(&mut image.unsynced);
        for write in unsynced.iter().rev() {
            image.put(write.at, &write.before);
        }
        for write in &unsynced {
            if survives() {
                image.put(write.at, &write.after);
            }
        }
    }

    /// Returns a copy of the disk's current contents, like a VM snapshot.
    #[must_use]
    pub fn snapshot(&self) -> Vec<u8> {
        self.lock().bytes.clone()
    }

    /// Replaces the disk's contents with a snapshot.
    pub fn restore(&self, snapshot: Vec<u8>) {
        let mut image = self.lock();
        image.generation += 1;
        image.unsynced.clear();
        image.bytes = snapshot;
    }

    fn lock(&self) -> MutexGuard<'_, Image> {
        self.0.lock()
    }
}

/// The simulated disk as opened by one run of the agent.
#[derive(Debug)]
struct Handle {
    medium: Medium,
    generation: u64,
}

impl Handle {
    fn image(&self) -> Result<MutexGuard<'_, Image>, Error> {
        let image = self.medium.lock();
        if image.generation == self.generation {
            Ok(image)
        } else {
            Err(Error::other("the simulated machine has crashed"))
        }
    }

    fn writable(&self) -> Result<MutexGuard<'_, Image>, Error> {
        let image = self.image()?;
        if image.is_full {
            return Err(ErrorKind::StorageFull.into());
        }
        Ok(image)
    }
}

fn index(at: u64) -> Result<usize, Error> {
    usize::try_from(at).map_err(|_| ErrorKind::InvalidInput.into())
}

impl StorageBackend for Handle {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.image()?.bytes.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let (image, at) = (self.image()?, index(offset)?);
        let stored = image.bytes.get(at..at + out.len());
        out.copy_from_slice(stored.ok_or(Error::from(ErrorKind::UnexpectedEof))?);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let (mut image, len) = (self.writable()?, index(len)?);
        if len < image.bytes.len() {
            let before = image.bytes.split_off(len);
            image.unsynced.push(Write {
                at: len,
                before,
                after: Vec::new(),
            });
        } else {
            image.bytes.resize(len, 0);
        }
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.writable()?.unsynced.clear();
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let (mut image, at) = (self.writable()?, index(offset)?);
        let before = image.bytes.get(at..at + data.len());
        let before = before
            .ok_or(Error::from(ErrorKind::UnexpectedEof))?
            .to_vec();
        image.put(at, data);
        image.unsynced.push(Write {
            at,
            before,
            after: data.to_vec(),
        });
        Ok(())
    }
}

/// Does the work of the disk thread synchronously.
pub(crate) struct SyncDisk(Worker);

impl SyncDisk {
    /// Opens the database on a simulated disk. The encryption key is stored in `folder`.
    pub(crate) fn open(medium: &Medium, folder: &Path) -> Result<(Self, State), String> {
        let key = Key::open_or_create(&folder.join("state.key"));
        let key = key.map_err(|error| error.to_string())?;
        Self::read(medium, key).map_err(|error| error.to_string())
    }

    fn read(medium: &Medium, key: Key) -> Result<(Self, State), redb::Error> {
        let generation = medium.lock().generation;
        let open = Handle {
            medium: medium.clone(),
            generation,
        };
        let database = Builder::new()
            .set_cache_size(CACHE_BYTES)
            .create_with_backend(open)?;
        layout::prepare(&database)?;
        let mut state = layout::read(&database, &key)?;
        sent::begin(&database, &mut state)?;
        // Events are returned directly, so the channel is unused.
        let (events, _) = tokio::sync::mpsc::channel(1);
        let worker = Worker {
            database,
            key,
            events,
        };
        Ok((Self(worker), state))
    }

    /// Commits the changes, and the spool's epoch and token if `spool` is given.
    pub(crate) fn commit(
        &self,
        changes: Vec<(Ticket, Change)>,
        spool: Option<(u64, u64)>,
    ) -> Result<Vec<DiskEvent>, String> {
        let changes = changes.into_iter();
        let changes = changes.map(|(ticket, change)| Request::Change(ticket, change));
        let requests = changes
            .chain(spool.map(|(epoch, token)| Request::Epoch { epoch, token }))
            .collect();
        self.0.commit(requests).map_err(|error| error.to_string())
    }

    /// Reads records for sending.
    pub(crate) fn load(&self, id: LoadId, lane: u16, span: Span) -> Result<DiskEvent, String> {
        let records = self.0.load(lane, span);
        let records = records.map_err(|error| error.to_string())?;
        Ok(DiskEvent::Loaded { id, records })
    }
}
