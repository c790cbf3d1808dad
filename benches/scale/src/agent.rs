//! The agent benchmarks: probes per CPU-second, idle memory, and the cost of a large schedule.

mod bare;
mod exporters;
mod mesh;
mod nginx;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::value_parser;
use futures_util::future::try_join_all;

use crate::deployment::Deployment;
use crate::process::Memory;
use crate::table::{Row, Table, phase};
use exporters::Exporter;
use nginx::Nginx;

const HTTPS: Row = (
    "One-request HTTPS probes per CPU-second",
    "2.6 × blackbox_exporter",
);
const HTTP: Row = ("The same over HTTP", "4.5 × blackbox_exporter");
const IDLE_MEMORY: Row = ("Idle memory", "13 MB as an exporter");
const SCHEDULED_MEMORY: Row = ("Memory with monitors", "40 MB with 10,000");
const SCHEDULED_CPU: Row = (
    "CPU per scheduled two-request HTTP probe",
    "0.6 of the baseline",
);
pub(crate) const ROWS: &[Row] = &[HTTPS, HTTP, IDLE_MEMORY, SCHEDULED_MEMORY, SCHEDULED_CPU];

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Phase {
    Idle,
    Https,
    Http,
    Scheduled,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Phases to run, separated by commas
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "idle,https,http,scheduled"
    )]
    phases: Vec<Phase>,
    /// Another build of the agent, which is measured in the same run
    #[arg(long, value_name = "FILE")]
    baseline_agent: Option<PathBuf>,
    /// A static build of the agent, whose idle memory is measured too
    #[arg(long, value_name = "FILE")]
    static_agent: Option<PathBuf>,
    /// Time after which idle memory is read
    #[arg(long, default_value_t = 30)]
    idle_seconds: u64,
    /// Time for which each prober runs, for each scheme
    #[arg(long, default_value_t = 9, value_parser = value_parser!(u64).range(1..))]
    probe_seconds: u64,
    /// Number of scheduled monitors
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u32).range(1..))]
    monitors: u32,
    /// Interval of the scheduled monitors
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(10..))]
    interval_seconds: u64,
    /// Time before scheduled probes are measured
    #[arg(long, default_value_t = 120)]
    warm_up_seconds: u64,
    /// Time for which scheduled probes are measured. The default covers one latency window
    #[arg(long, default_value_t = 300, value_parser = value_parser!(u64).range(1..))]
    scheduled_seconds: u64,
}

/// Runs the selected phases with the binaries in `bin`, and stores their files in `dir`.
pub(crate) async fn run(
    bin: &Path,
    dir: &Path,
    options: &Options,
    table: &mut Table,
) -> anyhow::Result<()> {
    table.add_column("Measured".to_owned());
    let nginx = Nginx::start(dir).await?;
    let mut programs = vec![("agent", bin.join("parallax-agent"))];
    programs.extend(options.baseline_agent.clone().map(|it| ("baseline", it)));
    let mut exporters = vec![("blackbox_exporter", Exporter::blackbox(dir, &nginx).await?)];
    for (name, program) in &programs {
        exporters.push((name, Exporter::agent(program, dir, name, &nginx).await?));
    }
    if options.phases.contains(&Phase::Idle) {
        table.set(
            IDLE_MEMORY,
            idle_memory(bin, dir, &exporters, options).await?,
        );
    }
    let length = Duration::from_secs(options.probe_seconds);
    for (phase, row, is_tls) in [(Phase::Https, HTTPS, true), (Phase::Http, HTTP, false)] {
        if options.phases.contains(&phase) {
            table.set(
                row,
                exporters::compare(&exporters, &nginx, is_tls, length).await?,
            );
        }
    }
    if options.phases.contains(&Phase::Scheduled) {
        // The builds run at the same time, so that the machine's load affects both.
        let runs = programs
            .iter()
            .map(|(name, program)| mesh::measure_scheduled(bin, (name, program), dir, options));
        let (memory, cpu): (Vec<_>, Vec<_>) = try_join_all(runs).await?.into_iter().unzip();
        table.set(SCHEDULED_MEMORY, memory.join(", "));
        table.set(SCHEDULED_CPU, cpu.join(", "));
    }
    Ok(())
}

/// Returns the resident memory of processes that have not probed yet, as a table cell.
async fn idle_memory(
    bin: &Path,
    dir: &Path,
    exporters: &[(&str, Exporter)],
    options: &Options,
) -> anyhow::Result<String> {
    let mut programs = vec![("in a mesh", bin.join("parallax-agent"))];
    let static_agent = options.static_agent.clone();
    programs.extend(static_agent.map(|program| ("in a mesh with the static build", program)));
    let mut pids = Vec::from_iter(exporters.iter().map(|(name, it)| (*name, it.process.pid())));
    let mut meshes = Vec::new();
    for (name, program) in programs {
        let dir = dir.join(format!("idle-{}", meshes.len()));
        let deployment = Deployment::start(bin, &dir, None, false).await?;
        let agent = mesh::join(&program, &dir, &deployment).await?;
        pids.push((name, agent.pid()));
        meshes.push((deployment, agent));
    }
    for (name, pid) in &pids {
        phase(format_args!("idle {name}"), *pid);
    }
    tokio::time::sleep(Duration::from_secs(options.idle_seconds)).await;
    let mut figures = Vec::new();
    for (name, pid) in pids {
        figures.push(format!("{name}: {}", Memory::of(pid)?));
    }
    Ok(figures.join(", "))
}
