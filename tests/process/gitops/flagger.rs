//! The order of Flagger's hooks, as in `advanceCanary` in `pkg/controller/scheduler.go`: a ready
//! revision gets `rollback` and then `pre-rollout`, and one that is not ready gets only events, and
//! `post-rollout` at its deadline.

use serde_json::json;
use support::rig::Rig;

use super::{deploys, manifest, post, secret, start};

/// Calls the Canary's webhook of a type. Returns whether Flagger takes the response as a success.
async fn call(rig: &Rig, key: &str, kind: &str, checksum: &str, phase: &str) -> bool {
    let canary = manifest("flagger/canary.yaml");
    let mut hooks = canary["spec"]["analysis"]["webhooks"]
        .as_array()
        .unwrap()
        .iter();
    let hook = hooks.find(|hook| hook["type"] == kind).unwrap();
    let body = json!({
        "name": "docs", "namespace": "docs", "phase": phase, "checksum": checksum,
        "metadata": hook["metadata"],
    });
    let body = body.to_string().replace("${PARALLAX_KEY}", key);
    let headers = [("content-type", "application/json")];
    let response = post(rig, hook["url"].as_str().unwrap(), &headers, body).await;
    assert!([200, 409].contains(&response.status), "{}", response.body);
    response.status <= 202
}

#[tokio::test]
async fn returning_revision_is_not_rolled_back_on_an_old_decision() {
    let rig = start().await;
    let key = secret(&rig).await;
    let hook = async |kind, checksum| call(&rig, &key, kind, checksum, "Progressing").await;
    let rollback = json!({ "decision": "rollback", "reason": "its Pods were replaced" });
    for (index, (kind, phase)) in [
        ("post-rollout", "Failed"),
        ("rollback", "Progressing"),
        ("event", "Progressing"),
    ]
    .into_iter()
    .enumerate()
    {
        assert!(!hook("rollback", "a").await);
        assert!(hook("pre-rollout", "a").await);
        let route = format!("gates/{}/override", index + 1);
        assert_eq!(rig.call("POST", &route, &rollback).await.status, 200);
        call(&rig, &key, kind, "b", phase).await;
        assert!(!hook("rollback", "a").await, "after {kind}");
    }
    // The result of a rollback does not depend on `post-rollout`.
    assert!(hook("pre-rollout", "a").await && hook("event", "a").await);
    assert_eq!(
        rig.call("POST", "gates/4/override", &rollback).await.status,
        200
    );
    assert!(hook("rollback", "a").await);
    let expected = ["a failed", "b failed", "a failed", "a failed", "a failed"];
    assert_eq!(deploys(&rig, &["version", "result"]).await, expected);
}

#[tokio::test]
async fn revision_that_returns_and_never_gets_ready_is_a_new_deploy() {
    let rig = start().await;
    let key = secret(&rig).await;
    for checksum in ["a", "b"] {
        assert!(call(&rig, &key, "pre-rollout", checksum, "Progressing").await);
        assert!(call(&rig, &key, "post-rollout", checksum, "Succeeded").await);
    }
    assert!(call(&rig, &key, "post-rollout", "a", "Failed").await);
    let expected = ["a succeeded", "b succeeded", "a failed"];
    assert_eq!(deploys(&rig, &["version", "result"]).await, expected);
}
