use std::time::Duration;

use model::{MonitorDefinition, MonitorId};
use store::MemoryStore;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use verdict::Transition;

use super::*;
use crate::base::clock::unix_ms;
use crate::base::tasks::{Supervisor, TaskGroup};
use crate::control::feed::FeedConsumers;
use crate::control::transitions::encode;

const ALL: Selection<'static> = Selection {
    monitors: None,
    limit: 1000,
};

/// A store with the monitors `docs` and `search`.
struct Fixture {
    store: DynStore,
    supervisor: Supervisor,
}

impl Fixture {
    async fn new() -> Self {
        let store = DynStore::new(MemoryStore::new(0));
        for name in ["docs", "search"] {
            let spec = MonitorDefinition::new("https://example.com/mcp".parse().unwrap());
            store
                .put_monitor(&name.parse().unwrap(), spec)
                .await
                .unwrap();
        }
        Self {
            store,
            supervisor: Supervisor::new(CancellationToken::new()),
        }
    }

    /// Starts the feed as a coordinator does.
    async fn start(&self) -> (Arc<Changes>, TaskGroup) {
        let changes = Arc::new(Changes::new(self.store.clone()));
        let mut tasks = self.supervisor.group();
        let retention = Retention(self.store.clone());
        let consumers = FeedConsumers::default().with_batches(RETENTION_CONSUMER, retention);
        consumers.start(&self.store, &mut tasks).await.unwrap();
        tasks.spawn("changes", Arc::clone(&changes).follow());
        (changes, tasks)
    }

    async fn append(&self, name: &str, count: usize) {
        let monitor: MonitorId = name.parse().unwrap();
        let fence = self.store.take_shard(monitor.shard()).await.unwrap();
        let at = unix_ms(telemetry::clock::wall());
        let transition = Transition {
            at,
            since: at,
            previous: Verdict::Up,
            verdict: Verdict::Regional,
            scope: None,
            reason: None,
            flags: Vec::new(),
            why: String::new(),
            page: false,
            evidence: verdict::Evidence::default(),
            place: Some("region:eu".to_owned()),
        };
        for _ in 0..count {
            let newest = self.store.transitions(&monitor, 1).await.unwrap();
            let number = newest.first().map_or(0, |(number, _)| *number);
            let row = encode(&transition).unwrap();
            assert!(
                self.store
                    .transition(fence, &monitor, number, row)
                    .await
                    .unwrap()
            );
        }
        sleep(Duration::from_secs(1)).await;
    }
}

fn numbers(page: &ChangePage) -> Vec<u64> {
    page.changes.iter().map(|change| change.seq).collect()
}

#[tokio::test(start_paused = true)]
async fn a_reader_far_behind_gets_each_change_once_across_a_restart() {
    let fixture = Fixture::new().await;
    let (changes, mut tasks) = fixture.start().await;
    let mut cursor = changes.head();
    fixture.append("docs", 1500).await;
    tasks.abort().await;
    let (changes, _tasks) = fixture.start().await;
    fixture.append("docs", TAIL_LEN + 500).await;

    let mut received = Vec::new();
    while cursor < changes.head() {
        let page = changes.read(cursor, ALL).await.unwrap();
        received.extend(numbers(&page));
        cursor = page.end;
    }

    assert_eq!(received, Vec::from_iter(1..=TAIL_LEN as u64 + 2000));
}

#[tokio::test(start_paused = true)]
async fn a_restricted_reader_waits_past_the_changes_of_other_monitors() {
    let fixture = Fixture::new().await;
    let (changes, _tasks) = fixture.start().await;
    let monitors = BTreeSet::from(["search".to_owned()]);
    let selection = Selection {
        monitors: Some(&monitors),
        limit: 2,
    };
    let mut page = changes.read(changes.head(), selection).await.unwrap();

    fixture.append("docs", 5).await;
    let waited = timeout(Duration::from_secs(30), changes.wait(&mut page, selection)).await;
    assert!(waited.is_err(), "{page:?}");
    assert_eq!(page.end, changes.head());

    let (waited, ()) = tokio::join!(
        changes.wait(&mut page, selection),
        fixture.append("search", 1)
    );
    waited.unwrap();
    let [change] = &page.changes[..] else {
        panic!("{page:?}");
    };
    assert_eq!(change.monitor, "search");
    assert_eq!(change.place.as_deref(), Some("region:eu"));
}

#[tokio::test(start_paused = true)]
async fn a_cursor_expires_a_day_after_the_next_change() {
    let fixture = Fixture::new().await;
    let (changes, mut tasks) = fixture.start().await;
    fixture.append("docs", 1).await;
    let behind = changes.head();
    fixture.append("docs", 1).await;
    let newest = changes.head();
    // Without a tail, this feed reads from the store, as a restarted coordinator does.
    let restarted = Changes::new(fixture.store.clone());

    sleep(Duration::from_hours(23)).await;
    assert_eq!(numbers(&restarted.read(behind, ALL).await.unwrap()), [2]);

    sleep(Duration::from_hours(26)).await;
    let expired = restarted.read(behind, ALL).await;
    assert!(matches!(expired, Err(ChangesError::Expired)), "{expired:?}");

    // A reader that had missed nothing continues, however long it was away.
    fixture.append("docs", 1).await;
    tasks.abort().await;
    let restarted = Changes::new(fixture.store.clone());
    assert_eq!(numbers(&restarted.read(newest, ALL).await.unwrap()), [3]);
}

#[tokio::test(start_paused = true)]
async fn a_cursor_that_the_store_never_issued_is_rejected() {
    let fixture = Fixture::new().await;
    let (changes, _tasks) = fixture.start().await;
    fixture.append("docs", 1).await;

    for cursor in [changes.head() + 1, u64::MAX] {
        let read = changes.read(cursor, ALL).await;
        assert!(matches!(read, Err(ChangesError::UnknownCursor)), "{read:?}");
    }
}

#[test]
fn a_past_outage_lists_no_failing_region() {
    let failing_regions = |verdict: &str| {
        let mut evidence = serde_json::json!(verdict::Evidence::default());
        evidence["failing"] = serde_json::json!([
            { "agent": "eu-1", "region": "eu", "provider": "a", "began": 1, "in_a_row": 3 },
        ]);
        let row = serde_json::json!({ "version": 1, "change": {
            "at": 1, "since": 1, "previous": "up", "verdict": verdict, "flags": [], "why": "",
            "page": false, "evidence": evidence,
        }});
        let entry = Entry::decode(&FeedEntry {
            position: 1,
            monitor: "docs".parse().unwrap(),
            number: 1,
            row: row.to_string().into(),
        });
        Vec::from_iter(entry.change.unwrap().failing_regions)
    };

    assert_eq!(failing_regions("outage"), ["eu"]);
    assert!(failing_regions("up").is_empty());
}
