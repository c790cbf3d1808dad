//! Input requests, arguments mirrored into headers, and tools with invalid definitions.

use super::*;

fn eliciting_server(request: &Request) -> Action {
    let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    if name_of(request) != "tools/call" || body["params"].get("inputResponses").is_some() {
        return modern(request);
    }
    let question = json!({ "method": "elicitation/create", "params": { "message": "sure?" } });
    let result = json!({ "resultType": "input_required", "requestState": "opaque",
        "inputRequests": { "confirm": question } });
    Action::Json(200, ok(request, result))
}

fn body(request: &Request) -> Value {
    serde_json::from_slice(&request.body).unwrap()
}

/// The client must echo the state, use a new id and declare the capability (2026-07-28
/// basic/patterns/mrtr).
#[test]
fn answers_input_requests_from_the_plan() {
    let mut plan = call_plan();
    let answer = json!({ "action": "accept", "content": { "confirmed": true } });
    plan.calls[0]
        .answers
        .insert("confirm".into(), answer.clone());
    let run = run(known_modern(plan), eliciting_server);
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    assert_eq!(run.violated(), Vec::<&str>::new());
    let (first, second) = (body(&run.requests[2]), body(&run.requests[3]));
    assert_ne!(first["id"], second["id"]);
    assert_eq!(second["params"]["requestState"], "opaque");
    assert_eq!(
        second["params"]["inputResponses"],
        json!({ "confirm": answer })
    );
    assert_eq!(second["params"]["name"], "echo");
    for request in &run.requests {
        let meta = &body(request)["params"]["_meta"];
        let declared = &meta["io.modelcontextprotocol/clientCapabilities"];
        assert_eq!(declared, &json!({ "elicitation": { "form": {} } }));
    }
}

#[test]
fn input_request_without_configured_answer_leaves_the_call_unchecked() {
    let run = run(call_plan(), eliciting_server);
    let detail = run.assert_degraded(CheckId::CallExpected, &[]);
    assert!(run.violated().contains(&"call.input_required"));
    assert!(detail.contains("--answer 'confirm="), "{detail}");
}

#[test]
fn state_only_input_request_is_retried_up_to_the_limit() {
    let ask = |request: &Request| match name_of(request).as_str() {
        "tools/call" => {
            let result = json!({ "resultType": "input_required", "requestState": "again" });
            Action::Json(200, ok(request, result))
        }
        _ => modern(request),
    };
    let run = run(call_plan(), ask);
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::ToolError));
    // The first call plus `MAX_INPUT_ROUNDS` retries.
    assert_eq!(
        run.sent()
            .iter()
            .filter(|name| *name == "tools/call")
            .count(),
        5
    );
}

fn with_tool(tool: Value) -> impl Fn(&Request) -> Action {
    move |request: &Request| match name_of(request).as_str() {
        "tools/list" => {
            let result = json!({ "resultType": "complete", "ttlMs": 0, "cacheScope": "private",
                "tools": [tool] });
            Action::Json(200, ok(request, result))
        }
        _ => modern(request),
    }
}

#[test]
fn mirrors_annotated_arguments_into_headers() {
    let tool = json!({ "name": "echo", "inputSchema": { "type": "object", "properties": {
        "region": { "type": "string", "x-mcp-header": "Region" } } } });
    let mut plan = call_plan();
    plan.calls[0]
        .arguments
        .insert("region".into(), "Zürich".into());
    let run = run(plan, with_tool(tool));
    assert_eq!(run.outcome, Outcome::Ok);
    let call = run.requests.last().unwrap();
    assert_eq!(call.headers["mcp-param-region"], "=?base64?WsO8cmljaA==?=");
    assert_eq!(call.headers["mcp-name"], "echo");
}

#[test]
fn tool_with_invalid_annotation_is_not_called() {
    let tool = json!({ "name": "echo", "inputSchema": { "type": "object", "properties": {
        "a": { "type": "number", "x-mcp-header": "A" } } } });
    let run = run(known_modern(call_plan()), with_tool(tool.clone()));
    assert_eq!(run.failure(), (Step::ToolsCall, Reason::ToolMissing));
    assert_eq!(run.sent(), ["server/discover", "tools/list"]);
    assert!(run.violated().contains(&"list.x_mcp_header"));
    // If the plan does not call the tool, the annotation is only a note.
    let run = super::run(plan(), with_tool(tool));
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), ["list.x_mcp_header"]);
}

#[test]
fn checks_result_against_output_schema() {
    let tool = json!({ "name": "echo", "inputSchema": { "type": "object" },
        "outputSchema": { "type": "object", "required": ["t"] } });
    // Both official clients reject a result without the structured content.
    let failure = run(call_plan(), with_tool(tool.clone())).failure();
    assert_eq!(failure, (Step::ToolsCall, Reason::ToolOutputInvalid));
    let checks = vec![CheckId::CallOutputSchema];
    let mut lenient = call_plan();
    lenient.severities.insert(checks[0], Severity::Degrade);
    let run = run(lenient, with_tool(tool));
    assert_eq!(run.outcome, Outcome::Degraded { checks });
}
