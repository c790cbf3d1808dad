//! Handles failed steps: tries fallbacks and chooses the failure to report.

use std::time::Instant;

use model::{Class, Era, EraPolicy, Failure, Phase, Reason, Step};

use serde_json::json;

use super::cancel::cancelled;
use super::{RunningStep, Sequence};
use crate::classify::is_site_outage;
use crate::reply::Fault;

impl Sequence {
    /// Handles a failure of the current step. The probe fails unless the step is optional or there
    /// is a fallback to try.
    pub(super) fn fail(&mut self, fault: Fault, now: Instant) {
        // Errors that occur after cancellation are not attributed to the target.
        let fault = if self.is_cancel_pending() {
            cancelled()
        } else {
            fault
        };
        if self.work_around_new_coding(&fault, now) {
            return;
        }
        let Some(fault) = self.hold_fault(fault, now) else {
            return;
        };
        let Some(running) = &self.running else {
            return;
        };
        let (step, phase) = (running.step, running.timer.phase());
        if step == Step::Close {
            self.finish_close(&fault.detail, Some(fault.reason), now);
            return;
        }
        if fault.reason != Reason::Cancelled {
            if matches!(step, Step::Origin | Step::Strict) {
                return self.handle_trial_failure(&fault, now);
            }
            if step == Step::Subscribe {
                return self.handle_subscribe_failure(&fault, now);
            }
        }
        if step == Step::ToolsCall && self.tolerate_call_limit(&fault, now) {
            return;
        }
        // The pages of a long list can add up to the probe's read limit.
        let fault = if step == Step::ToolsList {
            fault.unless_long_list(self.tools.names.len(), self.tools.count)
        } else {
            fault
        };
        let is_handled = fault.reason.class() != Class::Ours
            && (self.retry_with_cookies(&fault, now)
                || self.retry_without_listener(&fault, now)
                || self.tolerate_failed_ping(&fault, now)
                || self.tolerate_rejected_notification(&fault, now));
        if is_handled {
            return;
        }
        self.send_cancellation(fault.reason);
        if self.tolerate_failed_widget(&fault, now) {
            return;
        }
        if step == Step::Discover && self.may_try_legacy(&fault) {
            return self.try_legacy_after(fault, now);
        }
        self.fail_required_step(step, phase, fault, now);
    }

    /// Fails the probe, unless the cached era may be out of date.
    fn fail_required_step(&mut self, step: Step, phase: Phase, fault: Fault, now: Instant) {
        let fault = self.diagnose_unreadable(fault);
        let current = Failure {
            step,
            phase,
            reason: fault.reason,
        };
        if fault.reason == Reason::McpSessionLost {
            self.sessions.mark_lost();
        }
        if self.should_renegotiate(current) {
            self.defer_failure(fault, now);
            self.renegotiate(now);
            return;
        }
        self.end_step(Some(fault.reason), Some(fault.detail.clone()), now);
        if step == Step::ToolsCall {
            if let Some(report) = self.findings.steps.last_mut() {
                report.quote.clone_from(&fault.quote);
            }
            // Never repeat a call, not even a cleanup call.
            self.next_call += 1;
            self.input_rounds = 0;
        }
        if self.teardown.is_cleaning_up {
            return self.clean_up(now);
        }
        let (failure, fault) = match self.deferred_failure.take() {
            Some(first) if is_site_outage(&fault) && !is_site_outage(&first.1) => (current, fault),
            Some(first) if prefers_first_failure(first.0, current) => first,
            _ => (current, fault),
        };
        if let Some(check) = fault.check {
            self.findings.violate(check, failure.step, &fault.detail);
        }
        // A failure during cleanup must not replace the original failure.
        self.findings.failure.get_or_insert(failure);
        self.clean_up(now);
    }

    /// Sends `notifications/cancelled` for a request that the probe is abandoning. In the legacy
    /// era, dropping the connection does not cancel a request. `initialize` must never be cancelled
    /// (2025-11-25 basic/utilities/cancellation).
    fn send_cancellation(&mut self, reason: Reason) {
        let Some(running) = self.running.as_ref() else {
            return;
        };
        let is_open = matches!(running.timer.phase(), Phase::Wait | Phase::Receive);
        let is_abandoned = reason.is_timeout() || reason == Reason::Cancelled;
        let is_session = self.protocol.era == Era::Legacy && self.sessions.has_open();
        let (true, true, true, Some(id)) = (is_abandoned, is_open, is_session, running.id) else {
            return;
        };
        if running.step == Step::Initialize {
            return;
        }
        let message = if reason == Reason::Cancelled {
            "the probe was cancelled"
        } else {
            "the request timed out"
        };
        let params = json!({ "requestId": id, "reason": message });
        let request = self
            .protocol
            .notification("notifications/cancelled", &params);
        self.send_beside(request);
    }

    /// Ends the current step before a fallback. Its failure is only reported if the fallback fails
    /// too.
    pub(super) fn defer_failure(&mut self, fault: Fault, now: Instant) {
        let Some(running) = &self.running else {
            return;
        };
        let failure = Failure {
            step: running.step,
            phase: running.timer.phase(),
            reason: fault.reason,
        };
        self.end_step(Some(fault.reason), Some(fault.detail.clone()), now);
        self.deferred_failure.get_or_insert((failure, fault));
    }

    /// Returns `true` if a failed `server/discover` should fall back to `initialize`. Some legacy
    /// servers hang or fail on it. A request that never reached the server reveals nothing about
    /// its era.
    fn may_try_legacy(&self, fault: &Fault) -> bool {
        let reached = self
            .running
            .as_ref()
            .is_some_and(RunningStep::has_reached_server);
        let is_ambiguous = matches!(
            fault.reason,
            Reason::HttpTimeoutHeaders
                | Reason::HttpTimeoutBody
                | Reason::HttpConnClosed
                | Reason::TcpReset
                | Reason::McpSseNoResponse
                | Reason::McpSseStalled
                | Reason::McpJsonInvalid
                | Reason::McpRpcInvalid
                | Reason::McpWrongContentType
                | Reason::McpIdMismatch
                | Reason::McpSseMalformed
                | Reason::NotMcp
        );
        reached && is_ambiguous && self.may_change_era() && !self.is_second_timeout(fault.reason)
    }

    /// Returns `true` if the era is neither configured nor cached, so the probe may switch eras.
    pub(super) fn may_change_era(&self) -> bool {
        self.plan.era == EraPolicy::Auto && self.plan.known.is_none()
    }

    /// Returns `true` if the failure suggests that the cached era is out of date. A server upgrade
    /// must not be reported as an outage.
    fn should_renegotiate(&self, failure: Failure) -> bool {
        let is_first_step = matches!(
            failure.step,
            Step::Discover | Step::Initialize | Step::Stream
        );
        let is_stale = matches!(
            failure.reason,
            Reason::NotFound
                | Reason::Client4xx
                | Reason::NotMcp
                | Reason::McpInitRejected
                | Reason::McpVersionUnsupported
                | Reason::McpHeaderMismatch
                | Reason::McpCapabilityRequired
                | Reason::McpRpcError
                | Reason::McpRpcInvalid
                | Reason::McpWrongContentType
                | Reason::McpSseMalformed
        );
        let is_cached = self.plan.era == EraPolicy::Auto && self.plan.known.is_some();
        let has_alternative = self.may_send_modern_request() || !self.has_sent_initialize();
        is_first_step && is_stale && is_cached && has_alternative
    }
}

/// Returns `true` if the original failure should be reported rather than that of the fallback.
///
/// If the original request was denied access, it wins unless the fallback got past authentication.
/// Otherwise it wins unless the fallback was denied access or found a failing HTTP+SSE server.
fn prefers_first_failure(first: Failure, second: Failure) -> bool {
    let is_denied = |failure: Failure| failure.reason.class() == Class::Refused;
    if is_denied(first) {
        return !passed_authentication(second.reason);
    }
    let found_sse_server = first.reason == Reason::NotFound && is_failing_sse_server(second);
    !is_denied(second) && !found_sse_server
}

/// Returns `true` if the failure comes from an HTTP+SSE server. Such a server is expected to answer
/// the earlier `POST` with "not found".
const fn is_failing_sse_server(failure: Failure) -> bool {
    matches!(failure.step, Step::Stream)
        && matches!(
            failure.reason,
            Reason::Server5xx
                | Reason::Upstream5xx
                | Reason::HttpTimeoutHeaders
                | Reason::HttpConnClosed
                | Reason::HttpBodyTooLarge
                | Reason::TcpReset
                | Reason::McpSseStalled
                | Reason::McpSseNoResponse
        )
}

/// Returns `true` if the reason shows that a request got past authentication, or was rate-limited,
/// which must be reported so that the agent backs off. Other reasons prove nothing: an
/// authentication layer may reject a second request with an HTML page or a closed connection.
const fn passed_authentication(reason: Reason) -> bool {
    matches!(
        reason,
        Reason::RateLimited
            | Reason::Upstream5xx
            | Reason::Server5xx
            | Reason::HttpTimeoutHeaders
            | Reason::HttpTimeoutBody
            | Reason::McpSseStalled
            | Reason::McpSseNoResponse
            | Reason::McpJsonInvalid
            | Reason::McpIdMismatch
            | Reason::McpSchemaViolation
    )
}
