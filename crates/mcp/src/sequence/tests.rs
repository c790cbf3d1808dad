//! Runs the state machine against scripted servers with a simulated clock.

use std::time::{Duration, Instant};

use http::{HeaderMap, HeaderName, Method, StatusCode};
use model::{Client, Era, EraPolicy, Revision, Severity, TargetUrl, Transport};
use serde_json::json;

mod call_limits;
mod cleanup;
mod clients;
mod cookies;
mod detection;
mod eras;
mod error_pages;
mod error_results;
mod expectations;
mod http_sse;
mod identity;
mod input;
mod latency;
mod list_changes;
mod listener;
mod optional;
mod origins;
mod path_limits;
mod redirects;
mod refusals;
mod rejections;
mod resume;
mod sessions;
mod steps;
mod streaming;
mod tools;
mod tracing;
mod unannounced;

use super::*;
use crate::EraRecord;
use crate::exchange::Request;
use crate::plan::{ClientInfo, ToolCall};

/// How a scripted server reacts to a request.
enum Action {
    /// Responds with a status and a JSON body.
    Json(u16, Value),
    /// Responds with an event stream, and closes it if the flag is `true`.
    Sse(Vec<Value>, bool),
    /// Responds with a status, a media type and a text body.
    Text(u16, &'static str, &'static str),
    /// Responds with a status, headers and no body.
    Head(u16, &'static [(&'static str, &'static str)]),
    /// Responds with a session id and a JSON body.
    Session(&'static str, Value),
    /// Never responds.
    Hang,
    /// Resets the connection.
    Reset,
    /// Refuses the connection.
    Refuse,
    /// Responds with 202 and sends this text on the stream that is already open.
    OnStream(String),
    /// Responds with a status and a body that never ends.
    OpenWith(u16),
    /// Opens a stream, sends this text and keeps the stream open.
    Open(&'static str),
    /// Opens a stream, sends this text and closes the stream.
    Stream(String),
    /// Opens a stream, sends this text and drops the connection.
    Cut(&'static str),
    /// Opens a stream, waits 2 s and then sends all messages at once.
    Late(Vec<Value>),
    /// Waits 500 ms and then responds with a JSON body.
    Slow(Value),
    /// Responds with a status, headers and a body, and ends the body if the flag is `true`.
    Raw(u16, Vec<(&'static str, String)>, Vec<u8>, bool),
    /// Does this only when the probe closes the stream that is already open.
    Blocked(Box<Self>),
}

/// The results of a probe and the requests that it sent.
struct Run {
    findings: Findings,
    outcome: Outcome,
    requests: Vec<Request>,
    /// The number of requests that had been sent when the probe closed the open stream.
    sent_before_abort: Option<usize>,
}

impl Run {
    fn sent(&self) -> Vec<String> {
        self.requests.iter().map(name_of).collect()
    }

    fn steps(&self) -> Vec<&'static str> {
        self.findings
            .steps
            .iter()
            .map(|step| step.step.as_str())
            .collect()
    }

    fn violated(&self) -> Vec<&'static str> {
        let rows = self.findings.examined(&[].into());
        let violated = rows.iter().filter(|(row, _)| !row.passed);
        violated.map(|(row, _)| row.id.as_str()).collect()
    }

    /// Asserts that only this check degrades the probe, and that it breaks exactly these clients.
    /// Returns the check's detail.
    #[track_caller]
    fn assert_degraded(&self, id: CheckId, broken: &[Client]) -> String {
        let degraded = Outcome::Degraded { checks: vec![id] };
        assert_eq!(self.outcome, degraded, "{:#?}", self.findings);
        let mut rows = self.findings.examined(&[].into()).into_iter();
        let (check, _) = rows.find(|(check, _)| check.id == id).unwrap();
        for client in Client::ALL {
            assert_eq!(check.breaks(*client), broken.contains(client), "{check:?}");
        }
        check.detail.unwrap()
    }

    fn failure(&self) -> (Step, Reason) {
        match self.outcome {
            Outcome::Failed(failure) => (failure.step, failure.reason),
            ref other @ (Outcome::Ok | Outcome::Degraded { .. } | Outcome::Inconclusive { .. }) => {
                panic!(
                    "expected a failure, got {other:?}: {:#?}",
                    self.findings.steps
                )
            }
        }
    }
}

fn name_of(request: &Request) -> String {
    if request.method != Method::POST {
        return request.method.to_string();
    }
    let body: Value = serde_json::from_slice(&request.body).unwrap();
    body["method"].as_str().unwrap_or("response").to_owned()
}

fn id_of(request: &Request) -> Value {
    serde_json::from_slice::<Value>(&request.body).map_or(Value::Null, |body| body["id"].clone())
}

fn ok(request: &Request, result: Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": id_of(request), "result": result })
}

fn err(request: &Request, code: i64, data: Value) -> Value {
    json!({ "jsonrpc": "2.0", "id": id_of(request),
        "error": { "code": code, "message": "m", "data": data } })
}

fn plan() -> Plan {
    let url: TargetUrl = "https://h.example/mcp".parse().unwrap();
    Plan::new(
        url,
        ClientInfo {
            name: "t".into(),
            version: "1".into(),
        },
    )
}

/// Returns the plan for a server that is known to be modern, and so gets no `initialize`.
fn known_modern(plan: Plan) -> Plan {
    let known = Some(EraRecord {
        revision: Revision::NEWEST_MODERN,
        transport: Transport::StreamableHttp,
    });
    Plan { known, ..plan }
}

fn call_plan() -> Plan {
    let mut plan = plan();
    plan.calls
        .push(ToolCall::new("echo", serde_json::Map::new()));
    plan
}

#[expect(
    clippy::disallowed_methods,
    reason = "any instant works as the start time"
)]
fn run(plan: Plan, server: impl FnMut(&Request) -> Action) -> Run {
    let now = Instant::now();
    run_sequence(Sequence::new(plan, now), now, server, |_, _, _| false)
}

/// Like [`run`]. `idle` gets the open stream whenever the probe waits, and returns whether it has acted.
fn run_sequence(
    mut sequence: Sequence,
    mut now: Instant,
    mut server: impl FnMut(&Request) -> Action,
    mut idle: impl FnMut(&mut Sequence, ExchangeId, &mut Instant) -> bool,
) -> Run {
    let mut requests = Vec::new();
    let mut stream = None;
    let (mut blocked, mut sent_before_abort) = (None, None);
    for _ in 0..2000 {
        now += Duration::from_millis(1);
        match sequence.poll_command() {
            Some(Command::Send { exchange, request }) => {
                let mut action = server(&request);
                if let Action::Blocked(later) = action {
                    blocked = Some((exchange, *later));
                    action = Action::Hang;
                }
                if matches!(action, Action::Open(_)) {
                    stream = Some(exchange);
                }
                play(&mut sequence, exchange, stream, action, &mut now);
                requests.push(request);
            }
            Some(Command::Abort(exchange)) if stream == Some(exchange) => {
                sent_before_abort = Some(requests.len());
                if let Some((exchange, action)) = blocked.take() {
                    play(&mut sequence, exchange, None, action, &mut now);
                }
            }
            Some(Command::Release(_) | Command::Abort(_)) => {}
            None if stream.is_some_and(|stream| idle(&mut sequence, stream, &mut now)) => {}
            None => match sequence.poll_timeout() {
                None => {
                    let (findings, outcome) = sequence.finish();
                    return Run {
                        findings,
                        outcome,
                        requests,
                        sent_before_abort,
                    };
                }
                Some(deadline) => {
                    now = now.max(deadline);
                    sequence.handle_timeout(now);
                }
            },
        }
    }
    panic!("the sequence did not finish");
}

#[expect(clippy::too_many_lines, reason = "one match arm per action")]
fn play(
    sequence: &mut Sequence,
    exchange: ExchangeId,
    stream: Option<ExchangeId>,
    action: Action,
    now: &mut Instant,
) {
    let mut tick = || {
        *now += Duration::from_millis(1);
        *now
    };
    if matches!(action, Action::Refuse) {
        sequence.handle_phase(exchange, Phase::Dns, tick());
        sequence.handle_phase(exchange, Phase::Connect, tick());
        sequence.handle_failure(exchange, Reason::TcpRefused, "refused", tick());
        return;
    }
    sequence.handle_phase(exchange, Phase::Send, tick());
    sequence.handle_phase(exchange, Phase::Wait, tick());
    let head = |status: u16, headers: &[(&'static str, &str)]| {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(
                HeaderName::from_static(name),
                model::header::value(value).unwrap(),
            );
        }
        Head {
            status: StatusCode::from_u16(status).unwrap(),
            headers: map,
        }
    };
    let json = ("content-type", "application/json; charset=utf-8");
    match action {
        Action::Hang | Action::Refuse | Action::Blocked(_) => {}
        Action::Raw(status, headers, body, ends) => {
            let headers = headers.iter().map(|(name, value)| (*name, value.as_str()));
            sequence.handle_head(exchange, head(status, &headers.collect::<Vec<_>>()), tick());
            sequence.handle_chunk(exchange, &body, tick());
            if ends {
                sequence.handle_end(exchange, tick());
            }
        }
        Action::Reset => {
            sequence.handle_failure(exchange, Reason::TcpReset, "connection reset", tick());
        }
        Action::Json(status, body) => {
            sequence.handle_head(exchange, head(status, &[json]), tick());
            sequence.handle_chunk(exchange, body.to_string().as_bytes(), tick());
            sequence.handle_end(exchange, tick());
        }
        Action::Slow(body) => {
            let late = tick() + Duration::from_millis(499);
            sequence.handle_head(exchange, head(200, &[json]), late);
            sequence.handle_chunk(exchange, body.to_string().as_bytes(), late);
            sequence.handle_end(exchange, late);
            *now = late;
        }
        Action::Session(id, body) => {
            sequence.handle_head(exchange, head(200, &[json, ("mcp-session-id", id)]), tick());
            sequence.handle_chunk(exchange, body.to_string().as_bytes(), tick());
            sequence.handle_end(exchange, tick());
        }
        Action::Sse(messages, ends) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            sequence.handle_chunk(exchange, b"id: 0\ndata: \n\n", tick());
            for message in messages {
                let event = format!("event: message\ndata: {message}\n\n");
                sequence.handle_chunk(exchange, event.as_bytes(), tick());
            }
            if ends {
                sequence.handle_end(exchange, tick());
            }
        }
        Action::Text(status, media, body) => {
            sequence.handle_head(exchange, head(status, &[("content-type", media)]), tick());
            sequence.handle_chunk(exchange, body.as_bytes(), tick());
            sequence.handle_end(exchange, tick());
        }
        Action::Head(status, headers) => {
            sequence.handle_head(exchange, head(status, headers), tick());
            sequence.handle_end(exchange, tick());
        }
        Action::Open(text) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            sequence.handle_chunk(exchange, text.as_bytes(), tick());
        }
        Action::Stream(text) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            sequence.handle_chunk(exchange, text.as_bytes(), tick());
            sequence.handle_end(exchange, tick());
        }
        Action::Cut(text) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            sequence.handle_chunk(exchange, text.as_bytes(), tick());
            sequence.handle_failure(exchange, Reason::HttpConnClosed, "cut", tick());
        }
        Action::Late(messages) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            let late = tick() + Duration::from_secs(2);
            // Like the real driver, deliver expired timeouts before later events.
            if sequence.poll_timeout().is_some_and(|at| at <= late) {
                sequence.handle_timeout(late);
            }
            for message in messages {
                let event = format!("data: {message}\n\n");
                sequence.handle_chunk(exchange, event.as_bytes(), late);
            }
            *now = late;
        }
        Action::OpenWith(status) => sequence.handle_head(exchange, head(status, &[]), tick()),
        Action::OnStream(text) => {
            sequence.handle_head(exchange, head(202, &[]), tick());
            sequence.handle_end(exchange, tick());
            let stream = stream.expect("an open stream");
            sequence.handle_chunk(stream, text.as_bytes(), tick());
        }
    }
}

/// A modern server that behaves like the TypeScript SDK 2.4.
fn modern(request: &Request) -> Action {
    let scope = json!({ "resultType": "complete", "ttlMs": 0, "cacheScope": "private" });
    let with = |extra: Value| {
        let mut result = scope.clone();
        result
            .as_object_mut()
            .unwrap()
            .extend(extra.as_object().unwrap().clone());
        Action::Json(200, ok(request, result))
    };
    match name_of(request).as_str() {
        "server/discover" => with(json!({
            "supportedVersions": ["2026-07-28"], "capabilities": { "tools": {} },
            "_meta": { "io.modelcontextprotocol/serverInfo": { "name": "ts", "version": "1" } },
        })),
        "tools/list" => {
            with(json!({ "tools": [{ "name": "echo", "inputSchema": { "type": "object" } }] }))
        }
        "tools/call" => with(json!({ "content": [{ "type": "text", "text": "hi" }] })),
        _ => Action::Json(404, err(request, -32601, json!(null))),
    }
}

/// A legacy server with sessions that behaves like `server-everything`.
fn legacy(request: &Request) -> Action {
    match name_of(request).as_str() {
        "initialize" => Action::Session(
            "s-1",
            ok(
                request,
                json!({
                    "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
                    "serverInfo": { "name": "everything", "version": "2" },
                }),
            ),
        ),
        _ if request.headers.get("mcp-session-id").is_none() => Action::Json(
            400,
            json!({ "jsonrpc": "2.0", "id": null,
                "error": { "code": -32000, "message": "Bad Request: Server not initialized" } }),
        ),
        "notifications/initialized" | "notifications/cancelled" => Action::Head(202, &[]),
        "ping" => Action::Sse(vec![ok(request, json!({}))], true),
        "tools/list" => Action::Sse(
            vec![ok(
                request,
                json!({ "tools": [
            { "name": "echo", "inputSchema": { "type": "object" } }] }),
            )],
            true,
        ),
        "tools/call" => Action::Sse(
            vec![
                json!({ "jsonrpc": "2.0", "method": "notifications/progress", "params": {} }),
                ok(
                    request,
                    json!({ "content": [{ "type": "text", "text": "hi" }] }),
                ),
            ],
            false,
        ),
        "GET" => Action::Head(405, &[]),
        "DELETE" => Action::Head(200, &[]),
        other => panic!("unexpected {other}"),
    }
}
