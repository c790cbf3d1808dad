//! The outage test: 1% of the monitors fail for every agent, on the loaded coordinator and on one
//! that has only those monitors.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::load::warm_up;
use super::{
    DECIDING_TO_VERDICT, DECIDING_TO_WEBHOOK, FIRST_TO_VERDICT, Mesh, OUTAGE_DISK, STORM_PAGES,
};
use crate::deployment::agent_name;
use crate::disk::alert_bytes;
use crate::process::wait_until;
use crate::table::{Row, Table, percentiles, phase, time};
use crate::workload::{Outage, Workload, monitor_path};

const VERDICT_TIMEOUT: Duration = Duration::from_secs(120);
/// A webhook channel sends at most 100 notifications per second.
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a large outage continues after its verdicts, so that its responses are stored and a
/// storm incident has alerted for all of them.
const SETTLE_TIME: Duration = Duration::from_secs(65);
/// Transitions are timed in milliseconds, so shorter delays are rounded up to this.
const RESOLUTION: SignedDuration = SignedDuration::from_millis(1);
const ROWS: [Row; 3] = [FIRST_TO_VERDICT, DECIDING_TO_VERDICT, DECIDING_TO_WEBHOOK];

/// The figures of one outage, in the order of [`ROWS`].
pub(super) struct Figures([String; 3]);

impl Figures {
    pub(super) fn add_to(&self, table: &mut Table) {
        for (row, figure) in ROWS.into_iter().zip(&self.0) {
            table.set(row, figure.clone());
        }
    }
}

/// The times at which one monitor's outage passed each stage.
struct Page {
    monitor: u32,
    first_failure: Timestamp,
    deciding_result: Timestamp,
    verdict: Timestamp,
}

/// Starts a coordinator that has only the monitors that will fail.
pub(super) async fn start_idle(
    bin: &Path,
    dir: &Path,
    workload: &Arc<Workload>,
) -> anyhow::Result<Mesh> {
    let mesh = Mesh::start(bin, dir, None, workload).await?;
    let mut client = mesh.deployment.client();
    for monitor in workload.failing() {
        client
            .put(&monitor_path(monitor), &workload.spec(monitor))
            .await?;
    }
    Ok(mesh)
}

/// Runs the outage on the idle coordinator, and adds both outages to the table.
pub(super) async fn compare(
    loaded: &Figures,
    mut idle: Mesh,
    table: &mut Table,
) -> anyhow::Result<()> {
    let pairs = idle.workload.failing().count() as u64 * u64::from(idle.workload.agents);
    warm_up(&mut idle, pairs).await?;
    let idle = measure(&idle, "outage on the idle coordinator").await?;
    for ((row, loaded), idle) in ROWS.into_iter().zip(&loaded.0).zip(idle.0) {
        table.set(row, format!("{loaded} (idle: {idle})"));
    }
    Ok(())
}

/// Starts the outage, which does not end, and waits for its pages.
pub(super) async fn measure(mesh: &Mesh, name: &str) -> anyhow::Result<Figures> {
    phase(name, mesh.deployment.pid());
    mesh.generator.set_outage(Some(Outage::Small));
    let failing: Vec<u32> = mesh.workload.failing().collect();
    let (mut client, mut pages) = (mesh.deployment.client(), Vec::new());
    // Polls one monitor at a time, which adds little load. The times come from the transitions.
    wait_until(VERDICT_TIMEOUT + mesh.workload.interval, async || {
        for monitor in &failing[pages.len()..] {
            let list = client
                .get(&(monitor_path(*monitor) + "/transitions"))
                .await?;
            let transitions = list["transitions"].as_array().into_iter().flatten();
            let paging = transitions.filter(|transition| transition["page"] == true);
            let Some(first) = paging.min_by_key(|transition| transition["seq"].as_u64()) else {
                return Ok(false);
            };
            pages.push(read_page(mesh, *monitor, first)?);
        }
        Ok(true)
    })
    .await?;
    let arrival = |page: &Page| mesh.webhook.arrival(page.monitor);
    let has_arrived = async || Ok(pages.iter().all(|page| arrival(page).is_some()));
    wait_until(WEBHOOK_TIMEOUT, has_arrived).await?;
    let figure = |span: &dyn Fn(&Page) -> Option<(Timestamp, Timestamp)>| {
        let spans = pages.iter().filter_map(span);
        let delays = spans.map(|(from, to)| to.duration_since(from).max(RESOLUTION));
        let delays: Vec<Duration> = delays.map(SignedDuration::unsigned_abs).collect();
        let (measured, all) = (delays.len(), failing.len());
        // The target applies to every monitor, and p99 hides ten of a thousand.
        let slowest = delays.iter().max().map(|it| format!(", max {}", time(*it)));
        let figure = percentiles(delays) + &slowest.unwrap_or_default();
        if measured == all {
            return figure;
        }
        format!("{figure} for only {measured} of {all} monitors")
    };
    let figures = [
        figure(&|page| Some((page.first_failure, page.verdict))),
        figure(&|page| Some((page.deciding_result, page.verdict))),
        figure(&|page| Some((page.deciding_result, arrival(page)?))),
    ];
    Ok(Figures(figures))
}

/// Starts a large outage, and measures its pages and what it adds to the embedded store in `dir`.
pub(super) async fn measure_large(
    mesh: &Mesh,
    dir: Option<&Path>,
    table: &mut Table,
) -> anyhow::Result<()> {
    phase("large outage", mesh.deployment.pid());
    let before = dir.map(alert_bytes).transpose()?;
    let failing = (0..mesh.workload.monitors)
        .filter(|it| Outage::Large.affects(*it))
        .count();
    mesh.generator.set_outage(Some(Outage::Large));
    let is_declared = wait_until(2 * VERDICT_TIMEOUT, async || {
        tokio::time::sleep(Duration::from_secs(5)).await;
        Ok(super::reads::all_statuses(mesh, "&verdict=outage").await?.0 == failing)
    });
    anyhow::ensure!(
        is_declared.await?,
        "not every failing monitor has an outage"
    );
    tokio::time::sleep(SETTLE_TIME).await;
    let delays = mesh.webhook.page_delays();
    let pages = delays.len();
    table.set(
        STORM_PAGES,
        format!("{} for {pages} pages", percentiles(delays)),
    );
    let Some((dir, before)) = dir.zip(before) else {
        return Ok(());
    };
    let added = alert_bytes(dir)?.saturating_sub(before);
    table.set(
        OUTAGE_DISK,
        format!("{:.1} KB", added as f64 / 1e3 / failing as f64),
    );
    Ok(())
}

/// Reads a paging transition. The deciding result is the latest failure that its evidence counts.
fn read_page(mesh: &Mesh, monitor: u32, transition: &Value) -> anyhow::Result<Page> {
    let votes = transition["evidence"]["failing"].as_array();
    let (mut first_failures, mut counted_failures) = (Vec::new(), Vec::new());
    for agent in 0..mesh.workload.agents as usize {
        let failures = mesh.generator.failures(agent, monitor);
        let mut votes = votes.into_iter().flatten();
        let vote = votes.find(|vote| vote["agent"] == agent_name(agent));
        let counted = vote.and_then(|vote| vote["in_a_row"].as_u64());
        first_failures.extend(failures.first().copied());
        counted_failures.extend(failures.into_iter().take(counted.unwrap_or(0) as usize));
    }
    let unexplained = || format!("a monitor was paged without a failure: {transition}");
    Ok(Page {
        monitor,
        first_failure: first_failures.into_iter().min().with_context(unexplained)?,
        deciding_result: counted_failures
            .into_iter()
            .max()
            .with_context(unexplained)?,
        verdict: transition["at"].as_str().unwrap_or_default().parse()?,
    })
}
