//! Data that is stored in blocks: that few rows are written, and that reads cross their borders.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use model::{Monitor, Outcome};
use store::{EvidenceKey, History as _, RollupKey};
use window::{Level, Rollup};

use super::*;
use crate::{monitors, spools};

fn count(server: &Server, table: &str) -> usize {
    let query = format!("SELECT count(*) FROM parallax.{table}");
    server.sql("parallax", &query).unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_cross_chunks_of_different_sizes() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open_lazy(&server, &server.url()).await;
    let fences = [
        store.take_shard(0).await.unwrap(),
        store.take_shard(1).await.unwrap(),
    ];
    let mut seq = 0;
    for size in [200, 1, 1, 1, 1, 1, 50, 3] {
        for _ in 0..size {
            store.append(fences[0], batch(0, seq)).await.unwrap();
            store.append(fences[1], batch(1, seq)).await.unwrap();
            seq += 1;
        }
        store.flush().await.unwrap();
    }
    assert!(count(&server, "evidence") <= 32 && count(&server, "applied") == 2);
    let all = store.evidence(0, None, usize::MAX).await.unwrap();
    assert_eq!(stored(&store).await, Vec::from_iter((0..seq).chain(0..seq)));
    for limit in [7, 199, 256] {
        let mut paged = store.evidence(0, None, limit).await.unwrap();
        while paged.len() < all.len() {
            let page = store
                .evidence(0, paged.last().map(|batch| batch.key), limit)
                .await
                .unwrap();
            assert_eq!(page.len(), limit.min(all.len() - paged.len()));
            paged.extend(page);
        }
        assert_eq!(paged, all);
    }
    for since in [0, 150, 200, 203, 230] {
        let page = store
            .lane_evidence_since(0, PIECE_MS + since as u64, None, 20)
            .await;
        assert_eq!(page.unwrap(), all[since..since + 20]);
    }
    let last_of = |lane| {
        all.iter()
            .rfind(|it| it.key.lane == lane)
            .unwrap()
            .key
            .position
    };
    let ends = store.evidence_ends(1, &[1, 2, 0]).await;
    assert_eq!(ends, Ok(vec![last_of(1), 0, last_of(0)]));
    assert_eq!(store.evidence_bytes().await.unwrap().len(), 1);
    store.forget_evidence(2 * PIECE_MS).await.unwrap();
    assert_eq!(count(&server, "partitions"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn recreates_a_partition_that_another_replica_has_dropped() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let (store, other) = (open(&server).await, open(&server).await);
    let fence = store.take_shard(3).await.unwrap();
    for seq in 0..2 {
        other.forget_evidence(2 * PIECE_MS).await.unwrap();
        durable(&store, store.append(fence, batch(3, seq)).await.unwrap()).await;
        assert_eq!(stored(&store).await, [seq]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deletes_obsolete_blocks_and_spools() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let reader = open(&server).await;
    let epoch = reader.spool_epoch("agent", 0).await.unwrap();
    for seq in 0..9 {
        let (owner, mut batch) = (open(&server).await, batch(3, seq));
        batch.provenance.spool_epoch = epoch;
        owner
            .append(owner.take_shard(3).await.unwrap(), batch)
            .await
            .unwrap();
        owner.flush().await.unwrap();
    }
    for _ in 0..2 {
        assert_eq!(
            reader.applied("agent", epoch).await,
            Ok(vec![(3, batch(3, 8).applied)])
        );
        assert_eq!(count(&server, "applied"), 1);
    }
    for _ in 0..=spools::MAX_SPOOLS {
        reader.spool_epoch("agent", 0).await.unwrap();
    }
    assert_eq!(
        (count(&server, "spools"), count(&server, "applied")),
        (spools::MAX_SPOOLS + 1, 0)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn rollups_of_a_lane_share_blocks_and_days_are_merged() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open(&server).await;
    let names = (0..).map(|n| id(&format!("m{n}")));
    let monitors: Vec<MonitorId> = names.filter(|name| name.lane() == 3).take(100).collect();
    let key = |level, monitor: &MonitorId| RollupKey {
        level,
        begin: 86_400,
        monitor: monitor.clone(),
        region: "eu".to_owned(),
    };
    for (level, table, rows) in [
        (Level::Minute, "rollups_minute", 5),
        (Level::Day, "rollups_day", 2),
    ] {
        let mut expected: BTreeMap<RollupKey, Rollup> = BTreeMap::new();
        for (after, part) in (0..).zip([&monitors[..], &monitors[50..53], &monitors[20..]]) {
            let mut added = Vec::new();
            for (us, monitor) in (1000 * after..).zip(part) {
                let mut rollup = Rollup::default();
                rollup.add_outcome(&Outcome::Ok, us + 1);
                expected
                    .entry(key(level, monitor))
                    .or_default()
                    .merge(&rollup);
                added.push((key(level, monitor), rollup));
            }
            let through = EvidenceKey {
                hour: 24,
                lane: 3,
                position: after + 1,
            };
            assert_eq!(
                store.roll_up(level, after, through, added.clone()).await,
                Ok(true)
            );
            assert_eq!(store.roll_up(level, after, through, added).await, Ok(false));
        }
        assert_eq!(count(&server, table), rows);
        for (key, rollup) in expected {
            let found = store.rollups(level, &key.monitor, 0, u64::MAX).await;
            assert_eq!(found, Ok(vec![(key, rollup)]));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_transitions_share_transactions() {
    let Some(server) = Server::start_or_skip() else {
        return;
    };
    let store = open(&server).await;
    let monitor = |n| Monitor {
        id: id(&format!("m{n}")),
        generation: 1,
        spec: spec(),
    };
    let all: Vec<Monitor> = (0..1000).map(monitor).collect();
    store
        .write(vec![
            monitors::upsert(store.shared.keys.ring(), &all).unwrap(),
        ])
        .await
        .unwrap();
    let me = store.join("a", Vec::new()).await.unwrap();
    let fences = store.claim(me, &Vec::from_iter(0..256)).await.unwrap();
    let lost = all[0].id.lane();
    let fenced = StoreError::Fenced {
        shard: lost,
        fence: store.take_shard(lost).await.unwrap(),
    };
    // Holding the feed's lock makes the calls queue up behind the first write.
    let mut blocker = store.begin().await.unwrap();
    blocker
        .run(vec![crate::sql::sql(
            "SELECT FROM parallax.feed_state FOR UPDATE",
        )])
        .await
        .unwrap();
    let calls = all.iter().map(|monitor| {
        let fence = fences[usize::from(monitor.id.lane())].1;
        store.transition(fence, &monitor.id, 0, vec![1; 500])
    });
    let (results, ()) =
        tokio::join!(biased; tokio::task::unconstrained(join_all(calls)), blocker.rollback());
    for (monitor, result) in all.iter().zip(&results) {
        let is_lost = monitor.id.lane() == lost;
        assert_eq!(
            *result,
            if is_lost {
                Err(fenced.clone())
            } else {
                Ok(true)
            }
        );
    }
    assert_eq!(count(&server, "feed"), results.iter().flatten().count());
    let commits = server.sql(
        "parallax",
        "SELECT count(DISTINCT xmin::text) FROM parallax.feed",
    );
    assert!(commits.unwrap().parse::<u32>().unwrap() <= 3);
}
