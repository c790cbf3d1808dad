//! The API's side of web sessions: login links, and the access that the web UI has to the API.

use std::sync::Arc;

use api_types::Time;
use api_types::sessions::LoginLink;
use axum::extract::{FromRequestParts, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use axum::{Extension, Json, Router};
use http::uri::Authority;
use http::{HeaderMap, StatusCode, Uri, header};

use super::connection::Peer;
use super::load_shedding::{rate_limited, reserve_buffer};
use super::policy::{self, Policies};
use super::problem::Problem;
use super::{Shared, keys, routes};
use crate::access::callers::Access;
use crate::access::keys::KeyProof;
use crate::base::clock::unix_ms;
use crate::state::AppState;

pub(crate) use super::evidence::{missed_record, probe_record};
pub(crate) use super::history::{Aggregate, ByRegion, summary};
pub(crate) use super::keys::{AuthError, authenticate, reject};
pub(crate) use super::load_shedding::limit_anonymous;
pub(crate) use super::scraping::{accepts_gzip, compress};

pub(super) async fn create_link(
    State(state): Shared,
    Extension(key): Extension<KeyProof>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<(StatusCode, Json<LoginLink>), Problem> {
    let base = base_url(&state, &uri, &headers)?;
    let link = state
        .clients
        .sessions
        .create_link(key, unix_ms(telemetry::clock::wall()));
    let (token, expiry) = link.map_err(|error| Problem::internal(error.to_string()))?;
    let link = LoginLink {
        url: format!("{base}/ui/login?token={token}"),
        expires_at: Time::from_unix_ms(expiry),
    };
    Ok((StatusCode::CREATED, Json(link)))
}

/// Returns the URL at which clients reach the API, without a final slash.
pub(super) fn base_url(
    state: &AppState,
    uri: &Uri,
    headers: &HeaderMap,
) -> Result<String, Problem> {
    Ok(
        match (&state.features.ui.external_url, host(uri, headers)) {
            (Some(url), _) => url.as_str().trim_end_matches('/').to_owned(),
            (None, Some(host)) if is_https(state, headers) => format!("https://{host}"),
            (None, Some(host)) => format!("http://{host}"),
            (None, None) => {
                let detail = "Host: the header is missing or invalid; send it, or start the \
                          coordinator with --external-url";
                return Err(Problem::new(StatusCode::BAD_REQUEST, "host", detail));
            }
        },
    )
}

/// Like [`base_url`], but empty if the request has no host.
pub(crate) fn ui_base_url(state: &AppState, uri: &Uri, headers: &HeaderMap) -> String {
    base_url(state, uri, headers).unwrap_or_default()
}

/// Returns the host and port to which the client sent a request.
pub(crate) fn host(uri: &Uri, headers: &HeaderMap) -> Option<Authority> {
    let from_header = || headers.get(header::HOST)?.to_str().ok()?.parse().ok();
    uri.authority().cloned().or_else(from_header)
}

/// The host at which a client reached the coordinator. The web UI passes on its browser's.
#[derive(Debug, Clone)]
pub(crate) struct ClientHost(pub(crate) Option<Authority>);

impl<S: Sync> FromRequestParts<S> for ClientHost {
    type Rejection = std::convert::Infallible;

    async fn from_request_parts(
        parts: &mut http::request::Parts,
        _: &S,
    ) -> Result<Self, Self::Rejection> {
        let of_browser = parts.extensions.get::<Self>().cloned();
        Ok(of_browser.unwrap_or_else(|| Self(host(&parts.uri, &parts.headers))))
    }
}

/// Returns whether clients use HTTPS. `X-Forwarded-Proto` needs no trusted proxy here, because a
/// forged value affects only the sender's own link and cookie.
pub(crate) fn is_https(state: &AppState, headers: &HeaderMap) -> bool {
    let ui = &state.features.ui;
    let external = ui.external_url.as_ref();
    let forwarded = headers.get("x-forwarded-proto");
    ui.has_tls
        || external.is_some_and(|url| url.scheme() == "https")
        || forwarded.is_some_and(|scheme| scheme == "https")
}

/// Returns the API's authenticated operations, for calls within this process.
///
/// A request names its key with a [`KeyProof`] extension, which no network client can set. It is
/// authorized, validated and audited like any other request. It does not count towards the key's
/// rate limit, because [`run_limited`] counts the page that needs it.
pub(crate) fn in_process_router(state: Arc<AppState>) -> Router {
    let mut operations = routes::operations(false);
    operations.retain(|operation| operation.scope().is_some());
    let attach =
        axum::middleware::map_request_with_state(Policies::new(&operations), policy::attach);
    let guard = axum::middleware::from_fn_with_state(Arc::clone(&state), keys::guard);
    let mut router = Router::new();
    for operation in operations {
        router = router.route(operation.path, operation.handler);
    }
    router
        .route_layer(guard)
        .route_layer(attach)
        .with_state(state)
}

/// Counts a request towards the rate limit of a key. Returns the response if it exceeds the limit.
pub(crate) fn check_rate(access: &Access, key_id: &str) -> Option<Response> {
    let limit = access.count_key_request(key_id, tokio::time::Instant::now().into_std());
    limit.is_exceeded.then(|| rate_limited(access, limit))
}

/// Runs a request within the rate limit of a key and the memory budget for unread responses.
pub(crate) async fn run_limited(
    access: &Access,
    key_id: &str,
    request: Request,
    next: Next,
) -> Response {
    if let Some(response) = check_rate(access, key_id) {
        return response;
    }
    let peer = request.extensions().get::<Peer>();
    let close = peer.map(|peer| peer.close.clone());
    let response = next.run(request).await;
    reserve_buffer(access, &access.response_buffer, response, close).await
}
