//! Generates the past of a stopped coordinator. It runs as a process of its own, so that each build
//! writes its own storage format.

mod entries;
mod results;

use std::path::PathBuf;

use store::Store as _;
use store_rocksdb::{Durability, RocksStore};
use window::Level;

use crate::disk::file_bytes;
use crate::workload::{Outage, monitor_number};

pub(crate) const SLOS: u32 = 100;
pub(crate) const INCIDENTS: u64 = 10_000;
/// Only the first monitors get hourly and minute rollups. Those of all would take hours to write.
const DETAILED_MONITORS: usize = 100;
const DAYS: u64 = 30;
const REPORT_DAYS: u64 = 62;
const RECORD_DAYS: u64 = 400;
const DAY: u64 = 86_400;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The deployment's directory
    dir: PathBuf,
    /// Number of agents
    agents: u32,
    /// Write only what an uptime report reads: 62 days, with an outage on each
    #[arg(long)]
    for_reports: bool,
    /// Write only outages: one in each month of 400 days, and one on each day for 1% of the monitors
    #[arg(long, conflicts_with = "for_reports")]
    outages: bool,
}

/// Writes the past, and prints the disk space of a result.
pub(crate) async fn generate(
    Options {
        dir,
        agents,
        for_reports,
        outages,
    }: &Options,
) -> anyhow::Result<()> {
    let options = store_rocksdb::Options {
        durability: Durability::Process,
        seed: 0,
        secrets_key: Some(dir.join("secrets.key")),
    };
    let store = RocksStore::open(&dir.join("data"), &options)?;
    let bytes_each = async |family: &str, count: u64| -> anyhow::Result<u64> {
        // A snapshot moves everything into files.
        store.snapshot().await?;
        Ok(file_bytes(dir, family)? / count)
    };
    let monitors = store.monitors().await?;
    if *for_reports {
        results::rollups(&store, Level::Day, REPORT_DAYS, &monitors, *agents).await?;
        return entries::outages(&store, &monitors, 1..=REPORT_DAYS).await;
    } else if *outages {
        let (flapping, others): (Vec<_>, Vec<_>) = monitors.into_iter().partition(|monitor| {
            monitor_number(monitor.id.as_str()).is_ok_and(|number| Outage::Small.affects(number))
        });
        entries::outages(&store, &flapping, 1..=RECORD_DAYS).await?;
        entries::outages(&store, &others, (1..=RECORD_DAYS).step_by(30)).await?;
        return entries::skip_feed(&store).await;
    }

    let detailed = &monitors[..DETAILED_MONITORS.min(monitors.len())];
    let count = results::rollups(&store, Level::Minute, 7, detailed, *agents).await?;
    let minute = bytes_each("rollups", count).await?;
    results::rollups(&store, Level::Hour, DAYS, detailed, *agents).await?;
    results::rollups(&store, Level::Day, DAYS, &monitors, *agents).await?;
    entries::slo_buckets(&store, monitors.len() as u64 * u64::from(*agents)).await?;
    entries::incidents(&store, monitors.len() as u32).await?;
    let count = results::evidence(&store, &monitors, *agents).await?;
    let evidence = bytes_each("evidence", count).await?;
    println!("{evidence} bytes, and {minute} in its minute rollup");
    Ok(())
}

/// Returns the seconds since the Unix epoch.
fn now() -> u64 {
    telemetry::clock::wall().as_second().unsigned_abs()
}
