mod stand_ins;

use std::collections::BTreeMap;
use std::sync::Arc;

use model::MonitorDefinition;
use store::{Kind, MemoryStore, Store as _};

use super::*;
use crate::base::clock::MonotonicClock;
use crate::scheduling::placement::{Placement, Update};
use crate::scheduling::request_budget::RequestBudgets;
use crate::status::monitor_states::MonitorStates;

/// An agent's schedule, without the slot times that depend on when an item was built.
type Schedule = BTreeMap<String, ScheduleItem>;

struct Fixture {
    memory: MemoryStore,
    assigner: Assigner,
    credentials: Credentials,
}

fn spec(url: &str) -> MonitorDefinition {
    MonitorDefinition::new(url.parse().unwrap())
}

impl Fixture {
    /// Starts like a coordinator, from the contents of `memory`.
    async fn start(memory: MemoryStore, cap: u32) -> Self {
        let started = tokio::time::Instant::now().into_std();
        let clock = MonotonicClock::new(started, telemetry::clock::wall());
        let states = Arc::new(MonitorStates::new(clock));
        let assigner = Assigner {
            store: DynStore::new(memory.clone()),
            assignments: Arc::default(),
            budgets: Arc::new(RequestBudgets::new(cap)),
            placement: Arc::new(Placement::new(Arc::clone(&states), Arc::default())),
            states,
            fleet: Arc::default(),
            writes: Default::default(),
            roster_changes: Default::default(),
            started,
            applied: Default::default(),
        };
        assigner.restore_agents().await.unwrap();
        assigner.restore(|_| ()).await.unwrap();
        Self {
            memory,
            assigner,
            credentials: Credentials::default(),
        }
    }

    async fn with_agents(agents: &[&str], cap: u32) -> Self {
        let fixture = Self::start(MemoryStore::new(0), cap).await;
        for agent in agents {
            fixture.set_enrolled(agent, true).await;
        }
        fixture
    }

    async fn set_enrolled(&self, agent: &str, is_enrolled: bool) {
        let member = serde_json::json!({
            "place": { "agent": agent, "region": agent, "provider": agent },
            "key_sha256": "", "enrolled_at_ms": 0, "generation": 1,
        });
        let stored = self.memory.entry(Kind::Agent, agent).await.unwrap();
        let new = is_enrolled.then(|| member.to_string().into_bytes());
        let replaced = self
            .memory
            .replace(Kind::Agent, agent, stored.as_deref(), new);
        assert!(replaced.await.unwrap());
        self.assigner.reassign(false).await.unwrap();
    }

    async fn put(&self, name: &str, spec: MonitorDefinition) {
        let id = name.parse().unwrap();
        let monitor = self.memory.put_monitor(&id, spec).await.unwrap().monitor;
        self.assigner.placement.send(Update::spec(monitor.clone()));
        self.credentials.set(&monitor);
        self.assigner.assign(&[monitor]).await.unwrap();
    }

    async fn delete(&self, name: &str) {
        let id = name.parse().unwrap();
        self.memory.delete_monitor(&id).await.unwrap();
        self.assigner.remove(&id);
    }

    fn stream<'a>(&'a self, agent: &'a str) -> SentSchedule<'a> {
        SentSchedule::new(&self.assigner, &self.credentials, agent, Vec::new())
    }
}

fn upsert(schedule: &mut Schedule, items: Vec<ScheduleItem>) {
    for mut item in items {
        (item.next_slot, item.next_slot_in_ms) = (0, 0);
        schedule.insert(item.monitor_id.clone(), item);
    }
}

async fn snapshot(stream: &mut SentSchedule<'_>) -> Schedule {
    let mut schedule = Schedule::new();
    loop {
        let (items, more) = stream.next_snapshot_part().await;
        assert!(items.len() <= 2 * PART_SIZE);
        upsert(&mut schedule, items);
        if !more {
            return schedule;
        }
    }
}

/// Applies the queued deltas. Returns the numbers of upserts and removals.
async fn catch_up(stream: &mut SentSchedule<'_>, schedule: &mut Schedule) -> (usize, usize) {
    let mut counts = (0, 0);
    while !stream.subscription.is_idle() {
        let (items, removed) = stream.next_delta().await.unwrap();
        counts = (counts.0 + items.len(), counts.1 + removed.len());
        for id in removed {
            schedule.remove(&id);
        }
        upsert(schedule, items);
    }
    counts
}

#[tokio::test]
async fn one_change_sends_one_item_at_any_size() {
    for size in [2, 1100] {
        let fixture = Fixture::with_agents(&["eu-1", "us-1"], u32::MAX).await;
        for n in 0..size {
            fixture.put(&format!("m{n}"), spec("https://a/mcp")).await;
        }
        let (mut eu, mut us) = (fixture.stream("eu-1"), fixture.stream("us-1"));
        let (mut eu_items, mut us_items) = (snapshot(&mut eu).await, snapshot(&mut us).await);
        assert_eq!((eu_items.len(), us_items.len()), (size, size));
        fixture.assigner.reassign(true).await.unwrap();
        assert!(
            eu.subscription.is_idle(),
            "an unchanged assignment is not sent"
        );
        let mut regional = spec("https://c/mcp");
        regional.regions = vec!["eu-1".to_owned()];
        fixture.put("m1", regional).await;
        assert_eq!(catch_up(&mut eu, &mut eu_items).await, (1, 0));
        assert_eq!(catch_up(&mut us, &mut us_items).await, (0, 1));
        assert_eq!(eu_items["m1"].probe.as_ref().unwrap().url, "https://c/mcp");
        fixture.delete("m1").await;
        assert_eq!(catch_up(&mut eu, &mut eu_items).await, (0, 1));
        assert!(us.subscription.is_idle());

        // A restart restores every ordinal, so the first snapshot needs no write.
        let restarted = Fixture::start(fixture.memory.clone(), u32::MAX).await;
        restarted.memory.set_full(true);
        let mut cached = Vec::new();
        restarted
            .stream("eu-1")
            .subscription
            .scan(None, size, &mut cached);
        assert!(cached.iter().all(|monitor| monitor.ordinal == Some(0)));
        assert_eq!(snapshot(&mut restarted.stream("eu-1")).await, eu_items);
    }
}

#[tokio::test]
async fn deltas_equal_a_fresh_snapshot_under_random_changes() {
    const AGENTS: [&str; 4] = ["a", "b", "c", "d"];
    let (fixture, mut random) = (
        Fixture::with_agents(&AGENTS, 100).await,
        fastrand::Rng::with_seed(7),
    );
    let mut streams = AGENTS.map(|agent| (fixture.stream(agent), Schedule::new()));
    for step in 0..600 {
        let name = format!("m{}", random.u8(..20));
        match random.u8(..10) {
            0 => {
                fixture
                    .set_enrolled(AGENTS[random.usize(..4)], random.u8(..3) > 0)
                    .await
            }
            1 => fixture.delete(&name).await,
            _ => {
                let mut spec = spec(&format!("https://{}.example/mcp", random.u8(..3)));
                spec.max_agents = random.u32(1..5);
                spec.paused = (random.u8(..8) == 0).then_some(true);
                if random.bool() {
                    spec.headers
                        .insert("x-key".into(), model::monitor::Secret::new("s3cret"));
                }
                fixture.put(&name, spec).await;
            }
        }
        let agent = random.usize(..4);
        let (stream, schedule) = &mut streams[agent];
        catch_up(stream, schedule).await;
        assert_eq!(
            *schedule,
            snapshot(&mut fixture.stream(AGENTS[agent])).await,
            "{step}"
        );
    }
    assert!(streams.iter().any(|(_, schedule)| !schedule.is_empty()));
}

#[tokio::test]
async fn a_client_certificate_is_sent_with_its_key() {
    let fixture = Fixture::with_agents(&["eu-1"], 600).await;
    let mut spec = spec("https://a/mcp");
    spec.client_cert = Some("PEM".to_owned());
    spec.client_key = Some(model::monitor::Secret::new("s3cret"));
    fixture.put("guarded", spec).await;

    let schedule = snapshot(&mut fixture.stream("eu-1")).await;
    let sent = schedule["guarded"]
        .probe
        .clone()
        .unwrap()
        .client_certificate;
    assert_eq!(sent.unwrap().key_pem, b"s3cret");
}

#[tokio::test]
async fn an_agent_that_announces_no_options_gets_no_login_check() {
    let fixture = Fixture::with_agents(&["eu-1"], 600).await;
    for name in ["login_check", "page_on_refusal"] {
        let fields = serde_json::json!({ "url": "https://a/mcp", name: true });
        let spec = serde_json::from_value(fields).unwrap();
        fixture.put(&name.replace('_', "-"), spec).await;
    }
    let unknown = rpc::unknown_options(&rpc::v1::WatchHello::default());
    let mut older = SentSchedule::new(&fixture.assigner, &fixture.credentials, "eu-1", unknown);
    assert_eq!(
        Vec::from_iter(snapshot(&mut older).await.keys()),
        ["page-on-refusal"]
    );
    assert_eq!(snapshot(&mut fixture.stream("eu-1")).await.len(), 2);
}

#[tokio::test]
async fn throttled_interval_is_a_change_within_the_same_generation() {
    // One agent that sends 7 requests a minute exactly reaches this cap.
    let fixture = Fixture::with_agents(&["eu-1"], 7).await;
    fixture.put("docs", spec("https://a/mcp")).await;
    let mut stream = fixture.stream("eu-1");
    let before = snapshot(&mut stream).await.remove("docs").unwrap();
    fixture.set_enrolled("us-1", true).await;
    let (upserts, removed) = stream.next_delta().await.unwrap();
    assert_eq!((upserts.len(), removed.len()), (1, 0));
    assert_eq!(
        (before.interval_ms, upserts[0].interval_ms),
        (60_000, 120_000)
    );
    assert_eq!(upserts[0].generation, before.generation);
    assert!(upserts[0].next_slot_in_ms <= 120_000);
}

#[tokio::test]
async fn a_new_agent_throttles_every_monitor_of_a_large_origin() {
    let fixture = Fixture::with_agents(&["eu-1"], 7 * 600).await;
    for n in 0..600 {
        fixture.put(&format!("m{n}"), spec("https://a/mcp")).await;
    }
    let mut stream = fixture.stream("eu-1");
    let mut schedule = snapshot(&mut stream).await;
    fixture.set_enrolled("us-1", true).await;
    assert_eq!(catch_up(&mut stream, &mut schedule).await, (600, 0));
    assert!(
        schedule
            .values()
            .all(|item| (120_000..=135_000).contains(&item.interval_ms))
    );
}

#[tokio::test]
async fn two_agents_of_a_monitor_have_different_slots() {
    let fixture = Fixture::with_agents(&["eu-1", "us-1"], 600).await;
    fixture.put("docs", spec("https://a/mcp")).await;
    let begins =
        async |agent| fixture.stream(agent).next_snapshot_part().await.0[0].next_slot_in_ms;
    assert!(begins("eu-1").await.abs_diff(begins("us-1").await) > 10_000);
}

#[tokio::test]
async fn resends_the_placement_of_one_lane() {
    let fixture = Fixture::with_agents(&["eu-1", "us-1"], 600).await;
    let states = &fixture.assigner.states;
    for name in ["docs", "shop"] {
        fixture.put(name, spec("https://a/mcp")).await;
        states.remove(name);
    }
    let lane = "docs".parse::<MonitorId>().unwrap().lane();
    fixture
        .assigner
        .resend(None, |other| other == lane)
        .await
        .unwrap();
    assert_eq!(states.witnesses("docs").map(|all| all.len()), Some(2));
    assert_eq!(states.witnesses("shop"), None);
}

/// The owner of a shard must evaluate a monitor with the agents that the leader sends it to.
#[tokio::test]
async fn placement_from_the_store_has_the_leaders_agents() {
    use crate::scheduling::assignment::StoredPlacement;
    use crate::scheduling::placement::Update;

    let fixture = Fixture::with_agents(&["a", "b", "c", "d"], 100_000).await;
    let (assigner, store) = (&fixture.assigner, &fixture.assigner.store);
    let mut ids = Vec::new();
    for (n, max_agents) in [1, 2, 3, 10, 10].into_iter().enumerate() {
        let mut spec = spec("https://a.example/mcp");
        spec.max_agents = max_agents;
        spec.regions.extend((n == 4).then(|| "nowhere".to_owned()));
        let id: MonitorId = format!("m-{n}").parse().unwrap();
        let monitor = store.put_monitor(&id, spec).await.unwrap().monitor;
        assigner.assign(&[monitor]).await.unwrap();
        ids.push(id);
    }
    fixture.set_enrolled("b", false).await;
    fixture.set_enrolled("e", true).await;
    assigner.reassign(true).await.unwrap();
    ids.push("deleted".parse().unwrap());

    let roster = crate::identity::roster::members(store).await.unwrap();
    let placement = StoredPlacement::load(store, roster, &assigner.fleet)
        .await
        .unwrap();
    let mut counts = Vec::new();
    for [.., agents] in placement.read(store, &ids).await.unwrap() {
        let Update::Agents { id, witnesses, .. } = agents else {
            panic!("{agents:?}");
        };
        let leaders = assigner.assignments.witnesses(&id);
        assert!(leaders.iter().all(|it| witnesses.contains(it)), "{id}");
        assert_eq!(witnesses.len(), leaders.len(), "{id}");
        counts.push(witnesses.len());
    }
    assert_eq!(counts, [1, 2, 3, 4, 0]);
}
