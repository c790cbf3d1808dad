//! Replays that start from a checkpoint.

use std::io::Write as _;
use std::sync::Arc;

use model::verdict::Verdict;
use store::Transaction;

use super::*;
use crate::control::checkpoints::{CHECKPOINTS, CheckpointWriter};
use crate::ingest::ledger::Ledger;

const REGIONS: [&str; 3] = ["ap", "eu", "us"];
/// A takeover of this many monitors replays 90 s with a checkpoint, and 20 minutes without one.
const LARGE: usize = 25_000;

fn docs() -> MonitorId {
    "docs".parse().unwrap()
}

/// Returns a store with one probe a minute from each region. The last one has just arrived. The
/// round trip from `eu` has risen from 20 to 300 ms for the last 8.
async fn aged(minutes: u64) -> (DynStore, Arc<Ledger>) {
    let store = DynStore::new(MemoryStore::new(0));
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    store.put_monitor(&docs(), spec).await.unwrap();
    let ledger = Ledger::open(&store).await.unwrap();
    let now = unix_ms(telemetry::clock::wall());
    for (minute, region) in (1..=minutes).flat_map(|minute| REGIONS.map(|it| (minute, it))) {
        let is_slow = region == "eu" && minutes - minute < 8;
        let mut outcome = v1::ProbeOutcome {
            monitor_id: "docs".into(),
            generation: 1,
            slot: minute,
            started_at_us: minute * MINUTE_US,
            total_us: 50_000 + minute * 100,
            timing: Some(v1::ProbeTiming {
                round_trip_us: Some(if is_slow { 300_000 } else { 20_000 }),
                ..Default::default()
            }),
            ..Default::default()
        };
        convert::outcome_into(&Outcome::Ok, &mut outcome);
        let record = v1::Record {
            kind: Some(Kind::Outcome(outcome)),
            ..Default::default()
        };
        let batch = Batch {
            provenance: Provenance {
                agent: region.to_owned(),
                region: region.to_owned(),
                provider: region.to_owned(),
                spool_epoch: 1,
                boot_id: "boot".to_owned(),
                sent_at_us: minute * MINUTE_US + 1,
                received_at_ms: now - (minutes - minute) * 60_000 - 1000,
            },
            lane: docs().shard(),
            applied: delivery::Applied::default(),
            records: vec![(minute, record.encode_to_vec())],
        };
        store
            .append(ledger.fence(batch.lane).unwrap(), batch)
            .await
            .unwrap();
    }
    (store, Arc::new(ledger))
}

/// Takes over the monitor as one of `size`, and evaluates it.
async fn take_over(store: &DynStore, size: usize) -> (Arc<MonitorStates>, Vec<Omitted>) {
    let now = Instant::now().into_std();
    let states = MonitorStates::new(MonotonicClock::new(now, telemetry::clock::wall()));
    states.set(&store.monitor(&docs()).await.unwrap().unwrap(), now);
    let witnesses = REGIONS.map(|it| Witness {
        agent: it.to_owned(),
        region: it.to_owned(),
        provider: it.to_owned(),
        ..Witness::default()
    });
    states.assign("docs", witnesses.to_vec(), now);
    let omitted = replay_shards(
        store,
        &states,
        &Admission::default(),
        &[docs().shard()],
        size,
    )
    .await;
    let now = Instant::now().into_std();
    for agent in REGIONS {
        states.apply_hello(agent, &[], now);
    }
    states.handle_timeout(now);
    (Arc::new(states), omitted.unwrap())
}

/// Replays everything and stores a checkpoint, as a coordinator that has seen the results would.
async fn checkpoint(store: &DynStore, ledger: Arc<Ledger>) -> Arc<MonitorStates> {
    let (states, _) = take_over(store, 1).await;
    let writer = CheckpointWriter {
        store: store.clone(),
        ledger,
        states: Arc::clone(&states),
        writing: Default::default(),
    };
    writer.finish_all().await;
    states
}

fn verdict(states: &MonitorStates) -> (Verdict, Option<String>) {
    let view = states.view("docs", Instant::now().into_std()).unwrap();
    (view.verdict.verdict, view.verdict.scope)
}

/// Returns the number of samples and the median in one region.
fn percentiles(states: &MonitorStates) -> (u64, u64) {
    let view = states.view("docs", Instant::now().into_std()).unwrap();
    let percentiles = view.regions[0].percentiles.unwrap();
    (percentiles.samples, percentiles.p50_us)
}

async fn baselines(states: &MonitorStates) -> serde_json::Value {
    serde_json::to_value(states.shards(&[docs().shard()]).checkpoint().await).unwrap()
}

#[tokio::test]
async fn slow_region_survives_a_short_replay_at_any_age() {
    for minutes in [15, 110] {
        let (store, ledger) = aged(minutes).await;
        let before = checkpoint(&store, ledger).await;
        assert_eq!(verdict(&before).0, Verdict::Degraded);
        let (after, _) = take_over(&store, LARGE).await;
        assert_eq!(percentiles(&after).0, 2, "only the last 90 s are read");
        assert_eq!(verdict(&after), verdict(&before));
        assert_eq!(baselines(&after).await, baselines(&before).await);
    }
}

#[tokio::test]
async fn backfill_completes_the_percentiles_and_leaves_the_evaluator_alone() {
    let (store, ledger) = aged(19).await;
    let full = checkpoint(&store, ledger).await;
    let (states, omitted) = take_over(&store, LARGE).await;
    for omitted in omitted {
        omitted
            .backfill(&store, &states, &Admission::default())
            .await;
    }
    assert_eq!(percentiles(&full).0, 19);
    assert_eq!(percentiles(&states), percentiles(&full));
    assert_eq!(baselines(&states).await, baselines(&full).await);
}

async fn put_checkpoint(store: &DynStore, json: &str) {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(json.as_bytes()).unwrap();
    let put = Transaction::new().put(
        CHECKPOINTS,
        docs().shard().to_string(),
        encoder.finish().unwrap(),
    );
    assert!(store.commit(put).await.unwrap().is_committed());
}

/// Returns a checkpoint of version 1. Its paths have had a usual round trip of 20 ms for long.
fn version_1(version: u32, age_ms: u64, generation: u64) -> String {
    let at = unix_ms(telemetry::clock::wall()) - age_ms;
    let agents = REGIONS.map(|agent| {
        format!(
            r#"["{agent}",{{"Tracking":[3.9,15974,737,0,16,0,9,0,false]}},
            [[20.0,20,0,5,[false,0]],[0.0,0,0,0,[false,0]],[false,0],[false,0],0,0,20,false,false,false]]"#
        )
    });
    format!(
        r#"{{"version":{version},"at":{at},"monitors":[{{"name":"docs","generation":{generation},
        "interval_ms":60000,"baselines":{{"agents":[{}]}}}}]}}"#,
        agents.join(",")
    )
}

/// The store has only slow results, so the slowdown shows only against the checkpoint.
#[tokio::test]
async fn results_after_a_checkpoint_are_compared_with_it_unless_it_is_unusable() {
    let hour = 3_600_000;
    for (checkpoint, expected) in [
        (version_1(1, hour, 1), Verdict::Degraded),
        (version_1(2, hour, 1), Verdict::Up),
        (version_1(1, 73 * hour, 1), Verdict::Up),
        (version_1(1, hour, 2), Verdict::Up),
        ("{".to_owned(), Verdict::Up),
    ] {
        let (store, _) = aged(8).await;
        put_checkpoint(&store, &checkpoint).await;
        assert_eq!(
            verdict(&take_over(&store, 1).await.0).0,
            expected,
            "{checkpoint}"
        );
    }
}

/// The store of an earlier release has no checkpoint, or one from before a downgrade.
#[tokio::test]
async fn without_a_recent_checkpoint_the_replay_is_long() {
    let (store, _) = aged(19).await;
    let (states, omitted) = take_over(&store, LARGE).await;
    assert_eq!((verdict(&states).0, omitted.len()), (Verdict::Degraded, 0));
    put_checkpoint(&store, &version_1(1, 3_600_000, 1)).await;
    let (states, omitted) = take_over(&store, LARGE).await;
    assert_eq!((percentiles(&states).0, omitted.len()), (19, 0));
}

#[tokio::test]
async fn start_of_a_slowdown_is_stored_without_waiting_for_the_shards_turn() {
    let (store, ledger) = aged(19).await;
    let writer = CheckpointWriter {
        store: store.clone(),
        ledger,
        states: take_over(&store, 1).await.0,
        writing: Default::default(),
    };
    let _ = tokio::time::timeout(Duration::from_secs(2), Arc::new(writer).run()).await;
    let now = unix_ms(telemetry::clock::wall());
    let stored = Checkpoint::read(&store, docs().shard(), now).await.unwrap();
    assert_eq!(stored.unwrap().monitors.len(), 1);
}
