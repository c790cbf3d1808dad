//! Opens the coordinator store, agent state, backup and tools lock file that 0.1.0 wrote.
//!
//! The daemons run with their clock set to shortly after the recording. Otherwise retention and
//! certificate expiry would change the result as the fixture ages.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use store_postgres::testing::Server as Database;
use support::eventually;
use support::http_client::send;
use support::process::{Daemon, binary};
use tempfile::TempDir;
use testbed::free_address;
use testbed::server::{Dialect, Options, Server};

use super::{fixture, read_fixture};

/// The address in the URL of the recorded monitor `docs`.
const TARGET: &str = "127.83.0.1:19400";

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

/// An unpacked copy of the recorded data.
struct Recording {
    folder: TempDir,
    faketime: PathBuf,
    /// The time at which the recording ended.
    ended: jiff::Timestamp,
    /// Seconds to add to the real clock.
    offset: i64,
    grpc: SocketAddr,
    http: SocketAddr,
}

impl Recording {
    fn unpack() -> Option<Self> {
        let faketime = support::real::faketime()?;
        let folder = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.args(["--extract", "--no-same-owner", "--file"]);
        let status = tar
            .arg(fixture("data.tar.gz"))
            .current_dir(&folder)
            .status();
        assert!(status.unwrap().success());
        let ended: i64 = read_fixture("recorded-at").trim().parse().unwrap();
        Some(Self {
            folder,
            faketime,
            ended: jiff::Timestamp::from_second(ended).unwrap(),
            offset: ended + 5 - telemetry::clock::wall().as_second(),
            grpc: free_address(),
            http: free_address(),
        })
    }

    fn command(&self, line: &str) -> Command {
        let mut words = line.split_whitespace();
        let mut command = Command::new(binary(words.next().unwrap()));
        command
            .args(words)
            .current_dir(&self.folder)
            .env("LD_PRELOAD", &self.faketime)
            .env("FAKETIME", format!("{:+}", self.offset))
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        command
    }

    fn start(&self, name: &str, arguments: &str) -> Daemon {
        let log = self.folder.path().join(format!("{name}.log"));
        Daemon::run(self.command(&format!("{name} {arguments}")), &log)
    }

    async fn start_coordinator(&self, arguments: &str) -> Daemon {
        let (grpc, http) = (self.grpc, self.http);
        let arguments = format!("--grpc-listen {grpc} --http-listen {http} {arguments}");
        let daemon = self.start("parallax-coordinator", &arguments);
        eventually("the coordinator listens", || {
            daemon.log().contains("listening")
        })
        .await;
        daemon
    }

    async fn get(&self, key_file: &str, path: &str) -> Value {
        let key = std::fs::read_to_string(self.folder.path().join(key_file)).unwrap();
        let answer = send(self.http, key.trim(), "GET", &format!("/api/v1/{path}"), "").await;
        assert_eq!(answer.status, 200, "{path}: {}", answer.body);
        answer.json()
    }

    /// Asserts that the coordinator returns everything that 0.1.0 returned from its store.
    async fn assert_stored_data(&self, recorded: &Value) {
        for (path, pointer) in STORED {
            let current = self.get("coordinator/admin.key", path).await;
            let current = current.pointer(pointer).unwrap();
            let expected = recorded[path].pointer(pointer).unwrap();
            assert!(!expected.is_null() && *expected != json!([]), "{path}");
            let ignored = matches!(path, "keys" | "agents").then_some(&VOLATILE[..]);
            assert!(
                contains(current, expected, ignored.unwrap_or_default()),
                "{path} {pointer}\nexpected: {expected:#}\nfound: {current:#}"
            );
        }
        // Rollups only grow, because the remaining evidence is added to them.
        for path in ["monitors/docs/history", "monitors/broken/history"] {
            let current = self.get("read.key", path).await;
            let (expected, current) = (result_count(&recorded[path]), result_count(&current));
            assert!(expected > 0 && current >= expected, "{path}: {current}");
        }
    }
}

fn recorded_responses() -> Value {
    serde_json::from_str(&read_fixture("responses.json")).unwrap()
}

fn result_count(history: &Value) -> u64 {
    let results = history["total"]["results"].as_array().unwrap();
    results
        .iter()
        .map(|row| row["count"].as_u64().unwrap())
        .sum()
}

/// Returns whether `current` has every field and array element of `expected`, in the same order.
fn contains(current: &Value, expected: &Value, ignored: &[&str]) -> bool {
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
        _ => current == expected,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_store_and_agent_state_open_whole() {
    let Some(recording) = Recording::unpack() else {
        return;
    };
    let _coordinator = recording.start_coordinator("--data-dir coordinator").await;
    recording.assert_stored_data(&recorded_responses()).await;

    // The target now requires the monitor's stored header.
    let mut options = Options::new(Dialect::Dual);
    options.bind = TARGET.parse().unwrap();
    let server = Server::start(options).await.unwrap();
    server.script(|script| script.walled = true);
    // The agent has no token, so it can only connect with its stored identity.
    let agent = recording.start(
        "parallax-agent",
        &format!(
            "--state-dir agents/eu-1 --coordinator {} --allow 127.0.0.0/8 --canaries= --no-peers \
             --resolver 127.0.0.1:9",
            recording.grpc
        ),
    );
    let mut evidence = Value::Null;
    for _ in 0..300 {
        evidence = recording.get("read.key", "monitors/docs/evidence").await;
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
        if spooled.len() >= 2 && !probed.is_empty() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    panic!("results are missing: {evidence:#}\n{}", agent.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_store_imports_whole() {
    let (Some(recording), Some(database)) = (Recording::unpack(), Database::start_or_skip()) else {
        return;
    };
    let url = format!("--database-url {}", database.url());
    let import = format!("parallax-coordinator import --data-dir coordinator {url}");
    let output = recording.command(&import).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let arguments = format!(
        "{url} --secrets-key-file coordinator/secrets.key --admin-key-file coordinator/admin.key \
         --cluster-listen {}",
        free_address()
    );
    let _coordinator = recording.start_coordinator(&arguments).await;
    for _ in 0..300 {
        if send(recording.http, "", "GET", "/readyz", "").await.status == 200 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    recording.assert_stored_data(&recorded_responses()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_backup_restores_whole() {
    let Some(recording) = Recording::unpack() else {
        return;
    };
    let store = "--data-dir restored --secrets-key-file coordinator/secrets.key";
    let mut restore = recording.command(&format!("parallax-coordinator restore backup {store}"));
    let output = restore.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let arguments = format!("{store} --admin-key-file coordinator/admin.key");
    let _coordinator = recording.start_coordinator(&arguments).await;

    let mut recorded = recorded_responses();
    // A backup cannot contain its own audit entry.
    let audit = recorded["audit"]["entries"].as_array_mut().unwrap();
    audit.retain(|entry| entry["action"] != "makeBackup");
    recording.assert_stored_data(&recorded).await;
}

#[tokio::test]
async fn released_lock_file_and_report_fields_remain() {
    let server = Server::start(Options::new(Dialect::Dual)).await.unwrap();
    let output = tokio::process::Command::new(binary("parallax"))
        .args(["probe", &server.url(), "--output", "json", "--baseline"])
        .arg(fixture("tools.lock.json"))
        .args(["--fail-on", "degraded"])
        .output()
        .await
        .unwrap();
    assert!(output.status.success(), "{output:?}");

    let released: Value = serde_json::from_str(&read_fixture("report.json")).unwrap();
    let current: Value = serde_json::from_slice(&output.stdout).unwrap();
    super::assert_still_true(&fields("", &released), &fields("", &current));
    assert_eq!(current["outcome"], released["outcome"]);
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
