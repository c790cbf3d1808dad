//! Answers a tool's requests for input (2026-07-28 basic/patterns/mrtr), and prevents calls to
//! tools with invalid header annotations.

use std::time::Instant;

use model::report::StepReport;
use model::{CallLimit, CheckId, Failure, Phase, Reason, Step};
use serde_json::{Map, Value};

use super::Sequence;
use super::requests::ExtraParams;
use crate::classify::refusal;
use crate::limits::MAX_INPUT_ROUNDS;
use crate::plan::Plan;
use crate::reply::Fault;

/// The longest example of a form's content. A longer one would not fit in a finding.
const MAX_EXAMPLE_BYTES: usize = 56;

/// Returns whether the plan answers any request for input, and so declares elicitation.
pub(super) fn has_answers(plan: &Plan) -> bool {
    plan.calls.iter().any(|call| !call.answers.is_empty())
}

/// Returns an answer that accepts a form (client/elicitation, "Requested Schema").
fn example_answer(schema: &Value) -> String {
    let example = |field: &Value| {
        let stated = ["/default", "/enum/0", "/oneOf/0/const", "/minimum"];
        let stated = stated.into_iter().find_map(|path| field.pointer(path));
        match (field["type"].as_str(), stated) {
            (Some("boolean"), _) => Value::Bool(true),
            (_, Some(value)) => value.clone(),
            (Some("number" | "integer"), None) => Value::from(1),
            (Some("array"), None) => Value::Array(Vec::new()),
            (_, None) => Value::from("TEXT"),
        }
    };
    let fields = schema["properties"].as_object().into_iter().flatten();
    let content = Map::from_iter(fields.map(|(name, field)| (name.clone(), example(field))));
    let mut content = Value::Object(content).to_string();
    // An apostrophe would end the quotes of the suggested option.
    if content.len() > MAX_EXAMPLE_BYTES || content.contains('\'') {
        content = "FORM_VALUES".to_owned();
    }
    format!(r#"{{"action":"accept","content":{content}}}"#)
}

impl Sequence {
    /// Retries the current call with a new id and the configured answers to its input requests.
    pub(super) fn answer_input_requests(
        &mut self,
        input_requests: &Map<String, Value>,
        state: Option<Value>,
        now: Instant,
    ) {
        self.input_rounds += 1;
        if let Some(url) = self.requested_visit(input_requests) {
            return self.fail(refusal::consent(url), now);
        }
        if self.input_rounds > MAX_INPUT_ROUNDS {
            let detail = format!("the tool requested input more than {MAX_INPUT_ROUNDS} times");
            // A server that only defers the call has asked for nothing that a user could give.
            let reason = if input_requests.is_empty() {
                Reason::ToolError
            } else {
                Reason::McpInputRequired
            };
            return self.fail(Fault::new(reason, CheckId::CallIsError, detail), now);
        }
        let mut answers = Map::new();
        for (key, input_request) in input_requests {
            let method = input_request["method"].as_str().unwrap_or_default();
            let shown = model::text::line(method, 60);
            // A server may only use input methods whose capability the client declared.
            let is_declared = self.protocol.declares_elicitation && method == "elicitation/create";
            let (id, step) = (CheckId::CallInputRequired, Step::ToolsCall);
            let detail = format!(
                "the tool requested input with {shown}, but the client did not declare that \
                 capability"
            );
            self.findings.demand(is_declared, id, step, detail);
            let call = self.plan.calls.get(self.next_call);
            let Some(answer) = call.and_then(|call| call.answers.get(key)) else {
                return self.leave_unanswered(input_requests, key, now);
            };
            answers.insert(key.clone(), answer.clone());
        }
        self.release(now);
        self.send_follow_up(ExtraParams::Input { answers, state });
    }

    /// Ends the current call, because the monitor has no answer to the request with this `key`.
    fn leave_unanswered(&mut self, input_requests: &Map<String, Value>, key: &str, now: Instant) {
        let request = &input_requests[key];
        let (limit, fix) = if request["method"] == "elicitation/create" {
            let answer = example_answer(&request["params"]["requestedSchema"]);
            let key = model::text::line(key, 40).replace('\'', "?");
            (
                CallLimit::Input,
                format!("call another tool, or add --answer '{key}={answer}'"),
            )
        } else {
            let method = model::text::line(request["method"].as_str().unwrap_or_default(), 60);
            (
                CallLimit::Extension,
                format!("{} ({method})", CallLimit::Extension.fix()),
            )
        };
        self.leave_call_unchecked(limit, &fix, now);
    }

    /// Returns the URL that the tool asks the user to visit (client/elicitation, "URL Mode"). A
    /// configured answer is tried once first.
    fn requested_visit<'a>(&self, input_requests: &'a Map<String, Value>) -> Option<&'a Value> {
        let call = self.plan.calls.get(self.next_call)?;
        let (_, request) = input_requests.iter().find(|(key, request)| {
            let has_answer = call.answers.contains_key(*key) && self.input_rounds == 1;
            let is_elicitation = request["method"] == "elicitation/create";
            is_elicitation && request["params"]["mode"] == "url" && !has_answer
        })?;
        Some(&request["params"]["url"])
    }

    /// Fails the probe without calling the next tool if its header annotations are invalid, because
    /// clients must ignore such a tool (2026-07-28 transports/streamable-http). Returns `true` if
    /// it failed the probe.
    pub(super) fn reject_invalid_tool(&mut self, now: Instant) -> bool {
        let call = self.plan.calls.get(self.next_call);
        let definition = call.and_then(|call| self.tools.definition(&call.name));
        let (Some(call), Some(Err(problem))) = (call, definition.map(|tool| &tool.mirror)) else {
            return false;
        };
        let (step, reason) = (Step::ToolsCall, Reason::ToolMissing);
        let detail = format!("clients must ignore this tool: {problem}");
        self.findings.steps.push(StepReport {
            tool: Some(model::text::line(&call.name, 128)),
            failed_phase: Some(Phase::Wait),
            reason: Some(reason),
            detail: Some(model::text::line(&detail, crate::limits::MAX_DETAIL_CHARS)),
            ..StepReport::unsent(step)
        });
        self.findings.violate(CheckId::CallIsError, step, &detail);
        self.called.push(self.next_call);
        self.next_call += 1;
        self.findings.failure.get_or_insert(Failure {
            step,
            phase: Phase::Wait,
            reason,
        });
        self.clean_up(now);
        true
    }
}
