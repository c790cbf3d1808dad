//! A server that limits only tool calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::{Json, Router};
use http::StatusCode;
use serde_json::{Value, json};
use support::mesh::Coordinator;
use support::wait;

use super::{REGIONS, agents, stop};

#[derive(Default)]
struct Server {
    is_down: AtomicBool,
    calls: AtomicUsize,
    lists: AtomicUsize,
}

async fn respond(State(server): State<Arc<Server>>, Json(request): Json<Value>) -> Response {
    if server.is_down.load(Ordering::Relaxed) {
        return StatusCode::BAD_GATEWAY.into_response();
    } else if request["method"] == "tools/call" {
        server.calls.fetch_add(1, Ordering::Relaxed);
        let headers = [("retry-after", "3600"), ("ratelimit", "day;r=0;t=3600")];
        return (StatusCode::TOO_MANY_REQUESTS, headers).into_response();
    } else if request["method"] == "tools/list" {
        server.lists.fetch_add(1, Ordering::Relaxed);
    }

    let result = json!({
        "resultType": "complete", "supportedVersions": ["2026-07-28"], "ttlMs": 0,
        "cacheScope": "private", "capabilities": { "tools": {} },
        "tools": [{ "name": "search", "inputSchema": { "type": "object" } }],
    });
    Json(json!({ "jsonrpc": "2.0", "id": request["id"], "result": result })).into_response()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_limit_on_calls_pauses_only_the_calls() {
    let server = Arc::<Server>::default();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", listener.local_addr().unwrap());
    let router = Router::new().fallback(respond).with_state(server.clone());
    tokio::spawn(axum::serve(listener, router).into_future());

    let coordinator = Coordinator::start().await;
    let agents = agents(&coordinator).await;
    let spec = json!({
        "url": url, "era": "modern", "interval": "10s", "calls": [{ "name": "search" }],
    });
    coordinator.put("docs", &spec).await;
    coordinator.until_verdict("docs", "rate_limited").await;

    wait::until(60, "two probes of each agent", async || {
        server.lists.load(Ordering::Relaxed) >= 2 * REGIONS.len()
    })
    .await;
    assert_eq!(coordinator.status("docs").await["verdict"], "rate_limited");

    server.is_down.store(true, Ordering::Relaxed);
    coordinator.until_verdict("docs", "outage").await;
    assert!(server.calls.load(Ordering::Relaxed) <= REGIONS.len());
    stop(agents, coordinator).await;
}
