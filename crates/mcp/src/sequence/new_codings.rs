//! Continues with the common content codings after a fault of Brotli or Zstandard.
//!
//! Only the TypeScript client requests those, so a server whose other codings work is not down.

use std::time::Instant;

use http::header::ACCEPT_ENCODING;
use model::{CheckId, Client, Reason, Step};

use super::Sequence;
use crate::exchange::Command;
use crate::reply::Fault;
use crate::request::Codings;

impl Sequence {
    /// Repeats the current request without the new codings, if one of them explains its fault. Returns
    /// `true` if the probe continues.
    pub(super) fn work_around_new_coding(&mut self, fault: &Fault, now: Instant) -> bool {
        let Some((step, cause)) = self.fault_of_new_coding(fault, now) else {
            return false;
        };
        self.findings.has_new_coding_failed = true;
        if self.plan.trusts_new_codings {
            return false;
        }

        self.protocol.codings = Codings::Common;
        self.findings.new_coding_in.get_or_insert(step);
        self.degrade_later(&[Client::TypeScript], CheckId::HttpEncoding, step, cause);

        let call = self.plan.calls.get(self.next_call);
        if step == Step::ToolsCall && call.is_some_and(|call| !self.skips.may_repeat(call)) {
            self.end_step(Some(fault.reason), Some(fault.detail.clone()), now);
            self.abandon_call();
            self.advance(step, now);
        } else {
            self.repeat_with_common_codings(step, fault.reason, now);
        }
        true
    }

    /// Returns the current step and the cause for users, if a new coding can explain the fault.
    fn fault_of_new_coding(&self, fault: &Fault, now: Instant) -> Option<(Step, String)> {
        let running = self.running.as_ref().filter(|it| it.trial.is_none())?;
        let step = running.step;
        let reader = match &self.stream {
            None => &running.reader,
            Some(stream) if step == Step::Stream => &stream.reader,
            // The session has ended with its stream.
            Some(_) => return None,
        };
        let can_continue = step != Step::Subscribe && now < self.deadline;
        if self.protocol.codings == Codings::Common || !reader.has_new_coding() || !can_continue {
            return None;
        }

        // Later streams also stall when a back end hangs.
        let is_handshake = matches!(step, Step::Stream | Step::Discover | Step::Initialize);
        if fault.check == Some(CheckId::HttpEncoding) && fault.reason == Reason::HttpProtocol {
            Some((step, fault.detail.clone()))
        } else if fault.reason == Reason::McpSseStalled && is_handshake {
            let cause = "the event stream stalls if it is compressed with br or zstd; exclude \
                         text/event-stream from compression";
            Some((step, cause.to_owned()))
        } else {
            None
        }
    }

    fn repeat_with_common_codings(&mut self, step: Step, reason: Reason, now: Instant) {
        let mut deadline = self.step_deadline(step, now);
        if reason.is_timeout() {
            // If the compressor was the cause, the answer comes at once. Otherwise a page is waiting.
            deadline = deadline.min(now + self.plan.step_timeout / 5);
        }
        let Some(running) = self.running.as_mut() else {
            return;
        };
        // A stall is no measure of the server's speed.
        self.findings.untimed += running.timer.discard(now);
        running.deadline = deadline;
        self.commands.push_back(Command::Abort(running.exchange));

        let mut request = running.route.request().clone();
        let accepted = Codings::Common.header();
        request.headers.insert(ACCEPT_ENCODING, accepted);
        let (id, expect) = (running.id, running.reader.expect());
        self.send_within_step(request, id, expect);
    }
}
