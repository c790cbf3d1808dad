//! The `GET` stream that stays open during later requests.

use super::*;

/// The `legacy` server, with or without a session id.
fn server(request: &Request, has_session: bool) -> Action {
    let mut request = request.clone();
    if name_of(&request) == "server/discover" {
        return Action::Head(404, &[]);
    }
    let session = http::HeaderValue::from_static("s-1");
    request.headers.insert("mcp-session-id", session);
    if name_of(&request) == "GET" {
        return Action::Open("");
    }
    let action = legacy(&request);
    if let (Action::Session(_, body), false) = (&action, has_session) {
        return Action::Json(200, body.clone());
    }
    action
}

fn blocking(method: &'static str, has_session: bool) -> impl Fn(&Request) -> Action {
    move |request| {
        let action = server(request, has_session);
        if name_of(request) == method {
            return Action::Blocked(Box::new(action));
        }
        action
    }
}

#[test]
fn blocked_request_breaks_the_clients_that_open_the_stream() {
    for method in ["ping", "tools/list", "tools/call"] {
        let stateless = run(call_plan(), blocking(method, false));
        stateless.assert_degraded(CheckId::SseIdle, &[Client::TypeScript]);
        let sent = stateless.sent();
        assert_eq!(sent.iter().filter(|name| *name == method).count(), 1);
        // The Python client opens the stream too if there is a session.
        let stateful = run(call_plan(), blocking(method, true));
        assert_eq!(stateful.failure().1, Reason::McpSseStalled);
        assert_eq!(stateful.sent().last().unwrap(), "DELETE");
    }
}

#[test]
fn late_response_may_be_slow_if_the_stream_did_not_block_earlier_requests() {
    for (method, may_be_slow) in [("ping", false), ("tools/call", true)] {
        let run = run(call_plan(), blocking(method, false));
        let detail = run.assert_degraded(CheckId::SseIdle, &[Client::TypeScript]);
        assert_eq!(detail.contains("slow"), may_be_slow, "{detail}");
    }
}

#[test]
fn blocking_is_found_if_one_step_may_use_the_whole_timeout() {
    let mut plan = plan();
    plan.total_timeout = plan.step_timeout;
    run(plan, blocking("ping", false)).assert_degraded(CheckId::SseIdle, &[Client::TypeScript]);
}

#[test]
fn request_that_hangs_without_the_stream_too_is_a_timeout() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "tools/list" => Action::Hang,
        _ => server(request, false),
    });
    assert_eq!(run.failure(), (Step::ToolsList, Reason::HttpTimeoutHeaders));
    assert!(!run.violated().contains(&"sse.idle"));
}

#[test]
fn rejection_is_attributed_to_the_stream_only_if_it_persists() {
    let rejecting = |methods: &'static [&'static str]| {
        let mut left = methods.to_vec();
        move |request: &Request| {
            if left
                .first()
                .is_some_and(|method| *method == name_of(request))
            {
                left.remove(0);
                return Action::Head(409, &[]);
            }
            server(request, false)
        }
    };
    let busy = run(plan(), rejecting(&["ping", "tools/list"]));
    busy.assert_degraded(CheckId::SseIdle, &[Client::TypeScript]);
    for methods in [&["tools/list"][..], &["ping", "tools/list", "tools/list"]] {
        let failing = run(plan(), rejecting(methods));
        assert_eq!(failing.failure(), (Step::ToolsList, Reason::Client4xx));
    }
}

#[test]
fn failures_of_the_stream_itself_are_harmless_and_cause_little_delay() {
    let actions: [fn() -> Action; 8] = [
        || Action::Head(405, &[]),
        || Action::Head(401, &[]),
        || Action::Head(429, &[("retry-after", "60")]),
        || Action::Text(200, "text/html", "<html>"),
        || Action::Stream("retry: 30000\ndata: nonsense\n\n".to_owned()),
        || Action::Cut(""),
        || Action::Reset,
        || Action::Hang,
    ];
    for action in actions {
        let run = run(plan(), |request| match name_of(request).as_str() {
            "GET" => action(),
            _ => legacy(request),
        });
        assert_eq!((&run.outcome, run.violated()), (&Outcome::Ok, vec![]));
        assert_eq!(run.findings.retry_after, None);
        let steps = &run.findings.steps;
        assert!(steps.iter().all(|step| step.total_us < 100_000));
        let counted: u32 = steps.iter().map(|step| step.exchanges).sum();
        assert_eq!(counted as usize, run.requests.len());
    }
}

#[test]
fn the_wait_for_a_silent_stream_is_not_timed() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "GET" => Action::Hang,
        _ => legacy(request),
    });
    let mut steps = run.findings.steps.iter();
    let step = steps.find(|it| it.step == Step::Initialized).unwrap();
    assert_eq!((step.exchanges, step.untimed_exchanges), (2, 1));
    assert!(step.total_us < 50_000, "{step:?}");
    assert!(run.findings.untimed >= Duration::from_millis(40));
}

#[test]
fn stream_is_not_opened_if_no_client_would_open_it() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "notifications/initialized" => Action::Head(200, &[]),
        _ => server(request, false),
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert!(!run.sent().contains(&"GET".to_owned()));
}

#[test]
fn response_on_the_stream_breaks_python() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "tools/list" => {
            let response = ok(request, json!({ "tools": [] }));
            Action::OnStream(format!("data: {response}\n\n"))
        }
        _ => server(request, true),
    });
    run.assert_degraded(CheckId::HttpContentType, &[Client::Python]);
}

/// Probes a server whose responses state these numbers of remaining requests.
fn run_with_quota(session: Option<&'static str>, remaining: &[u32]) -> Run {
    let mut remaining = remaining.iter();
    let plan = Plan {
        era: EraPolicy::Legacy,
        ..plan()
    };

    run(plan, |request| {
        let (status, body) = match (name_of(request).as_str(), server(request, false)) {
            (_, Action::Json(status, body)) => (status, body.to_string()),
            ("notifications/initialized", _) => (202, String::new()),
            (_, action) => return action,
        };
        let quota = remaining
            .next()
            .map(|left| format!("limit=20, remaining={left}, reset=900"));
        let mut headers = vec![("content-type", "application/json".to_owned())];
        headers.extend(session.map(|session| ("mcp-session-id", session.to_owned())));
        headers.extend(quota.map(|quota| ("ratelimit", quota)));
        Action::Raw(status, headers, body.into_bytes(), true)
    })
}

#[test]
fn the_stream_outlasts_the_session_if_a_rate_limit_may_count_its_abortion() {
    const PYTHON: &str = "0123456789abcdef0123456789abcdef";
    let (failures, everything) = (&[19, 19, 18][..], &[19, 18, 16][..]);

    for (session, remaining, deletes_first) in [
        ("s-1", &[][..], false),
        ("s-1", failures, true),
        ("s-1", everything, true),
        (PYTHON, failures, true),
        (PYTHON, everything, false),
    ] {
        let run = run_with_quota(Some(session), remaining);
        assert_eq!(
            (run.outcome.clone(), run.sent().pop().unwrap()),
            (Outcome::Ok, "DELETE".to_owned())
        );
        let expected = run.requests.len() - usize::from(!deletes_first);
        assert_eq!(
            run.sent_before_abort,
            Some(expected),
            "{session} {remaining:?}"
        );
    }
}

#[test]
fn a_stream_that_only_an_abortion_can_end_is_not_opened_if_that_counts() {
    for (remaining, is_opened) in [([19, 19], false), ([19, 18], true)] {
        let sent = run_with_quota(None, &remaining).sent();
        assert_eq!(sent.contains(&"GET".to_owned()), is_opened, "{remaining:?}");
    }
}
