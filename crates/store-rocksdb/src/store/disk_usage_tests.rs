//! Compares actual disk usage with the sizing formula in the documentation.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use ::store::{Batch, EvidenceKey, History as _, PIECE_MS, Provenance, RollupKey};
use delivery::Applied;
use model::{Outcome, Phase, Step};
use prost::Message as _;
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use window::{Level, Rollup};

use super::*;

/// The page whose table gives the bytes per stored item for each retention setting.
const DOCS: &str = include_str!("../../../../docs/reference/history.md");
/// The factor by which actual usage may differ from the formula, in either direction.
const TOLERANCE_FACTOR: f64 = 2.0;

const MONITORS: u64 = 20;
const REGIONS: [&str; 5] = ["eu", "us", "ap", "sa", "af"];
/// The phases of a probe of a modern server: two steps on one connection.
const PHASES: [(Step, Phase); 9] = [
    (Step::Discover, Phase::Dns),
    (Step::Discover, Phase::Connect),
    (Step::Discover, Phase::Tls),
    (Step::Discover, Phase::Send),
    (Step::Discover, Phase::Wait),
    (Step::Discover, Phase::Receive),
    (Step::ToolsList, Phase::Send),
    (Step::ToolsList, Phase::Wait),
    (Step::ToolsList, Phase::Receive),
];

fn documented(setting: &str) -> f64 {
    let begin = format!("| `{setting}` |");
    let row = DOCS.lines().find(|line| line.starts_with(&begin)).unwrap();
    let cell = row.split('|').nth(3).unwrap();
    let bytes = cell.trim().strip_suffix(" bytes").unwrap();
    bytes.replace(',', "").parse().unwrap()
}

fn monitor(n: u64) -> MonitorId {
    format!("team-{}-server-{n}", n % 7).parse().unwrap()
}

/// Returns a realistic latency in microseconds. Values vary, and a few are much higher.
fn latency(n: u64) -> u64 {
    let spread = n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 44;
    let is_slow = n.is_multiple_of(50);
    20_000 + spread % 15_000 + if is_slow { spread % 400_000 } else { 0 }
}

/// Returns another latency with each call. Repeated ones would compress better than real ones.
fn next_latency() -> u64 {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let n = CALLS.fetch_add(1, Ordering::Relaxed);
    latency(n * n)
}

fn outcome(monitor: &MonitorId, n: u64) -> v1::Record {
    let part = || (next_latency() / 5).try_into().ok();
    let mut record = v1::ProbeOutcome {
        timing: Some(v1::ProbeTiming {
            dns_us: part(),
            connect_us: part(),
            tls_us: part(),
            round_trip_us: part(),
            network_us: part(),
            server_us: part(),
            retransmits: Some(0),
            out_of_order: Some(0),
            address: vec![192, 0, 2, 1],
            calls: Vec::new(),
            method: 1,
        }),
        monitor_id: monitor.to_string(),
        generation: 1_789_000_000_000_007,
        slot: 29_800_000 + n,
        started_at_us: n * 60_000_000 + next_latency(),
        depth: v1::Step::Close.into(),
        total_us: next_latency(),
        era: "modern".into(),
        protocol_version: "2026-07-28".into(),
        ..Default::default()
    };
    convert::outcome_into(&Outcome::Ok, &mut record);
    v1::Record {
        kind: Some(Kind::Outcome(record)),
        ..Default::default()
    }
}

/// Returns the windows that an agent closes after five probes at one-minute intervals.
fn windows(monitor: &MonitorId, n: u64) -> Vec<v1::Record> {
    let whole = (v1::Step::Probe, v1::Phase::Unspecified);
    let phases = PHASES.map(|(step, phase)| (convert::step(step), convert::phase(phase)));
    let series = [whole].into_iter().chain(phases);
    let windows = series.map(|(step, phase)| {
        let values: Vec<u64> = (n - 5..n).map(|_| next_latency() / 9).collect();
        v1::LatencyWindow {
            monitor_id: monitor.to_string(),
            step: step.into(),
            phase: phase.into(),
            first_seq: n - 5,
            end_seq: n,
            sum_us: values.iter().sum(),
            count: 5,
            sparse_us: values,
            ..Default::default()
        }
    });
    let record = |window| v1::Record {
        kind: Some(Kind::Window(window)),
        ..Default::default()
    };
    let combined = rpc::combine_windows(windows);
    combined.into_iter().map(record).collect()
}

/// Flushes a column family and returns the size of its files in bytes.
fn size_on_disk(store: &RocksStore, name: &str) -> f64 {
    let family = family(&store.db, name).unwrap();
    store.db.flush_cf(family).unwrap();
    let size = "rocksdb.live-sst-files-size";
    let size = store.db.property_int_value_cf(family, size).unwrap();
    size.unwrap() as f64
}

fn compare(setting: &str, bytes: f64, count: u64) {
    let (found, documented) = (bytes / count as f64, documented(setting));
    println!("{setting}: {found:.1} bytes each, documented as {documented}");
    assert!(
        found <= documented * TOLERANCE_FACTOR,
        "{setting}: {found} bytes each, not {documented}"
    );
    assert!(
        found >= documented / TOLERANCE_FACTOR,
        "{setting}: {found} bytes each, not {documented}"
    );
}

/// Each agent uploads one result per batch, as in a small mesh. This is the worst case.
#[tokio::test]
async fn evidence_size_matches_the_docs() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &tests::options()).unwrap();
    let minutes = 120;
    for n in 5..5 + minutes {
        for monitor in (0..MONITORS).map(monitor) {
            let fence = store.take_shard(monitor.lane()).await.unwrap();
            for region in REGIONS {
                let mut records = vec![outcome(&monitor, n)];
                if n.is_multiple_of(5) {
                    records.extend(windows(&monitor, n));
                }
                let batch = Batch {
                    provenance: Provenance {
                        agent: format!("{region}-1"),
                        region: region.to_owned(),
                        provider: "some-cloud".to_owned(),
                        spool_epoch: 1_789_000_000_000_001,
                        boot_id: "0b7e61e2-7a43-4c7e-9a55-6b1f4de2a9c3".to_owned(),
                        sent_at_us: n * 60_000_000 + 2 * next_latency(),
                        received_at_ms: 20_000 * 24 * PIECE_MS + n * 60_000,
                    },
                    lane: monitor.lane(),
                    applied: Applied::default(),
                    records: (n * 11..)
                        .zip(records)
                        .map(|(seq, r)| (seq, r.encode_to_vec()))
                        .collect(),
                };
                store.append(fence, batch).await.unwrap();
            }
        }
    }
    store.end_segment().await.unwrap();
    let results = minutes * MONITORS * REGIONS.len() as u64;
    compare(
        "retention-hours",
        size_on_disk(&store, keys::EVIDENCE),
        results,
    );
    // The size estimate that drives eviction must be similar.
    let hours = store.evidence_bytes().await.unwrap();
    let bytes: u64 = hours.iter().map(|(_, bytes)| bytes).sum();
    compare("retention-hours", bytes as f64, results);
}

#[tokio::test]
async fn rollup_sizes_match_the_docs() {
    let table = [
        ("minute-retention-days", Level::Minute, 300, 1),
        ("hour-retention-days", Level::Hour, 24, 60),
        ("day-retention-days", Level::Day, 2, 1440),
    ];
    for (setting, level, times, probes) in table {
        let folder = tempfile::tempdir().unwrap();
        let store = RocksStore::open(folder.path(), &tests::options()).unwrap();
        for time in 0..times {
            let mut rollups = BTreeMap::new();
            for (monitor, region) in (0..MONITORS).flat_map(|n| REGIONS.map(|region| (n, region))) {
                let mut rollup = Rollup::default();
                for n in 0..probes {
                    let n = (time * 100 + monitor) * probes + n;
                    rollup.add_outcome(&Outcome::Ok, latency(n));
                    let phases = PHASES.iter().filter(|_| level != Level::Minute);
                    for (part, phase) in (3..).zip(phases) {
                        rollup
                            .phases
                            .entry(*phase)
                            .or_default()
                            .add(latency(n + part) / part);
                    }
                }
                let key = RollupKey {
                    level,
                    begin: 20_000 * 86_400 + time * level.seconds(),
                    monitor: self::monitor(monitor),
                    region: region.to_owned(),
                };
                rollups.insert(key, rollup);
            }
            let through = EvidenceKey {
                hour: 1,
                lane: 1,
                position: time + 1,
            };
            let rolled = store.roll_up(level, time, through, rollups.into_iter().collect());
            assert!(rolled.await.unwrap());
        }
        let rows = times * MONITORS * REGIONS.len() as u64;
        compare(setting, size_on_disk(&store, keys::ROLLUPS), rows);
    }
}
