//! The session cookie, and middleware that requires a session and rejects forged forms.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Redirect, Response};
use cookie::{Cookie, CookieBuilder, SameSite};
use http::request::Parts;
use http::{HeaderMap, StatusCode, header};
use url::{Position, Url};

use super::client::{Client, with_query};
use super::failure::Failure;
use super::fields::Fields;
use super::setup::oauth;
use super::visit::Visit;
use super::{Web, login};
use crate::access::keys::{KeyProof, KeyRecord};
use crate::access::sessions::Lifetime;
use crate::api::sessions::{
    AuthError, ClientHost, authenticate, host, is_https, run_limited, ui_base_url,
};
use crate::base::clock::unix_ms;
use crate::base::token_hash;
use crate::state::AppState;

pub(super) const COOKIE: &str = "parallax_session";
pub(super) const LOGOUT_PATH: &str = "/ui/logout";

/// A session whose key has been verified for this request.
pub(super) struct Session {
    token: String,
    proof: KeyProof,
    pub(super) key: KeyRecord,
}

/// Returns the token in the session cookie.
pub(super) fn token(headers: &HeaderMap) -> Option<String> {
    cookie(headers, COOKIE)
}

/// Returns the value of a cookie.
pub(super) fn cookie(headers: &HeaderMap, name: &str) -> Option<String> {
    let lines = headers.get_all(header::COOKIE).iter();
    // The cookies of other applications on this host need not be ASCII.
    let lines = lines.map(|line| String::from_utf8_lossy(line.as_bytes()));
    let mut cookies = lines.flat_map(Cookie::split_parse).flatten();
    let cookie = cookies.find(|cookie| cookie.name() == name)?;
    Some(cookie.value().to_owned())
}

/// Returns the `Set-Cookie` value that stores a token, or that deletes the cookie.
pub(super) fn set_cookie(
    state: &AppState,
    request: &HeaderMap,
    session: Option<(&str, Lifetime)>,
) -> String {
    let (token, lifetime) =
        session.map_or(("", 0), |(token, it)| (token, it.as_ms().cast_signed()));
    ui_cookie(state, request, COOKIE, token)
        .max_age(cookie::time::Duration::milliseconds(lifetime))
        .to_string()
}

/// Starts a cookie that only the UI's own pages send.
pub(super) fn ui_cookie<'a>(
    state: &AppState,
    request: &HeaderMap,
    name: &'a str,
    value: &'a str,
) -> CookieBuilder<'a> {
    // A browser that bypasses the TLS proxy, as with a forwarded port, may drop a secure cookie.
    let origin = header_url(request, header::ORIGIN);
    let is_plain = origin.is_some_and(|origin| origin.scheme() == "http");
    Cookie::build((name, value))
        .path("/ui")
        .http_only(true)
        .same_site(SameSite::Lax)
        .secure(!is_plain && is_https(state, request))
}

/// Returns whether a session has this token, without verifying its key.
pub(super) fn exists(state: &AppState, token: &str) -> bool {
    let now_ms = unix_ms(telemetry::clock::wall());
    state.clients.sessions.find(token, now_ms).is_some()
}

/// Returns the request's session, or `None` if it has none.
pub(super) async fn current(
    state: &AppState,
    headers: &HeaderMap,
) -> Result<Option<Session>, Failure> {
    match token(headers) {
        Some(token) => find(state, token).await,
        None => Ok(None),
    }
}

/// Returns the session with this token, if there is one. Ends a session whose key is no longer valid.
pub(super) async fn find(state: &AppState, token: String) -> Result<Option<Session>, Failure> {
    let (sessions, now_ms) = (&state.clients.sessions, unix_ms(telemetry::clock::wall()));
    let Some(proof) = sessions.find(&token, now_ms) else {
        return Ok(None);
    };
    match authenticate(state, &proof).await {
        Ok(key) => Ok(Some(Session { token, proof, key })),
        Err(AuthError::Store(error)) => Err(error.into()),
        Err(_) => {
            sessions.end(&token).await;
            Ok(None)
        }
    }
}

/// Runs a request that has a session, and gives its handler a [`Visit`]. A request that can change
/// something must also come from one of the UI's own pages.
pub(super) async fn require(
    State(web): State<Arc<Web>>,
    request: Request,
    next: Next,
) -> Result<Response, Failure> {
    let (mut head, body) = request.into_parts();
    let Some(Session { token, proof, key }) = current(&web.state, &head.headers).await? else {
        return without_session(&web.state, &head);
    };
    // The store has the hash of the token itself, from which this value cannot be derived.
    let csrf_secret = format!("csrf {token}");
    let mut form = Fields::default();
    if !head.method.is_safe() {
        check_origin(&web.state, &head)?;
        form = Fields::of_body(body).await?;
        if !token_hash::verify(&csrf_secret, form.get("csrf")) {
            let detail = "The form is from an earlier session or another site, so nothing was \
                          changed. Go back, copy your text, reload the page and try again.";
            return Err(Failure::new(StatusCode::FORBIDDEN, detail));
        }
    }
    let key_id = proof.id.clone();
    let api = Client::new(web.api.clone(), proof, &head.extensions)
        .with(ClientHost(host(&head.uri, &head.headers)));
    let visit = Visit {
        web: Arc::clone(&web),
        api,
        key,
        csrf: token_hash::hash(&csrf_secret),
        base_url: browser_url(&web.state, &head),
        query: Fields::of_query(head.uri.query()),
        form,
        outcome: None,
        errors: Vec::new(),
        rejected_query: None,
        snoozes: Vec::new(),
    };
    head.extensions.insert(visit);
    let request = Request::from_parts(head, Body::empty());
    Ok(run_limited(&web.state.clients.access, &key_id, request, next).await)
}

/// Returns the origin that has the session's cookie. A forwarded port differs from `external-url`.
fn browser_url(state: &AppState, head: &Parts) -> String {
    match header_url(&head.headers, header::ORIGIN) {
        Some(url) if !head.method.is_safe() => url.origin().ascii_serialization(),
        Some(_) | None => ui_base_url(state, &head.uri, &head.headers),
    }
}

/// Leads to the login page, which returns to the requested page.
fn without_session(state: &AppState, head: &Parts) -> Result<Response, Failure> {
    if head.uri.path() == oauth::CALLBACK_PATH {
        return Err(oauth::unknown_login());
    }
    if head.method.is_safe() {
        let next = head.uri.path_and_query().map_or("", |next| next.as_str());
        let next = if next == "/ui" { "" } else { next };
        return Ok(Redirect::to(&with_query("/ui/login", &[("next", next)])).into_response());
    }
    if head.uri.path() == LOGOUT_PATH {
        return Ok(Redirect::to("/ui/login").into_response());
    }
    let referrer = header_url(&head.headers, header::REFERER);
    let next = referrer.as_ref().map(|url| &url[Position::BeforePath..]);
    let detail = "Your session has ended, so nothing was changed. To recover what you typed, go \
                  back and copy it before you log in.";
    let failure = Failure::new(StatusCode::UNAUTHORIZED, detail);
    login::retry(state, next.unwrap_or_default(), &failure)
}

fn header_url(headers: &HeaderMap, name: header::HeaderName) -> Option<Url> {
    headers.get(name)?.to_str().ok()?.parse().ok()
}

/// Rejects a form that a browser sent from another origin.
///
/// `Sec-Fetch-Site` is preferred, because it stays correct behind a proxy that rewrites `Host`.
/// Browsers omit it on plain HTTP. A client that sends neither header is not a browser.
pub(super) fn check_origin(state: &AppState, head: &Parts) -> Result<(), Failure> {
    let is_own = |origin: Url| {
        let external = state.features.ui.external_url.as_ref();
        let authority = &origin[Position::BeforeHost..Position::AfterPort];
        external.is_some_and(|url| url.origin() == origin.origin())
            || host(&head.uri, &head.headers).is_some_and(|host| host == authority)
    };
    let is_allowed = match head.headers.get("sec-fetch-site") {
        Some(site) => site == "same-origin" || site == "none",
        None if !head.headers.contains_key(header::ORIGIN) => true,
        None => header_url(&head.headers, header::ORIGIN).is_some_and(is_own),
    };
    if is_allowed {
        return Ok(());
    }
    let detail = "The form was sent from another site, so nothing was changed. If the \
                  coordinator is behind a proxy, set its external-url to the address in the browser.";
    Err(Failure::new(StatusCode::FORBIDDEN, detail))
}
