//! The HTTP API and the metrics and health endpoints.
//!
//! Request and response bodies are defined in the `api-types` crate. Every error is a problem
//! document (RFC 9457).

mod agents;
mod apply;
mod audit;
mod backup;
mod body;
mod changes;
mod confinement;
mod connection;
mod contract;
mod convert;
mod corrections;
mod credential;
mod deliveries;
mod deploys;
mod downloads;
mod egress;
mod enrolment;
mod evidence;
pub(crate) mod front;
#[cfg(any(test, feature = "fuzzing"))]
mod fuzzing;
mod headers;
mod health;
mod history;
mod hooks;
mod incidents;
mod keys;
mod listener;
mod listing;
mod load_shedding;
mod loading;
mod maintenance;
mod mcp;
mod monitors;
mod names;
mod oidc;
mod openapi;
mod operation;
mod peers;
mod policy;
mod probes;
mod problem;
pub(crate) mod public;
mod query;
mod recipients;
mod redaction;
mod reports;
mod resources;
mod routes;
mod scraping;
mod server_logins;
pub(crate) mod sessions;
mod slos;
mod status;
mod status_pages;
mod statuses;
mod summary;
mod traces;
mod transitions;
pub(crate) mod trials;
mod trust;
mod unknown_monitor;
pub(crate) mod warnings;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, State};
use axum::{Extension, Router};
use http::StatusCode;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::base::external_url::{PATH_PROBLEM, path_prefix};
use crate::identity::tls::Accepted;
use crate::state::AppState;
use listener::serve_listener;
use loading::Loading;
use openapi::Document;
use operation::Operation;
use policy::Policies;
use problem::Problem;

/// Maximum size of a request body.
const MAX_BODY_BYTES: usize = 64 << 10;

type Shared = State<Arc<AppState>>;

#[cfg(any(test, feature = "fuzzing"))]
pub use fuzzing::body;

/// Time limit for reading a request body. It allows [`MAX_BODY_BYTES`] even on a slow link.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Serves the API until `shutdown` is cancelled, then finishes the requests in progress.
///
/// `scrapers` delivers the connections of a separate metrics listener. If there is one,
/// `open_metrics` applies only to that listener.
///
/// The routes of `ui` are served beside the API. They share its load shedding, body limits and
/// default response headers, but not its authentication: each must check access itself.
/// `needs_monitors` selects those of them that wait while a new leader loads.
pub(crate) async fn serve(
    state: Arc<AppState>,
    incoming: mpsc::Receiver<Accepted>,
    scrapers: Option<mpsc::Receiver<Accepted>>,
    open_metrics: bool,
    (ui, needs_monitors): (Router, fn(&str) -> bool),
    shutdown: CancellationToken,
) {
    let loading = Loading {
        status: state.monitors.status.clone(),
        shutdown: shutdown.clone(),
        needs_monitors,
    };
    let operations = routes::operations(open_metrics && scrapers.is_none());
    let api = router(
        Arc::clone(&state),
        loading.clone(),
        operations,
        ui.merge(mcp::router(Arc::clone(&state)))
            .merge(downloads::router(Arc::clone(&state))),
        "no such resource; API paths start with /api/v1, and the MCP endpoint is /mcp",
    );
    let api = names::divide(&state, api);
    let access = &state.clients.access;
    let metrics = async {
        let Some(scrapers) = scrapers else { return };
        let mut operations = routes::operations(open_metrics);
        operations.retain(|operation| operation.path == "/metrics");
        let metrics = router(
            Arc::clone(&state),
            loading,
            operations,
            Router::new(),
            "this port serves only /metrics; the API is on the --http-listen address",
        );
        serve_listener(access, metrics, scrapers, &shutdown).await;
    };
    tokio::join!(serve_listener(access, api, incoming, &shutdown), metrics);
}

/// Builds a router for `operations` and `ui`. Any other path returns 404 with `not_found` as the
/// detail.
fn router(
    state: Arc<AppState>,
    loading: Loading,
    operations: Vec<Operation>,
    ui: Router,
    not_found: &'static str,
) -> Router {
    let prefix = state
        .features
        .ui
        .external_url
        .as_ref()
        .and_then(path_prefix)
        .map(|it| format!("{it}/"));
    let not_found = move |uri: http::Uri| {
        let has_prefix = prefix
            .as_ref()
            .is_some_and(|it| format!("{}/", uri.path()).starts_with(it));
        let detail = if has_prefix { PATH_PROBLEM } else { not_found };
        std::future::ready(Problem::new(StatusCode::NOT_FOUND, "not-found", detail))
    };
    let policies = Policies::new(&operations);
    let (mut guarded, mut public) = (Router::new(), Router::new());
    for operation in &operations {
        let routes = if operation.scope().is_none() {
            &mut public
        } else {
            &mut guarded
        };
        *routes = std::mem::take(routes).route(operation.path, operation.handler.clone());
    }
    let guard = axum::middleware::from_fn_with_state(Arc::clone(&state), keys::guard);
    let access = Arc::clone(&state.clients.access);
    let anonymous = axum::middleware::from_fn_with_state(access, load_shedding::limit_anonymous);
    let public = public.method_not_allowed_fallback(wrong_method);
    let access = Arc::clone(&state.clients.access);
    let admit = axum::middleware::from_fn_with_state(access, load_shedding::admit);
    guarded
        .method_not_allowed_fallback(wrong_method)
        .layer(guard)
        .merge(public.layer(anonymous))
        .merge(ui.with_state(()))
        .fallback(not_found)
        .layer(Extension(Document::new(operations)))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(axum::middleware::map_request(body::with_timeout))
        .layer(admit)
        .layer(axum::middleware::from_fn_with_state(loading, loading::wait))
        .layer(axum::middleware::map_request_with_state(
            policies,
            policy::attach,
        ))
        .layer(axum::middleware::map_response(headers::add_security))
        .with_state(state)
}

async fn wrong_method() -> Problem {
    let detail = "the resource does not support this method";
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "method-not-allowed", detail)
}
