use model::{MonitorDefinition, Outcome, Phase, Reason, Step};
use prost::Message as _;
use rpc::v1;
use serde_json::json;
use store::{Batch, MemoryStore, Provenance};

use super::*;

const START_MS: u64 = 1_800_000_000_000;
const MINUTE_MS: u64 = 60_000;

/// Stores one batch each minute, with three probes of `docs` and 20 of another monitor. Probe `n`
/// of `docs` takes `n` milliseconds, and every hundredth one fails.
async fn shard(minutes: u64) -> (DynStore, Monitor) {
    let store = DynStore::new(MemoryStore::new(0));
    let id: MonitorId = "docs".parse().unwrap();
    let spec = MonitorDefinition::new("https://a/mcp".parse().unwrap());
    store.put_monitor(&id, spec).await.unwrap();
    let failed = Outcome::Failed(model::Failure {
        step: Step::ToolsList,
        phase: Phase::Wait,
        reason: Reason::Server5xx,
    });
    for minute in 0..minutes {
        let records = (0..23).map(|index| {
            let number = minute * 3 + index;
            let mut probe = v1::ProbeOutcome {
                monitor_id: if index < 3 { "docs" } else { "other" }.to_owned(),
                total_us: number * 1000,
                ..Default::default()
            };
            let outcome = if number % 100 == 0 {
                &failed
            } else {
                &Outcome::Ok
            };
            rpc::convert::outcome_into(outcome, &mut probe);
            let record = Record {
                kind: Some(Kind::Outcome(probe)),
                ..Default::default()
            };
            (minute * 23 + index, record.encode_to_vec())
        });
        let batch = Batch {
            provenance: Provenance {
                agent: "eu-1".into(),
                region: "eu".into(),
                provider: "p".into(),
                spool_epoch: 1,
                boot_id: "now".into(),
                sent_at_us: 0,
                received_at_ms: START_MS + minute * MINUTE_MS,
            },
            lane: id.shard(),
            applied: delivery::Applied::default(),
            records: records.collect(),
        };
        let fence = store.take_shard(id.shard()).await.unwrap();
        store.append(fence, batch).await.unwrap();
    }
    let monitor = store.monitor(&id).await.unwrap().unwrap();
    (store, monitor)
}

#[derive(Debug)]
struct NotThrottled;

impl crate::history::rollups::Intervals for NotThrottled {
    fn interval(&self, _: &MonitorId) -> Option<Duration> {
        None
    }
}

#[tokio::test]
async fn pages_have_each_probe_once_whatever_the_budget() {
    let (store, monitor) = shard(200).await;
    for (only_failures, budget, least_pages) in [
        (false, BUDGET, 86),
        (true, BUDGET, 1),
        (true, 2000, 3),
        (false, 1, 200),
    ] {
        let (mut until, mut pages) = (Some(Key::end_of(START_MS + 200 * MINUTE_MS)), 0);
        let mut durations = Vec::new();
        while let Some(end) = until {
            let search = Search {
                store: &store,
                timestamps: TimestampResolver::new(&store, &NotThrottled),
                monitor: &monitor,
                only_failures,
                received: Key(START_MS, 0, 0)..=end,
                budget,
            };
            let found = search.run(&[0..1, 1..u64::MAX], 7).await.unwrap();
            durations.extend(found.probes.iter().map(|it| it.record.total_ms.unwrap()));
            until = found.older.map(|(key, _)| Key::parse(&key).unwrap());
            pages += 1;
        }
        let expected = (0..600).rev().filter(|n| !only_failures || n % 100 == 0);
        assert_eq!(
            durations,
            Vec::from_iter(expected.map(f64::from)),
            "{budget}"
        );
        assert!(
            pages >= least_pages,
            "{pages} pages with a budget of {budget}"
        );
    }
}

#[test]
fn failures_are_searched_where_the_history_counts_them() {
    let at = |minute: u64| Time::from_unix_ms(START_MS + minute * MINUTE_MS);
    let point = |minute, outcome| {
        let results = json!([{ "outcome": outcome, "count": 1 }]);
        json!({ "at": at(minute), "results": results, "phases": [] })
    };
    let history = json!({
        "monitor": "docs", "as_of": at(1439), "from": at(0), "to": at(1440), "step_seconds": 900,
        "regions": [], "percentile_error": 0.01, "total": { "results": [], "phases": [] },
        "points": [
            point(0, "ok"), point(60, "failed"), point(75, "degraded"), point(600, "missed"),
            point(900, "inconclusive"),
        ],
    });
    let history: History = serde_json::from_value(history).unwrap();
    let times = times_to_search(Period::last("24h", at(1440)).unwrap(), Some(&history));
    let minute = |ms: u64| (ms - START_MS) / MINUTE_MS;
    let minutes = times
        .iter()
        .map(|time| minute(time.start)..minute(time.end));
    assert_eq!(Vec::from_iter(minutes), [60..100, 900..925, 1429..1440]);
}
