//! History after a coordinator restart, read through the API, the CLI and exported files.

use std::collections::BTreeMap;
use std::process::Output;

use serde_json::{Value, json};
use support::mesh::{Agent, Coordinator};
use support::real::{fixture, installed, python};
use support::wait;
use testbed::server::{Dialect, Options, Server};

/// Number of results by outcome and reason.
type Counts = BTreeMap<(String, String), u64>;

/// Reads a region's result counters from `/metrics`, which count each result once.
fn counted(metrics: &str, region: &str) -> Counts {
    let prefix = format!("parallax_probe_results_total{{monitor=\"docs\",region=\"{region}\",");
    let lines = metrics
        .lines()
        .filter_map(|line| line.strip_prefix(&prefix));
    let series = lines.map(|line| {
        let (labels, count) = line.split_once("} ").unwrap();
        let count = count.split(' ').next().unwrap();
        let labels: Vec<&str> = labels.split('"').collect();
        let key = (labels[1].to_owned(), labels[3].to_owned());
        (key, count.parse::<f64>().unwrap() as u64)
    });
    series.filter(|(_, count)| *count > 0).collect()
}

/// Returns the result counts of a summary, without missed slots.
fn results(summary: &Value) -> Counts {
    let results = summary["results"].as_array().unwrap().iter();
    let probed = results.filter(|result| result["outcome"] != "missed");
    let counts = probed.map(|result| {
        let field = |name: &str| result[name].as_str().unwrap_or_default().to_owned();
        let key = (field("outcome"), field("reason"));
        (key, result["count"].as_u64().unwrap())
    });
    counts.collect()
}

async fn history(coordinator: &Coordinator, query: &str) -> Value {
    let path = format!("/api/v1/monitors/docs/history?{query}");
    let response = coordinator.call("GET", &path, "").await;
    assert_eq!(response.status, 200, "{}", response.body);
    response.json()
}

/// Waits up to 40 s for the stored evidence to be rolled up.
async fn until_rolled_up(coordinator: &Coordinator) {
    wait::until(40, "the rollups", async || {
        !history(coordinator, "").await["as_of"].is_null()
    })
    .await;
}

/// Runs the CLI with the coordinator's admin key.
async fn parallax(coordinator: &Coordinator, args: &[&str]) -> Output {
    coordinator.cli().output(args).await
}

fn lines(text: &str) -> Vec<Value> {
    let lines = text.lines().map(serde_json::from_str);
    lines.collect::<Result<_, _>>().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_counts_each_result_once_after_a_restart() {
    let server = Server::start(Options::new(Dialect::Modern)).await.unwrap();
    let coordinator = Coordinator::start().await;
    let agents = [
        Agent::start(&coordinator, "eu-1", "eu").await,
        Agent::start(&coordinator, "us-1", "us").await,
    ];
    let spec = json!({
        "url": server.url(), "interval": "10s", "step_timeout": "2s", "total_timeout": "5s",
    });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    assert_hint(
        &history(&coordinator, "").await,
        "This period has no rollup yet",
    );
    for region in ["eu", "us"] {
        coordinator.until_state("docs", region, "ok").await;
    }
    server.script(|script| script.status = Some(502));
    for region in ["eu", "us"] {
        coordinator.until_state("docs", region, "failing").await;
    }
    for agent in agents {
        agent.stop().await;
    }
    let metrics = coordinator.call("GET", "/metrics", "").await.body;
    let coordinator = coordinator.stop().await.start().await;
    until_rolled_up(&coordinator).await;

    let mut all = Counts::new();
    for region in ["eu", "us"] {
        let seen = history(&coordinator, &format!("region={region}")).await;
        let expected = counted(&metrics, region);
        assert!(expected.keys().any(|(outcome, _)| outcome == "ok"));
        assert_eq!(results(&seen["total"]), expected, "{region}");
        for (key, count) in expected {
            *all.entry(key).or_default() += count;
        }
    }
    let seen = history(&coordinator, "").await;
    assert_eq!(results(&seen["total"]), all);
    assert_eq!(seen["regions"], json!(["eu", "us"]));
    let mut points = Counts::new();
    for point in seen["points"].as_array().unwrap() {
        for (key, count) in results(point) {
            *points.entry(key).or_default() += count;
        }
    }
    assert_eq!(points, all, "the points add up to the total");
    let ok = all[&("ok".to_owned(), String::new())];
    let latency = &seen["total"]["latency"];
    assert_eq!(latency["samples"], ok);
    assert_percentiles_rise(latency);
    let mut points = seen["points"].as_array().unwrap().iter();
    assert_percentiles_rise(&points.find(|point| point["latency"].is_object()).unwrap()["latency"]);
    assert_eq!(seen["hint"], Value::Null);
    for (query, hint) in [
        ("phases=true&step=5m", "use a `step` of whole hours"),
        ("phases=true&step=1h", "have no hourly rollup yet"),
    ] {
        assert_hint(&history(&coordinator, query).await, hint);
    }
    assert_cli_agrees(&coordinator, &all).await;
    coordinator.stop().await;
}

fn assert_percentiles_rise(latency: &Value) {
    let fields = ["p50_ms", "p90_ms", "p95_ms", "p99_ms", "max_ms"];
    let values = fields.map(|field| latency[field].as_f64().unwrap());
    assert!(values.is_sorted(), "{latency}");
}

fn assert_hint(history: &Value, missing: &str) {
    let hint = history["hint"].as_str().unwrap();
    assert!(
        hint.contains(missing) && hint.contains("/monitors/docs/status"),
        "{hint}"
    );
}

/// Asserts that `parallax history` and `parallax export` report the same counts.
async fn assert_cli_agrees(coordinator: &Coordinator, all: &Counts) {
    let probes: u64 = all.values().sum();
    let printed = parallax(coordinator, &["history", "docs", "--since", "2h"]).await;
    let printed = String::from_utf8(printed.stdout).unwrap();
    let total = printed.lines().last().unwrap();
    assert!(total.starts_with("all "), "{printed}");
    assert!(
        total.contains(&format!(" {probes} ")),
        "{probes}: {printed}"
    );
    assert!(total.contains("upstream_5xx"), "{printed}");

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("docs.ndjson");
    let to = file.to_str().unwrap();
    let done = parallax(
        coordinator,
        &["export", "docs", "--of", "minutes", "--output", to],
    )
    .await;
    assert!(done.status.success(), "{done:?}");
    let mut exported = Counts::new();
    for minute in lines(&std::fs::read_to_string(&file).unwrap()) {
        assert!(minute["region"] == "eu" || minute["region"] == "us");
        for (key, count) in results(&minute) {
            *exported.entry(key).or_default() += count;
        }
    }
    assert_eq!(&exported, all);

    let done = parallax(coordinator, &["export", "docs", "--of", "evidence"]).await;
    assert!(done.status.success(), "{done:?}");
    let mut exported = Counts::new();
    for record in lines(&String::from_utf8(done.stdout).unwrap()) {
        let outcome = &record["outcome"];
        if record["confirmation"] == false && !outcome.is_null() {
            let field = |name: &str| outcome[name].as_str().unwrap_or_default().to_owned();
            *exported
                .entry((field("kind"), field("reason")))
                .or_default() += 1;
        }
    }
    assert_eq!(&exported, all);
    assert_parquet_matches_ndjson(coordinator).await;

    let refused = parallax(coordinator, &["history", "docs", "--step", "90"]).await;
    assert_eq!(refused.status.code(), Some(2));
    let printed = String::from_utf8(refused.stderr).unwrap();
    assert!(
        printed.contains("step: `90` is not a valid step"),
        "{printed}"
    );
    let refused = parallax(coordinator, &["export", "docs", "--output", "/nowhere/x"]).await;
    assert_eq!(refused.status.code(), Some(7));
}

/// Removes null fields and converts times to microseconds since the Unix epoch.
fn normalise(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let present = fields.iter().filter(|(_, value)| !value.is_null());
            let normalise = present.map(|(name, value)| {
                let time = value.as_str().filter(|_| name.ends_with("at"));
                let time = time.map(|text| text.parse::<jiff::Timestamp>().unwrap());
                let value = time.map_or_else(|| normalise(value), |at| json!(at.as_microsecond()));
                (name.clone(), value)
            });
            Value::Object(normalise.collect())
        }
        Value::Array(items) => items.iter().map(normalise).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value.clone(),
    }
}

/// Asserts that DuckDB reads the same rows from the Parquet export as the NDJSON export contains.
async fn assert_parquet_matches_ndjson(coordinator: &Coordinator) {
    let refused = parallax(coordinator, &["export", "docs", "--format", "parquet"]).await;
    assert_eq!(refused.status.code(), Some(7), "{refused:?}");
    let Some(real) = installed() else { return };
    let folder = tempfile::tempdir().unwrap();
    for (of, typed) in [("evidence", "slot"), ("hours", "step_seconds")] {
        let export = async |format: &str| {
            let file = folder.path().join(format!("{of}.{format}"));
            let to = file.to_str().unwrap();
            let args = [
                "export", "docs", "--of", of, "--format", format, "--output", to,
            ];
            let done = parallax(coordinator, &args).await;
            assert!(done.status.success(), "{done:?}");
            file
        };
        let ndjson_rows = lines(&std::fs::read_to_string(export("ndjson").await).unwrap());
        let mut command = python(&real);
        command.arg(fixture("parquet_reader.py"));
        let read = command.arg(export("parquet").await).output().unwrap();
        assert!(read.status.success(), "{read:?}");
        let mut read = lines(&String::from_utf8(read.stdout).unwrap()).into_iter();
        let types = read.next().unwrap();
        assert_eq!(types[typed], "BIGINT");
        assert_eq!(types["at"], "TIMESTAMP WITH TIME ZONE");
        let read: Vec<Value> = read.map(|row| normalise(&row)).collect();
        let ndjson_rows: Vec<Value> = ndjson_rows.iter().map(normalise).collect();
        assert!(!ndjson_rows.is_empty());
        assert_eq!(read, ndjson_rows, "{of}");
    }
}
