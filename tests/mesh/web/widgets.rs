//! Broken widgets, from the agent's check to warnings, gates and the monitor's page.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use http::StatusCode;
use serde_json::{Value, json};
use support::http_client::{self, client};
use support::mesh::{Agent, Coordinator};
use support::wait;
use tokio::net::TcpListener;

use super::{Browser, api, read};

/// A legacy MCP server whose widget loads one script.
struct Site {
    origin: String,
    has_script: AtomicBool,
}

impl Site {
    async fn start(has_script: bool) -> Arc<Self> {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let site = Arc::new(Self {
            origin: format!("http://{}", socket.local_addr().unwrap()),
            has_script: has_script.into(),
        });
        let router = axum::Router::new()
            .route("/mcp", post(respond))
            .route("/map.js", get(script))
            .with_state(Arc::clone(&site));
        tokio::spawn(axum::serve(socket, router).into_future());
        site
    }

    /// Creates or replaces the monitor `docs`.
    async fn monitor(&self, coordinator: &Coordinator, widgets: bool) {
        let rules = json!({
            "interval": "1s", "warmup": "1s", "for": "3s", "timeout": "1m",
            "error_rate": { "acceptable": 0.05, "limit": 0.3 },
        });
        let spec = json!({
            "url": format!("{}/mcp", self.origin), "era": "legacy", "interval": "10s",
            "widgets": widgets, "gate": rules,
        });
        api(coordinator, "PUT", "monitors/docs", spec).await;
    }

    fn assert_fault_is_named(&self, text: &str) {
        let url = format!("{}/map.js", self.origin);
        assert!(text.contains("show_map") && text.contains(&url), "{text}");
    }
}

async fn script(State(site): State<Arc<Site>>) -> Response {
    if site.has_script.load(Ordering::Relaxed) {
        ([("content-type", "text/javascript")], "draw()").into_response()
    } else {
        StatusCode::NOT_FOUND.into_response()
    }
}

async fn respond(State(site): State<Arc<Site>>, Json(message): Json<Value>) -> Response {
    let result = match message["method"].as_str() {
        _ if message["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
        Some("initialize") => json!({
            "protocolVersion": "2025-11-25",
            "capabilities": { "tools": {}, "resources": {} },
            "serverInfo": { "name": "maps", "version": "1" },
        }),
        Some("tools/list") => json!({ "tools": [{
            "name": "show_map", "description": "Shows a map.", "inputSchema": { "type": "object" },
            "_meta": { "ui": { "resourceUri": "ui://map" } },
        }] }),
        Some("resources/read") => json!({ "contents": [{
            "uri": "ui://map", "mimeType": "text/html;profile=mcp-app",
            "text": format!("<script src='{}/map.js'></script>", site.origin),
            "_meta": { "ui": { "csp": { "resourceDomains": [site.origin] } } },
        }] }),
        _ => json!({}),
    };
    Json(json!({ "jsonrpc": "2.0", "id": message["id"], "result": result })).into_response()
}

async fn until(
    coordinator: &Coordinator,
    route: &str,
    condition: impl Fn(&Value) -> bool,
) -> Value {
    wait::value(
        90,
        route,
        async || read(coordinator, route).await,
        condition,
    )
    .await
}

/// Waits until there is exactly one incident, whose member has `state`, and returns it.
async fn until_warning(coordinator: &Coordinator, state: &str) -> Value {
    until(coordinator, "incidents", |list| {
        list["incidents"].as_array().unwrap().len() == 1
    })
    .await;
    until(coordinator, "incidents/1", |incident| {
        incident["members"][0]["state"] == state
    })
    .await
}

/// Runs a gate, asserts its decision and returns the reason.
async fn gate(coordinator: &Coordinator, version: &str, decision: &str) -> String {
    let request = json!({ "monitor": "docs", "version": version });
    let gate = api(coordinator, "POST", "gates", request).await;
    let route = format!("gates/{}", gate["id"]);
    let gate = until(coordinator, &route, |gate| gate["decision"] != "pending").await;
    assert_eq!(gate["decision"], decision, "{gate:#}");
    gate["why"].to_string()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn release_that_breaks_a_widget_is_rolled_back_until_it_is_repaired() {
    let coordinator = Coordinator::start().await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let site = Site::start(true).await;
    site.monitor(&coordinator, true).await;
    until(&coordinator, "monitors/docs/status", |status| {
        status["widgets"]["items"][0]["state"] == "ok"
    })
    .await;

    site.has_script.store(false, Ordering::Relaxed);
    for version in ["2", "3"] {
        site.assert_fault_is_named(&gate(&coordinator, version, "rollback").await);
    }
    until_warning(&coordinator, "failing").await;

    site.has_script.store(true, Ordering::Relaxed);
    gate(&coordinator, "4", "promote").await;
    until_warning(&coordinator, "recovered").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn widget_that_was_already_broken_only_warns() {
    let public = testbed::free_address();
    let coordinator =
        Coordinator::start_configured(move |config| config.public_listen = Some(public)).await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    let site = Site::start(false).await;
    site.monitor(&coordinator, true).await;
    let page = json!({ "title": "Docs", "components": [{ "name": "Docs", "monitors": ["docs"] }] });
    api(&coordinator, "PUT", "status-pages/docs", page).await;

    let incident = until_warning(&coordinator, "failing").await;
    assert_eq!(incident["severity"], "warning");
    assert_eq!(incident["reason"], "widget_broken");
    assert_eq!(incident["monitors"], json!(["docs"]));
    site.assert_fault_is_named(&incident["summary"].to_string());
    let browser = Browser::log_in(&coordinator, &coordinator.key).await;
    for path in ["/ui/monitors/docs?tab=tools", "/ui/incidents/1"] {
        site.assert_fault_is_named(&browser.get(path).await.body);
    }
    gate(&coordinator, "2", "promote").await;
    assert_eq!(coordinator.status("docs").await["verdict"], "up");
    let url = format!("http://{public}/status/docs/api/v2/summary.json");
    let summary = http_client::Response::fetch(client().get(url)).await.json();
    assert_eq!(summary["status"]["indicator"], "none", "{summary:#}");
    assert_eq!(summary["incidents"], json!([]));

    let coordinator = coordinator.stop().await.start().await;
    until(&coordinator, "monitors/docs/status", |status| {
        status["widgets"]["items"][0]["state"] == "broken"
    })
    .await;
    until_warning(&coordinator, "failing").await;

    site.monitor(&coordinator, false).await;
    until(&coordinator, "incidents/1", |incident| {
        incident["timeline"]
            .to_string()
            .contains("No recovery was seen")
    })
    .await;
    assert_eq!(coordinator.status("docs").await.get("widgets"), None);
}

/// Returns the series of `parallax_open_warning`, without the metric's name.
async fn exported_warnings(coordinator: &Coordinator) -> Vec<String> {
    let response = coordinator.call("GET", "/metrics", "").await;
    let lines = response.body.lines();
    let series = lines.filter_map(|line| line.strip_prefix("parallax_open_warning"));
    series.map(str::to_owned).collect()
}

async fn until_exported(coordinator: &Coordinator, expected: &[&str]) {
    let read = async || exported_warnings(coordinator).await;
    wait::value(120, "the open warnings", read, |series| series == expected).await;
}

/// No channel is configured.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn warning_has_a_series_only_while_it_is_open() {
    const SERIES: &str = r#"{monitor="docs",kind="availability",reason="widget_broken"} 1"#;
    let coordinator = Coordinator::start_configured(|_| ()).await;
    let _agent = Agent::start(&coordinator, "eu-1", "eu").await;
    assert_eq!(exported_warnings(&coordinator).await, [""; 0]);

    let site = Site::start(false).await;
    site.monitor(&coordinator, true).await;
    until_exported(&coordinator, &[SERIES]).await;
    let coordinator = coordinator.stop().await.start().await;
    until_exported(&coordinator, &[SERIES]).await;

    site.monitor(&coordinator, false).await;
    until_exported(&coordinator, &[]).await;
    let coordinator = coordinator.stop().await.start().await;
    until(&coordinator, "incidents/1", |incident| {
        incident["state"] == "resolved"
    })
    .await;
    assert_eq!(exported_warnings(&coordinator).await, [""; 0]);
}
