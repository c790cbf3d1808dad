//! Remote write to real Prometheus and VictoriaMetrics processes.

use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::prometheus_protobuf;
use prometheus_client::metrics::histogram::{Histogram, NativeHistogramConfig};
use prometheus_client::registry::Registry;
use push::remote_write::Collector;
use push::{Limits, Line};
use serde_json::{Value, json};
use support::eventually;
use support::mesh::Coordinator;
use support::receiver::Receiver;
use support::tsdb::{self, Kind, Tsdb};
use support::wait;
use testbed::free_address;
use tokio_util::sync::CancellationToken;

use crate::push::pushing;

const KINDS: [Kind; 2] = [Kind::Prometheus, Kind::VictoriaMetrics];

/// Waits until a target's queue is as large as `collections` collections of at least one 4 KiB page
/// each.
async fn until_queued(coordinator: &Coordinator, target: &str, collections: f64) {
    let queue = format!("parallax_push_queue_bytes{{target=\"{target}\"}}");
    let read = async || coordinator.metric(&queue).await.unwrap_or_default() / 4096.0;
    wait::value(60, &queue, read, |pages| *pages >= collections).await;
}

/// A third receiver is always available and records everything that was collected. The databases
/// must end up with the same samples. `make push-away` runs a longer version.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn samples_collected_during_a_receiver_outage_arrive_afterwards() {
    if !KINDS.iter().all(|kind| kind.is_installed()) {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let addresses = KINDS.map(|kind| (kind, free_address()));
    let mut running = Vec::new();
    for (kind, address) in addresses {
        running.push(Tsdb::start(kind, folder.path(), address).await);
    }
    let reference = Receiver::start().await;
    let mut targets: Vec<_> = addresses
        .iter()
        .map(|(kind, address)| (kind.program(), "remote-write", Tsdb::write_url(*address)))
        .collect();
    targets.push((
        "witness",
        "remote-write",
        format!("http://{}/", reference.address),
    ));
    let coordinator = Coordinator::start_pushing(pushing(&targets)).await;
    let spec = json!({ "url": "https://mcp.example.com/mcp" });
    assert_eq!(coordinator.put("docs", &spec).await.status, 201);
    let state = "parallax_monitor_info{monitor=\"docs\",job=\"parallax-coordinator\"}";
    for tsdb in running {
        tsdb.until(state, |found| !found.is_empty()).await;
        tsdb.daemon.terminate().await;
    }
    for kind in KINDS {
        until_queued(&coordinator, kind.program(), 8.0).await;
    }
    let health = coordinator.call("GET", "/health", "").await.json();
    let statuses: Vec<&Value> = (0..3).map(|at| &health["push"][at]["status"]).collect();
    assert_eq!(statuses, ["error", "error", "ok"], "{health:#}");

    let mut running = Vec::new();
    for (kind, address) in addresses {
        running.push(Tsdb::start(kind, folder.path(), address).await);
    }
    for (tsdb, kind) in running.iter().zip(KINDS) {
        // Each collection includes the age of the oldest queued one, so a query can find late data.
        let target = kind.program();
        let oldest = format!("parallax_push_oldest_timestamp_seconds{{target=\"{target}\"}}");
        let lag = format!("max_over_time((timestamp({oldest}) - {oldest})[5m:1s])");
        tsdb.until_value(&lag, |lag| lag > 5.0).await;
    }
    // A deleted monitor's series go stale at once, instead of after five minutes.
    let path = "/api/v1/monitors/docs";
    assert!(coordinator.call("DELETE", path, "").await.status < 300);
    running[0].until(state, <[Value]>::is_empty).await;
    assert_eq!(running[0].query("parallax_build_info").await.len(), 1);
    coordinator.stop().await;
    running[0]
        .until("parallax_build_info", <[Value]>::is_empty)
        .await;

    let sent = tsdb::sent(&reference.requests());
    assert!(sent.len() > 50, "{}", sent.len());
    for (tsdb, kind) in running.iter().zip(KINDS) {
        // Accepted samples become queryable after a short delay.
        let read = async || {
            let stored = tsdb.samples("{job=\"parallax-coordinator\"}").await;
            (
                tsdb::missing(&sent, &stored).0,
                tsdb::missing(&stored, &sent).0,
            )
        };
        let what = format!("no (missing, unexpected) samples in {kind:?}");
        wait::value(25, &what, read, |counts| *counts == (0, 0)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn native_histograms_can_be_queried() {
    if !Kind::Prometheus.is_installed() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let address = free_address();
    let prometheus = Tsdb::start(Kind::Prometheus, folder.path(), address).await;
    let table = json!({
        "protocol": "remote-write",
        "url": Tsdb::write_url(address),
        "native_histograms": true,
    });
    let limits = Limits {
        bytes: 1 << 20,
        age: Duration::from_secs(3600),
    };
    let settings = serde_json::from_value(table).unwrap();
    let line = Arc::new(Line::open("x", settings, None, limits).unwrap());
    let closing = CancellationToken::new();
    let sending = tokio::spawn(Arc::clone(&line).run(closing.clone()));

    let mut registry = Registry::default();
    let took = Histogram::new_native(NativeHistogramConfig::default());
    registry.register("took_seconds", "Help", took.clone());
    (1..=1000).for_each(|n| took.observe(f64::from(n) / 100.0));
    let families = prometheus_protobuf::encode(&registry).unwrap();
    let mut collector = Collector::new(Vec::new(), true);
    let now = u64::try_from(telemetry::clock::wall().as_millisecond()).unwrap();
    line.add(collector.collect(&families, now), now).await;

    let median = "histogram_quantile(0.5, took_seconds)";
    let median = prometheus.until_value(median, |_| true).await;
    assert!((median - 5.0).abs() < 0.5, "{median}");
    line.add(collector.end(now + 1), now + 1).await;
    prometheus.until("took_seconds", <[Value]>::is_empty).await;
    closing.cancel();
    sending.await.unwrap();
    eventually("both samples are counted", || line.view().samples[0].1 == 2).await;
    assert_eq!(line.view().problem, None);
}
