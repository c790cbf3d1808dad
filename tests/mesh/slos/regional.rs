//! The failures that precede a `regional` verdict.

use coordinator::Storage;
use model::Reason;
use model::verdict::Verdict::{self, Outage, Regional, Up};
use serde_json::{Value, json};
use store::{MemoryStore, Store as _};
use support::mesh::Coordinator;

use super::history::store_failures;
use super::{put_slo, until_slo};
use crate::status_pages::store_monitor;

const SECOND_MS: u64 = 1000;

/// The stored history of the monitor `docs`. Times are in seconds since its first verdict.
struct History {
    store: MemoryStore,
    start: u64,
    verdicts: Vec<Verdict>,
}

impl History {
    /// Stores a failure of both `eu` and `us` at each of the seconds 10, 100 and 110.
    async fn new(age_seconds: u64, reason: Reason) -> Self {
        let now = telemetry::clock::wall().as_millisecond().unsigned_abs();
        let start = now - age_seconds * SECOND_MS;
        let store = MemoryStore::new(1);
        store_monitor(&store, "docs", &[(start, Up)]).await;
        for second in [10, 100, 110] {
            store_failures(&store, "docs", start + second * SECOND_MS, reason).await;
        }

        Self {
            store,
            start,
            verdicts: vec![Up],
        }
    }

    /// Stores a verdict about the failures of `eu` since the second 100.
    async fn declare(&mut self, verdict: Verdict, second: u64) {
        let at = self.start + second * SECOND_MS;
        let vote =
            json!({ "agent": "eu", "region": "eu", "provider": "eu", "began": at, "in_a_row": 2 });
        let change = verdict::Transition {
            at,
            since: at,
            previous: *self.verdicts.last().unwrap(),
            verdict,
            scope: Some("region:eu".to_owned()),
            reason: None,
            flags: Vec::new(),
            why: String::new(),
            page: verdict == Outage,
            evidence: verdict::Evidence {
                failing: vec![serde_json::from_value(vote).unwrap()],
                span_ms: (second - 100) * SECOND_MS,
                ..verdict::Evidence::default()
            },
            place: None,
        };

        let id: model::MonitorId = "docs".parse().unwrap();
        let fence = self.store.take_shard(id.lane()).await.unwrap();
        let number = self.store.transitions(&id, 1).await.unwrap()[0].0;
        let row = json!({ "version": 1, "change": change }).to_string();
        let stored = self.store.transition(fence, &id, number, row.into_bytes());
        assert!(stored.await.unwrap());
        self.verdicts.push(verdict);
    }

    async fn start_coordinator(&self) -> Coordinator {
        Coordinator::start_with(Storage::Memory(self.store.clone())).await
    }
}

/// Returns the failed and the regional probes of an SLO, once the counter has caught up.
async fn counted(coordinator: &Coordinator, name: &str) -> Value {
    let now = telemetry::clock::wall();
    let as_of = |slo: &Value| slo["as_of"].as_str().unwrap().parse::<jiff::Timestamp>();
    let slo = until_slo(coordinator, name, |slo| as_of(slo).unwrap() > now).await;
    json!([slo["failed"], slo["excluded"]["regional"]])
}

#[tokio::test]
async fn a_new_slo_excludes_an_old_regional_fault_from_its_first_failure() {
    let mut history = History::new(3600, Reason::TcpRefused).await;
    history.declare(Regional, 120).await;
    let coordinator = history.start_coordinator().await;

    put_slo(&coordinator, "docs", json!({ "monitors": ["docs"] })).await;
    let all = json!({ "monitors": ["docs"], "include_regional": true });
    put_slo(&coordinator, "all", all).await;

    // The three failures of `us` count, and so does the earlier one of `eu`.
    assert_eq!(counted(&coordinator, "docs").await, json!([4, 2]));
    assert_eq!(counted(&coordinator, "all").await, json!([6, 0]));
    coordinator.stop().await;
}

#[tokio::test]
async fn the_servers_own_errors_count_before_and_during_a_regional_verdict() {
    let mut history = History::new(3600, Reason::Upstream5xx).await;
    history.declare(Regional, 105).await;
    let coordinator = history.start_coordinator().await;

    put_slo(&coordinator, "docs", json!({ "monitors": ["docs"] })).await;

    assert_eq!(counted(&coordinator, "docs").await, json!([6, 0]));
    coordinator.stop().await;
}

#[tokio::test]
async fn counted_failures_follow_later_verdicts_across_restarts() {
    let mut history = History::new(140, Reason::TcpRefused).await;
    let coordinator = history.start_coordinator().await;
    put_slo(&coordinator, "docs", json!({ "monitors": ["docs"] })).await;
    assert_eq!(counted(&coordinator, "docs").await, json!([6, 0]));
    let mut stopped = coordinator.stop().await;

    for (verdict, expected) in [
        (Some((Regional, 120)), [4, 2]),
        (None, [4, 2]),
        (Some((Outage, 130)), [6, 0]),
    ] {
        if let Some((verdict, second)) = verdict {
            history.declare(verdict, second).await;
        }
        let coordinator = stopped.start().await;
        assert_eq!(counted(&coordinator, "docs").await, json!(expected));
        stopped = coordinator.stop().await;
    }
}
