//! Connects a replica's listeners to its current data plane and to the leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use store::DynStore;
use store_postgres::{PostgresStore, was_used_with_schema_1};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::Process;
use crate::access::callers::Access;
use crate::api::front::Front;
use crate::app::config::Config;
use crate::app::listeners::Incoming;
use crate::app::shared_port;
use crate::base::public_names::PrivateNames;
use crate::base::tasks::TaskGroup;
use crate::cluster::messages;
use crate::cluster::peers::{Inbound, Peers, Port, Purpose};
use crate::cluster::view::{Replica, View};
use crate::grpc;
use crate::grpc::relay::{self, Pipe, Replicas};
use crate::resources::storage::status_pages;

/// How often a replica reads the status pages' domains.
const DOMAIN_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Starts the servers for agents and HTTP clients. They run until `stop` is cancelled.
pub(super) fn spawn_servers(
    process: &Process,
    incoming: Incoming,
    stop: &CancellationToken,
    servers: &mut TaskGroup,
) {
    let front = grpc::front::Front {
        peers: Arc::clone(&process.peers),
        view: process.view.subscribe(),
        evidence: process.evidence.subscribe(),
    };
    let agents = front.serve(incoming.grpc, stop.clone());
    servers.spawn_fallible("grpc-front", async { agents.await.context("serving gRPC") });
    let access = Arc::new(Access::new(process.config.access_options(None)));
    let is_open = process.config.open_metrics;
    for (port, open_metrics, connections) in [
        (
            Port::Api,
            is_open && incoming.metrics.is_none(),
            Some(incoming.http),
        ),
        (Port::Metrics, is_open, incoming.metrics),
        (Port::Public, false, Some(incoming.public.connections)),
    ] {
        let Some(connections) = connections else {
            continue;
        };
        let front = Front {
            port,
            open_metrics,
            public_names: process.public_names(),
            access: Arc::clone(&access),
            peers: Arc::clone(&process.peers),
            view: process.view.subscribe(),
            status: Arc::clone(&process.status),
        };
        servers.spawn("http-front", front.serve(connections, stop.clone()));
    }
}

/// Returns the status pages, and the names at which `http-listen` does not serve them.
pub(super) async fn read_pages(
    config: &Config,
    store: &PostgresStore,
) -> Result<(resource::ResourceSet, PrivateNames), store::StoreError> {
    let shared = DynStore::new(store.clone());
    // Schema 2 came in the same release as pages on `http-listen`.
    if was_used_with_schema_1(store).await? {
        shared_port::record_older_pages(&shared).await?;
    }

    let private_names = shared_port::private_names(config, &shared).await?;
    Ok((status_pages(&shared).await?, private_names))
}

/// Keeps the status pages' domains current. The last known ones stay while the database is away.
pub(super) async fn follow_domains(process: Arc<Process>, store: DynStore) {
    loop {
        match status_pages(&store).await {
            Ok(pages) => drop(process.pages.send_replace(Arc::new(pages))),
            Err(error) => tracing::debug!(%error, "cannot read the domains of status pages"),
        }
        tokio::time::sleep(DOMAIN_POLL_INTERVAL).await;
    }
}

/// Serves the connections from replicas, this one included, until the task is aborted.
pub(super) async fn route(process: Arc<Process>, mut connections: mpsc::Receiver<Inbound>) {
    while let Some(inbound) = connections.recv().await {
        let leader = process.leader.borrow().clone();
        let evidence = process.evidence.borrow().clone();
        tokio::spawn(async move {
            match (inbound.purpose.clone(), leader, evidence) {
                (Purpose::Forward(client), Some(leader), _) => {
                    leader.serve_client(client, inbound).await
                }
                (Purpose::Link(replica), Some(leader), _) => {
                    leader.serve_link(replica, inbound).await
                }
                (Purpose::Report, _, Some(evidence)) => {
                    if let Ok(tunnel) = inbound.accept().await {
                        let (sender, receiver) = messages::spawn(tunnel);
                        relay::serve_backend(evidence.intake, Pipe { sender, receiver }).await;
                    }
                }
                (Purpose::LeaseCheck, _, Some(_)) => drop(inbound.accept().await),
                (Purpose::Forward(_) | Purpose::Link(_), None, _)
                | (Purpose::Report | Purpose::LeaseCheck, _, None) => {}
            }
        });
    }
}

/// The replicas to which agents' results are relayed.
#[derive(Debug)]
pub(super) struct OtherReplicas {
    peers: Arc<Peers>,
    view: watch::Receiver<Arc<View>>,
    names: watch::Receiver<BTreeSet<String>>,
}

impl OtherReplicas {
    /// Starts following the members of the cluster.
    pub(super) fn start(process: &Process, tasks: &mut TaskGroup) -> Arc<Self> {
        let (id, mut view) = (process.peers.id().to_owned(), process.view.subscribe());
        let others = move |view: &View| -> BTreeSet<String> {
            view.live().filter(|it| it.id != id).map(name).collect()
        };
        let (sender, names) = watch::channel(others(&view.borrow()));
        tasks.spawn("members", async move {
            while view.changed().await.is_ok() {
                let latest = others(&view.borrow_and_update());
                sender.send_if_modified(|names| std::mem::replace(names, latest.clone()) != latest);
            }
        });
        Arc::new(Self {
            peers: Arc::clone(&process.peers),
            view: process.view.subscribe(),
            names,
        })
    }
}

fn name(replica: &Replica) -> String {
    format!("{}/{}", replica.id, replica.incarnation)
}

impl Replicas for OtherReplicas {
    fn others(&self) -> watch::Receiver<BTreeSet<String>> {
        self.names.clone()
    }

    fn open(&self, replica: &str) -> Pipe {
        let replica = self
            .view
            .borrow()
            .live()
            .find(|it| name(it) == replica)
            .cloned();
        let peers = Arc::clone(&self.peers);
        let (sender, receiver) = messages::spawn_with(async move {
            peers
                .open(
                    &replica.ok_or(std::io::ErrorKind::NotFound)?,
                    Purpose::Report,
                )
                .await
        });
        Pipe { sender, receiver }
    }
}
