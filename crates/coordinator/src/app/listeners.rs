//! Binds the coordinator's sockets and runs its servers on them.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::app::config::Config;
use crate::base::public_names::PublicNames;
use crate::base::tasks::TaskGroup;
use crate::identity::certificates::Certificates;
use crate::identity::tls::{self, Listener, Service};
use crate::state::AppState;
use crate::{api, grpc, web};

/// How long open streams and requests have to finish at shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// The addresses on which a running coordinator listens.
#[derive(Debug, Clone, Copy)]
pub struct Bound {
    /// Address of the gRPC listener for agents.
    pub grpc: SocketAddr,
    /// Address of the HTTP listener for the API and metrics.
    pub http: SocketAddr,
}

/// The listening sockets and their addresses.
pub(crate) struct Listeners {
    pub(crate) sockets: Sockets,
    pub(crate) addresses: Bound,
}

impl Listeners {
    pub(crate) async fn bind(config: &Config) -> anyhow::Result<Self> {
        let grpc = listen(config.grpc_listen).await?;
        let http = listen(config.http_listen).await?;
        let metrics = match config.metrics_listen {
            Some(address) => Some(listen(address).await.context("metrics-listen")?),
            None => None,
        };
        let public = match config.public_listen {
            Some(address) => {
                let socket = listen(address).await.context("public-listen")?;
                let address = socket.local_addr().context("reading the public address")?;
                Some((socket, address))
            }
            None => None,
        };
        let addresses = Bound {
            grpc: grpc.local_addr().context("reading the gRPC address")?,
            http: http.local_addr().context("reading the HTTP address")?,
        };
        Ok(Self {
            sockets: Sockets {
                grpc,
                http,
                metrics,
                public,
                trusted_proxies: config.trusted_proxies.clone(),
            },
            addresses,
        })
    }
}

/// Binds a socket. `[::]` accepts both IP versions, or only IPv4 on a host without IPv6.
pub(super) async fn listen(address: SocketAddr) -> anyhow::Result<TcpListener> {
    let bound = match TcpListener::bind(address).await {
        Err(error)
            if address.ip() == Ipv6Addr::UNSPECIFIED && error.kind() != ErrorKind::AddrInUse =>
        {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
        }
        bound => bound,
    };
    bound.with_context(|| format!("cannot listen on {address} (is the port in use?)"))
}

/// Bound sockets. Connections wait in their backlogs until the TLS certificates are ready.
pub(crate) struct Sockets {
    grpc: TcpListener,
    http: TcpListener,
    metrics: Option<TcpListener>,
    public: Option<(TcpListener, SocketAddr)>,
    trusted_proxies: Vec<ipnet::IpNet>,
}

impl Sockets {
    /// Returns the address of the listener for status pages, if there is one.
    pub(super) fn public_address(&self) -> Option<SocketAddr> {
        self.public.as_ref().map(|(_, address)| *address)
    }

    /// Accepts connections until `shutdown` is cancelled. Each service has its own connection limit.
    /// The ports are released once the tasks in `acceptors` have ended.
    pub(crate) fn accept(
        self,
        certificates: &Certificates,
        public_names: PublicNames,
        shutdown: &CancellationToken,
        acceptors: &mut TaskGroup,
    ) -> Incoming {
        let mut spawn = |name, listener: Listener, socket| {
            acceptors.spawn(name, listener.run(socket, shutdown.clone()));
        };
        let (agents, grpc) = Service::agents(certificates.agents.clone());
        let (api, http) = Service::http(certificates.api.clone());
        let (visitors, connections) = Service::visitors(certificates.api.clone());
        let public = Public {
            connections,
            address: self.public_address(),
            has_tls: certificates.api.is_some(),
        };
        let mut shared =
            Listener::new(api).shared_with(agents.clone(), visitors.clone(), public_names);
        shared.trusted_proxies = self.trusted_proxies;
        spawn("http-acceptor", shared, self.http);
        spawn("grpc-acceptor", Listener::new(agents), self.grpc);
        if let Some((socket, _)) = self.public {
            spawn("public-acceptor", Listener::new(visitors), socket);
        }
        let metrics = self.metrics.map(|socket| {
            let (scrapers, connections) = Service::http(certificates.api.clone());
            spawn("metrics-acceptor", Listener::new(scrapers), socket);
            connections
        });
        Incoming {
            grpc,
            http,
            metrics,
            public,
        }
    }
}

/// The queues of accepted connections.
pub(crate) struct Incoming {
    pub(super) grpc: mpsc::Receiver<tls::Accepted>,
    pub(super) http: mpsc::Receiver<tls::Accepted>,
    pub(super) metrics: Option<mpsc::Receiver<tls::Accepted>>,
    pub(super) public: Public,
}

/// The connections to status pages.
pub(super) struct Public {
    pub(super) connections: mpsc::Receiver<tls::Accepted>,
    /// The address of `public-listen`. It is not in [`Bound`], which other crates construct.
    pub(super) address: Option<SocketAddr>,
    pub(super) has_tls: bool,
}

/// Serves agents, the API, metrics and status pages until the shutdown token is cancelled. The
/// servers are added to `servers`, and all tasks in that group then have [`SHUTDOWN_TIMEOUT`] to
/// finish.
pub(crate) async fn serve(
    state: &Arc<AppState>,
    incoming: Incoming,
    open_metrics: bool,
    mut servers: TaskGroup,
) {
    spawn_servers(state, incoming, open_metrics, &mut servers);
    telemetry::service::ready();
    state.shutdown.cancelled().await;
    tracing::info!("shutting down");
    finish(servers, SHUTDOWN_TIMEOUT).await;
}

/// Starts the servers in `servers`. They run until the shutdown token is cancelled.
pub(super) fn spawn_servers(
    state: &Arc<AppState>,
    incoming: Incoming,
    open_metrics: bool,
    servers: &mut TaskGroup,
) {
    let shutdown = &state.shutdown;
    let grpc = grpc::serve(Arc::clone(state), incoming.grpc, shutdown.clone());
    servers.spawn_fallible("grpc-server", async { grpc.await.context("serving gRPC") });
    let public = incoming.public;
    if let Some(address) = public.address {
        state
            .features
            .status_pages
            .set_listener(address, public.has_tls);
        tracing::info!(public = %address, "serving status pages");
    }
    let public = api::public::serve(Arc::clone(state), public.connections);
    servers.spawn_fallible("public-server", async {
        public.await.context("serving status pages")
    });
    let http = api::serve(
        Arc::clone(state),
        incoming.http,
        incoming.metrics,
        open_metrics,
        (web::router(Arc::clone(state)), web::needs_monitors),
        shutdown.clone(),
    );
    servers.spawn("http-server", http);
}

/// Waits for servers that are shutting down, for at most `timeout`.
pub(super) async fn finish(mut servers: TaskGroup, timeout: Duration) {
    if tokio::time::timeout(timeout, servers.join()).await.is_err() {
        tracing::warn!(
            "some streams were still open {} s after the shutdown began",
            timeout.as_secs()
        );
        servers.detach();
    }
}
