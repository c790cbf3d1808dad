//! The `parallax-testbed` binary, used by the demo and by tests that run real processes.

mod commands;

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Parser, Subcommand};
use commands::{live, mesh, proxy, record, serve};

/// Scriptable MCP servers, a fault-injection proxy, a session recorder and a local Parallax mesh.
#[derive(Debug, Parser)]
#[command(name = "parallax-testbed", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one MCP server until interrupted
    Serve(serve::Serve),
    /// Run a TCP proxy with faults that can be set at runtime: `PUT /paths/NAME
    /// {"fault":"blackhole"}`
    Proxy(proxy::Proxy),
    /// Run a reverse proxy for an MCP server and, on exit, report the sessions and streams left
    /// open
    Record(record::Record),
    /// Run the simulated network of a local mesh: MCP servers, canaries, and a DNS server and
    /// fault-injection proxies for each agent
    World(mesh::World),
    /// Start a local mesh in the background: a simulated network, a coordinator, eight agents and
    /// three monitors
    Up(mesh::Up),
    /// Inject seven faults into the local mesh and check each verdict, notification and gate
    Demo(mesh::Demo),
    /// Repeatedly inject eleven faults into a mesh of twelve agents in network namespaces, resuming
    /// from earlier results
    Live(live::Live),
    /// Stop the local mesh and keep its data
    Down(mesh::Down),
}

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    telemetry::build::set_revision(option_env!("PARALLAX_REVISION"));
    let command = Cli::parse().command;
    match run(command).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let mut out = std::io::stderr().lock();
            // Ignore a closed stderr. The exit status still reports the failure.
            let _ = writeln!(out, "parallax-testbed: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run(command: Command) -> anyhow::Result<()> {
    let is_interactive = matches!(
        command,
        Command::Up(_) | Command::Demo(_) | Command::Live(_) | Command::Down(_)
    );
    let level = if is_interactive { "warn" } else { "info" };
    telemetry::logs::init(telemetry::logs::Format::Text, level).map_err(anyhow::Error::msg)?;
    let shutdown = telemetry::signal::shutdown().context("installing signal handlers")?;
    match command {
        Command::Serve(serve) => serve.run(shutdown).await,
        Command::Proxy(proxy) => proxy.run(shutdown).await,
        Command::Record(record) => record.run(shutdown).await,
        Command::World(world) => world.run(shutdown).await,
        Command::Up(up) => up.run(shutdown).await,
        Command::Demo(demo) => demo.run(shutdown).await,
        Command::Live(live) => live.run(shutdown).await,
        Command::Down(down) => down.run().await,
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_is_consistent() {
        super::Cli::command().debug_assert();
    }
}
