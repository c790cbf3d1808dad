//! Logging in with an API key or a single-use link, and logging out.

pub(super) mod invitation;

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::{Html, IntoResponse as _, Redirect, Response};
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode, header};
use pages::{LoginPage, Template as _};
use url::{Position, Url};

use super::client::with_query;
use super::failure::Failure;
use super::fields::Fields;
use super::{Web, session};
use crate::access::audit::{Entry, SESSION_ACTION};
use crate::access::callers::ClientAddress;
use crate::access::keys::KeyProof;
use crate::access::sessions::Lifetime;
use crate::api::sessions::{AuthError, authenticate, check_rate, reject};
use crate::base::clock::unix_ms;
use crate::state::AppState;

const INVALID_LINK: &str = "This link has expired or has already been used. Run `parallax ui` for \
                            a new one, or paste an API key.";

/// Shows the login form, or handles a single-use link.
pub(super) async fn show(State(web): State<Arc<Web>>, head: Parts) -> Result<Response, Failure> {
    let query = Fields::of_query(head.uri.query());
    let (token, next) = (query.get("token"), safe_next(query.get("next")));
    let has_session = session::current(&web.state, &head.headers).await?.is_some();
    if token.is_empty() && has_session {
        return Ok(Redirect::to(&next).into_response());
    }
    if token.is_empty() || needs_confirmation(&head, has_session) {
        let page = LoginPage {
            next: &next,
            error: None,
            token: Some(token).filter(|token| !token.is_empty()),
            sso_url: None,
        };
        return Ok(render(&web.state, page, false)?.into_response());
    }
    match log_in(&web.state, &head, Credential::Link(token), &next).await {
        // The browser has probably used this link already.
        Err(_) if has_session => Ok(Redirect::to(&next).into_response()),
        result => result.or_else(|failure| retry(&web.state, &next, &failure)),
    }
}

/// Returns whether a link may be used only after the user presses a button.
///
/// Link previewers and prefetches must not use up a link, and they do not announce a navigation
/// (W3C Fetch Metadata). Another site must not replace a session without the user's consent.
fn needs_confirmation(head: &Parts, has_session: bool) -> bool {
    let is = |name: &str, value: &str| head.headers.get(name).is_some_and(|found| found == value);
    let is_navigation = head.method == Method::GET
        && is("sec-fetch-mode", "navigate")
        && is("sec-fetch-dest", "document")
        && !head.headers.contains_key("sec-purpose");
    !is_navigation || (has_session && !is("sec-fetch-site", "none"))
}

pub(super) async fn submit(
    State(web): State<Arc<Web>>,
    request: Request,
) -> Result<Response, Failure> {
    let (head, body) = request.into_parts();
    session::check_origin(&web.state, &head)?;
    let form = Fields::of_body(body).await?;
    let credential = match form.get("token") {
        "" => Credential::Key(form.get("key"), lifetime(&form)),
        token => Credential::Link(token),
    };
    let next = safe_next(form.get("next"));
    let result = log_in(&web.state, &head, credential, &next).await;
    result.or_else(|failure| retry(&web.state, &next, &failure))
}

pub(super) async fn log_out(State(web): State<Arc<Web>>, headers: HeaderMap) -> Response {
    if let Some(token) = session::token(&headers) {
        web.state.clients.sessions.end(&token).await;
    }
    let cookie = session::set_cookie(&web.state, &headers, None);
    ([(header::SET_COOKIE, cookie)], Redirect::to("/ui/login")).into_response()
}

/// Returns the client's IP address.
pub(super) fn address(head: &Parts) -> IpAddr {
    let found = head.extensions.get::<ClientAddress>();
    found.map_or(Ipv4Addr::UNSPECIFIED.into(), |it| it.0)
}

/// Reads the checkbox "Stay logged in".
fn lifetime(form: &Fields) -> Lifetime {
    if form.has("stay") {
        Lifetime::Long
    } else {
        Lifetime::Short
    }
}

#[derive(Clone, Copy)]
enum Credential<'a> {
    Key(&'a str, Lifetime),
    Link(&'a str),
}

/// Logs in with a key or a link. A failure is counted and audited like that of an API request.
async fn log_in(
    state: &AppState,
    head: &Parts,
    credential: Credential<'_>,
    next: &str,
) -> Result<Response, Failure> {
    let address = address(head);
    let (sessions, now_ms) = (&state.clients.sessions, unix_ms(telemetry::clock::wall()));
    let (proof, lifetime) = match credential {
        Credential::Key(key, lifetime) => (KeyProof::of_key(key), lifetime),
        Credential::Link(token) => (sessions.redeem_link(token, now_ms), Lifetime::Short),
    };
    let Some(proof) = proof else {
        let mut failure =
            Failure::of_response(reject(state, address, AuthError::Unknown(None))).await;
        if failure.status == StatusCode::UNAUTHORIZED {
            failure.detail = match credential {
                Credential::Key(..) => "This is not an API key. Keys start with plxk_.".to_owned(),
                Credential::Link(_) => INVALID_LINK.to_owned(),
            };
        }
        return Err(failure);
    };
    let key = match authenticate(state, &proof).await {
        Ok(key) => key,
        Err(error) => return Err(Failure::of_response(reject(state, address, error)).await),
    };
    if let Some(response) = check_rate(&state.clients.access, &proof.id) {
        return Err(Failure::of_response(response).await);
    }
    let cookie = start_session(state, head, proof, (key.name, None), lifetime).await?;
    Ok((cookie, Redirect::to(next)).into_response())
}

/// Starts a session that replaces the browser's current one. Returns its cookie.
pub(super) async fn start_session(
    state: &AppState,
    head: &Parts,
    proof: KeyProof,
    (name, subject): (String, Option<String>),
    lifetime: Lifetime,
) -> Result<[(header::HeaderName, String); 1], Failure> {
    let (sessions, now_ms) = (&state.clients.sessions, unix_ms(telemetry::clock::wall()));
    let entry = Entry {
        key: Some(proof.id.clone()),
        actor: Some(name),
        target: subject,
        ..Entry::new(
            address(head),
            SESSION_ACTION,
            StatusCode::SEE_OTHER.as_u16(),
        )
    };
    if let Some(previous) = session::token(&head.headers) {
        sessions.end(&previous).await;
    }
    let token = sessions.start(proof, lifetime, now_ms).await;
    let token = token.map_err(Failure::internal)?;
    state.clients.audit.record(&state.store, entry).await;
    let cookie = session::set_cookie(state, &head.headers, Some((&token, lifetime)));
    Ok([(header::SET_COOKIE, cookie)])
}

/// Renders the login form. `is_other_account` makes the issuer ask who is logging in.
fn render(
    state: &AppState,
    page: LoginPage<'_>,
    is_other_account: bool,
) -> Result<Html<String>, Failure> {
    let ui = &state.features.ui;
    // The login's cookie must belong to the host to which the issuer redirects.
    let sso_url = match ui
        .external_url
        .as_ref()
        .filter(|_| ui.sso.is_some() && page.token.is_none())
    {
        Some(base) => {
            let path = format!("{}/ui/sso", base.as_str().trim_end_matches('/'));
            let prompt = if is_other_account { "login" } else { "" };
            Some(with_query(
                &path,
                &[("next", page.next), ("prompt", prompt)],
            ))
        }
        None => None,
    };
    let sso_url = sso_url.as_deref();
    LoginPage { sso_url, ..page }
        .render()
        .map(Html)
        .map_err(Failure::internal)
}

/// Shows the login form with an error.
pub(super) fn retry(state: &AppState, next: &str, failure: &Failure) -> Result<Response, Failure> {
    let page = LoginPage {
        next: &safe_next(next),
        error: Some(&failure.message()),
        token: None,
        sso_url: None,
    };
    let html = render(state, page, failure.status == StatusCode::FORBIDDEN)?;
    let delay = failure.retry_after.clone();
    let retry_after = delay.map(|delay| [(header::RETRY_AFTER, delay)]);
    Ok((failure.status, retry_after, html).into_response())
}

/// Returns the page to open after logging in: `next` if it is a page of the UI, or the overview.
/// The path is checked after normalization, as a browser would resolve it.
pub(super) fn safe_next(next: &str) -> String {
    let url = Url::parse(&format!("http://ui{next}")).ok().filter(|url| {
        let path = url.path();
        next.starts_with('/')
            && (path == "/ui" || path.starts_with("/ui/"))
            && !path.starts_with("/ui/sso")
            && !["/ui/login", "/ui/logout"].contains(&path)
    });
    url.map_or_else(
        || "/ui".to_owned(),
        |url| url[Position::BeforePath..].to_owned(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_stays_within_the_ui() {
        for page in ["/ui/incidents/42", "/ui?q=a%20b&page=2", "/ui/mesh#peers"] {
            assert_eq!(safe_next(page), page);
        }
        for other in [
            "",
            "https://other.invalid/ui",
            "//other.invalid/ui",
            "/\\other.invalid/ui",
            "@other.invalid/ui/mesh",
            "/ui/../metrics",
            "/ui/%2e%2e//other.invalid",
            "/uix",
            "/ui/login?token=x",
        ] {
            assert_eq!(safe_next(other), "/ui", "{other}");
        }
        assert_eq!(safe_next("/ui/a\r\nb: é"), "/ui/ab:%20%C3%A9");
    }
}
