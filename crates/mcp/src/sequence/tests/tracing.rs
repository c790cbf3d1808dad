//! Trace context propagation, which lets servers attach their spans to the probe's trace.

use model::TraceId;

use super::*;

/// `traceparent` is an unprefixed key in `_meta` (SEP-414).
#[test]
fn each_request_carries_the_span_of_its_step() {
    let trace = TraceId::new(0x0af7_6519_16cd_43dd_8448_eb21_1c80_319c);
    type Server = fn(&Request) -> Action;
    for (server, known) in [(modern as Server, Era::Modern), (legacy, Era::Legacy)] {
        let mut traced = call_plan();
        traced.trace = Some(trace);
        let run = run(traced, server);
        assert_eq!(run.findings.era, Some(known));
        assert_eq!(run.outcome, Outcome::Ok);
        assert!(run.requests.iter().all(|request| header(request).is_none()));
        let mut traced_requests = 0;
        let first: Value = serde_json::from_slice(&run.requests[0].body).unwrap();
        assert_eq!(first["params"]["_meta"]["traceparent"], trace.parent(0));
        for request in run.requests[1..]
            .iter()
            .filter(|r| r.method == Method::POST)
        {
            let body: Value = serde_json::from_slice(&request.body).unwrap();
            let parent = body["params"]["_meta"]["traceparent"].as_str().unwrap();
            let steps = run.findings.steps.iter().enumerate();
            let of_method = steps.filter(|(_, step)| step.step.method() == body["method"].as_str());
            let mut spans = of_method.map(|(at, _)| trace.parent(at + 1));
            assert!(spans.any(|span| span == parent), "{body}");
            traced_requests += 1;
        }
        assert!(traced_requests >= 3, "{traced_requests}");
    }
}

fn header(request: &Request) -> Option<&str> {
    Some(request.headers.get("traceparent")?.to_str().unwrap())
}

#[expect(
    clippy::disallowed_methods,
    reason = "the start of the simulated clock"
)]
fn run_with_header(mut plan: Plan, server: impl FnMut(&Request) -> Action) -> Run {
    plan.trace = Some(TraceId::new(7));
    plan.sends_trace_header = true;

    let now = Instant::now();
    let sequence = Sequence::new(plan, now);
    run_sequence(sequence, now, server, |_, _, _| false)
}

#[test]
fn the_header_names_the_same_span_as_the_body() {
    for server in [modern as fn(&Request) -> Action, legacy] {
        let run = run_with_header(call_plan(), server);
        assert_eq!(run.outcome, Outcome::Ok);

        for request in &run.requests {
            let parent = header(request).unwrap();
            if request.method == Method::POST {
                let body: Value = serde_json::from_slice(&request.body).unwrap();
                assert_eq!(body["params"]["_meta"]["traceparent"], parent);
            }
        }
    }
}

#[test]
fn the_header_does_not_follow_a_redirect_to_another_origin() {
    let mut plan = plan();
    plan.url = "http://h.example/mcp".parse().unwrap();
    let run = run_with_header(plan, |request| match request.url.scheme() {
        "http" => Action::Head(308, &[("location", "https://h.example/mcp")]),
        _ => modern(request),
    });

    let is_redirected = |request: &Request| request.url.scheme() == "https";
    assert!(run.requests.iter().any(is_redirected));
    for request in &run.requests {
        assert_eq!(header(request).is_none(), is_redirected(request));
    }
}
