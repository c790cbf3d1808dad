//! A key that is restricted to one monitor cannot mark, gate or read another.

use serde_json::{Value, json};
use support::http_client::send;
use support::mesh::Coordinator;

use super::{coordinator_with, get, ids, post};

/// Returns a coordinator with deploys and gates that concern `billing`, and a key for `docs`.
async fn restricted() -> (Coordinator, Value) {
    let coordinator = coordinator_with(&["docs", "billing"]).await;
    for (route, body) in [
        (
            "deploys",
            json!({ "monitors": ["billing"], "version": "1" }),
        ),
        (
            "deploys",
            json!({ "monitors": ["billing", "docs"], "version": "2" }),
        ),
        ("gates", json!({ "monitor": "billing" })),
        (
            "gates",
            json!({ "monitor": "docs", "key": "compared", "baseline": "billing" }),
        ),
    ] {
        assert_eq!(post(&coordinator, route, body).await.status, 201);
    }
    let key = json!({ "name": "ci", "scopes": ["deploy", "respond"], "monitors": ["docs"] });
    let key = post(&coordinator, "keys", key).await.json();
    (coordinator, key)
}

#[tokio::test]
async fn restricted_key_reaches_only_the_deploys_and_gates_of_its_monitor() {
    let (coordinator, key) = restricted().await;
    let call = async |method: &str, route: &str, body: Value| {
        let (key, path) = (key["key"].as_str().unwrap(), format!("/api/v1/{route}"));
        send(
            coordinator.bound.http,
            key,
            method,
            &path,
            &body.to_string(),
        )
        .await
    };
    let history = json!({ "monitor": "billing", "availability": 99, "for": "1h" });
    for (route, body) in [
        (
            "deploys",
            json!({ "monitors": ["billing"], "version": "3" }),
        ),
        (
            "deploys",
            json!({ "monitors": ["docs", "billing"], "version": "3" }),
        ),
        (
            "deploys",
            json!({ "monitors": ["missing"], "version": "3" }),
        ),
        ("gates", json!({ "monitor": "billing" })),
        ("gates", json!({ "monitor": "docs", "baseline": "billing" })),
        ("gates", json!({ "monitor": "docs", "history": history })),
        ("gates", json!({ "monitor": "docs", "key": "compared" })),
        (
            "gates/1/override",
            json!({ "decision": "rollback", "reason": "test" }),
        ),
    ] {
        assert_eq!(
            call("POST", route, body.clone()).await.status,
            403,
            "{route} {body}"
        );
    }
    for route in [
        "deploys/1",
        "deploys?monitor=billing",
        "gates/1",
        "gates/2?wait=1s",
        "gates?monitor=billing",
    ] {
        assert_eq!(call("GET", route, Value::Null).await.status, 403, "{route}");
    }
    for route in ["deploys", "deploys/2", "gates"] {
        let response = call("GET", route, Value::Null).await;
        assert_eq!(response.status, 200, "{route}");
        assert!(!response.body.contains("billing"), "{}", response.body);
    }

    // Repeating the key of a shared deploy must not change it for the other monitor.
    let failed = json!({ "monitors": ["docs"], "version": "2", "result": "failed" });
    assert_eq!(call("POST", "deploys", failed).await.status, 201);
    assert_eq!(get(&coordinator, "deploys/2").await["result"], "succeeded");
    assert_eq!(
        call("POST", "gates", json!({ "monitor": "docs" }))
            .await
            .status,
        201
    );
    assert_eq!(
        ids(&call("GET", "gates", Value::Null).await.json()["gates"]),
        [3]
    );
}

#[tokio::test]
async fn deploy_scope_starts_gates_but_does_not_override_them() {
    let coordinator = coordinator_with(&["docs"]).await;
    for (scope, expected) in [
        ("read", [403, 403]),
        ("deploy", [201, 403]),
        ("respond", [403, 200]),
    ] {
        let key = post(
            &coordinator,
            "keys",
            json!({ "name": scope, "scopes": [scope] }),
        )
        .await
        .json();
        let key = key["key"].as_str().unwrap();
        let call = async |path, body| {
            send(coordinator.bound.http, key, "POST", path, body)
                .await
                .status
        };
        let statuses = [
            call("/api/v1/gates", r#"{"monitor":"docs"}"#).await,
            call(
                "/api/v1/gates/1/override",
                r#"{"decision":"promote","reason":"checked"}"#,
            )
            .await,
        ];
        assert_eq!(statuses, expected, "{scope}");
    }
}
