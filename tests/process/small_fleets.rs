//! Fleets of one to three agents page when their server stops, and only then.

use std::time::Duration;

use serde_json::{Value, json};
use support::http_client::send;
use support::rig::{ALLOW, Canaries, Rig, warnings};

const TRANSITIONS: &str = "monitors/docs/transitions";
/// The longest time from a failure to its page: one interval, and then 60 s from the first failed
/// probe.
const PAGE_SECONDS: u32 = 70;

fn monitor() -> Value {
    json!({ "interval": "10s", "step_timeout": "2s", "total_timeout": "5s" })
}

fn pages(body: &Value) -> Vec<&Value> {
    let all = body["transitions"].as_array().unwrap().iter();
    all.filter(|transition| transition["page"] == true)
        .collect()
}

/// Waits for a page, and checks that it is for an outage that is marked as weak evidence.
async fn assert_pages_on_weak_evidence(rig: &Rig) {
    let body = rig
        .until(TRANSITIONS, PAGE_SECONDS, |body| !pages(body).is_empty())
        .await;
    assert_eq!(pages(&body)[0]["verdict"], "outage", "{body:#}");
    let status = rig.get("monitors/docs/status").await;
    assert_eq!(status["verdict"], "outage", "{status:#}");
    assert_eq!(status["reason"], "tcp_refused", "{status:#}");
    assert!(
        status["flags"]
            .as_array()
            .unwrap()
            .contains(&json!("weak_quorum")),
        "{status:#}"
    );
    assert!(
        status["why"].as_str().unwrap().contains("weak evidence"),
        "{status:#}"
    );
    // The shipped alert rules read these series.
    let metrics = send(rig.http, &rig.key(), "GET", "/metrics", "").await.body;
    for series in [
        r#"parallax_monitor_state{monitor="docs",state="outage"} 1"#,
        r#"parallax_monitor_reason{monitor="docs",reason="tcp_refused"} 1"#,
        r#"parallax_monitor_weak_evidence{monitor="docs"} 1"#,
    ] {
        assert!(metrics.lines().any(|line| line == series), "{series}");
    }
}

/// Checks that nothing has paged once the time in which a page would come has passed.
async fn assert_does_not_page(rig: &Rig) -> Value {
    tokio::time::sleep(Duration::from_secs(PAGE_SECONDS.into())).await;
    let body = rig.get(TRANSITIONS).await;
    assert!(pages(&body).is_empty(), "{body:#}");
    let status = rig.get("monitors/docs/status").await;
    assert_eq!(status["verdict"], "unknown", "{status:#}");
    status
}

#[tokio::test]
async fn one_agent_pages() {
    let mut rig = Rig::start(&[]).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("a", "eu/hetzner", &canaries.args()).await;
    let warned = warnings(&rig.put(monitor()).await);
    assert!(warned.contains("has only 1 independent agent"), "{warned}");
    assert!(warned.contains("second provider"), "{warned}");
    rig.until_up().await;
    rig.server.kill();
    assert_pages_on_weak_evidence(&rig).await;
}

#[tokio::test]
async fn three_agents_at_one_provider_page() {
    let mut rig = Rig::start(&[]).await;
    let canaries = Canaries::start(&rig).await;
    let mut agents = Vec::new();
    for region in ["eu", "us", "ap"] {
        agents.push(
            rig.agent(region, &format!("{region}/hetzner"), &canaries.args())
                .await,
        );
    }
    rig.put(monitor()).await;
    let up = rig.until_up().await;
    assert_eq!(up["witnesses"]["independent"], 1, "{up:#}");
    rig.server.kill();
    assert_pages_on_weak_evidence(&rig).await;
}

#[tokio::test]
async fn two_agents_without_canaries_page() {
    let mut rig = Rig::start(&[]).await;
    let _a = rig.agent("a", "eu/hetzner", &ALLOW).await;
    let _b = rig.agent("b", "us/vultr", &ALLOW).await;
    let warned = warnings(&rig.put(monitor()).await);
    assert!(
        warned.contains("agents a, b: no canaries are configured"),
        "{warned}"
    );
    rig.until_up().await;
    rig.server.kill();
    assert_pages_on_weak_evidence(&rig).await;
}

#[tokio::test]
async fn two_agents_page_when_one_dies_with_the_server() {
    let mut rig = Rig::start(&[]).await;
    let canaries = Canaries::start(&rig).await;
    let _a = rig.agent("a", "eu/hetzner", &canaries.args()).await;
    let mut b = rig.agent("b", "us/vultr", &canaries.args()).await;
    assert_eq!(warnings(&rig.put(monitor()).await), "");
    rig.until_status(|status| {
        status["verdict"] == "up" && status["witnesses"]["independent_ok"] == 2
    })
    .await;
    b.kill();
    rig.server.kill();
    // The dead agent's last success would be valid for 25 s, and must not hold the verdict.
    rig.until_status(|status| status["verdict"] != "up").await;
    assert_pages_on_weak_evidence(&rig).await;
    let body = rig.get(TRANSITIONS).await;
    let all = body["transitions"].as_array().unwrap().iter();
    assert_eq!(
        all.filter(|change| change["verdict"] == "up").count(),
        1,
        "{body:#}"
    );
}

/// The agent loses the server and its canaries at once, but still reaches the coordinator.
#[tokio::test]
async fn agent_whose_own_network_is_down_does_not_page() {
    let mut rig = Rig::start(&[]).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("a", "eu/hetzner", &canaries.args()).await;
    rig.put(monitor()).await;
    rig.until_up().await;
    // The first self-test starts within a second, and a canary counts once it has responded.
    tokio::time::sleep(Duration::from_secs(4)).await;
    drop(canaries);
    rig.server.kill();
    let status = assert_does_not_page(&rig).await;
    let why = status["why"].as_str().unwrap();
    assert!(why.contains("the canaries are unreachable"), "{status:#}");
}

#[tokio::test]
async fn strict_monitor_needs_a_quorum() {
    let mut rig = Rig::start(&[]).await;
    let canaries = Canaries::start(&rig).await;
    let _agent = rig.agent("a", "eu/hetzner", &canaries.args()).await;
    let mut strict = monitor();
    strict["policy"] = json!({ "strict": true });
    let warned = warnings(&rig.put(strict).await);
    assert!(
        warned.starts_with("this monitor cannot alert on an outage"),
        "{warned}"
    );
    let healthy = rig
        .until_status(|status| status["regions"][0]["state"] == "ok")
        .await;
    assert_eq!(healthy["verdict"], "unknown", "{healthy:#}");
    rig.server.kill();
    let status = assert_does_not_page(&rig).await;
    assert_eq!(status["reason"], "too_few_witnesses", "{status:#}");
    assert_eq!(status["regions"][0]["state"], "failing", "{status:#}");
}
