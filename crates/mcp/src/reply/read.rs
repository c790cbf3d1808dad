//! Extracts the JSON-RPC response from a complete body or from an event stream.

use model::{CheckId, Reason};

use super::size_limit::SizeLimit;
use super::{
    ChunkOutput, Expect, Fault, Notification, Reader, Reply, match_id, mismatch, stream_messages,
};
use crate::classify::is_waf_challenge;
use crate::findings::Findings;
use crate::json_text::JsonText;
use crate::jsonrpc::{self, Message, ParseError, Response};
use crate::limits::{MAX_BODY_BYTES, MAX_EVENTS};
use crate::sse;

impl Reader {
    /// Extracts the response to request `id` from a complete 2xx body.
    pub(super) fn read_response(
        &self,
        id: i64,
        reply: &Reply,
        findings: &mut Findings,
    ) -> Result<Response, Fault> {
        if is_waf_challenge(&reply.head) {
            let detail = format!("{}: a firewall sent a browser challenge", reply.head.status);
            return Err(Fault::new(
                Reason::WafChallenge,
                CheckId::HttpStatus,
                detail,
            ));
        }
        if reply.is_html {
            let detail = self.quoting(format!(
                "{}, but the body is an HTML page",
                reply.head.status
            ));
            return Err(Fault::new(Reason::NotMcp, CheckId::HttpHtml, detail));
        }
        findings.pass(CheckId::HttpHtml);
        findings.pass(CheckId::HttpEncoding);
        let media = reply.head.media_type().unwrap_or_default();
        if media != "application/json" {
            let shown = if media.is_empty() {
                "no content type".to_owned()
            } else {
                media
            };
            let detail = self.quoting(format!("{}, {shown}", reply.head.status));
            return Err(Fault::new(
                Reason::McpWrongContentType,
                CheckId::HttpContentType,
                model::text::line(&detail, crate::limits::MAX_DETAIL_CHARS),
            ));
        }
        findings.pass(CheckId::HttpContentType);
        let body = jsonrpc::parse(&self.body).map_err(|invalid| self.parse_fault(invalid))?;
        if body.has_bom {
            findings.violate(
                CheckId::HttpEncoding,
                self.step,
                "the JSON body starts with a byte order mark",
            );
        }
        findings.demand(
            !body.is_batch,
            CheckId::RpcNoBatch,
            self.step,
            "the response is a JSON-RPC batch (an array)",
        );
        let mut unexpected = None;
        for message in body.messages {
            if let Message::Response(response) = message {
                match self.match_response(id, response, findings) {
                    Ok(response) => return Ok(response),
                    Err(other) => unexpected = Some(other),
                }
            }
        }
        Err(unexpected.map_or_else(
            || {
                Fault::new(
                    Reason::McpRpcInvalid,
                    CheckId::RpcEnvelope,
                    "the body has JSON-RPC messages, but none is a response",
                )
            },
            |other| mismatch(&other),
        ))
    }

    /// Appends the start of the body to a problem, unless the body is a mislabelled or broken result.
    /// A result can be private, and alerts repeat this text.
    fn quoting(&self, problem: String) -> String {
        match self.excerpt() {
            excerpt if model::response::has_result(&excerpt) => problem,
            excerpt => format!("{problem}: {excerpt}"),
        }
    }

    fn parse_fault(&self, invalid: ParseError) -> Fault {
        let (reason, detail) = match invalid {
            ParseError::TooLarge => return SizeLimit::Values.fault(),
            ParseError::Json => {
                let detail = format!("the body is not valid JSON ({} bytes)", self.received);
                (Reason::McpJsonInvalid, detail)
            }
            ParseError::NotJsonRpc(problem) => {
                let detail = format!("the body is JSON but not JSON-RPC ({problem})");
                (Reason::NotMcp, detail)
            }
            ParseError::Envelope(problem) => {
                let detail = format!("invalid JSON-RPC response ({problem})");
                (Reason::McpRpcInvalid, detail)
            }
        };
        Fault::new(reason, CheckId::RpcEnvelope, self.quoting(detail))
    }

    pub(super) fn stream_chunk(
        &mut self,
        chunk: &[u8],
        findings: &mut Findings,
    ) -> Result<ChunkOutput, Fault> {
        if self.received > MAX_BODY_BYTES {
            return Err(self.unless_long_list(SizeLimit::Bytes.fault(), chunk));
        }
        findings.pass(CheckId::HttpEncoding);
        let mut events = Vec::new();
        if let Some(parser) = self.sse.as_mut() {
            parser
                .feed(chunk, &mut events)
                .map_err(|sse::StreamError::TooLarge| SizeLimit::Bytes.fault())?;
            if parser.is_lossy {
                let detail = "the event stream is not valid UTF-8, so clients show garbled text";
                findings.violate(CheckId::HttpEncoding, self.step, detail);
            }
        }
        let sizes = events.iter().map(|event| event.data.len());
        self.largest_event = sizes.fold(self.largest_event, usize::max);
        self.events += events.len();
        if self.events > MAX_EVENTS {
            return Err(SizeLimit::Events.fault());
        }
        let mut progress = ChunkOutput::default();
        let Expect::Response(id) = self.expect else {
            progress.events = events;
            return Ok(progress);
        };
        for event in events {
            if event.kind == "message" {
                self.stream_message(id, &event.data, &mut progress, findings)?;
            }
        }
        Ok(progress)
    }

    fn stream_message(
        &mut self,
        id: i64,
        data: &str,
        progress: &mut ChunkOutput,
        findings: &mut Findings,
    ) -> Result<(), Fault> {
        let messages = match stream_messages(data) {
            Err(fault) if jsonrpc::is_stray_event(&fault, data) => {
                self.stray_event = progress.reply.is_none().then_some(fault);
                return Ok(());
            }
            messages => messages?,
        };
        for message in messages {
            match message {
                Message::Response(response) if progress.reply.is_none() => {
                    let is_expected = response.id.as_ref().is_some_and(|found| *found == id);
                    let copy = (!is_expected).then(|| response.clone());
                    match self.match_response(id, response, findings) {
                        Ok(response) => {
                            findings.pass(CheckId::SseParse);
                            if let Some(fault) = self.stray_event.take() {
                                jsonrpc::record_stray_event(&fault, self.step, findings);
                            }
                            progress.reply = self.stream_reply(Some(response));
                        }
                        Err(other) => self.unexpected = copy.map(|copy| (copy, mismatch(&other))),
                    }
                }
                Message::Request { id, method } => {
                    progress.server_requests.push((JsonText::new(&id), method));
                }
                Message::Notification { method, params } => {
                    let params = JsonText::new(&params);
                    progress.notifications.push(Notification { method, params });
                }
                Message::Response(_) => {}
            }
        }
        Ok(())
    }

    /// Returns the reply of an event stream that delivered `response`.
    pub(super) fn stream_reply(&self, response: Option<Response>) -> Option<Reply> {
        Some(Reply {
            response: Some(response?),
            head: self.head.clone()?,
            excerpt: String::new(),
            is_html: false,
            diagnosis: None,
        })
    }

    /// Calls [`match_id`] for this reader's step.
    fn match_response(
        &self,
        id: i64,
        response: Response,
        findings: &mut Findings,
    ) -> Result<Response, String> {
        match_id(id, self.step, response, findings)
    }
}
