//! Cancels a running probe.

use std::time::Instant;

use model::{Phase, Reason, Step, Transport};

use super::Sequence;
use crate::limits::CANCELLED_TIMEOUT;
use crate::reply::Fault;

impl Sequence {
    /// Cancels the probe. Open sessions are still closed. If `initialize` is in flight, the probe
    /// waits briefly for the session id so that it can close that session too.
    pub fn handle_cancel(&mut self, now: Instant) {
        if self.is_done() || self.teardown.is_cancelled() {
            return;
        }
        let until = now + CANCELLED_TIMEOUT;
        self.teardown.cancel(until, CANCELLED_TIMEOUT);
        if self.teardown.is_closing {
            if let Some(running) = self.running.as_mut() {
                running.deadline = running.deadline.min(until);
            }
            return;
        }
        self.deferred_failure = None;
        if self.cancel_list_wait(now) {
            return;
        }
        let is_opening_session = self.is_opening_session();
        if let Some(running) = self.running.as_mut().filter(|_| is_opening_session) {
            running.deadline = running.deadline.min(until);
            return;
        }
        self.fail(cancelled(), now);
    }

    /// Returns `true` if `initialize` is in flight. Abandoning it would leak the session, because
    /// only the response reveals the session id.
    fn is_opening_session(&self) -> bool {
        let is_http = self.protocol.transport == Transport::StreamableHttp;
        self.running.as_ref().is_some_and(|running| {
            let is_sent = running.timer.has_begun()
                && matches!(running.timer.phase(), Phase::Send | Phase::Wait);
            is_http && running.step == Step::Initialize && is_sent
        })
    }

    /// Returns `true` if the probe was cancelled and is only waiting for the `initialize` response.
    pub(super) const fn is_cancel_pending(&self) -> bool {
        self.teardown.is_cancelled() && self.findings.failure.is_none() && !self.teardown.is_closing
    }
}

/// Returns the fault that ends a cancelled probe.
pub(super) fn cancelled() -> Fault {
    Fault {
        reason: Reason::Cancelled,
        detail: "the probe was cancelled".to_owned(),
        check: None,
        quote: None,
    }
}
