//! Opens and closes the store.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use rocksdb::DB;
use store::{DEFAULT_FEED_CAPACITY, StoreError};
use tokio::sync::{mpsc, watch};

use super::{APPEND_COUNTER_BITS, RocksStore};
use crate::backup;
use crate::control::Control;
use crate::journal::Journal;
use crate::open::{self, OpenError, Options};
use crate::syncer::Syncer;
use crate::writer::{QUEUE_CAPACITY, Writer};

/// How often a closing store checks whether the writes in progress have finished.
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// How long a closing store waits for its memtables to be flushed.
const CLOSE_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

impl RocksStore {
    /// Opens the store in `folder`, or creates it if there is none.
    ///
    /// # Errors
    /// Fails if the directory is in use, inaccessible or from a newer release, or if the master key
    /// is missing or wrong.
    pub fn open(folder: &Path, options: &Options) -> Result<Self, OpenError> {
        let (db, keyring) = open::open(folder, options)?;
        let failed = |error: StoreError| OpenError::io(folder, &error);
        let mut control = Control::load(&db, &keyring).map_err(failed)?;
        let start = control.record_start(&db).map_err(failed)? << APPEND_COUNTER_BITS;
        open::skip_evidence_rewrites(&db).map_err(failed)?;
        let journal = Arc::new(RwLock::new(Journal::load(&db, start).map_err(failed)?));
        let db = Arc::new(db);
        let (work, queue) = mpsc::channel(QUEUE_CAPACITY);
        let (durable, durable_receiver) = watch::channel(start);
        let log = Arc::clone(&db);
        let sync = move || log.flush_wal(true).map_err(rocksdb::Error::into_string);
        let interval = options.durability.sync_interval();
        let syncer = Syncer::spawn(options.durability, interval, durable, sync)
            .map_err(|error| OpenError::io(folder, &error))?;
        let sync_requests = syncer.requests();
        let writer = Writer {
            db: Arc::clone(&db),
            work: queue,
            syncer,
            journal: Arc::clone(&journal),
        };
        let writer = std::thread::Builder::new()
            .name("store-writer".to_owned())
            .spawn(move || writer.run())
            .map_err(|error| OpenError::io(folder, &error))?;
        backup::delete_stale_snapshots(folder).map_err(|error| OpenError::io(folder, &error))?;
        Ok(Self {
            folder: folder.to_owned(),
            db,
            keyring: Arc::new(keyring),
            feed_capacity: DEFAULT_FEED_CAPACITY as u64,
            durability: options.durability,
            sync_requests,
            control: Arc::new(Mutex::new(control)),
            write_lock: Arc::default(),
            spool_lock: Arc::default(),
            rollup_writes: Arc::new(tokio::sync::Mutex::new(start)),
            position: Mutex::new(start),
            journal,
            work: Some(work),
            durable: durable_receiver,
            writer: Some(writer),
        })
    }
}

impl Drop for RocksStore {
    /// Writes all appended evidence, and empties the write-ahead log, before closing the database.
    fn drop(&mut self) {
        self.work = None;
        if let Some(writer) = self.writer.take()
            && writer.join().is_err()
        {
            tracing::error!("the store's writer thread panicked");
        }
        // A write whose caller was cancelled finishes on its blocking thread, and holds the
        // database lock until then.
        while Arc::strong_count(&self.db) > 1 {
            std::thread::sleep(CLOSE_POLL_INTERVAL);
        }
        flush_or_cancel(&self.db);
    }
}

/// Flushes the memtables, and gives up after [`CLOSE_FLUSH_TIMEOUT`]. On a full disk, RocksDB can
/// wait for space indefinitely.
fn flush_or_cancel(db: &DB) {
    let (running, finished) = sync_channel::<()>(0);
    std::thread::scope(|scope| {
        let watchdog = std::thread::Builder::new().spawn_scoped(scope, move || {
            if finished.recv_timeout(CLOSE_FLUSH_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
                db.cancel_all_background_work(false);
            }
        });
        if watchdog.is_ok() {
            open::flush(db);
        }
        drop(running);
    });
}
