//! The agent's HTTP server. `/probe` runs one probe and returns its metrics, like
//! `blackbox_exporter`. `/metrics` returns the agent's own metrics.
//!
//! A client of `/probe` chooses where this host connects, so the server is restricted:
//! - It is off unless configured, and requires TLS and a token on a non-loopback address.
//! - Private addresses are reachable only if this host's allow list permits them.
//! - A module's headers are sent only to that module's targets.
//! - Requests from web pages in a local browser are rejected (see [`guard`]).
//!
//! Resource use is limited by [`MAX_CONNECTIONS`], [`HEADER_TIMEOUT`], [`MAX_HEADER_BYTES`],
//! [`probing::MAX_PROBES`] and the probe timeouts. Request bodies are never read.

mod agent_metrics;
mod blackbox;
mod cache;
#[cfg(any(test, feature = "simulation"))]
pub(crate) mod example;
mod guard;
mod listen;
mod mcp_metrics;
mod page;
mod periodic;
mod probing;
mod rate_limit;
mod reload;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use dial::Dialer;
use http::{HeaderMap, StatusCode, header};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::server::graceful::GracefulShutdown;
use hyper_util::service::TowerToHyperService;
use model::{Outcome, Report};
use parking_lot::Mutex;
use schedule::Budget;
use telemetry::reread;
use telemetry::signal::Hangup;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::era_memory::EraMemory;
use crate::metrics::Metrics;
use crate::origins::Origins;
use cache::ResultCache;
pub(crate) use listen::Listener;
use page::{Format, Page};
use probing::MAX_CACHED_ERAS;
use reload::{ActiveConfig, ReloadableConfig};

/// Maximum number of open connections. Further ones wait in the kernel's accept queue.
const MAX_CONNECTIONS: usize = 128;
/// Timeout for reading a request's headers. Also limits how long a connection may be idle.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of the request line and headers. Fits a fully percent-encoded 2 KiB target.
const MAX_HEADER_BYTES: usize = 16 << 10;
/// Maximum number of headers in a request.
const MAX_HEADERS: usize = 64;
/// `/livez` fails if the core has not updated its status for this long.
const CORE_STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Time allowed at shutdown for running probes and responses. Closing a session takes up to 5 s.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(6);

/// State shared by all request handlers.
pub(crate) struct Exporter {
    config: Arc<ReloadableConfig>,
    dialer: Dialer,
    /// Contact address for the owners of targets.
    contact: probe::Contact,
    metrics: Arc<Metrics>,
    /// Back-off state and request budgets per origin. Shared with the scheduled probes.
    origins: Arc<Origins>,
    /// The part of each origin's budget that `/probe` requests have used.
    probe_budget: Mutex<Budget>,
    eras: Mutex<EraMemory>,
    periodic: Mutex<periodic::Endpoints>,
    cache: Mutex<ResultCache>,
    /// Limits the number of concurrent probes.
    permits: Arc<Semaphore>,
    /// Running probes, including those whose client has disconnected.
    running: TaskTracker,
    /// Cancelled when the agent shuts down.
    stopping: CancellationToken,
    /// Number of refused requests, by HTTP status.
    refused: [(&'static str, AtomicU64); 5],
    /// Number of `/probe` requests that ran no probe because of a rate limit, by cause. Includes
    /// those that were served a cached result.
    denied: [AtomicU64; 3],
}

/// The result of a `/probe` request.
pub(crate) struct ProbeResult {
    report: Report,
    /// The probe's timeout, excluding the time for closing the session.
    limit: Duration,
    /// Total duration, including session close and the agent's own processing.
    took_us: u64,
}

impl ProbeResult {
    /// Returns `true` for `ok` and `degraded`, matching the exit status of `parallax probe`.
    const fn is_success(&self) -> bool {
        match self.report.outcome {
            Outcome::Ok | Outcome::Degraded { .. } => true,
            Outcome::Failed(_) | Outcome::Inconclusive { .. } => false,
        }
    }
}

impl Exporter {
    pub(crate) fn new(
        config: Arc<ReloadableConfig>,
        dialer: Dialer,
        contact: probe::Contact,
        metrics: Arc<Metrics>,
        origins: Arc<Origins>,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            config,
            dialer,
            contact,
            metrics,
            origins,
            probe_budget: Mutex::default(),
            periodic: Mutex::default(),
            eras: Mutex::new(EraMemory::new(MAX_CACHED_ERAS)),
            cache: Mutex::default(),
            permits: Arc::new(Semaphore::new(probing::MAX_PROBES)),
            running: TaskTracker::new(),
            stopping,
            refused: ["400", "401", "403", "500", "503"].map(|code| (code, AtomicU64::new(0))),
            denied: Default::default(),
        }
    }

    /// Returns the active settings.
    fn settings(&self) -> Arc<ActiveConfig> {
        self.config.active()
    }

    /// Counts a refused request and returns a plain-text response with the reason.
    fn refuse(&self, status: StatusCode, message: &str) -> Response {
        let counter = self
            .refused
            .iter()
            .find(|(code, _)| *code == status.as_str());
        if let Some((_, count)) = counter {
            count.fetch_add(1, Ordering::Relaxed);
        }
        text(status, message)
    }
}

fn text(status: StatusCode, message: &str) -> Response {
    (status, format!("{message}\n")).into_response()
}

/// Serves requests until `stopping` is cancelled, then waits for those in progress.
pub(crate) async fn serve(listener: Listener, exporter: Exporter) {
    let exporter = Arc::new(exporter);
    let service = TowerToHyperService::new(router(Arc::clone(&exporter)));
    let mut builder = auto::Builder::new(TokioExecutor::new()).http1_only();
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_HEADER_BYTES)
        .max_headers(MAX_HEADERS);
    let graceful = GracefulShutdown::new();
    watch_config(&exporter);
    let (mut incoming, accepting) = listener.accept(MAX_CONNECTIONS, exporter.stopping.clone());
    // Shutdown does not wait for TLS handshakes in progress.
    let stopping = exporter.stopping.clone();
    while let Some(Some(connection)) = stopping.run_until_cancelled(incoming.recv()).await {
        let (io, permit) = connection.into_parts();
        let connection = builder.serve_connection(TokioIo::new(io), service.clone());
        let connection = graceful.watch(connection.into_owned());
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "exporter connection failed");
            }
            drop(permit);
        });
    }
    // If the accept task panicked, the panic is already logged and the socket is closed.
    let _ = accepting.await;
    exporter.running.close();
    let ended = async {
        exporter.running.wait().await;
        graceful.shutdown().await;
    };
    if tokio::time::timeout(DRAIN_TIMEOUT, ended).await.is_err() {
        tracing::warn!("stopping before all HTTP requests were answered");
    }
}

/// Starts reloading the settings on file changes and on SIGHUP, if they are reloadable.
fn watch_config(exporter: &Arc<Exporter>) {
    if exporter.settings().http.reread.is_none() {
        return;
    }
    let hangup = match Hangup::listen() {
        Ok(hangup) => hangup,
        Err(error) => {
            tracing::error!(%error, "cannot install the SIGHUP handler; the exporter's settings \
                                     will not be reloaded");
            return;
        }
    };
    let (config, stopping) = (Arc::clone(&exporter.config), exporter.stopping.clone());
    let exporter = Arc::clone(exporter);
    // Clear the caches, because a module may now point to a different server.
    let on_reload = move || {
        exporter.eras.lock().clear();
        *exporter.cache.lock() = ResultCache::default();
    };
    tokio::spawn(reread::follow(config, hangup, on_reload, stopping));
}

fn router(exporter: Arc<Exporter>) -> Router {
    let guard = axum::middleware::from_fn_with_state(Arc::clone(&exporter), guard::guard);
    Router::new()
        .route("/probe", get(probing::probe))
        .route("/metrics", get(metrics))
        .method_not_allowed_fallback(wrong_method)
        .layer(guard)
        .route("/livez", get(live))
        .fallback(unknown)
        .with_state(exporter)
}

/// Liveness check. A healthy core updates its status at least every 15 s. A standalone exporter has
/// no core and is always live.
async fn live(State(exporter): State<Arc<Exporter>>) -> Response {
    let updated_at = exporter.metrics.state().updated_at;
    if updated_at.is_some_and(|at| Instant::from_std(at).elapsed() > CORE_STALL_TIMEOUT) {
        return text(
            StatusCode::SERVICE_UNAVAILABLE,
            "the agent's main loop is stalled",
        );
    }
    text(StatusCode::OK, "ok")
}

async fn metrics(State(exporter): State<Arc<Exporter>>, headers: HeaderMap) -> Response {
    let format = page::negotiate(&headers);
    page(format, agent_metrics::render(&exporter, format))
}

fn page(format: Format, page: Page) -> Response {
    let content_type = [(header::CONTENT_TYPE, format.content_type())];
    (content_type, page.into_bytes()).into_response()
}

async fn unknown() -> Response {
    let message =
        "not found; the available paths are /probe?target=URL&module=NAME, /metrics and /livez";
    text(StatusCode::NOT_FOUND, message)
}

async fn wrong_method() -> Response {
    text(StatusCode::METHOD_NOT_ALLOWED, "use GET")
}
