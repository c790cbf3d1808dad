//! The phases that measure the cost of monitors and results: registration, steady state and changes.

use std::time::Duration;

use anyhow::ensure;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::{CHANGE, LOAD, MEMORY, Mesh, REGISTER, REPLICA_MEMORY, RESULT_CPU};
use crate::deployment::Deployment;
use crate::generator::Generator;
use crate::process::{cpu_time, resident_bytes, wait_until};
use crate::table::{Table, count, megabytes, phase, progress, time};
use crate::workload::{Outage, monitor_name, monitor_path};

/// Time limit for the coordinator to deliver schedules, or to acknowledge a backlog.
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(300);
/// Monitors are changed in this many rounds, of which the median counts. A pass of the rollups takes
/// seconds at the largest size, and would otherwise be charged to the changes.
const CHANGE_ROUNDS: usize = 11;
const CHANGE_ROUND_TIME: Duration = Duration::from_secs(1);
/// The most that `POST /api/v1/apply` accepts.
const BATCH_SIZE: usize = 100;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);

/// Creates the monitors in the batches that `parallax apply` sends, until every agent has all of them.
pub(super) async fn register(
    mesh: &Mesh,
    limit: Duration,
    table: &mut Table,
) -> anyhow::Result<()> {
    phase("register", mesh.deployment.pid());
    let mut client = mesh.deployment.client();
    let started = Instant::now();
    let mut next_progress = PROGRESS_INTERVAL;
    for monitor in (0..mesh.workload.monitors).step_by(BATCH_SIZE) {
        if started.elapsed() > limit {
            let stopped = format!("stopped after {} at {}", time(limit), count(monitor.into()));
            table.set(REGISTER, stopped);
            anyhow::bail!("not all monitors were registered; increase --register-seconds");
        }
        if started.elapsed() > next_progress {
            next_progress += PROGRESS_INTERVAL;
            progress(format_args!("  {} so far", count(monitor.into())));
        }
        let item = |n| json!({"name": monitor_name(n), "spec": mesh.workload.spec(n)});
        let items = Vec::from_iter((monitor..mesh.workload.monitors).take(BATCH_SIZE).map(item));
        let request = json!({"source": "bench", "monitors": items});
        let failure = &client.post("/api/v1/apply", &request).await?["failure"];
        ensure!(failure.is_null(), "a batch failed: {failure}");
    }
    let scheduled = || mesh.generator.counts().scheduled;
    ensure!(
        wait_until(CATCH_UP_TIMEOUT, async || Ok(scheduled() == mesh.pairs())).await?,
        "the agents have {} of {} monitors at the configured interval",
        scheduled(),
        mesh.pairs()
    );
    let rate = f64::from(mesh.workload.monitors) / started.elapsed().as_secs_f64();
    table.set(
        REGISTER,
        format!(
            "{} ({} a second)",
            time(started.elapsed()),
            count(rate as u64)
        ),
    );
    Ok(())
}

/// Waits until `pairs` first results and their latency windows have been acknowledged.
pub(super) async fn warm_up(mesh: &mut Mesh, pairs: u64) -> anyhow::Result<()> {
    phase("warm-up", mesh.deployment.pid());
    let is_probed = wait_until(mesh.workload.interval + CATCH_UP_TIMEOUT, async || {
        mesh.deployment.check()?;
        Ok(mesh.generator.counts().probed >= pairs)
    });
    ensure!(is_probed.await?, "not every agent has probed every monitor");
    catch_up(mesh).await
}

/// Waits until the records that exist now have been acknowledged.
pub(super) async fn catch_up(mesh: &Mesh) -> anyhow::Result<()> {
    let is_drained = mesh.generator.drain(CATCH_UP_TIMEOUT).await?;
    let counts = mesh.generator.counts();
    ensure!(
        is_drained,
        "stopped after {}: {} records are not acknowledged",
        time(CATCH_UP_TIMEOUT),
        count(counts.records - counts.acknowledged_records)
    );
    Ok(())
}

/// Divides all CPU time of a period by the results that were acknowledged in it.
pub(super) async fn steady(
    deployment: &mut Deployment,
    generator: &Generator,
    length: Duration,
    table: &mut Table,
) -> anyhow::Result<()> {
    phase("steady", deployment.pid());
    let cpu_times = |deployment: &Deployment| -> anyhow::Result<[Duration; 3]> {
        let own = cpu_time(std::process::id())?;
        Ok([deployment.cpu_time()?, deployment.database_cpu_time()?, own])
    };
    let (before, cpu_before) = (generator.counts(), cpu_times(deployment)?);
    wait_until(length, async || deployment.check().map(|()| false)).await?;
    let (after, cpu_after) = (generator.counts(), cpu_times(deployment)?);
    let results = after.acknowledged_results - before.acknowledged_results;
    ensure!(
        results > 0,
        "no result was acknowledged in {}",
        time(length)
    );
    let cpu = std::array::from_fn(|n| cpu_after[n].saturating_sub(cpu_before[n]));
    let [all, database, own] = cpu.map(|cpu| time(cpu.div_f64(results as f64)));
    if deployment.is_cluster() {
        table.set(RESULT_CPU, format!("{all}, of which PostgreSQL {database}"));
    } else {
        table.set(RESULT_CPU, all);
    }
    let records = after.acknowledged_records - before.acknowledged_records;
    let load = format!(
        "{} results/s in {} records/s, {} unacknowledged at the end; generator {own} per result",
        count(results / length.as_secs()),
        count(records / length.as_secs()),
        count(after.results - after.acknowledged_results),
    );
    table.set(LOAD, load);
    Ok(())
}

/// Reads the resident memory. `empty_bytes` is that of the same processes without monitors.
pub(super) async fn memory(mesh: &Mesh, empty_bytes: u64, table: &mut Table) -> anyhow::Result<()> {
    let bytes = mesh.deployment.resident_bytes()?;
    let each = bytes as f64 / 1e3 / mesh.pairs() as f64;
    let (total, empty) = (megabytes(bytes), megabytes(empty_bytes));
    table.set(
        MEMORY,
        format!("{each:.1} KB ({total} in all, {empty} when empty)"),
    );
    if !mesh.deployment.is_cluster() {
        return Ok(());
    }
    let mut figures = Vec::new();
    for replica in &mesh.deployment.replicas {
        let mut client = mesh.deployment.client_of(replica);
        let health = client.get("/health/replica").await?;
        let (shards, bytes) = (&health["shards"], resident_bytes(replica.process.pid())?);
        let role = if health["is_leader"] == true {
            " (leader)"
        } else {
            ""
        };
        figures.push(format!("{} for {shards} shards{role}", megabytes(bytes)));
    }
    table.set(REPLICA_MEMORY, figures.join(", "));
    Ok(())
}

/// Changes one monitor at a time, and waits until every agent has the change, so that the
/// coordinator cannot combine changes. Probing is paused, because its cost would hide theirs.
pub(super) async fn change(mesh: &Mesh, table: &mut Table) -> anyhow::Result<()> {
    let (generator, deployment) = (&mesh.generator, &mesh.deployment);
    generator.set_paused(true);
    catch_up(mesh).await?;
    phase("change", deployment.pid());
    let mut client = deployment.client();
    let mut monitors =
        (0..mesh.workload.monitors).filter(|monitor| !Outage::Small.affects(*monitor));
    let (mut costs, mut total) = (Vec::new(), 0_u32);
    for _ in 0..CHANGE_ROUNDS {
        let (started, cpu, mut changes) = (Instant::now(), deployment.cpu_time()?, 0);
        while started.elapsed() < CHANGE_ROUND_TIME
            && let Some(monitor) = monitors.next()
        {
            let delivered = generator.counts().changes + u64::from(mesh.workload.agents);
            let mut spec = mesh.workload.spec(monitor);
            spec["step_timeout"] = json!("9s");
            client.put(&monitor_path(monitor), &spec).await?;
            while generator.counts().changes < delivered {
                let is_late = started.elapsed() > CATCH_UP_TIMEOUT;
                ensure!(!is_late, "a change did not reach every agent");
                sleep(Duration::from_millis(1)).await;
            }
            changes += 1;
        }
        costs.extend(
            deployment
                .cpu_time()?
                .saturating_sub(cpu)
                .checked_div(changes),
        );
        total += changes;
    }
    generator.set_paused(false);
    costs.sort_unstable();
    let (each, changes) = (time(costs[costs.len() / 2]), count(total.into()));
    table.set(CHANGE, format!("{each} ({changes} changes)"));
    // The agents' next tick creates the results of the slots that passed.
    sleep(2 * rpc::limits::URGENT_FRAME_GAP).await;
    catch_up(mesh).await
}
