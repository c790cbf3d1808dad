//! Publishes the agent's status to `/metrics` and to the service manager.

use std::time::Duration;

use telemetry::service;

use super::{Core, now};
use crate::{embedded, metrics};

/// An agent without a stored schedule reports itself ready after waiting this long for one.
/// Restarting it would not help, because it would only wait again.
const SCHEDULE_TIMEOUT: Duration = Duration::from_secs(30);

impl Core {
    /// Updates the metrics, and notifies the service manager once the agent is ready.
    pub(super) fn publish_status(&mut self) {
        let is_late = self.clock.since_boot(now()) >= SCHEDULE_TIMEOUT;
        if !self.was_ready && (self.schedule.lease.duration().is_some() || is_late) {
            self.was_ready = true;
            if !embedded::is_embedded() {
                service::ready();
            }
        }
        self.metrics.set_state(metrics::State {
            updated_at: Some(now()),
            is_connected: self.stream.is_open(),
            acknowledged_at: self.stream.acknowledged_at(),
            monitors: self.schedule.items.len(),
            lag: self.health.lag.worst(now()),
            spool_records: self.spool.len(),
            spool_bytes: self.spool.bytes(),
            spool_in_memory: !self.spool.has_disk(),
            dropped: self.spool.lost(),
            gaps: self.spool.gaps(),
            canaries: self.health.self_test.last().map(|(_, masks)| masks),
        });
    }

    /// Sends a watchdog keep-alive and a status line to the service manager.
    pub(super) fn notify_watchdog(&self) {
        if embedded::is_embedded() {
            return;
        }
        let coordinator = if self.stream.is_open() {
            "connected"
        } else {
            "not connected"
        };
        service::alive(format!(
            "{coordinator}, monitors: {}, records to upload: {}",
            self.schedule.items.len(),
            self.spool.len()
        ));
    }
}
