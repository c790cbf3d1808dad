use std::pin::pin;
use std::task::{Context, Waker};
use std::time::Duration;

use model::{Failure, MonitorDefinition, MonitorId, Outcome, Phase, Reason, Step};
use prost::Message as _;
use rpc::v1::record::Kind;
use rpc::{convert, v1};
use store::{Batch, MemoryStore, Provenance, Store as _};
use window::{Counted, MissedReason, Rollup};

use super::*;
use crate::scheduling::request_budget::RequestBudgets;

/// The start of a day, in milliseconds since the Unix epoch.
const DAY_START: u64 = 20_000 * 86_400_000;
const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;

fn docs() -> MonitorId {
    "docs".parse().unwrap()
}

async fn store() -> DynStore {
    let store = DynStore::new(MemoryStore::new(0));
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    store.put_monitor(&docs(), spec).await.unwrap();
    store
}

fn rollups() -> Rollups {
    Rollups::new(Retention::DEFAULT, 0)
}

/// Builds the outcome of a probe that started `began_ms` after its agent started.
fn outcome(outcome: &Outcome, began_ms: u64, total_us: u64) -> v1::ProbeOutcome {
    let mut record = v1::ProbeOutcome {
        monitor_id: "docs".into(),
        generation: 1,
        started_at_us: began_ms * 1000,
        total_us,
        ..Default::default()
    };
    convert::outcome_into(outcome, &mut record);
    record
}

fn record_from_boot(kind: Kind, other_boot_id: &str) -> v1::Record {
    v1::Record {
        kind: Some(kind),
        other_boot_id: other_boot_id.to_owned(),
    }
}

/// Stores records as if they were received at `received_at_ms`, `agent_ms` after the agent started.
async fn store_batch(
    store: &DynStore,
    received_at_ms: u64,
    agent_ms: u64,
    records: Vec<v1::Record>,
) {
    store_in_shard(store, docs().shard(), received_at_ms, agent_ms, records).await;
}

async fn store_in_shard(
    store: &DynStore,
    shard: u16,
    received_at_ms: u64,
    agent_ms: u64,
    records: Vec<v1::Record>,
) {
    let fence = store.take_shard(shard).await.unwrap();
    let records = (0..).zip(&records);
    let batch = Batch {
        provenance: Provenance {
            agent: "eu-1".into(),
            region: "eu".into(),
            provider: "p".into(),
            spool_epoch: 1,
            boot_id: "now".into(),
            sent_at_us: agent_ms * 1000,
            received_at_ms,
        },
        lane: shard,
        applied: delivery::Applied::default(),
        records: records
            .map(|(seq, record)| (seq, record.encode_to_vec()))
            .collect(),
    };
    store.append(fence, batch).await.unwrap();
}

/// Returns two days of rollups of `level`, each with its offset from [`DAY_START`] in milliseconds.
async fn stored_rollups(store: &DynStore, level: Level) -> Vec<(u64, Rollup)> {
    let from = DAY_START / 1000;
    let rows = store.rollups(level, &docs(), from, from + 2 * 86_400).await;
    let rows = rows.unwrap().into_iter();
    rows.map(|(key, rollup)| ((key.begin - from) * 1000, rollup))
        .collect()
}

fn oks(rollup: &Rollup) -> u64 {
    rollup
        .results
        .get(&Counted::Ok)
        .copied()
        .unwrap_or_default()
}

/// Interrupts a pass at every possible point, as repeated crashes would.
#[tokio::test]
async fn interrupted_passes_count_each_result_once() {
    let store = store().await;
    let budgets = RequestBudgets::new(600);
    let now = DAY_START + 3 * HOUR;
    let mut context = Context::from_waker(Waker::noop());
    let mut probes = 0;
    for polls in 0..40 {
        // Add one result to each of the three previous hours.
        for hour in 1..=3 {
            let ok = outcome(&Outcome::Ok, 0, 10 + polls);
            let received = now - hour * HOUR + 5 * MINUTE;
            store_batch(
                &store,
                received,
                0,
                vec![record_from_boot(Kind::Outcome(ok), "")],
            )
            .await;
            probes += 1;
        }
        let rollups = rollups();
        let mut pass = pin!(rollups.pass(&store, &budgets, now));
        for _ in 0..polls {
            if pass.as_mut().poll(&mut context).is_ready() {
                break;
            }
        }
    }
    let rollups = rollups();
    for _ in 0..2 {
        rollups.pass(&store, &budgets, now).await.unwrap();
    }
    for (level, rows) in [(Level::Minute, 3), (Level::Hour, 3), (Level::Day, 1)] {
        let stored = stored_rollups(&store, level).await;
        assert_eq!(stored.len(), rows, "{level:?}");
        let counted: u64 = stored.iter().map(|(_, rollup)| oks(rollup)).sum();
        assert_eq!(counted, probes, "{level:?}");
        let sum: u64 = stored
            .iter()
            .map(|(_, rollup)| rollup.duration.sum_us())
            .sum();
        assert_eq!(sum, (10..50).sum::<u64>() * 3, "{level:?}");
    }
    assert_eq!(rollups.complete_until(), (now - HOUR) / 1000);
}

/// The minutes of many shards are written together, and after their hours. The first pass is
/// interrupted between those writes.
#[tokio::test]
async fn results_of_many_shards_count_once() {
    let (store, budgets) = (store().await, RequestBudgets::new(600));
    let ids = (0..60).map(|number| format!("m{number}").parse().unwrap());
    let ids: Vec<MonitorId> = ids.collect();
    for id in &ids {
        let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
        store.put_monitor(id, spec).await.unwrap();
        for minute in 0..50 {
            let mut ok = outcome(&Outcome::Ok, 0, 10);
            ok.monitor_id = id.to_string();
            let records = vec![record_from_boot(Kind::Outcome(ok), "")];
            store_in_shard(&store, id.shard(), DAY_START + minute * MINUTE, 0, records).await;
        }
    }
    let (rollups, now) = (rollups(), DAY_START + HOUR);
    let hour = EvidenceKey::hour_of(DAY_START);
    {
        let mut pass = pin!(rollups.pass(&store, &budgets, now));
        while store.rolled_up(Level::Hour, hour).await.unwrap().len() < 3 {
            let polled = pass.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            assert!(polled.is_pending());
        }
    }
    assert_eq!(store.rolled_up(Level::Minute, hour).await, Ok(vec![]));
    for _ in 0..2 {
        rollups.pass(&store, &budgets, now).await.unwrap();
    }
    for id in &ids {
        for level in Level::ALL {
            let rows = store.rollups(level, id, 0, now / 1000).await.unwrap();
            let counted: u64 = rows.iter().map(|(_, rollup)| oks(rollup)).sum();
            assert_eq!(counted, 50, "{id} {level:?}");
        }
    }
}

/// Results buffered while the coordinator was down are dated by when the probes ran, even if the
/// agent has restarted since.
#[tokio::test]
async fn a_backlog_lands_in_the_minutes_of_its_slots() {
    let store = store().await;
    let (budgets, rollups) = (RequestBudgets::new(600), rollups());
    let interval = Duration::from_secs(60);
    let ordinal = store.ordinal(&docs(), "eu-1").await.unwrap();
    let phase = schedule::slot::phase("docs", ordinal, interval);
    let began = DAY_START + 10 * MINUTE;
    let (slot, begins) = schedule::slot::next(Duration::from_millis(began), phase, interval);
    let begins = millis(begins) - DAY_START;
    let of_slot = |slot| {
        let mut ok = outcome(&Outcome::Ok, 1, 9);
        ok.slot = slot;
        record_from_boot(Kind::Outcome(ok), "before")
    };
    let missed = v1::Missed {
        monitor_id: "docs".into(),
        slot: slot + 2,
        reason: v1::MissedReason::Absent.into(),
        missed_at_us: 1,
        limited: false,
    };
    // A slot number from a slightly longer interval. With the current interval, it would date from
    // weeks ago.
    let throttled = v1::Missed {
        slot: slot - 20 * 1440,
        ..missed.clone()
    };
    // The batch arrives two hours into the day, when the agent has been running for one hour.
    let received = DAY_START + 2 * HOUR;
    let alive = outcome(&Outcome::Ok, 20 * MINUTE, 9);
    let records = vec![
        of_slot(slot),
        of_slot(slot + 1),
        record_from_boot(Kind::Missed(missed), ""),
        record_from_boot(Kind::Outcome(alive), ""),
        // These slots belong to an earlier interval, so they are dated by their arrival time.
        of_slot(slot / 2),
        record_from_boot(Kind::Missed(throttled), ""),
    ];
    store_batch(&store, received, HOUR, records).await;
    let now = received + MINUTE;
    rollups.pass(&store, &budgets, now).await.unwrap();
    let stored = stored_rollups(&store, Level::Minute).await;
    let minute = |at: u64| at - at % MINUTE;
    let found: Vec<(u64, u64)> = stored
        .iter()
        .map(|(at, rollup)| (*at, oks(rollup)))
        .collect();
    let expected = [
        (minute(begins), 1),
        (minute(begins) + MINUTE, 1),
        (minute(begins) + 2 * MINUTE, 0),
        (HOUR + 20 * MINUTE, 1),
        (2 * HOUR, 1),
    ];
    assert_eq!(found, expected);
    let absent = Counted::Missed(MissedReason::Absent);
    assert_eq!(stored[2].1.results.get(&absent), Some(&1));
    assert_eq!(stored[4].1.results.get(&absent), Some(&1));
}

/// The agent's host was switched off for longer than an agent keeps probing without a coordinator.
#[tokio::test]
async fn results_uploaded_weeks_late_keep_their_original_time() {
    let store = store().await;
    let (budgets, rollups) = (RequestBudgets::new(600), rollups());
    let interval = Duration::from_secs(60);
    let ordinal = store.ordinal(&docs(), "eu-1").await.unwrap();
    let phase = schedule::slot::phase("docs", ordinal, interval);
    let began = Duration::from_millis(DAY_START + 10 * MINUTE);
    let mut ok = outcome(&Outcome::Ok, 1, 9);
    ok.slot = schedule::slot::next(began, phase, interval).0;
    let received = DAY_START + 20 * 24 * HOUR;
    let record = record_from_boot(Kind::Outcome(ok), "before");
    store_batch(&store, received, HOUR, vec![record]).await;
    let now = received + 2 * HOUR;
    rollups.pass(&store, &budgets, now).await.unwrap();
    let stored = stored_rollups(&store, Level::Hour).await;
    let found: Vec<(u64, u64)> = stored
        .iter()
        .map(|(at, rollup)| (*at, oks(rollup)))
        .collect();
    assert_eq!(found, [(0, 1)]);
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap()
}

/// Latency windows have no timestamp of their own.
#[tokio::test]
async fn phases_count_in_the_hour_of_their_probes() {
    let store = store().await;
    let (budgets, rollups) = (RequestBudgets::new(600), rollups());
    let window = v1::LatencyWindow {
        monitor_id: "docs".into(),
        step: v1::Step::Discover.into(),
        phase: v1::Phase::Wait.into(),
        first_seq: 0,
        end_seq: 2,
        sum_us: 30,
        count: 2,
        sparse_us: vec![10, 20],
        ..Default::default()
    };
    let records = vec![
        record_from_boot(Kind::Outcome(outcome(&Outcome::Ok, 0, 99)), ""),
        record_from_boot(Kind::Outcome(outcome(&Outcome::Ok, 5 * MINUTE, 99)), ""),
        record_from_boot(Kind::Window(window), ""),
    ];
    // The records are uploaded three hours after the agent started.
    let received = DAY_START + 3 * HOUR + MINUTE;
    store_batch(&store, received, 3 * HOUR, records).await;
    let now = received + HOUR;
    rollups.pass(&store, &budgets, now).await.unwrap();
    let hours = stored_rollups(&store, Level::Hour).await;
    assert_eq!(hours.len(), 1);
    assert_eq!(hours[0].0, 0);
    let phase = &hours[0].1.phases[&(Step::Discover, Phase::Wait)];
    assert_eq!((phase.count(), phase.sum_us()), (2, 30));
    let minutes = stored_rollups(&store, Level::Minute).await;
    assert!(minutes.iter().all(|(_, rollup)| rollup.phases.is_empty()));
}

/// Records that the monitor state does not count are also left out of the rollups.
#[tokio::test]
async fn only_scheduled_probes_of_monitors_that_exist_count() {
    let store = store().await;
    let (budgets, rollups) = (RequestBudgets::new(600), rollups());
    let failed = Outcome::of_failure(Failure {
        step: Step::Discover,
        phase: Phase::Wait,
        reason: Reason::TcpTimeout,
    });
    let changed = |change: fn(&mut v1::ProbeOutcome)| {
        let mut record = outcome(&Outcome::Ok, 0, 9);
        change(&mut record);
        record_from_boot(Kind::Outcome(record), "")
    };
    let records = vec![
        record_from_boot(Kind::Outcome(outcome(&failed, 0, 9)), ""),
        changed(|record| record.monitor_id = "nobody".into()),
        changed(|record| record.monitor_id = "no name".into()),
        changed(|record| record.confirmation_id = "c".into()),
        changed(|record| record.total_us = u64::MAX),
        changed(|record| record.kind = 99),
    ];
    let received = DAY_START + MINUTE;
    store_batch(&store, received, 0, records).await;
    // This record is older than the retention period.
    let ancient = changed(|record| record.started_at_us = 0);
    store_batch(&store, received, 30 * 86_400_000, vec![ancient]).await;
    rollups.pass(&store, &budgets, received).await.unwrap();
    let minutes = stored_rollups(&store, Level::Minute).await;
    assert_eq!(minutes.len(), 1);
    let results: Vec<_> = minutes[0].1.results.iter().collect();
    assert_eq!(results, [(&Counted::Failed(Reason::TcpTimeout), &1)]);
    assert_eq!(
        minutes[0].1.duration.count(),
        0,
        "failed probes do not count towards latency"
    );
    let docs = docs();
    let ancient = store.rollups(Level::Minute, &docs, 0, DAY_START / 1000);
    let ancient = ancient.await.unwrap();
    assert!(ancient.is_empty());
}

/// A replica that takes a shard over also rolls up the hours that its previous owner left behind.
#[tokio::test]
async fn rolls_up_a_shard_only_once_it_is_owned() {
    let store = store().await;
    let (budgets, rollups) = (RequestBudgets::new(600), rollups());
    let ok = record_from_boot(Kind::Outcome(outcome(&Outcome::Ok, 0, 9)), "");
    store_batch(&store, DAY_START, 0, vec![ok]).await;
    let sources = Sources {
        store: &store,
        intervals: &budgets,
        admission: &Admission::default(),
        examine: &|_, _| verdict::Attested::Full.into(),
    };
    let shard = docs().shard();
    for (shards, rows) in [([shard ^ 1].into(), 0), ([shard ^ 1, shard].into(), 1)] {
        let now = DAY_START + 9 * HOUR;
        rollups.pass_over(sources, shards, now).await.unwrap();
        for level in Level::ALL {
            assert_eq!(stored_rollups(&store, level).await.len(), rows);
        }
    }
}

#[tokio::test]
async fn failure_is_inconclusive_if_its_self_test_failed() {
    let reason = Reason::TcpTimeout;
    let failed = Outcome::Failed(Failure {
        step: Step::Initialize,
        phase: Phase::Connect,
        reason,
    });
    for (of_seq, canaries_ok, delay, expected) in [
        (0, 0, 0, Counted::Inconclusive(reason)),
        (0, 0, HOUR, Counted::Inconclusive(reason)),
        (0, 7, 0, Counted::Failed(reason)),
        (9, 0, 0, Counted::Failed(reason)),
    ] {
        let store = store().await;
        let test = v1::Attestation {
            of_seq,
            canaries_ok,
            ..Default::default()
        };
        for (kind, delay) in [
            (Kind::Outcome(outcome(&failed, 0, 9)), 0),
            (Kind::Attestation(test), delay),
        ] {
            store_batch(
                &store,
                DAY_START + delay,
                0,
                vec![record_from_boot(kind, "")],
            )
            .await;
        }
        let (budgets, now) = (RequestBudgets::new(600), DAY_START + 3 * HOUR);
        rollups().pass(&store, &budgets, now).await.unwrap();
        for level in Level::ALL {
            let rows = stored_rollups(&store, level).await;
            assert_eq!(rows[0].1.results, [(expected, 1)].into());
        }
    }
}
