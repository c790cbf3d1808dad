use serde_json::{Value, json};

use super::*;

/// Returns a probe of one step with these times in milliseconds.
fn report(outcome: Value, dns: u64, wait: u64) -> Report {
    let total = (dns + wait) * 1000;
    let phases = json!({ "dns": dns * 1000, "wait": wait * 1000 });
    let step = json!({ "step": "tools_list", "exchanges": 1, "warm": false, "total_us": total, "phases_us": phases });
    let mut report = json!({
        "schema_version": 1, "url": "https://a.example/mcp", "started_at": "", "summary": "",
        "checks": [], "total_us": total, "own_us": 0, "steps": [step],
    });
    report["outcome"] = outcome;
    serde_json::from_value(report).unwrap()
}

/// Returns a plan whose limits are all 1 s.
fn plan() -> Plan {
    let mut plan = Plan::new(
        "https://a.example/mcp".parse().unwrap(),
        mcp::ClientInfo::parallax(),
    );
    let limits = json!({ "max_total": "1s", "max_ttfb": "1s", "max_step": { "tools_list": "1s" } });
    plan.expect = serde_json::from_value(limits).unwrap();
    plan
}

fn failed(reason: &str) -> Value {
    json!({ "kind": "failed", "step": "tools_list", "phase": "wait", "reason": reason })
}

/// Returns the kind of outcome and the total time after a stall.
fn after_stall(mut report: Report, start: u64, end: u64) -> (&'static str, u64) {
    let stall = Duration::from_millis(start)..Duration::from_millis(end);
    let lost = LostTime {
        stalls: Vec::from([stall]),
        lookup: None,
    };
    lost.remove_from(&mut report, &plan());
    assert_eq!(
        report.steps[0].phases_us.values().sum::<u64>(),
        report.total_us
    );
    (report.outcome.as_str(), report.total_us / 1000)
}

#[test]
fn a_stall_is_not_latency_but_a_slow_server_is() {
    let ok = || json!({ "kind": "ok" });
    assert_eq!(after_stall(report(ok(), 10, 3040), 50, 3050), ("ok", 50));
    // The server took 5 s, so the stall delayed nothing.
    assert_eq!(after_stall(report(ok(), 10, 5000), 50, 3050), ("ok", 5010));
}

#[test]
fn only_a_limit_that_the_stall_exceeded_is_excused() {
    let slow = || json!({ "kind": "degraded", "checks": ["perf.total", "perf.step", "perf.ttfb"] });
    assert_eq!(after_stall(report(slow(), 0, 1200), 700, 1200), ("ok", 700));
    assert_eq!(
        after_stall(report(slow(), 0, 2000), 1500, 2000),
        ("degraded", 1500)
    );
}

#[test]
fn a_stall_excuses_a_timeout_that_it_mostly_fills_and_never_an_error() {
    for (reason, stall_start, expected) in [
        ("http_timeout_headers", 50, "inconclusive"),
        ("http_timeout_headers", 8000, "failed"),
        ("server_5xx", 50, "failed"),
        ("tcp_refused", 50, "failed"),
    ] {
        let (kind, _) = after_stall(report(failed(reason), 0, 10_000), stall_start, 10_000);
        assert_eq!(kind, expected, "{reason} after {stall_start} ms");
    }
}

#[test]
fn a_lookup_counts_unless_the_canaries_are_slow_too() {
    for (canaries_ms, expected_ms) in [
        (None, 1600),
        (Some(20), 1600),
        (Some(1400), 200),
        (Some(3000), 100),
    ] {
        let mut report = report(json!({ "kind": "ok" }), 1500, 100);
        let lookup = canaries_ms.map(Duration::from_millis);
        LostTime {
            stalls: Vec::new(),
            lookup,
        }
        .remove_from(&mut report, &plan());
        assert_eq!(report.total_us / 1000, expected_ms, "{canaries_ms:?}");
    }
}

#[test]
fn facts_have_the_failure_and_the_times_that_the_probe_measured() {
    let mut report = report(failed("http_timeout_headers"), 2000, 8000);
    report.summary = "the original".to_owned();
    let lost = LostTime {
        stalls: Vec::from([Duration::from_secs(3)..Duration::from_secs(10)]),
        lookup: Some(Duration::from_secs(1)),
    };
    let facts = lost.remove_from(&mut report, &plan());

    assert_eq!(report.outcome.as_str(), "inconclusive");
    assert_eq!(
        (facts.measured_us, facts.stalled_us, facts.lookup_us),
        (10_000_000, 7_000_000, 2_000_000)
    );
    let raw = facts.raw_failure.unwrap();
    assert_eq!(raw.reason(), rpc::v1::Reason::HttpTimeoutHeaders);
    assert_eq!(raw.text, "the original");
}
