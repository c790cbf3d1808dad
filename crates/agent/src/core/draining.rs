//! Graceful shutdown: stops the running probes and uploads the remaining results.

use std::mem::take;
use std::time::Duration;

use super::{Core, Inbox, now};
use crate::report_stream::RETRY_DELAY;

/// Maximum time to wait at shutdown for running probes and for acknowledgements.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

impl Core {
    /// Stops probing, uploads the spooled records and waits for their acknowledgement. If the
    /// records are safely on disk and the link is down, returns without waiting for the link.
    pub(super) async fn drain(&mut self, inbox: &mut Inbox) {
        tracing::info!(
            probes = self.probes.len(),
            records = self.spool.len(),
            "draining"
        );
        self.is_draining = true;
        self.send_heartbeat(now());
        for monitor in take(&mut self.schedule.items).monitors() {
            self.schedule.timetable.remove(monitor);
        }
        // Cancelled probes end quickly, after closing their sessions on the target.
        self.cancel.cancel();
        self.traces.cancel();
        let deadline = tokio::time::Instant::now() + DRAIN_TIMEOUT;
        let work = async {
            // Wait for pending attestations. The coordinator treats a failure without one as a sign
            // that this agent is faulty.
            while !self.probes.is_empty()
                || !self.on_demand.is_idle()
                || self.health.self_test.is_waiting()
                || !self.auth_checks.running.is_empty()
                || !self.address_checks.running.is_empty()
                || !self.widget_checks.is_idle()
            {
                self.run_self_test(now());
                self.persist(now());
                self.flush(true);
                self.handle_next_event(inbox, now() + RETRY_DELAY).await;
            }
            self.windows.close_all();
            self.spool_windows();
            while self.spool.len() + self.spool.gaps() > 0 {
                self.persist(now());
                self.flush(true);
                let is_persisted = self.spool.has_disk() && !self.spool.is_waiting();
                if is_persisted && !self.stream.is_open() && !self.stream.is_opening() {
                    return;
                }
                self.handle_next_event(inbox, now() + RETRY_DELAY).await;
            }
        };
        let _ = tokio::time::timeout_at(deadline, work).await;
        let records = self.spool.len();
        if records > 0 && self.spool.has_disk() {
            tracing::info!(
                records,
                "stopping; unsent records remain on disk for the next start"
            );
        } else if records > 0 {
            tracing::warn!(
                records,
                "stopping; unsent records are lost because the spool is in memory"
            );
        }
    }
}
