use model::{MonitorDefinition, Outcome};
use prost::Message as _;
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use store::{Batch, MemoryStore, PIECE_MS, Provenance};

use super::*;
use crate::history::retention::Retention;
use crate::scheduling::request_budget::RequestBudgets;

/// The hour in which the tests start, counted from the Unix epoch.
const START_HOUR: u64 = 480_000;

fn docs() -> model::MonitorId {
    "docs".parse().unwrap()
}

/// Returns a store with one result for `docs`, received at the start of `hour`.
async fn store_with_result(memory: MemoryStore, hour: u64) -> DynStore {
    let store = DynStore::new(memory);
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    store.put_monitor(&docs(), spec).await.unwrap();
    add_result(&store, hour).await;
    store
}

async fn add_result(store: &DynStore, hour: u64) {
    let shard = docs().shard();
    let fence = store.take_shard(shard).await.unwrap();
    let mut outcome = v1::ProbeOutcome {
        monitor_id: "docs".into(),
        generation: 1,
        started_at_us: 1,
        total_us: 20_000,
        ..Default::default()
    };
    convert::outcome_into(&Outcome::Ok, &mut outcome);
    let record = v1::Record {
        kind: Some(Kind::Outcome(outcome)),
        ..Default::default()
    };
    let batch = Batch {
        provenance: Provenance {
            agent: "a".to_owned(),
            region: "eu".to_owned(),
            provider: "p".to_owned(),
            spool_epoch: 1,
            boot_id: "boot".to_owned(),
            sent_at_us: 1,
            received_at_ms: hour * PIECE_MS,
        },
        lane: shard,
        applied: delivery::Applied::default(),
        records: vec![(hour, record.encode_to_vec())],
    };
    store.append(fence, batch).await.unwrap();
}

/// Simulates a coordinator that starts in `hour`, rolls up evidence and deletes expired data.
/// Returns the number of hours that still have evidence, and the number of minute rollups in
/// [`START_HOUR`].
async fn remaining_after_cleanup(
    store: &DynStore,
    retention: Retention,
    hour: u64,
) -> (usize, usize) {
    let now = hour * PIECE_MS + 1;
    let rollups = Rollups::new(retention, now);
    // The pass fails if the store is full.
    let _ = rollups.pass(store, &RequestBudgets::new(600), now).await;
    delete_expired(store, &rollups, now).await;
    let (docs, from) = (docs(), START_HOUR * 3600);
    let minutes = store.rollups(Level::Minute, &docs, from, from + 3600);
    let evidence = store.evidence_bytes().await.unwrap();
    (evidence.len(), minutes.await.unwrap().len())
}

#[tokio::test]
async fn a_clock_that_is_briefly_ahead_deletes_nothing() {
    let retention = Retention::DEFAULT;
    let store = store_with_result(MemoryStore::new(0), START_HOUR).await;
    assert_eq!(
        remaining_after_cleanup(&store, retention, START_HOUR).await,
        (1, 1)
    );
    let ahead = START_HOUR + 100 * 24;
    assert_eq!(
        remaining_after_cleanup(&store, retention, ahead).await,
        (1, 1)
    );
    add_result(&store, ahead).await;
    assert_eq!(
        remaining_after_cleanup(&store, retention, ahead).await,
        (2, 1)
    );
    // The new time persists for a day, so the coordinator really was down for 100 days.
    for hour in 1..=24 {
        add_result(&store, ahead + hour).await;
    }
    assert_eq!(
        remaining_after_cleanup(&store, retention, ahead + 24).await,
        (25, 0)
    );
}

/// The coordinator stops partway through an hour, and restarts after that hour's evidence expired.
#[tokio::test]
async fn evidence_is_not_deleted_before_it_is_rolled_up() {
    let retention = Retention {
        evidence_hours: 1,
        ..Retention::DEFAULT
    };
    let memory = MemoryStore::new(0);
    let store = store_with_result(memory.clone(), START_HOUR).await;
    memory.set_full(true);
    assert_eq!(
        remaining_after_cleanup(&store, retention, START_HOUR + 2).await,
        (1, 0)
    );
    memory.set_full(false);
    assert_eq!(
        remaining_after_cleanup(&store, retention, START_HOUR + 20).await,
        (0, 1)
    );
}
