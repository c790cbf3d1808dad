//! The thread that writes evidence. It combines queued appends into one write (group commit).

use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use prost::Message as _;
use rocksdb::{DB, FlushOptions, WriteBatch};
use store::{Batch, Position, StoreError};
use tokio::sync::{mpsc, oneshot};

use crate::control::family;
use crate::error::db_error;
use crate::journal::{Append, Group, Journal};
use crate::keys;
use crate::syncer::Syncer;
use crate::write_retry::{RetryState, has_free_space};

/// Maximum number of queued appends. When the queue is full, `append` waits.
pub(crate) const QUEUE_CAPACITY: usize = 1024;
/// Maximum number of appends in one write.
const MAX_GROUP_SIZE: usize = 512;
/// How long the thread lets further appends queue up after it was idle. A frame has up to 256
/// batches, and waking the thread costs more than writing one of them.
const GROUP_DELAY: Duration = Duration::from_millis(1);
/// How long to wait before retrying a failed write.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A request to the writer thread.
pub(crate) enum Work {
    /// Writes a batch.
    Append { position: Position, batch: Batch },
    /// Signals when all earlier batches have been written.
    Barrier(oneshot::Sender<()>),
    /// Like a barrier, and also ends the segment.
    EndSegment(oneshot::Sender<()>),
}

/// The state of the writer thread.
pub(crate) struct Writer {
    pub(crate) db: Arc<DB>,
    pub(crate) work: mpsc::Receiver<Work>,
    pub(crate) syncer: Syncer,
    pub(crate) journal: Arc<RwLock<Journal>>,
}

impl Writer {
    /// Processes requests until the queue closes or a write fails for good.
    pub(crate) fn run(mut self) {
        while let Some(first) = self.next_work() {
            let (mut barriers, mut ends_segment) = (Vec::new(), false);
            let mut appends = Vec::new();
            let mut next = Some(first);
            while let Some(work) = next {
                match work {
                    Work::Append { position, batch } => appends.push(Append::new(position, batch)),
                    Work::Barrier(done) => barriers.push(done),
                    Work::EndSegment(done) => {
                        barriers.push(done);
                        ends_segment = true;
                    }
                }
                let has_capacity = appends.len() < MAX_GROUP_SIZE;
                next = has_capacity.then(|| self.work.try_recv().ok()).flatten();
            }
            let mut result = self.append(Group { appends });
            if ends_segment || self.journal.read().is_full() {
                result = result.and_then(|()| self.end_segment());
            }
            if let Err(error) = result {
                tracing::error!(%error, "cannot write probe results to the store");
                return;
            }
            for done in barriers {
                // The caller may have stopped waiting.
                let _ = done.send(());
            }
        }
    }

    /// Waits for the first request of a group. Returns `None` if the queue is closed.
    fn next_work(&mut self) -> Option<Work> {
        if let Ok(work) = self.work.try_recv() {
            return Some(work);
        }
        let work = self.work.blocking_recv()?;
        if matches!(work, Work::Append { .. }) {
            std::thread::sleep(GROUP_DELAY);
        }
        Some(work)
    }

    fn append(&self, group: Group) -> Result<(), StoreError> {
        let Some(last) = group.appends.last().map(|append| append.position) else {
            return Ok(());
        };
        let row = group.encode_to_vec();
        self.write(|| {
            let mut write = WriteBatch::default();
            write.put_cf(family(&self.db, keys::JOURNAL)?, last.to_be_bytes(), &row);
            Ok(write)
        })?;
        self.journal.write().add(group, row.len());
        self.syncer.handle_written(last);
        Ok(())
    }

    /// Replaces the journal with blocks, and flushes those to their own file in the background.
    fn end_segment(&self) -> Result<(), StoreError> {
        if self.journal.read().is_empty() {
            return Ok(());
        }
        self.write(|| self.journal.read().segment_write(&self.db))?;
        self.journal.write().clear();
        let mut options = FlushOptions::default();
        options.set_wait(false);
        for name in [keys::EVIDENCE, keys::JOURNAL] {
            // The segment is in the write-ahead log, and RocksDB flushes it later by itself.
            if let Err(error) = self.db.flush_cf_opt(family(&self.db, name)?, &options) {
                tracing::debug!(%error, "cannot flush a segment of probe results");
            }
        }
        Ok(())
    }

    /// Writes what `build` returns, and retries while the disk is full. A write cannot be skipped,
    /// because later ones depend on it.
    fn write(&self, build: impl Fn() -> Result<WriteBatch, StoreError>) -> Result<(), StoreError> {
        let (mut attempts, mut retries) = (0_u64, RetryState::default());
        while let Err(error) = self.db.write(build()?).map_err(db_error) {
            if attempts.is_multiple_of(60) {
                tracing::error!(%error, "cannot write probe results to the store; they are not acknowledged, so agents keep them");
            }
            attempts += 1;
            let should_retry =
                retries.should_retry(&error.to_string(), || has_free_space(self.db.path()));
            if self.work.is_closed() || !should_retry {
                return Err(error);
            }
            std::thread::sleep(RETRY_DELAY);
        }
        Ok(())
    }
}
