//! The subcommands that run a local mesh: `world`, `up`, `down` and `demo`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use parallax_testbed::demo::{self, StepName};
use parallax_testbed::up::{self, Addresses, Cluster, Observe};
use parallax_testbed::world::layout::{APART, LOCAL, Ports};
use parallax_testbed::{down, world};
use tokio_util::sync::CancellationToken;

#[derive(Debug, Args)]
pub(crate) struct World {
    /// Directory to write ca.pem to
    #[arg(long, value_name = "DIR")]
    folder: PathBuf,
    /// Listen address of the fault-injection API; must be on loopback
    #[arg(long, default_value = Addresses::CONTROL, value_name = "ADDRESS")]
    control: SocketAddr,
    /// Address of the coordinator that the agents' connections are forwarded to
    #[arg(long, default_value = Addresses::GRPC, value_name = "ADDRESS")]
    coordinator: SocketAddr,
    /// Number of agents to create proxies for, 1 to 8
    #[arg(long, default_value_t = 8)]
    agents: usize,
    /// Use the layout of `live`: up to 12 agents in network namespaces, and more targets
    #[arg(long)]
    apart: bool,
    #[command(flatten)]
    ports: Ports,
}

#[derive(Debug, Args)]
pub(crate) struct Up {
    /// Directory for the mesh's data, keys and logs
    #[arg(long, default_value = ".parallax", value_name = "DIR")]
    folder: PathBuf,
    /// Directory of the Parallax binaries [default: the directory of this binary]
    #[arg(long, value_name = "DIR")]
    bin: Option<PathBuf>,
    /// URL of an MCP server to monitor in addition to the simulated ones (repeatable)
    #[arg(long = "target", value_name = "URL")]
    targets: Vec<String>,
    /// Whether to also run Prometheus and Alertmanager with the rules in deploy/
    #[arg(long, value_enum, default_value = "auto", value_name = "WHEN")]
    observe: Observe,
    /// Run the coordinator as a cluster of this many replicas, 1 to 9, on a private PostgreSQL
    /// server. Each replica's ports are 100 above the previous one's
    #[arg(long, value_name = "REPLICAS", value_parser = clap::value_parser!(u8).range(1..=9))]
    cluster: Option<u8>,
    /// Port of the cluster's PostgreSQL server on 127.0.0.1
    #[arg(
        long,
        default_value_t = 7432,
        value_name = "PORT",
        requires = "cluster"
    )]
    postgres_port: u16,
    #[command(flatten)]
    addresses: Addresses,
}

#[derive(Debug, Args)]
pub(crate) struct Down {
    /// Directory that was passed to `up`
    #[arg(long, default_value = ".parallax", value_name = "DIR")]
    folder: PathBuf,
    /// Also delete the data, keys and logs
    #[arg(long)]
    purge: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Demo {
    /// Directory that was passed to `up`
    #[arg(long, default_value = ".parallax", value_name = "DIR")]
    folder: PathBuf,
    /// Address of the coordinator's API [default: the address used by `up`]
    #[arg(long, value_name = "ADDRESS")]
    http: Option<SocketAddr>,
    /// Address of the fault-injection API [default: the address used by `up`]
    #[arg(long, value_name = "ADDRESS")]
    control: Option<SocketAddr>,
    /// Run only this step
    #[arg(long, value_enum, value_name = "STEP")]
    only: Option<StepName>,
    /// In the `egress` step, also cut the agents' connections to the coordinator (adds about a
    /// minute). Ignored for a cluster, whose agents connect to the replicas directly
    #[arg(long)]
    link_silence: bool,
}

impl World {
    pub(crate) async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let options = world::Options {
            folder: self.folder,
            control: self.control,
            coordinator: self.coordinator,
            fleet: if self.apart { &APART } else { &LOCAL },
            agents: self.agents,
            ports: self.ports,
        };
        world::run(options, shutdown).await
    }
}

impl Up {
    pub(crate) async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let options = up::Options {
            folder: self.folder,
            binaries: self.bin,
            targets: self.targets,
            addresses: self.addresses,
            observe: self.observe,
        };
        let cluster = self.cluster.map(|replicas| Cluster {
            replicas: replicas.into(),
            postgres_port: self.postgres_port,
        });
        let interrupted =
            "interrupted; some processes may still be running; run `up` or `down` again";
        tokio::select! {
            result = up::run_with(options, cluster) => result,
            () = shutdown.cancelled() => Err(anyhow::anyhow!(interrupted)),
        }
    }
}

impl Down {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        down::run(&self.folder, self.purge).await
    }
}

impl Demo {
    pub(crate) async fn run(self, shutdown: CancellationToken) -> anyhow::Result<()> {
        let options = demo::Options {
            folder: self.folder,
            http: self.http,
            control: self.control,
            only: self.only,
            link_silence: self.link_silence,
        };
        demo::run(options, shutdown).await
    }
}
