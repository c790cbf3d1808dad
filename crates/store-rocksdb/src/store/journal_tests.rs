//! Tests that readers get exactly what was appended, wherever segments end.

use std::collections::BTreeMap;
use std::path::Path;

use ::store::transfer::Page;
use ::store::{History as _, PIECE_MS, Provenance};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

#[derive(Debug, Clone)]
enum Action {
    Append(Box<Batch>),
    EndSegment,
    Restart,
    Forget(u32),
}

fn batch(lane: u16, boot_id: String, sent_at_us: u64, received_at_ms: u64) -> Batch {
    Batch {
        provenance: Provenance {
            agent: "a".into(),
            region: "eu".into(),
            provider: "p".into(),
            spool_epoch: 0,
            boot_id,
            sent_at_us,
            received_at_ms,
        },
        lane,
        applied: Applied::new(received_at_ms, Vec::new()).unwrap(),
        records: vec![(0, vec![1])],
    }
}

fn action() -> impl Strategy<Value = Action> {
    let records = vec((any::<u64>(), vec(any::<u8>(), 0..4)), 0..3);
    let append = (0..3_u16, "[xy]", any::<u64>(), 0..3 * PIECE_MS, records);
    prop_oneof![
        30 => append.prop_map(|(lane, boot, sent, received, records)| {
            Action::Append(Box::new(Batch { records, ..batch(lane, boot, sent, received) }))
        }),
        2 => Just(Action::EndSegment),
        1 => Just(Action::Restart),
        1 => (0..3_u32).prop_map(Action::Forget),
    ]
}

async fn compare_with_a_list(actions: Vec<Action>) {
    let folder = tempfile::tempdir().unwrap();
    let open = || RocksStore::open(folder.path(), &tests::options()).unwrap();
    let (mut store, mut expected, mut lanes) = (open(), Vec::<Kept>::new(), BTreeMap::new());
    let epoch = store.spool_epoch("a", 0).await.unwrap();
    for action in actions {
        match action {
            Action::Append(mut batch) => {
                batch.provenance.spool_epoch = epoch;
                let Batch {
                    provenance,
                    lane,
                    applied,
                    records,
                } = (*batch).clone();
                let fence = store.take_shard(lane).await.unwrap();
                let position = store.append(fence, *batch).await.unwrap();
                let key = EvidenceKey {
                    hour: EvidenceKey::hour_of(provenance.received_at_ms),
                    lane,
                    position,
                };
                lanes.insert(lane, applied);
                expected.extend((!records.is_empty()).then_some(Kept {
                    key,
                    provenance,
                    records,
                }));
                expected.sort_by_key(|it| it.key);
            }
            Action::EndSegment => store.end_segment().await.unwrap(),
            Action::Restart => {
                drop(store);
                store = open();
            }
            Action::Forget(hour) => {
                store
                    .forget_evidence(u64::from(hour) * PIECE_MS)
                    .await
                    .unwrap();
                expected.retain(|it| it.key.hour >= hour);
            }
        }
        store.flush_appends().await.unwrap();
        assert_eq!(
            store.applied("a", epoch).await.unwrap(),
            Vec::from_iter(lanes.clone())
        );
        let mut after = None;
        for page in expected.chunks(3).chain([&[][..]]) {
            assert_eq!(store.evidence(0, after, 3).await.unwrap(), page);
            after = page.last().map(|it| it.key);
        }
    }
    drop(store);
    assert_eq!(export(folder.path()), (expected, Vec::from_iter(lanes)));
}

fn export(folder: &Path) -> (Vec<Kept>, Vec<(u16, Applied)>) {
    let (mut evidence, mut applied) = (Vec::new(), Vec::new());
    let corrupt = crate::Export::open(folder, None).unwrap().read(|page| {
        if let Page::Evidence(batches) = page {
            evidence.extend(batches);
        } else if let Page::Spools(spools) = page {
            applied.extend(spools.into_iter().flat_map(|it| it.applied));
        }
        Ok::<_, StoreError>(())
    });
    evidence.sort_by_key(|it| it.key);
    assert_eq!(corrupt, Ok(0));
    (evidence, applied)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]
    #[test]
    fn reads_and_exports_what_was_appended(actions in vec(action(), 40..80)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(compare_with_a_list(actions));
    }
}

#[tokio::test]
async fn a_reader_sees_each_batch_once_while_segments_end() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &tests::options()).unwrap();
    let (fence, mut appended) = (store.take_shard(0).await.unwrap(), Vec::new());
    for count in [600, 1, 2, 30].repeat(4) {
        for _ in 0..count {
            appended.push(
                store
                    .append(fence, batch(0, String::new(), 0, 0))
                    .await
                    .unwrap(),
            );
        }
        store.flush_appends().await.unwrap();
        // The first future asks the writer thread, which then runs beside the second.
        let (ended, page) = tokio::join!(
            store.end_segment(),
            store.lane_evidence(0, 0, 0, usize::MAX)
        );
        ended.unwrap();
        assert_eq!(
            Vec::from_iter(page.unwrap().iter().map(|it| it.key.position)),
            appended
        );
    }
}

#[tokio::test]
async fn a_slow_mesh_does_not_keep_days_in_memory() {
    let folder = tempfile::tempdir().unwrap();
    let store = RocksStore::open(folder.path(), &tests::options()).unwrap();
    for (hour, lane) in (0..12).flat_map(|hour| (0..100).map(move |lane| (hour, lane))) {
        let fence = store.take_shard(lane).await.unwrap();
        store
            .append(fence, batch(lane, String::new(), 0, hour * PIECE_MS))
            .await
            .unwrap();
    }
    store.flush_appends().await.unwrap();
    assert_ne!(store.journal.read().next_lane((0, 0)), Some((0, 0)));
    assert_eq!(store.evidence(0, None, 2000).await.unwrap().len(), 1200);
}
