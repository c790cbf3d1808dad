//! The request handlers of the web UI. The `pages` crate renders the HTML.
//!
//! Handlers call the API's own router within this process, as the session's key (see [`client`]).
//! A page therefore shows only what that key could read, and a form has exactly the validation,
//! permission checks and audit entry of its API operation. The few direct reads are for data that
//! the API does not offer at an acceptable cost, and each applies the key's restriction itself.

mod ack;
mod assets;
mod audit;
mod bulk;
mod cache;
mod charts;
mod client;
mod deploys;
mod failure;
mod fields;
mod filters;
mod form;
mod incidents;
mod login;
mod manual;
mod mesh;
mod monitor;
mod once;
mod overview;
mod phases;
mod probes;
mod reports;
mod responses;
mod round_trips;
mod sealed;
mod session;
mod setup;
mod slos;
mod sso;
mod tool_lists;
mod visit;

use std::sync::Arc;

use api_types::CLIENT_DOCUMENT_PATH;
use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::Redirect;
use axum::routing::{any, get, post};
use http::StatusCode;
use pages::ManualIndex;
use tokio::sync::OnceCell;

use crate::access::sso::settings::CALLBACK_PATH;
use crate::api::sessions::{in_process_router, limit_anonymous};
use crate::state::AppState;
use failure::Failure;
use once::Tie;

/// What the handlers of the web UI share.
#[derive(Debug)]
struct Web {
    state: Arc<AppState>,
    api: Router,
    overview: overview::Caches,
    coverage: setup::coverage::WarningCache,
    charts: charts::ChartCache,
    probes: probes::ProbeCache,
    logins: setup::oauth::PendingLogins,
    submissions: once::Submissions,
    /// The first search builds it.
    manual: OnceCell<ManualIndex>,
}

/// Returns the routes of the web UI, which the API's listener serves without requiring an API key.
pub(crate) fn router(state: Arc<AppState>) -> Router {
    let anonymous = from_fn_with_state(Arc::clone(&state.clients.access), limit_anonymous);
    let web = Arc::new(Web {
        api: in_process_router(Arc::clone(&state)),
        state,
        overview: overview::Caches::default(),
        coverage: setup::coverage::WarningCache::default(),
        charts: charts::ChartCache::default(),
        probes: probes::ProbeCache::default(),
        logins: setup::oauth::PendingLogins::default(),
        submissions: once::Submissions::default(),
        manual: OnceCell::new(),
    });
    let once = |tie| from_fn_with_state((Arc::clone(&web), tie), once::guard);
    let open = Router::new()
        .route("/ui/login", get(login::show).post(login::submit))
        .route(
            "/ui/invitation",
            get(login::invitation::show).post(login::invitation::submit),
        )
        .route("/ui/ack", get(ack::show).post(ack::submit))
        .route("/ui/sso", get(sso::begin))
        .route(CLIENT_DOCUMENT_PATH, get(setup::oauth::client_document))
        .route(CALLBACK_PATH, get(sso::finish))
        .route_layer(from_fn(once::mark))
        .route_layer(once(Tie::Visitor))
        .route_layer(anonymous);
    session_routes()
        .route_layer(from_fn(once::mark))
        .route_layer(from_fn_with_state(Arc::clone(&web), session::require))
        .route_layer(once(Tie::Session))
        .route("/", get(Redirect::to("/ui")))
        .route("/ui/", get(Redirect::to("/ui")))
        .merge(open)
        .route_layer(from_fn(responses::finish))
        .merge(assets::routes())
        .with_state(web)
}

/// Returns `false` for the routes that a person needs in order to acknowledge a page, which work
/// while a new leader loads the monitors.
pub(crate) fn needs_monitors(route: &str) -> bool {
    let is_asset = pages::ASSETS.iter().any(|asset| asset.path == route);
    !is_asset
        && !matches!(
            route,
            "/ui/ack" | "/ui/incidents/{id}/ack" | "/ui/login" | "/ui/sso" | CALLBACK_PATH
        )
}

/// Returns the routes that need a session.
fn session_routes() -> Router<Arc<Web>> {
    let not_found = Failure::new(StatusCode::NOT_FOUND, "There is no page at this address.");
    let with_filters = Router::new()
        .route("/ui/monitors/{name}", get(monitor::show))
        .route("/ui/incidents", get(incidents::list))
        .route("/ui/deploys", get(deploys::list))
        .route("/ui/slos/{name}", get(slos::show))
        .route("/ui/report", get(reports::uptime))
        .route("/ui/monitors/{name}/past", get(reports::past_status))
        .route("/ui/audit", get(audit::show))
        .route_layer(from_fn(filters::keep_form));
    Router::new()
        .route("/ui", get(overview::show))
        .merge(with_filters)
        .route("/ui/bulk", get(Redirect::to("/ui")).post(bulk::submit))
        .route(session::LOGOUT_PATH, post(login::log_out))
        .merge(setup::routes())
        .route("/ui/monitors/{name}/pause", post(monitor::pause))
        .route("/ui/monitors/{name}/resume", post(monitor::resume))
        .route("/ui/monitors/{name}/approve", post(monitor::approve))
        .route("/ui/monitors/{name}/probe", post(monitor::probe))
        .route("/ui/monitors/{name}/traces", post(monitor::trace))
        .route("/ui/incidents/{id}", get(incidents::show))
        .route("/ui/incidents/{id}/ack", post(incidents::acknowledge))
        .route("/ui/incidents/{id}/notes", post(incidents::note))
        .route("/ui/incidents/{id}/resolve", post(incidents::resolve))
        .route("/ui/deploys/{id}", get(deploys::show))
        .route("/ui/gates/{id}", get(deploys::show_gate))
        .route("/ui/gates/{id}/override", post(deploys::override_gate))
        .route("/ui/slos", get(slos::list))
        .route("/ui/slos/{name}/report.csv", get(slos::report))
        .route("/ui/report.csv", get(reports::csv))
        .route("/ui/manual", get(manual::index))
        .route("/ui/manual/{*path}", get(manual::show))
        .route("/ui/mesh", get(mesh::show))
        .route("/ui/channels/{name}/test", post(mesh::test_channel))
        .route("/ui/deliveries/{id}/retry", post(mesh::retry))
        .route("/ui/{*rest}", any(not_found))
}
