//! Servers whose eras give different tool lists, and releases that break one era.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::response::IntoResponse as _;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use support::rig::Rig;
use testbed::server::{Dialect, Options, Server};

use super::probe;

/// Starts a server with this tool list in each era, and returns its URL. `null` gives a 500.
async fn serve(modern: Value, legacy: Value) -> String {
    serve_routed(move |_| (modern.clone(), legacy.clone()))
        .await
        .0
}

/// Like [`serve`], but `route` selects the lists by the number of earlier requests. Also returns the
/// number of list requests.
async fn serve_routed(
    route: impl Fn(usize) -> (Value, Value) + Clone + Send + Sync + 'static,
) -> (String, Arc<AtomicUsize>) {
    let requests = Arc::new(AtomicUsize::new(0));
    let list_requests = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&list_requests);
    let respond = async move |headers: HeaderMap, body: String| {
        let request: Value = serde_json::from_str(&body).unwrap();
        let (modern, legacy) = route(requests.fetch_add(1, Ordering::Relaxed));
        if request["method"] == "tools/list" {
            counted.fetch_add(1, Ordering::Relaxed);
        }
        let is_modern = headers
            .get("mcp-protocol-version")
            .is_some_and(|it| it == "2026-07-28");
        let result = match request["method"].as_str().unwrap() {
            "server/discover" => json!({
                "supportedVersions": ["2026-07-28"], "capabilities": { "tools": {} },
                "resultType": "complete", "ttlMs": 0, "cacheScope": "public",
            }),
            "initialize" => json!({
                "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
                "serverInfo": { "name": "docs", "version": "1" },
            }),
            "tools/list" if is_modern => modern,
            "tools/list" => legacy,
            "ping" => json!({}),
            _ => return StatusCode::ACCEPTED.into_response(),
        };
        if result.is_null() {
            return StatusCode::INTERNAL_SERVER_ERROR.into_response();
        }
        axum::Json(json!({ "jsonrpc": "2.0", "id": request["id"], "result": result }))
            .into_response()
    };
    let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", socket.local_addr().unwrap());
    let routes = axum::Router::new().route("/mcp", axum::routing::post(respond));
    tokio::spawn(axum::serve(socket, routes).into_future());
    (url, list_requests)
}

/// Returns a list that is valid in both eras, with a tool for each letter.
fn list(names: &str) -> Value {
    let tool = |name| json!({ "name": name, "inputSchema": { "type": "object" } });
    let tools: Vec<_> = names.chars().map(tool).collect();
    json!({ "tools": tools, "resultType": "complete", "ttlMs": 0, "cacheScope": "public" })
}

fn without_cache_hints() -> Value {
    json!({ "tools": list("a")["tools"], "resultType": "complete" })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fault_is_charged_only_to_the_clients_of_its_era() {
    let only_python = "legacy era works; in the modern era, Python SDK clients fail";
    for (modern, legacy, expected, text) in [
        (list("ab"), list("ba"), "ok works works", "healthy"),
        (
            without_cache_hints(),
            list("a"),
            "failed works fails",
            only_python,
        ),
        (
            Value::Null,
            list("a"),
            "failed works fails",
            "legacy era works",
        ),
        (Value::Null, Value::Null, "failed fails fails", "500"),
        (
            list("ab"),
            list(""),
            "degraded fails works",
            "legacy era: its tool list lacks `a`, `b`",
        ),
        (
            list("abcdefgh"),
            list("a"),
            "degraded fails works",
            "`f` and 2 more",
        ),
        (
            list("a"),
            list("ab"),
            "degraded works fails",
            "modern era: its tool list lacks `b`",
        ),
    ] {
        let url = serve(modern, legacy).await;
        for options in [&[][..], &["--expect-tool", "a"]] {
            let (report, words) = probe(&url, options);
            let summary = report["summary"].to_string();
            assert_eq!(words, expected, "{summary}");
            assert!(summary.contains(text), "{summary}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_does_not_blame_an_era_for_mixed_releases() {
    // Each digit is the release that gets a request. The last pattern is a random split.
    for pattern in ["01", "001", "0000100000", "01101000111010110010011"] {
        let (url, _) = serve_routed(move |turn| {
            let is_new = pattern.as_bytes()[turn % pattern.len()] == b'1';
            let tools = list(if is_new { "ab" } else { "a" });
            (tools.clone(), tools)
        })
        .await;
        for _ in 0..10 {
            let (report, words) = probe(&url, &[]);
            assert!(words.starts_with("ok"), "{pattern}: {}", report["summary"]);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn probe_repeats_only_lists_that_differ() {
    for (legacy, expected) in [("ab", 2), ("a", 18)] {
        let (url, list_requests) = serve_routed(move |_| (list("ab"), list(legacy))).await;
        probe(&url, &[]);
        assert_eq!(list_requests.load(Ordering::Relaxed), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn monitor_reports_which_era_fails() {
    let rig = Rig::start(&["--local-agent", "--allow", "127.0.0.1"]).await;
    let watch = async |name: &str, url: String, text: &str| {
        let spec = json!({ "url": url, "interval": "10s", "contract": { "watch": false } });
        rig.put_at(&format!("monitors/{name}"), spec).await;
        // A gate shortens the interval, because a difference takes 12 probes to become a fault.
        let gate = json!({ "monitor": name, "interval": "1s" });
        assert_eq!(rig.call("POST", "gates", &gate).await.status, 201);
        rig.until(&format!("monitors/{name}/status"), 60, |it| {
            it.to_string().contains(text)
        })
        .await;
    };
    let empty = serve(list("a"), list("")).await;
    let invalid = serve(without_cache_hints(), list("a")).await;
    tokio::join!(
        watch("empty", empty, "lacks `a`"),
        watch("invalid", invalid, "the legacy era works")
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deploy_marker_or_new_version_brings_the_check_forward() {
    let rig = Rig::start(&["--local-agent", "--allow", "127.0.0.1"]).await;
    let release = async |name: &str, has_marker| {
        let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
        let spec = json!({ "url": server.url(), "interval": "10s" });
        rig.put_at(&format!("monitors/{name}"), spec).await;
        let status = format!("monitors/{name}/status");
        rig.until(&status, 60, |it| it["verdict"] == "up").await;
        server.script(|it| it.status_on = [("initialize".to_owned(), 500)].into());
        if has_marker {
            let marker = json!({ "monitors": [name], "version": "2" });
            assert_eq!(rig.call("POST", "deploys", &marker).await.status, 201);
        } else {
            server.script(|it| it.version = "2".to_owned());
        }
        // The next routine check is a minute after the first.
        rig.until(&status, 35, |it| it["verdict"] == "degraded")
            .await;
    };
    tokio::join!(release("marked", true), release("renamed", false));
}
