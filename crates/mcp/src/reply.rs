//! Reads one HTTP response until it yields the reply that the step is waiting for.

mod clients;
mod compressed;
mod decoder;
mod encoding;
mod messages;
mod oversized;
mod read;
mod size_limit;

use std::time::Duration;

use model::response::quote;
use model::{CheckId, Reason, Step};

use crate::classify::looks_like_html;
use crate::exchange::Head;
use crate::findings::Findings;
use crate::json_text::JsonText;
use crate::jsonrpc::{self, Message, Response, RpcError};
use crate::limits::{MAX_BODY_BYTES, MAX_ERROR_BODY_BYTES};
use crate::sse;

use encoding::Encoding;
use messages::mismatch;
pub(crate) use messages::{match_id, stream_messages};
pub(crate) use size_limit::SizeLimit;

/// The kind of response that a request expects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expect {
    /// A JSON-RPC response with this id.
    Response(i64),
    /// A 202 for a notification, or for a request whose response arrives on another stream.
    Accepted,
    /// A long-lived event stream, such as that of the 2024-11-05 transport.
    Stream,
    /// Any response to a session `DELETE`.
    Closed,
    /// Any response. For an event stream, only the head is read.
    Anything,
}

/// An HTTP response that has been read as far as necessary.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) head: Head,
    /// The JSON-RPC response to the request, if the body has one.
    pub(crate) response: Option<Response>,
    /// The escaped start of the body, for error details. It is empty if the body is a result.
    pub(crate) excerpt: String,
    /// Whether the body appears to be an HTML page.
    pub(crate) is_html: bool,
    /// The cause that the response names, if its status does not show it. The sequence sets this.
    pub(crate) diagnosis: Option<Fault>,
}

impl Reply {
    /// Returns the JSON-RPC error, if the response is one.
    pub(crate) fn rpc_error(&self) -> Option<&RpcError> {
        self.response.as_ref()?.outcome.as_ref().err()
    }
}

/// The reason that a step failed, and the check that the failure violates, if any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) reason: Reason,
    pub(crate) detail: String,
    pub(crate) check: Option<CheckId>,
    /// The words with which a tool has reported an error.
    pub(crate) quote: Option<String>,
}

impl Fault {
    pub(crate) fn new(reason: Reason, check: CheckId, detail: impl Into<String>) -> Self {
        Self {
            reason,
            detail: detail.into(),
            check: Some(check),
            quote: None,
        }
    }
}

/// A notification on a response stream.
#[derive(Debug)]
pub(crate) struct Notification {
    pub(crate) method: String,
    pub(crate) params: JsonText,
}

/// Everything that was parsed from one chunk of a body.
#[derive(Debug, Default)]
pub(crate) struct ChunkOutput {
    /// The reply, if this chunk completed it.
    pub(crate) reply: Option<Reply>,
    /// The id and method of each request from the server.
    pub(crate) server_requests: Vec<(JsonText, String)>,
    /// Notifications from the server.
    pub(crate) notifications: Vec<Notification>,
    /// Unparsed events, in order, if the reader expects [`Expect::Stream`].
    pub(crate) events: Vec<sse::Event>,
}

/// Incremental reader for one response.
#[derive(Debug)]
pub(crate) struct Reader {
    expect: Expect,
    step: Step,
    head: Option<Head>,
    /// The decoding state, if the body is declared as compressed.
    encoding: Option<Encoding>,
    body: Vec<u8>,
    received: usize,
    sse: Option<sse::Parser>,
    events: usize,
    /// The size of the largest event's data, in bytes.
    largest_event: usize,
    /// The last response on the stream that had another id, and the fault that describes it.
    unexpected: Option<(Response, Fault)>,
    /// The fault of the last event that was skipped because it is not a JSON-RPC message.
    stray_event: Option<Fault>,
    /// Whether the response is that of a tool call, whose result may exceed the size limit.
    awaits_call: bool,
    /// Set while such a result is discarded.
    discards_until: Option<oversized::ResultEnd>,
    /// The discarded bytes that have not been reported yet.
    discarded: usize,
}

impl Reader {
    pub(crate) const fn new(expect: Expect, step: Step) -> Self {
        Self {
            expect,
            step,
            head: None,
            encoding: None,
            body: Vec::new(),
            received: 0,
            sse: None,
            events: 0,
            largest_event: 0,
            unexpected: None,
            stray_event: None,
            awaits_call: matches!(step, Step::ToolsCall),
            discards_until: None,
            discarded: 0,
        }
    }

    /// Returns the kind of response that the request expects.
    pub(crate) const fn expect(&self) -> Expect {
        self.expect
    }

    /// Returns the number of buffered body bytes.
    #[cfg(any(test, feature = "fuzzing"))]
    pub(crate) const fn buffered_len(&self) -> usize {
        self.body.len()
    }

    /// Returns the buffered body, which is empty for an event stream.
    pub(crate) fn body(&self) -> &[u8] {
        &self.body
    }

    /// Returns the response head, once it has arrived.
    pub(crate) const fn head(&self) -> Option<&Head> {
        self.head.as_ref()
    }

    /// Returns `true` if the body appears to be an HTML page.
    pub(crate) fn is_html(&self) -> bool {
        let head = self.head.as_ref();
        head.is_some_and(|head| looks_like_html(head, &self.body))
    }

    /// Resets the byte and event counts for the next response on a shared stream.
    pub(crate) const fn reset_counts(&mut self) {
        (self.received, self.events) = (0, 0);
    }

    /// Returns the number of body bytes received, after decompression.
    pub(crate) const fn received(&self) -> usize {
        self.received
    }

    /// Returns `true` for an event stream on which no particular response is expected.
    pub(crate) fn is_listening(&self) -> bool {
        self.sse.is_some() && self.expect == Expect::Stream
    }

    /// Returns the delay that the stream has requested before a reconnection.
    pub(crate) fn retry(&self) -> Option<Duration> {
        self.sse.as_ref()?.retry()
    }

    /// Returns the last event id and the requested retry delay, if the stream can be resumed.
    pub(crate) fn resumable(&self) -> Option<(&str, Option<Duration>)> {
        let parser = self.sse.as_ref()?;
        let id = parser.last_id();
        // A server that has responded with the wrong id has nothing more to send.
        let unexpected = self.unexpected.as_ref();
        let has_responded = unexpected.is_some_and(|(it, _)| it.is_usable_despite_id(self.step));
        (!id.is_empty() && !has_responded).then(|| (id, parser.retry()))
    }

    /// Returns a reply without a body if any response will do and this one is an event stream,
    /// which may never end.
    pub(crate) fn reply_from_head(&self) -> Option<Reply> {
        let head = self.head.as_ref()?;
        let is_stream = head.has_media_type("text/event-stream");
        (self.expect == Expect::Anything && is_stream).then(|| Reply {
            head: head.clone(),
            response: None,
            excerpt: String::new(),
            is_html: false,
            diagnosis: None,
        })
    }

    /// Returns `true` if the body is being parsed as an event stream.
    pub(crate) const fn is_stream(&self) -> bool {
        self.sse.is_some()
    }

    /// Handles the response head.
    pub(crate) fn handle_head(&mut self, head: Head) {
        let media = head.media_type();
        let is_stream = media.as_deref() == Some("text/event-stream");
        let wants_stream = matches!(self.expect, Expect::Response(_) | Expect::Stream);
        if head.is_success() && is_stream && wants_stream {
            self.sse = Some(sse::Parser::new(MAX_BODY_BYTES));
        }
        self.encoding = Encoding::of(&head);
        self.head = Some(head);
    }

    /// Handles a chunk of the body.
    pub(crate) fn handle_chunk(
        &mut self,
        chunk: &[u8],
        findings: &mut Findings,
    ) -> Result<ChunkOutput, Fault> {
        if self.is_discarding() {
            return self.discard(chunk).map(|()| ChunkOutput::default());
        } else if self.is_compressed() {
            return self.compressed_chunk(chunk, findings);
        }
        self.plain_chunk(chunk, findings)
    }

    /// Returns `true` if the body should contain the JSON-RPC response.
    fn expects_rpc_body(&self) -> bool {
        matches!(self.expect, Expect::Response(_))
            && self.head.as_ref().is_some_and(Head::is_success)
    }

    fn plain_chunk(&mut self, chunk: &[u8], findings: &mut Findings) -> Result<ChunkOutput, Fault> {
        if self.is_call_oversized(chunk.len()) {
            return self.start_discarding(chunk, findings);
        }
        self.buffer_chunk(chunk, findings)
    }

    fn buffer_chunk(
        &mut self,
        chunk: &[u8],
        findings: &mut Findings,
    ) -> Result<ChunkOutput, Fault> {
        self.received = self.received.saturating_add(chunk.len());
        if self.sse.is_some() {
            return self.stream_chunk(chunk, findings);
        }
        let expects_rpc_body = self.expects_rpc_body();
        if expects_rpc_body && self.received > MAX_BODY_BYTES {
            return Err(self.unless_long_list(SizeLimit::Bytes.fault(), chunk));
        }
        let limit = if expects_rpc_body {
            MAX_BODY_BYTES
        } else {
            MAX_ERROR_BODY_BYTES
        };
        let capacity = limit.saturating_sub(self.body.len());
        self.body
            .extend_from_slice(&chunk[..chunk.len().min(capacity)]);
        let mut progress = ChunkOutput::default();
        if !expects_rpc_body && capacity <= chunk.len() {
            progress.reply = Some(self.complete(findings)?);
        }
        Ok(progress)
    }

    /// Handles the end of the body.
    pub(crate) fn handle_end(&mut self, findings: &mut Findings) -> Result<Reply, Fault> {
        if let Some(fault) = self.finish_discarding() {
            return Err(fault);
        }
        self.finish_decoding()?;
        // Truncated compressed data is only fatal if part of the response is missing.
        self.finish_body(findings).map_err(|fault| {
            let truncation = self.encoding.as_ref().and_then(Encoding::truncation);
            truncation.unwrap_or(fault)
        })
    }

    fn finish_body(&mut self, findings: &mut Findings) -> Result<Reply, Fault> {
        if self.sse.is_some() {
            if let Some((response, fault)) = self.unexpected.take() {
                let response = response.accept_despite_id(self.step, findings);
                return self.stream_reply(response).ok_or(fault);
            }
            return Err(match self.stray_event.take() {
                Some(fault) => fault,
                None => Fault::new(
                    Reason::McpSseNoResponse,
                    CheckId::RpcEnvelope,
                    format!(
                        "the event stream ended without a response (events received: {}){}",
                        self.events,
                        self.framing_hint().unwrap_or_default()
                    ),
                ),
            });
        }
        self.complete(findings)
    }

    /// Handles a timeout. Returns a reply with the partial body if the head already determines the
    /// result.
    pub(crate) fn finish_on_timeout(&mut self, findings: &mut Findings) -> Option<Reply> {
        if !self.is_decided_by_head() {
            return None;
        }
        self.complete(findings).ok()
    }

    /// Returns `true` if a 2xx status has been received.
    pub(crate) fn is_accepted(&self) -> bool {
        self.head.as_ref().is_some_and(Head::is_success)
    }

    /// Returns `true` if the head alone determines the result, because the status is an error or
    /// the body is not needed.
    pub(crate) fn is_decided_by_head(&self) -> bool {
        self.head.as_ref().is_some_and(|head| {
            !head.is_success()
                || matches!(
                    self.expect,
                    Expect::Accepted | Expect::Closed | Expect::Anything
                )
        })
    }

    fn complete(&mut self, findings: &mut Findings) -> Result<Reply, Fault> {
        let Some(head) = self.head.clone() else {
            return Err(Fault {
                reason: Reason::HttpConnClosed,
                detail: "the connection closed before a response arrived".to_owned(),
                check: None,
                quote: None,
            });
        };
        let is_html = looks_like_html(&head, &self.body);
        let mut reply = Reply {
            excerpt: String::new(),
            is_html,
            response: None,
            diagnosis: None,
            head,
        };
        if let Expect::Response(id) = self.expect {
            if reply.head.is_success() {
                reply.response = Some(self.read_response(id, &reply, findings)?);
            } else if let Ok(body) = jsonrpc::parse(&self.body) {
                reply.response = body.messages.into_iter().find_map(|message| match message {
                    Message::Response(response) if response.outcome.is_err() => Some(response),
                    Message::Response(_)
                    | Message::Request { .. }
                    | Message::Notification { .. } => None,
                });
            }
        }

        let response = reply.response.as_ref();
        if response.is_none_or(|response| response.outcome.is_err()) {
            reply.excerpt = self.excerpt();
        }
        Ok(reply)
    }

    /// Returns the escaped start of the body.
    fn excerpt(&self) -> String {
        quote(&self.body, 160)
    }
}
