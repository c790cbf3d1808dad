//! The browser's side of single sign-on. A login in progress exists only in a cookie, so it survives a
//! restart and a change of leader.

use std::sync::Arc;

use auth::{LoginSecret, OpenIdError, Secret};
use axum::extract::State;
use axum::response::{AppendHeaders, IntoResponse as _, Redirect};
use cookie::{Cookie, SameSite};
use http::request::Parts;
use http::{StatusCode, header};

use super::client::encode;
use super::failure::Failure;
use super::fields::Fields;
use super::login::{address, retry, safe_next, start_session};
use super::visit::Page;
use super::{Web, session};
use crate::access::sessions::Lifetime;
use crate::access::sso::settings::CALLBACK_PATH;
use crate::access::sso::{Sso, explain};
use crate::api::sessions::is_https;
use crate::base::token_hash;
use crate::state::AppState;

/// How long a person has to log in at the issuer.
const LOGIN_MINUTES: i64 = 15;
/// A longer destination is dropped, so that the cookie stays within the limits of browsers.
const MAX_NEXT_BYTES: usize = 1000;

fn configured(state: &AppState) -> Result<&Sso, Failure> {
    let detail = "Single sign-on is not set up. Add [sso] to the coordinator's settings file.";
    state
        .features
        .ui
        .sso
        .as_ref()
        .ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, detail))
}

/// Each login has its own cookie, so that several tabs can log in at once.
fn cookie_name(oauth_state: &str) -> String {
    format!("parallax_login_{:.8}", token_hash::hash(oauth_state))
}

/// Returns the header that sets a login's cookie, or deletes it if `value` is empty.
fn set_cookie(
    state: &AppState,
    head: &Parts,
    name: &str,
    value: &str,
) -> AppendHeaders<[(header::HeaderName, String); 1]> {
    let minutes = if value.is_empty() { 0 } else { LOGIN_MINUTES };
    let cookie = Cookie::build((name, value))
        .path(CALLBACK_PATH)
        .http_only(true)
        .same_site(SameSite::Lax)
        .secure(is_https(state, &head.headers))
        .max_age(cookie::time::Duration::minutes(minutes));
    AppendHeaders([(header::SET_COOKIE, cookie.to_string())])
}

fn failure(error: &OpenIdError) -> Failure {
    tracing::warn!(problem = explain(error), "a single sign-on login failed");
    if let OpenIdError::Rejected(problem) | OpenIdError::Doubtful(problem) = error {
        return Failure::new(
            StatusCode::UNAUTHORIZED,
            format!("The login failed: {problem}. Log in again."),
        );
    }
    let detail = format!(
        "Single sign-on is unavailable. An API key still works. The cause: {}.",
        explain(error)
    );
    Failure::new(StatusCode::SERVICE_UNAVAILABLE, detail)
}

/// Sends the browser to the issuer.
pub(super) async fn begin(State(web): State<Arc<Web>>, head: Parts) -> Page {
    let (state, query) = (&web.state, Fields::of_query(head.uri.query()));
    let secret = LoginSecret(Secret::new(
        token_hash::new_secret().map_err(Failure::internal)?,
    ));
    let sso = configured(state)?;
    let mut url = match sso.begin(&secret).await {
        Ok(url) => url,
        Err(error) => return retry(state, query.get("next"), &failure(&error)),
    };
    if query.get("prompt") == "login" {
        url.query_pairs_mut()
            .append_pair("prompt", sso.account_prompt());
    }
    let next = Some(encode(query.get("next"))).filter(|it| it.len() <= MAX_NEXT_BYTES);
    let value = format!(
        "secret={}&next={}",
        secret.0.expose(),
        next.unwrap_or_default()
    );
    let cookie = set_cookie(state, &head, &cookie_name(&secret.state()), &value);
    Ok((cookie, Redirect::to(url.as_str())).into_response())
}

/// Receives the browser from the issuer.
pub(super) async fn finish(State(web): State<Arc<Web>>, head: Parts) -> Page {
    let (state, name) = (
        &web.state,
        cookie_name(Fields::of_query(head.uri.query()).get("state")),
    );
    let login = Fields::of_query(session::cookie(&head.headers, &name).as_deref());
    let next = safe_next(login.get("next"));
    let result = log_in(state, &head, login.get("secret"), &next).await;
    let response = result.or_else(|failure| retry(state, &next, &failure))?;
    Ok((set_cookie(state, &head, &name, ""), response).into_response())
}

async fn log_in(state: &AppState, head: &Parts, secret: &str, next: &str) -> Page {
    let sso = configured(state)?;
    let refuse = |id: Option<&str>, failure: Failure| {
        state
            .clients
            .audit
            .record_rejection(address(head), id, "login", failure.status.as_u16());
        failure
    };
    if secret.is_empty() {
        let detail = "This login has already been used, has expired or began in another browser. Log in again.";
        return Err(refuse(None, Failure::new(StatusCode::UNAUTHORIZED, detail)));
    }
    let person = sso
        .finish(
            &LoginSecret(Secret::new(secret)),
            head.uri.query().unwrap_or_default(),
        )
        .await;
    let person = person.map_err(|error| refuse(None, failure(&error)))?;
    let Some(proof) = person.proof else {
        let detail = format!(
            "{} has no access. Use another account, or ask an administrator to check your groups and sso.rules.",
            person.name
        );
        return Err(refuse(
            Some(&person.id),
            Failure::new(StatusCode::FORBIDDEN, detail),
        ));
    };
    // The issuer cannot end a session, so a long one would outlast a disabled account.
    let names = (person.name, Some(person.subject));
    let cookie = start_session(state, head, proof, names, Lifetime::Short).await?;
    Ok((cookie, Redirect::to(next)).into_response())
}
