//! Validates the result of a tool call.

use model::{CheckId, Client, Era, Reason, Revision, Step, json_schema};
use serde_json::{Map, Value};

use super::{envelope, scalars, schema, shape};
use crate::findings::Findings;
use crate::reply::Fault;

/// The outcome of a valid `tools/call` response.
#[derive(Debug, PartialEq)]
pub(crate) enum CallOutcome {
    /// The tool returned its result.
    Done,
    /// The tool needs input first (2026-07-28 basic/patterns/mrtr). The retry must echo `state`.
    InputRequired {
        input_requests: Map<String, Value>,
        state: Option<Value>,
    },
}

/// Validates a `tools/call` result (server/tools, "Tool Result").
pub(crate) fn call(
    result: &Value,
    revision: Revision,
    output_schema: Option<&Value>,
    findings: &mut Findings,
) -> Result<CallOutcome, Fault> {
    let step = Step::ToolsCall;
    if revision.era() == Era::Modern {
        if result["resultType"] == "input_required" {
            findings.pass(CheckId::ResResultType);
            return input_required(result);
        }
        envelope(step, result, findings)?;
    }
    let content = result.get("content").and_then(Value::as_array);
    findings.pass(CheckId::CallContent);
    if is_tool_error(result) {
        let text = content.and_then(|blocks| blocks.iter().find_map(|b| b["text"].as_str()));
        let words = model::mask::line(text.unwrap_or("no text"), 160);
        let detail = format!("isError: {words}");
        return Err(Fault {
            quote: Some(words),
            ..Fault::new(Reason::ToolError, CheckId::CallIsError, detail)
        });
    }
    findings.pass(CheckId::CallIsError);
    shape::check(step, result, revision.era(), findings);
    // Clients apply an output schema even in the revisions that do not define one.
    if let Some(schema) = output_schema.filter(|schema| schema.is_object()) {
        check_structured_content(result, schema, revision.era(), findings);
    }
    Ok(CallOutcome::Done)
}

/// Returns whether a result reports an error. The Python client also reads `1` and `"true"` as one.
pub(crate) fn is_tool_error(result: &Value) -> bool {
    scalars::lax_flag(&result["isError"]) == Some(true)
}

fn input_required(result: &Value) -> Result<CallOutcome, Fault> {
    let input_requests = result.get("inputRequests").and_then(Value::as_object);
    let state = result.get("requestState").cloned();
    if input_requests.is_none_or(Map::is_empty) && state.is_none() {
        let detail = "the input_required result has neither inputRequests nor requestState";
        return Err(schema(CheckId::CallInputRequired, detail));
    }
    Ok(CallOutcome::InputRequired {
        input_requests: input_requests.cloned().unwrap_or_default(),
        state,
    })
}

/// Checks `structuredContent` against the tool's output schema as each client does (2025-06-18
/// server/tools, "Output Schema").
fn check_structured_content(result: &Value, schema: &Value, era: Era, findings: &mut Findings) {
    let (id, step) = (CheckId::CallOutputSchema, Step::ToolsCall);
    findings.pass(id);
    let Some(content) = result.get("structuredContent") else {
        let cause = "the tool has an outputSchema, but its result has no structuredContent";
        return findings.break_clients(Client::ALL, id, step, cause);
    };
    for &client in Client::ALL {
        let cause = match json_schema::compile_error(schema, client, era) {
            // The client has already failed at the list.
            Some(_) if client == Client::TypeScript && era == Era::Legacy => None,
            Some(problem) => Some(format!("the tool's outputSchema {problem}")),
            None => json_schema::nonconformance(schema, content, client, era)
                .map(|error| format!("structuredContent violates the outputSchema: {error}")),
        };
        if let Some(cause) = cause {
            findings.break_clients(&[client], id, step, cause);
        }
    }
}
