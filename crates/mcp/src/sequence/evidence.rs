//! Keeps the response to each failed step. A successful result is never part of it.

use http::HeaderMap;
use serde_json::{Value, json};

use super::Sequence;
use super::running::RunningStep;
use crate::Findings;
use crate::jsonrpc::Response;
use crate::limits::MAX_ERROR_BODY_BYTES;
use crate::results::is_tool_error;

/// The JSON-RPC response to the current request.
#[derive(Debug, Default)]
pub(super) enum Answer {
    #[default]
    Missing,
    Success,
    /// An error with its code, or a tool's error.
    Error(Option<i64>, Value),
}

impl Answer {
    pub(super) fn of(response: &Response) -> Self {
        match &response.outcome {
            Ok(result) if is_tool_error(result) => Self::Error(None, json!({ "result": result })),
            Ok(_) => Self::Success,
            Err(error) => {
                let mut members = json!({ "code": error.code, "message": error.message });
                if !error.data.is_null() {
                    members["data"] = error.data.clone();
                }
                Self::Error(error.code, json!({ "error": members }))
            }
        }
    }
}

/// The response to a failed step, as it arrived. It may contain credentials.
pub struct RawResponse {
    /// All response headers.
    pub headers: HeaderMap,
    /// The code of the JSON-RPC error, if the response is one.
    pub rpc_code: Option<i64>,
    /// Up to 64 KiB of the decompressed body. For an event stream, this is the error in it. `None`
    /// if the body is, or may be, a successful result.
    pub body: Option<Vec<u8>>,
    /// Whether it is a 429 that shows this client's quota in another way than by a delay.
    pub is_own_limit: bool,
    /// Whether it asks for a browser. This means something only if a firewall has refused the probe.
    pub is_browser_challenge: bool,
}

impl std::fmt::Debug for RawResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RawResponse").finish_non_exhaustive()
    }
}

impl RawResponse {
    /// Returns `None` if no response to the current request has arrived.
    pub(super) fn of(running: &RunningStep) -> Option<Self> {
        let (head, received) = (running.reader.head(), running.reader.body());
        let start = |bytes: &[u8]| bytes[..bytes.len().min(MAX_ERROR_BODY_BYTES)].to_vec();
        let (rpc_code, body) = match &running.answer {
            Answer::Error(code, _) if received.trim_ascii().starts_with(b"{") => {
                (*code, Some(start(received)))
            }
            Answer::Error(code, error) => (*code, Some(start(error.to_string().as_bytes()))),
            Answer::Success => (None, None),
            Answer::Missing => {
                // A result that is cut off or mislabelled is still a result.
                let has_result = received.windows(8).any(|it| it == b"\"result\"");
                let is_result = head?.is_success() && has_result;
                (None, (!is_result).then(|| start(received)))
            }
        };
        Some(Self {
            headers: head.map(|it| it.headers.clone()).unwrap_or_default(),
            rpc_code,
            body,
            is_own_limit: head.is_some_and(|head| crate::classify::is_own_limit(head, received)),
            is_browser_challenge: head
                .is_some_and(|head| crate::classify::is_browser_challenge(head, received)),
        })
    }
}

/// Returns the tools of the plan's calls that the server marks as read-only or idempotent.
#[must_use]
pub fn idempotent_tools(sequence: &Sequence) -> Vec<String> {
    let definition = |name: &String| sequence.tools.definition(name);
    let names = sequence.plan.calls.iter().map(|call| &call.name);
    let marked = names.filter(|name| definition(name).is_some_and(|it| it.is_idempotent));
    marked.cloned().collect()
}

/// Returns the arguments of a sequence's calls as they are sent, and the captured values in them.
#[must_use]
pub fn sent_arguments(sequence: &Sequence) -> Vec<Value> {
    let (captured, mut values) = (&sequence.captured, Vec::new());
    for call in &sequence.plan.calls {
        let names = model::flow::names(&call.arguments);
        values.extend(names.iter().filter_map(|name| captured.get(name).cloned()));
        values.push(model::flow::filled(&call.arguments, captured).into());
    }
    values.extend(sequence.plan.reads.iter().map(|it| it.secrets.clone()));
    values
}

/// Removes and returns the response to the step that failed the probe.
pub fn take_failing_response(findings: &mut Findings) -> Option<RawResponse> {
    let failure = findings.failure?;
    let mut steps = findings.steps.iter();
    let failed = steps.position(|it| it.step == failure.step && it.reason == Some(failure.reason));
    findings.responses.remove(&failed?)
}
