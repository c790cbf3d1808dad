//! Checks notifications on response streams, subscription acknowledgements (2026-07-28
//! basic/patterns/subscriptions) and idle streams.

use std::time::{Duration, Instant};

use model::{CheckId, Era, Reason, Step};
use serde_json::{Map, Value, json};

use super::Sequence;
use super::listener::{AT_ONCE, ENDS_AT_ONCE};
use super::running::ProgressArrivals;
use crate::plan::Plan;
use crate::reply::{Fault, Notification};

const ACKNOWLEDGED: &str = "notifications/subscriptions/acknowledged";
const PROGRESS: &str = "notifications/progress";
const SUBSCRIPTION_ID: &str = "io.modelcontextprotocol/subscriptionId";

/// Progress is considered buffered by a proxy if all of it arrives within this time before the
/// result.
const BURST_WINDOW: Duration = Duration::from_millis(20);
/// The buffering check only fails if the call ran at least this long before its first progress
/// notification.
const MIN_SILENCE: Duration = Duration::from_secs(1);

/// Returns `subscriptions/listen` params that any server can accept.
pub(super) fn params() -> Map<String, Value> {
    let wanted = json!({ "notifications": { "toolsListChanged": true } });
    wanted.as_object().cloned().unwrap_or_default()
}

impl Sequence {
    /// Handles a notification on the current step's stream. Returns `true` if the caller should
    /// ignore the rest of the chunk.
    pub(super) fn handle_notification(
        &mut self,
        notification: &Notification,
        now: Instant,
    ) -> bool {
        let wants_progress = self.wants_progress();
        let Some(running) = self.running.as_mut() else {
            return false;
        };
        let (step, id) = (running.step, running.id);
        if step == Step::Subscribe {
            if running.idle_since.is_some() {
                return false;
            }
            self.check_acknowledgement(notification, id, now);
            return true;
        }
        let token = notification.params.parse()["progressToken"].as_i64();
        let is_requested = step == Step::ToolsCall && wants_progress && token == id;
        if notification.method == PROGRESS && is_requested {
            let fresh = ProgressArrivals {
                first: now,
                count: 0,
            };
            running.progress.get_or_insert(fresh).count += 1;
        } else if self.protocol.era == Era::Modern {
            // The probe did not request this notification, and it never requests log messages.
            let shown = model::text::line(&notification.method, 60);
            let detail = format!("the server sent a `{shown}` notification that was not requested");
            self.findings
                .violate(CheckId::SseNoForeignNotif, step, detail);
        }
        false
    }

    /// Checks that the finished call's progress notifications did not all arrive with its result.
    pub(super) fn check_progress_timing(&mut self, now: Instant) {
        let Some(running) = &self.running else { return };
        let Some(ProgressArrivals { first, count }) = running.progress else {
            return;
        };
        let silence = first.saturating_duration_since(running.started);
        let span = now.saturating_duration_since(first);
        let is_burst = count >= 2 && span <= BURST_WINDOW && silence >= MIN_SILENCE;
        let detail = format!(
            "{count} progress notifications arrived only {} ms before the result, after {:.1} s of \
             silence; a proxy may be buffering the stream (nginx: set proxy_buffering off)",
            span.as_millis(),
            silence.as_secs_f64()
        );
        let id = CheckId::SseUnbuffered;
        self.findings.demand(!is_burst, id, Step::ToolsCall, detail);
    }

    fn check_acknowledgement(
        &mut self,
        notification: &Notification,
        id: Option<i64>,
        now: Instant,
    ) {
        let subscription_id = &notification.params.parse()["_meta"][SUBSCRIPTION_ID];
        let is_ack = notification.method == ACKNOWLEDGED;
        let is_requested = subscription_id.as_i64().is_some() && subscription_id.as_i64() == id;
        if is_ack && is_requested {
            self.findings.pass(CheckId::SubAck);
            if self.plan.idle.is_some() {
                self.start_idle_wait(now);
                return;
            }
            self.succeed(Some("acknowledged".to_owned()), now);
            self.advance(Step::Subscribe, now);
            return;
        }
        let detail = if is_ack {
            let shown = model::text::line(&subscription_id.to_string(), 40);
            format!(
                "the acknowledgement has subscription id {shown}, which is not the request's id"
            )
        } else {
            let shown = model::text::line(&notification.method, 60);
            format!("the first message is `{shown}`, expected the subscription acknowledgement")
        };
        let reason = Reason::McpSchemaViolation;
        self.handle_subscribe_failure(&Fault::new(reason, CheckId::SubAck, detail), now);
    }

    /// Starts holding the stream open for the configured idle time.
    pub(super) fn start_idle_wait(&mut self, now: Instant) {
        let idle = self.plan.idle.unwrap_or_default().min(Plan::MAX_IDLE);
        if let Some(running) = self.running.as_mut() {
            running.idle_since = Some(now);
            running.deadline = now + idle;
            // Idle time does not count as latency.
            running.timer.stop(now);
        }
    }

    /// Ends the step if the idle stream has stayed open for the configured time. Returns `true` if
    /// it did.
    pub(super) fn finish_idle_wait(&mut self, now: Instant) -> bool {
        let Some(running) = self.running.as_ref() else {
            return false;
        };
        let Some(since) = running
            .idle_since
            .filter(|_| running.deadline <= now && !self.teardown.is_closing)
        else {
            return false;
        };
        let open = now.saturating_duration_since(since);
        // Idle time does not count towards the total timeout.
        self.deadline += open;
        self.findings.pass(CheckId::SseIdle);
        self.succeed(Some(format!("open for {} s", open.as_secs())), now);
        self.advance(Step::Subscribe, now);
        true
    }

    /// Records that subscribing failed or that the idle stream closed early, and continues the
    /// probe.
    pub(super) fn handle_subscribe_failure(&mut self, fault: &Fault, now: Instant) {
        let running = self.running.as_ref();
        let since = running.and_then(|running| running.idle_since);
        let is_legacy = self.protocol.era == Era::Legacy;
        let status = running.and_then(|running| running.http_status);
        if let Some(since) = since {
            let open = now.saturating_duration_since(since);
            self.deadline += open;
            let detail = if is_legacy && open < AT_ONCE {
                ENDS_AT_ONCE.to_owned()
            } else {
                format!(
                    "the idle stream was closed after {:.1} s; raise the idle timeout of any proxy or \
                     load balancer in front of the server (nginx: proxy_read_timeout)",
                    open.as_secs_f64()
                )
            };
            self.findings
                .violate(CheckId::SseIdle, Step::Subscribe, &detail);
            self.succeed(Some(detail), now);
        } else if is_legacy && status == Some(405) {
            // The legacy `GET` stream is optional.
            self.succeed(
                Some("the server does not offer a GET stream (405)".to_owned()),
                now,
            );
        } else {
            let check = if is_legacy {
                CheckId::SseIdle
            } else {
                CheckId::SubAck
            };
            self.findings.violate(check, Step::Subscribe, &fault.detail);
            self.end_step(Some(fault.reason), Some(fault.detail.clone()), now);
        }
        self.advance(Step::Subscribe, now);
    }
}
