//! Opens the stores, agent state, backups and tools lock files that the releases wrote.

use serde_json::{Value, json};
use store_postgres::testing::Server as Database;
use support::process::Daemon;
use testbed::server::{Dialect, Options, Server};

use super::recording::{Recording, each_killed_upgrade};
use super::{RELEASES, fixture, read_fixture};

/// The parts of the recorded responses that come from stored data, as API path and JSON pointer.
const STORED: [(&str, &str); 15] = [
    ("monitors", "/monitors"),
    ("keys", "/keys"),
    ("agents", "/agents"),
    ("authority", "/phase"),
    ("audit", "/entries"),
    ("monitors/docs/status", "/verdict"),
    ("monitors/docs/status", "/wall"),
    ("monitors/docs/transitions", "/transitions"),
    ("monitors/docs/evidence", "/records"),
    ("monitors/docs/contract", "/pin"),
    ("monitors/docs/contract", "/surfaces"),
    ("monitors/broken/status", "/verdict"),
    ("monitors/broken/status", "/since"),
    ("monitors/broken/transitions", "/transitions"),
    ("monitors/broken/evidence", "/records"),
];

/// The same for the responses that are recorded since 0.2.0.
const STORED_SINCE_0_2: [(&str, &str); 13] = [
    ("channels", "/channels"),
    ("routes", "/routes"),
    ("slos", "/slos"),
    ("status-pages", "/status_pages"),
    ("status-pages/main/status", "/active_incidents"),
    ("status-pages/main/status", "/title"),
    ("deploys", "/deploys"),
    ("gates", "/gates"),
    ("incidents", "/incidents"),
    ("incidents/1", "/timeline"),
    ("incidents/2", "/timeline"),
    ("incidents/3", "/timeline"),
    ("deliveries", "/deliveries"),
];

/// The same for the failing responses that incidents store since 0.3.0.
const STORED_SINCE_0_3: [(&str, &str); 3] = [
    ("incidents/1", "/failures"),
    ("incidents/2", "/failures"),
    ("incidents/3", "/failures"),
];

/// The same for planned maintenance and monitor options, which are stored since 0.4.0.
const STORED_SINCE_0_4: [(&str, &str); 2] = [
    ("maintenance?monitor=paused", "/periods"),
    ("monitors/paused", "/spec/read_resources"),
];

/// The same for display names, which are stored since 0.5.0.
const STORED_SINCE_0_5: [(&str, &str); 1] = [("monitors/paused", "/spec/display_name")];

/// The same for the monitor options that are stored since 0.6.0.
const STORED_SINCE_0_6: [(&str, &str); 2] = [
    ("monitors/paused", "/spec/widgets"),
    ("monitors/paused", "/spec/address_checks"),
];

/// The same for ignored warnings, which are stored since 0.7.0.
const STORED_SINCE_0_7: [(&str, &str); 2] = [
    ("monitors/paused", "/spec/ignore_warnings"),
    ("monitors/paused", "/spec/ignore_tools"),
];

/// The same for the assertions and the option that are stored since 0.8.0.
const STORED_SINCE_0_8: [(&str, &str); 3] = [
    ("monitors/paused", "/spec/calls/0/expect/assert/0/json_path"),
    (
        "monitors/paused",
        "/spec/calls/0/expect/assert/0/not_contains",
    ),
    ("monitors/paused", "/spec/fail_on_error_result"),
];

/// The same for the options that are stored since 0.10.0.
const STORED_SINCE_0_10: [(&str, &str); 2] = [
    ("monitors/paused", "/spec/ignore_instructions"),
    ("monitors/paused", "/spec/trace_header"),
];

/// Fields of keys and agents that describe the running process instead of stored data.
const VOLATILE: [&str; 15] = [
    "last_used_at",
    "connected",
    "state",
    "state_since",
    "fault",
    "disagreement",
    "version",
    "network",
    "resolver",
    "heard_at",
    "clock_offset_seconds",
    "spool_records",
    "dropped_records",
    "spool_in_memory",
    "scheduler_lag_seconds",
];

/// Asserts that the coordinator returns everything that the release returned from its store.
pub(super) async fn assert_stored_data(recording: &Recording) {
    let recorded = &recording.responses;
    let release = RELEASES
        .iter()
        .position(|it| recording.name.starts_with(it));
    let added: [&[_]; RELEASES.len()] = [
        &STORED,
        &STORED_SINCE_0_2,
        &STORED_SINCE_0_3,
        &STORED_SINCE_0_4,
        &STORED_SINCE_0_5,
        &STORED_SINCE_0_6,
        &STORED_SINCE_0_7,
        &STORED_SINCE_0_8,
        // Release 0.9.0 added no setting.
        &[],
        &STORED_SINCE_0_10,
    ];
    for (path, pointer) in added[..=release.unwrap()].concat() {
        let current = recording.get("coordinator/admin.key", path).await;
        let current = current.pointer(pointer).unwrap();
        let mut expected = recorded[path].pointer(pointer).unwrap().clone();
        assert!(!expected.is_null() && expected != json!([]), "{path}");
        remove_progress(&mut expected);
        if path == "monitors" {
            migrate_timeouts(&mut expected);
        }
        let ignored: &[&str] = match path {
            "keys" | "agents" => &VOLATILE,
            // A delivery adds to the timeline, and `change` is a sentence that is not stored.
            "incidents" => &["revision", "updated_at", "change"],
            _ => &[],
        };
        assert!(
            contains(current, &expected, ignored),
            "{path} {pointer}\nexpected: {expected:#}\nfound: {current:#}"
        );
    }
    // The figures are those of the embedded store. The recordings of PostgreSQL have other names.
    if RELEASES.contains(&recording.name) && !recording.is_restored {
        assert_figures(recording).await;
    }
    // Rollups only grow, because the remaining evidence is added to them.
    for path in ["monitors/docs/history", "monitors/broken/history"] {
        let current = recording.get("read.key", path).await;
        let (expected, current) = (result_count(&recorded[path]), result_count(&current));
        assert!(expected > 0 && current >= expected, "{path}: {current}");
    }
    if let Some(expected) = recorded["slos/docs/status"]["good"].as_u64() {
        let is_counted = async || {
            let current = recording.get("read.key", "slos/docs/status").await;
            expected > 0 && current["good"].as_u64() >= Some(expected)
        };
        recording.until("the SLO has its counts", is_counted).await;
    }
}

/// Asserts that the time before the upgrade has the figures that release 0.10.0 reports for it.
async fn assert_figures(recording: &Recording) {
    let expected = read_fixture(recording.name, "figures.json");
    let expected: Value = serde_json::from_str(&expected).unwrap();
    let [from, to] = ["from", "to"].map(|field| expected[field].as_str().unwrap());
    let path = format!("report?from={from}&to={to}");
    let current = recording.get("coordinator/admin.key", &path).await;
    assert!(
        contains(&current, &expected, &[]),
        "expected: {expected:#}\nfound: {current:#}"
    );
}

/// Applies the upgrade step of the changelog: the former default timeouts give way to the new ones.
fn migrate_timeouts(monitors: &mut Value) {
    for monitor in monitors.as_array_mut().unwrap() {
        let spec = &mut monitor["spec"];
        let total = if spec["calls"] == json!([]) { 30 } else { 90 };
        let mut is_changed = false;
        for (field, former, seconds) in
            [("call_timeout", "10s", 60), ("total_timeout", "30s", total)]
        {
            if spec[field] == former {
                spec[field] = json!(model::Period::seconds(seconds));
                is_changed = true;
            }
        }
        if is_changed {
            monitor.as_object_mut().unwrap().remove("generation");
        }
    }
}

/// Removes the fields that change as a pending gate or delivery continues.
fn remove_progress(list: &mut Value) {
    for item in list.as_array_mut().into_iter().flatten() {
        let fields = match (item["decision"].as_str(), item["state"].as_str()) {
            (Some("pending"), _) => "why agents interval_ms evidence",
            (_, Some("pending")) => "state attempts next_attempt_at finished_at detail",
            _ => continue,
        };
        for field in fields.split(' ') {
            item.as_object_mut().unwrap().remove(field);
        }
    }
}

fn result_count(history: &Value) -> u64 {
    let results = history["total"]["results"].as_array().unwrap();
    results
        .iter()
        .map(|row| row["count"].as_u64().unwrap())
        .sum()
}

/// Returns whether `current` has every field and array element of `expected`, in the same order.
pub(super) fn contains(current: &Value, expected: &Value, ignored: &[&str]) -> bool {
    match (current, expected) {
        (Value::Object(current), Value::Object(expected)) => {
            expected.iter().all(|(name, value)| {
                let found = current.get(name);
                ignored.contains(&name.as_str())
                    || found.is_some_and(|found| contains(found, value, ignored))
            })
        }
        (Value::Array(current), Value::Array(expected)) => {
            let mut rest = current.iter();
            let is_next = |value| rest.any(|found| contains(found, value, ignored));
            expected.iter().all(is_next)
        }
        // The recording has passed through jq, which writes 2.0 as 2.
        (Value::Number(current), Value::Number(expected)) => current.as_f64() == expected.as_f64(),
        _ => current == expected,
    }
}

/// Starts the agent `eu-1`, and waits until it has uploaded its spool and probed with a stored secret.
/// Returns the agent and its target.
pub(super) async fn resume_agent(recording: &Recording) -> (Daemon, Server) {
    // The target now requires the monitor's stored header.
    let server = recording.serve(19400).await;
    server.script(|script| script.walled = true);
    let agent = recording.start_agent("eu-1");
    let has_results = async || {
        let evidence = recording.get("read.key", "monitors/docs/evidence").await;
        let is_recent = |record: &Value, field: &str| {
            let time: jiff::Timestamp = record[field].as_str().unwrap().parse().unwrap();
            time > recording.ended
        };
        let records = evidence["records"].as_array().unwrap().iter();
        let (probed, spooled): (Vec<_>, Vec<_>) = records
            .filter(|record| is_recent(record, "received_at") && record["outcome"]["kind"] == "ok")
            .partition(|record| {
                record["slot"].as_i64().unwrap() * 10 >= recording.ended.as_second()
            });
        // The agent probed for 25 s without a coordinator, which spooled at least two results.
        spooled.len() >= 2 && !probed.is_empty()
    };
    recording
        .until("spooled and new results arrive", has_results)
        .await;
    (agent, server)
}

// `alerts` opens the data of later releases, whose channels must be served.

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_release_store_and_agent_state_open_whole() {
    let Some(recording) = Recording::unpack("0.1.0") else {
        return;
    };
    let _coordinator = recording.open().await;
    assert_stored_data(&recording).await;
    resume_agent(&recording).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_release_store_opens_whole_after_a_killed_upgrade() {
    each_killed_upgrade("0.1.0", async |recording| {
        let _coordinator = recording.open().await;
        assert_stored_data(recording).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_release_store_imports_whole() {
    let (Some(database), Some(recording)) = (Database::start_or_skip(), Recording::unpack("0.1.0"))
    else {
        return;
    };
    let _coordinator = recording.import(&database).await;
    assert_stored_data(&recording).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_release_backup_restores_whole() {
    let Some(mut recording) = Recording::unpack("0.1.0") else {
        return;
    };
    let _coordinator = recording.restore().await;
    assert_stored_data(&recording).await;
}

#[tokio::test]
async fn released_lock_file_and_report_fields_remain() {
    let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
    for release in RELEASES {
        let output = tokio::process::Command::from(support::process::command("parallax"))
            .args(["probe", &server.url(), "--output", "json", "--baseline"])
            .arg(fixture(release, "tools.lock.json"))
            .args(["--fail-on", "degraded"])
            .output()
            .await
            .unwrap();
        assert!(output.status.success(), "{output:?}");

        let released: Value = serde_json::from_str(&read_fixture(release, "report.json")).unwrap();
        let current: Value = serde_json::from_slice(&output.stdout).unwrap();
        super::assert_still_true(release, &fields("", &released), &fields("", &current));
        assert_eq!(current["outcome"], released["outcome"]);
    }
}

/// Returns the path and JSON type of every value in a report.
fn fields(at: &str, value: &Value) -> super::Facts {
    let leaf = |kind: &str| [format!("{at} is a {kind}")].into();
    match value {
        Value::Null => super::Facts::new(),
        Value::Bool(_) => leaf("boolean"),
        Value::Number(_) => leaf("number"),
        Value::String(_) => leaf("string"),
        Value::Array(items) => items
            .iter()
            .flat_map(|item| fields(&format!("{at}[]"), item))
            .collect(),
        Value::Object(members) => members
            .iter()
            .flat_map(|(name, member)| fields(&format!("{at}.{name}"), member))
            .collect(),
    }
}
