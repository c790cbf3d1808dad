//! What an incident keeps of the failing responses, who may read it, and how much space it takes.
//!
//! `OUTAGE_MONITORS` sets the size of the outage that is measured. Run with `--no-capture` to see
//! the bytes.

#![allow(clippy::print_stdout, reason = "the test reports a measurement")]

mod private;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use store::StoreError;
use store::transfer::Page;
use support::http_client::send;
use support::process::Daemon;
use support::receiver::Receiver;
use support::rig::{Canaries, Rig};
use support::wait;
use testbed::server::{Dialect, Options, Server};

/// Text that is too far into a body for the probe's own description to quote it.
const DEEP: &str = "at pool.acquire";

async fn mesh() -> (Rig, Canaries, Vec<Daemon>) {
    let flags = [
        "--allow",
        "127.0.0.1",
        "--max-requests-per-minute",
        "1000000",
        "--key-requests-per-minute",
        "1000000",
    ];
    let rig = Rig::start(&flags).await;
    let (canaries, mut agents) = (Canaries::start(&rig).await, Vec::new());
    for name in ["ap", "eu", "us"] {
        agents.push(
            rig.agent(name, &format!("{name}/{name}"), &canaries.args())
                .await,
        );
    }
    (rig, canaries, agents)
}

/// Starts a server that fails in a way that depends on the path.
async fn failing_server() -> Receiver {
    let mut count = 0;
    Receiver::with_responder(move |request| {
        count += 1;
        let path = request.head.split(' ').nth(1).unwrap();
        let trace = format!("{}{}", ".".repeat(300), format!("\n {DEEP}").repeat(3000));
        let body = match path {
            "/binary" => return (500, "", b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR".to_vec()),
            // With an even number of texts, probes of two requests could see only half of them.
            "/varied" => format!(
                "no {}",
                ["slots", "memory", "disk", "lock", "key"][count % 5]
            ),
            _ => format!("no slots for {path} (request {count})\n{trace}"),
        };
        (500, "x-request-id: r-1\r\nset-cookie: a=b\r\n", body.into())
    })
    .await
}

/// Waits until the latest incident of a monitor keeps `count` failures, and returns them as `key`
/// sees them.
async fn failures(rig: &Rig, monitor: &str, key: &str, count: usize) -> Vec<Value> {
    let route = format!("incidents?monitor={monitor}&kind=availability");
    let mut last = Value::Null;
    for _ in 0..900 {
        if let Some(id) = rig.get(&route).await["incidents"][0]["id"].as_u64() {
            let path = format!("/api/v1/incidents/{id}");
            last = send(rig.http, key, "GET", &path, "").await.json();
        }
        if let Some(all) = last["failures"].as_array().filter(|all| all.len() == count) {
            return all.clone();
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    panic!("{monitor} does not have {count} failures: {last:#}");
}

async fn restricted_key(rig: &Rig, monitor: &str) -> String {
    let request = json!({ "name": monitor, "scope": "read", "monitors": [monitor] });
    let created = rig.call("POST", "keys", &request).await.json();
    created["key"].as_str().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_key_reads_the_failures_of_its_own_monitors() {
    let ((rig, _canaries, _agents), target) = (mesh().await, failing_server().await);
    let tools = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    tools.script(|script| {
        script.failing_tools.insert("echo".to_owned());
        script.stream = true;
    });
    let names = ["huge", "binary", "private", "varied", "tool"];
    for name in names {
        let mut spec = json!({ "url": format!("http://{}/{name}", target.address),
            "interval": "10s", "capture_response": name != "private" });
        if name == "tool" {
            spec["url"] = json!(tools.url());
            spec["calls"] = json!([{ "name": "echo", "arguments": { "text": "confidential" }, "idempotent": true }]);
        }
        rig.put_at(&format!("monitors/{name}"), spec).await;
    }
    let mut seen = BTreeMap::new();
    for name in names {
        let (key, count) = (
            restricted_key(&rig, name).await,
            if name == "varied" { 3 } else { 1 },
        );
        let own = failures(&rig, name, &key, count).await;
        assert!(own.iter().all(|it| it["monitor"] == name), "{own:#?}");
        seen.insert(name, own[0].clone());
    }
    let shared = rig.get("incidents?monitor=huge").await;
    assert!(
        shared["incidents"][0]["monitors"][1].is_string(),
        "{shared:#}"
    );
    for (name, pointer, expected) in [
        ("huge", "/http_status", json!(500)),
        ("huge", "/headers", json!({ "x-request-id": "r-1" })),
        ("huge", "/body_note", json!("shortened")),
        ("binary", "/body", Value::Null),
        ("binary", "/body_note", json!("binary data is not kept")),
        ("private", "/http_status", json!(500)),
        ("private", "/request_id", Value::Null),
        ("tool", "/method", json!("tools/call")),
        ("tool", "/reason", json!("tool_error")),
    ] {
        let found = seen[name].pointer(pointer).unwrap_or(&Value::Null);
        assert_eq!(*found, expected, "{pointer} of {:#}", seen[name]);
    }
    let text = |name: &str, field: &str| seen[name][field].as_str().unwrap().to_owned();
    assert!(!seen["binary"].to_string().contains("PNG"));
    assert_eq!(text("huge", "body").len(), 4096);
    assert_eq!(text("huge", "excerpt").chars().count(), 200);
    assert!(!seen["private"].to_string().contains("slots"));
    assert!(text("tool", "body").contains("isError") && !text("tool", "excerpt").is_empty());
    assert!(text("tool", "command").ends_with(r#"--call echo --arg text="$ARG_TEXT""#));
}

/// Returns the bytes of each part of a stopped coordinator's store, without the monitors and the
/// rollups, which do not depend on an outage.
fn stored_bytes(rig: &Rig) -> BTreeMap<String, usize> {
    let mut bytes = BTreeMap::<String, usize>::new();
    let mut add = |part: &str, size| *bytes.entry(part.to_owned()).or_default() += size;
    let store = store_rocksdb::Export::open(rig.path("data").as_ref(), None).unwrap();
    let read = store.read(|page| {
        if let Page::Entries(entries) = &page {
            for entry in entries {
                let part = match entry.collection {
                    store::Collection::Named(name) => name.as_str(),
                    store::Collection::Builtin(_) => "other entries",
                };
                add(
                    part,
                    entry.id.len() + entry.value.as_ref().map_or(0, Vec::len),
                );
            }
        } else if let Page::Transitions(rows) = &page {
            add("transitions", rows.iter().map(|it| it.2.len()).sum());
        } else if let Page::Feed(rows) = &page {
            add("feed", rows.iter().map(|it| it.row.len()).sum());
        } else if let Page::Evidence(batches) = &page {
            for (_, record) in batches.iter().flat_map(|batch| &batch.records) {
                assert!(
                    !String::from_utf8_lossy(record).contains(DEEP),
                    "evidence has a body"
                );
                add("evidence", record.len());
            }
        }
        Ok::<_, StoreError>(())
    });
    read.unwrap();
    bytes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outage_adds_at_most_20_kb_for_each_monitor() {
    let count = std::env::var("OUTAGE_MONITORS").map_or(24, |it| it.parse::<usize>().unwrap());
    let ((mut rig, _canaries, agents), target) = (mesh().await, failing_server().await);
    let names: Vec<String> = (0..count).map(|n| format!("m{n}")).collect();
    for name in &names {
        let spec = json!({ "url": format!("http://{}/{name}", target.address),
            "interval": if count > 1000 { "60s" } else { "10s" } });
        rig.put_at(&format!("monitors/{name}"), spec).await;
    }
    for name in names.iter().step_by(count.div_ceil(24)) {
        failures(&rig, name, &restricted_key(&rig, name).await, 1).await;
    }
    drop(agents);
    assert!(rig.coordinator.take().unwrap().terminate().await.success());
    let mut bytes = stored_bytes(&rig);
    bytes.values_mut().for_each(|size| *size /= count);
    let total: usize = bytes.values().sum();
    println!("{total} bytes for each of {count} monitors: {bytes:#?}");
    assert!(bytes["incident-failures"] > 4096 && total <= 20_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn incident_and_messages_follow_the_current_failure() {
    use testbed::receivers::{self, Service};
    let (rig, _canaries, _agents) = mesh().await;
    let (answer, current) = tokio::sync::watch::channel((500, "no slots"));
    let target = Receiver::with_responder(move |_| {
        let (status, body) = *current.borrow();
        (status, "", body.into())
    })
    .await;
    let slack = receivers::Receiver::start(Service::Slack).await.unwrap();
    rig.put_at("channels/chat", slack.channel()).await;
    rig.put_at(
        "monitors/docs",
        json!({ "url": format!("http://{}/", target.address), "interval": "10s" }),
    )
    .await;
    let key = restricted_key(&rig, "docs").await;
    for (count, status, body) in [
        (1, 500, "no slots"),
        (2, 500, "disk full"),
        (3, 503, "draining"),
    ] {
        answer.send_replace((status, body));
        let read = async || failures(&rig, "docs", &key, count).await;
        wait::value(120, body, read, |all| all[0]["excerpt"] == body).await;
        let why = rig.get("monitors/docs/status").await["why"].to_string();
        assert!(
            why.contains(&format!("HTTP {status}")) && !why.contains("gateway"),
            "{why}"
        );
    }
    let id = &rig.get("incidents?monitor=docs").await["incidents"][0]["id"];
    rig.call("POST", &format!("incidents/{id}/ack"), &json!({}))
        .await;
    let find = async || {
        slack
            .messages()
            .into_iter()
            .find(|message| message.headline().contains("ACKNOWLEDGED"))
    };
    let message = wait::found(60, "the acknowledgement", find).await;
    let blocks = &message.json["blocks"];
    assert!(
        message.headline().contains("HTTP 503") && blocks[1].to_string().contains("draining"),
        "{blocks:#}"
    );
    assert!(blocks.as_array().unwrap().len() <= 5, "{blocks:#}");
}
