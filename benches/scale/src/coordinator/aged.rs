//! An old, busy coordinator: its SLOs, status pages, past and scraper, and the latency of its pages.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use http::Method;
use http_body_util::BodyExt as _;
use serde_json::json;
use tokio::time::Instant;

use super::{DISK, Mesh, PAGES};
use crate::client::Client;
use crate::history::{INCIDENTS, SLOS};
use crate::process::wait_until;
use crate::table::{Table, phase, time};
use crate::workload::{monitor_name, monitor_path};

const STATUS_PAGES: u32 = 10;
/// Each status page has this many components, and each of those this many monitors.
const COMPONENTS: u32 = 10;
pub(super) const MIN_MONITORS: u32 = STATUS_PAGES * COMPONENTS * COMPONENTS;
const SCRAPE_INTERVAL: Duration = Duration::from_secs(60);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);
/// `#` stands for a digit. It differs between requests, which bypasses the caches of those pages.
const PATHS: [&str; 12] = [
    "/ui?page=1#",
    "/ui/monitors/monitor-00001#",
    "/ui/monitors/monitor-00002#?range=24h",
    "/ui/monitors/monitor-00003#?range=30d",
    "/ui/incidents",
    "/ui/incidents/500#",
    "/api/v1/incidents?kind=manual",
    "/ui/slos",
    "/ui/slos/slo-#",
    "/ui/mesh",
    "/ui/audit",
    "/status/page-#",
];

/// Adds the resources and the past, and resumes probing. `bin` must have this program too.
pub(super) async fn prepare(
    mesh: &mut Mesh,
    bin: &Path,
    dir: &Path,
    table: &mut Table,
) -> anyhow::Result<()> {
    let mut client = mesh.deployment.client();
    add_resources(&mut client, mesh.workload.monitors).await?;
    let slo = format!("/api/v1/slos/slo-{}/status", SLOS - 1);
    let is_tracked = async || Ok(client.get(&slo).await?["backfilling"] == false);
    ensure!(
        wait_until(CATCH_UP_TIMEOUT, is_tracked).await?,
        "the SLOs are still backfilling"
    );
    table.set(DISK, add_past(mesh, bin, dir, &[]).await?);
    mesh.generator.set_paused(false);
    let (ready, history) = (
        telemetry::clock::wall().to_string(),
        monitor_path(0) + "/history",
    );
    let has_caught_up = wait_until(CATCH_UP_TIMEOUT, async || {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let is_counted = client.get(&slo).await?["as_of"].as_str() > Some(&ready);
        Ok(is_counted && client.get(&history).await?["as_of"].is_string())
    });
    ensure!(has_caught_up.await?, "the past is not counted yet");
    let points = client.get(&slo).await?["burn_down"]
        .as_array()
        .map(Vec::len);
    ensure!(points > Some(100), "the SLOs lack their past");
    let last = client
        .get(&format!("/api/v1/incidents/{INCIDENTS}"))
        .await?;
    ensure!(last["state"] == "resolved", "a past incident is open");
    // The first tool lists are still being uploaded and pinned.
    tokio::time::sleep(mesh.workload.interval).await;
    Ok(())
}

/// Stops the coordinator, runs `scale-bench history` with `options`, and starts it again. Returns that
/// command's output.
pub(super) async fn add_past(
    mesh: &mut Mesh,
    bin: &Path,
    dir: &Path,
    options: &[&str],
) -> anyhow::Result<String> {
    let replica = &mut mesh.deployment.replicas[0];
    replica.process.kill();
    let mut command = tokio::process::Command::new(bin.join("scale-bench"));
    command
        .arg("history")
        .arg(dir)
        .arg(mesh.workload.agents.to_string())
        .args(options);
    let output = command.kill_on_drop(true).output().await?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );

    replica.respawn()?;
    phase("catch-up", replica.process.pid());
    ensure!(
        replica.wait_until_ready(CATCH_UP_TIMEOUT).await?,
        "the coordinator is not ready"
    );
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

async fn add_resources(client: &mut Client, monitors: u32) -> anyhow::Result<()> {
    let group = |number: u32, size: u32| {
        Vec::from_iter((number * size..(number + 1) * size).map(monitor_name))
    };
    for page in 0..STATUS_PAGES {
        let components = Vec::from_iter((0..COMPONENTS).map(|number| {
            let monitors = group(page * COMPONENTS + number, COMPONENTS);
            json!({"name": format!("Service {number}"), "monitors": monitors})
        }));
        let spec = json!({"title": "Status", "components": components});
        client
            .put(&format!("/api/v1/status-pages/page-{page}"), &spec)
            .await?;
    }
    for slo in 0..SLOS {
        let spec = json!({"monitors": group(slo, monitors / SLOS)});
        client
            .put(&format!("/api/v1/slos/slo-{slo}"), &spec)
            .await?;
    }
    Ok(())
}

/// Scrapes the metrics until a scrape fails.
pub(super) async fn scrape(mut client: Client) -> anyhow::Result<()> {
    let mut ticks = tokio::time::interval_at(Instant::now() + SCRAPE_INTERVAL / 2, SCRAPE_INTERVAL);
    loop {
        ticks.tick().await;
        let mut page = client
            .send(Method::GET, "/metrics?detail=standard", None)
            .await?;
        while page.frame().await.transpose()?.is_some() {}
    }
}

/// Measures the median time of each page.
pub(super) async fn pages(mesh: &Mesh, table: &mut Table) -> anyhow::Result<()> {
    phase("pages", mesh.deployment.pid());
    let mut operator = mesh.deployment.client();
    operator.log_in().await?;
    let (mut visitor, mut cells) = (
        Client::new(mesh.deployment.replicas[0].public, None),
        Vec::new(),
    );
    for path in PATHS {
        let client = if path.starts_with("/status") {
            &mut visitor
        } else {
            &mut operator
        };
        let mut times = Vec::new();
        for digit in 0..9 {
            let started = Instant::now();
            client
                .text(Method::GET, &path.replace('#', &digit.to_string()), None)
                .await?;
            times.push(started.elapsed());
        }
        times.sort_unstable();
        cells.push(format!("`{path}` {}", time(times[times.len() / 2])));
    }
    table.set(PAGES, cells.join(", "));
    Ok(())
}
