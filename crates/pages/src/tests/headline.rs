//! Tests of the headline of a monitor's page.

use serde_json::{Value, json};

use super::site::{ALL_SCOPES, frame};
use super::{PLAIN, sample};
use crate::Template as _;
use crate::tests::blank;

/// Returns the headline for a verdict, while one agent's latest probe was reset.
fn headline(verdict: &str, reason: &str, scope: Value) -> String {
    let mut status = sample::status("docs", "up", 600);
    status["verdict"] = json!(verdict);
    status["reason"] = json!(reason);
    status["scope"] = scope;
    let probe = &mut status["regions"][0]["agents"][0];
    probe["outcome"] =
        json!({ "kind": "failed", "step": "initialize", "phase": "wait", "reason": "tcp_reset" });
    probe["detail"] = json!("initialize failed in wait: tcp_reset: reset by peer");
    let agent = probe["agent"].as_str().unwrap().to_owned();
    status["failed_probes"][agent] =
        json!({ "step": "initialize", "reason": "tcp_reset", "finding": "reset by peer" });

    let html = blank::monitor(
        frame(ALL_SCOPES),
        &PLAIN.decode(sample::monitor("docs", "platform")),
        &PLAIN.decode(status),
        &PLAIN.decode(sample::history("docs", 3600, 60)),
    )
    .render()
    .unwrap();
    assert!(html.contains("Connection reset from ap"));

    let (_, rest) = html.split_once("<h2>").unwrap();
    rest.split_once("</h2>").unwrap().0.to_owned()
}

#[test]
fn error_leads_only_if_the_verdict_is_about_it() {
    for (verdict, reason, scope, expected) in [
        (
            "regional",
            "tcp_reset",
            json!("region:ap"),
            "Connection reset from ap",
        ),
        (
            "outage",
            "server_5xx",
            Value::Null,
            "Connection reset from ap",
        ),
        (
            "degraded",
            "checks",
            json!("contract"),
            "The tool list has changed",
        ),
        ("degraded", "checks", json!("era"), "Degraded for 10m"),
        ("degraded", "mixed_rollout", Value::Null, "Degraded for 10m"),
        (
            "regional",
            "tls_timeout",
            json!("region:eu"),
            "Regional for 10m",
        ),
    ] {
        let shown = headline(verdict, reason, scope);
        assert!(shown.starts_with(expected), "{reason}: {shown}");
    }
}
