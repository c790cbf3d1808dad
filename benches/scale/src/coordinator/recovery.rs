//! The phases that kill a coordinator under load: a restart, and a failover in a cluster.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::{Instant, sleep};

use super::load::CATCH_UP_TIMEOUT;
use super::{FAILOVER, Mesh, RESTART};
use crate::client::Client;
use crate::process::wait_until;
use crate::table::{Table, phase, time};
use crate::workload::monitor_path;

const RESTART_TIMEOUT: Duration = Duration::from_secs(120);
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
    let results = async {
        sleep(BACKLOG_DELAY).await;
        let is_done = mesh.generator.drain(RESTART_TIMEOUT).await?;
        ensure!(
            is_done,
            "some records are not acknowledged after the failover"
        );
        Ok(time(started.elapsed()))
    };
    let (verdicts, results) = tokio::try_join!(verdicts, results)?;
    table.set(
        FAILOVER,
        format!("verdicts after {verdicts}, acknowledgements after {results}"),
    );
    let lost = mesh.generator.counts().lost_records;
    ensure!(lost == 0, "the failover lost {lost} acknowledged records");
    Ok(())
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
