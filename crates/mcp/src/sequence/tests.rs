//! The sequence against scripted servers, under virtual time.

use std::time::{Duration, Instant};

use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use model::{EraPolicy, Severity, TargetUrl};
use serde_json::json;

mod cleaning;
mod eras;
mod expecting;
mod identity;
mod input;
mod latency;
mod oldest;
mod optional;
mod origins;
mod refusals;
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

/// What a scripted server does with a request.
enum Act {
    /// Answers with a JSON body.
    Json(u16, Value),
    /// Answers with an event stream; `true` closes it.
    Sse(Vec<Value>, bool),
    /// Answers with a text body of a media type.
    Text(u16, &'static str, &'static str),
    /// Answers with headers and no body.
    Head(u16, &'static [(&'static str, &'static str)]),
    /// Answers with JSON and a session id.
    Session(&'static str, Value),
    /// Says nothing, ever.
    Hang,
    /// Resets the connection.
    Reset,
    /// Refuses the connection.
    Refuse,
    /// Sends raw chunks on the stream that is already open, and accepts the request.
    OnStream(String),
    /// Answers with a status and a body that never ends.
    OpenWith(u16),
    /// Opens a stream, sends this, and keeps it open.
    Open(&'static str),
    /// Opens a stream, sends this, and closes it.
    Stream(String),
    /// Opens a stream, sends this, and loses the connection.
    Cut(&'static str),
    /// Opens a stream, is silent for 2 s, then sends everything at once.
    Late(Vec<Value>),
    /// Is silent for 500 ms, then answers with a JSON body.
    Slow(Value),
}

/// What happened in a run.
struct Run {
    findings: Findings,
    outcome: Outcome,
    requests: Vec<Request>,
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

fn call_plan() -> Plan {
    let mut plan = plan();
    plan.calls
        .push(ToolCall::new("echo", serde_json::Map::new()));
    plan
}

#[expect(
    clippy::disallowed_methods,
    reason = "any instant will do as the origin"
)]
fn run(plan: Plan, mut server: impl FnMut(&Request) -> Act) -> Run {
    let mut now = Instant::now();
    let mut sequence = Sequence::new(plan, now);
    let mut requests = Vec::new();
    let mut stream = None;
    for _ in 0..2000 {
        now += Duration::from_millis(1);
        match sequence.poll_command() {
            Some(Command::Send { exchange, request }) => {
                let act = server(&request);
                if matches!(act, Act::Open(_)) {
                    stream = Some(exchange);
                }
                play(&mut sequence, exchange, stream, act, &mut now);
                requests.push(request);
            }
            Some(Command::Release(_) | Command::Abort(_)) => {}
            None => match sequence.poll_timeout() {
                None => {
                    let (findings, outcome) = sequence.finish();
                    return Run {
                        findings,
                        outcome,
                        requests,
                    };
                }
                Some(deadline) => {
                    now = deadline;
                    sequence.handle_timeout(now);
                }
            },
        }
    }
    panic!("the sequence does not end");
}

#[expect(clippy::too_many_lines, reason = "one act after the other")]
fn play(
    sequence: &mut Sequence,
    exchange: ExchangeId,
    stream: Option<ExchangeId>,
    act: Act,
    now: &mut Instant,
) {
    let mut tick = || {
        *now += Duration::from_millis(1);
        *now
    };
    if matches!(act, Act::Refuse) {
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
                HeaderValue::from_str(value).unwrap(),
            );
        }
        Head {
            status: StatusCode::from_u16(status).unwrap(),
            headers: map,
        }
    };
    let json = ("content-type", "application/json; charset=utf-8");
    match act {
        Act::Hang | Act::Refuse => {}
        Act::Reset => {
            sequence.handle_failure(exchange, Reason::TcpReset, "connection reset", tick());
        }
        Act::Json(status, body) => {
            sequence.handle_head(exchange, head(status, &[json]), tick());
            sequence.handle_chunk(exchange, body.to_string().as_bytes(), tick());
            sequence.handle_end(exchange, tick());
        }
        Act::Slow(body) => {
            let late = tick() + Duration::from_millis(499);
            sequence.handle_head(exchange, head(200, &[json]), late);
            sequence.handle_chunk(exchange, body.to_string().as_bytes(), late);
            sequence.handle_end(exchange, late);
            *now = late;
        }
        Act::Session(id, body) => {
            sequence.handle_head(exchange, head(200, &[json, ("mcp-session-id", id)]), tick());
            sequence.handle_chunk(exchange, body.to_string().as_bytes(), tick());
            sequence.handle_end(exchange, tick());
        }
        Act::Sse(messages, ends) => {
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
        Act::Text(status, media, body) => {
            sequence.handle_head(exchange, head(status, &[("content-type", media)]), tick());
            sequence.handle_chunk(exchange, body.as_bytes(), tick());
            sequence.handle_end(exchange, tick());
        }
        Act::Head(status, headers) => {
            sequence.handle_head(exchange, head(status, headers), tick());
            sequence.handle_end(exchange, tick());
        }
        Act::Open(text) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            sequence.handle_chunk(exchange, text.as_bytes(), tick());
        }
        Act::Stream(text) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            sequence.handle_chunk(exchange, text.as_bytes(), tick());
            sequence.handle_end(exchange, tick());
        }
        Act::Cut(text) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            sequence.handle_chunk(exchange, text.as_bytes(), tick());
            sequence.handle_failure(exchange, Reason::HttpConnClosed, "cut", tick());
        }
        Act::Late(messages) => {
            let head = head(200, &[("content-type", "text/event-stream")]);
            sequence.handle_head(exchange, head, tick());
            let late = tick() + Duration::from_secs(2);
            // As the shell does: time is up before what happens later.
            if sequence.poll_timeout().is_some_and(|at| at <= late) {
                sequence.handle_timeout(late);
            }
            for message in messages {
                let event = format!("data: {message}\n\n");
                sequence.handle_chunk(exchange, event.as_bytes(), late);
            }
            *now = late;
        }
        Act::OpenWith(status) => sequence.handle_head(exchange, head(status, &[]), tick()),
        Act::OnStream(text) => {
            sequence.handle_head(exchange, head(202, &[]), tick());
            sequence.handle_end(exchange, tick());
            let stream = stream.expect("an open stream");
            sequence.handle_chunk(stream, text.as_bytes(), tick());
        }
    }
}

/// A modern server, as the TypeScript SDK 2.4 answers.
fn modern(request: &Request) -> Act {
    let scope = json!({ "resultType": "complete", "ttlMs": 0, "cacheScope": "private" });
    let with = |extra: Value| {
        let mut result = scope.clone();
        result
            .as_object_mut()
            .unwrap()
            .extend(extra.as_object().unwrap().clone());
        Act::Json(200, ok(request, result))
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
        _ => Act::Json(404, err(request, -32601, json!(null))),
    }
}

/// A legacy server with sessions, as `server-everything` answers.
fn legacy(request: &Request) -> Act {
    match name_of(request).as_str() {
        "initialize" => Act::Session(
            "s-1",
            ok(
                request,
                json!({
                    "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
                    "serverInfo": { "name": "everything", "version": "2" },
                }),
            ),
        ),
        _ if request.headers.get("mcp-session-id").is_none() => Act::Json(
            400,
            json!({ "jsonrpc": "2.0", "id": null,
                "error": { "code": -32000, "message": "Bad Request: Server not initialized" } }),
        ),
        "notifications/initialized" | "notifications/cancelled" => Act::Head(202, &[]),
        "ping" => Act::Sse(vec![ok(request, json!({}))], true),
        "tools/list" => Act::Sse(
            vec![ok(
                request,
                json!({ "tools": [
            { "name": "echo", "inputSchema": { "type": "object" } }] }),
            )],
            true,
        ),
        "tools/call" => Act::Sse(
            vec![
                json!({ "jsonrpc": "2.0", "method": "notifications/progress", "params": {} }),
                ok(
                    request,
                    json!({ "content": [{ "type": "text", "text": "hi" }] }),
                ),
            ],
            false,
        ),
        "DELETE" => Act::Head(200, &[]),
        other => panic!("unexpected {other}"),
    }
}
