//! Flagger's webhooks, as in `pkg/controller/webhook.go` at 15bd6ad. Flagger sends no
//! `Authorization` header, and takes any status up to 202 as a confirmation.

use serde_json::{Value, json};
use support::mesh::Coordinator;
use support::wait;

use super::Scene;

const HOOKS: [&str; 5] = ["start", "promote", "rollback", "finish", "event"];

fn payload(scene: &Scene, checksum: &str, phase: &str) -> Value {
    json!({
        "name": "docs", "namespace": "prod", "phase": phase, "checksum": checksum,
        "metadata": { "monitor": "docs", "token": scene.key, "team": "search" },
        "addedLater": { "weights": [10, null] },
    })
}

async fn call(scene: &Scene, hook: &str, body: &Value) -> u16 {
    let route = format!("hooks/flagger/{hook}");
    let response = scene.post_as("", &route, body).await;
    // Flagger copies the body of an error to a Kubernetes event.
    assert!(!response.body.contains(&scene.key), "{}", response.body);
    response.status
}

/// Returns the statuses of the `confirm-promotion` and `rollback` hooks.
async fn ask(scene: &Scene, body: &Value) -> [u16; 2] {
    [
        call(scene, "promote", body).await,
        call(scene, "rollback", body).await,
    ]
}

async fn until_answered(scene: &Scene, body: &Value) -> [u16; 2] {
    let read = async || ask(scene, body).await;
    wait::value(120, "a decision", read, |statuses| *statuses != [409, 409]).await
}

#[tokio::test]
async fn good_revision_is_promoted_and_bad_one_is_rolled_back() {
    let scene = Scene::start().await.with_agents().await;
    for (checksum, answer, phase) in [
        ("85d557f47b", [200, 409], "Succeeded"),
        ("6b9c8d7f54", [409, 200], "Failed"),
    ] {
        let body = payload(&scene, checksum, "Progressing");
        // Flagger calls the `rollback` hook before the `pre-rollout` hook.
        assert_eq!(ask(&scene, &body).await, [409, 409]);
        assert_eq!(call(&scene, "start", &body).await, 200);
        assert_eq!(call(&scene, "start", &body).await, 200);
        assert_eq!(
            scene.deploys().await[0],
            format!("deploy {checksum} running")
        );
        assert_eq!(until_answered(&scene, &body).await, answer);
        assert_eq!(call(&scene, "start", &body).await, 200);
        assert_eq!(ask(&scene, &body).await, answer);
        let last = payload(&scene, checksum, phase);
        assert_eq!(call(&scene, "finish", &last).await, 200);
        assert_eq!(call(&scene, "finish", &last).await, 200);
        assert_eq!(ask(&scene, &body).await, [409, 409]);
        scene.break_server();
    }
    let expected = ["deploy 6b9c8d7f54 failed", "deploy 85d557f47b succeeded"];
    assert_eq!(scene.deploys().await, expected);
    let gates = scene.get("gates").await;
    let newest = &gates["gates"][0];
    assert_eq!((&newest["id"], &newest["deploy"]), (&json!(2), &json!(2)));
    assert_eq!(newest["key"], "prod/docs/6b9c8d7f54");
    assert_eq!(newest["last_promoted_version"], "85d557f47b");

    let audit = scene.get("audit?action=startFlaggerRollout").await;
    let entries = audit["entries"].as_array().unwrap();
    assert_eq!(entries.len(), 2, "{audit:#}");
    assert_eq!(entries[0]["actor"], "controller");
    assert_eq!(entries[0]["target"], "docs");
    assert!(!scene.get("audit").await.to_string().contains(&scene.key));
}

#[tokio::test]
async fn decision_does_not_outlive_its_rollout() {
    let scene = Scene::start().await;
    let [a, b] = ["a", "b"].map(|checksum| payload(&scene, checksum, "Progressing"));
    let promote = json!({ "decision": "promote", "reason": "checked" });
    assert_eq!(call(&scene, "start", &a).await, 200);
    scene.post_as_admin("gates/1/override", &promote).await;
    assert_eq!(ask(&scene, &a).await, [200, 409]);
    // A new revision restarts the analysis without a `post-rollout` hook.
    assert_eq!(call(&scene, "start", &b).await, 200);
    assert_eq!(call(&scene, "start", &a).await, 200);
    assert_eq!(ask(&scene, &a).await, [409, 409]);
    let failed = payload(&scene, "a", "Failed");
    assert_eq!(call(&scene, "finish", &failed).await, 200);
    assert_eq!(call(&scene, "start", &a).await, 200);
    let expected = [
        "deploy a running",
        "deploy a failed",
        "deploy b failed",
        "deploy a failed",
    ];
    assert_eq!(scene.deploys().await, expected);
    // An inconclusive gate holds the canary.
    let hold = json!({ "decision": "inconclusive", "reason": "unsure" });
    scene.post_as_admin("gates/4/override", &hold).await;
    assert_eq!(ask(&scene, &a).await, [409, 409]);
}

#[tokio::test]
async fn metadata_sets_the_version_and_rules_of_a_canary_with_a_long_name() {
    let scene = Scene::start().await;
    let mut body = payload(&scene, "a", "Progressing");
    body["name"] = json!("n".repeat(253));
    body["metadata"]["version"] = json!("1.5.0");
    body["metadata"]["p95_factor"] = json!("1.5");
    body["metadata"]["for"] = json!("3h");
    assert_eq!(call(&scene, "start", &body).await, 422);
    assert_eq!(scene.deploys().await, [""; 0]);
    body["metadata"]["for"] = json!("45s");
    assert_eq!(call(&scene, "start", &body).await, 200);
    let gate = scene.get("gates/1").await;
    assert_eq!(gate["version"], "1.5.0");
    assert_eq!(gate["rules"]["for"], "45s");
    assert_eq!(gate["rules"]["p95_factor"], 1.5);
}

#[tokio::test]
async fn no_error_confirms_anything_or_leaves_a_record() {
    let scene = Scene::start().await;
    for (pointer, value, status) in [
        ("/metadata/monitor", json!("billing"), 403),
        ("/metadata/monitor", json!("missing"), 403),
        ("/metadata/monitor", Value::Null, 422),
        ("/metadata/token", json!("plxk_wrong"), 401),
        ("/metadata", Value::Null, 401),
        ("/checksum", json!(""), 422),
    ] {
        let mut body = payload(&scene, "a", "Succeeded");
        *body.pointer_mut(pointer).unwrap() = value;
        for hook in HOOKS {
            assert_eq!(call(&scene, hook, &body).await, status, "{hook} {pointer}");
        }
    }
    let reader = json!({ "name": "reader", "scopes": ["read"] });
    let mut body = payload(&scene, "a", "Progressing");
    body["metadata"]["token"] = scene.post_as_admin("keys", &reader).await["key"].take();
    assert_eq!(ask(&scene, &body).await, [403, 403]);
    let mut body = payload(&scene, "a", "Progressing");
    body["metadata"]["baseline"] = json!("billing");
    assert_eq!(call(&scene, "start", &body).await, 403);
    assert_eq!(scene.deploys().await, [""; 0]);
    assert_eq!(scene.get("gates").await["gates"], json!([]));
}

#[tokio::test]
async fn token_in_the_body_has_the_rate_limit_of_its_key() {
    let coordinator = Coordinator::start_configured(|config| config.key_requests_per_minute = 60);
    let scene = Scene::on(coordinator.await).await;
    let body = payload(&scene, "a", "Progressing");
    for _ in 0..1000 {
        match call(&scene, "rollback", &body).await {
            429 => return,
            status => assert_eq!(status, 409),
        }
    }
    panic!("the key was never rate-limited");
}
