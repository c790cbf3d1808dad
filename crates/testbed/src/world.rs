//! The world is a simulated network on loopback. It has MCP servers over TLS, canaries, and a DNS
//! server and fault-injection proxies (paths) for each agent.
//!
//! Each agent's DNS server resolves names to that agent's own proxies. A fault can therefore affect
//! a single agent, and the agents need no special support. [`layout`] defines the addresses.

mod canary;
mod control;
mod dns;
mod hosted;
pub mod layout;
pub(crate) mod messages;
pub(crate) mod notifications;
mod resolver;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::ca::{Ca, Flaw};
use crate::proxy::{Ends, Path};
use canary::Canary;
use hosted::Hosted;
use layout::{Agent, Fleet, Host, Ports};
use resolver::NameServer;

pub use control::{Paths, paths_router};

/// Options of the `world` command.
#[derive(Debug, Clone)]
pub struct Options {
    /// Directory to write `ca.pem` to.
    pub folder: PathBuf,
    /// Listen address of the fault-injection API. It must be on loopback.
    pub control: SocketAddr,
    /// Address of the coordinator that the agents' connections are forwarded to.
    pub coordinator: SocketAddr,
    /// The agents and targets to simulate.
    pub fleet: &'static Fleet,
    /// Number of the fleet's agents to create paths for.
    pub agents: usize,
    /// Ports of the targets and DNS servers.
    pub ports: Ports,
}

/// Runs a world until `shutdown` is cancelled.
///
/// # Errors
/// Fails if an option is invalid, an address is in use, or a certificate cannot be issued.
pub async fn run(options: Options, shutdown: CancellationToken) -> anyhow::Result<()> {
    anyhow::ensure!(
        options.control.ip().is_loopback(),
        "control: {} is not on loopback; the API has no authentication, so use 127.0.0.1",
        options.control
    );
    let all = options.fleet.agents;
    let agents = all.get(..options.agents).filter(|some| !some.is_empty());
    let agents = agents.with_context(|| {
        format!(
            "agents: {} is out of range; use 1 to {}",
            options.agents,
            all.len()
        )
    })?;
    // Bind this first, so that a second world fails before it overwrites the first one's files.
    let listener = TcpListener::bind(options.control).await;
    let listener = bind_context(listener, options.control, "--control")?;

    std::fs::create_dir_all(&options.folder)
        .with_context(|| format!("folder: {}", options.folder.display()))?;
    let ca = Ca::new()?;
    let mut servers = BTreeMap::new();
    let mut canaries = Vec::new();
    for host in options.fleet.hosts() {
        let tls = ca.server(&[&host.name()], Flaw::None)?;
        match host {
            Host::Target(target) => {
                for server in target.servers() {
                    let bind = host.real(server, options.ports.targets);
                    let hosted = Hosted::new(target, server, bind, tls.clone());
                    bind_context(hosted.up().await, bind, "--port")?;
                    servers.insert(target.server(server), hosted);
                }
            }
            Host::Canary(_) => {
                let bind = host.real(0, options.ports.targets);
                let canary = Canary::start(bind, tls).await;
                canaries.push(bind_context(canary, bind, "--port")?);
            }
        }
    }
    let (mut paths, mut name_servers) = (BTreeMap::new(), Vec::new());
    for agent in agents {
        open_paths(agent, &options, &mut paths)?;
        let bind = agent.resolver(options.ports.dns);
        let name_server = NameServer::start(agent, bind);
        name_servers.push(bind_context(name_server, bind, "--dns-port")?);
    }
    // Write the file last, because its presence signals that the world is ready.
    let pem = options.folder.join("ca.pem");
    std::fs::write(&pem, ca.pem()).with_context(|| format!("writing {}", pem.display()))?;
    tracing::info!(
        servers = servers.len(),
        canaries = canaries.len(),
        paths = paths.len(),
        control = %options.control,
        "the simulated network is ready"
    );
    let router = control::router(paths, servers);
    let router = router
        .merge(notifications::router())
        .merge(messages::router());
    let stop = shutdown.clone();
    tokio::select! {
        served = axum::serve(listener, router)
            .with_graceful_shutdown(async move { stop.cancelled().await }) =>
            served.context("serving the control API")?,
        // An open client connection must not delay the shutdown.
        () = shutdown.cancelled() => {}
    }
    Ok(())
}

/// Opens an agent's paths to every server, every canary and the coordinator. An agent in its own
/// namespace connects to the coordinator directly, so that the coordinator sees its address.
fn open_paths(
    agent: &'static Agent,
    options: &Options,
    paths: &mut BTreeMap<String, Path>,
) -> anyhow::Result<()> {
    if !agent.is_apart {
        let link = agent.link(options.coordinator.port());
        let path = bind_context(Path::open(link, options.coordinator), link, "--coordinator")?;
        paths.insert(agent.path(layout::LINK), path);
    }
    for host in options.fleet.hosts() {
        let port = options.ports.targets;
        let bind = SocketAddr::from((host.seen_by(agent), port));
        let ends = Ends {
            bind,
            device: agent.device(),
            to: host.behind(agent, port),
        };
        let path = bind_context(Path::between(ends), bind, "--port")?;
        paths.insert(agent.path(&host.short()), path);
    }
    Ok(())
}

/// Adds the address, and the flag that changes it, to a bind error.
fn bind_context<T>(bound: io::Result<T>, address: SocketAddr, flag: &str) -> anyhow::Result<T> {
    bound.map_err(|error| {
        if error.kind() == io::ErrorKind::AddrInUse {
            let hint = "stop the process that uses it, or choose another port with";
            return anyhow::anyhow!("{address} is in use; {hint} {flag}");
        }
        anyhow::anyhow!("{address} cannot be bound: {error}")
    })
}

type Servers = BTreeMap<String, Arc<Hosted>>;

#[cfg(test)]
mod tests;
