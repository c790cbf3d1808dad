//! A real agent with its own coordinator.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Options;
use super::nginx::Nginx;
use crate::deployment::{Deployment, write_private};
use crate::process::{Memory, Process, START_TIMEOUT, cpu_time, wait_until};
use crate::table::{count, phase, time};
use crate::workload::{monitor_name, monitor_path};

/// The most monitors that one request to `/api/v1/apply` may have.
const BATCH: usize = 100;
const REGISTER_TIMEOUT: Duration = Duration::from_secs(300);

/// Starts the agent at `program` with its state in `dir`, and waits until it has connected.
pub(super) async fn join(
    program: &Path,
    dir: &Path,
    deployment: &Deployment,
) -> anyhow::Result<Process> {
    let token = dir.join("token");
    write_private(&token, &deployment.token(0).await?)?;
    let mut command = Command::new(program);
    command.args(["--canaries=", "--allow=127.0.0.1/32"]);
    command.arg("--token-file").arg(token);
    command.arg("--state-dir").arg(dir.join("agent"));
    let mut agent = Process::spawn(&mut command, &dir.join("agent.log"))?;
    let mut client = deployment.client();
    let is_connected = wait_until(START_TIMEOUT, async || {
        agent.check()?;
        Ok(client.get("/health").await?["agents_connected"] == 1)
    });
    ensure!(is_connected.await?, "the agent did not connect");
    Ok(agent)
}

/// Returns the peak memory and the CPU time of an agent that probes nginx on a schedule.
pub(super) async fn measure_scheduled(
    bin: &Path,
    (name, program): (&str, &Path),
    dir: &Path,
    options: &Options,
) -> anyhow::Result<(String, String)> {
    let dir = &dir.join(format!("scheduled-{name}"));
    std::fs::create_dir_all(dir)?;
    let nginx = &Nginx::start(dir).await?;
    let deployment = Deployment::start(bin, dir, None, false).await?;
    phase("scheduled: register", deployment.pid());
    let registering = tokio::time::timeout(REGISTER_TIMEOUT, register(&deployment, nginx, options));
    let stopped = || format!("registering stopped after {}", time(REGISTER_TIMEOUT));
    registering.await.with_context(stopped)??;
    let mut agent = join(program, dir, &deployment).await?;
    phase("scheduled: warm-up", agent.pid());
    sleep(Duration::from_secs(options.warm_up_seconds)).await;

    phase(format_args!("scheduled: steady {name}"), agent.pid());
    let (requests, cpu) = (nginx.requests().await?, cpu_time(agent.pid())?);
    let mut memory = Memory::default();
    for _ in 0..options.scheduled_seconds {
        sleep(Duration::from_secs(1)).await;
        agent.check()?;
        memory = memory.max(Memory::of(agent.pid())?);
    }
    let cpu = cpu_time(agent.pid())?.saturating_sub(cpu);
    let probes = (nginx.requests().await? - requests) / 2;
    ensure!(
        probes > 0,
        "the agent did not probe; increase --scheduled-seconds"
    );
    check_verdicts(&deployment, options.monitors).await?;
    let each = cpu.div_f64(probes as f64).as_micros();
    Ok((
        format!("{name}: {memory}"),
        format!("{name}: {each} µs ({} probes)", count(probes)),
    ))
}

/// Checks that a sample of the monitors is up, because failed probes would be cheaper.
async fn check_verdicts(deployment: &Deployment, monitors: u32) -> anyhow::Result<()> {
    let mut client = deployment.client();
    for monitor in (0..monitors).step_by(100) {
        let status = client.get(&(monitor_path(monitor) + "/status")).await?;
        ensure!(
            status["verdict"] == "up",
            "a monitor is not up: {}",
            status["why"]
        );
    }
    Ok(())
}

async fn register(deployment: &Deployment, nginx: &Nginx, options: &Options) -> anyhow::Result<()> {
    let origin = nginx.addresses(false)[0];
    let interval = format!("{}s", options.interval_seconds);
    let monitor = |number| {
        // nginx serves only one era, and a check of the other would be a third request.
        let url = format!("http://{origin}/two/{number}");
        let spec = json!({"url": url, "interval": interval, "era": "modern"});
        json!({"name": monitor_name(number), "spec": spec})
    };
    let monitors: Vec<Value> = (0..options.monitors).map(monitor).collect();
    let mut client = deployment.client();
    for batch in monitors.chunks(BATCH) {
        let request = json!({"monitors": batch});
        client.post("/api/v1/apply", &request).await?;
    }
    let registered = &client.get("/health").await?["monitors"];
    ensure!(
        *registered == options.monitors,
        "only {registered} monitors were registered"
    );
    Ok(())
}
