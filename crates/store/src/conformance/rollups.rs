//! Rollups and rollup progress.

use delivery::Applied;
use model::{Outcome, Phase, Step};
use window::{Level, Rollup};

use super::{id, provenance};
use crate::{Batch, EvidenceKey, PIECE_MS, Position, RollupKey, Store};

const HOUR: u64 = 3600;

/// Builds a rollup of successful probes, each with one phase.
fn rollup(latencies: &[u64]) -> Rollup {
    let mut rollup = Rollup::default();
    for us in latencies {
        rollup.add_outcome(&Outcome::Ok, *us);
        let phase = rollup.phases.entry((Step::Discover, Phase::Wait));
        phase.or_default().add(*us / 2);
    }
    rollup
}

fn key(level: Level, begin: u64, monitor: &str, region: &str) -> RollupKey {
    RollupKey {
        level,
        begin,
        monitor: id(monitor),
        region: region.to_owned(),
    }
}

const fn through(hour: u32, lane: u16, position: Position) -> EvidenceKey {
    EvidenceKey {
        hour,
        lane,
        position,
    }
}

/// Rolling up the same evidence again changes nothing. Each lane, hour and level has its own
/// progress.
pub(super) async fn are_added_once<S: Store>(store: &S) {
    let minute = Level::Minute;
    let at = key(minute, HOUR, "docs", "eu");
    let roll_up = async |level, after, to, latencies: &[u64]| {
        let rows = vec![(
            RollupKey {
                level,
                ..at.clone()
            },
            rollup(latencies),
        )];
        let result = store.roll_up(level, after, to, rows).await;
        result.expect("roll up")
    };
    assert!(roll_up(minute, 0, through(7, 3, 10), &[1000, 300_000]).await);
    assert!(
        !roll_up(minute, 0, through(7, 3, 10), &[1000]).await,
        "already rolled up"
    );
    assert!(roll_up(minute, 10, through(7, 3, 12), &[9]).await);
    assert!(!roll_up(minute, 10, through(7, 3, 14), &[1000]).await);
    assert!(
        roll_up(minute, 0, through(7, 4, 11), &[]).await,
        "another lane"
    );
    assert!(
        roll_up(minute, 0, through(8, 3, 13), &[7]).await,
        "another hour"
    );
    assert!(roll_up(Level::Hour, 0, through(7, 3, 12), &[5]).await);
    let found = store.rollups(minute, &id("docs"), 0, 2 * HOUR).await;
    let all = rollup(&[1000, 300_000, 9, 7]);
    assert_eq!(found.expect("rollups"), [(at, all)]);
    let rolled = store.rolled_up(minute, 7).await.expect("rolled up");
    assert_eq!(rolled, [(3, 12), (4, 11)]);
    let rolled = store.rolled_up(Level::Hour, 7).await.expect("rolled up");
    assert_eq!(rolled, [(3, 12)]);
    let rolled = store.rolled_up(Level::Day, 7).await.expect("rolled up");
    assert!(rolled.is_empty());
}

/// Steps that are written together count once each, also beside one that is already rolled up.
pub(super) async fn of_several_lanes_are_added_once<S: Store>(store: &S) {
    let at = key(Level::Minute, HOUR, "docs", "eu");
    let step = |lane, after, to, us| {
        let rows = vec![(at.clone(), rollup(&[us]))];
        (after, through(7, lane, to), rows)
    };
    for steps in [
        vec![],
        vec![step(3, 0, 10, 2), step(3, 10, 11, 4), step(4, 0, 12, 8)],
        vec![step(3, 11, 13, 16), step(4, 0, 14, 32), step(5, 0, 15, 64)],
    ] {
        store.roll_up_minutes(steps).await.expect("roll up");
    }
    let found = store.rollups(Level::Minute, &id("docs"), 0, 2 * HOUR).await;
    assert_eq!(found.expect("rollups"), [(at, rollup(&[2, 4, 8, 16, 64]))]);
    let rolled = store.rolled_up(Level::Minute, 7).await.expect("rolled up");
    assert_eq!(rolled, [(3, 13), (4, 12), (5, 15)]);
}

/// A query returns one monitor's rollups in order, even across time partitions and when monitor
/// names share a prefix.
pub(super) async fn are_read_by_monitor_and_time<S: Store>(store: &S) {
    let minute = Level::Minute;
    let mut rows = Vec::new();
    for monitor in ["docs", "docs-2", "doc"] {
        for begin in [HOUR - 60, HOUR, HOUR + 60, 3 * HOUR] {
            for region in ["eu", "us"] {
                rows.push((key(minute, begin, monitor, region), rollup(&[begin])));
            }
        }
    }
    let unordered = rows.iter().rev().cloned().collect();
    let result = store.roll_up(minute, 0, through(1, 1, 1), unordered).await;
    assert!(result.expect("roll up"));
    let found = async |from, to| {
        let found = store.rollups(minute, &id("docs"), from, to).await;
        found.expect("rollups")
    };
    assert_eq!(found(0, 4 * HOUR).await, rows[..8]);
    assert_eq!(
        found(HOUR - 30, HOUR + 60).await,
        rows[2..4],
        "only periods that start in the range"
    );
    assert!(found(HOUR, HOUR).await.is_empty());
    assert!(found(4 * HOUR, 9 * HOUR).await.is_empty());
}

pub(super) async fn are_deleted_by_level<S: Store>(store: &S) {
    let old = [
        key(Level::Minute, 10 * HOUR, "docs", "eu"),
        key(Level::Hour, 10 * HOUR, "docs", "eu"),
    ];
    let recent = key(Level::Minute, 11 * HOUR, "docs", "eu");
    let rows = old.iter().chain([&recent]);
    let rows = rows.map(|key| (key.clone(), rollup(&[1]))).collect();
    let result = store
        .roll_up(Level::Minute, 0, through(1, 1, 1), rows)
        .await;
    assert!(result.expect("roll up"));
    let deleted = store.forget_rollups(Level::Minute, 11 * HOUR + 1800).await;
    deleted.expect("delete");
    let found = store
        .rollups(Level::Minute, &id("docs"), 0, 24 * HOUR)
        .await;
    assert_eq!(found.expect("rollups"), [(recent, rollup(&[1]))]);
    let found = store.rollups(Level::Hour, &id("docs"), 0, 24 * HOUR).await;
    assert_eq!(
        found.expect("rollups").len(),
        1,
        "other levels are not affected"
    );
}

/// A lane's evidence can be read from any position. Deleting the evidence also deletes its rollup
/// progress, but not the rollups.
pub(super) async fn outlive_their_evidence<S: Store>(store: &S) {
    let fence = store.take_shard(3).await.expect("take");
    let mut positions = Vec::new();
    for (n, hour) in [5, 6, 5, 5].into_iter().enumerate() {
        let batch = Batch {
            provenance: provenance("agent", 1, hour * PIECE_MS),
            lane: 3,
            applied: Applied::default(),
            records: vec![(n as u64, vec![7; 100])],
        };
        positions.push(store.append(fence, batch).await.expect("append"));
    }
    let last = positions[3];
    let mut durable = store.durable();
    let reached = durable.wait_for(|durable| *durable >= last).await;
    reached.expect("becomes durable");
    let read = async |hour, lane, after, limit| {
        let page = store.lane_evidence(hour, lane, after, limit).await;
        let page = page.expect("evidence").into_iter();
        page.map(|stored| stored.key.position).collect::<Vec<_>>()
    };
    assert_eq!(read(5, 3, 0, 9).await, [positions[0], positions[2], last]);
    assert_eq!(read(5, 3, positions[0], 1).await, [positions[2]]);
    assert!(read(5, 3, last, 9).await.is_empty());
    assert!(read(5, 2, 0, 9).await.is_empty());
    let ends = store.evidence_ends(5, &[3, 2]).await.expect("ends");
    assert!(ends == [last, 0] || ends == [Position::MAX; 2], "{ends:?}");
    let rows = vec![(key(Level::Minute, HOUR, "docs", "eu"), rollup(&[1]))];
    let result = store
        .roll_up(Level::Minute, 0, through(5, 3, last), rows)
        .await;
    assert!(result.expect("roll up"));
    let deleted = store.forget_evidence(6 * PIECE_MS).await;
    deleted.expect("delete");
    assert!(read(5, 3, 0, 9).await.is_empty());
    assert_eq!(read(6, 3, 0, 9).await, [positions[1]]);
    let rolled = store.rolled_up(Level::Minute, 5).await.expect("rolled up");
    assert!(
        rolled.is_empty(),
        "the progress is deleted with the evidence"
    );
    let found = store.rollups(Level::Minute, &id("docs"), 0, 2 * HOUR).await;
    assert_eq!(found.expect("rollups").len(), 1);
}
