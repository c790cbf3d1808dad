//! Handles the expiry of a step's deadline.

use std::time::Instant;

use model::{Reason, Step};

use super::listener::ListenerRole;
use super::{Sequence, outcome};
use crate::reply::{Fault, SizeLimit};

impl Sequence {
    /// Handles the expiry of the deadline returned by [`Self::poll_timeout`].
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.finish_pause(now) || self.finish_list_wait(now) || self.finish_idle_wait(now) {
            return;
        }
        if self.resume_is_due(now) {
            self.resume();
            return;
        }
        if self.running.as_ref().is_none_or(|r| r.due() > now)
            || self.finish_stream_wait(false, now)
            || self.stop_waiting_for_listener(now)
        {
            return;
        }
        let Some(running) = self.running.as_mut() else {
            return;
        };
        if !running.awaits_stream(self.protocol.transport)
            && let Some(reply) = running.reader.finish_on_timeout(&mut self.findings)
        {
            self.handle_reply(reply, now);
            return;
        }
        if !self.wait_without_listener(now)
            && let Some(fault) = self.timeout_fault(now)
        {
            self.fail(fault, now);
        }
    }

    fn timeout_fault(&self, now: Instant) -> Option<Fault> {
        let running = self.running.as_ref()?;
        let awaits_event = self.stream.is_some() || running.listener == ListenerRole::Delivering;
        let reason = running.timeout_reason(awaits_event, self.plan.is_proxied);
        let stream = self.stream.as_ref().map(|stream| &stream.reader);
        if stream.unwrap_or(&running.reader).is_discarding() {
            return Some(SizeLimit::Endless.fault());
        }
        let hint = stream.unwrap_or(&running.reader).stall_hint();
        let hint = hint.filter(|_| reason == Reason::McpSseStalled);
        let hint = hint.unwrap_or_default();
        let waited = now.saturating_duration_since(running.started);
        let budget = if running.deadline == self.deadline && !self.teardown.is_closing {
            format!(
                "; the probe's total timeout of {} s expired (`total_timeout`)",
                self.plan.total_timeout.as_secs()
            )
        } else if running.step == Step::ToolsCall && waited >= self.plan.call_timeout {
            "; the limit is `call_timeout`".to_owned()
        } else if !matches!(running.step, Step::ToolsCall | Step::Close)
            && waited >= self.plan.step_timeout
        {
            "; the limit is `step_timeout`".to_owned()
        } else {
            String::new()
        };
        Some(Fault {
            reason,
            detail: format!(
                "no answer after {:.1} s{budget}{hint}",
                waited.as_secs_f64()
            ),
            check: outcome::net_check(reason),
            quote: None,
        })
    }
}
