//! The conformance suite for store backends. A backend's tests call [`all`], [`extended`] and
//! [`atomic_monitors`].

mod contract;
mod feed;
mod monitor_commits;
mod paging;
mod rollups;
mod transactions;
mod transitions;

use delivery::{Applied, Span};
use model::{MonitorDefinition, MonitorId};

use crate::{
    Batch, DEFAULT_FEED_CAPACITY, EvidenceKey, Kind, PIECE_MS, Provenance, Store, StoreError,
};

/// Tests the required methods of [`Store`] and the paged reads. `fresh` returns an empty store.
///
/// # Panics
/// If the store does not conform.
pub async fn all<S: Store>(fresh: impl Fn() -> S) {
    monitors(&fresh()).await;
    ordinals(&fresh()).await;
    evidence(&fresh()).await;
    spools(&fresh()).await;
    marks(&fresh()).await;
    fences(&fresh()).await;
    history(&fresh()).await;
    entries(&fresh()).await;
    contract::tool_lists_are_stored_per_monitor(&fresh()).await;
    rollups::are_added_once(&fresh()).await;
    rollups::of_several_lanes_are_added_once(&fresh()).await;
    rollups::are_read_by_monitor_and_time(&fresh()).await;
    rollups::are_deleted_by_level(&fresh()).await;
    rollups::outlive_their_evidence(&fresh()).await;
    transitions::require_the_last_number_and_fence(&fresh()).await;
    transitions::are_limited_per_monitor(&fresh()).await;
    transitions::are_deleted_with_their_monitor(&fresh()).await;
    transitions::are_written_and_read_in_bulk(&fresh()).await;
    paging::lane_since(&fresh()).await;
    paging::monitors(&fresh()).await;
    paging::builtin_entries(&fresh()).await;
}

/// Tests named collections, transactions and the transition feed, which a backend need not
/// implement to pass [`all`]. `fresh` returns an empty store with the given feed capacity.
///
/// # Panics
/// If the store does not conform.
pub async fn extended<S: Store>(fresh: impl Fn(usize) -> S) {
    let store = || fresh(DEFAULT_FEED_CAPACITY);
    paging::named_entries(&store()).await;
    transactions::apply_all_writes_or_none(&store()).await;
    transactions::respect_fences(&store()).await;
    transactions::are_serialisable(&store()).await;
    monitor_commits::apply_the_transaction(&store()).await;
    monitor_commits::write_nothing_after_a_conflict(&store()).await;
    feed::lists_accepted_transitions_in_order(&store()).await;
    feed::outlives_monitors_and_their_transitions(&store()).await;
    feed::wakes_a_waiting_consumer(&store()).await;
    feed::trims_what_every_consumer_has_passed(&store()).await;
    feed::reports_evictions_to_a_lagging_consumer(&fresh(3)).await;
    feed::applies_effects_exactly_once(&store()).await;
    feed::has_no_gaps_with_concurrent_writers(&store()).await;
}

/// Tests what a backend that overrides [`Store::commit_monitor`] adds to the default. `fresh`
/// returns an empty store.
///
/// # Panics
/// If the store does not conform.
pub async fn atomic_monitors<S: Store>(fresh: impl Fn() -> S) {
    monitor_commits::are_never_seen_in_part(&fresh()).await;
}

/// Tests [`MonitorWrite::delete_with_feed_row`](crate::MonitorWrite::delete_with_feed_row). `fresh`
/// returns an empty store.
///
/// # Panics
/// If the store does not conform.
pub async fn deletions_in_feed<S: Store>(fresh: impl Fn() -> S) {
    monitor_commits::append_a_deletion_to_the_feed(&fresh()).await;
}

/// Tests [`Store::put_monitors`] and the reads of many rows. `fresh` returns an empty store.
///
/// # Panics
/// If the store does not conform.
pub async fn batches<S: Store>(fresh: impl Fn() -> S) {
    monitor_commits::keep_the_order_of_a_batch(&fresh()).await;
}

fn spec(url: &str) -> MonitorDefinition {
    MonitorDefinition::new(url.parse().expect("a valid test literal"))
}

fn id(name: &str) -> MonitorId {
    name.parse().expect("a valid test literal")
}

fn provenance(agent: &str, spool_epoch: u64, received_at_ms: u64) -> Provenance {
    Provenance {
        agent: agent.to_owned(),
        region: "eu".to_owned(),
        provider: "p".to_owned(),
        spool_epoch,
        boot_id: "b".to_owned(),
        sent_at_us: 9,
        received_at_ms,
    }
}

async fn monitors<S: Store>(store: &S) {
    let docs = id("docs");
    let first = store
        .put_monitor(&docs, spec("https://a/mcp"))
        .await
        .expect("put");
    assert!(first.created && first.changed);
    let again = store
        .put_monitor(&docs, spec("https://a/mcp"))
        .await
        .expect("put");
    assert!(
        !again.created && !again.changed,
        "an equal spec changes nothing"
    );
    assert_eq!(again.monitor.generation, first.monitor.generation);
    let mut edited = spec("https://a/mcp");
    edited.display_name = Some("Docs".to_owned());
    edited.page_on_refusal = true;
    let changed = store.put_monitor(&docs, edited).await.expect("put");
    assert!(!changed.created && changed.changed);
    assert!(changed.monitor.generation > first.monitor.generation);
    assert_eq!(
        store.monitor(&docs).await.expect("get"),
        Some(changed.monitor.clone())
    );
    store
        .put_monitor(&id("abc"), spec("https://c/mcp"))
        .await
        .expect("put");
    let names: Vec<String> = store
        .monitors()
        .await
        .expect("list")
        .into_iter()
        .map(|monitor| monitor.id.to_string())
        .collect();
    assert_eq!(names, ["abc", "docs"], "ordered by name");
    assert!(store.delete_monitor(&docs).await.expect("delete"));
    assert!(!store.delete_monitor(&docs).await.expect("delete"));
    let recreated = store
        .put_monitor(&docs, spec("https://b/mcp"))
        .await
        .expect("put");
    assert!(recreated.created);
    assert_eq!(
        store.monitor(&docs).await.expect("get"),
        Some(recreated.monitor.clone()),
        "no field of the deleted monitor returns"
    );
    assert!(
        recreated.monitor.generation > changed.monitor.generation,
        "a re-created monitor gets a new generation"
    );
}

async fn ordinals<S: Store>(store: &S) {
    let docs = id("docs");
    let mut assigned = Vec::new();
    for agent in ["a", "b", "a", "c", "b"] {
        assigned.push(store.ordinal(&docs, agent).await.expect("ordinal"));
    }
    assert_eq!(assigned, [0, 1, 0, 2, 1], "an agent keeps its ordinal");
    let numbered = store.numbered(&docs).await.expect("numbered");
    assert_eq!(numbered, ["a", "b", "c"]);
    let unknown = store.numbered(&id("none")).await.expect("numbered");
    assert!(unknown.is_empty());
    assert_eq!(store.ordinal(&id("other"), "c").await.expect("ordinal"), 0);
    let pairs = [
        ("docs", "e"),
        ("new", "b"),
        ("docs", "b"),
        ("docs", "d"),
        ("docs", "e"),
    ];
    let pairs = pairs.map(|(monitor, agent)| (id(monitor), agent.to_owned()));
    let assigned = store.assign_ordinals(&pairs).await.expect("assign");
    assert_eq!(
        assigned,
        [3, 0, 1, 4, 3],
        "new ordinals follow the order of the pairs"
    );
    let monitors = [id("new"), id("none"), docs];
    let all = store.ordinals(&monitors).await.expect("ordinals");
    let of_docs = [("a", 0), ("b", 1), ("c", 2), ("d", 4), ("e", 3)];
    let of_docs = of_docs.map(|(agent, ordinal)| (agent.to_owned(), ordinal));
    assert_eq!(all, [vec![("b".to_owned(), 0)], vec![], of_docs.to_vec()]);
}

async fn evidence<S: Store>(store: &S) {
    let fence = store.take_shard(7).await.expect("take");
    let epoch = store.spool_epoch("agent", 0).await.expect("epoch");
    assert!(
        store
            .applied("agent", epoch)
            .await
            .expect("applied")
            .is_empty()
    );
    let mut applied = Applied::default();
    let lost = applied.lose(Span { first: 20, end: 23 });
    assert_eq!(lost, Ok(3), "lost records are tracked too");
    let mut last = *store.durable().borrow();
    for first in [0, 5, 2] {
        applied
            .apply(Span {
                first,
                end: first + 2,
            })
            .expect("within the run limit");
        let batch = Batch {
            provenance: provenance("agent", epoch, 1),
            lane: 7,
            applied: applied.clone(),
            records: vec![(first, vec![1]), (first + 1, vec![2])],
        };
        let position = store.append(fence, batch).await.expect("append");
        assert!(position > last, "positions grow");
        last = position;
    }
    let mut durable = store.durable();
    durable
        .wait_for(|durable| *durable >= last)
        .await
        .expect("becomes durable");
    assert_eq!(
        store.applied("agent", epoch).await.expect("applied"),
        [(7, applied)]
    );
}

/// An epoch is valid only for the agent to which this store issued it.
async fn spools<S: Store>(store: &S) {
    let epoch = store.spool_epoch("agent", 0).await.expect("epoch");
    let next = store.spool_epoch("agent", 0).await.expect("epoch");
    assert!(next > epoch);
    assert_eq!(
        store.spool_epoch("agent", epoch).await.expect("epoch"),
        epoch,
        "an issued epoch is accepted"
    );
    assert_ne!(
        store.spool_epoch("other", epoch).await.expect("epoch"),
        epoch,
        "the epoch belongs to another agent"
    );
    assert_ne!(
        store.spool_epoch("agent", 12).await.expect("epoch"),
        12,
        "the epoch was never issued"
    );
    assert!(
        store
            .applied("agent", next)
            .await
            .expect("applied")
            .is_empty(),
        "a new spool"
    );
    assert!(
        store
            .applied("other", epoch)
            .await
            .expect("applied")
            .is_empty()
    );
}

/// Each spool has its own metadata, and an unknown spool cannot have any.
async fn marks<S: Store>(store: &S) {
    let one = store.spool_epoch("agent", 0).await.expect("epoch");
    let two = store.spool_epoch("agent", 0).await.expect("epoch");
    let mark = async |agent, epoch| store.spool_mark(agent, epoch).await.expect("mark");
    assert_eq!(mark("agent", one).await, Some(Vec::new()));
    for (agent, epoch, bytes) in [("agent", one, 1), ("agent", one, 2), ("other", one, 3)] {
        let marked = store.mark_spool(agent, epoch, vec![bytes]).await;
        marked.expect("mark");
    }
    assert_eq!(mark("agent", one).await, Some(vec![2]));
    assert_eq!(mark("agent", two).await, Some(Vec::new()));
    assert_eq!(mark("other", one).await, None);
    let again = store.spool_epoch("agent", one).await.expect("epoch");
    assert_eq!((again, mark("agent", one).await), (one, Some(vec![2])));
}

async fn fences<S: Store>(store: &S) {
    let old = store.take_shard(1).await.expect("take");
    let new = store.take_shard(1).await.expect("take");
    assert!(new > old);
    let batch = Batch {
        provenance: provenance("agent", 1, 1),
        lane: 1,
        applied: Applied::default(),
        records: Vec::new(),
    };
    let rejected = store.append(old, batch.clone()).await;
    assert_eq!(
        rejected,
        Err(StoreError::Fenced {
            shard: 1,
            fence: new
        })
    );
    store.append(new, batch).await.expect("the newest fence");
}

/// Evidence is read back unchanged, in pages ordered by hour and lane, and is deleted by the hour.
async fn history<S: Store>(store: &S) {
    let lanes = [(2, 10), (1, 10), (2, 10), (1, 11), (2, 12)];
    let mut last = 0;
    let mut expected = Vec::new();
    for (n, (lane, hour)) in lanes.into_iter().enumerate() {
        let fence = store.take_shard(lane).await.expect("take");
        let n = u8::try_from(n).expect("fits in a byte");
        let batch = Batch {
            provenance: provenance("agent", 1, hour * PIECE_MS + u64::from(n)),
            lane,
            applied: Applied::default(),
            records: vec![(u64::from(n), vec![n; 3])],
        };
        last = store.append(fence, batch.clone()).await.expect("append");
        let key = EvidenceKey {
            hour: u32::try_from(hour).expect("fits the integer type"),
            lane,
            position: last,
        };
        expected.push((key, batch.provenance, batch.records));
    }
    let mut durable = store.durable();
    let reached = durable.wait_for(|durable| *durable >= last).await;
    reached.expect("becomes durable");
    expected.sort_by_key(|(key, _, _)| *key);
    let read = async |since_ms: u64| {
        let mut all = Vec::new();
        let mut after = None;
        loop {
            let page = store.evidence(since_ms, after, 2).await.expect("evidence");
            assert!(page.len() <= 2, "the page respects the limit");
            let Some(end) = page.last() else { return all };
            after = Some(end.key);
            all.extend(page.into_iter().map(|k| (k.key, k.provenance, k.records)));
        }
    };
    assert_eq!(read(0).await, expected);
    assert_eq!(read(11 * PIECE_MS + 5).await, expected[3..], "whole hours");
    let deleted = store.forget_evidence(12 * PIECE_MS).await;
    deleted.expect("delete");
    assert_eq!(read(0).await, expected[4..]);
}

/// `replace` changes an entry only if its current value is the expected one.
async fn entries<S: Store>(store: &S) {
    let replace = async |kind, id: &str, expected: Option<&[u8]>, new: Option<&[u8]>| {
        let new = new.map(<[u8]>::to_vec);
        let replaced = store.replace(kind, id, expected, new).await;
        replaced.expect("replace")
    };
    assert!(replace(Kind::Token, "b", None, Some(b"1")).await);
    assert!(
        !replace(Kind::Token, "b", None, Some(b"2")).await,
        "the entry exists"
    );
    assert!(replace(Kind::Token, "a", None, Some(b"")).await);
    assert!(replace(Kind::Agent, "b", None, Some(b"other")).await);
    assert!(replace(Kind::Assignment, "b", None, Some(b"eu-1")).await);
    assert!(
        !replace(Kind::Token, "b", Some(b"9"), None).await,
        "the value differs"
    );
    assert!(replace(Kind::Token, "b", Some(b"1"), Some(b"3")).await);
    let entry = store.entry(Kind::Token, "b").await.expect("entry");
    assert_eq!(entry, Some(b"3".to_vec()));
    let all = store.entries(Kind::Token).await.expect("entries");
    let expected = [
        ("a".to_owned(), b"".to_vec()),
        ("b".to_owned(), b"3".to_vec()),
    ];
    assert_eq!(all, expected, "only this kind, ordered by ID");
    assert!(replace(Kind::Token, "b", Some(b"3"), None).await);
    assert_eq!(store.entry(Kind::Token, "b").await.expect("entry"), None);
    let assignment = store.entry(Kind::Assignment, "b").await.expect("entry");
    assert_eq!(assignment, Some(b"eu-1".to_vec()));
}
