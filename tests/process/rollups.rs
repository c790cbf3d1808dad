//! Repeatedly kills a coordinator while it rolls up evidence.

use std::path::Path;
use std::time::Duration;

use model::{MonitorDefinition, MonitorId, Outcome};
use prost::Message as _;
use rpc::{convert, v1};
use store::{Batch, History as _, PIECE_MS, Provenance, Store as _};
use store_rocksdb::{Durability, Options, RocksStore};
use support::process::Daemon;
use testbed::free_address;
use window::{Counted, Level};

const MONITORS: u64 = 40;
const PROBES: u64 = 250;
/// Each run of the coordinator lasts this much longer than the previous one.
const RUN_TIME_STEP: Duration = Duration::from_millis(60);

fn open(folder: &Path) -> RocksStore {
    let options = Options {
        durability: Durability::Process,
        seed: 0,
        secrets_key: None,
    };
    RocksStore::open(&folder.join("data"), &options).unwrap()
}

fn monitor(n: u64) -> MonitorId {
    format!("m-{n}").parse().unwrap()
}

/// Stores outcomes that were received during the last few completed hours.
async fn fill(store: &RocksStore, now_ms: u64) {
    for id in (0..MONITORS).map(monitor) {
        let spec = MonitorDefinition::new("https://127.0.0.1/mcp".parse().unwrap());
        store.put_monitor(&id, spec).await.unwrap();
        let fence = store.take_shard(id.lane()).await.unwrap();
        for n in 0..PROBES {
            let mut outcome = v1::ProbeOutcome {
                monitor_id: id.to_string(),
                total_us: 1000 + n,
                ..Default::default()
            };
            convert::outcome_into(&Outcome::Ok, &mut outcome);
            let record = v1::Record {
                kind: Some(v1::record::Kind::Outcome(outcome)),
                ..Default::default()
            };
            let batch = Batch {
                provenance: Provenance {
                    agent: "eu-1".into(),
                    region: "eu".into(),
                    provider: "p".into(),
                    spool_epoch: 1,
                    boot_id: "b".into(),
                    sent_at_us: 0,
                    received_at_ms: now_ms - PIECE_MS - n * 60_000,
                },
                lane: id.lane(),
                applied: Default::default(),
                records: vec![(n, record.encode_to_vec())],
            };
            store.append(fence, batch).await.unwrap();
        }
    }
}

/// Returns the number of outcomes and the sum of their durations for each rollup level.
async fn rolled_up(store: &RocksStore, now_ms: u64) -> [(u64, u64); 3] {
    let now = now_ms / 1000;
    let mut all = [(0, 0); 3];
    for (level, found) in Level::ALL.into_iter().zip(&mut all) {
        for id in (0..MONITORS).map(monitor) {
            let rows = store.rollups(level, &id, now - 2 * 86_400, now).await;
            for (_, rollup) in rows.unwrap() {
                found.0 += rollup.results.get(&Counted::Ok).unwrap();
                found.1 += rollup.duration.sum_us();
            }
        }
    }
    all
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_result_is_rolled_up_once_despite_kills() {
    let folder = tempfile::tempdir().unwrap();
    let now_ms = telemetry::clock::wall().as_millisecond().unsigned_abs();
    fill(&open(folder.path()), now_ms).await;
    let data = folder.path().join("data");
    let log = folder.path().join("log");
    let expected = (
        MONITORS * PROBES,
        MONITORS * (0..PROBES).map(|n| 1000 + n).sum::<u64>(),
    );
    let mut partial = 0;
    for run in 0..100 {
        let (grpc, http) = (free_address(), free_address());
        let mut coordinator = Daemon::run(support::process::coordinator(grpc, http, &data), &log);
        // It starts to roll up when it serves requests.
        coordinator.until_serving(http).await;
        tokio::time::sleep(RUN_TIME_STEP * run).await;
        coordinator.kill();
        let found = rolled_up(&open(folder.path()), now_ms).await;
        if found == [expected; 3] {
            println!("{partial} of {run} runs were killed during the rollup");
            return;
        }
        for (count, sum) in found {
            assert!(
                count <= expected.0 && sum <= expected.1,
                "run {run}: {found:?}"
            );
        }
        partial += u32::from(found[0].0 > 0);
    }
    panic!("the rollup never finished");
}
