//! Generates the counts of SLOs and past incidents, in the coordinator's stored formats. The
//! benchmark reads both back through the API.

use std::collections::BTreeSet;

use api_types::Time;
use api_types::incidents::IncidentEvidence;
use incident::{Engine, MINUTE, MonitorInfo, VerdictChange, Write};
use model::verdict::Verdict;
use serde_json::{Value, json};
use store::{Collection, Store as _, Transaction};
use store_rocksdb::RocksStore;

use super::{DAY, DAYS, INCIDENTS, SLOS, now};
use crate::workload::monitor_name;

/// A collection, an ID and a value.
type Row = (&'static str, String, Value);

async fn commit(store: &RocksStore, rows: impl IntoIterator<Item = Row>) -> anyhow::Result<()> {
    let transaction = rows
        .into_iter()
        .fold(Transaction::new(), |all, (name, id, value)| {
            all.put(Collection::named(name), id, value.to_string().into_bytes())
        });
    anyhow::ensure!(store.commit(transaction).await?.is_committed());
    Ok(())
}

/// Gives each SLO its share of `per_minute` good probes, until the evidence begins.
pub(super) async fn slo_buckets(store: &RocksStore, per_minute: u64) -> anyhow::Result<()> {
    let counts = serde_json::from_value(json!({"good": per_minute.div_ceil(SLOS.into())}))?;
    let mut series = slo::Series::default();
    for at in (now() - DAYS * DAY..now() - 3600).step_by(60) {
        series.add(at, &counts);
    }
    series.evict();
    for slo in 0..SLOS {
        let rows = series.keys().map(|key| {
            let id = format!("slo-{slo} {} {}", key.0.seconds(), key.1);
            ("slo-buckets", id, json!(series.bucket(key)))
        });
        commit(store, rows).await?;
    }
    Ok(())
}

/// Gives each monitor an outage of a minute on some days, which are counted backwards from today.
pub(super) async fn outages(
    store: &RocksStore,
    monitors: &[model::Monitor],
    days_ago: impl Iterator<Item = u64>,
) -> anyhow::Result<()> {
    let evidence = json!({
        "rule": "1", "quorum": 2, "about": "protocol", "independent": 2, "independent_eligible": 2,
        "independent_failing": 0, "independent_ok": 0, "failing": [], "ok": [], "abstaining": [],
        "span_ms": 0, "explanations": [], "ttl_ms": 0,
    });
    let days = BTreeSet::from_iter(days_ago.map(|ago| (now() - ago * DAY) * 1000)).into_iter();
    let changes = days.flat_map(|at| [(at, "up", "outage"), (at + MINUTE, "outage", "up")]);
    let rows = Vec::from_iter(changes.map(|(at, previous, verdict)| {
        json!({ "version": 1, "change": {
            "at": at, "since": at, "previous": previous, "verdict": verdict, "flags": [],
            "why": "", "page": false, "evidence": evidence,
        } })
        .to_string()
    }));

    for monitor in monitors {
        let fence = store.take_shard(monitor.id.shard()).await?;
        let stored = store
            .transitions(&monitor.id, 1)
            .await?
            .first()
            .map_or(0, |(number, _)| *number);
        for (row, number) in rows.iter().zip(stored..) {
            anyhow::ensure!(
                store
                    .transition(fence, &monitor.id, number, row.clone().into_bytes())
                    .await?
            );
        }
    }
    Ok(())
}

/// Moves every consumer to the end of the feed, so that old outages open no incidents.
pub(super) async fn skip_feed(store: &RocksStore) -> anyhow::Result<()> {
    let head = *store.feed_head().borrow();
    for (consumer, position) in store.consumers().await? {
        let transaction = Transaction::new().advance_cursor(consumer, position, head);
        anyhow::ensure!(store.commit(transaction).await?.is_committed());
    }
    Ok(())
}

/// Writes outages of ten minutes, each of a random monitor.
pub(super) async fn incidents(store: &RocksStore, monitors: u32) -> anyhow::Result<()> {
    let mut all = Vec::new();
    for last_id in 0..INCIDENTS {
        let since = (now() - DAYS * DAY + last_id * (DAYS - 1) * DAY / INCIDENTS) * 1000;
        let (mut engine, monitor) = (
            Engine::new(last_id),
            monitor_name(fastrand::u32(..monitors)),
        );
        let until = since + 10 * MINUTE;
        for (verdict, at, end) in [
            (Verdict::Outage, since, until),
            (Verdict::Up, until, until + DAY * 1000),
        ] {
            for observation in change(&monitor, verdict, at).observations() {
                engine.handle(observation.into(), at);
            }
            while let Some(due) = engine.poll_timeout().filter(|due| *due < end) {
                engine.handle_timeout(due);
                all.extend(engine.take_writes().into_iter().flat_map(rows));
            }
        }
        if all.len() > 1000 {
            commit(store, std::mem::take(&mut all)).await?;
        }
    }
    commit(store, all).await
}

fn change(monitor: &str, verdict: Verdict, at: u64) -> VerdictChange {
    let page = verdict == Verdict::Outage;
    VerdictChange {
        monitor: MonitorInfo::default(),
        at,
        since: at,
        verdict,
        scope: None,
        reason: page.then(|| "tcp_refused".to_owned()),
        page,
        is_hosting_failing: false,
        evidence: IncidentEvidence {
            monitor: monitor.to_owned(),
            at: Time::from_unix_ms(at),
            verdict: verdict.into(),
            why: "All independent agents agree".to_owned(),
            independent: 4,
            independent_failing: 4 * u32::from(page),
            independent_ok: 4 * u32::from(!page),
            witnesses: Vec::new(),
        },
    }
}

fn rows(write: Write) -> Vec<Row> {
    let descending = |id: u64| format!("{:020}", u64::MAX - id);
    match write {
        Write::Header { header, .. } => {
            let summary = json!({
                "id": header.id,
                "kind": header.kind,
                "state": header.state(),
                "since": header.began_at(),
                "resolved_at": header.resolved_at,
            });
            vec![
                ("incident-summaries", descending(header.id), summary),
                ("incidents", format!("{:020} h", header.id), json!(header)),
            ]
        }
        Write::Member(id, name, member) => vec![
            (
                "incident-monitors",
                format!("{name} {}", descending(id)),
                Value::Null,
            ),
            ("incidents", format!("{id:020} m {name}"), json!(member)),
        ],
        Write::Entry(id, number, Some(entry)) => vec![(
            "incidents",
            format!("{id:020} t {number:020}"),
            json!(entry),
        )],
        Write::Entry(_, _, None) | Write::Track(..) => Vec::new(),
    }
}
