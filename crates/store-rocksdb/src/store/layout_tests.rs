//! Tests that reads combine all segments and increments with the rows of release 0.1.0.

use ::store::{History as _, PIECE_MS, Provenance, RollupKey};
use model::Outcome;
use window::{Level, Rollup};

use super::*;
use crate::{rollups, rows};

fn batch(lane: u16, received_at_ms: u64, bytes: usize) -> Batch {
    Batch {
        provenance: Provenance {
            agent: "a".into(),
            region: "eu".into(),
            provider: "p".into(),
            spool_epoch: 1,
            boot_id: "b".into(),
            sent_at_us: 0,
            received_at_ms,
        },
        lane,
        applied: Applied::default(),
        records: vec![(0, vec![7; bytes])],
    }
}

async fn append(store: &RocksStore, batch: Batch) -> EvidenceKey {
    let fence = store.take_shard(batch.lane).await.unwrap();
    EvidenceKey {
        hour: EvidenceKey::hour_of(batch.provenance.received_at_ms),
        lane: batch.lane,
        position: store.append(fence, batch).await.unwrap(),
    }
}

fn keys_of(page: Result<Vec<Kept>, StoreError>) -> Vec<EvidenceKey> {
    page.unwrap().into_iter().map(|kept| kept.key).collect()
}

#[tokio::test]
async fn reads_evidence_in_key_order_across_segments() {
    let folder = tempfile::tempdir().unwrap();
    let open = || RocksStore::open(folder.path(), &tests::options()).unwrap();
    let store = open();
    let mut all = Vec::new();
    for (position, lane) in (1_u64..).zip([4_u16, 9, 4]) {
        let key = [
            &1_u32.to_be_bytes()[..],
            &lane.to_be_bytes(),
            &position.to_be_bytes(),
        ];
        let old = batch(lane, PIECE_MS, 1);
        let row = prost::Message::encode_to_vec(&rows::batch_row(old.provenance, old.records));
        let evidence = family(&store.db, keys::EVIDENCE).unwrap();
        store.db.put_cf(evidence, key.concat(), row).unwrap();
        all.push(EvidenceKey {
            hour: 1,
            lane,
            position,
        });
    }
    drop(store);
    // The last lanes stay in the journal.
    for lanes in [&[9, 4, 0, 4][..], &[7], &[255, 4, 2]] {
        let store = open();
        store.end_segment().await.unwrap();
        for hour in [1, 3] {
            for lane in lanes {
                all.push(append(&store, batch(*lane, hour * PIECE_MS, 1)).await);
            }
        }
    }
    all.sort();
    let store = open();
    assert_eq!(keys_of(store.evidence(0, None, 99).await), all);
    for (index, key) in all.iter().enumerate() {
        let rest = || all[index + 1..].iter().copied();
        let page = store.evidence(0, Some(*key), 3).await;
        assert_eq!(keys_of(page), rest().take(3).collect::<Vec<_>>());
        let of_lane = rest().filter(|next| (next.hour, next.lane) == (key.hour, key.lane));
        let page = store
            .lane_evidence(key.hour, key.lane, key.position, 99)
            .await;
        assert_eq!(keys_of(page), of_lane.collect::<Vec<_>>());
    }
    store.forget_evidence(2 * PIECE_MS).await.unwrap();
    all.retain(|key| key.hour == 3);
    assert_eq!(keys_of(store.evidence(0, None, 99).await), all);
}

#[tokio::test]
async fn a_full_segment_ends() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &tests::options()).unwrap();
    let mut appended = Vec::new();
    for bytes in [1, 25 << 20, 1] {
        appended.push(append(&store, batch(4, 0, bytes)).await);
        store.flush_appends().await.unwrap();
    }
    for name in [keys::EVIDENCE, keys::JOURNAL] {
        assert_eq!(
            control::scan_prefix(&store.db, name, &[]).unwrap().len(),
            1,
            "{name}"
        );
    }
    assert_eq!(keys_of(store.lane_evidence(0, 4, 0, 9).await), appended);
}

#[tokio::test]
async fn adds_increments_to_a_plain_minute_rollup() {
    let folder = tempfile::tempdir().unwrap();
    let key = |region: &str| RollupKey {
        level: Level::Minute,
        begin: 120,
        monitor: "docs".parse().unwrap(),
        region: region.to_owned(),
    };
    let probes = |count: u64| {
        let mut rollup = Rollup::default();
        (0..count).for_each(|_| rollup.add_outcome(&Outcome::Ok, 9));
        rollup
    };
    let open = || RocksStore::open(folder.path(), &tests::options()).unwrap();
    for after in 0..2 {
        let through = EvidenceKey {
            hour: 0,
            lane: 0,
            position: after + 1,
        };
        let new = vec![(key("us"), probes(1)), (key("eu"), probes(2))];
        assert_eq!(
            open().roll_up(Level::Minute, after, through, new).await,
            Ok(true)
        );
    }
    let store = open();
    let plain = (rollups::key(&key("us")), rollups::encode(&probes(5)));
    let family = family(&store.db, keys::ROLLUPS).unwrap();
    store.db.put_cf(family, plain.0, plain.1).unwrap();
    let stored = store.rollups(Level::Minute, &key("").monitor, 0, 600).await;
    assert_eq!(
        stored.unwrap(),
        [(key("eu"), probes(4)), (key("us"), probes(7))]
    );
}

/// An older release would overlook the journal and discard the blocks, or ignore window parts.
#[test]
fn opening_raises_formats_2_and_3() {
    let folder = tempfile::tempdir().unwrap();
    let open = || RocksStore::open(folder.path(), &tests::options()).unwrap();
    for format in [2_u64, 3] {
        let store = open();
        let counters = family(&store.db, keys::CONTROL).unwrap();
        store
            .db
            .put_cf(counters, keys::FORMAT, format.to_be_bytes())
            .unwrap();
        drop(store);
        assert_eq!(control::counter(&open().db, keys::FORMAT), Ok(Some(4)));
    }
}
