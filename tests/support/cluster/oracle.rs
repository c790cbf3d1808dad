//! Compares what a cluster stored and notified with what its targets saw. It uses none of the
//! coordinator's counters.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use model::MonitorId;
use prost::Message as _;
use rpc::v1;
use store::{History as _, Position};
use store_postgres::PostgresStore;
use testbed::receivers::Receiver;
use testbed::server::Server;
use window::{Counted, Level};

use super::{Cluster, until, until_found};
use crate::processes::wall_ms;
use crate::stored::StoredEvidence;

/// Connects to the cluster's database without joining the cluster.
pub(super) async fn open(url: &str, key_file: &Path) -> PostgresStore {
    let (url, options) = (url.parse().unwrap(), store_postgres::Options::default());
    let store = PostgresStore::connect(&url, key_file, options).await;
    store.unwrap()
}

/// Asserts that only `broken` has paged, with one open incident and one notification ID.
pub(super) async fn check_pages(
    cluster: &Cluster,
    monitors: impl Iterator<Item = &String>,
    broken: &str,
    receiver: &Receiver,
) {
    for name in monitors {
        let route = format!("monitors/{name}/transitions");
        let list = cluster.get(0, &route).await;
        let mut transitions = list["transitions"].as_array().unwrap().iter();
        let has_paged = transitions.any(|transition| transition["page"] == true);
        assert_eq!(has_paged, name == broken, "{broken} fails: {list:#}");
    }
    let list = cluster.get(0, "incidents").await;
    let [incident] = &list["incidents"].as_array().unwrap()[..] else {
        panic!("expected one incident: {list:#}");
    };
    let is_open = incident["resolved_at"].is_null();
    let is_about_outage = incident["monitors"] == serde_json::json!([broken]);
    assert!(is_open && is_about_outage, "{incident:#}");
    let mut openings = BTreeSet::new();
    for request in receiver.requests() {
        let message = &request.json;
        assert_eq!(message["data"]["id"], incident["id"], "{message:#}");
        assert_ne!(message["type"], "incident.resolved", "{message:#}");
        if message["type"] == "incident.opened" {
            openings.insert(request.header("webhook-id").to_owned());
        }
    }
    assert_eq!(openings.len(), 1, "opening notifications: {openings:?}");
}

/// Asserts that every probe in a target's log is stored exactly once. The agents must have uploaded
/// their spools.
///
/// Returns the number of those probes, and the longest delay in milliseconds of one that finished
/// during `window`.
pub(super) fn check_results(
    mut stored: StoredEvidence,
    targets: &BTreeMap<String, Server>,
    broken: &str,
    window: Range<u64>,
) -> (usize, u64) {
    assert_eq!(stored.gaps(), 0, "records were lost: {:?}", stored.lost);
    for (slot, outcome) in &stored.outcomes {
        assert_eq!(outcome.count, 1, "{slot:?} is stored more than once");
    }
    stored.assert_windows_match_outcomes();
    let (mut produced, mut longest_delay_ms) = (0, 0);
    for (name, target) in targets {
        let mut served: Vec<u64> = target.log().listed().iter().map(|it| it.1).collect();
        let mut received = stored.successes_received_ms.remove(name).unwrap();
        // The target also logs a probe that its agent then cancels or times out. The failures of the
        // real outage are not in the log, so they cannot stand in for a missing success.
        let unsuccessful = stored.outcomes.iter().filter(|((_, monitor, _), outcome)| {
            let is_real_failure = name == broken && outcome.received_ms >= window.start;
            monitor == name && !outcome.is_ok && !is_real_failure
        });
        let expected = received.len()..=received.len() + unsuccessful.count();
        assert!(
            expected.contains(&served.len()),
            "{name} served probes at {served:?}, but successes were received at {received:?}"
        );
        produced += served.len();
        served.sort_unstable();
        received.sort_unstable();
        // After a probe without a success, the pairs would be out of step.
        let is_paired = served.len() == received.len();
        for (served, received) in served.iter().zip(received).filter(|_| is_paired) {
            if window.contains(served) {
                longest_delay_ms = longest_delay_ms.max(received.saturating_sub(*served));
            }
        }
    }
    (produced, longest_delay_ms)
}

/// Waits until some evidence of `broken` is rolled up. Asserts that each monitor's per-minute
/// rollups count exactly the successes in the evidence that they cover, and returns their number.
pub(super) async fn check_rollups(
    store: &PostgresStore,
    monitors: impl Iterator<Item = &String>,
    broken: &str,
) -> u64 {
    let broken: MonitorId = broken.parse().unwrap();
    let has_begun = async || !progress(store, broken.lane()).await.is_empty();
    until("the victim's evidence is rolled up", has_begun).await;
    let mut total = 0;
    for name in monitors {
        let id: MonitorId = name.parse().unwrap();
        let (covered, rollups) = until_found("the rollups stop changing", async || {
            let covered = progress(store, id.lane()).await;
            let now = wall_ms() / 1000;
            let rollups = store.rollups(Level::Minute, &id, now - 3600, now + 60);
            let rollups = rollups.await.unwrap();
            (covered == progress(store, id.lane()).await).then_some((covered, rollups))
        })
        .await;
        let counts = rollups.iter().map(|(_, it)| it.results.get(&Counted::Ok));
        let counted: u64 = counts.flatten().sum();
        let expected = scheduled_successes(store, &id, &covered).await;
        assert_eq!(counted, expected, "the rollups of {name}");
        total += counted;
    }
    total
}

/// Returns the position up to which a lane is rolled up per minute, for each hour that has one.
async fn progress(store: &PostgresStore, lane: u16) -> Vec<(u32, Position)> {
    let current = store::EvidenceKey::hour_of(wall_ms());
    let mut found = Vec::new();
    for hour in current - 1..=current {
        let lanes = store.rolled_up(Level::Minute, hour).await.unwrap();
        let own = lanes.into_iter().find(|(other, _)| *other == lane);
        found.extend(own.map(|(_, position)| (hour, position)));
    }
    found
}

/// Counts a monitor's successful scheduled probes in the evidence up to the positions in `covered`.
async fn scheduled_successes(
    store: &PostgresStore,
    monitor: &MonitorId,
    covered: &[(u32, Position)],
) -> u64 {
    let mut count = 0;
    for (hour, through) in covered {
        let batches = store.lane_evidence(*hour, monitor.lane(), 0, 10_000).await;
        let batches = batches.unwrap().into_iter();
        let batches = batches.filter(|batch| batch.key.position <= *through);
        for (_, bytes) in batches.flat_map(|batch| batch.records) {
            let record = v1::Record::decode(&bytes[..]).unwrap();
            if let Some(v1::record::Kind::Outcome(outcome)) = record.kind {
                let is_own = outcome.monitor_id == monitor.to_string();
                let is_scheduled = outcome.confirmation_id.is_empty();
                count += u64::from(is_own && is_scheduled && outcome.kind() == v1::OutcomeKind::Ok);
            }
        }
    }
    count
}
