//! Five real failures at once, and why each did or did not page.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use axum::Json;
use axum::extract::{Path, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use support::rig::{ALLOW, Canaries, Rig};
use testbed::receivers::{Receiver, Service};
use tokio::net::TcpListener;

/// Each monitor is named after the reason that it must get.
const MONITORS: [&str; 5] = [
    "too-short",
    "too-few-regions",
    "maintenance",
    "no-route",
    "paged",
];

#[derive(Default)]
struct Faults {
    have_begun: AtomicBool,
    short_handshakes: AtomicUsize,
}

async fn respond(
    State(faults): State<Arc<Faults>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(message): Json<Value>,
) -> Response {
    let fails = faults.have_begun.load(Ordering::Relaxed)
        && match name.as_str() {
            // A probe survives the failure of some later requests, such as `ping`.
            "too-short" => {
                message["method"] == "initialize"
                    && faults.short_handshakes.fetch_add(1, Ordering::Relaxed) == 0
            }
            "too-few-regions" => headers["user-agent"]
                .to_str()
                .unwrap()
                .contains("eu.example"),
            _ => true,
        };
    let result = match message["method"].as_str() {
        _ if fails => return StatusCode::BAD_GATEWAY.into_response(),
        _ if message["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
        Some("initialize") => {
            json!({ "protocolVersion": "2025-11-25", "capabilities": {}, "serverInfo": { "name": "a", "version": "1" } })
        }
        _ => json!({}),
    };
    Json(json!({ "jsonrpc": "2.0", "id": message["id"], "result": result })).into_response()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_failure_gets_its_reason_also_after_a_restart() {
    let faults = Arc::new(Faults::default());
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let router = axum::Router::new()
        .route("/{name}", axum::routing::post(respond))
        .with_state(Arc::clone(&faults));
    tokio::spawn(axum::serve(socket, router).into_future());

    let mut rig = Rig::start(&ALLOW).await;
    let canaries = Canaries::start(&rig).await;
    let _eu = rig
        .agent(
            "a",
            "eu/hetzner",
            &[canaries.args(), vec!["--contact=https://eu.example"]].concat(),
        )
        .await;
    let _us = rig.agent("b", "us/aws", &canaries.args()).await;
    let receiver = Receiver::start(Service::Slack).await.unwrap();
    assert_eq!(
        rig.call("PUT", "channels/chat", &receiver.channel())
            .await
            .status,
        201
    );
    for name in MONITORS {
        rig.put_at(&format!("monitors/{name}"), json!({ "url": format!("http://{address}/{name}"), "era": "legacy", "interval": "10s" })).await;
    }
    add_routes(&rig).await;
    for name in MONITORS {
        rig.until(&format!("monitors/{name}/status"), 60, |status| {
            status["verdict"] == "up"
        })
        .await;
    }
    assert_eq!(
        rig.get("monitors/paged/past-status").await["reason"],
        "no_failure"
    );

    rig.parallax("maintenance maintenance --for 1h").await;
    rig.until("monitors/maintenance/status", 30, |status| {
        status["verdict"] == "maintenance"
    })
    .await;
    faults.have_begun.store(true, Ordering::Relaxed);
    let at = telemetry::clock::wall();
    for name in MONITORS {
        rig.until(
            &format!("monitors/{name}/past-status?at={at}"),
            90,
            |past| past["reason"] == name.replace('-', "_"),
        )
        .await;
    }

    // Today's routes must not change yesterday's answer.
    rig.parallax("route add all --channel chat").await;
    rig.start_coordinator(&ALLOW).await;
    for name in MONITORS {
        let past = rig
            .get(&format!("monitors/{name}/past-status?at={at}"))
            .await;
        assert_eq!(past["reason"], name.replace('-', "_"), "{past:#}");
    }
    assert!(
        rig.parallax(&format!("status paged --at {at}"))
            .await
            .contains("reached chat")
    );

    assert_search(&rig).await;
}

async fn add_routes(rig: &Rig) {
    rig.parallax("route add one --channel chat --monitor paged")
        .await;
    let nowhere = json!({ "match": { "monitors": ["no-route"] }, "channels": [] });
    let response = rig.call("PUT", "routes/nowhere", &nowhere).await;
    assert_eq!(response.status, 201, "{}", response.body);
}

async fn assert_search(rig: &Rig) {
    for (query, count) in [
        ("search=NO-ROUTE+down&severity=critical", 1),
        ("search=no-route&severity=warning", 0),
        ("search=absent", 0),
    ] {
        assert_eq!(
            rig.get(&format!("incidents?limit=1&{query}")).await["incidents"]
                .as_array()
                .unwrap()
                .len(),
            count,
            "{query}"
        );
    }
}
