//! Each tool's latency, from the agents' results to every place that shows it.

use std::time::Duration;

use model::MonitorId;
use rpc::v1;
use serde_json::{Value, json};
use support::member::Member;
use support::mesh::Coordinator;
use support::wait;

use super::network_findings::print_status;
use super::{Browser, read};

const MINUTE_US: u64 = 60_000_000;

/// Uploads 16 minutes of probes. In the last 8, `search` is 700 ms slower.
async fn upload(member: &Member, generation: u64, times_calls: bool) {
    let records = (1..=16).map(|minute| {
        let search_us = if minute > 8 { 800_000 } else { 100_000 };
        let mut timing = v1::ProbeTiming {
            round_trip_us: Some(1000),
            network_us: Some(4000),
            server_us: Some(search_us + 50_000),
            ..Default::default()
        };
        if times_calls {
            let calls = [("fetch", 40_000), ("search", search_us)];
            timing.calls.extend(calls.map(|(tool, us)| v1::CallTiming {
                tool: tool.into(),
                us,
            }));
        }

        let outcome = v1::ProbeOutcome {
            monitor_id: "docs".into(),
            generation,
            slot: minute,
            started_at_us: minute * MINUTE_US,
            kind: v1::OutcomeKind::Ok.into(),
            total_us: u64::from(search_us) + 60_000,
            timing: Some(timing),
            ..Default::default()
        };
        v1::Record {
            kind: Some(v1::record::Kind::Outcome(outcome)),
            ..Default::default()
        }
    });
    let slice = v1::Slice {
        lane: "docs".parse::<MonitorId>().unwrap().lane().into(),
        first_seq: 0,
        records: records.collect(),
    };
    member.upload(slice, 16 * MINUTE_US + 1_000_000).await;
}

async fn assert_tool_is_named(coordinator: &Coordinator) {
    let status = async || coordinator.status("docs").await;
    let is_named = |status: &Value| status["tool_latency"][1]["slow"] == true;
    let status = wait::value(30, "the slow tool", status, is_named).await;
    assert_eq!(
        status["tool_latency"][0],
        json!({ "tool": "fetch", "current_ms": 40.0, "usual_ms": 40.0, "slow": false })
    );

    let printed = print_status(coordinator, &["docs"]).await;
    let is_row = |line: &str| line.contains("search") && line.contains("800 ms (slow)");
    assert!(printed.lines().any(is_row), "{printed}");

    let browser = Browser::log_in(coordinator, &coordinator.key).await;
    let page = browser
        .until("/ui/monitors/docs?tab=latency", "Latency by tool")
        .await;
    for text in [
        r#"data-label="Usually">100 ms"#,
        r#"data-label="Now">800 ms"#,
        "previous period has no stored",
    ] {
        assert!(page.contains(text), "{text}: {page}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_tool_is_named_before_and_after_a_restart() {
    let coordinator = Coordinator::start().await;
    let folder = tempfile::tempdir().unwrap();
    let mut members = Vec::new();
    for region in ["eu", "us"] {
        let token = coordinator.token_at(region, region, region).await;
        members
            .push(Member::enrol(coordinator.bound.grpc, &token, &folder.path().join(region)).await);
    }
    let spec = json!({ "url": "http://127.0.0.1:9/mcp", "interval": "1m" });
    coordinator.put("docs", &spec).await;

    // A new monitor cannot have a backlog of results, but one from before a restart can.
    let coordinator = coordinator.stop().await.start().await;
    let streams = [members[0].connect().await, members[1].connect().await];
    let status = async || coordinator.status("docs").await;
    let is_assigned = |status: &Value| status["witnesses"]["assigned"] == 2;
    let status = wait::value(30, "two agents", status, is_assigned).await;
    let generation = status["generation"].as_u64().unwrap();
    let change = telemetry::clock::wall() - Duration::from_secs(450);
    upload(&members[0], generation, true).await;
    // Like an agent of release 0.6.0.
    upload(&members[1], generation, false).await;
    assert_tool_is_named(&coordinator).await;

    let compared = read(
        &coordinator,
        &format!("monitors/docs/tool-latency?from={change}"),
    )
    .await;
    for (period, expected) in [("period", 800.0), ("previous", 100.0)] {
        let median = compared["tools"][1][period]["p50_ms"].as_f64().unwrap();
        assert!((median - expected).abs() < 1.0, "{compared:#}");
    }
    let expired = read(
        &coordinator,
        "monitors/docs/tool-latency?from=2020-01-01T00:00:00Z",
    )
    .await;
    assert!(
        expired["notes"].to_string().contains("stored for 48 hours"),
        "{expired:#}"
    );

    drop(streams);
    let coordinator = coordinator.stop().await.start().await;
    assert_tool_is_named(&coordinator).await;
    coordinator.stop().await;
}
