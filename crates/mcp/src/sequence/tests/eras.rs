//! Era negotiation, its fallbacks and its timeouts.

use super::*;

#[test]
fn cached_legacy_era_skips_discover() {
    let mut plan = plan();
    plan.known = Some(EraRecord {
        revision: Revision::V2025_11_25,
        transport: Transport::StreamableHttp,
    });
    assert_eq!(run(plan, legacy).sent()[0], "initialize");
}

#[test]
fn switches_era_when_cached_legacy_server_becomes_modern() {
    let mut plan = plan();
    plan.known = Some(EraRecord {
        revision: Revision::V2025_11_25,
        transport: Transport::StreamableHttp,
    });
    let run = run(plan, |request| match name_of(request).as_str() {
        "initialize" => {
            let data = json!({ "supported": ["2026-07-28"], "requested": "2025-11-25" });
            Action::Json(400, err(request, -32022, data))
        }
        _ => modern(request),
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.sent(), ["initialize", "server/discover", "tools/list"]);
    assert_eq!(run.findings.era, Some(Era::Modern));
}

/// The failure that triggered renegotiation is discarded once renegotiation succeeds.
#[test]
fn failure_after_renegotiation_is_reported_as_itself() {
    let mut plan = plan();
    plan.known = Some(EraRecord {
        revision: Revision::V2025_11_25,
        transport: Transport::StreamableHttp,
    });
    let run = run(plan, |request| match name_of(request).as_str() {
        "initialize" => Action::Json(400, err(request, -32600, json!(null))),
        "tools/list" => Action::Reset,
        _ => modern(request),
    });
    assert_eq!(run.failure(), (Step::ToolsList, Reason::TcpReset));
}

#[test]
fn configured_era_disables_fallback() {
    let mut plan = plan();
    plan.era = EraPolicy::Modern;
    assert_eq!(
        run(plan.clone(), legacy).failure(),
        (Step::Discover, Reason::McpVersionUnsupported)
    );
    plan.era = EraPolicy::Legacy;
    let only_modern = run(plan, |request| {
        Action::Json(
            400,
            err(request, -32022, json!({ "supported": ["2026-07-28"] })),
        )
    });
    assert_eq!(
        only_modern.failure(),
        (Step::Initialize, Reason::McpVersionUnsupported)
    );
    assert_eq!(only_modern.sent(), ["initialize"]);
}

/// In the `request-metadata` conformance test, the server lists the version that it just rejected.
#[test]
fn rejected_version_is_retried_exactly_once() {
    let mut attempts = 0;
    let once = run(known_modern(plan()), |request| {
        attempts += 1;
        if attempts == 1 {
            Action::Json(
                400,
                err(request, -32022, json!({ "supported": ["2026-07-28"] })),
            )
        } else {
            modern(request)
        }
    });
    assert_eq!(once.outcome, Outcome::Ok);
    assert_eq!(once.findings.steps[0].exchanges, 2);
    let always = run(plan(), |request| {
        Action::Json(
            400,
            err(request, -32022, json!({ "supported": ["2026-07-28"] })),
        )
    });
    assert_eq!(
        always.failure(),
        (Step::Discover, Reason::McpVersionUnsupported)
    );
    assert_eq!(
        always.sent(),
        ["initialize", "server/discover", "server/discover"]
    );
}

#[test]
fn missing_endpoint_is_not_found_after_three_requests() {
    let run = run(plan(), |_| {
        Action::Text(404, "text/html", "<html>no</html>")
    });
    assert_eq!(run.failure(), (Step::Initialize, Reason::NotFound));
    assert_eq!(run.sent(), ["initialize", "GET", "server/discover"]);
    assert_eq!(
        discover_detail(&run),
        "not a modern-era response: 404 Not Found"
    );
}

/// Returns the detail text of the first step.
fn discover_detail(run: &Run) -> &str {
    run.findings.steps[0].detail.as_deref().unwrap_or_default()
}

#[test]
fn discover_detail_says_legacy_server_after_successful_initialize() {
    assert_eq!(discover_detail(&run(plan(), legacy)), "legacy server");
}

/// The short body timeout of the rejection must not apply to the retry.
#[test]
fn retry_with_another_revision_gets_the_step_timeout() {
    let mut requests = 0;
    let listed = run(known_modern(plan()), |request| {
        requests += 1;
        match (requests, modern(request)) {
            (1, _) => {
                let data = json!({ "supported": ["2026-07-28"] });
                Action::Json(400, err(request, -32022, data))
            }
            (2, Action::Json(_, answer)) => Action::Late(vec![answer]),
            (_, action) => action,
        }
    });
    assert_eq!(listed.outcome, Outcome::Ok, "{:#?}", listed.findings);
}

#[test]
fn legacy_server_that_fails_on_discover_is_ok_with_a_note() {
    for failure in [|| Action::Hang, || Action::Head(500, &[])] {
        let run = run(plan(), |request| match name_of(request).as_str() {
            "server/discover" => failure(),
            _ => legacy(request),
        });
        assert_eq!(run.outcome, Outcome::Ok);
        assert_eq!(run.violated(), ["era.answered"]);
        assert_eq!(run.sent().last().map(String::as_str), Some("DELETE"));
    }
}

/// The two timeouts are equal with `parallax probe --timeout 10s` and when Prometheus scrapes
/// `/probe`.
#[test]
fn hanging_discover_leaves_time_for_initialize() {
    let mut plan = plan();
    plan.total_timeout = plan.step_timeout;
    let run = run(plan, |request| match name_of(request).as_str() {
        "server/discover" => Action::Hang,
        _ => legacy(request),
    });
    assert_eq!(run.outcome, Outcome::Ok);
}

#[test]
fn reports_discover_when_both_eras_hang() {
    let run = run(plan(), |_| Action::Hang);
    assert_eq!(run.failure(), (Step::Discover, Reason::HttpTimeoutHeaders));
    assert_eq!(run.steps(), ["initialize", "discover"]);
}

#[test]
fn refused_connection_does_not_trigger_fallback() {
    let run = run(plan(), |_| Action::Refuse);
    assert_eq!(run.requests.len(), 1);
    assert_eq!(run.failure(), (Step::Discover, Reason::TcpRefused));
    assert_eq!(run.violated(), ["net.tcp"]);
}

#[test]
fn renegotiates_when_cached_transport_is_stale() {
    let mut plan = plan();
    plan.known = Some(EraRecord {
        revision: Revision::V2024_11_05,
        transport: Transport::HttpSse,
    });
    let run = run(plan, |request| match name_of(request).as_str() {
        "GET" => Action::Head(405, &[]),
        _ => modern(request),
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(
        run.sent(),
        ["GET", "initialize", "server/discover", "tools/list"]
    );
}

#[test]
fn only_a_newer_revision_gets_the_advice_to_upgrade() {
    for (offered, is_newer) in [
        ("2031-01-01", true),
        ("2020-01-01", false),
        ("draft", false),
    ] {
        let run = run(plan(), |request| {
            Action::Json(400, err(request, -32022, json!({ "supported": [offered] })))
        });

        assert!(matches!(run.outcome, Outcome::Failed(_)));
        assert_eq!(
            discover_detail(&run).contains("upgrade Parallax"),
            is_newer,
            "{:#?}",
            run.findings
        );
    }
}
