//! Tests which keys can read a server's response text when results are private.

use serde_json::{Value, json};
use support::http_client::send;
use support::rig::Rig;

use super::mesh;

/// A part of the result of `echo`, and of no definition that a response repeats.
const WORDS: &str = "zq7";

/// Returns a monitor whose assertion quotes the result.
fn spec(rig: &Rig, is_captured: bool, severity: &str) -> Value {
    let expect = json!({ "assert": [{ "path": "$.content[0].text", "equals": "other" }] });
    json!({
        "url": rig.url, "interval": "10s", "capture_response": is_captured,
        "severities": { "call.expected": severity },
        "calls": [{ "name": "echo", "arguments": { "text": WORDS }, "idempotent": true, "expect": expect }],
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn results_are_quoted_only_if_the_monitor_captures_responses() {
    let (rig, _canaries, _agents) = mesh().await;
    let monitors = [
        ("failed", false, "fail", "tool_output_invalid"),
        ("degraded", false, "degrade", "call.expected"),
        ("captured", true, "fail", "tool_output_invalid"),
    ];
    for (name, is_captured, severity, _) in monitors {
        rig.put_at(
            &format!("monitors/{name}"),
            spec(&rig, is_captured, severity),
        )
        .await;
    }

    for (name, is_captured, _, code) in monitors {
        let has_code = |body: &Value| body.to_string().contains(code);
        let status = rig
            .until(&format!("monitors/{name}/status"), 60, has_code)
            .await;
        let evidence = rig
            .until(&format!("monitors/{name}/evidence"), 60, has_code)
            .await;
        let reports = rig
            .call("POST", &format!("monitors/{name}/reports"), &json!({}))
            .await;

        for body in [status, evidence, reports.json()] {
            assert!(has_code(&body), "{name}: {body:#}");
            assert_eq!(
                body.to_string().contains(WORDS),
                is_captured,
                "{name}: {body:#}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trial_quotes_no_result_to_a_restricted_key() {
    let (rig, _canaries, _agents) = mesh().await;
    rig.put(spec(&rig, true, "fail")).await;
    let request =
        json!({ "name": "team", "scopes": ["read", "probe", "write"], "monitors": ["docs"] });
    let created = rig.call("POST", "keys", &request).await.json();
    let draft = spec(&rig, true, "fail").to_string();

    for (key, is_quoted) in [
        (&*rig.key(), true),
        (created["key"].as_str().unwrap(), false),
    ] {
        let trial = send(
            rig.http,
            key,
            "POST",
            "/api/v1/monitors/docs/trials",
            &draft,
        )
        .await;
        assert!(trial.body.contains("tool_output_invalid"), "{trial:?}");
        assert_eq!(trial.body.contains(WORDS), is_quoted, "{trial:?}");
    }
}
