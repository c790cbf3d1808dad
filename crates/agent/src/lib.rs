//! The Parallax agent. It runs the probes that the coordinator schedules and uploads the results.
//!
//! ```text
//!  coordinator ─► link ─► core (timetable, windows, spool, frames) ─► probes
//!       ▲                   │  ▲
//!       └────── link ◄──────┘  └─► disk thread (schedule and records)
//! ```
//!
//! The *link* is the agent's gRPC connection to the coordinator. A *slot* is one scheduled run of a
//! monitor. Results become *records*, which wait in the *spool* until the coordinator acknowledges
//! them. The spool has 256 *lanes*, each with its own sequence numbers, and every monitor belongs
//! to one lane.
//!
//! The agent also reports on its own health, so that its faults are not blamed on a target:
//! `self_test` (well-known hosts, called *canaries*), `peers` (paths to other agents),
//! `other_monitors` (targets at other hosting providers) and `lag` (scheduling delay). Each failed
//! probe is followed by a record of these signals, called an *attestation*.
//!
//! Invariants:
//! - The agent's name and location come from its enrolment. Its private key is generated locally
//!   and never leaves the host. It authenticates the coordinator by the CA that the token pinned.
//! - One task, the core, owns all state. Probes and the link are separate tasks that communicate
//!   with it over bounded queues.
//! - A tool list's fingerprint is reported in its own record. One agent uploads the full list, and
//!   only on request. Credentials are removed from it first.
//! - A slot that does not run produces a record too, so nothing is skipped silently.
//! - A record is sent only once it is on disk, and deleted only once it is acknowledged. A restart
//!   never loses a record or reuses its sequence number.
//! - A failure is attested within 2.5 s by a self-test that started after the probe did, even while
//!   the link is down.
//! - A confirmation (an extra probe that the coordinator requests) does not move any slot, and its
//!   latencies do not enter any window.
//! - The agent continues to probe and spool while the coordinator is unreachable.
//! - The link's proxy is never used for probes or canaries, nor their proxy for the link.
//! - All targets, including those of `/probe` requests, are treated as untrusted input. Private
//!   addresses are reachable only if this host's allow list permits them.
//! - The result of a `/probe` request goes only to its client. It does not use a slot, is not
//!   spooled and does not count towards windows or votes.

mod address_checks;
mod builder;
mod canary;
mod clock;
mod config;
mod confirmation_limit;
mod core;
mod credentials;
mod disk;
mod embedded;
mod enrol;
mod era_memory;
mod exporter;
mod frames;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod health;
mod identity;
mod item;
mod lag;
mod link;
mod local_failure;
mod local_schedule;
mod lost_time;
mod metrics;
mod module;
mod monitor_memory;
mod origins;
mod other_monitors;
mod peers;
mod persistence;
mod probe_pool;
mod probe_proxy;
mod reached;
mod record;
mod report_stream;
mod resolver_timer;
mod resolvers;
mod self_test;
#[cfg(any(test, feature = "simulation"))]
pub mod simulation;
mod spool;
mod stalls;
mod token;
mod tool_lists;
mod version;
mod widget_checks;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use dial::{AddressPolicy, Dialer};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

pub use builder::Agent;
pub use config::{Config, ConfigError, Http, HttpTls, Peering, ProbeToken, Reread};
pub use embedded::enrolled_key_sha256;
pub use link::LinkProxy;
use metrics::Metrics;
pub use module::{ModuleError, Modules};
use origins::Origins;
use peers::Peers;
pub use probe_proxy::ProbeProxy;
pub use token::{Token, TokenError};

/// How often a standalone exporter notifies the service manager's watchdog.
const WATCHDOG_INTERVAL: Duration = Duration::from_secs(15);

/// Returns `true` if the state directory contains the identity of an enrolled agent.
#[must_use]
pub fn is_enrolled(state_dir: &std::path::Path) -> bool {
    identity::Identity::exists_in(state_dir)
}

/// Runs an agent until `shutdown` is cancelled, then shuts down gracefully.
///
/// This is short for [`Agent::run`]. [`Agent`] also accepts the settings that [`Config`] lacks.
///
/// # Errors
/// Fails if the settings cannot be used on this host, the state directory cannot be used, or the
/// coordinator rejects the token.
pub async fn run(config: Config, shutdown: CancellationToken) -> anyhow::Result<()> {
    Agent::new(config).run(shutdown).await
}

/// Like [`run`], but sends the HTTP listener's address to `bound` if the agent serves HTTP.
///
/// # Errors
/// Fails like [`run`], including when the address cannot be bound.
pub async fn run_bound(
    config: Config,
    shutdown: CancellationToken,
    bound: oneshot::Sender<SocketAddr>,
) -> anyhow::Result<()> {
    Agent::new(config).with_bound(bound).run(shutdown).await
}

async fn run_with(
    config: Config,
    shutdown: CancellationToken,
    bound: Option<oneshot::Sender<SocketAddr>>,
) -> anyhow::Result<()> {
    let mut dialer = config
        .dialer()
        .context("cannot set up DNS and TLS for outgoing connections")?;
    if let Some(proxy) = &config.probe_proxy {
        dialer = proxy.attach(dialer);
    }
    let metrics = Arc::new(Metrics::default());
    let origins = Arc::new(Origins::default());
    let config = Arc::new(config);
    // The exporter stops whenever the agent does, including after an error.
    let stop_exporter = shutdown.child_token();
    let mut serving = None;
    if let Some(http) = &config.http {
        let listener = exporter::Listener::bind(http).await?;
        tracing::info!(address = %listener.address, "serving /probe and /metrics");
        if let Some(bound) = bound {
            // The caller may have dropped the receiver.
            let _ = bound.send(listener.address);
        }
        let contact = config.contact.clone();
        let dialer = dialer.clone();
        let (metrics, origins) = (Arc::clone(&metrics), Arc::clone(&origins));
        let settings = Arc::clone(&listener.config);
        let exporter = exporter::Exporter::new(
            settings,
            dialer,
            contact,
            metrics,
            origins,
            stop_exporter.clone(),
        );
        serving = Some(tokio::spawn(exporter::serve(listener, exporter)));
    }
    let result = if config.http.as_ref().is_some_and(|http| http.only) {
        tracing::info!("running as a standalone exporter without a coordinator");
        telemetry::service::ready();
        while !shutdown.is_cancelled() {
            telemetry::service::alive("serving /probe".to_owned());
            let _ = tokio::time::timeout(WATCHDOG_INTERVAL, shutdown.cancelled()).await;
        }
        Ok(())
    } else {
        run_in_mesh(config, dialer, metrics, origins, shutdown).await
    };
    stop_exporter.cancel();
    if let Some(serving) = serving {
        serving.await.context("serving HTTP")?;
    }
    result
}

/// Enrols if necessary, then runs the coordinator's schedule until shutdown.
async fn run_in_mesh(
    config: Arc<Config>,
    dialer: Dialer,
    metrics: Arc<Metrics>,
    origins: Arc<Origins>,
    shutdown: CancellationToken,
) -> anyhow::Result<()> {
    if let Some(proxy) = config.link_proxy.clone() {
        tokio::spawn(proxy.watch_file(shutdown.clone()));
    }
    let folder = config.state_dir.as_deref();
    let stored = folder.map(identity::Identity::load).transpose()?.flatten();
    let identity = match (stored, &config.token) {
        (Some(identity), None) => identity,
        // The original token is often left in place after enrolment.
        (Some(identity), Some(token)) if identity.was_enrolled_with(token) => identity,
        // There is no identity yet, or the operator supplied a new token to enrol again.
        (_, Some(token)) => {
            if let Some(folder) = folder {
                disk::create_private_dir(folder)
                    .with_context(|| format!("state-dir: {}", folder.display()))?;
            }
            let coordinators = &config.coordinators;
            let route = link::Route {
                dialer: dialer.clone(),
                proxy: config.link_proxy.clone(),
            };
            match enrol::enrol(&route, token, coordinators, folder, &shutdown).await {
                Err(enrol::EnrolError::Stopped) => return Ok(()),
                enrolled => enrolled?,
            }
        }
        (None, None) => anyhow::bail!(
            "token-file: this agent is not enrolled yet; create a token with `parallax token \
             create`"
        ),
    };
    let (agent, region) = (identity.agent(), identity.region());
    tracing::info!(agent, region, "starting");
    // Release 0.1.0 stored the region as it was typed.
    metrics.set_identity(agent, &region.to_ascii_lowercase());
    let credentials = identity
        .credentials()
        .context("cannot load the agent's key and certificate")?;
    let policy = AddressPolicy::new(config.allow.clone());
    let peers = Peers::start(config.peering, policy, credentials).map_err(anyhow::Error::msg)?;
    core::run(config, identity, peers, dialer, metrics, origins, shutdown).await?;
    Ok(())
}
