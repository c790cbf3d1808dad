//! Uploads the same latencies as separate windows and as parts, and compares all that they feed.

use std::time::Duration;

use model::{MonitorDefinition, MonitorId, Outcome, Phase, Step};
use rpc::v1::record::Kind;
use rpc::{combine_windows, convert, v1};
use store::{DynStore, History as _, MemoryStore, RollupKey, Store as _};
use window::{Buckets, Latencies, Level, Recorder, Rollup, Series};

use crate::base::clock::{MonotonicClock, unix_ms};
use crate::fleet::connections::{Fleet, Identity};
use crate::history::retention::Retention;
use crate::history::rollups::Rollups;
use crate::ingest::admission::Admission;
use crate::ingest::ledger::{Delivery, Ledger};
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::monitor_states::MonitorStates;

const PROBES: u64 = 400;
const INTERVAL: Duration = Duration::from_secs(20);
/// Each series, the percentage of probes that have it, and its samples in such a probe. The last one
/// fills its windows early, so those are histograms with their own sequence numbers.
const SERIES: [(Option<Step>, Option<Phase>, u8, u64); 6] = [
    (None, None, 100, 1),
    (Some(Step::Discover), None, 100, 1),
    (Some(Step::Discover), Some(Phase::Dns), 70, 1),
    (Some(Step::Discover), Some(Phase::Wait), 100, 1),
    (Some(Step::ToolsList), Some(Phase::Wait), 100, 2),
    (Some(Step::ToolsCall), Some(Phase::Wait), 100, 4),
];

fn docs() -> MonitorId {
    "docs".parse().unwrap()
}

fn identity() -> Identity {
    Identity {
        agent: "a".to_owned(),
        region: "eu".to_owned(),
        provider: "p".to_owned(),
        is_private: false,
    }
}

fn window_of(closed: window::Closed) -> v1::LatencyWindow {
    let (sparse_us, hdr_v2) = match closed.latencies {
        Latencies::Sparse(values) => (values, Vec::new()),
        Latencies::Hdr(bytes) => (Vec::new(), bytes),
    };
    let (step, phase) = (closed.series.step, closed.series.phase);
    v1::LatencyWindow {
        monitor_id: closed.series.monitor,
        step: step.map_or(v1::Step::Probe, convert::step).into(),
        phase: phase.map_or(v1::Phase::Unspecified, convert::phase).into(),
        first_seq: closed.first_seq,
        end_seq: closed.end_seq,
        sum_us: closed.sum_us,
        count: closed.count,
        sparse_us,
        hdr_v2,
        ..Default::default()
    }
}

/// Returns an agent's records for a little over two hours.
fn records(seed: u64, use_parts: bool) -> Vec<Kind> {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut recorder = Recorder::default();
    let mut records = Vec::new();
    let mut now = tokio::time::Instant::now().into_std();
    for slot in 0..PROBES {
        let seq = records.len() as u64;
        let mut outcome = v1::ProbeOutcome {
            monitor_id: "docs".to_owned(),
            generation: 1,
            slot,
            started_at_us: slot * INTERVAL.as_secs() * 1_000_000,
            total_us: random.u64(1..900_000),
            ..Default::default()
        };
        convert::outcome_into(&Outcome::Ok, &mut outcome);
        records.push(Kind::Outcome(outcome));
        for (step, phase, percentage, samples) in SERIES {
            let series = Series {
                monitor: "docs".to_owned(),
                step,
                phase,
                warm: false,
            };
            if random.u8(..100) < percentage {
                (0..samples)
                    .for_each(|_| recorder.record(&series, random.u64(1..900_000), seq, now));
            }
        }
        now += INTERVAL;
        recorder.handle_timeout(now);
        if slot + 1 == PROBES {
            recorder.close_all();
        }
        let closed = std::iter::from_fn(|| recorder.poll_closed());
        let mut windows: Vec<_> = closed.map(window_of).collect();
        // A series from a later release must not cost the others their samples.
        let unknown = windows.first().map(|first| v1::LatencyWindow {
            step: 9999,
            ..first.clone()
        });
        windows.extend(unknown);
        if use_parts {
            windows = combine_windows(windows);
        }
        records.extend(windows.into_iter().map(Kind::Window));
    }
    records
}

#[derive(Debug, PartialEq)]
struct Aggregates {
    duration: Buckets,
    phases: Vec<((Step, Phase), Buckets)>,
    /// The method, count and sum of each operation.
    operations: Vec<(&'static str, u64, f64)>,
    rollups: Vec<(RollupKey, Rollup)>,
}

/// Uploads the records as a backlog, three hours after the agent started.
async fn aggregate(records: Vec<Kind>) -> Aggregates {
    let store = DynStore::new(MemoryStore::new(1));
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    let monitor = store.put_monitor(&docs(), spec).await.unwrap().monitor;
    let (now, age) = (
        tokio::time::Instant::now().into_std(),
        Duration::from_hours(3),
    );
    let wall = "2026-01-01T03:00:00Z".parse().unwrap();
    let states = MonitorStates::new(MonotonicClock::new(now, wall));
    states.set(&monitor, now);
    states.operations.enable();
    let admission = Admission::default();
    admission.assign(&docs(), INTERVAL, &["a".to_owned()], states.clock.ms(now));
    let delivery = Delivery {
        identity: &identity(),
        session: None,
        spool_epoch: 7,
        boot_id: "b",
        sent_at_us: age.as_secs() * 1_000_000,
        received: now + age,
        wall,
        is_replayed: false,
    };
    let record = |kind| v1::Record {
        kind: Some(kind),
        ..Default::default()
    };
    let slice = v1::Slice {
        lane: docs().lane().into(),
        first_seq: 0,
        records: records.into_iter().map(record).collect(),
    };
    let ledger = Ledger::open(&store).await.unwrap();
    let applied = ledger.apply(&store, &states, &admission, &delivery, slice);
    applied.await.unwrap();

    let fleet = Fleet::default();
    assert!(fleet.stream_opened(&identity(), "", now));
    let operations = states.operations.collect(&fleet.views(now), 1);
    let operations = operations
        .iter()
        .map(|(operation, series)| (operation.method, series.took.count(), series.took.sum()));
    let mut aggregates = Aggregates {
        duration: Buckets::default(),
        phases: Vec::new(),
        operations: operations.collect(),
        rollups: rollups(&store, unix_ms(wall + age)).await,
    };
    states.for_each_region(now, |row| {
        aggregates.duration = row.counters.duration().clone();
        let phases = row.counters.phases().iter();
        aggregates.phases = phases.map(|(key, counts)| (*key, counts.clone())).collect();
    });
    aggregates
}

async fn rollups(store: &DynStore, now_ms: u64) -> Vec<(RollupKey, Rollup)> {
    let (rollups, budgets) = (
        Rollups::new(Retention::DEFAULT, 0),
        RequestBudgets::new(600),
    );
    rollups.pass(store, &budgets, now_ms).await.unwrap();
    let now = now_ms / 1000;
    let mut all = Vec::new();
    for level in Level::ALL {
        all.extend(
            store
                .rollups(level, &docs(), now - 86_400, now)
                .await
                .unwrap(),
        );
    }
    all
}

#[tokio::test]
async fn metrics_and_rollups_are_the_same_with_and_without_parts() {
    for seed in 0..4 {
        let (separate, combined) = (records(seed, false), records(seed, true));
        assert!(combined.len() + 50 < separate.len(), "seed {seed}");
        let combined = aggregate(combined).await;
        assert_eq!(combined, aggregate(separate).await, "seed {seed}");

        assert_eq!(combined.duration.count(), PROBES);
        assert_eq!(combined.operations[0].1, PROBES);
        let counts = combined.phases.iter().map(|(_, counts)| counts.count());
        assert_eq!(Vec::from_iter(counts)[1..], [1, 2, 4].map(|n| n * PROBES));
        let hours = combined.rollups.iter();
        let hours = hours.filter(|(key, _)| key.level == Level::Hour);
        let waits = hours.map(|(_, hour)| hour.phases[&(Step::Discover, Phase::Wait)].count());
        let waits = Vec::from_iter(waits);
        assert_eq!((waits.len(), waits.iter().sum()), (3, PROBES));
    }
}
