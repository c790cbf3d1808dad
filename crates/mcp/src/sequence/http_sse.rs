//! The 2024-11-05 HTTP+SSE transport, in which all responses arrive on one separate event stream.

use std::time::Instant;

use model::target::MAX_URL_BYTES;
use model::{CheckId, Client, Reason, Severity, Step};

use super::{Detection, Sequence};
use crate::exchange::Head;
use crate::jsonrpc::{self, Message, Response};
use crate::reply::{self, Fault};
use crate::sse;

impl Sequence {
    /// Fails the step because the 2xx response to the stream's `GET` is not an event stream.
    pub(super) fn handle_non_stream_head(&mut self, head: &Head, now: Instant) {
        self.stream = None;
        let detail = format!(
            "GET returned status {}, but the content type is not text/event-stream",
            head.status
        );
        let fault = Fault::new(Reason::NotMcp, CheckId::SseEndpointFirst, detail);
        self.fail(fault, now);
    }

    /// Handles an event on the stream. Like the clients, the probe skips events until one names the
    /// endpoint for messages.
    pub(super) fn stream_event(&mut self, event: &sse::Event, now: Instant) {
        if let Some(stream) = self.stream.as_mut().filter(|s| !s.has_endpoint) {
            if event.kind == "endpoint" {
                self.handle_endpoint_event(&event.data, now);
            } else if stream.early_event.is_none() || event.kind == "message" {
                stream.early_event = Some(model::text::line(&event.kind, 40));
            }
            return;
        }
        if event.kind != "message" {
            return;
        }
        let messages = match reply::stream_messages(&event.data) {
            Ok(messages) => messages,
            // Both official clients skip such an event on this transport.
            Err(fault) if jsonrpc::is_stray_event(&fault, &event.data) => return,
            Err(fault) => return self.fail(fault, now),
        };
        for message in messages {
            match message {
                Message::Request { id, method } => self.server_request(&id, &method),
                Message::Response(response) => self.stream_response(response, now),
                Message::Notification { .. } => {}
            }
        }
    }

    fn stream_response(&mut self, response: Response, now: Instant) {
        let Some((step, Some(id))) = self.running.as_ref().map(|r| (r.step, r.id)) else {
            return;
        };
        // Ignore other ids, which belong to late responses to earlier steps.
        if let Ok(response) = reply::match_id(id, step, response, &mut self.findings) {
            self.findings.pass(CheckId::SseParse);
            self.handle_rpc_response(response, now);
        }
    }

    fn handle_endpoint_event(&mut self, data: &str, now: Instant) {
        // Clients resolve against the configured URL, even if the stream was redirected.
        let target = self.plan.url.as_url();
        if self
            .running
            .as_ref()
            .is_none_or(|running| running.step != Step::Stream)
        {
            return;
        }
        // The transport is now confirmed, so an earlier failure is no longer relevant.
        self.deferred_failure = None;
        let endpoint = target.join(data.trim()).ok();
        let same_origin = endpoint
            .filter(|url| url.origin() == target.origin() && url.as_str().len() <= MAX_URL_BYTES);
        let Some(endpoint) = same_origin else {
            let detail = format!(
                "the `endpoint` event does not name a valid URL on the target's origin: {}",
                model::mask::line(data, 120)
            );
            self.fail(
                Fault::new(Reason::McpSseMalformed, CheckId::SseEndpointFirst, detail),
                now,
            );
            return;
        };
        self.findings.pass(CheckId::SseEndpointFirst);
        self.detection = Detection::Inactive;
        self.protocol.endpoint = endpoint;
        if let Some(stream) = self.stream.as_mut() {
            stream.has_endpoint = true;
            let (reader, codings) = (&stream.reader, self.protocol.codings);
            reader.check_clients(Step::Stream, codings, &mut self.findings);
            if let Some(kind) = &stream.early_event {
                let (id, step) = (CheckId::SseEndpointFirst, Step::Stream);
                let detail = format!("a `{kind}` event arrives before the `endpoint` event");
                // The Python client blocks on a message that nothing is reading yet.
                if kind == "message" {
                    self.findings
                        .break_clients(&[Client::Python], id, step, detail);
                } else {
                    self.findings
                        .violate_mildly(id, Severity::Note, step, detail);
                }
            }
        }
        self.succeed(None, now);
        self.advance(Step::Stream, now);
    }
}
