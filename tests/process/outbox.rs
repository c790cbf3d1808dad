//! No notification is lost or doubled when the coordinator is killed before it is delivered.

#![allow(clippy::print_stdout, reason = "a failed run shows its seed")]

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;
use support::alerting::Alerting;
use testbed::receivers::Reply;

/// Number of monitors that fail in each round. More monitors give an earlier first transition.
const GROUP_SIZE: usize = 3;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_kills_lose_and_double_no_incident() {
    run(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn twenty_kills_lose_and_double_no_incident() {
    run(20).await;
}

/// Returns the monitors among `names` that have a stored paging transition.
async fn paged<'a>(mesh: &Alerting, names: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    let mut paged = Vec::new();
    for name in names {
        paged.extend(mesh.paged_at(name).await.map(|_| name.clone()));
    }
    paged
}

/// Returns whether the receiver has accepted an opening message about a monitor.
fn is_announced(mesh: &Alerting, monitor: &str) -> bool {
    let mut messages = mesh.receiver.messages().into_iter().map(|it| it.json);
    messages.any(|it| it["type"] == "incident.opened" && it["data"]["monitors"][0] == monitor)
}

async fn run(kills: usize) {
    let seed = fastrand::u64(..);
    println!("seed {seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let folder = tempfile::tempdir().unwrap();
    // The spare groups stay healthy, so that the agents' self-tests pass.
    let mut mesh = Alerting::start(folder.path(), kills + 3, GROUP_SIZE).await;
    for round in 0..kills {
        // The receiver does not respond, so the kill always precedes the end of the delivery.
        mesh.receiver.fail(Some(Reply::hang()));
        let monitors = mesh.groups[round].monitors.clone();
        mesh.groups[round].set_broken(true);
        mesh.until("an outage", async || {
            !paged(&mesh, &monitors).await.is_empty()
        })
        .await;
        // Short delays hit the writes of the incident and the outbox, and long ones the request.
        let longest = 1 << random.u32(0..9);
        tokio::time::sleep(Duration::from_millis(random.u64(..longest))).await;
        mesh.kill();
        mesh.groups[round].set_broken(false);
        mesh.receiver.fail(None);
        mesh.restart().await;
        for monitor in paged(&mesh, &monitors).await {
            mesh.until(&monitor, async || is_announced(&mesh, &monitor))
                .await;
        }
    }
    check(&mesh, kills).await;
}

async fn check(mesh: &Alerting, kills: usize) {
    let paged = paged(mesh, mesh.groups.iter().flat_map(|group| &group.monitors)).await;
    assert!(paged.len() >= kills);
    for monitor in &paged {
        mesh.until(monitor, async || is_announced(mesh, monitor))
            .await;
        let list = mesh.get(&format!("incidents?monitor={monitor}")).await;
        assert_eq!(list["incidents"].as_array().unwrap().len(), 1, "{list:#}");
    }
    let mut bodies: BTreeMap<String, Value> = BTreeMap::new();
    let mut openings: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let requests = mesh.receiver.requests();
    for request in &requests {
        let id = request.header("webhook-id").to_owned();
        let first = bodies
            .entry(id.clone())
            .or_insert_with(|| request.json.clone());
        assert_eq!(*first, request.json, "{id} was used for two messages");
        if request.json["type"] == "incident.opened" {
            let incident = request.json["data"]["id"].to_string();
            openings.entry(incident).or_default().insert(id);
        }
    }
    assert!(openings.values().all(|ids| ids.len() == 1), "{openings:?}");
    let repeats = requests.len() - bodies.len();
    println!(
        "{kills} kills, {} incidents, {repeats} repeated requests",
        openings.len()
    );
}
