//! Tests of `parallax doctor`.

use super::*;

/// Returns the result of one check.
fn result(diagnosis: &Value, check: &str) -> String {
    let checks = diagnosis["checks"].as_array().unwrap();
    let found = checks.iter().find(|line| line["check"] == check);
    let found = found.unwrap_or_else(|| panic!("{check}: {diagnosis:#}"));
    found["result"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn healthy_host_passes_all_checks() {
    let coordinator = Coordinator::start().await;
    let api = format!("http://{}", coordinator.bound.http);
    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("key");
    std::fs::write(&key, &coordinator.key).unwrap();
    let [key, state] = [&key, folder.path()].map(|path| path.to_str().unwrap().to_owned());
    let egress = coordinator.bound.grpc.to_string();
    let args = [
        "doctor",
        "--api",
        &api,
        "--api-key-file",
        &key,
        "--state-dir",
        &state,
    ];
    let args = [&args[..], &["--egress", &egress, "--output", "json"]].concat();
    let output = run(&args).await;
    let diagnosis = json(&output);
    assert_eq!(output.status.code(), Some(0), "{diagnosis:#}");
    assert_eq!(diagnosis["passed"], true);
    for check in [
        "clock",
        "egress",
        "tls_roots",
        "api",
        "api_key",
        "disk",
        "version",
        "mesh_ca",
    ] {
        assert_eq!(result(&diagnosis, check), "pass", "{diagnosis:#}");
    }
    assert!(diagnosis.to_string().contains("full (admin) access"));
    assert!(
        !diagnosis.to_string().contains(&coordinator.key),
        "the key must not be printed"
    );
    coordinator.stop().await;
}

/// Makes the checks fail and asserts that each one that does not pass suggests a fix.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_checks_suggest_a_fix() {
    let coordinator = Coordinator::start().await;
    let api = format!("http://{}", coordinator.bound.http);
    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("key");
    std::fs::write(&key, "plxk_file_wrong").unwrap();
    let closed = free_address().to_string();
    let absent = folder.path().join("absent");
    let key = key.to_str().unwrap();
    let args = [
        "doctor",
        "--api",
        &api,
        "--api-key-file",
        key,
        "--egress",
        &closed,
    ];
    // The resolver answers for `.invalid` itself (RFC 6761 §6.4), and the search list does not
    // apply to three labels, so no DNS query is sent.
    let args = [
        &args[..],
        &["--egress=no.such.invalid:443", "--output=json"],
    ]
    .concat();
    let args = [&args[..], &["--state-dir", absent.to_str().unwrap()]].concat();
    let output = run(&args).await;
    let diagnosis = json(&output);
    assert_eq!(output.status.code(), Some(1), "{diagnosis:#}");
    for check in ["dns", "egress", "api_key", "disk"] {
        assert_eq!(result(&diagnosis, check), "fail", "{diagnosis:#}");
    }
    for line in diagnosis["checks"].as_array().unwrap() {
        assert_eq!(
            line["result"] == "pass",
            line.get("cure").is_none(),
            "{line}"
        );
    }
    let text = out(&run(&["doctor", "--state-dir", absent.to_str().unwrap()]).await);
    assert!(text.contains("disk") && text.contains("mkdir -p"), "{text}");
    coordinator.stop().await;
}
