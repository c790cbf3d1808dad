//! An independent calculation of SLO figures from exported evidence and transitions. It follows
//! `docs/reference/slos.md` and shares no code with the coordinator.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde_json::Value;
use support::mesh::Coordinator;

/// The settings of the SLO that is recounted.
pub(super) struct Settings {
    pub(super) latency_ms: f64,
    pub(super) include_regional: bool,
    /// An agent that was quarantined the whole time.
    pub(super) quarantined: &'static str,
}

fn time(value: &Value) -> Timestamp {
    value.as_str().unwrap().parse().unwrap()
}

/// Returns all stored results of a monitor.
pub(super) async fn evidence(coordinator: &Coordinator, monitor: &str) -> Vec<Value> {
    let (mut records, mut query) = (Vec::new(), String::new());
    loop {
        let path = format!("/api/v1/monitors/{monitor}/evidence{query}");
        let page = coordinator.call("GET", &path, "").await.json();
        records.extend(page["records"].as_array().unwrap().iter().cloned());
        match page["next"].as_str() {
            Some(next) => query = format!("?after={next}"),
            None => return records,
        }
    }
}

/// Returns the number of probes by the field of the status that counts them.
pub(super) async fn recount(
    coordinator: &Coordinator,
    monitors: &[&str],
    settings: &Settings,
) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::new();
    for monitor in monitors {
        let path = format!("/api/v1/monitors/{monitor}/transitions");
        let list = coordinator.call("GET", &path, "").await.json();
        let transitions = list["transitions"].as_array().unwrap();
        for probe in evidence(coordinator, monitor).await {
            if probe["confirmation"] == true || probe["outcome"].is_null() {
                continue;
            }
            let mut newest_first = transitions.iter().rev();
            let current = newest_first.find(|it| time(&it["at"]) <= time(&probe["at"]));
            let current = regional_fault_after(&probe, transitions).or(current);
            let field = field(&probe, current.unwrap_or(&Value::Null), settings);
            *counts.entry(field).or_default() += 1;
        }
    }
    counts
}

/// Returns the `regional` transition that a failure has led to. Each monitor of the test has one
/// episode, which includes all of its failures.
fn regional_fault_after<'a>(probe: &Value, transitions: &'a [Value]) -> Option<&'a Value> {
    let is_later = |transition: &&Value| time(&transition["at"]) > time(&probe["at"]);
    let mut later = transitions.iter().filter(is_later);
    let has_outage = later.clone().any(|next| next["verdict"] == "outage");
    if probe["outcome"]["kind"] != "failed" || has_outage {
        return None;
    }

    later.find(|next| next["verdict"] == "regional")
}

fn field(probe: &Value, transition: &Value, settings: &Settings) -> &'static str {
    let outcome = &probe["outcome"];
    let reason = outcome["reason"].as_str().unwrap_or_default();
    let mut failing = transition["evidence"]["failing"]
        .as_array()
        .into_iter()
        .flatten();
    let is_regional =
        transition["verdict"] == "regional" && failing.any(|it| it["region"] == probe["region"]);
    if transition["verdict"] == "maintenance" {
        "maintenance"
    } else if outcome["kind"] == "inconclusive" {
        "inconclusive"
    } else if reason.starts_with("auth_") || reason == "forbidden" {
        "blocked"
    } else if probe["agent"] == settings.quarantined {
        "no_vote"
    } else if transition["reason"] == "mesh_anomaly" {
        "mesh_anomaly"
    } else if is_regional && !settings.include_regional {
        "regional"
    } else if outcome["kind"] == "failed" {
        "failed"
    } else if probe["total_ms"].as_f64().unwrap() > settings.latency_ms {
        "slow"
    } else {
        "good"
    }
}
