//! The events of kustomize-controller (`internal/controller/kustomization_controller.go`) and
//! helm-controller (`internal/reconcile`), as notification-controller forwards them: without the API
//! group in the metadata's keys, and without the digest of the values.

use serde_json::json;
use support::rig::Rig;

use super::{ago, assert_shown, deploys, open_incident, post, start};

const FIELDS: [&str; 5] = ["kind", "version", "result", "sync", "health"];

/// The severity, reason and message of an event.
type Event<'a> = (&'a str, &'a str, &'a str);

const APPLIED: Event = (
    "info",
    "Progressing",
    "Service/docs/docs created\nDeployment/docs/docs configured",
);
const PRUNED: Event = ("info", "Progressing", "ConfigMap/docs/docs-7h2 deleted");
const HEALTHY: Event = ("info", "Progressing", "Health check passed in 15.0312s");
const FINISHED: Event = (
    "info",
    "ReconciliationSucceeded",
    "Reconciliation finished in 448.00332ms, next run in 10m0s",
);
const UNHEALTHY: Event = (
    "error",
    "HealthCheckFailed",
    "health check failed after 5m0.01s: timeout waiting for: [Deployment/docs/docs status: 'InProgress']",
);
const CANCELED: Event = (
    "info",
    "HealthCheckCanceled",
    "Health checks canceled due to new reconciliation triggered by GitRepository/flux-system/flux-system",
);
const UNBUILT: Event = (
    "error",
    "BuildFailed",
    "kustomize build failed: accumulating resources",
);
const PARTIAL: Event = (
    "error",
    "ReconciliationFailed",
    "Deployment/docs/docs dry-run failed (Invalid): field is immutable\n\nNamespace/docs configured\n",
);

async fn emit(rig: &Rig, kind: &str, at: &str, revision: &str, events: &[Event<'_>]) {
    for (severity, reason, message) in events {
        let mut event = json!({
            "involvedObject": { "kind": kind, "namespace": "flux-system", "name": "docs" },
            "severity": severity, "reason": reason, "message": message, "timestamp": at,
        });
        if !revision.is_empty() {
            event["metadata"] = json!({ "revision": revision });
        }
        let url = "https://mesh.example.com/api/v1/hooks/flux?monitor=docs";
        let key = format!("Bearer {}", rig.key());
        let response = post(rig, url, &[("authorization", &key)], event.to_string()).await;
        assert_eq!(response.status, 200, "{}", response.body);
    }
}

async fn run(rig: &Rig, minutes_ago: i64, revision: &str, events: &[Event<'_>]) {
    emit(rig, "Kustomization", &ago(minutes_ago), revision, events).await;
}

#[tokio::test]
async fn kustomization_is_deployed_when_it_changes_resources() {
    let rig = start().await;
    let object = "Kustomization flux-system/docs";
    run(&rig, 300, "a", &[FINISHED]).await;
    assert_eq!(deploys(&rig, &FIELDS).await, [""; 0]);
    let incident = open_incident(&rig).await;
    assert_shown(&rig, incident, [object, "Synced", "Ready"]).await;

    run(&rig, 290, "b", &[APPLIED, APPLIED, PRUNED]).await;
    assert_eq!(
        deploys(&rig, &FIELDS).await,
        ["deploy b running Synced Progressing"]
    );
    run(&rig, 289, "b", &[HEALTHY, FINISHED]).await;
    // Neither other commits nor later trouble change the result.
    run(&rig, 280, "c", &[FINISHED]).await;
    run(&rig, 270, "d", &[UNBUILT]).await;
    assert_shown(&rig, incident, [object, "OutOfSync", "Failed"]).await;
    run(&rig, 260, "e", &[FINISHED, UNHEALTHY]).await;
    assert_eq!(
        deploys(&rig, &FIELDS).await,
        ["deploy b succeeded Synced Degraded"]
    );

    // The health checks of f end under the next commit, and those of h never end.
    run(&rig, 250, "f", &[APPLIED, CANCELED]).await;
    run(&rig, 245, "g", &[UNHEALTHY]).await;
    run(&rig, 240, "h", &[APPLIED, CANCELED]).await;
    run(&rig, 230, "i", &[PARTIAL, PARTIAL]).await;
    // notification-controller 1.8.0 to 1.8.3 forward nothing after the health check.
    run(&rig, 220, "j", &[APPLIED, HEALTHY]).await;
    for minutes_ago in [120, 100, 80] {
        run(&rig, minutes_ago, "j", &[APPLIED, FINISHED]).await;
    }
    // Events overtake each other.
    emit(&rig, "Kustomization", &ago(10), "k", &[FINISHED, APPLIED]).await;
    run(&rig, 11, "j", &[UNHEALTHY]).await;
    let expected = [
        "deploy b succeeded",
        "deploy f failed",
        "deploy h failed",
        "deploy i failed",
        "deploy j succeeded",
        "config j succeeded",
        "deploy k succeeded",
    ];
    assert_eq!(deploys(&rig, &FIELDS[..3]).await, expected);
    assert_shown(&rig, incident, [object, "Synced", "Ready"]).await;
}

#[tokio::test]
async fn helm_release_is_deployed_by_helm_actions_and_not_by_drift() {
    let rig = start().await;
    let helm = async |revision: &str, severity: &str, reason: &str, message: &str| {
        emit(
            &rig,
            "HelmRelease",
            &ago(0),
            revision,
            &[(severity, reason, message)],
        )
        .await;
    };
    let upgraded =
        |n| format!("Helm upgrade succeeded for release docs/docs.v{n} with chart docs@1.5.0");
    helm("1.5.0", "info", "UpgradeSucceeded", &upgraded(2)).await;
    helm("1.5.0", "info", "UpgradeSucceeded", &upgraded(2)).await;
    let drifted = "Cluster state of release docs/docs.v2 has drifted from the desired state";
    let failed = "Failed to correct cluster state of release docs/docs.v2:\nforbidden";
    let corrected =
        "Cluster state of release docs/docs.v2 has been corrected:\nService/docs/docs created";
    for (revision, (severity, reason, message), sync) in [
        (
            "1.5.0",
            ("error", "DriftCorrectionFailed", failed),
            "OutOfSync",
        ),
        ("1.5.0", ("info", "DriftCorrected", corrected), "Synced"),
        ("", ("error", "DriftDetected", drifted), "OutOfSync"),
    ] {
        helm(revision, severity, reason, message).await;
        let expected = format!("deploy 1.5.0 succeeded {sync} Ready");
        assert_eq!(deploys(&rig, &FIELDS).await, [expected], "{reason}");
    }
    // These upgrades change only the values.
    helm("1.5.0", "info", "UpgradeSucceeded", &upgraded(3)).await;
    let failed = "Helm upgrade failed for release docs/docs with chart docs@1.5.0: context deadline exceeded";
    helm("1.5.0", "error", "UpgradeFailed", failed).await;
    helm("1.5.0", "error", "UpgradeFailed", failed).await;
    let restored = "Helm rollback to previous release docs/docs.v3 with chart docs@1.5.0 succeeded";
    helm("1.5.0", "info", "RollbackSucceeded", restored).await;
    helm("1.5.0", "info", "UpgradeSucceeded", &upgraded(7)).await;
    let failed =
        "Helm test failed for release docs/docs.v7 with chart docs@1.5.0: pod docs-test failed";
    helm("1.5.0", "error", "TestFailed", failed).await;
    let expected = [
        "deploy succeeded",
        "deploy succeeded",
        "deploy failed",
        "rollback succeeded",
        "deploy failed",
    ];
    assert_eq!(deploys(&rig, &["kind", "result"]).await, expected);
}
