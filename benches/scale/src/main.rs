//! Measures the real coordinator and agent at scale, and prints the figures with their targets.
//! `benches/README.md` describes the method.

#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a terminal program"
)]

mod agent;
mod client;
mod coordinator;
mod deployment;
mod disk;
mod fixture;
mod generator;
mod history;
mod process;
mod table;
mod workload;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, anyhow, ensure};
use clap::Parser;

use table::{Table, progress};

/// Measure the coordinator and the agent at scale. Without a command, runs every benchmark
#[derive(Debug, Parser)]
struct Cli {
    /// Directory with parallax-coordinator and parallax-agent. Defaults to that of this program
    #[arg(long, global = true, value_name = "DIR")]
    bin: Option<PathBuf>,
    /// Do not delete the temporary directories with the logs and data of the processes
    #[arg(long, global = true)]
    keep_files: bool,
    #[command(subcommand)]
    part: Option<Part>,
}

#[derive(Debug, clap::Subcommand)]
enum Part {
    /// Measure a coordinator with simulated agents, at one size
    Coordinator(coordinator::Options),
    /// Measure the agent against nginx, beside blackbox_exporter and a bare rustls and hyper loop
    Agent(agent::Options),
    /// Add a past to a stopped coordinator's store. `coordinator --aged` runs this
    #[command(hide = true)]
    History(history::Options),
}

// The bare loop runs on this runtime, and is cheapest on one thread.
#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run(Cli::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("scale-bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(cli: Cli) -> anyhow::Result<()> {
    if let Some(Part::History(options)) = &cli.part {
        return history::generate(options).await;
    }
    let bin = binaries_dir(cli.bin.as_deref())?;
    let parts = cli.part.map_or_else(all_parts, |part| vec![part]);
    let shutdown = telemetry::signal::shutdown()?;
    let mut coordinators = Table::new("Coordinator", coordinator::ROWS);
    let mut agents = Table::new("Agent", agent::ROWS);
    let mut failures = 0;
    for part in parts.iter().take_while(|_| !shutdown.is_cancelled()) {
        let mut dir = tempfile::TempDir::with_prefix("scale-bench-")?;
        dir.disable_cleanup(cli.keep_files);
        progress(format_args!("files are in {}", dir.path().display()));
        let measuring = async {
            match part {
                Part::Coordinator(options) => {
                    coordinator::run(&bin, dir.path(), options, &mut coordinators).await
                }
                Part::Agent(options) => agent::run(&bin, dir.path(), options, &mut agents).await,
                Part::History(_) => unreachable!("it is not a measurement"),
            }
        };
        // Dropping the future stops the processes that it started.
        let result = shutdown.run_until_cancelled(measuring).await;
        if let Err(error) = result.unwrap_or_else(|| Err(anyhow!("interrupted"))) {
            progress(format_args!("failed: {error:#}"));
            failures += 1;
        }
    }
    let load = std::fs::read_to_string("/proc/loadavg")?;
    println!(
        "{}, {} cores, load {}\n{coordinators}{agents}",
        telemetry::clock::wall().strftime("%F"),
        std::thread::available_parallelism()?,
        load.split(' ').nth(1).unwrap_or_default(),
    );
    ensure!(failures == 0, "{failures} of {} runs failed", parts.len());
    Ok(())
}

fn all_parts() -> Vec<Part> {
    let commands = [
        "coordinator --monitors=1000",
        "coordinator --monitors=10000",
        "coordinator --monitors=10000 --origins=1",
        "coordinator --monitors=10000 --agents=4 --phases=reads",
        "coordinator --monitors=10000 --agents=4 --aged --phases=steady,restart",
        "coordinator --monitors=100000",
        "coordinator --monitors=100000 --agents=4 --phases=steady,reads,large-outage",
        "agent",
    ];
    let arguments = commands.map(|command| ["scale-bench"].into_iter().chain(command.split(' ')));
    let parsed = arguments.map(Cli::parse_from);
    parsed.into_iter().filter_map(|cli| cli.part).collect()
}

fn binaries_dir(given: Option<&Path>) -> anyhow::Result<PathBuf> {
    let this_program = std::env::current_exe()?;
    let dir = given
        .or(this_program.parent())
        .context("--bin: is missing")?;
    ensure!(
        dir.join("parallax-coordinator").is_file(),
        "--bin {}: has no parallax-coordinator; run `make bench`, or name the build directory",
        dir.display()
    );
    Ok(dir.to_owned())
}
