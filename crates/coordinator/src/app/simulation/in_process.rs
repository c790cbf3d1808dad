//! A whole coordinator without listening sockets, for simulations on Tokio's paused clock.
//!
//! It runs the servers and background tasks of a single coordinator. Clients connect through
//! in-memory pipes, and agents need no TLS handshake.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use store::MemoryStore;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::Member;
use crate::app::background::{ControlTasks, DataTasks};
use crate::app::config::{Config, Storage};
use crate::app::data_plane::{DataPlane, push_targets};
use crate::app::listeners::Bound;
use crate::app::{build_state, features, loading, release, take_over_store};
use crate::base::clock::unix_ms;
use crate::base::tasks::{Supervisor, TaskGroup};
use crate::control::feed::FeedConsumers;
use crate::identity::roster::{self, Location};
use crate::identity::tls::{Accepted, AgentCertificate, Streams};
use crate::state::AppState;
use crate::{access, api, grpc, web};

/// The address of every listener and client. Nothing binds it or connects to it.
const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
/// Size of a connection's buffer in each direction.
const PIPE_BYTES: usize = 64 << 10;
/// Maximum number of connections that a server has not accepted yet.
const BACKLOG: usize = 16;
const CERTIFICATE_LIFETIME: Duration = Duration::from_hours(24);

/// A running coordinator.
pub struct InProcess {
    state: Arc<AppState>,
    supervisor: Supervisor,
    agents: mpsc::Sender<Accepted>,
    clients: mpsc::Sender<Accepted>,
    servers: TaskGroup,
    tasks: TaskGroup,
    control_tasks: ControlTasks,
    data_tasks: DataTasks,
}

impl InProcess {
    /// Starts from the contents of `store`. Generates `admin_key_file` if it is missing.
    ///
    /// # Errors
    /// Returns an error if the coordinator cannot start.
    pub async fn start(store: MemoryStore, admin_key_file: &Path) -> anyhow::Result<Self> {
        let config = Config::new(ADDRESS, ADDRESS, Storage::Memory(store));
        let shutdown = CancellationToken::new();
        let supervisor = Supervisor::new(shutdown.clone());
        let (store, ledger) = take_over_store(&config, None).await?;
        // The file is not in the configuration, because watching it needs signals and real time.
        access::keys::load_admin_key(&store, Some(admin_key_file)).await?;
        let targets = push_targets(&config)?;
        let (data, requests) = DataPlane::new(store, ledger, &config, targets, shutdown.clone());
        let addresses = Bound {
            grpc: ADDRESS,
            http: ADDRESS,
        };
        let state = build_state(&config, &data, addresses).await?;

        let omitted = loading::load(&state, true).await?;
        let mut tasks = supervisor.group();
        features::start_paging(&state, FeedConsumers::default(), &mut tasks).await?;
        let forwarding = state.agents.requests.clone().run(requests);
        tasks.spawn("agent-requests", forwarding);
        tasks.spawn("history-cleanup", data.cleanup(&data.store).run());
        tasks.spawn("backfill", loading::backfill(Arc::clone(&state), omitted));
        let control_tasks = ControlTasks::start(&state, &data, None, &config, &supervisor)?;
        let data_tasks = DataTasks::start(&data, &config, &supervisor);

        let mut servers = supervisor.group();
        let (agents, incoming) = mpsc::channel(BACKLOG);
        let grpc = grpc::serve(Arc::clone(&state), incoming, shutdown.clone());
        servers.spawn_fallible("grpc-server", async { grpc.await.context("serving gRPC") });
        let (clients, incoming) = mpsc::channel(BACKLOG);
        let ui = (axum::Router::new(), web::needs_monitors as fn(&str) -> bool);
        let http = api::serve(Arc::clone(&state), incoming, None, false, ui, shutdown);
        servers.spawn("http-server", http);
        Ok(Self {
            state,
            supervisor,
            agents,
            clients,
            servers,
            tasks,
            control_tasks,
            data_tasks,
        })
    }

    /// Adds an agent to the roster.
    ///
    /// # Errors
    /// Returns an error if the agent is already enrolled.
    pub async fn enrol(&self, member: &Member) -> anyhow::Result<()> {
        let (store, agents) = (&self.state.store, &self.state.agents);
        let location: Location = serde_json::from_value(serde_json::json!({
            "agent": member.agent,
            "region": member.region,
            "provider": member.provider,
        }))?;
        let now = telemetry::clock::wall();
        let expires_at_ms = unix_ms(now + CERTIFICATE_LIFETIME);
        let token = roster::create_token(store, location, expires_at_ms, false).await?;
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let request = rcgen::CertificateParams::default().serialize_request(&key)?;
        let issued = agents.ca.roots().issue(
            &member.agent,
            0,
            request.der(),
            telemetry::clock::wall_as_system_time(),
            CERTIFICATE_LIFETIME,
        )?;
        let enrolled = roster::enrol(store, &token, &issued, unix_ms(now)).await?;
        agents
            .announcements
            .announce(&enrolled, &agents.roster_changes);
        Ok(())
    }

    /// Opens a gRPC connection that is authenticated as `agent`.
    ///
    /// # Errors
    /// Returns an error if the agent is not enrolled, or the server has stopped.
    pub async fn connect_agent(&self, agent: &str) -> anyhow::Result<DuplexStream> {
        let member = roster::find(&self.state.store, agent).await?;
        let member = member.context("the agent is not enrolled")?;
        let mut key = [0; 32];
        hex::decode_to_slice(&member.key_sha256, &mut key)?;
        let certificate = AgentCertificate {
            agent: (agent.to_owned(), key),
            generation: 0,
            root: None,
            has_previous_root: false,
            expires_at: telemetry::clock::wall() + CERTIFICATE_LIFETIME,
            address: None,
            streams: Streams::default(),
        };
        connect(&self.agents, Some(certificate)).await
    }

    /// Opens an HTTP connection to the API, which also serves each status page at its domain.
    ///
    /// # Errors
    /// Returns an error if the server has stopped.
    pub async fn connect_client(&self) -> anyhow::Result<DuplexStream> {
        connect(&self.clients, None).await
    }

    /// Shuts down in the same order as a real coordinator.
    ///
    /// # Errors
    /// Returns an error if a background task has failed.
    pub async fn stop(mut self) -> anyhow::Result<()> {
        self.state.shutdown.cancel();
        self.servers.join().await;
        self.tasks.abort().await;
        tokio::join!(self.control_tasks.stop(), self.data_tasks.stop());
        release(self.state).await;
        self.supervisor.result()
    }
}

async fn connect(
    server: &mpsc::Sender<Accepted>,
    certificate: Option<AgentCertificate>,
) -> anyhow::Result<DuplexStream> {
    let (client_end, server_end) = tokio::io::duplex(PIPE_BYTES);
    let accepted = Accepted::forwarded(Box::new(server_end), ADDRESS, certificate);
    let is_sent = server.send(accepted).await.is_ok();
    anyhow::ensure!(is_sent, "the server has stopped");
    Ok(client_end)
}
