use model::Transport;
use serde_json::json;

use super::*;

const URL: &str = "https://h.example/mcp";
const DAY: u64 = 86_400;

fn report(reason: Option<&str>) -> Report {
    let outcome = reason.map_or(
        json!({ "kind": "ok" }),
        |reason| json!({ "kind": "failed", "step": "initialize", "phase": "wait", "reason": reason }),
    );
    let report = json!({
        "schema_version": 1, "url": URL, "started_at": "", "summary": "", "steps": [],
        "outcome": outcome, "checks": [], "total_us": 0, "own_us": 0,
    });
    serde_json::from_value(report).unwrap()
}

/// Probes every 10 s. Every probe after the first fails if there is a `reason`. Returns the seconds
/// at which a probe detects the era.
fn detections(revision: Revision, reason: Option<&str>, seconds: u64) -> Vec<u64> {
    let start = tokio::time::Instant::now().into_std();
    let transport = Transport::StreamableHttp;
    let record = EraRecord {
        revision,
        transport,
    };
    let (first, later) = (report(None), report(reason));
    let mut memory = EraMemory::new(1);

    let probe = |second: &u64| {
        let now = start + Duration::from_secs(*second);
        let known = memory.start_probe(URL, EraPolicy::Auto, now);
        let report = if *second == 0 { &first } else { &later };
        let negotiated = report.outcome.reason().is_none().then_some(record);
        memory.finish_probe(URL, EraPolicy::Auto, report, negotiated, now);
        known.is_none()
    };
    (0..=seconds).step_by(10).filter(probe).collect()
}

#[test]
fn era_is_detected_once_a_day() {
    for reason in [None, Some("tcp_refused"), Some("rate_limited")] {
        let found = detections(Revision::V2025_11_25, reason, 2 * DAY);
        assert_eq!(found, [0, DAY, 2 * DAY], "{reason:?}");
    }
}

#[test]
fn old_server_is_remembered_while_it_is_unreachable_or_frozen() {
    for reason in [None, Some("tcp_refused"), Some("http_timeout_headers")] {
        assert_eq!(detections(Revision::V2025_03_26, reason, 2 * DAY), [0]);
    }
}

#[test]
fn failing_handshake_causes_ever_rarer_detections() {
    let modern = detections(Revision::V2026_07_28, Some("server_5xx"), 600);
    assert_eq!(modern, [0, 20, 50, 90, 170, 330]);

    for revision in [Revision::V2025_11_25, Revision::V2025_03_26] {
        for reason in ["server_5xx", "not_found", "forbidden"] {
            assert_eq!(
                detections(revision, Some(reason), 3600),
                [0, 610, 1210, 2410]
            );
        }
    }
}
