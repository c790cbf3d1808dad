//! Passes the spool's changes to the disk thread, and detects a disk that has stalled.

use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rpc::limits;

use crate::disk::Disk;
use crate::spool::{Spool, Ticket};

/// The disk is treated as failed if a write is still not durable after this long, even if earlier
/// writes are completing.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) struct Persistence {
    disk: Option<Disk>,
    /// The change that must become durable next.
    pending: Ticket,
    pending_since: Instant,
    /// When [`Self::poll_stalled`] last ran.
    polled_at: Instant,
}

impl Persistence {
    pub(crate) const fn new(disk: Option<Disk>, now: Instant) -> Self {
        Self {
            disk,
            pending: 0,
            pending_since: now,
            polled_at: now,
        }
    }

    /// Returns the disk, unless the agent has none or has closed it.
    pub(crate) const fn disk(&self) -> Option<&Disk> {
        self.disk.as_ref()
    }

    /// Passes the spool's pending changes to the disk thread.
    pub(crate) fn write(&self, spool: &mut Spool) {
        if let Some(disk) = &self.disk {
            while let Some((ticket, change, urgent)) = spool.poll_change() {
                disk.change(ticket, change, urgent);
            }
        }
    }

    /// Returns `true` if a change, or a new stream's epoch, has waited for more than [`STALL_TIMEOUT`].
    pub(crate) fn poll_stalled(
        &mut self,
        spool: &Spool,
        is_epoch_pending: bool,
        now: Instant,
    ) -> bool {
        // If the whole process was paused, the delay is not the disk's fault.
        let was_paused = now.saturating_duration_since(self.polled_at) > 2 * limits::HEARTBEAT;
        self.polled_at = now;
        if was_paused || (spool.is_durable(self.pending) && !is_epoch_pending) {
            self.pending = spool.last_ticket();
            self.pending_since = now;
        }
        now.saturating_duration_since(self.pending_since) > STALL_TIMEOUT
    }

    /// Stops using the disk. Returns its thread, which may still be writing or be stuck.
    pub(crate) fn close(&mut self) -> Option<JoinHandle<()>> {
        self.disk.take().and_then(Disk::finish)
    }
}
