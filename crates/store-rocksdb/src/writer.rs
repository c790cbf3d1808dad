//! The thread that writes evidence. It combines queued appends into one write (group commit).
//!
//! Evidence is read by lane, but arrives for all lanes at once. If keys sorted only by lane, every
//! new file would overlap the hour's other files, and compaction would rewrite each batch about ten
//! times. Keys therefore sort by *segment* first, and each segment is flushed to its own file.
//! These files do not overlap, so RocksDB moves them between levels without rewriting them.

use std::sync::Arc;
use std::time::Duration;

use rocksdb::{DB, FlushOptions, WriteBatch, WriteOptions};
use store::{Batch, EvidenceKey, Position, StoreError};
use tokio::sync::{mpsc, oneshot, watch};

use crate::control::family;
use crate::error::db_error;
use crate::open::Durability;
use crate::write_retry::{RetryState, has_free_space};
use crate::{keys, rows};

/// Maximum number of queued appends. When the queue is full, `append` waits.
pub(crate) const QUEUE_CAPACITY: usize = 1024;
/// Maximum number of appends in one write.
const MAX_GROUP_SIZE: usize = 512;
/// How long the thread lets further appends queue up after it was idle. A frame has up to 256
/// batches, and waking the thread costs more than writing one of them.
const GROUP_DELAY: Duration = Duration::from_millis(1);
/// The uncompressed size at which a segment ends. Larger segments need more memory, and smaller
/// ones need more files and more seeks to read a lane.
const SEGMENT_BYTES: usize = 24 << 20;
/// How long to wait before retrying a failed write.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A request to the writer thread.
pub(crate) enum Work {
    /// Writes a batch.
    Append { position: Position, batch: Batch },
    /// Signals when all earlier batches have been written.
    Barrier(oneshot::Sender<()>),
}

/// The state of the writer thread.
pub(crate) struct Writer {
    pub(crate) db: Arc<DB>,
    pub(crate) durability: Durability,
    pub(crate) work: mpsc::Receiver<Work>,
    pub(crate) durable: watch::Sender<Position>,
    /// The current segment: its first position, and the bytes that were written to it.
    pub(crate) segment: (Position, usize),
}

impl Writer {
    /// Processes requests until the queue closes or a write fails for good.
    pub(crate) fn run(mut self) {
        let mut options = WriteOptions::default();
        options.set_sync(self.durability == Durability::Power);
        while let Some(first) = self.next_work() {
            let mut barriers = Vec::new();
            let mut appends = Vec::new();
            let mut next = Some(first);
            while let Some(work) = next {
                match work {
                    Work::Append { position, batch } => appends.push((position, batch)),
                    Work::Barrier(done) => barriers.push(done),
                }
                let has_capacity = appends.len() < MAX_GROUP_SIZE;
                next = has_capacity.then(|| self.work.try_recv().ok()).flatten();
            }
            if !self.write(appends, &options) {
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

    /// Starts a new segment at `first`, and flushes the previous one in the background.
    fn start_segment(&mut self, first: Position) {
        self.segment = (first, 0);
        let mut options = FlushOptions::default();
        options.set_wait(false);
        let flush = |evidence| self.db.flush_cf_opt(evidence, &options).map_err(db_error);
        // The segment is in the write-ahead log, and RocksDB flushes it later by itself.
        if let Err(error) = family(&self.db, keys::EVIDENCE).and_then(flush) {
            tracing::debug!(%error, "cannot flush a segment of probe results");
        }
    }

    /// Writes a group of appends, and retries while the disk is full. A group cannot be skipped,
    /// because later ones depend on it. Returns `false` after giving up, which stops the writer.
    fn write(&mut self, appends: Vec<(Position, Batch)>, options: &WriteOptions) -> bool {
        let Some(last) = appends.last().map(|(position, _)| *position) else {
            return true;
        };
        let group = match self.group(appends) {
            Ok(group) => group,
            Err(error) => {
                tracing::error!(%error, "cannot write probe results to the store");
                return false;
            }
        };
        let group = group.data().to_vec();
        let (mut attempts, mut retries) = (0_u64, RetryState::default());
        loop {
            let Err(error) = self.db.write_opt(WriteBatch::from_data(&group), options) else {
                self.durable.send_replace(last);
                if self.segment.1 >= SEGMENT_BYTES {
                    self.start_segment(last + 1);
                }
                return true;
            };
            let error = db_error(error);
            if attempts.is_multiple_of(60) {
                tracing::error!(%error, "cannot write probe results to the store; they are not acknowledged, so agents keep them");
            }
            attempts += 1;
            let should_retry =
                retries.should_retry(&error.to_string(), || has_free_space(self.db.path()));
            if self.work.is_closed() || !should_retry {
                return false;
            }
            std::thread::sleep(RETRY_DELAY);
        }
    }

    fn group(&mut self, appends: Vec<(Position, Batch)>) -> Result<WriteBatch, StoreError> {
        let evidence = family(&self.db, keys::EVIDENCE)?;
        let applied = family(&self.db, keys::APPLIED)?;
        let mut group = WriteBatch::default();
        for (position, batch) in appends {
            let from = batch.provenance;
            let lane = keys::lane(&from.agent, from.spool_epoch, batch.lane);
            group.put_cf(applied, lane, rows::encode_applied(&batch.applied));
            if !batch.records.is_empty() {
                let key = EvidenceKey {
                    hour: EvidenceKey::hour_of(from.received_at_ms),
                    lane: batch.lane,
                    position,
                };
                let row = rows::encode_batch(from, batch.records);
                self.segment.1 += row.len();
                group.put_cf(evidence, keys::evidence(Some(self.segment.0), key), row);
            }
        }
        Ok(group)
    }
}
