//! The audit log after a crash between a change and its response.

use std::process::Stdio;

use serde_json::{Value, json};
use support::rig::Rig;

#[tokio::test]
async fn every_monitor_of_an_interrupted_apply_has_one_audit_entry() {
    let mut rig = Rig::with_server().await;
    let output = rig.path("audit.jsonl");
    rig.start_coordinator(&["--audit-output", "file", "--audit-file", &output])
        .await;
    rig.put(json!({})).await;
    // Opening a pipe without a reader blocks, which holds the request between its change and its log entry.
    std::fs::remove_file(&output).unwrap();
    assert!(
        std::process::Command::new("mkfifo")
            .arg(&output)
            .status()
            .unwrap()
            .success()
    );
    let monitors = Value::from_iter(["a", "b"].map(|name| (name, json!({ "url": rig.url }))));
    std::fs::write(
        rig.path("all.json"),
        json!({ "monitors": monitors }).to_string(),
    )
    .unwrap();
    let apply = rig
        .command("apply all.json")
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    rig.until("monitors/b", 30, |it| it["id"] == "b").await;
    rig.coordinator.take().unwrap().kill();
    let printed = String::from_utf8(apply.wait_with_output().await.unwrap().stderr).unwrap();

    for _ in 0..2 {
        rig.start_coordinator(&[]).await;
        let log = rig.get("audit").await;
        let entries = log["entries"].as_array().unwrap().iter();
        let found = entries.map(|it| json!([it["action"], it["actor"], it["target"]]));
        let expected = ["docs", "a", "b"].map(|name| json!(["putMonitor", "admin-key-file", name]));
        assert_eq!(Vec::from_iter(found), expected);
    }
    assert!(printed.contains("may have been applied"), "{printed}");
}
