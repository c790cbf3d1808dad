//! SLOs that are created when evidence already exists.

use coordinator::Storage;
use model::verdict::Verdict;
use model::{Failure, Outcome, Phase, Reason, Step};
use prost::Message as _;
use rpc::{convert, v1};
use serde_json::json;
use store::{Batch, MemoryStore, Provenance, Store as _};
use support::mesh::Coordinator;
use support::wait;

use super::{put_slo, until_slo};
use crate::status_pages::store_monitor;

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Stores a failed probe from each of two independent agents.
pub(crate) async fn store_failures(store: &MemoryStore, monitor: &str, at: u64, reason: Reason) {
    let lane = monitor.parse::<model::MonitorId>().unwrap().lane();
    let fence = store.take_shard(lane).await.unwrap();
    let mut outcome = v1::ProbeOutcome {
        monitor_id: monitor.to_owned(),
        ..Default::default()
    };
    let failure = Failure {
        step: Step::Initialize,
        phase: Phase::ALL[0],
        reason,
    };
    convert::outcome_into(&Outcome::of_failure(failure), &mut outcome);
    let record = v1::Record {
        kind: Some(v1::record::Kind::Outcome(outcome)),
        ..Default::default()
    };
    for name in ["eu", "us"] {
        let batch = Batch {
            provenance: Provenance {
                agent: name.into(),
                region: name.into(),
                provider: name.into(),
                spool_epoch: at,
                boot_id: "boot".into(),
                sent_at_us: 0,
                received_at_ms: at,
            },
            lane,
            applied: Default::default(),
            records: vec![(0, record.encode_to_vec())],
        };
        store.append(fence, batch).await.unwrap();
    }
}

#[tokio::test]
async fn a_new_slo_counts_old_failures_but_alerts_only_on_later_ones() {
    let now = telemetry::clock::wall().as_millisecond().unsigned_abs();
    let (store, up) = (MemoryStore::new(1), (now - 20 * HOUR_MS, Verdict::Up));
    let outage = (now - 4 * MINUTE_MS, Verdict::Outage);
    let recovery = (now - MINUTE_MS / 2, Verdict::Up);
    let monitors = [
        ("old", vec![up], 8 * HOUR_MS),
        ("paged", vec![up, outage, recovery], MINUTE_MS),
        // Deleting a monitor deletes its transitions, but not its evidence.
        ("recreated", vec![], MINUTE_MS),
        ("recent", vec![up], MINUTE_MS),
    ];
    for (name, verdicts, age) in &monitors {
        store_monitor(&store, name, verdicts).await;
        // An alert needs six bad probes, in three different minutes.
        for minute in [2, 1, 0] {
            store_failures(
                &store,
                name,
                now - age - minute * MINUTE_MS,
                Reason::TcpRefused,
            )
            .await;
        }
    }
    store_monitor(&store, "burning", &[up]).await;
    let coordinator = Coordinator::start_with(Storage::Memory(store.clone())).await;
    for name in ["old", "paged", "recreated", "recent", "burning"] {
        put_slo(&coordinator, name, json!({ "monitors": [name] })).await;
        until_slo(&coordinator, name, |_| true).await;
    }

    let stopped = coordinator.stop().await;
    for minute in [3, 2, 1] {
        store_failures(
            &store,
            "burning",
            now - minute * MINUTE_MS,
            Reason::TcpRefused,
        )
        .await;
    }
    let coordinator = stopped.start().await;
    // These failures are the last to be counted, so the others have had time to alert too.
    until_slo(&coordinator, "burning", |slo| slo["alerts"] != json!([])).await;
    for name in ["old", "paged", "recreated", "recent"] {
        let slo = until_slo(&coordinator, name, |_| true).await;
        let found = (&slo["failed"], &slo["alerts"]);
        assert_eq!(found, (&json!(6), &json!([])), "{name}");
    }
    let find = async || {
        let list = coordinator
            .call("GET", "/api/v1/incidents", "")
            .await
            .json();
        let mut incidents = list["incidents"].as_array().unwrap().iter();
        incidents
            .find(|incident| incident["kind"] == "slo")
            .cloned()
    };
    let incident = wait::found(120, "the SLO's incident", find).await;
    assert_eq!(incident["monitors"], json!(["burning"]));
    assert_eq!(incident["severity"], "critical");
    assert_closed_without_a_recovery(&coordinator, &incident["id"]).await;
    coordinator.stop().await;
}

/// Deletes the SLO `burning`, which must not count as a recovery of its monitor.
async fn assert_closed_without_a_recovery(coordinator: &Coordinator, id: &serde_json::Value) {
    coordinator.call("DELETE", "/api/v1/slos/burning", "").await;
    let path = format!("/api/v1/incidents/{id}");
    let read = async || coordinator.call("GET", &path, "").await.body;
    let body = wait::value(120, "the SLO's incident to close", read, |body| {
        body.contains("no SLO selects it")
    })
    .await;
    assert!(!body.contains("recovered"), "{body}");
}
