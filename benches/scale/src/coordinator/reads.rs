//! The phases that read from a coordinator under load: status requests, scrapes and the count of
//! results.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use http::Method;
use http_body_util::BodyExt as _;
use tokio::time::{Instant, sleep_until, timeout};

use super::load::catch_up;
use super::{
    ALL_STATUSES, COUNT, FULL, MINIMAL, Mesh, STANDARD, STATUS, STATUS_IN_SCRAPE, STATUS_PAGE,
};
use crate::table::{Row, Table, count, megabytes, percentiles, phase, progress, time};
use crate::workload::monitor_path;

const STATUS_INTERVAL: Duration = Duration::from_millis(5);
const STATUS_TIME: Duration = Duration::from_secs(10);
/// The queries for a full page, for indexes without a match, and for the longest search.
const PAGE_QUERIES: [&str; 4] = [
    "limit=100",
    "verdict=outage",
    "label=team=none",
    "region=none",
];
const PAGE_REQUESTS: usize = 21;
/// Each level is scraped repeatedly for at least this long.
const MIN_SCRAPE_TIME: Duration = Duration::from_secs(2);
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(60);
/// The detail levels, each with the most pairs of a monitor and an agent at which it is scraped.
/// Beyond that, the page has several gigabytes.
const LEVELS: [(&str, Row, u64); 3] = [
    ("minimal", MINIMAL, u64::MAX),
    ("standard", STANDARD, 100_000),
    ("full", FULL, 100_000),
];
/// Counters of records that the coordinator did not evaluate.
const DROP_COUNTERS: [&str; 3] = [
    "parallax_coordinator_refused_records_total",
    "parallax_coordinator_rejected_records_total",
    "parallax_coordinator_gap_records_total",
];

/// Measures status requests alone, and then while each detail level is scraped.
pub(super) async fn measure(mesh: &Mesh, table: &mut Table) -> anyhow::Result<()> {
    phase("status", mesh.deployment.pid());
    let end = Instant::now() + STATUS_TIME;
    let latencies = request_status(mesh, || Instant::now() >= end).await?;
    table.set(STATUS, percentiles(latencies));
    table.set(STATUS_PAGE, measure_pages(mesh).await?);
    let (listed, times) = all_statuses(mesh, "").await?;
    ensure!(
        listed == mesh.workload.monitors as usize,
        "only {listed} statuses are listed"
    );
    let total = time(times.iter().sum());
    table.set(
        ALL_STATUSES,
        format!("{}; {total} in all", percentiles(times)),
    );
    let is_done = Cell::new(false);
    let scraping = async {
        for (level, row, _) in LEVELS.iter().filter(|level| mesh.pairs() <= level.2) {
            phase(format_args!("scrape {level}"), mesh.deployment.pid());
            table.set(*row, measure_level(mesh, level).await?);
        }
        is_done.set(true);
        Ok(())
    };
    let (latencies, ()) = tokio::try_join!(request_status(mesh, || is_done.get()), scraping)?;
    table.set(STATUS_IN_SCRAPE, percentiles(latencies));
    Ok(())
}

/// Requests the status of random monitors at a fixed rate, and returns the latencies.
async fn request_status(mesh: &Mesh, is_done: impl Fn() -> bool) -> anyhow::Result<Vec<Duration>> {
    let mut client = mesh.deployment.client();
    let (mut latencies, mut due) = (Vec::new(), Instant::now());
    while !is_done() {
        // A request that had to wait for the previous one counts from when it was due, so that a
        // stall delays as many requests as it would in production.
        let mut started = due;
        if Instant::now() < due {
            sleep_until(due).await;
            started = Instant::now();
        }
        let path = monitor_path(fastrand::u32(..mesh.workload.monitors)) + "/status";
        client.text(Method::GET, &path, None).await?;
        latencies.push(started.elapsed());
        due += STATUS_INTERVAL;
    }
    Ok(latencies)
}

/// Returns the median time for each kind of page of statuses as a multiple of that for one status.
async fn measure_pages(mesh: &Mesh) -> anyhow::Result<String> {
    let (mut client, mut cells) = (mesh.deployment.client(), Vec::new());
    let single = monitor_path(0) + "/status";
    for query in PAGE_QUERIES {
        let (path, mut ratios) = (format!("/api/v1/statuses?{query}"), Vec::new());
        for _ in 0..PAGE_REQUESTS {
            let started = Instant::now();
            client.text(Method::GET, &single, None).await?;
            let between = Instant::now();
            client.text(Method::GET, &path, None).await?;
            ratios.push(between.elapsed().div_duration_f64(between - started));
        }
        ratios.sort_by(f64::total_cmp);
        cells.push(format!("`{query}` {:.1} ×", ratios[PAGE_REQUESTS / 2]));
    }
    Ok(cells.join(", "))
}

/// Lists the statuses that match `filter`. Returns their number and the time of each page.
pub(super) async fn all_statuses(
    mesh: &Mesh,
    filter: &str,
) -> anyhow::Result<(usize, Vec<Duration>)> {
    let (mut client, mut listed, mut times) = (mesh.deployment.client(), 0, Vec::new());
    let mut next = Some(String::new());
    while let Some(cursor) = next {
        let (path, started) = (
            format!("/api/v1/statuses?limit=500{filter}{cursor}"),
            Instant::now(),
        );
        let page = client.text(Method::GET, &path, None).await?;
        times.push(started.elapsed());
        let page: api_types::statuses::StatusList = serde_json::from_str(&page)?;
        listed += page.statuses.len();
        next = page.next_cursor.map(|cursor| format!("&cursor={cursor}"));
    }
    Ok((listed, times))
}

/// Returns the size of a page and the time to scrape it, as a table cell.
async fn measure_level(mesh: &Mesh, level: &str) -> anyhow::Result<String> {
    let end = Instant::now() + MIN_SCRAPE_TIME;
    loop {
        let (started, mut bytes) = (Instant::now(), 0);
        let scraping = scrape(mesh, level, |chunk| bytes += chunk.len() as u64);
        let Ok(result) = timeout(SCRAPE_TIMEOUT, scraping).await else {
            return Ok(format!(
                "stopped after {} at {}",
                time(SCRAPE_TIMEOUT),
                megabytes(bytes)
            ));
        };
        result?;
        if Instant::now() >= end {
            return Ok(format!(
                "{} in {}",
                megabytes(bytes),
                time(started.elapsed())
            ));
        }
    }
}

/// Scrapes every replica without compression, and passes each chunk of the pages to `consume`.
async fn scrape(mesh: &Mesh, level: &str, mut consume: impl FnMut(&[u8])) -> anyhow::Result<()> {
    for replica in &mesh.deployment.replicas {
        let mut client = mesh.deployment.client_of(replica);
        let path = format!("/metrics?detail={level}");
        let mut body = client.send(Method::GET, &path, None).await?.into_body();
        while let Some(frame) = body.frame().await {
            consume(&frame?.into_data().unwrap_or_default());
        }
    }
    Ok(())
}

/// Pauses probing, and compares the agents' count of results with the coordinator's.
pub(super) async fn count_results(mesh: &Mesh, table: &mut Table) -> anyhow::Result<()> {
    phase("count", mesh.deployment.pid());
    mesh.generator.set_paused(true);
    let totals = read_totals(mesh).await;
    let counts = mesh.generator.counts();
    mesh.generator.set_paused(false);
    let Totals { results, dropped } = totals?;
    let figures = [counts.results, counts.acknowledged_results, results];
    let is_exact = figures == [results; 3] && dropped == 0;
    let figure = if is_exact {
        format!("{} each", count(results))
    } else {
        let figures = figures.map(count).join(", ");
        format!("**{figures}; {} records dropped**", count(dropped))
    };
    table.set(COUNT, figure);
    ensure!(is_exact, "the coordinator did not count every record once");
    Ok(())
}

/// Returns the number of records that the running coordinators acknowledged but did not apply.
pub(super) async fn dropped_records(mesh: &Mesh) -> anyhow::Result<u64> {
    Ok(read_totals(mesh).await?.dropped)
}

#[derive(Default)]
struct Totals {
    results: u64,
    dropped: u64,
}

impl Totals {
    fn add_line(&mut self, line: &str) {
        let name = line.split(['{', ' ']).next().unwrap_or_default();
        let total = match name {
            "parallax_probe_results_total" => &mut self.results,
            _ if DROP_COUNTERS.contains(&name) => &mut self.dropped,
            _ => return,
        };
        // No label value of these series has a space, and an exemplar follows the value.
        let value = line.split(' ').nth(1).and_then(|v| v.parse::<f64>().ok());
        let value = value.unwrap_or_default() as u64;
        *total += value;
        if value > 0 && DROP_COUNTERS.contains(&name) {
            progress(line);
        }
    }
}

async fn read_totals(mesh: &Mesh) -> anyhow::Result<Totals> {
    catch_up(mesh).await?;
    let (mut totals, mut text) = (Totals::default(), String::new());
    let scraping = scrape(mesh, "minimal", |chunk| {
        text.push_str(&String::from_utf8_lossy(chunk));
        let complete = text.rfind('\n').map_or(0, |end| end + 1);
        for line in text.drain(..complete).as_str().lines() {
            totals.add_line(line);
        }
    });
    let stopped = || format!("the scrape stopped after {}", time(SCRAPE_TIMEOUT));
    timeout(SCRAPE_TIMEOUT, scraping)
        .await
        .with_context(stopped)??;
    Ok(totals)
}
