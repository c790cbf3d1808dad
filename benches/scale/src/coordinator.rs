//! The coordinator benchmark: runs the phases for one size, and names their figures.

mod aged;
mod flapping;
mod load;
mod outage;
mod reads;
mod recovery;
mod webhook;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use clap::value_parser;

use crate::deployment::{Deployment, MAX_REQUESTS_PER_MINUTE};
use crate::generator::Generator;
use crate::process::{START_TIMEOUT, wait_until};
use crate::table::{Row, Table, count};
use crate::workload::Workload;
use webhook::Webhook;

const CHANGE: Row = ("CPU to change one monitor", "2 ms");
const REGISTER: Row = ("Registering with `apply`", "3,000 a second");
const RESULT_CPU: Row = ("CPU per result", "25 µs from 10,000 on");
const LOAD: Row = ("Load during that measurement", "");
const MEMORY: Row = ("Memory per monitor and agent", "3 KB");
const REPLICA_MEMORY: Row = ("Memory of each replica", "follows its shards");
const STATUS: Row = ("Status request", "p99 5 ms");
const STATUS_IN_SCRAPE: Row = ("Status request during a scrape", "p99 5 ms");
const STATUS_PAGE: Row = ("Page of statuses", "the same at any size");
const ALL_STATUSES: Row = ("Pages of 500 statuses", "20 ms; 10 s at 100,000");
const DISK: Row = ("Disk per result", "80 bytes");
const PAGES: Row = ("Pages that are not cached", "");
const OUTAGE_DISK: Row = (
    "Outage of 10%: stored for each monitor, without results",
    "20 KB",
);
const STORM_PAGES: Row = ("Outage of 10%: incident to webhook", "p99 5 s");
const RESTART: Row = ("Restart", "30 s at 100,000");
const AWAY_PAGES: Row = ("Pages for an outage that starts after a long stop", "");
const FAILOVER: Row = ("Crash of the leader", "15 s at 10,000");
const FAILOVER_PAGES: Row = (
    "Pages for an outage that starts at that crash",
    "the first in 20 s",
);
const MINIMAL: Row = ("`/metrics` as text, `minimal`", "16 MiB at 10,000 × 4");
const STANDARD: Row = ("`/metrics` as text, `standard`", "");
const FULL: Row = ("`/metrics` as text, `full`", "");
const FIRST_TO_VERDICT: Row = ("Outage of 1%: first failure to verdict", "idle + 2 s");
const DECIDING_TO_VERDICT: Row = ("Outage of 1%: deciding result to verdict", "idle + 2 s");
const DECIDING_TO_WEBHOOK: Row = ("Outage of 1%: deciding result to webhook", "idle + 2 s");
const COUNT: Row = ("Results sent, acknowledged and counted", "equal");
pub(crate) const ROWS: &[Row] = &[
    CHANGE,
    REGISTER,
    RESULT_CPU,
    LOAD,
    MEMORY,
    REPLICA_MEMORY,
    STATUS,
    STATUS_IN_SCRAPE,
    STATUS_PAGE,
    ALL_STATUSES,
    DISK,
    PAGES,
    OUTAGE_DISK,
    STORM_PAGES,
    RESTART,
    AWAY_PAGES,
    FAILOVER,
    FAILOVER_PAGES,
    MINIMAL,
    STANDARD,
    FULL,
    FIRST_TO_VERDICT,
    DECIDING_TO_VERDICT,
    DECIDING_TO_WEBHOOK,
    COUNT,
];

/// The requests that the coordinator assumes for a probe whose era is not configured.
const REQUESTS_PER_PROBE: u64 = 6;
const MONITORS_PER_ORIGIN: u32 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Phase {
    Steady,
    Reads,
    Change,
    Outage,
    Count,
    Restart,
    Away,
    LargeOutage,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Number of monitors
    #[arg(long, default_value_t = 1000, value_parser = value_parser!(u32).range(2..))]
    monitors: u32,
    /// Number of agents. Each has its own region and probes every monitor
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u32).range(1..=64))]
    agents: u32,
    /// Number of origins. Defaults to one for every ten monitors
    #[arg(long, value_parser = value_parser!(u32).range(1..))]
    origins: Option<u32>,
    /// Run this many coordinators on PostgreSQL instead of one with the embedded store
    #[arg(long, value_parser = value_parser!(u8).range(1..))]
    replicas: Option<u8>,
    /// Add 100 SLOs, 10 status pages, 10,000 past incidents, a scraper, an hour of results and 30
    /// days of rollups. Only 100 monitors get those of hours and minutes
    #[arg(long, conflicts_with_all = ["replicas", "interval_seconds"])]
    aged: bool,
    /// Give each monitor an outage in each month of 400 days, and let 1% of them flap in the steady phase
    #[arg(long, conflicts_with_all = ["replicas", "aged"])]
    flapping: bool,
    /// Group outages into a storm incident, as a coordinator does by default. The phases `outage` and
    /// `restart` time a page for each monitor, so only `large-outage` suits it
    #[arg(long)]
    storm_grouping: bool,
    /// Send each latency window as its own record, as agents of release 0.5.0 do
    #[arg(long)]
    separate_windows: bool,
    /// Phases to run after registration and warm-up, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "steady,reads,change,outage,count,restart"
    )]
    phases: Vec<Phase>,
    /// Interval of the monitors. The targets apply to the default
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(10..=3600))]
    interval_seconds: u64,
    /// Time limit for registering the monitors
    #[arg(long, default_value_t = 900)]
    register_seconds: u64,
    /// Length of the steady phase
    #[arg(long, default_value_t = 120, value_parser = value_parser!(u64).range(1..))]
    steady_seconds: u64,
    /// How long the coordinator is stopped in the phase `away`
    #[arg(long, default_value_t = 3600)]
    away_seconds: u64,
}

impl Options {
    fn origins(&self) -> u32 {
        let origins = self.origins.unwrap_or(self.monitors / MONITORS_PER_ORIGIN);
        origins.clamp(1, self.monitors)
    }

    fn heading(&self) -> String {
        let mut heading = format!("{} × {}", count(self.monitors.into()), self.agents);
        match self.origins {
            Some(1) => heading += ", one origin",
            Some(origins) => heading += &format!(", {} origins", count(origins.into())),
            None => {}
        }
        if let Some(replicas) = self.replicas {
            heading += &format!(", {replicas} on PostgreSQL");
        }
        if self.separate_windows {
            heading += ", separate windows";
        }
        if self.aged {
            heading += ", aged";
        }
        if self.flapping {
            heading += ", flapping";
        }
        heading
    }

    /// Returns the workload, or an error if the options do not fit together.
    fn workload(&self) -> anyhow::Result<Workload> {
        let least = aged::MIN_MONITORS;
        ensure!(
            !self.aged || self.monitors >= least,
            "--monitors: --aged needs at least {least}"
        );
        ensure!(
            !self.phases.contains(&Phase::Outage) || !self.phases.contains(&Phase::LargeOutage),
            "--phases: large-outage needs healthy monitors; omit outage"
        );
        let each = u64::from(self.agents) * REQUESTS_PER_PROBE * 60;
        let most = u64::from(MAX_REQUESTS_PER_MINUTE) * self.interval_seconds / each;
        let least = u64::from(self.monitors).div_ceil(most);
        let origins = self.origins();
        ensure!(
            u64::from(origins) >= least,
            "--origins {origins}: the highest request cap would throttle the monitors; use at \
             least {least}"
        );
        let interval = Duration::from_secs(self.interval_seconds);
        let mut workload = Workload::new(self.monitors, self.agents, origins, interval);
        workload.groups_storms = self.storm_grouping;
        workload.separates_windows = self.separate_windows;
        Ok(workload)
    }
}

/// Coordinators with connected simulated agents and a webhook channel.
struct Mesh {
    workload: Arc<Workload>,
    generator: Generator,
    deployment: Deployment,
    webhook: Webhook,
}

impl Mesh {
    async fn start(
        bin: &Path,
        dir: &Path,
        replicas: Option<u8>,
        workload: &Arc<Workload>,
    ) -> anyhow::Result<Self> {
        let deployment = Deployment::start(bin, dir, replicas, workload.groups_storms).await?;
        let webhook = Webhook::start(&mut deployment.client()).await?;
        let generator = Generator::start(&deployment, workload).await?;
        let agents = u64::from(workload.agents);
        let is_connected = async || Ok(generator.counts().snapshots >= agents);
        let is_connected = wait_until(START_TIMEOUT, is_connected).await?;
        ensure!(
            is_connected,
            "the simulated agents did not get their schedules"
        );
        Ok(Self {
            workload: Arc::clone(workload),
            generator,
            deployment,
            webhook,
        })
    }

    /// Returns the number of pairs of a monitor and an agent.
    fn pairs(&self) -> u64 {
        u64::from(self.workload.monitors) * u64::from(self.workload.agents)
    }
}

/// Runs the steady phase, beside the work that the options add to it.
async fn steady(mesh: &mut Mesh, options: &Options, table: &mut Table) -> anyhow::Result<()> {
    let (scraper, length) = (
        mesh.deployment.client(),
        Duration::from_secs(options.steady_seconds),
    );
    if options.flapping {
        // The first tool lists are still being uploaded and pinned.
        tokio::time::sleep(2 * mesh.workload.interval).await;
    }
    tokio::select! {
        result = load::steady(&mut mesh.deployment, &mesh.generator, length, table) => result,
        result = aged::scrape(scraper), if options.aged => result,
        never = flapping::flap(&mesh.generator, mesh.workload.interval), if options.flapping => never,
    }
}

/// Runs the selected phases with the coordinator in `bin`, and stores its files in `dir`.
pub(crate) async fn run(
    bin: &Path,
    dir: &Path,
    options: &Options,
    table: &mut Table,
) -> anyhow::Result<()> {
    let workload = Arc::new(options.workload()?);
    table.add_column(options.heading());
    let has = |phase| options.phases.contains(&phase);
    let mut mesh = Mesh::start(bin, dir, options.replicas, &workload).await?;
    let empty_bytes = mesh.deployment.resident_bytes()?;
    mesh.generator.set_paused(true);
    load::register(&mesh, Duration::from_secs(options.register_seconds), table).await?;
    if options.aged {
        aged::prepare(&mut mesh, bin, dir, table).await?;
    } else if options.flapping {
        flapping::prepare(&mut mesh, bin, dir).await?;
    }
    mesh.generator.set_paused(false);
    let mut idle = None;
    if has(Phase::Outage) && options.replicas.is_none() {
        idle = Some(outage::start_idle(bin, &dir.join("idle"), &workload).await?);
    }
    let pairs = mesh.pairs();
    load::warm_up(&mut mesh, pairs).await?;
    if has(Phase::Steady) {
        steady(&mut mesh, options, table).await?;
        load::memory(&mesh, empty_bytes, table).await?;
    }
    if options.aged {
        aged::pages(&mesh, table).await?;
    }
    if has(Phase::Reads) {
        reads::measure(&mesh, table).await?;
    }
    if has(Phase::Change) {
        load::change(&mesh, table).await?;
    }
    let mut loaded = None;
    if has(Phase::Outage) {
        loaded
            .insert(outage::measure(&mesh, "outage").await?)
            .add_to(table);
    }
    // The outage is still reported if one of the next phases fails.
    let mut result = Ok(());
    if has(Phase::Count) {
        result = reads::count_results(&mesh, table).await;
    }
    if has(Phase::Restart) {
        result = result.and(match options.replicas {
            None => recovery::restart(&mut mesh, table).await,
            Some(1) => Ok(()),
            Some(_) => recovery::failover(&mut mesh, table).await,
        });
    }
    if has(Phase::Away) {
        let length = Duration::from_secs(options.away_seconds);
        result = result.and(recovery::away(&mut mesh, length, table).await);
    }
    if has(Phase::LargeOutage) {
        let embedded = options.replicas.is_none().then_some(dir);
        result = result.and(outage::measure_large(&mesh, embedded, table).await);
    }
    drop(mesh);
    if let Some((loaded, idle)) = loaded.zip(idle) {
        outage::compare(&loaded, idle, table).await?;
    }
    result
}
