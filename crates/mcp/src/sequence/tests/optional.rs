//! Optional steps: other lists, read-only calls, subscriptions and the strict profile.

use super::*;
use model::{ListKind, Profile};

fn with_lists(request: &Request) -> Action {
    let result = |extra: Value| {
        let mut result = json!({ "resultType": "complete", "ttlMs": 0, "cacheScope": "private" });
        let members = extra.as_object().unwrap().clone();
        result.as_object_mut().unwrap().extend(members);
        Action::Json(200, ok(request, result))
    };
    match name_of(request).as_str() {
        "server/discover" => result(json!({
            "supportedVersions": ["2026-07-28"],
            "capabilities": { "tools": {}, "resources": {} },
            "_meta": { "io.modelcontextprotocol/serverInfo": { "name": "x", "version": "1" } },
        })),
        "resources/list" => result(json!({ "resources": [{ "uri": "a:b", "name": "b" }] })),
        "resources/templates/list" => result(json!({ "resourceTemplates": [] })),
        _ => modern(request),
    }
}

#[test]
fn reads_lists_that_are_configured_and_announced() {
    let mut plan = call_plan();
    plan.lists.extend(ListKind::ALL);
    let run = run(known_modern(plan), with_lists);
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    assert_eq!(
        run.sent(),
        [
            "server/discover",
            "tools/list",
            "resources/list",
            "resources/templates/list",
            "tools/call"
        ]
    );
    let lists = [(ListKind::Resources, 1), (ListKind::ResourceTemplates, 0)];
    assert_eq!(run.findings.lists, lists.into());
}

#[test]
fn failing_announced_list_fails_the_probe() {
    let mut plan = plan();
    plan.lists.insert(ListKind::Resources);
    let run = run(plan, |request| match name_of(request).as_str() {
        "resources/list" => Action::Json(200, err(request, -32601, json!(null))),
        _ => with_lists(request),
    });
    assert_eq!(run.failure(), (Step::ResourcesList, Reason::McpRpcError));
    assert!(run.violated().contains(&"disc.capability_truth"));
}

/// `readOnlyHint` defaults to false (2025-11-25 schema `ToolAnnotations`).
#[test]
fn calls_read_only_tools_only_when_enabled() {
    let tool = |name: &str, hint: Value, required: Value| {
        json!({ "name": name, "annotations": hint,
            "inputSchema": { "type": "object", "required": required } })
    };
    let reads = json!({ "readOnlyHint": true });
    let server = |request: &Request| match name_of(request).as_str() {
        "tools/list" => {
            let tools = [
                tool("status", reads.clone(), json!([])),
                tool("search", reads.clone(), json!(["query"])),
                tool("restart", json!({ "readOnlyHint": false }), json!([])),
                tool("unannotated", json!({}), json!([])),
            ];
            let list = json!({ "tools": tools, "resultType": "complete", "ttlMs": 0,
                "cacheScope": "private" });
            Action::Json(200, ok(request, list))
        }
        _ => modern(request),
    };
    for (is_allowed, called) in [(false, vec![]), (true, vec!["status"])] {
        let mut plan = plan();
        plan.calls_read_only = is_allowed;
        let run = run(plan, server);
        assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
        let names = run.requests.iter().filter_map(|request| {
            let name = request.headers.get("mcp-name")?;
            Some(name.to_str().unwrap())
        });
        assert_eq!(names.collect::<Vec<_>>(), called);
    }
}

fn listening(first: impl Fn(&Value) -> Value) -> impl Fn(&Request) -> Action {
    move |request: &Request| match name_of(request).as_str() {
        "subscriptions/listen" => Action::Sse(vec![first(&id_of(request))], false),
        _ => modern(request),
    }
}

fn acknowledgement(id: &Value) -> Value {
    json!({ "jsonrpc": "2.0", "method": "notifications/subscriptions/acknowledged",
        "params": { "notifications": {}, "_meta": {
            "io.modelcontextprotocol/subscriptionId": id } } })
}

/// 2026-07-28 basic/patterns/subscriptions.
#[test]
fn subscription_must_start_with_matching_acknowledgement() {
    let subscribing = || {
        let mut plan = plan();
        plan.subscribe = true;
        plan
    };
    let good = run(subscribing(), listening(acknowledgement));
    assert_eq!(good.outcome, Outcome::Ok, "{:#?}", good.findings);
    assert_eq!(good.steps(), ["discover", "tools_list", "subscribe"]);
    let degraded = Outcome::Degraded {
        checks: vec![CheckId::SubAck],
    };
    let other = run(subscribing(), listening(|_| acknowledgement(&json!("7"))));
    assert_eq!(other.outcome, degraded);
    let changed = json!({ "jsonrpc": "2.0", "method": "notifications/tools/list_changed" });
    let early = run(subscribing(), listening(move |_| changed.clone()));
    assert_eq!(early.outcome, degraded);
    // A server without subscriptions violates only this check.
    let none = run(subscribing(), modern);
    assert_eq!(none.outcome, degraded);
    assert_eq!(run(plan(), modern).steps(), ["discover", "tools_list"]);
}

#[test]
fn unrequested_notification_is_a_note() {
    let log = json!({ "jsonrpc": "2.0", "method": "notifications/message", "params": {} });
    let run = run(call_plan(), move |request| {
        match name_of(request).as_str() {
            "tools/call" => {
                let result = json!({ "resultType": "complete", "content": [] });
                Action::Sse(vec![log.clone(), ok(request, result)], true)
            }
            _ => modern(request),
        }
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), ["sse.no_foreign_notif"]);
}

fn strict(mut plan: Plan) -> Plan {
    plan.profile = Profile::Strict;
    plan
}

/// A modern server that enforces every rule of 2026-07-28.
fn strict_modern(request: &Request) -> Action {
    let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    let header = |name: &str| request.headers.get(name).and_then(|v| v.to_str().ok());
    let meta = &body["params"]["_meta"];
    let version = &meta["io.modelcontextprotocol/protocolVersion"];
    if request.method != Method::POST {
        return Action::Head(405, &[]);
    }
    if header("origin").is_some() {
        return Action::Head(403, &[]);
    }
    if header("accept") == Some("application/json") {
        return Action::Head(406, &[]);
    }
    if meta.is_null() {
        return Action::Json(400, err(request, -32602, json!(null)));
    }
    if *version != "2026-07-28" {
        let data = json!({ "supported": ["2026-07-28"], "requested": version });
        return Action::Json(400, err(request, -32022, data));
    }
    if header("mcp-method") != body["method"].as_str() {
        return Action::Json(400, err(request, -32020, json!(null)));
    }
    modern(request)
}

#[test]
fn conforming_modern_server_passes_the_strict_profile() {
    let run = run(strict(plan()), strict_modern);
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), Vec::<&str>::new(), "{:#?}", run.findings);
    let trials = run.findings.steps.iter().filter(|s| s.step == Step::Strict);
    assert_eq!(trials.count(), 10);
}

#[test]
fn strict_profile_reports_rules_that_are_not_enforced() {
    // This server processes every request that it can parse, valid or not.
    let run = run(strict(plan()), |request| match request.method {
        Method::POST => modern(request),
        _ => Action::Open(""),
    });
    assert_eq!(run.outcome, Outcome::Ok);
    let mut violated = run.violated();
    violated.sort_unstable();
    assert_eq!(
        violated,
        [
            "http.get_delete_405",
            "http.origin_403",
            "ver.meta_400",
            "ver.mismatch_400",
            "ver.unsupported_400"
        ]
    );
}

/// A legacy server that enforces every rule of 2025-11-25.
pub(super) fn strict_legacy(request: &Request) -> Action {
    let header = |name: &str| request.headers.get(name).and_then(|v| v.to_str().ok());
    let method = name_of(request);
    match method.as_str() {
        "GET" => Action::Head(405, &[]),
        "DELETE" => Action::Head(200, &[]),
        "initialize" if version_of(request) == "2099-01-01" => {
            let result = json!({ "protocolVersion": "2025-11-25", "capabilities": {},
                "serverInfo": { "name": "everything", "version": "2" } });
            Action::Session("s-2", ok(request, result))
        }
        "parallax/unknown" => Action::Json(200, err(request, -32601, json!(null))),
        _ if header("origin").is_some() => Action::Head(403, &[]),
        _ if header("accept") == Some("application/json") => Action::Head(406, &[]),
        _ if header("mcp-session-id").is_some_and(|id| id != "s-1") => Action::Head(404, &[]),
        _ if header("mcp-protocol-version") == Some("1900-01-01") => Action::Head(400, &[]),
        _ => legacy(request),
    }
}

#[test]
fn conforming_legacy_server_passes_the_strict_profile() {
    let run = run(strict(plan()), strict_legacy);
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), Vec::<&str>::new(), "{:#?}", run.findings);
    // The session opened by the unknown-version trial is closed too.
    let deletes = run.requests.iter().filter(|r| r.method == Method::DELETE);
    let closed: Vec<_> = deletes
        .map(|r| r.headers["mcp-session-id"].clone())
        .collect();
    assert_eq!(closed, ["s-2", "s-1"]);
}

fn version_of(request: &Request) -> Value {
    let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
    body["params"]["protocolVersion"].clone()
}

/// See 2025-11-25 basic/lifecycle, "Version Negotiation".
#[test]
fn unknown_version_must_be_answered_with_a_supported_one() {
    let echoed = run(strict(plan()), |request| {
        match version_of(request).as_str() {
            Some("2099-01-01") => {
                let result = json!({ "protocolVersion": "2099-01-01", "capabilities": {},
                "serverInfo": { "name": "echo", "version": "1" } });
                Action::Json(200, ok(request, result))
            }
            _ => strict_legacy(request),
        }
    });
    assert_eq!(echoed.violated(), ["init.version_echo"]);
    let refused = run(strict(plan()), |request| {
        match version_of(request).as_str() {
            Some("2099-01-01") => Action::Json(200, err(request, -32602, json!(null))),
            _ => strict_legacy(request),
        }
    });
    assert_eq!(refused.violated(), ["init.version_echo"]);
    let reused = run(strict(plan()), |request| {
        match version_of(request).as_str() {
            Some("2099-01-01") => legacy(request),
            _ => strict_legacy(request),
        }
    });
    assert_eq!(reused.violated(), ["init.session_ascii"]);
}

#[test]
fn stream_that_stays_open_after_its_response_is_a_note() {
    let streaming = |stays: bool| {
        move |request: &Request| {
            let action = strict_legacy(request);
            if let Action::Sse(messages, _) = action
                && name_of(request) == "ping"
            {
                return Action::Sse(messages, !stays);
            }
            strict_legacy(request)
        }
    };
    let ends = run(strict(plan()), streaming(false));
    assert_eq!(ends.violated(), Vec::<&str>::new(), "{:#?}", ends.findings);
    let rows = ends.findings.examined(&[].into());
    assert!(rows.iter().any(|(row, _)| row.id == CheckId::SseTerminated));
    let stays = run(strict(plan()), streaming(true));
    assert_eq!(stays.violated(), ["sse.terminated"]);
    let step = stays
        .findings
        .steps
        .iter()
        .rev()
        .find(|s| s.step == Step::Strict);
    let step = step.unwrap();
    assert_eq!(
        step.detail.as_deref(),
        Some("stream termination: the stream is still open 2.0 s after its response")
    );
    assert!(
        step.total_us < 1_000_000,
        "the wait must not count as latency"
    );
    // The check is skipped for a plain JSON response.
    let plain = run(strict(plan()), strict_modern);
    let rows = plain.findings.examined(&[].into());
    assert!(rows.iter().all(|(row, _)| row.id != CheckId::SseTerminated));
}

#[test]
fn unstable_tool_order_is_a_note() {
    let mut requests = 0;
    let run = run(strict(plan()), |request| match name_of(request).as_str() {
        "tools/list" => {
            let mut tools = ["a", "b"];
            if requests > 0 {
                tools.reverse();
            }
            requests += 1;
            let tools = tools.iter().map(|name| {
                json!({ "name": name,
                "inputSchema": { "type": "object" } })
            });
            let result = json!({ "resultType": "complete", "ttlMs": 0, "cacheScope": "private",
                "tools": tools.collect::<Value>() });
            Action::Json(200, ok(request, result))
        }
        _ => strict_modern(request),
    });
    assert_eq!((run.violated(), requests), (vec!["list.order_stable"], 2));
}

#[test]
fn trial_that_hangs_or_resets_does_not_fail_the_probe() {
    let run = run(strict(plan()), |request| {
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        match name_of(request).as_str() {
            "parallax/unknown" => Action::Hang,
            _ if body["params"]["_meta"].is_null() && request.method == Method::POST => {
                Action::Reset
            }
            _ => strict_modern(request),
        }
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), ["ver.method_404", "ver.meta_400"]);
}

/// A 429 stops the trials and is not evaluated as the response to one.
#[test]
fn rate_limit_stops_trials() {
    let mut requests = 0;
    let run = run(strict(plan()), |request| {
        let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
        let is_trial = body["params"]["_meta"]["io.modelcontextprotocol/protocolVersion"]
            == "1900-01-01"
            || requests > 0;
        if is_trial {
            requests += 1;
            return Action::Head(429, &[("retry-after", "60")]);
        }
        strict_modern(request)
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), Vec::<&str>::new());
    assert_eq!(requests, 1);
}

#[test]
fn subscription_without_acknowledgement_degrades() {
    let mut plan = plan();
    plan.subscribe = true;
    let run = run(plan, |request| match name_of(request).as_str() {
        "subscriptions/listen" => {
            Action::Json(200, ok(request, json!({ "resultType": "complete" })))
        }
        _ => modern(request),
    });
    let checks = vec![CheckId::SubAck];
    assert_eq!(run.outcome, Outcome::Degraded { checks });
}
