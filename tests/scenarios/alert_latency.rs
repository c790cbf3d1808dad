//! `make alert-latency`: measures the time from a paging transition to the request at a local
//! webhook receiver, with a real coordinator and its embedded store.

#![allow(clippy::print_stdout, reason = "a terminal program")]

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use support::alerting::Alerting;
use support::oracle::percentile;
use tokio::time::Instant;

/// Number of monitors that fail together. Each has its own incident.
const GROUP_SIZE: usize = 25;
/// Number of groups that stay healthy, so that the agents' self-tests pass.
const SPARE_GROUPS: usize = 3;
/// The target for the 99th percentile, in milliseconds.
const MAX_P99: u64 = 1000;

#[tokio::main]
async fn main() -> std::io::Result<ExitCode> {
    let incidents = std::env::args().nth(1).and_then(|text| text.parse().ok());
    let Some(incidents) = incidents.filter(|count: &usize| *count > 0) else {
        println!("usage: alert-latency INCIDENTS");
        return Ok(ExitCode::from(2));
    };
    let (folder, groups) = (tempfile::tempdir()?, incidents.div_ceil(GROUP_SIZE));
    let mesh = Alerting::start(folder.path(), groups + SPARE_GROUPS, GROUP_SIZE).await;
    let (started, started_wall) = (Instant::now(), telemetry::clock::wall());
    let mut latencies = Vec::new();
    for group in &mesh.groups[..groups] {
        group.set_broken(true);
        let is_announced = async || {
            tokio::time::sleep(Duration::from_millis(200)).await;
            let arrivals = arrivals(&mesh);
            group
                .monitors
                .iter()
                .all(|name| arrivals.contains_key(name))
        };
        mesh.until("the group's notifications", is_announced).await;
        group.set_broken(false);
        let arrivals = arrivals(&mesh);
        for name in &group.monitors {
            let paged_at = mesh
                .paged_at(name)
                .await
                .expect("a critical incident has paged");
            let latency = (started_wall + (arrivals[name] - started)).duration_since(paged_at);
            latencies.push(u64::try_from(latency.as_millis()).unwrap_or_default());
        }
    }
    let [p50, p99, max] = [50, 99, 100].map(|percent| percentile(&mut latencies, percent));
    println!(
        "{} incidents: p50 {p50} ms, p99 {p99} ms (target: at most {MAX_P99} ms), max {max} ms",
        latencies.len()
    );
    Ok(ExitCode::from(u8::from(p99 > MAX_P99)))
}

/// Returns when the first critical message about each monitor arrived.
fn arrivals(mesh: &Alerting) -> BTreeMap<String, Instant> {
    let mut arrivals = BTreeMap::new();
    for request in mesh.receiver.messages() {
        let incident = &request.json["data"];
        if let Some(monitor) = incident["monitors"][0].as_str()
            && incident["severity"] == "critical"
        {
            arrivals.entry(monitor.to_owned()).or_insert(request.at);
        }
    }
    arrivals
}
