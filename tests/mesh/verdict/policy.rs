//! Per-monitor verdict policies through a whole mesh.

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator, config};
use support::wait;
use testbed::server::{Dialect, Options, Server};

use super::{Canaries, agents, spec, stop};

/// A non-idempotent call runs only in scheduled probes, so its outage is found without confirmation
/// probes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_idempotent_call_is_evaluated_without_confirmation_probes() {
    let canaries = Canaries::start().await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator, Some(&canaries)).await;
    let mut monitor = spec(&server.url());
    monitor["calls"] = json!([{ "name": "upstream", "idempotent": false }]);
    coordinator.put("docs", &monitor).await;
    coordinator.until_verdict("docs", "up").await;
    server.script(|script| {
        script.failing_tools.insert("upstream".to_owned());
    });
    let outage = coordinator.until_verdict("docs", "outage").await;
    assert_eq!(outage["scope"], "tool upstream", "{outage:#}");
    let confirmations = "parallax_coordinator_confirmations_asked_total";
    assert_eq!(coordinator.metric(confirmations).await, Some(0.0));
    stop(agents, coordinator).await;
}

/// Maintenance suppresses pages and survives a restart. An outage that remains at its end pages
/// then.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn maintenance_suppresses_pages_until_it_ends() {
    let canaries = Canaries::start().await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator, Some(&canaries)).await;
    coordinator.put("docs", &spec(&server.url())).await;
    coordinator.until_verdict("docs", "up").await;
    let path = "/api/v1/monitors/docs/maintenance";
    for (body, message) in [
        (json!({ "until": "2999-01-01T00:00:00Z" }), "7 days"),
        (
            json!({ "until": "2020-01-01T00:00:00Z" }),
            "must be later than",
        ),
        (json!({}), "set exactly one of `until`"),
    ] {
        let refused = coordinator.call("PUT", path, &body.to_string()).await;
        assert_eq!(refused.status, 422, "{body}");
        assert!(refused.body.contains(message), "{}", refused.body);
    }
    let body = json!({ "for": "1h", "reason": "new database" }).to_string();
    let declared = coordinator.call("PUT", path, &body).await;
    assert_eq!(declared.status, 200, "{}", declared.body);
    let in_maintenance = coordinator.until_verdict("docs", "maintenance").await;
    let why = in_maintenance["why"].as_str().unwrap();
    assert!(why.ends_with(": new database"), "{why}");
    assert_eq!(in_maintenance["maintenance"]["declared_by"], "api");

    server.script(|script| script.status = Some(503));
    coordinator.until_state("docs", "eu", "failing").await;
    let coordinator = coordinator.stop().await.start().await;
    for agent in ["eu-a", "us-b", "ap-c"] {
        coordinator.until_connected(agent).await;
    }
    coordinator.until_state("docs", "us", "failing").await;
    let still = coordinator.status("docs").await;
    assert_eq!(still["verdict"], "maintenance", "{still:#}");
    assert_eq!(still["maintenance"], in_maintenance["maintenance"]);

    assert_eq!(coordinator.call("DELETE", path, "").await.status, 204);
    coordinator.until_verdict("docs", "outage").await;
    let transitions = coordinator.until_transitions("docs", 3).await;
    let pages: Vec<_> = transitions
        .iter()
        .map(|(verdict, _, page)| (&verdict[..], *page))
        .collect();
    assert_eq!(
        pages,
        [("up", false), ("maintenance", false), ("outage", true)]
    );

    let mut windowed = spec(&server.url());
    windowed["maintenance"] = json!([{ "cron": "0 3 * *", "for": "1h" }]);
    let refused = coordinator.put("docs", &windowed).await;
    assert_eq!(refused.status, 422);
    assert!(
        refused.body.contains("/maintenance/0/cron"),
        "{}",
        refused.body
    );
    windowed["maintenance"] =
        json!([{ "from": "2026-01-01T00:00:00Z", "until": "2026-01-02T00:00:00Z" }]);
    assert_eq!(coordinator.put("docs", &windowed).await.status, 200);
    stop(agents, coordinator).await;
}

/// The public endpoint refuses connections while a private agent reaches the server. The twin,
/// which is the internal monitor of the same server, locates the fault.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[expect(clippy::too_many_lines, reason = "one scenario")]
async fn internal_twin_shows_which_side_is_failing() {
    let canaries = Canaries::start().await;
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let mut agents = agents(&coordinator, Some(&canaries)).await;
    let body = json!({ "agent": "inside", "region": "vpc", "provider": "own", "private": true });
    let created = coordinator
        .call("POST", "/api/v1/tokens", &body.to_string())
        .await;
    agents.push(Agent::start_by(agent::Config {
        token: Some(created.json()["token"].as_str().unwrap().parse().unwrap()),
        ..config()
    }));
    coordinator.until_connected("inside").await;

    let closed = testbed::free_address();
    let mut public = spec(&format!("http://{closed}/mcp"));
    public["twin"] = json!("docs-internal");
    public["policy"] = json!({ "preset": "fast", "quorum": 4 });
    let warnings = |body: &Value| -> Vec<String> {
        let warnings = body["warnings"].as_array().into_iter().flatten();
        let details = warnings.map(|warning| warning["detail"].as_str().unwrap().to_owned());
        details.collect()
    };
    let put = coordinator.put("docs", &public).await;
    let details = warnings(&put.json());
    assert_eq!(details.len(), 2, "{}", put.body);
    assert!(
        details[0].starts_with(
            "this monitor cannot alert on an outage: it needs 4 independent agents but has 3 ("
        ),
        "{}",
        details[0]
    );
    assert!(details[0].ends_with("or set `quorum: 3`"), "{}", details[0]);
    assert!(
        details[1].starts_with("the twin monitor docs-internal does not exist"),
        "{}",
        details[1]
    );
    assert_eq!(warnings(&coordinator.status("docs").await), details);

    let mut internal = spec(&server.url());
    internal["regions"] = json!(["vpc"]);
    coordinator.put("docs-internal", &internal).await;
    coordinator.until_state("docs-internal", "vpc", "ok").await;
    public["policy"] = json!({ "preset": "fast", "quorum": 3 });
    let put = coordinator.put("docs", &public).await;
    assert_eq!(warnings(&put.json()), [""; 0]);
    let outage = coordinator.until_verdict("docs", "outage").await;
    let side = "; the server responds internally (docs-internal), but its public endpoint does not \
        accept connections: check the load balancer and firewall";
    assert!(
        outage["why"].as_str().unwrap().ends_with(side),
        "{outage:#}"
    );
    assert_eq!(outage["twin"]["side"], "entry");
    let path = "/api/v1/monitors/docs/transitions";
    let changes = coordinator.call("GET", path, "").await.json();
    let last = changes["transitions"]
        .as_array()
        .unwrap()
        .last()
        .unwrap()
        .clone();
    assert!(last["why"].as_str().unwrap().ends_with(side), "{last:#}");

    // A k-of-n rule, as other tools use, evaluates the same evidence and has its own explanation.
    public["policy"] = json!({ "rule": "k_of_n", "quorum": 2 });
    coordinator.put("docs", &public).await;
    let read = async || coordinator.status("docs").await;
    let all_fail = |status: &Value| {
        let why = status["why"].as_str().unwrap();
        why.starts_with("The target is failing for 3 of 3 agents: connection refused")
    };
    let by_rule = wait::value(30, "three failing agents", read, all_fail).await;
    let why = by_rule["why"].as_str().unwrap();
    assert!(why.contains("(rule k_of_n)"), "{by_rule:#}");
    assert_eq!(by_rule["witnesses"]["quorum"], 2);
    stop(agents, coordinator).await;
}
