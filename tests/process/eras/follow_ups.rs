//! The check that decides whether no legacy client can use a server.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Json;
use axum::response::IntoResponse as _;
use dial::{Dialer, DialerOptions};
use http::StatusCode;
use model::{Era, Usage};
use probe::{OtherEra, Template, follow_up_era};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// Checks a stateless server whose last replica answers 502, behind a round robin without other traffic.
async fn follow_up(replicas: usize, first_turn: usize) -> OtherEra {
    let turns = Arc::new(AtomicUsize::new(first_turn));
    let respond = async move |Json(message): Json<Value>| {
        if turns.fetch_add(1, Ordering::Relaxed) % replicas == replicas - 1 {
            return StatusCode::BAD_GATEWAY.into_response();
        }
        let result = match message["method"].as_str() {
            _ if message["id"].is_null() => return StatusCode::ACCEPTED.into_response(),
            Some("initialize") => json!({
                "protocolVersion": "2025-11-25", "capabilities": { "tools": {} },
                "serverInfo": { "name": "notes", "version": "1" },
            }),
            Some("tools/list") => json!({ "tools": [] }),
            _ => json!({}),
        };
        Json(json!({ "jsonrpc": "2.0", "id": message["id"], "result": result })).into_response()
    };
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/mcp", socket.local_addr().unwrap());
    let router = axum::Router::new().route("/mcp", axum::routing::post(respond));
    tokio::spawn(axum::serve(socket, router).into_future());

    let definition = serde_json::from_value(json!({ "url": url })).unwrap();
    let template = Template::new(&definition, Usage::Local).unwrap();
    let (contact, wall) = (probe::Contact::default(), telemetry::clock::wall());
    let job = template.job(template.plan.clone(), &contact, wall);
    let dialer = Dialer::new(DialerOptions::default()).unwrap();
    Box::pin(follow_up_era(
        &dialer,
        &job,
        Era::Legacy,
        &CancellationToken::new(),
    ))
    .await
}

#[tokio::test]
async fn one_bad_replica_of_several_is_no_failed_check() {
    assert!(follow_up(1, 0).await.failure().is_some());

    for replicas in 2..=5 {
        for first_turn in 0..replicas {
            let found = follow_up(replicas, first_turn).await;
            assert_eq!(found.failure(), None, "turn {first_turn} of {replicas}");
        }
    }
}
