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
