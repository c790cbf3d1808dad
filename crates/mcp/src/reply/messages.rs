//! Parses the messages in an event, and matches a response to its request.

use model::{CheckId, Reason, Severity, Step};
use serde_json::{Number, Value};

use super::Fault;
use super::size_limit::SizeLimit;
use crate::findings::Findings;
use crate::jsonrpc::{self, Message, ParseError, Response};

/// Parses the JSON-RPC messages in an event's data.
pub(crate) fn stream_messages(data: &str) -> Result<Vec<Message>, Fault> {
    match jsonrpc::parse(data.as_bytes()) {
        Ok(body) => Ok(body.into_event_messages()),
        Err(ParseError::TooLarge) => Err(SizeLimit::Values.fault()),
        Err(ParseError::Json) => Err(Fault::new(
            Reason::McpJsonInvalid,
            CheckId::RpcEnvelope,
            format!(
                "the event's data is not valid JSON: {}",
                model::mask::line(data, 120)
            ),
        )),
        Err(ParseError::NotJsonRpc(problem) | ParseError::Envelope(problem)) => Err(Fault::new(
            Reason::McpRpcInvalid,
            CheckId::RpcEnvelope,
            format!("the event is not a JSON-RPC message ({problem})"),
        )),
    }
}

/// Returns the response if it answers request `id`. Otherwise the error holds the id that it has.
pub(crate) fn match_id(
    id: i64,
    step: Step,
    response: Response,
    findings: &mut Findings,
) -> Result<Response, String> {
    let is_match = match &response.id {
        Some(Value::Number(number)) if number.as_i64() == Some(id) => true,
        // JSON has a single number type, so clients treat `1.0` and `1` as the same id.
        Some(Value::Number(number)) if is_float_of(id, number) => {
            let detail = format!("request id {id} was returned as the number {number}");
            findings.violate_mildly(CheckId::RpcId, Severity::Note, step, detail);
            true
        }
        Some(Value::String(text)) if text.trim().parse() == Ok(id) => {
            let detail = format!("request id {id} was returned as the string \"{id}\"");
            findings.violate_mildly(CheckId::RpcId, Severity::Note, step, detail);
            true
        }
        // An error without an id means that the server could not parse the request.
        None => response.outcome.is_err(),
        Some(_) => false,
    };
    if !is_match {
        let id = response.id.unwrap_or_default().to_string();
        return Err(model::text::line(&id, 40));
    }
    findings.pass(CheckId::RpcId);
    findings.pass(CheckId::RpcEnvelope);
    response.record_rejections(step, findings);
    if response.outcome.is_err() {
        findings.demand(
            response.deviation.is_none(),
            CheckId::RpcErrorShape,
            step,
            response.deviation.unwrap_or_default(),
        );
    }
    Ok(response)
}

/// Returns `true` if `number` equals `id` but is written with a fraction or an exponent.
fn is_float_of(id: i64, number: &Number) -> bool {
    i32::try_from(id).is_ok_and(|id| number.as_f64() == Some(f64::from(id)))
}

pub(super) fn mismatch(id: &str) -> Fault {
    Fault::new(
        Reason::McpIdMismatch,
        CheckId::RpcId,
        format!("the response has id {id}, which does not match the request"),
    )
}
