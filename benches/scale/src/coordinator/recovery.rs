//! The phases that kill a coordinator under load: a restart, a long stop, and a failover in a cluster.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::{Instant, sleep};

use super::load::CATCH_UP_TIMEOUT;
use super::{AWAY_PAGES, FAILOVER, FAILOVER_PAGES, Mesh, RESTART, reads};
use crate::client::Client;
use crate::process::wait_until;
use crate::table::{Table, count, percentiles, phase, time};
use crate::workload::{Outage, monitor_path};

const RESTART_TIMEOUT: Duration = Duration::from_secs(600);
/// Number of monitors whose verdicts are read after a failover. Each replica owns some of them.
const SAMPLE_SIZE: u32 = 100;
/// After this time, every agent has records that the killed replica cannot have acknowledged.
const BACKLOG_DELAY: Duration = Duration::from_secs(2);

/// Kills the coordinator under load and starts it again.
pub(super) async fn restart(mesh: &mut Mesh, table: &mut Table) -> anyhow::Result<()> {
    let generator = &mesh.generator;
    let snapshots = generator.counts().snapshots + u64::from(mesh.workload.agents);
    let replica = &mut mesh.deployment.replicas[0];
    replica.process.kill();
    let started = Instant::now();
    replica.respawn()?;
    phase("restart", replica.process.pid());
    if !replica.wait_until_ready(RESTART_TIMEOUT).await? {
        table.set(RESTART, format!("stopped after {}", time(RESTART_TIMEOUT)));
        return Ok(());
    }
    let ready = time(started.elapsed());
    let has_schedules = async || Ok(generator.counts().snapshots >= snapshots);
    let has_caught_up = wait_until(CATCH_UP_TIMEOUT, has_schedules).await?
        && generator.drain(CATCH_UP_TIMEOUT).await?;
    let state = if has_caught_up {
        "caught up"
    } else {
        "still behind"
    };
    let elapsed = time(started.elapsed());
    table.set(RESTART, format!("{ready} (agents {state} after {elapsed})"));
    let lost = generator.counts().lost_records;
    ensure!(lost == 0, "the restart lost {lost} acknowledged records");
    Ok(())
}

/// Stops the coordinator while the agents spool, and times the pages for an outage that starts when it
/// is ready again.
pub(super) async fn away(
    mesh: &mut Mesh,
    length: Duration,
    table: &mut Table,
) -> anyhow::Result<()> {
    let replica = &mut mesh.deployment.replicas[0];
    replica.process.kill();
    sleep(length).await;
    replica.respawn()?;
    phase("after the stop", replica.process.pid());
    ensure!(
        replica.wait_until_ready(RESTART_TIMEOUT).await?,
        "the coordinator is not ready"
    );
    table.set(AWAY_PAGES, time_pages(mesh).await?);
    Ok(())
}

/// Kills the cluster's leader under load, and waits until the other replicas do its work.
pub(super) async fn failover(mesh: &mut Mesh, table: &mut Table) -> anyhow::Result<()> {
    let mut leader = None;
    for (index, replica) in mesh.deployment.replicas.iter().enumerate() {
        let mut client = mesh.deployment.client_of(replica);
        if client.get("/health/replica").await?["is_leader"] == true {
            leader = Some(index);
        }
    }
    let leader = leader.context("the cluster has no leader")?;
    mesh.deployment.replicas.remove(leader).process.kill();
    let started = Instant::now();
    phase("failover", mesh.deployment.pid());
    let verdicts = async {
        let mut client = mesh.deployment.client();
        let monitors = mesh.workload.monitors.min(SAMPLE_SIZE);
        let has_verdicts = async || Ok(has_verdicts(&mut client, monitors).await);
        let is_done = wait_until(RESTART_TIMEOUT, has_verdicts).await?;
        ensure!(is_done, "some monitors have no verdict after the failover");
        Ok(time(started.elapsed()))
    };
    let served = async {
        let replicas = mesh.deployment.replicas.iter();
        let mut clients = Vec::from_iter(replicas.map(|it| mesh.deployment.client_of(it)));
        let are_served = async || {
            let mut shards = 0;
            for client in &mut clients {
                let role = client.get("/health/replica").await.unwrap_or_default();
                shards += role["shards"].as_u64().unwrap_or_default();
            }
            Ok(shards == u64::from(model::monitor::LANES))
        };
        let is_done = wait_until(RESTART_TIMEOUT, are_served).await?;
        ensure!(is_done, "some shards are not served after the failover");
        Ok(time(started.elapsed()))
    };
    let results = async {
        sleep(BACKLOG_DELAY).await;
        let is_done = mesh.generator.drain(RESTART_TIMEOUT).await?;
        ensure!(
            is_done,
            "some records are not acknowledged after the failover"
        );
        Ok(time(started.elapsed()))
    };
    let (pages, served, verdicts, results) =
        tokio::join!(time_pages(mesh), served, verdicts, results);
    table.set(FAILOVER_PAGES, pages?);
    let (served, verdicts, results) = (served?, verdicts?, results?);
    table.set(
        FAILOVER,
        format!("all shards evaluated after {served}, verdicts in the API after {verdicts}, acknowledgements after {results}"),
    );
    let lost = mesh.generator.counts().lost_records;
    let lost = lost + reads::dropped_records(mesh).await?;
    ensure!(lost == 0, "the failover lost {lost} acknowledged records");
    Ok(())
}

/// Makes another 1% of the monitors fail now, and describes when they are paged.
async fn time_pages(mesh: &Mesh) -> anyhow::Result<String> {
    let started = telemetry::clock::wall();
    mesh.generator.set_outage(Some(Outage::Doubled));
    let is_new = |it: &u32| Outage::Doubled.affects(*it) && !Outage::Small.affects(*it);
    let failing = Vec::from_iter((0..mesh.workload.monitors).filter(is_new));
    let is_paged = async || Ok(failing.iter().all(|it| mesh.webhook.arrival(*it).is_some()));
    wait_until(RESTART_TIMEOUT + mesh.workload.interval, is_paged).await?;
    let Some(first) = failing
        .iter()
        .filter_map(|it| mesh.webhook.arrival(*it))
        .min()
    else {
        return Ok(format!("none of {}", failing.len()));
    };
    let delays = Vec::from_iter(failing.iter().filter_map(|monitor| {
        let agents = 0..mesh.workload.agents as usize;
        let failed = agents
            .flat_map(|agent| mesh.generator.failures(agent, *monitor))
            .min()?;
        Some(
            mesh.webhook
                .arrival(*monitor)?
                .duration_since(failed)
                .unsigned_abs(),
        )
    }));
    Ok(format!(
        "the first after {}; {} of {}, from their first failure {}",
        time(first.duration_since(started).unsigned_abs()),
        count(delays.len() as u64),
        count(failing.len() as u64),
        percentiles(delays)
    ))
}

/// Returns whether the API has a verdict other than `unknown` for each of the first `monitors`.
async fn has_verdicts(client: &mut Client, monitors: u32) -> bool {
    for monitor in 0..monitors {
        let status = client
            .get(&format!("{}/status", monitor_path(monitor)))
            .await;
        if !status.is_ok_and(|status| status["verdict"] != "unknown") {
            return false;
        }
    }
    true
}
