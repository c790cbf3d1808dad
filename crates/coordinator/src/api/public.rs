//! Serves status pages, on `public-listen` and at their domains.
//!
//! Its handlers have no access to [`AppState`], and its errors repeat nothing from the request.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::Router;
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use http::StatusCode;
use http::header::{self, HeaderMap};
use http::uri::Authority;
use resource::{Resource, StatusPageSpec};
use serde::Deserialize;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::connection::Peer;
use super::headers::{elements, is_not_modified};
use super::{headers, names, serve_listener};
use crate::access::callers::{Access, ShedReason};
use crate::access::response_buffer::ResponseBuffer;
use crate::identity::tls::Accepted;
use crate::state::AppState;
use crate::status_pages::{File, MAX_AGE, StatusPages};

/// Maximum number of requests in progress. They accumulate only while a page is being built.
const MAX_REQUESTS: usize = 4096;
/// Time limit for producing a response.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const CONTENT_SECURITY_POLICY: &str = "default-src 'self'; base-uri 'none'; form-action 'none'";

/// The state of the public handlers. Its limits are separate from those of the API.
struct Public {
    pages: Arc<StatusPages>,
    /// Counts the requests that are shed.
    access: Arc<Access>,
    requests: Semaphore,
    unread: ResponseBuffer,
}

/// The parameters of a route. Without `name`, the host selects the page.
#[derive(Deserialize)]
struct Target {
    name: Option<String>,
    path: Option<String>,
}

/// Returns the routes of the status pages.
pub(super) fn router(state: &AppState) -> Router {
    let public = Public {
        pages: Arc::clone(&state.features.status_pages),
        access: Arc::clone(&state.clients.access),
        requests: Semaphore::new(MAX_REQUESTS),
        unread: ResponseBuffer::for_anonymous(),
    };
    Router::new()
        .route("/", get(handle))
        .route("/{*path}", get(handle))
        .route("/status/{name}", get(handle))
        .route("/status/{name}/", get(handle))
        .route("/status/{name}/{*path}", get(handle))
        .layer(axum::middleware::from_fn(names::apply_tls_name))
        .layer(axum::middleware::map_response(headers::add_security))
        .with_state(Arc::new(public))
}

/// Serves status pages until `shutdown` is cancelled, then finishes the requests in progress.
///
/// The connections are served on one thread of their own. A flood of requests therefore uses at
/// most one core, and does not queue ahead of evaluation or the API.
pub(crate) async fn serve(
    state: Arc<AppState>,
    incoming: mpsc::Receiver<Accepted>,
) -> anyhow::Result<()> {
    let router = router(&state);
    let (done, finished) = oneshot::channel();
    let aborted = CancellationToken::new();
    let _abort_on_drop = aborted.clone().drop_guard();
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let result = runtime.map(|runtime| {
            let serving = serve_listener(&state.clients.access, router, incoming, &state.shutdown);
            runtime.block_on(aborted.run_until_cancelled(serving));
        });
        drop(state);
        // The receiver is gone if the task was aborted.
        let _ = done.send(result);
    };
    let thread = std::thread::Builder::new().name("status-pages".to_owned());
    thread.spawn(run).context("starting the thread")?;
    Ok(finished.await.context("the thread panicked")??)
}

async fn handle(
    State(public): State<Arc<Public>>,
    target: Result<Path<Target>, PathRejection>,
    request: Request,
) -> Response {
    let (request, _) = request.into_parts();
    let Ok(Path(target)) = target else {
        return not_found();
    };
    let page = match &target.name {
        Some(name) => public.pages.named(name),
        None => host(&request).and_then(|host| public.pages.at_domain(host.host())),
    };
    // `public-listen` may be private, so the shared port serves only pages that have a public name.
    let is_shared = request.headers.contains_key(names::SHARED_PORT);
    let Some(page) = page.filter(|page| !is_shared || public.pages.shared_url(page).is_some())
    else {
        return not_found();
    };
    let Ok(_permit) = public.requests.try_acquire() else {
        public.access.record_shed(ShedReason::Overload);
        return unavailable();
    };
    let path = target
        .path
        .or_else(|| request.uri.path().ends_with('/').then(String::new));
    let response = respond(&public, &page, path.as_deref(), &request.headers);
    let Ok(response) = tokio::time::timeout(REQUEST_TIMEOUT, response).await else {
        public.access.record_shed(ShedReason::Timeout);
        return unavailable();
    };
    let close = request
        .extensions
        .get::<Peer>()
        .map(|peer| peer.close.clone());
    let reserved = public
        .unread
        .reserve(response, &close.unwrap_or_default())
        .await;
    reserved.unwrap_or_else(|| {
        public.access.record_shed(ShedReason::Overload);
        unavailable()
    })
}

/// Responds with the file at `path` below a page, or with the page itself.
async fn respond(
    public: &Public,
    page: &Arc<Resource<StatusPageSpec>>,
    path: Option<&str>,
    request: &HeaderMap,
) -> Response {
    let Some(files) = public.pages.files(page).await else {
        return unavailable();
    };
    match path.map_or(Some(&files.html), |path| files.below(path)) {
        Some(file) => send(
            file,
            files.built_at.elapsed(),
            &page.spec.frame_ancestors,
            request,
        ),
        None => not_found(),
    }
}

fn host(request: &http::request::Parts) -> Option<Authority> {
    let header = || {
        request
            .headers
            .get(header::HOST)?
            .as_bytes()
            .try_into()
            .ok()
    };
    request.uri.authority().cloned().or_else(header)
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    elements(request, header::ACCEPT_ENCODING).any(|element| {
        let (coding, weight) = element.split_once(';').unwrap_or((element, ""));
        let weight = weight
            .split_once('=')
            .and_then(|(_, q)| q.parse::<f32>().ok());
        coding.trim().eq_ignore_ascii_case("gzip") && weight.is_none_or(|q| q > 0.0)
    })
}

/// Builds the response for a file that was rendered `age` ago.
fn send(file: &File, age: Duration, ancestors: &[String], request: &HeaderMap) -> Response {
    // `If-None-Match` uses the weak comparison (RFC 9110, section 13.1.2).
    let content_type = (header::CONTENT_TYPE, file.content_type);
    let mut response = if is_not_modified(request, &file.etag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else if let Some(gzip) = file.gzip.as_ref().filter(|_| accepts_gzip(request)) {
        (
            [content_type, (header::CONTENT_ENCODING, "gzip")],
            gzip.clone(),
        )
            .into_response()
    } else {
        ([content_type], file.body.clone()).into_response()
    };
    let sources = if ancestors.is_empty() {
        "'none'".to_owned()
    } else {
        response.extensions_mut().insert(headers::Embeddable);
        ancestors.join(" ")
    };
    let policy = format!("{CONTENT_SECURITY_POLICY}; frame-ancestors {sources}");
    let cache_control = format!("public, max-age={}", MAX_AGE.as_secs());
    let headers = [
        (header::CACHE_CONTROL, &*cache_control),
        (header::ETAG, &file.etag),
        (header::VARY, "accept-encoding"),
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*"),
        (header::CONTENT_SECURITY_POLICY, &policy),
    ];
    for (name, value) in headers {
        if let Ok(value) = model::header::value(value) {
            response.headers_mut().insert(name, value);
        }
    }
    // Caches subtract the age, so that their copy is never older than `MAX_AGE` either.
    response
        .headers_mut()
        .insert(header::AGE, age.as_secs().into());
    response
}

fn not_found() -> Response {
    (
        StatusCode::NOT_FOUND,
        "There is no status page at this address.\n",
    )
        .into_response()
}

pub(super) fn unavailable() -> Response {
    let text = "The status page is temporarily unavailable. Try again shortly.\n";
    (
        StatusCode::SERVICE_UNAVAILABLE,
        [(header::RETRY_AFTER, "5")],
        text,
    )
        .into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 9110, section 12.5.3.
    #[test]
    fn gzip_must_be_listed_with_a_positive_weight() {
        for (value, expected) in [
            ("br, GZIP", true),
            ("gzip; q=0.5", true),
            ("gzip;q=0", false),
            ("br", false),
        ] {
            let headers = HeaderMap::from_iter([(
                header::ACCEPT_ENCODING,
                http::HeaderValue::from_static(value),
            )]);
            assert_eq!(accepts_gzip(&headers), expected, "{value}");
        }
    }
}
