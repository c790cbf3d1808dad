//! Each region's phases, from an agent's probe to the status and the monitor's page.

use serde_json::json;
use support::mesh::{Agent, Coordinator};
use testbed::server::{Dialect, Options, Server};

use super::{Browser, read};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delay_of_a_server_is_shown_as_server_time() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    server.script(|script| script.delay_ms = 100);
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    coordinator.until_connected("eu-1").await;
    let spec = json!({ "url": server.url(), "interval": "10s" });
    coordinator.put("docs", &spec).await;
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    let chart = "Median time of the chosen phase";
    browser.until("/ui/monitors/docs?phase=server", chart).await;

    let listed = read(&coordinator, "statuses?detail=true").await;
    for status in [
        &coordinator.status("docs").await,
        &listed["statuses"][0]["detail"],
    ] {
        let phases = status["regions"][0]["phases"].as_object().unwrap();
        // The URL has an IP address and no TLS.
        assert_eq!(
            Vec::from_iter(phases.keys()),
            ["connect", "network", "server"]
        );
        assert!(
            phases["server"]["p50_ms"].as_f64() >= Some(100.0),
            "{status}"
        );
    }
    let raw = coordinator
        .call("GET", "/api/v1/monitors/docs/status", "")
        .await;
    assert_eq!(raw.body.matches(r#""regions":"#).count(), 1);

    let page = browser.page("/ui/monitors/docs?phase=tls").await;
    assert!(page.contains(r#"<rect class="network""#) && !page.contains(chart));
    assert!(page.contains("TLS time by region") && page.contains("no measurements"));
    let summary = browser.page("/ui/monitors/docs?percentile=99").await;
    assert!(summary.contains("Where the time goes") && summary.contains("Uptime"));
    assert!(summary.contains(r#"aria-current="page">p99<"#), "{summary}");
    let refused = browser.get("/ui/monitors/docs?percentile=42").await;
    assert!(refused.status == 400 && refused.body.contains("percentile: must be"));
    let refused = browser.get("/ui/monitors/docs?phase=wait").await;
    assert!(refused.status == 400 && refused.body.contains("phase: must be one of dns"));
}
