//! The order of requests while the era is unknown, and the other rules that protect a server.

use super::*;

/// A server like Python's `mcp` 1.9.2, which an unknown method breaks.
fn old(request: &Request) -> Action {
    match name_of(request).as_str() {
        "server/discover" | "parallax/unknown" => panic!("the probe has broken the server"),
        "initialize" => {
            let result = json!({
                "protocolVersion": "2025-03-26", "capabilities": { "tools": {} },
                "serverInfo": { "name": "old", "version": "1.9.2" },
            });
            Action::Session("0123456789abcdef0123456789abcdef", ok(request, result))
        }
        _ => legacy(request),
    }
}

fn both_eras(request: &Request) -> Action {
    match name_of(request).as_str() {
        "initialize" | "DELETE" => legacy(request),
        _ => modern(request),
    }
}

fn knowing_old(transport: Transport) -> Plan {
    let revision = Revision::V2025_03_26;
    Plan {
        known: Some(EraRecord {
            revision,
            transport,
        }),
        ..plan()
    }
}

#[test]
fn old_server_gets_no_unknown_method() {
    let standard = run(plan(), old);
    assert_eq!(standard.outcome, Outcome::Ok);
    assert_eq!(
        standard.steps(),
        ["initialize", "initialized", "ping", "tools_list", "close"]
    );
    assert_eq!(
        standard.violated(),
        ["sess.delete"],
        "its known bug is named"
    );

    let strict = run(
        Plan {
            profile: model::Profile::Strict,
            ..plan()
        },
        old,
    );
    assert!(strict.steps().contains(&"strict"));
}

#[test]
fn old_server_gets_no_modern_request_while_it_is_down() {
    let faults: [fn(&Request) -> Action; 5] = [
        |_| Action::Hang,
        |_| Action::Head(502, &[]),
        |_| Action::Text(404, "text/plain", "no route"),
        |_| Action::Text(200, "text/html", "<html>back soon</html>"),
        |request| Action::Json(200, err(request, -32603, json!(null))),
    ];
    for transport in [Transport::StreamableHttp, Transport::HttpSse] {
        for fault in faults {
            let run = run(knowing_old(transport), fault);
            assert!(matches!(run.outcome, Outcome::Failed(_)));
            assert!(
                !run.sent().contains(&"server/discover".to_owned()),
                "{:?}",
                run.sent()
            );
        }
    }
}

#[test]
fn old_server_can_become_modern() {
    for transport in [Transport::StreamableHttp, Transport::HttpSse] {
        let run = run(knowing_old(transport), modern);
        assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings.steps);
        assert_eq!(run.findings.era, Some(Era::Modern));
    }
}

#[test]
fn server_with_both_eras_is_reported_as_modern_and_keeps_no_session() {
    let run = run(plan(), both_eras);
    assert_eq!(
        run.sent(),
        ["initialize", "server/discover", "tools/list", "DELETE"]
    );
    assert_eq!(run.steps(), ["discover", "tools_list"]);
    assert_eq!(run.findings.era, Some(Era::Modern));
    assert!(!run.requests[1].headers.contains_key("mcp-session-id"));
    assert_eq!(run.requests[3].headers["mcp-session-id"], "s-1");
    assert_eq!(
        run.requests[3].headers["mcp-protocol-version"],
        "2025-11-25"
    );
}

#[test]
fn held_session_is_closed_when_discover_ends_the_probe() {
    let run = run(plan(), |request| match name_of(request).as_str() {
        "server/discover" => Action::Head(429, &[]),
        _ => legacy(request),
    });
    assert_eq!(run.failure(), (Step::Discover, Reason::RateLimited));
    assert_eq!(run.sent(), ["initialize", "server/discover", "DELETE"]);
}

#[test]
fn modern_server_is_probed_however_initialize_fails() {
    let faults: [fn() -> Action; 8] = [
        || Action::Head(429, &[]),
        || Action::Head(503, &[("retry-after", "5")]),
        || Action::Hang,
        || Action::Reset,
        || Action::Head(400, &[]),
        || Action::Head(401, &[]),
        || Action::Head(500, &[]),
        || Action::Text(200, "application/json", "{"),
    ];
    for fault in faults {
        let plan = Plan {
            total_timeout: Plan::STEP_TIMEOUT,
            ..plan()
        };
        let run = run(plan, |request| match name_of(request).as_str() {
            "initialize" => fault(),
            _ => modern(request),
        });
        assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings.steps);
        assert_eq!(run.findings.era, Some(Era::Modern));
    }
}

#[test]
fn detection_does_not_use_up_a_slow_modern_servers_timeout() {
    let plan = Plan {
        total_timeout: Duration::from_secs(5),
        ..plan()
    };
    let run = run(plan, |request| {
        let (Action::Json(_, response) | Action::Session(_, response)) = both_eras(request) else {
            unreachable!("a streamed handshake has no session");
        };
        Action::Late(vec![response])
    });
    assert_eq!(run.outcome, Outcome::Ok, "{:#?}", run.findings.steps);
}

#[test]
fn legacy_server_that_wakes_after_the_first_timeout_is_ok() {
    let mut is_asleep = true;
    let run = run(plan(), |request| {
        if std::mem::take(&mut is_asleep) {
            Action::Hang
        } else {
            legacy(request)
        }
    });
    assert_eq!(run.outcome, Outcome::Ok);
    assert_eq!(run.steps()[..3], ["initialize", "discover", "initialize"]);
}

#[test]
fn delete_waits_only_after_an_open_stream_and_adds_no_latency() {
    assert_eq!(run(plan(), legacy).findings.untimed, Duration::ZERO);

    let run = run(plan(), |request| match name_of(request).as_str() {
        "GET" => Action::Open(""),
        _ => legacy(request),
    });
    assert_eq!(run.findings.untimed, Duration::from_millis(250));
    let close = run.findings.steps.last().unwrap();
    assert_eq!(close.step, Step::Close);
    assert!(close.total_us < 10_000, "{close:?}");
}

#[test]
fn one_proxy_error_does_not_expose_an_old_server() {
    let mut is_starting = true;
    let run = run(plan(), |request| {
        if std::mem::take(&mut is_starting) {
            Action::Head(502, &[])
        } else {
            old(request)
        }
    });
    assert_eq!(run.outcome, Outcome::Ok);
}

#[test]
fn expected_modern_era_is_found_beside_an_old_revision() {
    for mut plan in [plan(), knowing_old(Transport::StreamableHttp)] {
        plan.expect.era = Some(Era::Modern);
        let run = run(plan, |request| match name_of(request).as_str() {
            "initialize" => old(request),
            _ => modern(request),
        });
        assert_eq!(run.outcome, Outcome::Ok);
    }
}
