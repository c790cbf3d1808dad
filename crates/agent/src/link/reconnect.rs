//! Reconnects the link: with a back-off to a single coordinator, and at once to another replica of
//! a cluster.

use std::time::Duration;

use tokio::time::Instant;
use tonic::{Code, Status};

use super::backoff::{reconnect_delay, requested_pause};
use super::channel::Attempt;
use super::failover::Failover;
use super::{Link, LinkEvent};

/// The reconnect back-off is reset if the link stayed up for this long.
const HEALTHY_AFTER: Duration = Duration::from_secs(60);

impl Link {
    /// Keeps the link connected. Returns when the core has stopped.
    pub(super) async fn reconnect_loop(&mut self) {
        let configured = self.configured().to_vec();
        let mut configured = configured.iter().cycle();
        let mut failover = None;
        let mut failures = 0_u32;
        loop {
            let attempt = if self.is_clustered() {
                let failover = failover.get_or_insert_with(|| Failover::new(self.coordinators()));
                self.next_replica(failover).await
            } else if let Some(coordinator) = configured.next() {
                failover = None;
                Attempt::new(coordinator)
            } else {
                return;
            };
            let started = Instant::now();
            let ended = self.run_connection(&attempt).await.err();
            let ended = ended.unwrap_or_else(|| Status::ok("the coordinator closed the stream"));
            let is_rejected = ended.code() == Code::PermissionDenied;
            let event = if is_rejected {
                let why = model::text::line(ended.message(), 300);
                tracing::error!(%why, "the coordinator rejected this agent; probing stops");
                LinkEvent::Revoked
            } else {
                LinkEvent::Down
            };
            if self.events.send(event).await.is_err() {
                return;
            }
            failures = if started.elapsed() >= HEALTHY_AFTER {
                1
            } else {
                failures.saturating_add(1)
            };
            let uptime = self.up_since.take().map(|since| since.elapsed());
            if let Some(failover) = &mut failover {
                let uptime = uptime.unwrap_or_default();
                failover.handle_ended(&self.route, &attempt, uptime, self.coordinators());
            }
            let pause = if self.is_clustered() && !is_rejected {
                Duration::ZERO
            } else {
                reconnect_delay(failures, fastrand::f64()).max(self.take_requested_pause())
            };
            let coordinator = &attempt.coordinator;
            tracing::info!(%coordinator, reason = %ended, ?pause, "link down");
            tokio::time::sleep(pause).await;
        }
    }

    /// Returns the next attempt in a cluster. Pauses first if every replica has just failed.
    async fn next_replica(&mut self, failover: &mut Failover) -> Attempt {
        // The request applies only to the replica that sent it, and the round skips that replica.
        let requested = self.take_requested_pause();
        loop {
            if let Some(attempt) = failover.next(&self.route).await {
                return attempt;
            }
            let pause = failover.restart(self.coordinators(), fastrand::f64());
            tokio::time::sleep(pause.max(requested)).await;
        }
    }

    fn take_requested_pause(&mut self) -> Duration {
        let requested = std::mem::take(&mut self.requested_pause_ms);
        requested_pause(requested, fastrand::f64())
    }

    /// Returns `true` if a coordinator has advertised the addresses of a cluster.
    pub(super) fn is_clustered(&self) -> bool {
        !self.identity.advertised().is_empty()
    }

    /// Returns the addresses from the settings or, if there are none, from the enrolment token.
    fn configured(&self) -> &[String] {
        match &self.config.coordinators[..] {
            [] => self.identity.coordinators(),
            configured => configured,
        }
    }

    /// Returns the configured addresses, followed by the other advertised ones.
    fn coordinators(&self) -> Vec<String> {
        let configured = self.configured();
        let advertised = self.identity.advertised().iter();
        let others = advertised.filter(|address| !configured.contains(address));
        configured.iter().chain(others).cloned().collect()
    }
}
