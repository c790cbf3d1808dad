//! Resumes a stream that closes before delivering its response (2025-11-25 transports,
//! "Resumability and Redelivery").

use std::time::Instant;

use model::{CheckId, Era, Reason, Step, Transport};

use super::Sequence;
use crate::exchange::{ExchangeId, Request};
use crate::limits::{DEFAULT_RETRY, MAX_RESUMES};
use crate::reply::{Expect, Fault, Reply};

/// A request that continues the current step, and when to send it.
#[derive(Debug)]
pub(super) struct Resume {
    pub(super) at: Instant,
    pub(super) request: Request,
}

impl Sequence {
    /// Schedules resumption of the current step's stream, which ended or was disconnected before
    /// the response. Returns `false` if the stream cannot be resumed, for example because it sent
    /// no event id or its retry delay would pass the step's deadline.
    pub(super) fn schedule_resume(&mut self, exchange: ExchangeId, now: Instant) -> bool {
        let resumes = self.protocol.era == Era::Legacy
            && self.protocol.transport == Transport::StreamableHttp
            && !self.teardown.is_closing;
        let Some(running) = self.running.as_mut().filter(|r| r.exchange == exchange) else {
            return false;
        };
        // Do not resume idle streams or the deliberately invalid requests of the strict profile.
        if running.id.is_none() || matches!(running.step, Step::Subscribe | Step::Strict) {
            return false;
        }
        let Some((id, retry)) = running.reader.resumable().filter(|_| resumes) else {
            return false;
        };
        let (Ok(last_id), Some(at)) = (
            model::header::value(id),
            now.checked_add(retry.unwrap_or(DEFAULT_RETRY)),
        ) else {
            return false;
        };
        if running.resumes >= MAX_RESUMES || at >= running.deadline {
            return false;
        }
        running.resumes += 1;
        running.is_open = false;
        let request = self.protocol.resume(last_id);
        running.resume = Some(Resume { at, request });
        true
    }

    pub(super) fn resume_is_due(&self, now: Instant) -> bool {
        let running = self.running.as_ref();
        let resume = running.and_then(|running| running.resume.as_ref());
        resume.is_some_and(|resume| resume.at <= now)
    }

    /// Sends the scheduled request.
    pub(super) fn resume(&mut self) {
        let running = self.running.as_mut();
        let resume = running.and_then(|running| Some((running.resume.take()?, running.id?)));
        let Some((resume, id)) = resume else {
            return;
        };
        self.send_within_step(resume.request, Some(id), Expect::Response(id));
    }

    /// Fails the step if the server rejected the request to resume its stream. Returns `true` if it
    /// did.
    pub(super) fn fail_if_resume_rejected(&mut self, reply: &Reply, now: Instant) -> bool {
        let Some(running) = self.running.as_ref().filter(|running| running.resumes > 0) else {
            return false;
        };
        if reply.head.is_success() {
            self.findings.pass(CheckId::SseResume);
            return false;
        }
        let status = reply.head.status.as_u16();
        if reply.diagnosis.is_some() || matches!(status, 401 | 403 | 429 | 500..) {
            // These responses are not specific to resumption and have their own reasons.
            return false;
        }
        let detail = format!(
            "the stream closed before the response, and resuming it with Last-Event-ID returned {}",
            reply.head.status
        );
        self.findings
            .violate(CheckId::SseResume, running.step, &detail);
        let reason = Reason::McpSseNoResponse;
        self.fail(Fault::new(reason, CheckId::SseParse, detail), now);
        true
    }
}
