//! Keeps the API and the web UI away from the domains of status pages.

use axum::Router;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, StatusCode, Version, header};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;

use super::connection::Peer;
use super::public;
use crate::base::public_names::{PublicNames, is_same_host};
use crate::state::AppState;

/// Marks a visitor's request to `http-listen`, also on its way to a cluster's leader. It only hides
/// pages, so a client gains nothing by sending it.
pub(super) const SHARED_PORT: &str = "parallax-shared-port";
const YES: HeaderValue = HeaderValue::from_static("1");

/// Returns whether a request's target or any of its `Host` headers has a public name.
pub(super) fn is_public(names: &PublicNames, request: &Request) -> bool {
    let headers = request.headers().get_all(header::HOST).iter();
    let hosts = headers.filter_map(|value| value.to_str().ok()?.split(':').next());
    hosts
        .chain(request.uri().host())
        .any(|host| names.contains(host))
}

/// Returns a router that serves status pages at public names, and `private` at all others.
pub(super) fn divide(state: &AppState, private: Router) -> Router {
    let names = state.features.status_pages.public_names();
    let status = state.monitors.status.clone();
    let pages = TowerToHyperService::new(public::router(state));
    let private = TowerToHyperService::new(private);
    Router::new().fallback(move |mut request: Request| async move {
        if !is_public(&names, &request) {
            private.call(request).await
        } else if status.is_loaded() {
            request.headers_mut().insert(SHARED_PORT, YES);
            pages.call(request).await
        } else {
            // A new leader would show every monitor as unknown.
            Ok(public::unavailable())
        }
    })
}

/// Handles a request on a connection with a public TLS name. A browser that reuses the connection
/// for another name in the same certificate must open a new one (RFC 9113, section 9.1.1).
pub(super) async fn apply_tls_name(mut request: Request, next: Next) -> Response {
    let peer = request.extensions().get::<Peer>();
    if let Some(name) = peer.and_then(|peer| peer.public_name.as_deref()) {
        let is_other = |host| !is_same_host(host, name);
        if request.version() == Version::HTTP_2 && request.uri().host().is_some_and(is_other) {
            return StatusCode::MISDIRECTED_REQUEST.into_response();
        }
        request.headers_mut().insert(SHARED_PORT, YES);
    }
    next.run(request).await
}
