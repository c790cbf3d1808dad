//! Argo CD's webhook notifications (`pkg/services/webhook.go` in notifications-engine) and the
//! events of a Flux `generic` Provider (`internal/notifier/forwarder.go` in notification-controller).

use serde_json::{Value, json};
use support::http_client::{Response, client};

use super::Scene;

const ARGOCD: &str = "hooks/argocd?monitor=docs";
const FLUX: &str = "hooks/flux?monitor=docs";

/// Sends the documented template. Argo CD sets no `Content-Type` of its own.
async fn argocd(scene: &Scene, revision: Option<&str>, phase: &str, health: &str) -> Value {
    let body = json!({
        "app": "docs", "revision": revision, "phase": phase, "sync": "Synced", "health": health,
        "revisions": null, "project": { "name": "default" },
    });
    let url = format!("http://{}/api/v1/{ARGOCD}", scene.coordinator.bound.http);
    let request = client().post(url).bearer_auth(&scene.key);
    let response = Response::fetch(request.body(body.to_string())).await;
    assert_eq!(response.status, 200, "{}", response.body);
    response.json()["outcome"].take()
}

fn event(kind: &str, severity: &str, reason: &str, metadata: &Value) -> Value {
    let message = match reason {
        "Progressing" => "Deployment/docs/docs configured",
        _ => "Reconciliation finished in 448.00332ms, next run in 10m0s",
    };
    json!({
        "involvedObject": {
            "apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": kind, "name": "docs",
            "namespace": "flux-system", "resourceVersion": "426573",
            "uid": "7d0cdc51-ddcf-4743-b223-83ca5c699632",
        },
        "severity": severity, "reason": reason, "metadata": metadata,
        "timestamp": "2022-10-28T07:26:19Z",
        "message": message,
        "reportingController": "kustomize-controller",
        "reportingInstance": "kustomize-controller-7c7b47f5f-8bhrp",
    })
}

async fn flux(scene: &Scene, event: &Value) -> Value {
    let response = scene.post_as(&scene.key, FLUX, event).await;
    assert_eq!(response.status, 200, "{}", response.body);
    response.json()["outcome"].take()
}

#[tokio::test]
async fn argocd_keeps_one_deploy_for_each_synced_revision() {
    let scene = Scene::start().await;
    for (revision, phase, health, outcome) in [
        (None, "Running", "Missing", "ignored"),
        (Some("a"), "Running", "Progressing", "created"),
        (Some("a"), "Running", "Progressing", "unchanged"),
        (Some("a"), "Succeeded", "Healthy", "updated"),
        (Some("b"), "Error", "Healthy", "created"),
        (Some("a"), "Succeeded", "Healthy", "created"),
    ] {
        let found = argocd(&scene, revision, phase, health).await;
        assert_eq!(found, outcome, "{revision:?} {phase}");
    }
    let secret = json!({ "monitors": ["docs"], "kind": "secret", "version": "s" });
    scene.post_as_admin("deploys", &secret).await;
    let found = argocd(&scene, Some("a"), "Succeeded", "Degraded").await;
    assert_eq!(found, "updated");
    assert_eq!(scene.get("deploys/3").await["health"], "Degraded");
    let pipeline = json!({ "monitors": ["docs"], "version": "1.5.0", "revision": "c" });
    scene.post_as_admin("deploys", &pipeline).await;
    assert_eq!(
        argocd(&scene, Some("c"), "Failed", "Missing").await,
        "updated"
    );
    let expected = [
        "deploy 1.5.0 failed",
        "secret s succeeded",
        "deploy a succeeded",
        "deploy b failed",
        "deploy a succeeded",
    ];
    assert_eq!(scene.deploys().await, expected);
}

#[tokio::test]
async fn argocd_reports_several_sources_for_several_monitors_at_the_time_of_the_sync() {
    let scene = Scene::start().await;
    let at = jiff::Timestamp::from_second(telemetry::clock::wall().as_second() - 3600).unwrap();
    let body = json!({
        "app": "suite", "revision": null, "revisions": vec!["f".repeat(40); 6],
        "started_at": at.to_string(), "url": "/applications/suite", "health": "",
    });
    let route = format!("{ARGOCD}&monitor=billing&cluster=eu");
    let deploy = scene.post_as_admin(&route, &body).await["deploy"].take();
    assert_eq!(deploy["monitors"], json!(["billing", "docs"]));
    assert_eq!(deploy["at"].as_str().unwrap().parse().ok(), Some(at));
    assert_eq!(
        scene.post_as_admin(&route, &body).await["outcome"],
        "unchanged"
    );
}

#[tokio::test]
async fn flux_records_only_changes_of_each_object() {
    let scene = Scene::start().await;
    let [plain, prefixed] = ["revision", "kustomize.toolkit.fluxcd.io/revision"]
        .map(|key| json!({ key: "main@sha1:731f7ea", "commit_status": "update" }));
    let [old, new] = ["1.4.2", "1.5.0"].map(|revision| json!({ "revision": revision }));
    let (ks, helm, done) = ("Kustomization", "HelmRelease", "ReconciliationSucceeded");
    for (kind, severity, reason, metadata, outcome) in [
        (ks, "error", "ArtifactFailed", &Value::Null, "ignored"),
        ("GitRepository", "error", "Failed", &new, "ignored"),
        (ks, "info", "Progressing", &plain, "created"),
        (ks, "info", done, &prefixed, "updated"),
        (helm, "info", "InstallSucceeded", &old, "created"),
        (ks, "info", done, &plain, "unchanged"),
        (helm, "error", "UpgradeFailed", &new, "created"),
        (helm, "error", "UpgradeFailed", &new, "unchanged"),
        (helm, "info", "RollbackSucceeded", &old, "created"),
        (helm, "info", "RollbackSucceeded", &old, "unchanged"),
        (helm, "info", "UpgradeSucceeded", &new, "created"),
        (ks, "error", "HealthCheckFailed", &plain, "updated"),
    ] {
        let found = flux(&scene, &event(kind, severity, reason, metadata)).await;
        assert_eq!(found, outcome, "{kind} {reason}");
    }
    let expected = [
        "deploy 1.5.0 succeeded",
        "rollback 1.4.2 succeeded",
        "deploy 1.5.0 failed",
        "deploy 1.4.2 succeeded",
        "deploy main@sha1:731f7ea succeeded",
    ];
    assert_eq!(scene.deploys().await, expected);
    assert_eq!(scene.get("deploys/1").await["health"], "Degraded");
}

#[tokio::test]
async fn request_needs_a_key_for_each_monitor_even_if_it_would_be_ignored() {
    let scene = Scene::start().await;
    let metadata = json!({ "revision": "a" });
    let flux = |reason| event("Kustomization", "info", reason, &metadata);
    let (key, admin) = (&*scene.key, &*scene.coordinator.key);
    for (hook, body) in [
        ("argocd", json!({ "app": "docs", "revision": "a" })),
        ("flux", flux("ReconciliationSucceeded")),
        ("flux", flux("Progressing")),
    ] {
        for (key, query, status) in [
            (key, "?monitor=billing", 403),
            (key, "?monitor=docs&monitor=billing", 403),
            (key, "", 400),
            ("", "?monitor=docs", 401),
            (admin, "?monitor=missing", 404),
        ] {
            let route = format!("hooks/{hook}{query}");
            let response = scene.post_as(key, &route, &body).await;
            assert_eq!(response.status, status, "{route}: {}", response.body);
        }
    }
    assert_eq!(scene.deploys().await, [""; 0]);
}

#[tokio::test]
async fn incident_shows_the_current_gitops_state_of_its_deploy() {
    let scene = Scene::start().await;
    argocd(&scene, Some("a"), "Succeeded", "Healthy").await;
    let incident = json!({ "title": "Slow", "monitors": ["docs"] });
    let id = scene.post_as_admin("incidents", &incident).await["id"].take();
    argocd(&scene, Some("a"), "Succeeded", "Degraded").await;
    let deploy = &scene.get(&format!("incidents/{id}")).await["deploy"];
    assert_eq!(
        (&deploy["sync"], &deploy["health"]),
        (&json!("Synced"), &json!("Degraded"))
    );
    let shown = scene
        .coordinator
        .cli()
        .run(&format!("incident show {id}"))
        .await
        .stdout;
    assert!(shown.contains("sync Synced, health Degraded"), "{shown}");
}
