use std::time::Duration;

use model::MonitorDefinition;
use model::verdict::Verdict;
use store::{Collection, MemoryStore};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::base::tasks::Supervisor;

const NOTES: Collection = Collection::named("notes");
/// What a [`Recorder`] reports for a gap. Transition numbers start at 1.
const GAP: u64 = 0;

/// Reports the number of each delivered transition, and then responds with `respond`.
struct Recorder<F> {
    deliveries: mpsc::Sender<u64>,
    respond: F,
}

impl<F> FeedConsumer for Recorder<F>
where
    F: FnMut(&FeedTransition) -> Result<Transaction, StoreError> + Send + 'static,
{
    async fn handle(
        &mut self,
        _: &DynStore,
        transition: &FeedTransition,
    ) -> Result<Transaction, StoreError> {
        self.deliveries.send(transition.number).await.unwrap();
        (self.respond)(transition)
    }

    async fn handle_gap(&mut self, _: &DynStore) -> Result<(), StoreError> {
        self.deliveries.send(GAP).await.unwrap();
        Ok(())
    }
}

/// Never finishes handling its first transition.
struct Stuck;

impl FeedConsumer for Stuck {
    async fn handle(
        &mut self,
        _: &DynStore,
        _: &FeedTransition,
    ) -> Result<Transaction, StoreError> {
        std::future::pending().await
    }
}

struct Deliveries(mpsc::Receiver<u64>);

impl Deliveries {
    async fn expect(&mut self, numbers: &[u64]) {
        for number in numbers {
            let next = tokio::time::timeout(Duration::from_secs(10), self.0.recv()).await;
            assert_eq!(next.expect("a delivery"), Some(*number));
        }
    }
}

fn recorder_with<F>(respond: F) -> (Recorder<F>, Deliveries)
where
    F: FnMut(&FeedTransition) -> Result<Transaction, StoreError>,
{
    let (deliveries, received) = mpsc::channel(16);
    let recorder = Recorder {
        deliveries,
        respond,
    };
    (recorder, Deliveries(received))
}

fn recorder() -> (impl FeedConsumer, Deliveries) {
    recorder_with(|_| Ok(Transaction::new()))
}

struct Fixture {
    store: DynStore,
    monitor: MonitorId,
    fence: u64,
    appended: u64,
    supervisor: Supervisor,
}

impl Fixture {
    async fn new(memory: MemoryStore) -> Self {
        let store = DynStore::new(memory);
        let monitor: MonitorId = "docs".parse().unwrap();
        let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        store.put_monitor(&monitor, spec).await.unwrap();
        Self {
            fence: store.take_shard(monitor.shard()).await.unwrap(),
            store,
            monitor,
            appended: 0,
            supervisor: Supervisor::new(CancellationToken::new()),
        }
    }

    async fn append_row(&mut self, row: Vec<u8>) {
        let (store, monitor) = (&self.store, &self.monitor);
        let stored = store.transition(self.fence, monitor, self.appended, row);
        assert!(stored.await.unwrap());
        self.appended += 1;
    }

    async fn append(&mut self, count: usize) {
        let transition = Transition {
            at: 1,
            since: 1,
            previous: Verdict::Up,
            verdict: Verdict::Outage,
            scope: None,
            reason: None,
            flags: Vec::new(),
            why: String::new(),
            page: true,
            evidence: verdict::transition::Evidence::default(),
            place: None,
        };
        for _ in 0..count {
            let row = transitions::encode(&transition).unwrap();
            self.append_row(row).await;
        }
    }

    async fn start(&self, consumers: FeedConsumers) -> TaskGroup {
        let mut tasks = self.supervisor.group();
        consumers.start(&self.store, &mut tasks).await.unwrap();
        tasks
    }

    async fn start_one(&self, consumer: impl FeedConsumer) -> TaskGroup {
        let consumers = FeedConsumers::default().with("test", consumer);
        self.start(consumers).await
    }

    /// Waits until the consumer `test` has committed the newest transition.
    async fn caught_up(&self) {
        let expected = ("test".to_owned(), *self.store.feed_head().borrow());
        let waiting = async {
            while !self.store.consumers().await.unwrap().contains(&expected) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let result = tokio::time::timeout(Duration::from_secs(10), waiting).await;
        result.expect("the cursor reaches the newest transition");
    }
}

#[tokio::test]
async fn delivers_in_order_and_resumes_from_the_stored_cursor() {
    let mut fixture = Fixture::new(MemoryStore::new(0)).await;
    fixture.append(2).await;
    // The second consumer keeps the delivered entries in the feed.
    let (consumer, mut deliveries) = recorder();
    let consumers = FeedConsumers::default().with("test", consumer);
    let mut tasks = fixture.start(consumers.with("stuck", Stuck)).await;
    deliveries.expect(&[1, 2]).await;
    fixture.append(1).await;
    deliveries.expect(&[3]).await;
    fixture.caught_up().await;
    tasks.abort().await;

    fixture.append(1).await;
    let (consumer, mut deliveries) = recorder();
    let _tasks = fixture.start_one(consumer).await;
    deliveries.expect(&[4]).await;
}

#[tokio::test]
async fn stuck_consumer_delays_no_other_and_loses_nothing() {
    let mut fixture = Fixture::new(MemoryStore::new(0)).await;
    let (consumer, mut deliveries) = recorder();
    let consumers = FeedConsumers::default().with("test", Stuck);
    let mut tasks = fixture.start(consumers.with("other", consumer)).await;
    fixture.append(3).await;
    deliveries.expect(&[1, 2, 3]).await;
    tasks.abort().await;

    let (consumer, mut deliveries) = recorder();
    let _tasks = fixture.start_one(consumer).await;
    deliveries.expect(&[1, 2, 3]).await;
}

#[tokio::test]
async fn redelivers_after_a_retryable_error_or_a_failed_precondition() {
    let mut fixture = Fixture::new(MemoryStore::new(0)).await;
    let note = |value| Transaction::new().put(NOTES, "id", vec![value]);
    let mut responses = [
        Err(StoreError::retryable("timeout")),
        Ok(note(1).require(NOTES, "missing", Some(Vec::new()))),
        Ok(note(2).require(NOTES, "id", None)),
        Ok(Transaction::new()),
    ]
    .into_iter();
    let (consumer, mut deliveries) = recorder_with(move |_| responses.next().unwrap());
    fixture.append(2).await;
    let _tasks = fixture.start_one(consumer).await;
    deliveries.expect(&[1, 1, 1, 2]).await;
    let stored = fixture.store.read_entry(NOTES, "id").await.unwrap();
    assert_eq!(stored, Some(vec![2]));
}

#[tokio::test]
async fn full_disk_does_not_cause_redelivery() {
    let memory = MemoryStore::new(0);
    let mut fixture = Fixture::new(memory.clone()).await;
    fixture.append(2).await;
    let (consumer, mut deliveries) = recorder();
    let _tasks = fixture.start_one(consumer).await;
    memory.set_full(true);
    deliveries.expect(&[1]).await;
    memory.set_full(false);
    deliveries.expect(&[2]).await;
}

#[tokio::test]
async fn permanent_error_stops_the_coordinator() {
    let mut fixture = Fixture::new(MemoryStore::new(0)).await;
    fixture.append(1).await;
    let (consumer, _deliveries) = recorder_with(|_| Err(StoreError::permanent("corrupt")));
    fixture.start_one(consumer).await.join().await;
    assert_eq!(
        fixture.supervisor.result().unwrap_err().to_string(),
        "background task `feed-test` failed: storage: permanent failure: corrupt"
    );
}

#[tokio::test]
async fn reports_evicted_and_undecodable_entries_as_gaps() {
    let mut fixture = Fixture::new(MemoryStore::new(0).with_feed_capacity(3)).await;
    fixture.store.register_consumer("test", 0).await.unwrap();
    fixture.append(2).await;
    fixture.append_row(b"not JSON".to_vec()).await;
    fixture.append(1).await;
    let (consumer, mut deliveries) = recorder();
    let _tasks = fixture.start_one(consumer).await;
    deliveries.expect(&[GAP, 2, GAP, 4]).await;
}

#[tokio::test]
async fn rejects_duplicate_names() {
    let fixture = Fixture::new(MemoryStore::new(0)).await;
    let consumers = FeedConsumers::default().with("a", Stuck).with("a", Stuck);
    let mut tasks = fixture.supervisor.group();
    let error = consumers.start(&fixture.store, &mut tasks).await;
    let error = error.unwrap_err().to_string();
    assert!(
        error.starts_with("two feed consumers are named `a`"),
        "{error}"
    );
}

#[tokio::test]
async fn new_consumer_can_skip_earlier_transitions() {
    struct OnlyNew<C>(C);

    impl<C: FeedConsumer> FeedConsumer for OnlyNew<C> {
        const START_AFTER: FeedPosition = FeedPosition::MAX;

        async fn handle(
            &mut self,
            store: &DynStore,
            transition: &FeedTransition,
        ) -> Result<Transaction, StoreError> {
            self.0.handle(store, transition).await
        }
    }

    let mut fixture = Fixture::new(MemoryStore::new(0)).await;
    fixture.append(2).await;
    let (consumer, mut deliveries) = recorder();
    let _tasks = fixture.start_one(OnlyNew(consumer)).await;
    fixture.append(1).await;
    deliveries.expect(&[3]).await;
}
