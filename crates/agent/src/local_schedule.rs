//! The agent's copy of its schedule: the monitors, their slots, and how long they remain valid.

mod lease;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rpc::v1;
use schedule::Timetable;

use crate::clock::wall_ms;
use crate::disk::{self, Disk};
use crate::item::{self, Item, Items};
use lease::{Lease, Resumption};

/// Minimum time between two schedule updates that are logged at the level `info`.
const UPDATE_LOG_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct LocalSchedule {
    pub(crate) items: Items,
    pub(crate) timetable: Timetable,
    pub(crate) lease: Lease,
    /// Monitors restored from disk. Their slots follow this machine's wall clock until the
    /// coordinator sends them again.
    restored: BTreeSet<String>,
    /// The monitors listed so far by a snapshot that is arriving in several messages.
    partial_snapshot: Option<BTreeSet<String>>,
    /// The earliest time at which another update is logged at the level `info`.
    next_update_log: Instant,
}

impl LocalSchedule {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            items: Items::default(),
            timetable: Timetable::default(),
            lease: Lease::new(now),
            restored: BTreeSet::new(),
            partial_snapshot: None,
            next_update_log: now,
        }
    }

    /// Resumes the stored schedule. It stays in effect until the coordinator replaces it or the
    /// lease expires.
    pub(crate) fn resume(
        &mut self,
        items: Vec<(String, Option<Vec<u8>>)>,
        lease: disk::Lease,
        disk: Option<&Disk>,
        now: Instant,
    ) {
        let resumption = Resumption::new(lease, wall_ms());
        for (monitor, bytes) in items {
            if !resumption.remaining.is_zero()
                && let Some(bytes) = bytes
                && let Some(stored) = item::decode_stored(&bytes, resumption.slots_from_ms)
                && let Ok(item) = item::read(&stored)
            {
                self.restored.insert(item.monitor.clone());
                let next_at = now + Duration::from_millis(stored.next_slot_in_ms.into());
                self.timetable
                    .upsert(&item.monitor, item.interval, stored.next_slot, next_at);
                self.items.insert(item);
            } else if let Some(disk) = disk {
                // Delete the unusable item, which may contain a credential. The coordinator sends
                // it again if the monitor is still assigned.
                disk.item(&monitor, None);
            }
        }
        if !self.items.is_empty() {
            self.lease.start(resumption.remaining);
        }
    }

    /// Returns `false` if the monitor has been edited or removed.
    pub(crate) fn is_current(&self, item: &Item) -> bool {
        let current = self.items.get(&item.monitor);
        current.is_some_and(|current| current.generation == item.generation)
    }

    /// Starts to receive a snapshot, which replaces the whole schedule and its lease.
    pub(crate) fn begin_snapshot(&mut self, lease: Duration, disk: Option<&Disk>, now: Instant) {
        self.lease.start(lease);
        self.lease.store(disk, now);
        self.partial_snapshot = Some(BTreeSet::new());
    }

    /// Records the monitors that one message of an update lists. After the last part of a snapshot,
    /// returns the monitors that the snapshot did not list.
    pub(crate) fn handle_listed(&mut self, items: &[v1::ScheduleItem], more: bool) -> Vec<String> {
        if let Some(listed) = &mut self.partial_snapshot {
            listed.extend(items.iter().map(|item| item.monitor_id.clone()));
        }
        if !more && let Some(listed) = self.partial_snapshot.take() {
            let unlisted = self
                .items
                .monitors()
                .filter(|monitor| !listed.contains(*monitor));
            return unlisted.cloned().collect();
        }
        Vec::new()
    }

    /// Records that the coordinator has sent a monitor. Returns `true` if its slots came from disk.
    pub(crate) fn take_restored(&mut self, monitor: &str) -> bool {
        self.restored.remove(monitor)
    }

    pub(crate) fn remove(&mut self, monitor: &str, disk: Option<&Disk>) {
        self.timetable.remove(monitor);
        self.items.remove(monitor);
        self.restored.remove(monitor);
        if let Some(disk) = disk {
            disk.item(monitor, None);
        }
    }

    /// Logs an update. Only the first of a burst, and those with rejected items, are logged at the
    /// level `info`.
    pub(crate) fn log_update(&mut self, revision: u64, rejected: usize, now: Instant) {
        let monitors = self.items.len();
        if rejected > 0 || now >= self.next_update_log {
            self.next_update_log = now + UPDATE_LOG_INTERVAL;
            tracing::info!(revision, monitors, rejected, "schedule updated");
        } else {
            tracing::debug!(revision, monitors, rejected, "schedule updated");
        }
    }
}
