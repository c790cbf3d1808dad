//! Network findings, from the agents' results to every place that shows them.

use model::MonitorId;
use rpc::v1;
use serde_json::{Value, json};
use support::member::Member;
use support::mesh::{Agent, Coordinator};
use support::wait;
use testbed::server::{Dialect, Options, Server};

use super::{Browser, read};

const MINUTE_US: u64 = 60_000_000;

/// Uploads 16 minutes of probes. Only the last 8 have the given round trip and retransmissions.
async fn upload(member: &Member, generation: u64, address: &str, fault: (u32, u32)) {
    let records = (1..=16).map(|minute| {
        let (round_trip_ms, retransmits) = if minute > 8 { fault } else { (20, 0) };
        let mut outcome = v1::ProbeOutcome {
            monitor_id: "docs".into(),
            generation,
            slot: minute,
            started_at_us: minute * MINUTE_US,
            kind: v1::OutcomeKind::Ok.into(),
            total_us: 900_000,
            ..Default::default()
        };
        outcome.answerer.get_or_insert_default().address = address.into();
        outcome.detail.get_or_insert_default().text = "A harmless note".into();
        // These matter only to a monitor that requires Claude.
        outcome.dns_facts = Some(v1::DnsFacts {
            has_public_ipv4: true,
            has_public_ipv6: false,
            private_address: vec![127, 0, 1, 9],
        });
        let timing = outcome.timing.get_or_insert_default();
        timing.round_trip_us = Some(round_trip_ms * 1000);
        timing.address = address
            .parse::<std::net::Ipv4Addr>()
            .unwrap()
            .octets()
            .into();
        timing.retransmits = Some(retransmits);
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

/// Returns the output of `parallax status`.
pub(super) async fn print_status(coordinator: &Coordinator, args: &[&str]) -> String {
    let run = coordinator
        .cli()
        .run_args([&["status"], args].concat())
        .await;
    run.assert_status(0).stdout
}

fn seconds(time: &Value) -> i64 {
    let time: jiff::Timestamp = time.as_str().unwrap().parse().unwrap();
    time.as_second()
}

fn assert_page_leads_with_a_finding(page: &str) {
    assert!(!page.contains("Show the paths"), "no agent has a trace");
    let headline = super::headline(page);
    assert!(headline.contains(" from region "), "{headline}");
    assert!(!headline.contains("Degraded") && !page.contains("<b>A harmless note"));
}

/// Returns one field of each finding in a status.
fn column(status: &Value, pointer: &str) -> Value {
    let findings = status["network_findings"].as_array().unwrap().iter();
    findings
        .map(|finding| finding.pointer(pointer).unwrap().clone())
        .collect()
}

/// Starts a coordinator whose monitor `docs` is slow from eu and lossy from ap, and returns its status.
async fn slow_and_lossy(clients: &[&str]) -> (Coordinator, Value) {
    let (coordinator, folder) = (Coordinator::start().await, tempfile::tempdir().unwrap());
    let (mut members, mut streams) = (Vec::new(), Vec::new());
    for region in ["us", "eu", "ap"] {
        let token = coordinator
            .token_at(&format!("{region}-1"), region, region)
            .await;
        let member =
            Member::enrol(coordinator.bound.grpc, &token, &folder.path().join(region)).await;
        streams.push(member.connect().await);
        members.push(member);
    }
    let spec =
        json!({ "url": "http://127.0.0.1:9/mcp", "interval": "1m", "required_clients": clients });
    coordinator.put("docs", &spec).await;
    let status = async || coordinator.status("docs").await;
    let is_assigned = |status: &Value| status["witnesses"]["assigned"] == 3;
    let healthy = wait::value(30, "three agents", status, is_assigned).await;
    assert_eq!(healthy["network_findings"], json!([]));
    assert_eq!(
        read(&coordinator, "statuses").await["statuses"][0]["network_findings"],
        json!([])
    );
    // A new monitor cannot have a backlog of results, but one from before a restart can.
    streams.clear();
    let coordinator = coordinator.stop().await.start().await;
    for member in &members {
        streams.push(member.connect().await);
    }
    let status = async || coordinator.status("docs").await;
    wait::value(30, "three agents again", status, is_assigned).await;
    let generation = healthy["generation"].as_u64().unwrap();
    upload(&members[0], generation, "127.0.1.1", (20, 0)).await;
    upload(&members[1], generation, "127.0.1.2", (420, 0)).await;
    upload(&members[2], generation, "127.0.1.3", (20, 3)).await;
    let found = wait::value(30, "all findings", status, |status: &Value| {
        status["network_findings"][1 + clients.len()].is_object()
    })
    .await;
    drop(streams);
    (coordinator, found)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn api_mcp_metrics_cli_and_page_agree_on_two_findings() {
    let (coordinator, status) = slow_and_lossy(&[]).await;
    for (pointer, expected) in [
        ("/symptom", json!(["loss", "slow_network"])),
        ("/place", json!(["region:ap", "region:eu"])),
        ("/agents", json!([["ap-1"], ["eu-1"]])),
        ("/addresses", json!([["127.0.1.3"], ["127.0.1.2"]])),
        ("/current_ms", json!([null, 420])),
        ("/usual_ms", json!([null, 20])),
        ("/affected_share", json!([0.5, null])),
    ] {
        assert_eq!(column(&status, pointer), expected, "{status:#}");
    }
    for since in column(&status, "/since").as_array().unwrap() {
        assert!(
            (300..600).contains(&(seconds(&status["as_of"]) - seconds(since))),
            "{status:#}"
        );
    }

    let listed = read(&coordinator, "statuses").await;
    let tool = crate::mcp::call(
        &coordinator,
        &coordinator.key,
        "get_status",
        json!({ "monitor": "docs" }),
    );
    let tool = tool.await.unwrap();
    for (pointer, in_tool) in [
        ("/symptom", "/symptom"),
        ("/since", "/since"),
        ("/place", "/untrusted/place"),
    ] {
        assert_eq!(
            column(&listed["statuses"][0], pointer),
            column(&status, pointer)
        );
        assert_eq!(column(&tool, in_tool), column(&status, pointer));
    }

    let metrics = coordinator.call("GET", "/metrics", "").await.body;
    let series = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("parallax_monitor_network_finding"));
    assert_eq!(
        Vec::from_iter(series),
        [
            r#"{monitor="docs",symptom="loss",place="region:ap"} 1"#,
            r#"{monitor="docs",symptom="slow_network",place="region:eu"} 1"#,
        ]
    );

    let printed: Value = print_status(&coordinator, &["docs", "--output", "json"])
        .await
        .parse()
        .unwrap();
    assert_eq!(printed["network_findings"], status["network_findings"]);
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    let page = browser.page("/ui/monitors/docs").await;
    assert_page_leads_with_a_finding(&page);
    for text in [
        page.to_lowercase(),
        print_status(&coordinator, &["docs"]).await,
        print_status(&coordinator, &[]).await,
    ] {
        for title in ["packet loss from region ap", "slow network from region eu"] {
            assert!(text.contains(title), "{text}");
        }
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_are_listed_and_the_rules_of_claude_follow_a_restart_and_an_edit() {
    let (coordinator, status) = slow_and_lossy(&["claude"]).await;
    let private = |status: &Value| {
        let mut findings = status["network_findings"].as_array().unwrap().iter();
        findings
            .find(|finding| finding["symptom"] == "private_address")
            .map(|finding| finding["addresses"].clone())
    };
    for status in [
        &status,
        &read(&coordinator, "statuses").await["statuses"][0],
    ] {
        assert_eq!(private(status), Some(json!(["127.0.1.9"])), "{status:#}");
    }
    let healthy = json!({
        "address": "127.0.1.1", "state": "ok", "reason": null, "since": null, "ok": ["us-1"], "failing": [],
    });
    assert!(
        status["addresses"].as_array().unwrap().contains(&healthy),
        "{status:#}"
    );
    let tool = crate::mcp::call(
        &coordinator,
        &coordinator.key,
        "get_status",
        json!({ "monitor": "docs" }),
    );
    assert_eq!(tool.await.unwrap()["addresses"][0]["state"], "ok");
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    for text in [
        browser.page("/ui/monitors/docs").await,
        print_status(&coordinator, &["docs"]).await,
    ] {
        for words in ["private address in dns", "works from", "127.0.1.1"] {
            assert!(text.to_lowercase().contains(words), "{words}: {text}");
        }
    }

    let spec = json!({ "url": "http://127.0.0.1:9/mcp", "interval": "1m" });
    coordinator.put("docs", &spec).await;
    let status = async || coordinator.status("docs").await;
    wait::value(30, "the finding to end", status, |status: &Value| {
        private(status).is_none()
    })
    .await;
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn round_trip_charts_agree_with_the_findings() {
    let (coordinator, _) = slow_and_lossy(&[]).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    for (agent, caption) in [
        ("eu-1", "last 420 ms · usually 20 ms"),
        (
            "ap-1",
            "last 20 ms · usually 20 ms · loss in 8 of 16 probes",
        ),
        ("us-1", "last 20 ms · usually 20 ms"),
    ] {
        let heading = format!(r#"{agent} <span class="sub">{caption}</span>"#);
        browser
            .until("/ui/monitors/docs?tab=latency", &heading)
            .await;
    }
    coordinator.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn form_traces_the_routes_and_explains_its_rate_limit() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let spec = json!({ "url": server.url(), "interval": "10s", "total_timeout": "5s" });
    coordinator.put("docs", &spec).await;
    coordinator.until_verdict("docs", "up").await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    let (path, form) = ("/ui/monitors/docs", "/ui/monitors/docs/traces");
    assert!(!browser.page(path).await.contains("Network paths"));
    assert!(
        browser
            .submit(form, &[])
            .await
            .contains("New traces were requested")
    );
    let page = browser.until(path, "Trace again").await;
    assert!(
        page.contains(&format!("Route to {}", server.address())),
        "{page}"
    );
    let limited = browser.post(form, &[]).await;
    assert_eq!(limited.status, 429);
    assert!(limited.body.contains("try again in"), "{}", limited.body);
    agent.stop().await;
    coordinator.stop().await;
}
