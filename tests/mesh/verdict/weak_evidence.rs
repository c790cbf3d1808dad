//! Verdicts of a single agent through a whole mesh.

use serde_json::json;
use support::mesh::{Agent, Coordinator, config};
use testbed::server::{Dialect, Options, Server};

use super::{spec, stop};

/// The same agent pages for a monitor with the default policy, but not for a strict one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_agent_pages_unless_the_monitor_is_strict() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let token = coordinator.token_at("eu-a", "eu", "a").await;
    let agent = Agent::start_by(agent::Config {
        token: Some(token.parse().unwrap()),
        ..config()
    });
    coordinator.until_connected("eu-a").await;
    let mut monitor = spec(&server.url());
    coordinator.put("docs", &monitor).await;
    monitor["policy"] = json!({ "strict": true });
    assert_eq!(coordinator.put("strict", &monitor).await.status, 201);
    let up = coordinator.until_verdict("docs", "up").await;
    assert_eq!(up["flags"], json!(["weak_quorum"]));

    server.script(|script| script.status = Some(500));
    let outage = coordinator.until_verdict("docs", "outage").await;
    assert_eq!(outage["flags"], json!(["weak_quorum", "weakly_attested"]));
    assert_eq!(outage["reason"], "server_5xx");
    let why = outage["why"].as_str().unwrap();
    // No network fault produces the server's own error.
    assert!(why.contains("HTTP 500"), "{why}");
    assert!(!why.contains("weak evidence"), "{why}");
    let series = [
        r#"parallax_monitor_state{monitor="docs",state="outage"}"#,
        r#"parallax_monitor_independent_witnesses{monitor="docs"}"#,
        r#"parallax_monitor_state{monitor="strict",state="unknown"}"#,
    ];
    for series in series {
        assert_eq!(coordinator.metric(series).await, Some(1.0), "{series}");
    }

    server.script(|script| script.status = None);
    coordinator.until_verdict("docs", "up").await;
    let transitions = coordinator.until_transitions("docs", 3).await;
    let pages = transitions.iter().map(|(to, _, page)| (&to[..], *page));
    let pages: Vec<_> = pages.collect();
    assert_eq!(pages, [("up", false), ("outage", true), ("up", false)]);
    let strict = coordinator.until_transitions("strict", 1).await;
    assert_eq!(strict, [("unknown".to_owned(), "-".to_owned(), false)]);
    stop(vec![agent], coordinator).await;
}
