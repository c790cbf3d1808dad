//! Detection of buffered progress notifications and of idle streams that are closed.

use super::*;

fn progress(request: &Request) -> Value {
    let body: Value = serde_json::from_slice(&request.body).unwrap();
    json!({ "jsonrpc": "2.0", "method": "notifications/progress",
        "params": { "progressToken": body["params"]["_meta"]["progressToken"], "progress": 1 } })
}

fn server_with_progress(play: impl Fn(Vec<Value>) -> Action) -> impl Fn(&Request) -> Action {
    move |request: &Request| match name_of(request).as_str() {
        "tools/call" => {
            let result = ok(request, json!({ "resultType": "complete", "content": [] }));
            play(vec![progress(request), progress(request), result])
        }
        _ => modern(request),
    }
}

fn asking_for_progress() -> Plan {
    let mut plan = call_plan();
    plan.calls[0].progress = true;
    plan
}

#[test]
fn progress_is_a_violation_only_if_not_requested() {
    let run = run(
        asking_for_progress(),
        server_with_progress(|events| Action::Sse(events, true)),
    );
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), Vec::<&str>::new());
    let rows = run.findings.examined(&[].into());
    assert!(rows.iter().any(|(row, _)| row.id == CheckId::SseUnbuffered));
    let body: Value = serde_json::from_slice(&run.requests[3].body).unwrap();
    let meta = &body["params"]["_meta"];
    assert_eq!(meta["progressToken"], body["id"]);
    assert!(meta["io.modelcontextprotocol/protocolVersion"].is_string());
    // The same notifications are a violation if the plan did not request progress.
    let run = super::run(
        call_plan(),
        server_with_progress(|events| Action::Sse(events, true)),
    );
    assert_eq!(run.violated(), ["sse.no_foreign_notif"]);
}

#[test]
fn detects_progress_buffered_until_the_result() {
    let run = run(asking_for_progress(), server_with_progress(Action::Late));
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), ["sse.unbuffered"]);
}

fn plan_with_idle(idle: u64) -> Plan {
    let mut plan = plan();
    plan.idle = Some(Duration::from_secs(idle));
    plan
}

fn acknowledging(closes: bool) -> impl Fn(&Request) -> Action {
    move |request: &Request| match name_of(request).as_str() {
        "subscriptions/listen" => {
            let ack = json!({ "jsonrpc": "2.0",
                "method": "notifications/subscriptions/acknowledged",
                "params": { "notifications": {}, "_meta": {
                    "io.modelcontextprotocol/subscriptionId": id_of(request) } } });
            Action::Sse(vec![ack], closes)
        }
        _ => modern(request),
    }
}

fn detail(run: &Run) -> String {
    let mut steps = run.findings.steps.iter();
    let step = steps.find(|step| step.step == Step::Subscribe).unwrap();
    // Idle time does not count as latency.
    assert!(step.total_us < 1_000_000, "{}", step.total_us);
    step.detail.clone().unwrap_or_default()
}

#[test]
fn holds_idle_stream_open_for_the_configured_time() {
    // 90 s is longer than the probe's total timeout.
    let good = run(plan_with_idle(90), acknowledging(false));
    assert_eq!(good.outcome, Outcome::Ok, "{:#?}", good.findings);
    assert_eq!(good.violated(), Vec::<&str>::new());
    assert_eq!(detail(&good), "open for 90 s");
    let cut = run(plan_with_idle(90), acknowledging(true));
    assert_eq!(cut.outcome, Outcome::Ok);
    assert_eq!(cut.violated(), ["sse.idle"]);
    assert!(
        detail(&cut).contains("proxy_read_timeout"),
        "{}",
        detail(&cut)
    );
}

#[test]
fn legacy_idle_stream_uses_get_and_is_optional() {
    let with_get = |action: fn() -> Action| {
        move |request: &Request| match name_of(request).as_str() {
            "GET" => {
                assert_eq!(request.headers["mcp-session-id"], "s-1");
                action()
            }
            _ => legacy(request),
        }
    };
    let good = run(plan_with_idle(40), with_get(|| Action::Open(": hello\n\n")));
    assert_eq!(good.outcome, Outcome::Ok, "{:#?}", good.findings);
    assert_eq!(detail(&good), "open for 40 s");
    assert_eq!(good.sent().last().unwrap(), "DELETE");
    let none = run(plan_with_idle(40), with_get(|| Action::Head(405, &[])));
    assert_eq!(
        (none.outcome.clone(), none.violated()),
        (Outcome::Ok, vec![])
    );
    let cut = run(
        plan_with_idle(40),
        with_get(|| Action::Stream(": bye\n\n".to_owned())),
    );
    assert_eq!(cut.violated(), ["sse.idle"]);
}

/// No response is expected on an idle stream, so there is nothing to resume.
#[test]
fn idle_stream_with_event_id_is_not_resumed() {
    let run = run(plan_with_idle(40), |request| {
        match name_of(request).as_str() {
            "GET" => {
                assert!(!request.headers.contains_key("last-event-id"));
                Action::Stream("id: 1\ndata: \n\n".to_owned())
            }
            _ => legacy(request),
        }
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.violated(), ["sse.idle"]);
}

/// The stream may carry requests (2025-11-25 transports, "Listening for Messages from the Server").
#[test]
fn answers_limited_number_of_requests_on_idle_stream() {
    let requests: String = (0..20)
        .map(|n| {
            let method = if n == 0 { "ping" } else { "roots/list" };
            let request = json!({ "jsonrpc": "2.0", "id": format!("s{n}"), "method": method });
            format!("event: message\ndata: {request}\n\n")
        })
        .collect();
    let stream: &'static str = Box::leak(format!("data: nonsense\n\n{requests}").into_boxed_str());
    let run = run(plan_with_idle(40), |request| {
        match name_of(request).as_str() {
            "GET" => Action::Open(stream),
            "response" => Action::Head(202, &[]),
            _ => legacy(request),
        }
    });
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings);
    assert_eq!(detail(&run), "open for 40 s");
    let answers = run.requests.iter().filter(|r| name_of(r) == "response");
    let answers: Vec<Value> = answers
        .map(|request| serde_json::from_slice(&request.body).unwrap())
        .collect();
    assert_eq!(answers.len(), crate::limits::MAX_SERVER_REQUESTS);
    assert_eq!(
        answers[0],
        json!({ "jsonrpc": "2.0", "id": "s0", "result": {} })
    );
    assert_eq!(answers[1]["error"]["code"], -32601);
    assert_eq!(answers[1]["id"], "s1");
}
