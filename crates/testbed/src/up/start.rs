//! Starts the processes of a mesh in order and waits until each is ready.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use anyhow::Context as _;

use crate::mesh::api::Api;
use crate::mesh::folder::Folder;
use crate::mesh::plan::{ADMIN_KEY, Plan, WORLD};
use crate::mesh::process::Process;
use crate::mesh::wait_for;
use crate::mesh::world::World;

/// Time allowed for a process to start, enough for a slow machine to open a large store.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// Checks the main ports before anything starts. The world checks its other ports itself.
pub(super) fn ports_are_free(plan: &Plan<'_>) -> anyhow::Result<()> {
    let mut table = Vec::new();
    for own in plan.coordinators() {
        table.extend([
            (own.http, "--http"),
            (own.public(), "--http"),
            (own.grpc, "--grpc"),
        ]);
    }
    table.push((plan.addresses.control, "--control"));
    table.extend(plan.replicas.iter().map(|it| (it.cluster, "--grpc")));
    table.extend(
        plan.postgres
            .iter()
            .map(|it| (it.address, "--postgres-port")),
    );
    for (address, flag) in table {
        TcpListener::bind(address).map_err(|error| {
            let hint = "stop the process that uses this address";
            anyhow::anyhow!("{address}: {error}; {hint}, or choose another with {flag}")
        })?;
    }
    Ok(())
}

/// Starts the world.
pub(super) async fn world(plan: &Plan<'_>) -> anyhow::Result<()> {
    let process = Process::start(plan.folder, WORLD, &plan.command(WORLD)?)?;
    let world = World::new(plan.addresses.control);
    ready(plan.folder, WORLD, &process, async || world.is_open().await).await
}

/// Starts the coordinator or replica `name`, whose API listens on `http`.
pub(super) async fn coordinator(
    plan: &Plan<'_>,
    name: &str,
    http: SocketAddr,
) -> anyhow::Result<()> {
    let folder = plan.folder;
    let process = Process::start(folder, name, &plan.command(name)?)?;
    ready(folder, name, &process, async || {
        let Ok(key) = admin_key(folder) else {
            return false;
        };
        Api::new(http, Some(key)).is_ready().await
    })
    .await
}

/// Starts each agent with its own token and waits until all are connected.
pub(super) async fn agents(plan: &Plan<'_>, api: &Api) -> anyhow::Result<()> {
    let folder = plan.folder;
    let mut processes = Vec::new();
    for agent in plan.fleet.agents {
        // A new token lets the agent enrol whatever state it has stored.
        let token = api.token(agent, plan.endpoint(agent)).await?;
        folder.write_private(&format!("tokens/{}", agent.name), &token)?;
        let process = Process::start(folder, agent.name, &plan.command(agent.name)?)?;
        processes.push((agent.name, process));
    }
    let mut missing: Vec<&str> = Vec::new();
    let result = wait_for(START_TIMEOUT, async || {
        for (name, process) in &processes {
            ensure_alive(folder, name, process)?;
        }
        let members = api.members().await?;
        let is_connected = |name: &str| members.iter().any(|m| m.id == name && m.connected);
        missing = plan.fleet.agents.iter().map(|agent| agent.name).collect();
        missing.retain(|name| !is_connected(name));
        Ok(missing.is_empty().then_some(()))
    })
    .await?;
    if result.is_some() {
        return Ok(());
    }
    let first = processes.iter().find(|(name, _)| missing.contains(name));
    let log = first.map(|(name, process)| process.log_tail(folder, name));
    anyhow::bail!(
        "agents: not enrolled within {} s: {}; for the first of them, {}",
        START_TIMEOUT.as_secs(),
        missing.join(", "),
        log.unwrap_or_default()
    )
}

/// Reads the admin key that the coordinator generated.
pub(super) fn admin_key(folder: &Folder) -> anyhow::Result<String> {
    let path = folder.path(ADMIN_KEY);
    let key = std::fs::read_to_string(&path);
    let key = key.with_context(|| format!("reading {}", path.display()))?;
    Ok(key.trim().to_owned())
}

pub(super) async fn ready(
    folder: &Folder,
    name: &str,
    process: &Process,
    is_ready: impl AsyncFn() -> bool,
) -> anyhow::Result<()> {
    let result = wait_for(START_TIMEOUT, async || {
        ensure_alive(folder, name, process)?;
        Ok(is_ready().await.then_some(()))
    })
    .await?;
    result.with_context(|| {
        let log = process.log_tail(folder, name);
        format!(
            "{name}: not ready within {} s; {log}",
            START_TIMEOUT.as_secs()
        )
    })
}

fn ensure_alive(folder: &Folder, name: &str, process: &Process) -> anyhow::Result<()> {
    anyhow::ensure!(
        process.is_alive(),
        "{name}: exited during startup; {}",
        process.log_tail(folder, name)
    );
    Ok(())
}
