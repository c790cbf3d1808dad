//! Dispatches the replies, server requests, notifications and events parsed from a response chunk.

use std::time::Instant;

use model::{CheckId, Era, Step};
use serde_json::Value;

use super::Sequence;
use crate::exchange::ExchangeId;
use crate::findings::Findings;
use crate::jsonrpc::Message;
use crate::limits::MAX_SERVER_REQUESTS;
use crate::reply::{self, ChunkOutput, Reader};
use crate::sse;

impl Sequence {
    pub(super) fn reader_of(
        &mut self,
        exchange: ExchangeId,
    ) -> Option<(&mut Reader, &mut Findings)> {
        let findings = &mut self.findings;
        if let Some(reader) = self.listener.reader(exchange) {
            return Some((reader, findings));
        }
        if let Some(stream) = self.stream.as_mut().filter(|s| s.exchange == exchange) {
            return Some((&mut stream.reader, findings));
        }
        let running = self.running.as_mut().filter(|r| r.exchange == exchange)?;
        Some((&mut running.reader, findings))
    }

    pub(super) fn dispatch(&mut self, output: ChunkOutput, now: Instant) {
        for (id, method) in output.server_requests {
            self.server_request(&id.parse(), &method);
        }
        for notification in output.notifications {
            self.note_list_change(&notification.method);
            if self.handle_notification(&notification, now) {
                return;
            }
        }
        for event in output.events {
            // An event may end the probe. Ignore the rest of the chunk in that case.
            if self.teardown.is_closing {
                return;
            }
            if self.stream.is_some() {
                self.stream_event(&event, now);
            } else {
                self.idle_event(&event);
            }
        }
        if let Some(reply) = output.reply {
            self.handle_reply(reply, now);
        }
    }

    pub(super) fn dispatch_listener(&mut self, output: &ChunkOutput, now: Instant) {
        for event in &output.events {
            // A response in this chunk may have ended the probe.
            if event.kind == "message" && !self.teardown.is_closing {
                self.handle_listener_event(&event.data, now);
            }
        }
    }

    /// Answers server requests that arrive on the idle legacy `GET` stream (2025-11-25 transports,
    /// "Listening for Messages from the Server"). Malformed events are ignored, because the probe
    /// expects nothing on this stream.
    fn idle_event(&mut self, event: &sse::Event) {
        let is_idle = self
            .running
            .as_ref()
            .is_some_and(|r| r.step == Step::Subscribe);
        if !is_idle || self.protocol.era == Era::Modern || event.kind != "message" {
            return;
        }
        for message in reply::stream_messages(&event.data).unwrap_or_default() {
            if let Message::Request { id, method } = message {
                self.server_request(&id, &method);
            }
        }
    }

    /// Handles a request from the server. The legacy era allows these, so it is answered. The
    /// modern era forbids them, so it is recorded as a violation.
    pub(super) fn server_request(&mut self, id: &Value, method: &str) {
        let Some(running) = &self.running else {
            return;
        };
        if self.protocol.era == Era::Modern {
            let detail = format!(
                "the server sent a `{}` request on a response stream, which the modern era forbids",
                model::text::line(method, 60)
            );
            self.findings
                .violate(CheckId::SseNoServerRequest, running.step, detail);
            return;
        }
        self.refused_request = self
            .refused_request
            .or(super::call_limits::of_request(method));
        self.server_requests += 1;
        if self.server_requests <= MAX_SERVER_REQUESTS {
            self.send_beside(self.protocol.response_to(id, method));
        }
    }
}
