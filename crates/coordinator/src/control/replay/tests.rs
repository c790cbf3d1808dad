use model::{Failure, MonitorDefinition, Outcome, Phase, Reason, RegionState, Step};
use prost::Message as _;
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use store::{Batch, MemoryStore, Provenance, Store as _};
use verdict::Witness;

use super::*;

use crate::base::clock::MonotonicClock;

mod checkpoints;

const AGENTS: [&str; 2] = ["a", "b"];
const MINUTE_US: u64 = 60_000_000;
/// How many minutes ago the agents started.
const MINUTES: u64 = 10;

/// An agent's records, each with the number of minutes after the agent's start.
type Records = Vec<(u64, Kind)>;

fn outcome(outcome: &Outcome) -> Records {
    let mut record = v1::ProbeOutcome {
        monitor_id: "docs".into(),
        generation: 1,
        started_at_us: 1,
        total_us: 20_000,
        ..Default::default()
    };
    convert::outcome_into(outcome, &mut record);
    let attestation = v1::Attestation {
        monitor_id: "docs".into(),
        of_seq: 0,
        ..Default::default()
    };
    vec![
        (0, Kind::Outcome(record)),
        (0, Kind::Attestation(attestation)),
    ]
}

/// Returns one `held` slot per minute, as an agent reports them during a pause.
fn held(is_limited: bool) -> Records {
    let missed = |minute| v1::Missed {
        monitor_id: "docs".into(),
        slot: minute,
        reason: v1::MissedReason::Held.into(),
        missed_at_us: minute * MINUTE_US,
        limited: is_limited,
    };
    let minutes = 1..MINUTES;
    minutes.map(|n| (n, Kind::Missed(missed(n)))).collect()
}

/// Stores records as an earlier coordinator would have, with its clock `ahead_ms` ahead.
async fn store_records(store: &DynStore, agent: &str, records: &Records, ahead_ms: u64) {
    let id: MonitorId = "docs".parse().unwrap();
    let fence = store.take_shard(id.shard()).await.unwrap();
    let now = unix_ms(telemetry::clock::wall()) + ahead_ms;
    for (seq, (minute, kind)) in (0..).zip(records) {
        let record = v1::Record {
            kind: Some(kind.clone()),
            ..Default::default()
        };
        let batch = Batch {
            provenance: Provenance {
                agent: agent.to_owned(),
                region: "eu".to_owned(),
                provider: "p".to_owned(),
                spool_epoch: 1,
                boot_id: "boot".to_owned(),
                sent_at_us: minute * MINUTE_US + 1,
                received_at_ms: now - (MINUTES - minute) * 60_000,
            },
            lane: id.shard(),
            applied: delivery::Applied::default(),
            records: vec![(seq, record.encode_to_vec())],
        };
        store.append(fence, batch).await.unwrap();
    }
}

/// Returns the monitor states of a coordinator that starts from `store`.
async fn restarted(store: &DynStore) -> MonitorStates {
    let began = Instant::now().into_std();
    let states = MonitorStates::new(MonotonicClock::new(began, telemetry::clock::wall()));
    for monitor in store.monitors().await.unwrap() {
        states.set(&monitor, began);
    }
    let witness = |agent: &str| Witness {
        agent: agent.to_owned(),
        region: "eu".to_owned(),
        provider: "p".to_owned(),
        ..Witness::default()
    };
    states.assign("docs", AGENTS.map(witness).to_vec(), began);
    replay(store, &states, &Admission::default()).await.unwrap();
    for agent in AGENTS {
        states.apply_hello(agent, &[], began);
    }
    states
}

/// Returns the region's state and reason `after` the restart, if its agents only sent heartbeats.
fn region(states: &MonitorStates, after: Duration) -> (RegionState, Option<&'static str>) {
    let at = Instant::now().into_std() + after;
    for agent in AGENTS {
        states.record_activity(agent, at);
    }
    states.handle_timeout(at);
    let view = states.view("docs", at).unwrap();
    let region = view.regions.into_iter().next().unwrap();
    (region.state, region.reason)
}

/// A pause lasts longer than a vote, so after a restart only the held slots reveal it.
#[tokio::test]
async fn replays_held_slots_after_a_restart() {
    let limited = Outcome::of_failure(Failure {
        step: Step::Discover,
        phase: Phase::Wait,
        reason: Reason::RateLimited,
    });
    let blocked = (RegionState::Blocked, Some("rate_limited"));
    let stale = |found: (RegionState, _)| found.0 == RegionState::Unknown;
    let table = [
        (outcome(&limited), held(true), Some(blocked)),
        (outcome(&limited), Vec::new(), None),
        // An agent that only paused on request keeps its previous vote.
        (
            outcome(&Outcome::Ok),
            held(false),
            Some((RegionState::Ok, None)),
        ),
        (outcome(&Outcome::Ok), Vec::new(), None),
        // The outcome from before the pause is no longer stored.
        (Vec::new(), held(true), Some(blocked)),
        (Vec::new(), held(false), None),
    ];
    for (n, (before, since, expected)) in table.into_iter().enumerate() {
        let store = DynStore::new(MemoryStore::new(0));
        let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        let put = store.put_monitor(&"docs".parse().unwrap(), spec).await;
        assert_eq!(put.unwrap().monitor.generation, 1);
        let records = [before, since].concat();
        for agent in AGENTS {
            store_records(&store, agent, &records, 0).await;
        }
        let found = region(&restarted(&store).await, Duration::ZERO);
        match expected {
            Some(expected) => assert_eq!(found, expected, "case {n}"),
            None => assert!(stale(found), "case {n}: {found:?}"),
        }
    }
}

/// After the clock is set back, stored evidence appears to be from the future.
#[tokio::test]
async fn evidence_with_a_future_timestamp_still_expires() {
    let store = DynStore::new(MemoryStore::new(0));
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    let put = store.put_monitor(&"docs".parse().unwrap(), spec).await;
    put.unwrap();
    for agent in AGENTS {
        store_records(&store, agent, &outcome(&Outcome::Ok), 5 * 3_600_000).await;
    }
    let states = restarted(&store).await;
    assert_eq!(region(&states, Duration::ZERO).0, RegionState::Ok);
    let hour = Duration::from_secs(3600);
    assert_eq!(region(&states, hour).0, RegionState::Unknown);
}

/// Stores five minutes of failed probes, ending now, from an agent with its own region and
/// provider.
async fn store_failures(store: &DynStore, fence: u64, agent: &str) {
    let refused = Outcome::of_failure(Failure {
        step: Step::Discover,
        phase: Phase::Connect,
        reason: Reason::TcpRefused,
    });
    let now = unix_ms(telemetry::clock::wall());
    for minute in 1..=5 {
        let (seq, started_at_us) = (2 * minute, minute * MINUTE_US);
        let mut failure = v1::ProbeOutcome {
            monitor_id: "docs".into(),
            generation: 1,
            started_at_us,
            ..Default::default()
        };
        convert::outcome_into(&refused, &mut failure);
        let self_test = v1::Attestation {
            monitor_id: "docs".into(),
            of_seq: seq,
            ..Default::default()
        };
        let kinds = [Kind::Outcome(failure), Kind::Attestation(self_test)];
        let records = kinds.map(|kind| v1::Record {
            kind: Some(kind),
            ..Default::default()
        });
        let batch = Batch {
            provenance: Provenance {
                agent: agent.to_owned(),
                region: agent.to_owned(),
                provider: agent.to_owned(),
                spool_epoch: 1,
                boot_id: "boot".to_owned(),
                sent_at_us: started_at_us + 1,
                received_at_ms: now - (5 - minute) * 60_000,
            },
            lane: "docs".parse::<MonitorId>().unwrap().shard(),
            applied: delivery::Applied::default(),
            records: (seq..).zip(records.map(|it| it.encode_to_vec())).collect(),
        };
        store.append(fence, batch).await.unwrap();
    }
}

/// A coordinator can be killed after it has reached a verdict and before it has stored it.
#[tokio::test]
async fn unstored_transition_is_derived_again_after_a_restart() {
    let store = DynStore::new(MemoryStore::new(0));
    let mut spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    spec.accept_weak = true;
    let id: MonitorId = "docs".parse().unwrap();
    let monitor = store.put_monitor(&id, spec).await.unwrap().monitor;
    let fence = store.take_shard(id.shard()).await.unwrap();
    for agent in AGENTS {
        store_failures(&store, fence, agent).await;
    }
    let restart = async || {
        let now = Instant::now().into_std();
        let states = MonitorStates::new(MonotonicClock::new(now, telemetry::clock::wall()));
        states.set(&monitor, now);
        let witness = |agent: &str| Witness {
            agent: agent.to_owned(),
            region: agent.to_owned(),
            provider: agent.to_owned(),
            ..Witness::default()
        };
        states.assign("docs", AGENTS.map(witness).to_vec(), now);
        replay(&store, &states, &Admission::default())
            .await
            .unwrap();
        let now = Instant::now().into_std();
        for agent in AGENTS {
            states.apply_hello(agent, &[], now);
        }
        states.handle_timeout(now);
        let polled = std::iter::from_fn(|| states.poll_transition());
        polled.map(|(_, transition)| transition).collect::<Vec<_>>()
    };
    let lost = restart().await;
    let derived = restart().await;
    for transitions in [&lost, &derived] {
        let verdicts: Vec<_> = transitions.iter().map(|it| (it.verdict, it.page)).collect();
        assert_eq!(verdicts, [(model::verdict::Verdict::Outage, true)]);
    }
    let row = transitions::encode(&derived[0]).unwrap();
    assert!(store.transition(fence, &id, 0, row).await.unwrap());
    assert_eq!(restart().await, [], "a stored transition is not repeated");
}

#[test]
fn window_shrinks_only_for_large_installations() {
    let minutes = |monitors: u64| window(MAX_RESULTS, monitors * 10 * 1440) / 60_000;
    assert_eq!([0, 20, 500].map(minutes), [120, 120, 5]);
    assert_eq!(window(MAX_RESULTS, 1_000_000 * 10 * 1440), MIN_WINDOW);
}

#[tokio::test]
async fn replays_and_removes_only_the_given_shards() {
    let store = DynStore::new(MemoryStore::new(0));
    let now = Instant::now().into_std();
    let states = MonitorStates::new(MonotonicClock::new(now, telemetry::clock::wall()));
    let [docs, mail]: [MonitorId; 2] = ["docs", "mail"].map(|name| name.parse().unwrap());
    assert_ne!(docs.shard(), mail.shard());
    for id in [&docs, &mail] {
        let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        states.set(&store.put_monitor(id, spec).await.unwrap().monitor, now);
    }
    store_records(&store, "a", &outcome(&Outcome::Ok), 0).await;
    let admission = Admission::default();
    for (shard, regions) in [(mail.shard(), 0), (docs.shard(), 1)] {
        replay_shards(&store, &states, &admission, &[shard], 1)
            .await
            .unwrap();
        assert_eq!(states.view("docs", now).unwrap().regions.len(), regions);
    }
    states.shards(&[docs.shard()]).remove().await;
    assert_eq!((states.has("docs"), states.has("mail")), (false, true));
}
