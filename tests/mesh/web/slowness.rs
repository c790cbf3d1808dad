//! A slow server, from the agents' results to every place that shows it.

use model::MonitorId;
use rpc::v1;
use serde_json::{Value, json};
use support::member::Member;
use support::mesh::Coordinator;
use support::wait;

use super::network_findings::print_status;
use super::{Browser, read};

const SECOND_US: u64 = 1_000_000;

/// Uploads a probe for every second. The first 20 take 125 ms, and the last 10 take 900 ms.
async fn upload(member: &Member, generation: u64) {
    let records = (1..=30).map(|second| {
        let outcome = v1::ProbeOutcome {
            monitor_id: "docs".into(),
            generation,
            slot: second,
            started_at_us: second * SECOND_US,
            kind: v1::OutcomeKind::Ok.into(),
            total_us: if second > 20 { 900_000 } else { 125_000 },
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
    member.upload(slice, 31 * SECOND_US).await;
}

async fn assert_regions_are_slow(coordinator: &Coordinator) {
    let slow = json!({ "current_ms": 900.0, "usual_ms": 125.0 });
    let listed = read(coordinator, "statuses?region=eu").await;
    assert_eq!(listed["statuses"][0]["slow_regions"], json!({ "eu": slow }));

    for args in [&[][..], &["docs"]] {
        let printed = print_status(coordinator, args).await;
        assert!(printed.contains("eu: 900 ms, usually 125 ms"), "{printed}");
    }

    let browser = Browser::log_in(coordinator, &coordinator.key).await;
    let page = browser.page("/ui/monitors/docs").await;
    assert!(page.contains("900 ms, usually 125 ms"), "{page}");
    let headline = super::headline(&page);
    assert!(headline.contains("900 ms, usually 125 ms"), "{headline}");
    let (_, banner) = page.split_once(r#"id="verdict""#).unwrap();
    let (banner, _) = banner.split_once("</section>").unwrap();
    assert_eq!(banner.matches("usually").count(), 1, "{banner}");
    let overview = browser.page("/ui").await;
    assert!(overview.contains("usually 125 ms"), "{overview}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn slow_regions_have_the_same_figures_everywhere() {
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
    let assigned = wait::value(30, "two agents", status, is_assigned).await;
    for member in &members {
        upload(member, assigned["generation"].as_u64().unwrap()).await;
    }

    let is_slow = |status: &Value| status["slow_regions"]["us"].is_object();
    wait::value(10, "slow regions", status, is_slow).await;
    assert_regions_are_slow(&coordinator).await;

    drop(streams);
    coordinator.stop().await;
}
