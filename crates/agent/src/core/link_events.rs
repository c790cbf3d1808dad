//! Handles events from the link: stream changes, acknowledgements and schedule updates.

use std::time::{Duration, Instant};

use rpc::v1;
use rpc::v1::watch_request::Message;

use super::{Core, now};
use crate::clock::wall_ms;
use crate::item::{self, Item};
use crate::link::LinkEvent;
use crate::report_stream::OpenedStream;

/// Slots are resynchronized when they differ from the coordinator's by more than this. It exceeds
/// normal message delay.
const MAX_DRIFT: Duration = Duration::from_secs(5);

impl Core {
    pub(super) fn handle_link(&mut self, event: LinkEvent) {
        if !matches!(event, LinkEvent::Down | LinkEvent::Revoked) {
            self.schedule.lease.handle_contact(now());
        }
        match event {
            LinkEvent::Opened {
                spool_id,
                opened,
                requests,
            } => {
                let stream = OpenedStream { opened, requests };
                if let Some(stream) =
                    self.stream
                        .handle_opened(spool_id, stream, self.persistence.disk())
                {
                    self.open(stream);
                }
            }
            LinkEvent::Ack(ack) => self.stream.handle_ack(&ack, &mut self.spool),
            LinkEvent::Down => {
                self.stream.close();
                // The coordinator has already reported this agent as lost to the callers.
                self.on_demand.cancel(None);
                self.traces.cancel();
            }
            LinkEvent::Revoked => {
                self.stream.close();
                self.on_demand.cancel(None);
                self.traces.cancel();
                self.clear_schedule();
            }
            LinkEvent::Snapshot(snapshot) => {
                let lease = Duration::from_secs(snapshot.lease_seconds.into());
                self.schedule
                    .begin_snapshot(lease, self.persistence.disk(), now());
                self.apply_schedule_part(snapshot.revision, &snapshot.items, snapshot.more);
            }
            LinkEvent::Confirm(request) => self.confirm(request),
            LinkEvent::Hold(hold) => self.hold(&hold),
            LinkEvent::OnDemand(request) => self.probe_on_demand(&request),
            LinkEvent::OnDemandCancel(run) => self.on_demand.cancel(Some(&run)),
            LinkEvent::Trace(request) => self.trace(request),
            LinkEvent::Peers(list) => self.health.peers.set(&list),
            LinkEvent::Surface(request) => self.upload_tool_list(request),
            LinkEvent::Delta(delta) => {
                self.remove(&delta.removed_monitor_ids);
                self.apply_schedule_part(delta.revision, &delta.upserts, delta.more);
            }
        }
    }

    /// Starts uploading records on a newly opened report stream.
    pub(super) fn open(&mut self, stream: OpenedStream) {
        self.memory.handle_opened();
        self.stream.open(stream, &mut self.spool, now());
    }

    /// Applies one message of a schedule update. After the last part of a snapshot, removes the
    /// monitors that the snapshot did not list.
    fn apply_schedule_part(&mut self, revision: u64, items: &[v1::ScheduleItem], more: bool) {
        let unlisted = self.schedule.handle_listed(items, more);
        self.remove(&unlisted);
        self.upsert(revision, items);
    }

    fn upsert(&mut self, revision: u64, items: &[v1::ScheduleItem]) {
        let mut rejected = Vec::new();
        for received in items {
            if received.probe.is_none() {
                continue; // An item without a probe means that the monitor is unchanged.
            }
            match item::read(received) {
                Ok(item) => self.upsert_item(item, received),
                // The last valid version of the item stays in effect.
                Err(error) => rejected.push(v1::RejectedItem {
                    monitor_id: received.monitor_id.clone(),
                    problem: error.to_string(),
                }),
            }
        }
        self.spool_windows();
        self.schedule.log_update(revision, rejected.len(), now());
        let result = v1::ScheduleResult { revision, rejected };
        // The reply is dropped if the link is down. The snapshot after the reconnect gets one.
        let _ = self.watch_sender.try_send(Message::Result(result));
    }

    /// Adds or updates one monitor. `item` is the validated form of `received`.
    fn upsert_item(&mut self, item: Item, received: &v1::ScheduleItem) {
        let existing = self.schedule.items.get(&item.monitor);
        self.memory
            .era_checks
            .handle_item(existing.map(AsRef::as_ref), &item);
        if let Some(existing) = existing {
            self.memory.unusual.handle_item(existing, &item, now());
        }
        let has_same_auth = existing.is_some_and(|existing| existing.has_same_auth(&item));
        let existing = existing.map(|existing| (existing.generation, existing.interval));
        let is_restored = self.schedule.take_restored(&item.monitor);
        let same_generation = existing.is_some_and(|(generation, _)| generation == item.generation);
        let has_new_interval =
            same_generation && existing.is_some_and(|(_, interval)| interval != item.interval);
        let next_at = now() + Duration::from_millis(received.next_slot_in_ms.into());
        // After a suspend, the local clock is behind the coordinator's slots.
        let has_drifted = self
            .schedule
            .timetable
            .drift(&item.monitor, received.next_slot, next_at)
            > MAX_DRIFT;
        let is_moved = !same_generation || has_new_interval || is_restored || has_drifted;
        if !is_moved && has_same_auth {
            return; // Unchanged, as in the snapshot after a reconnect.
        }
        if let Some(disk) = self.persistence.disk() {
            disk.item(
                &item.monitor,
                Some(item::encode_stored(received, wall_ms())),
            );
        }
        if !is_moved {
            // Only the authentication settings changed. A running probe finishes with the old
            // ones.
            self.schedule.items.insert(item);
            return;
        }
        self.windows.close_monitor(&item.monitor);
        if !same_generation {
            // The target may have changed, so its last checks no longer apply.
            self.memory.unusual.reset(&item.monitor);
            self.memory.era_checks.reset(&item.monitor);
            self.widget_checks.reset(&item.monitor);
            self.address_checks.scheduler.remove(&item.monitor);
        }
        if has_new_interval {
            self.memory.era_checks.recheck(&item.monitor);
            // Only the interval changed. Start the slots that are due first, so that none is
            // lost.
            self.start_due(now());
            self.schedule.timetable.repace(
                &item.monitor,
                item.interval,
                received.next_slot,
                next_at,
            );
        } else {
            self.align_slots(&item, received.next_slot, next_at, same_generation);
        }
        self.schedule.items.insert(item);
    }

    /// Puts an item on the coordinator's slots. A monitor that is new to this agent is also probed
    /// now. A changed one is not, because the coordinator limits the rate of a monitor's results.
    fn align_slots(&mut self, item: &Item, slot: u64, at: Instant, is_resumed: bool) {
        let (slot, at) = self.next_slot(item, slot, at, is_resumed);
        self.schedule
            .timetable
            .upsert(&item.monitor, item.interval, slot, at);
        if !self.schedule.items.contains(&item.monitor) {
            self.schedule
                .timetable
                .plan_first_probe(&item.monitor, &item.origin, now());
        }
    }

    /// Returns the next slot and its start time when an item switches from local timing (for
    /// example, restored from disk) to the coordinator's.
    ///
    /// The two differ by the message delay. A slot that has just run is not repeated, and skipped
    /// slots are recorded as missed.
    fn next_slot(
        &mut self,
        item: &Item,
        remote: u64,
        remote_at: Instant,
        is_resumed: bool,
    ) -> (u64, Instant) {
        let local = self.schedule.timetable.next_slot(&item.monitor);
        let Some(local) = local.filter(|_| is_resumed) else {
            return (remote, remote_at);
        };
        if local == remote + 1 {
            return (local, remote_at + item.interval); // That slot has just run.
        }
        for slot in local.max(remote.saturating_sub(schedule::MAX_ABSENT))..remote {
            self.record_missed(&item.monitor, slot, v1::MissedReason::Absent);
        }
        (remote, remote_at)
    }

    /// Removes all monitors and ends the lease.
    pub(super) fn clear_schedule(&mut self) {
        let all: Vec<String> = self.schedule.items.monitors().cloned().collect();
        self.remove(&all);
        self.schedule.lease.end();
    }

    pub(super) fn remove(&mut self, monitors: &[String]) {
        for monitor in monitors {
            // Close and spool the monitor's latency windows before removing it.
            self.windows.close_monitor(monitor);
            self.spool_windows();
            self.schedule.remove(monitor, self.persistence.disk());
            self.memory.remove(monitor);
            self.reached.remove(monitor, self.persistence.disk());
            self.widget_checks.reset(monitor);
            self.address_checks.scheduler.remove(monitor);
        }
    }
}
