//! Debian's Prometheus scrapes a coordinator and an agent, and computes the same latency quantiles
//! as the coordinator.

use std::net::SocketAddr;
use std::path::Path;

use serde_json::{Value, json};
use support::http_client::client;
use support::member::Member;
use support::mesh::{Agent, Coordinator, config};
use support::tsdb::{Kind, Tsdb};
use testbed::free_address;

use crate::metrics::families;
use crate::metrics::synthetic::{exact, latencies, upload};

/// Starts a Prometheus that scrapes the coordinator and the agent every second.
async fn start_prometheus(folder: &Path, coordinator: &Coordinator, agent: SocketAddr) -> Tsdb {
    let key = folder.join("key");
    std::fs::write(&key, &coordinator.key).unwrap();
    let config = json!({
        "global": { "scrape_interval": "1s", "scrape_timeout": "1s" },
        "scrape_configs": [
            {
                "job_name": "coordinator",
                "authorization": { "credentials_file": key },
                "static_configs": [{ "targets": [coordinator.bound.http] }],
            },
            { "job_name": "agent", "static_configs": [{ "targets": [agent] }] },
        ],
    });
    Tsdb::start_scraping(Kind::Prometheus, folder, free_address(), &config).await
}

/// Returns the schema of a native histogram in the coordinator's metrics.
async fn schema(coordinator: &Coordinator, name: &str) -> i32 {
    // Prometheus 2.42 sends this header when native histograms are enabled.
    let accept = "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;\
                  encoding=delimited,application/openmetrics-text;version=1.0.0,\
                  application/openmetrics-text;version=0.0.1;q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1";
    let request = client().get(format!("http://{}/metrics", coordinator.bound.http));
    let request = request
        .bearer_auth(&coordinator.key)
        .header("accept", accept);
    let response = request.send().await.unwrap();
    let content_type = response.headers()["content-type"].to_str().unwrap();
    assert!(
        content_type.contains("proto=io.prometheus.client.MetricFamily"),
        "{content_type}"
    );
    let body = response.bytes().await.unwrap();
    let families = families(&body);
    let family = families.iter().find(|family| family.name == name).unwrap();
    family.metric[0].histogram.as_ref().unwrap().schema
}

/// Returns a coordinator with the monitor `docs`, and a client that may upload past results for it.
async fn member(folder: &Path) -> (Coordinator, Member) {
    let coordinator = Coordinator::start().await;
    let token = coordinator.token("eu-1", "eu").await;
    let member = Member::enrol(coordinator.bound.grpc, &token, &folder.join("eu-1")).await;
    let spec = json!({ "url": "http://127.0.0.1:9/mcp", "interval": "10s" });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    // After a coordinator restart, an agent may upload up to a week of results.
    (coordinator.stop().await.start().await, member)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn prometheus_computes_the_same_latency_quantiles() {
    if !Kind::Prometheus.is_installed() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let (coordinator, member) = member(folder.path()).await;
    let mut http = agent::Http::new("127.0.0.1:0".parse().unwrap());
    http.only = true;
    let settings = agent::Config {
        http: Some(http),
        ..config()
    };
    let (agent, address) = Agent::start_serving(settings).await;
    let seen = latencies(3000, 1);
    upload(&member, "docs", &seen, 0).await;
    // A scrape during that upload would add the rest of it to the increase after the restart.
    let prometheus = start_prometheus(folder.path(), &coordinator, address).await;

    let counted =
        "histogram_count(parallax_probe_duration_seconds{monitor=\"docs\",region=\"eu\"})";
    prometheus
        .until_value(counted, |count| count == 3000.0)
        .await;
    let sum = "histogram_sum(parallax_probe_duration_seconds{monitor=\"docs\"})";
    let expected = seen.iter().sum::<u64>() as f64 / 1e6;
    prometheus
        .until_value(sum, |sum| (sum - expected).abs() < 1e-6)
        .await;
    let status = coordinator.status("docs").await;
    let latency = &status["regions"][0]["latency"];
    assert_eq!(latency["samples"], 3000);
    let mut table = String::from("quantile   exact  coordinator  Prometheus  difference  bound\n");
    let name = "parallax_probe_duration_seconds";
    let growth = f64::exp2(f64::exp2(f64::from(-schema(&coordinator, name).await)));
    let bound = growth * 1.001 - 1.0;
    for (q, field) in [
        (0.5, "p50_ms"),
        (0.9, "p90_ms"),
        (0.95, "p95_ms"),
        (0.99, "p99_ms"),
    ] {
        let query = format!("histogram_quantile({q}, {name}{{monitor=\"docs\"}})");
        let theirs = prometheus.until_value(&query, |_| true).await;
        let ours = latency[field].as_f64().unwrap() / 1e3;
        let exact = exact(&seen, q);
        let differs = theirs / ours - 1.0;
        table += &format!(
            "{q:>8} {exact:>7.4} {ours:>12.4} {theirs:>11.4} {:>10.2}% {:>5.2}%\n",
            100.0 * differs,
            100.0 * bound,
        );
        assert!((ours / exact - 1.0).abs() <= 0.001, "{table}");
        assert!((theirs / exact - 1.0).abs() <= bound, "{table}");
        assert!(differs.abs() <= bound + 0.001, "{table}");
    }
    println!("{table}");
    let phase = "histogram_quantile(0.5, parallax_probe_phase_duration_seconds{monitor=\"docs\",\
                 step=\"tools_list\",phase=\"wait\"})";
    let half = exact(&seen, 0.5) / 2.0;
    let is_half = |found: f64| (found / half - 1.0).abs() <= bound + 0.001;
    prometheus.until_value(phase, is_half).await;

    assert_exemplars_lead_to_evidence(&prometheus, &coordinator).await;
    let own = "process_resident_memory_bytes{job=\"agent\"}";
    prometheus.until_value(own, |bytes| bytes > 1e6).await;
    let coordinator = restart_and_check_counter_reset(&prometheus, coordinator, &member).await;
    agent.stop().await;
    coordinator.stop().await;
}

/// Returns the query of the panel with the p95 of each region.
fn p95_panel() -> String {
    let dashboard = include_str!("../../../deploy/grafana/dashboards/monitor.json");
    let dashboard: Value = serde_json::from_str(dashboard).unwrap();
    let mut panels = dashboard["panels"].as_array().unwrap().iter();
    let panel = panels.find(|panel| panel["title"] == "Probe duration by region (p95)");
    let expr = panel.unwrap()["targets"][0]["expr"].as_str().unwrap();
    let variables = ["$job", "$monitor", "$region"].iter();
    variables.fold(expr.to_owned(), |expr, name| expr.replace(name, ".*"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn p95_panel_is_within_ten_percent_with_the_example_configuration() {
    if !Kind::Prometheus.is_installed() {
        return;
    }
    // A latency just above a bound, such as 1,002 ms, has the largest error.
    tokio::join!(check_p95_panel(358), check_p95_panel(1002));
    tokio::join!(check_p95_panel(1196), check_p95_panel(2754));
}

/// Uploads equal latencies, and reads the panel with classic and with native histograms.
async fn check_p95_panel(ms: u32) {
    let folder = tempfile::tempdir().unwrap();
    let (coordinator, member) = member(folder.path()).await;
    let key = folder.path().join("key");
    std::fs::write(&key, &coordinator.key).unwrap();
    let example = include_str!("../../../deploy/prometheus/prometheus.yml");
    let mut example: Value = serde_saphyr::from_str(example).unwrap();
    let job = &mut example["scrape_configs"][0];
    job["scrape_interval"] = json!("1s");
    job["authorization"]["credentials_file"] = json!(key);
    job["static_configs"][0]["targets"] = json!([coordinator.bound.http]);
    let config = json!({ "scrape_configs": [job] });
    let seen = [u64::from(ms) * 1000; 16];
    upload(&member, "docs", &seen, 0).await;
    for (first, features) in [(100, &[][..]), (200, &["native-histograms"])] {
        let (kind, data) = (Kind::Prometheus, tempfile::tempdir().unwrap());
        let prometheus =
            Tsdb::start_with_features(kind, data.path(), free_address(), &config, features).await;
        prometheus.until_value("up", |up| up == 1.0).await;
        upload(&member, "docs", &seen, first).await;
        let shown = 1e3 * prometheus.until_value(&p95_panel(), f64::is_finite).await;
        let status = coordinator.status("docs").await;
        let api = status["regions"][0]["latency"]["p95_ms"].as_f64().unwrap();
        for expected in [f64::from(ms), api] {
            let error = (shown / expected - 1.0).abs();
            assert!(error < 0.1, "{features:?}: {shown} ms for {expected} ms");
        }
    }
    coordinator.stop().await;
}

/// Asserts that the exemplars of failures and latencies lead to the matching evidence.
async fn assert_exemplars_lead_to_evidence(prometheus: &Tsdb, coordinator: &Coordinator) {
    let failed = "parallax_probe_results_total{outcome=\"failed\"}";
    prometheus.until_value(failed, |count| count == 1.0).await;
    let now = telemetry::clock::wall().as_second();
    for (series, outcome) in [
        (failed, "failed"),
        ("parallax_probe_duration_seconds{monitor=\"docs\"}", "ok"),
    ] {
        let path = format!(
            "/api/v1/query_exemplars?start={}&end={}",
            now - 7200,
            now + 60
        );
        let found = prometheus.get_json(&path, series).await.unwrap();
        let exemplar = &found["data"][0]["exemplars"][0];
        let at = exemplar["labels"]["probe_at"].as_str();
        let at = at.unwrap_or_else(|| panic!("{series}: {found:#}"));
        let path = format!("/api/v1/monitors/docs/evidence?from={at}");
        let evidence = coordinator.call("GET", &path, "").await.json();
        let record = &evidence["records"][0];
        assert_eq!(record["outcome"]["kind"], outcome, "{at}: {record:#}");
    }
}

/// Restarts the coordinator and asserts that Prometheus sees a counter reset.
async fn restart_and_check_counter_reset(
    prometheus: &Tsdb,
    coordinator: Coordinator,
    member: &Member,
) -> Coordinator {
    let coordinator = coordinator.stop().await.start().await;
    let more = latencies(60, 2);
    upload(member, "docs", &more, 10_000).await;
    let results = "parallax_probe_results_total{monitor=\"docs\",outcome=\"ok\"}";
    prometheus.until_value(results, |count| count == 60.0).await;
    let resets = format!("resets({results}[10m])");
    prometheus
        .until_value(&resets, |resets| resets == 1.0)
        .await;
    // `increase` extrapolates, so the result may exceed the true 60, but it is never negative.
    let increase = format!("increase({results}[10m])");
    prometheus
        .until_value(&increase, |more| (60.0..90.0).contains(&more))
        .await;
    let latencies =
        "histogram_count(increase(parallax_probe_duration_seconds{monitor=\"docs\"}[10m]))";
    prometheus
        .until_value(latencies, |more| (60.0..90.0).contains(&more))
        .await;
    coordinator
}
