//! Moves records through the agent: into the spool, onto disk and into frames for the coordinator.

use std::net::IpAddr;
use std::time::Instant;

use rpc::v1;

use super::{Core, now};
use crate::disk::DiskEvent;
use crate::record;

impl Core {
    /// Records the slots that the timetable has skipped.
    pub(super) fn record_missed_slots(&mut self) {
        while let Some(missed) = self.schedule.timetable.poll_missed() {
            let reason = match missed.reason {
                schedule::MissedReason::Overrun => v1::MissedReason::Overrun,
                schedule::MissedReason::Absent => v1::MissedReason::Absent,
            };
            self.record_missed(&missed.monitor, missed.slot, reason);
        }
    }

    pub(super) fn record_missed(&mut self, monitor: &str, slot: u64, reason: v1::MissedReason) {
        self.record_missed_with_limit(monitor, slot, reason, false);
    }

    pub(super) fn record_missed_with_limit(
        &mut self,
        monitor: &str,
        slot: u64,
        reason: v1::MissedReason,
        limited: bool,
    ) {
        self.metrics.missed(reason);
        if let Some(lane) = self.schedule.items.get(monitor).map(|item| item.lane) {
            let noticed = self.clock.since_boot(now());
            let missed = record::missed(monitor, slot, reason, noticed, limited);
            self.spool(lane, missed, false);
        }
    }

    pub(super) fn spool_windows(&mut self) {
        for (lane, record) in record::take_records(&mut self.windows) {
            self.spool(lane, record, false);
        }
    }

    /// Adds a record to the spool, evicting old records if it is full. Returns the record's
    /// sequence number.
    pub(super) fn spool(&mut self, lane: u16, record: v1::Record, urgent: bool) -> u64 {
        let is_new = !self.spool.has_lane(lane);
        let seq = self.spool.push(lane, record, urgent);
        self.spool.enforce_size_limit();
        if is_new {
            self.stream.publish_claim(&self.spool);
        }
        if !self.spool.has_disk() {
            self.stream.handle_added(lane, &self.spool, urgent, now());
        }
        seq
    }

    /// Drops spooled records that are too old, and periodically logs how many records were dropped.
    pub(super) fn expire_records(&mut self, at: Instant) {
        let dropped = self.spool.handle_time(self.clock.spool_time(at));
        if dropped > 0 {
            tracing::warn!(
                records = dropped,
                "dropped the oldest unsent records because the spool reached spool-bytes or \
                 spool-age; check the connection to the coordinator"
            );
        }
    }

    /// Passes pending spool changes to the disk thread, and falls back to memory if the disk
    /// stalls.
    pub(super) fn persist(&mut self, at: Instant) {
        self.persistence.write(&mut self.spool);
        if self
            .persistence
            .poll_stalled(&self.spool, self.stream.is_opening(), at)
        {
            // Records cannot be sent until they are durable, so they would pile up in memory.
            self.fall_back_to_memory("writes are too slow or have stalled");
        }
    }

    /// Handles an event from the disk thread, or its exit (`None`).
    ///
    /// Call this only while the agent has a disk. Late events from a failed disk refer to the old
    /// spool.
    pub(super) fn handle_disk_or_end(&mut self, event: Option<DiskEvent>) {
        match event {
            Some(event) => self.handle_disk(event),
            None => self.fall_back_to_memory("the disk thread has exited"),
        }
    }

    fn handle_disk(&mut self, event: DiskEvent) {
        match event {
            DiskEvent::Durable(ticket) => {
                for durable in self.spool.handle_durable(ticket) {
                    self.stream
                        .handle_added(durable.lane, &self.spool, durable.urgent, now());
                }
            }
            DiskEvent::EpochStored(epoch, token) => {
                if let Some(stream) = self.stream.handle_epoch_stored(epoch, token) {
                    self.open(stream);
                }
            }
            DiskEvent::Loaded { id, records } => {
                self.stream
                    .handle_loaded(id, records, self.persistence.disk());
            }
            DiskEvent::Failed(problem) => self.fall_back_to_memory(&problem),
        }
    }

    /// Abandons a failed disk. Probing and uploading continue with a new in-memory spool.
    fn fall_back_to_memory(&mut self, problem: &str) {
        if self.persistence.disk().is_none() {
            return;
        }
        // Do not join the thread, because it may be stuck.
        drop(self.persistence.close());
        let fallback = self.spool.fall_back_to_memory();
        self.health.self_test.handle_renumbered(&fallback.new_bases);
        tracing::error!(
            %problem,
            unsure = fallback.uncertain,
            "state-dir: the disk failed; new results are buffered in memory only, and results \
             already on disk will be uploaded after a restart; free space or repair the disk, then \
             restart the agent"
        );
        self.stream.reset();
        // The outcomes behind the open windows were renumbered or left on disk, so clear the
        // windows' sequence ranges.
        for (lane, record) in record::take_unnumbered_records(&mut self.windows) {
            self.spool(lane, record, false);
        }
        self.stream.reconnect(&self.spool);
    }

    /// Sends the frames that are due, or all pending records if `everything` is set.
    pub(super) fn flush(&mut self, everything: bool) {
        self.stream.flush(
            &mut self.spool,
            self.persistence.disk(),
            &self.clock,
            everything,
        );
    }

    pub(super) fn send_heartbeat(&mut self, at: Instant) {
        if !self.stream.is_open() {
            return;
        }
        let (routes, monitors) = (&self.memory.missing_routes, self.schedule.items.len());
        let heartbeat = v1::Heartbeat {
            lacks_ipv4: routes.lacks(IpAddr::is_ipv4, monitors),
            lacks_ipv6: routes.lacks(IpAddr::is_ipv6, monitors),
            are_routes_intact: routes.are_intact(),
            sent_at_us: record::micros(self.clock.since_boot(at)),
            wall_unix_ms: telemetry::clock::wall().as_millisecond(),
            draining: self.is_draining,
            spool_bytes: self.spool.bytes(),
            spool_records: self.spool.len(),
            dropped_records: self.spool.lost(),
            spool_in_memory: !self.spool.has_disk(),
            late_probes: self.metrics.late(),
            proxy_fault: self
                .config
                .probe_proxy
                .as_ref()
                .map(|proxy| proxy.0.fault().unwrap_or_default()),
            diskless: self.config.state_dir.is_none(),
            ..self.health.heartbeat(&self.clock, at)
        };
        self.stream.send_heartbeat(heartbeat);
    }
}

#[cfg(test)]
mod tests;
