//! SLOs that count hours of which only the rollups remain.

use coordinator::Storage;
use model::verdict::Verdict::{Maintenance, Up};
use model::{MonitorId, Outcome, Reason};
use serde_json::{Value, json};
use store::{EvidenceKey, History as _, MemoryStore, RollupKey};
use support::mesh::Coordinator;
use window::{Counted, Level, Rollup};

use super::{put_slo, until_slo};
use crate::status_pages::store_monitor;

const MINUTE_MS: u64 = 60_000;

/// Stores an hour five days ago, of which 15 minutes were maintenance. It has 15 failures, and 45
/// successes, of which 9 took 1.2 s.
async fn store_hour(store: &MemoryStore) {
    let now = telemetry::clock::wall().as_second().unsigned_abs();
    let begin = Level::Hour.begin(now - 5 * 86_400);
    let at = |minute: u64| begin * 1000 + minute * MINUTE_MS;
    let verdicts = [(at(0) - MINUTE_MS, Up), (at(10), Maintenance), (at(25), Up)];
    store_monitor(store, "docs", &verdicts).await;

    let mut rollup = Rollup::default();
    rollup
        .results
        .insert(Counted::Failed(Reason::Server5xx), 15);
    for index in 0..45 {
        rollup.add_outcome(&Outcome::Ok, if index < 9 { 1_200_000 } else { 100_000 });
    }
    let monitor: MonitorId = "docs".parse().unwrap();
    let through = EvidenceKey {
        hour: EvidenceKey::hour_of(at(0)),
        lane: monitor.lane(),
        position: 1,
    };
    let key = RollupKey {
        level: Level::Hour,
        begin,
        monitor,
        region: "eu".to_owned(),
    };
    let stored = store.roll_up(Level::Hour, 0, through, vec![(key, rollup)]);
    assert!(stored.await.unwrap());
}

async fn figures(coordinator: &Coordinator) -> Value {
    let slo = until_slo(coordinator, "docs", |_| true).await;
    assert_eq!(
        (&slo["estimated"], &slo["failed"]),
        (&json!(true), &json!(0))
    );
    json!([
        slo["indicator"],
        slo["slow"],
        slo["excluded"]["maintenance"]
    ])
}

#[tokio::test]
async fn a_new_slo_and_an_edit_estimate_expired_probes() {
    let store = MemoryStore::new(1);
    store_hour(&store).await;
    let coordinator = Coordinator::start_with(Storage::Memory(store)).await;

    put_slo(
        &coordinator,
        "docs",
        json!({ "monitors": ["docs"], "latency": "800ms" }),
    )
    .await;
    assert_eq!(figures(&coordinator).await, json!([80.0, 9, 15]));

    // The monitor leaves the SLO with this edit, and the coordinator stops at once.
    let edited = json!({ "labels": { "team": "nobody" }, "latency": "2s" });
    put_slo(&coordinator, "docs", edited).await;
    let coordinator = coordinator.stop().await.start().await;
    assert_eq!(figures(&coordinator).await, json!([100.0, 0, 15]));
    coordinator.stop().await;
}
