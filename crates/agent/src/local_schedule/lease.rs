//! The lease: the time for which a schedule stays valid without contact with the coordinator.

use std::time::{Duration, Instant};

use crate::clock::wall_ms;
use crate::disk::{self, Disk};

/// How often the remaining lease is written to disk.
const WRITE_INTERVAL: Duration = Duration::from_secs(600);
/// Upper limit on a restored lease, whatever the stored timestamps imply.
const MAX_RESTORED: Duration = Duration::from_secs(30 * 24 * 3600);

pub(crate) struct Lease {
    /// When the last message from the coordinator arrived.
    last_contact: Instant,
    duration: Option<Duration>,
    /// When the lease was last written to disk.
    stored_at: Option<Instant>,
}

impl Lease {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            last_contact: now,
            duration: None,
            stored_at: None,
        }
    }

    /// Returns how long the schedule stays valid after the last contact, if there is a schedule.
    pub(crate) const fn duration(&self) -> Option<Duration> {
        self.duration
    }

    pub(super) const fn start(&mut self, duration: Duration) {
        self.duration = Some(duration);
        self.stored_at = None;
    }

    pub(crate) const fn end(&mut self) {
        self.duration = None;
    }

    pub(crate) const fn handle_contact(&mut self, now: Instant) {
        self.last_contact = now;
    }

    pub(crate) fn has_expired(&self, now: Instant) -> bool {
        let silence = now.saturating_duration_since(self.last_contact);
        self.duration.is_some_and(|duration| silence > duration)
    }

    /// Writes the remaining lease to disk, at most once per [`WRITE_INTERVAL`].
    pub(crate) fn store(&mut self, disk: Option<&Disk>, now: Instant) {
        let is_due = self
            .stored_at
            .is_none_or(|stored_at| now.saturating_duration_since(stored_at) >= WRITE_INTERVAL);
        if is_due
            && let Some(duration) = self.duration
            && let Some(disk) = disk
        {
            let silence = now.saturating_duration_since(self.last_contact);
            let remaining = duration.saturating_sub(silence);
            let written_ms = wall_ms();
            disk.lease(disk::Lease {
                ends_ms: written_ms.saturating_add(millis(remaining)),
                written_ms,
            });
            self.stored_at = Some(now);
        }
    }
}

/// Where a stored schedule continues after a restart.
pub(super) struct Resumption {
    /// The rest of the lease. Downtime does not count against it, because this machine's clock may
    /// be wrong and there may be no coordinator to correct it.
    pub(super) remaining: Duration,
    /// The wall-clock time from which to derive the next slots.
    pub(super) slots_from_ms: u64,
}

impl Resumption {
    pub(super) fn new(stored: disk::Lease, now_ms: u64) -> Self {
        // Older releases did not store the write time. For them, use the current clock.
        let written_ms = match stored.written_ms {
            0 => now_ms,
            known => known,
        };
        let remaining = Duration::from_millis(stored.ends_ms.saturating_sub(written_ms));
        let slots_from_ms = if now_ms > stored.ends_ms {
            // The clock may be far ahead. Slot numbers derived from it could come up again later
            // and would count only once, so continue from the last slots that ran instead.
            written_ms.saturating_add(millis(WRITE_INTERVAL))
        } else {
            now_ms
        };
        Self {
            remaining: remaining.min(MAX_RESTORED),
            slots_from_ms,
        }
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
