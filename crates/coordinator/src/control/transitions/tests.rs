use std::cell::Cell;

use model::verdict::Verdict;
use model::{MonitorDefinition, Outcome, RegionState};
use rpc::{convert, v1};
use store::MemoryStore;
use verdict::Witness;

use super::*;
use crate::base::clock::MonotonicClock;
use crate::fleet::connections::Identity;
use crate::status::monitor_states::RecordContext;

/// A writer and a monitor named `docs`.
struct Fixture {
    memory: MemoryStore,
    store: DynStore,
    ledger: Arc<Ledger>,
    states: Arc<MonitorStates>,
    now: Cell<std::time::Instant>,
}

impl Fixture {
    async fn new() -> Self {
        let memory = MemoryStore::new(0);
        let store = DynStore::new(memory.clone());
        let now = Instant::now().into_std();
        let states = MonitorStates::new(MonotonicClock::new(now, telemetry::clock::wall()));
        let fixture = Self {
            ledger: Arc::new(Ledger::open(&store).await.unwrap()),
            states: Arc::new(states),
            memory,
            store,
            now: Cell::new(now),
        };
        fixture.add_monitor("docs").await;
        fixture
    }

    async fn add_monitor(&self, name: &str) {
        let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        let put = self.store.put_monitor(&name.parse().unwrap(), spec).await;
        self.states.set(&put.unwrap().monitor, self.now.get());
    }

    fn writer(&self) -> TransitionWriter {
        TransitionWriter {
            store: self.store.clone(),
            ledger: self.ledger.clone(),
            states: self.states.clone(),
        }
    }

    /// Runs a writer that has already been asked to stop.
    async fn drain(&self) -> anyhow::Result<()> {
        let stop = CancellationToken::new();
        stop.cancel();
        self.writer().run(stop).await
    }

    /// Does one pass of the evaluation loop and returns the new transitions.
    fn evaluate(&self) -> Vec<Transition> {
        self.states.handle_timeout(self.now.get());
        let polled = std::iter::from_fn(|| self.states.poll_transition());
        polled.map(|(_, transition)| transition).collect()
    }

    /// Alternately starts and ends maintenance. Each step changes the verdict, unless it is frozen.
    fn toggle_maintenance(&self, monitor: &str, steps: usize) -> Vec<Transition> {
        let step = |n: usize| {
            // Without agents, the verdict becomes `unknown` once a vote would have expired.
            self.now.set(self.now.get() + Duration::from_secs(600));
            self.states
                .set_maintenance(monitor, n.is_multiple_of(2), self.now.get());
            self.evaluate()
        };
        let transitions: Vec<_> = (0..steps).flat_map(step).collect();
        assert!(transitions.len() >= steps.min(MAX_BACKLOG));
        transitions
    }

    async fn feed(&self) -> Vec<Transition> {
        let entries = self.store.feed(0, usize::MAX).await.unwrap().entries;
        let decoded = entries.iter();
        decoded
            .map(|entry| decode(&entry.monitor, entry.number, &entry.row).unwrap())
            .collect()
    }
}

#[tokio::test]
async fn full_backlog_freezes_the_verdict_and_loses_no_transition() {
    let fixture = Fixture::new().await;
    let mut expected = fixture.toggle_maintenance("docs", MAX_BACKLOG + 101);
    assert_eq!(expected.len(), MAX_BACKLOG);
    let next_due = fixture.states.poll_timeout();
    assert!(
        next_due.is_none_or(|due| due > fixture.now.get()),
        "busy loop"
    );
    // Another monitor can still use its reserve.
    fixture.add_monitor("mail").await;
    expected.extend(fixture.toggle_maintenance("mail", 2));
    assert_eq!(expected.len(), MAX_BACKLOG + 2);

    fixture.drain().await.unwrap();
    assert!(fixture.feed().await == expected, "the feed is incomplete");
    // The last step started maintenance, which now takes effect.
    let resumed = fixture.evaluate();
    let changes: Vec<_> = resumed.iter().map(|it| (it.previous, it.verdict)).collect();
    assert_eq!(changes, [(Verdict::Unknown, Verdict::Maintenance)]);
}

#[tokio::test]
async fn frozen_monitor_still_shows_evidence() {
    let fixture = Fixture::new().await;
    let (states, now) = (&fixture.states, fixture.now.get());
    let witness = Witness {
        agent: "a".into(),
        region: "eu".into(),
        provider: "p".into(),
        ..Witness::default()
    };
    states.assign("docs", vec![witness], now);
    states.apply_hello("a", &[], now);
    fixture.toggle_maintenance("docs", MAX_BACKLOG + 2);
    let later = fixture.now.get() + Duration::from_secs(1);
    states.record_activity("a", later);
    let identity = Identity {
        agent: "a".into(),
        region: "eu".into(),
        provider: "p".into(),
        is_private: false,
    };
    let context = RecordContext {
        identity: &identity,
        boot_id: "boot",
        seq: 1,
        received: later,
        observed: later,
        started_at: jiff::Timestamp::UNIX_EPOCH,
        is_live: true,
        is_replayed: false,
    };
    let mut record = v1::ProbeOutcome {
        monitor_id: "docs".into(),
        generation: 1,
        ..Default::default()
    };
    convert::outcome_into(&Outcome::Ok, &mut record);
    states.apply_outcome(&context, &record).unwrap();
    assert_eq!(fixture.evaluate(), []);
    let region = states.view("docs", later).unwrap().regions.remove(0);
    assert_eq!(region.state, RegionState::Ok);
    assert_eq!(region.last_probes.len(), 1);
}

#[tokio::test]
async fn retries_until_the_store_accepts_writes() {
    let fixture = Fixture::new().await;
    fixture.memory.set_full(true);
    let expected = fixture.toggle_maintenance("docs", 3);
    let stop = CancellationToken::new();
    let recover = async {
        // The writer has made its first attempt by now, because `join!` polls it first.
        assert_eq!(fixture.feed().await, []);
        fixture.memory.set_full(false);
        while fixture.states.backlog_len() > 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        stop.cancel();
    };
    let (result, ()) = tokio::join!(fixture.writer().run(stop.clone()), recover);
    result.unwrap();
    assert_eq!(fixture.feed().await, expected);
}

/// A database can apply a write and then lose the connection before it responds.
#[tokio::test]
async fn retry_of_an_applied_write_does_not_store_it_twice() {
    let fixture = Fixture::new().await;
    let expected = fixture.toggle_maintenance("docs", 2);
    let oldest = fixture.states.oldest_unstored().unwrap();
    for _ in 0..2 {
        fixture
            .writer()
            .write(&oldest, fixture.now.get())
            .await
            .unwrap();
    }
    fixture.drain().await.unwrap();
    assert_eq!(fixture.feed().await, expected);
}

#[tokio::test]
async fn stores_the_backlog_at_shutdown() {
    let fixture = Fixture::new().await;
    let expected = fixture.toggle_maintenance("docs", 5);
    fixture.drain().await.unwrap();
    assert_eq!(fixture.feed().await, expected);
}

#[tokio::test]
async fn stalled_store_does_not_prevent_shutdown() {
    let fixture = Fixture::new().await;
    fixture.memory.set_full(true);
    fixture.toggle_maintenance("docs", 1);
    fixture.drain().await.unwrap();
    assert_eq!(fixture.states.backlog_len(), 1);
}

#[tokio::test]
async fn lost_fence_is_an_error() {
    let fixture = Fixture::new().await;
    Ledger::open(&fixture.store).await.unwrap();
    fixture.toggle_maintenance("docs", 1);
    let run = fixture.writer().run(CancellationToken::new());
    let result = tokio::time::timeout(Duration::from_secs(10), run).await;
    let error = format!("{:#}", result.expect("the writer stops").unwrap_err());
    assert!(
        error.starts_with("storing a transition of `docs`: shard"),
        "{error}"
    );
    assert!(error.contains("has a newer owner"), "{error}");
}

#[tokio::test]
async fn deleting_a_monitor_discards_only_its_own_backlog() {
    let fixture = Fixture::new().await;
    fixture.toggle_maintenance("docs", 2);
    fixture.add_monitor("mail").await;
    let expected = fixture.toggle_maintenance("mail", 2);
    fixture.states.remove("docs");
    fixture.drain().await.unwrap();
    assert_eq!(fixture.feed().await, expected);
}

#[tokio::test]
async fn transitions_of_many_monitors_are_stored_in_groups_and_in_order() {
    let fixture = Fixture::new().await;
    let names: Vec<String> = (0..300).map(|number| format!("m{number}")).collect();
    for name in &names {
        fixture.add_monitor(name).await;
        fixture
            .states
            .set_maintenance(name, true, fixture.now.get());
    }
    let mut expected = fixture.evaluate();
    assert_eq!(expected.len(), names.len());
    assert_eq!(
        fixture.states.oldest_unstored_group(MAX_GROUP).len(),
        MAX_GROUP
    );
    expected.extend(fixture.toggle_maintenance("docs", 3));
    // The first group ends before the second transition of `docs`.
    assert_eq!(fixture.states.oldest_unstored_group(1000).len(), 301);
    fixture.drain().await.unwrap();
    assert!(fixture.feed().await == expected, "the feed differs");
}

#[tokio::test]
async fn histories_reach_back_to_the_first_settled_transition() {
    let fixture = Fixture::new().await;
    let mut stored = fixture.toggle_maintenance("docs", 20);
    fixture.drain().await.unwrap();
    stored.reverse();
    let ids = ["docs", "none"].map(|name| name.parse().unwrap());
    for (since, len) in [(Ms::MAX, 1), (stored[3].at, 8), (0, stored.len())] {
        let found = histories(&fixture.store, &ids, since).await.unwrap();
        assert!(found == [&stored[..len], &[]], "since {since}");
    }
}
