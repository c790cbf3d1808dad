//! Transitions: numbering, fencing, the limit per monitor, and deletion.

use model::MonitorId;

use super::{id, spec};
use crate::{MAX_TRANSITIONS, NewTransition, Store, StoreError};

/// Creates a monitor, takes its shard and returns the fencing token.
pub(super) async fn create_monitor<S: Store>(store: &S, monitor: &MonitorId) -> u64 {
    let put = store.put_monitor(monitor, spec("https://a/mcp")).await;
    put.expect("put");
    store.take_shard(monitor.lane()).await.expect("take")
}

/// Appends a transition whose row is `expected` in big-endian bytes.
pub(super) async fn append<S: Store>(
    store: &S,
    fence: u64,
    monitor: &MonitorId,
    expected: u64,
) -> bool {
    let row = expected.to_be_bytes().to_vec();
    let appended = store.transition(fence, monitor, expected, row).await;
    appended.expect("transition")
}

async fn numbers<S: Store>(store: &S, monitor: &MonitorId, limit: usize) -> Vec<u64> {
    let stored = store
        .transitions(monitor, limit)
        .await
        .expect("transitions");
    let number = |(number, row): (u64, Vec<u8>)| {
        assert_eq!(
            row,
            (number - 1).to_be_bytes(),
            "the row matches the number"
        );
        number
    };
    stored.into_iter().map(number).collect()
}

/// An append needs the number of the latest transition and the shard's current fencing token.
pub(super) async fn require_the_last_number_and_fence<S: Store>(store: &S) {
    // One name is a prefix of the other.
    let (docs, docs_2) = (id("docs"), id("docs-2"));
    let old = create_monitor(store, &docs).await;
    let other = create_monitor(store, &docs_2).await;
    let fence = create_monitor(store, &docs).await;
    let rejected = store.transition(old, &docs, 0, vec![9]).await;
    let shard = docs.lane();
    assert_eq!(rejected, Err(StoreError::Fenced { shard, fence }));
    let unknown = id("nobody");
    let unknown_fence = store.take_shard(unknown.lane()).await.expect("take");
    assert!(!append(store, unknown_fence, &unknown, 0).await, "unknown");
    assert!(
        !append(store, fence, &docs, 1).await,
        "there is no transition yet"
    );
    for expected in 0..3 {
        assert!(append(store, fence, &docs, expected).await);
        assert!(
            !append(store, fence, &docs, expected).await,
            "the number is stale"
        );
    }
    assert!(
        !append(store, fence, &docs, 4).await,
        "the number is too high"
    );
    assert!(
        append(store, other, &docs_2, 0).await,
        "numbering is per monitor"
    );
    assert_eq!(numbers(store, &docs, 9).await, [3, 2, 1], "newest first");
    assert_eq!(numbers(store, &docs, 2).await, [3, 2]);
    assert!(numbers(store, &docs, 0).await.is_empty());
    assert_eq!(numbers(store, &docs_2, 9).await, [1]);
    assert!(numbers(store, &unknown, 9).await.is_empty());
}

/// The oldest transitions are evicted, and the numbering continues.
pub(super) async fn are_limited_per_monitor<S: Store>(store: &S) {
    let docs = id("docs");
    let fence = create_monitor(store, &docs).await;
    let last = u64::try_from(MAX_TRANSITIONS).expect("fits the integer type") + 2;
    for expected in 0..last {
        assert!(append(store, fence, &docs, expected).await);
    }
    let expected_rows: Vec<u64> = (3..=last).rev().collect();
    assert_eq!(numbers(store, &docs, usize::MAX).await, expected_rows);
}

/// A re-created monitor starts again at number 1, and other monitors are not affected.
pub(super) async fn are_deleted_with_their_monitor<S: Store>(store: &S) {
    let (docs, docs_2) = (id("docs"), id("docs-2"));
    let fence = create_monitor(store, &docs).await;
    let other = create_monitor(store, &docs_2).await;
    assert!(append(store, fence, &docs, 0).await);
    assert!(append(store, fence, &docs, 1).await);
    assert!(append(store, other, &docs_2, 0).await);
    assert!(store.delete_monitor(&docs).await.expect("delete"));
    assert!(numbers(store, &docs, 9).await.is_empty());
    assert!(!append(store, fence, &docs, 2).await, "unknown");
    let fence = create_monitor(store, &docs).await;
    assert!(!append(store, fence, &docs, 2).await, "numbering restarts");
    assert!(append(store, fence, &docs, 0).await);
    assert_eq!(numbers(store, &docs, 9).await, [1]);
    assert_eq!(numbers(store, &docs_2, 9).await, [1]);
}

/// Each row of a bulk write is accepted or rejected by itself, but a stale fence fails the call.
pub(super) async fn are_written_and_read_in_bulk<S: Store>(store: &S) {
    let monitors = [id("shop"), id("nobody"), id("docs")];
    let [shop, nobody, docs] = &monitors;
    let new = |fence, monitor: &MonitorId, expected: u64| NewTransition {
        fence,
        monitor: monitor.clone(),
        expected,
        row: expected.to_be_bytes().to_vec(),
    };
    let shop_fence = create_monitor(store, shop).await;
    let docs_fence = create_monitor(store, docs).await;
    let nobody_fence = store.take_shard(nobody.lane()).await.expect("take");
    for (expected, accepted) in [(0, [true, false, true]), (1, [false, false, true])] {
        let rows = vec![
            new(shop_fence, shop, 0),
            new(nobody_fence, nobody, 0),
            new(docs_fence, docs, expected),
        ];
        assert_eq!(
            store.append_transitions(rows).await.expect("append"),
            accepted
        );
    }
    assert_eq!(numbers(store, docs, 9).await, [2, 1]);
    let row = |number: u64| vec![(number, (number - 1).to_be_bytes().to_vec())];
    let latest = store.latest_transitions(&monitors, 1).await.expect("read");
    assert_eq!(latest, [row(1), Vec::new(), row(2)]);
    let (shard, fence) = (docs.lane(), create_monitor(store, docs).await);
    let stale = store
        .append_transitions(vec![new(docs_fence, docs, 2)])
        .await;
    assert_eq!(stale, Err(StoreError::Fenced { shard, fence }));
}
