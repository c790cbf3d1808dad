//! The processes of a mesh, their commands and their start order.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::cluster::{Cluster, DATABASE_URL, Replica, SECRETS_KEY};
use super::folder::{Folder, argument};
use super::postgres::{POSTGRES, Postgres};
use crate::world::layout::{self, Agent, Fleet, Ports};

pub(crate) const WORLD: &str = "world";
pub(crate) const COORDINATOR: &str = "coordinator";
/// The file in which the coordinator, or a cluster's first leader, generates the admin key.
pub(crate) const ADMIN_KEY: &str = "coordinator/admin.key";

/// The listen addresses of a mesh.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::Args)]
pub struct Addresses {
    /// Listen address of the coordinator's API, web UI and metrics; status pages use the next port
    #[arg(long, default_value = Self::HTTP, value_name = "ADDRESS")]
    pub http: SocketAddr,
    /// Listen address of the coordinator for agents
    #[arg(long, default_value = Self::GRPC, value_name = "ADDRESS")]
    pub grpc: SocketAddr,
    /// Listen address of the fault-injection API
    #[arg(long, default_value = Self::CONTROL, value_name = "ADDRESS")]
    pub control: SocketAddr,
    /// Listen address of Prometheus
    #[arg(long, default_value = Self::PROMETHEUS, value_name = "ADDRESS")]
    pub prometheus: SocketAddr,
    /// Listen address of Alertmanager
    #[arg(long, default_value = Self::ALERTMANAGER, value_name = "ADDRESS")]
    pub alertmanager: SocketAddr,
    /// Ports of the simulated servers and DNS servers
    #[command(flatten)]
    pub ports: Ports,
}

impl Addresses {
    /// Default address of the coordinator's API.
    pub const HTTP: &str = "127.0.0.1:7080";
    /// Default address for agent connections.
    pub const GRPC: &str = "127.0.0.1:7443";
    /// Default address of the fault-injection API.
    pub const CONTROL: &str = "127.0.0.1:7090";
    /// Default address of Prometheus. It avoids the usual port, which may be in use.
    pub const PROMETHEUS: &str = "127.0.0.1:7091";
    /// Default address of Alertmanager.
    pub const ALERTMANAGER: &str = "127.0.0.1:7092";

    /// Returns the listen address of the public status pages.
    #[must_use]
    pub const fn public(&self) -> SocketAddr {
        SocketAddr::new(self.http.ip(), self.http.port().saturating_add(1))
    }
}

/// Returns the URL at which a browser on this machine reaches a listen address.
pub(crate) fn local_url(listen: SocketAddr) -> String {
    if listen.ip().is_unspecified() {
        return format!("http://localhost:{}", listen.port());
    }
    format!("http://{listen}")
}

/// The peer listen address of agents that run in their own network namespace.
const PEER_LISTEN: &str = "0.0.0.0:7444";
/// The allow list of those agents. It covers the simulated servers and the other agents.
const NAMESPACE_ALLOW_LIST: &str = "10.0.0.0/8";

/// Builds the commands of a mesh's processes.
#[derive(Debug)]
pub(crate) struct Plan<'a> {
    pub(crate) folder: &'a Folder,
    pub(crate) fleet: &'static Fleet,
    pub(crate) addresses: Addresses,
    /// The replicas of a cluster. Empty for a single coordinator.
    pub(crate) replicas: Vec<Replica>,
    /// The database of a cluster.
    pub(crate) postgres: Option<Postgres>,
    binaries: PathBuf,
}

impl<'a> Plan<'a> {
    /// Creates a plan that uses the programs in `binaries`, or those next to this executable.
    pub(crate) fn new(
        folder: &'a Folder,
        fleet: &'static Fleet,
        addresses: Addresses,
        binaries: Option<&Path>,
    ) -> anyhow::Result<Self> {
        let executable = std::env::current_exe().context("locating this executable")?;
        let binaries_dir = binaries
            .or_else(|| executable.parent())
            .context("this executable has no parent directory")?;
        let binaries = binaries_dir
            .canonicalize()
            .with_context(|| format!("bin: {}", binaries_dir.display()))?;
        let mut programs = BTreeSet::from(["parallax-coordinator", "parallax-testbed"]);
        programs.extend(fleet.agents.iter().map(Agent::program));
        for binary in programs {
            anyhow::ensure!(
                binaries.join(binary).is_file(),
                "bin: {binary} was not found in {}; run `make build`, or pass another --bin",
                binaries.display()
            );
        }
        Ok(Self {
            folder,
            fleet,
            addresses,
            replicas: Vec::new(),
            postgres: None,
            binaries,
        })
    }

    /// Replaces the single coordinator with PostgreSQL and the replicas of `cluster`.
    pub(crate) fn use_cluster(&mut self, cluster: Cluster) -> anyhow::Result<()> {
        self.replicas = cluster.layout(self.addresses)?;
        self.postgres = Some(Postgres::prepare(self.folder, cluster.postgres())?);
        Ok(())
    }

    /// Returns the addresses of the single coordinator, or of each replica.
    pub(crate) fn coordinators(&self) -> Vec<Addresses> {
        let single = self.replicas.is_empty().then_some(self.addresses);
        let replicas = self.replicas.iter().map(|replica| replica.addresses);
        replicas.chain(single).collect()
    }

    /// Returns the address to which `agent` connects first. The agents of a cluster are spread over
    /// the replicas. They bypass the world's proxies, because they learn each replica's address.
    pub(crate) fn endpoint(&self, agent: &Agent) -> SocketAddr {
        let mut replicas = self.replicas.iter().cycle();
        let home = replicas.nth(usize::from(agent.number) - 1);
        let proxy = agent.link(self.addresses.grpc.port());
        home.map_or(proxy, |replica| replica.addresses.grpc)
    }

    /// Returns the names of all processes in start order.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> {
        let store = self.postgres.as_ref().map_or(COORDINATOR, |_| POSTGRES);
        let replicas = self.replicas.iter().map(|replica| replica.name);
        let agents = self.fleet.agents.iter().map(|agent| agent.name);
        [WORLD, store].into_iter().chain(replicas).chain(agents)
    }

    /// Returns the path of a binary for display.
    pub(crate) fn binary(&self, name: &str) -> String {
        self.binaries.join(name).display().to_string()
    }

    /// Returns the command of the process `name`.
    pub(crate) fn command(&self, name: &str) -> anyhow::Result<Vec<String>> {
        if let Some(replica) = self.replicas.iter().find(|replica| replica.name == name) {
            return self.replica(replica);
        }
        match (name, &self.postgres) {
            (WORLD, _) => self.world(),
            (COORDINATOR, _) => self.coordinator(COORDINATOR, self.addresses),
            (POSTGRES, Some(postgres)) => postgres.command(),
            _ => {
                let agent = self.fleet.agent(name);
                self.agent(agent.with_context(|| format!("unknown agent {name}"))?)
            }
        }
    }

    fn world(&self) -> anyhow::Result<Vec<String>> {
        let Addresses {
            grpc,
            control,
            ports,
            ..
        } = self.addresses;
        let mut command = self.program("parallax-testbed")?;
        command.push("world".to_owned());
        command.extend(["--folder".to_owned(), self.folder.argument("")?]);
        command.extend(["--control".to_owned(), control.to_string()]);
        command.extend(["--coordinator".to_owned(), grpc.to_string()]);
        command.extend(["--port".to_owned(), ports.targets.to_string()]);
        command.extend(["--dns-port".to_owned(), ports.dns.to_string()]);
        command.extend(["--agents".to_owned(), self.fleet.agents.len().to_string()]);
        if self.fleet.agents.iter().any(|agent| agent.is_apart) {
            command.push("--apart".to_owned());
        }
        Ok(command)
    }

    fn replica(&self, replica: &Replica) -> anyhow::Result<Vec<String>> {
        let data_dir = format!("cluster/{}", replica.name);
        let mut command = self.coordinator(&data_dir, replica.addresses)?;
        command.extend(["--cluster-listen".to_owned(), replica.cluster.to_string()]);
        for (flag, file) in [
            ("--database-url-file", DATABASE_URL),
            ("--secrets-key-file", SECRETS_KEY),
            ("--admin-key-file", ADMIN_KEY),
        ] {
            command.extend([flag.to_owned(), self.folder.argument(file)?]);
        }
        Ok(command)
    }

    /// Returns the command of a coordinator that listens on `own`. Its links use the mesh's main
    /// addresses, so that they are the same on every replica.
    fn coordinator(&self, data_dir: &str, own: Addresses) -> anyhow::Result<Vec<String>> {
        let Addresses { http, control, .. } = self.addresses;
        let public = self.addresses.public();
        let mut command = self.program("parallax-coordinator")?;
        command.extend(["--data-dir".to_owned(), self.folder.argument(data_dir)?]);
        command.extend(["--grpc-listen".to_owned(), own.grpc.to_string()]);
        command.extend(["--http-listen".to_owned(), own.http.to_string()]);
        command.extend(["--external-url".to_owned(), local_url(http)]);
        command.extend(["--public-listen".to_owned(), own.public().to_string()]);
        command.extend(["--public-url".to_owned(), local_url(public)]);
        // Notifications go to a receiver in the world. No other private address is allowed.
        let prefix = if control.is_ipv4() { 32 } else { 128 };
        let receiver = format!("{}/{prefix}#{}", control.ip(), control.port());
        command.extend(["--allow".to_owned(), receiver]);
        // The default limit would throttle twelve agents, and the gate of the demo.
        command.extend(["--max-requests-per-minute", "2000"].map(str::to_owned));
        Ok(command)
    }

    fn agent(&self, agent: &Agent) -> anyhow::Result<Vec<String>> {
        let Addresses { grpc, ports, .. } = self.addresses;
        let inside = |folder: &str| self.folder.argument(&format!("{folder}/{}", agent.name));
        let mut command = self.program(agent.program())?;
        if agent.is_apart {
            let inside = ["ip", "netns", "exec", agent.name].map(str::to_owned);
            command.splice(0..0, inside);
            command.extend(["--peer-listen".to_owned(), PEER_LISTEN.to_owned()]);
        } else {
            // All agents connect from loopback, so each needs its own peer port.
            let port = grpc.port().saturating_add(u16::from(agent.number));
            let peers = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
            command.extend(["--peer-listen".to_owned(), peers.to_string()]);
        }
        let link = self.endpoint(agent).to_string();
        command.extend(["--token-file".to_owned(), inside("tokens")?]);
        command.extend(["--state-dir".to_owned(), inside("agents")?]);
        command.extend([
            "--resolver".to_owned(),
            agent.resolver(ports.dns).to_string(),
        ]);
        let allowed = if agent.is_apart {
            NAMESPACE_ALLOW_LIST
        } else {
            "127.0.0.0/8"
        };
        command.extend(["--allow".to_owned(), allowed.to_owned()]);
        command.extend(["--extra-roots".to_owned(), self.folder.argument("ca.pem")?]);
        command.extend(["--coordinator".to_owned(), link]);
        command.extend(["--canaries".to_owned(), layout::canaries(ports.targets)]);
        Ok(command)
    }

    fn program(&self, name: &str) -> anyhow::Result<Vec<String>> {
        Ok(vec![argument(&self.binaries.join(name))?])
    }
}
