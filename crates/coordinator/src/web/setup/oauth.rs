//! A person's login to a monitor's server. The tokens stay in memory until a form saves them, and the
//! browser holds only an ID that is useless in another session.

mod again;
mod callback;
mod choices;
mod client_document;
mod pending;

use std::sync::Arc;

use auth::{UserTokens, removable_scopes};
use axum::Router;
use axum::routing::get;
use http::StatusCode;
use model::MonitorDefinition;

use crate::credentials::user_login::LoginClient;
use crate::web::Web;
use crate::web::failure::Failure;
use crate::web::form::Form;
use crate::web::visit::{Page, Visit};
pub(super) use choices::option_fields;
pub(in crate::web) use client_document::client_document;
pub(super) use pending::Claim;
pub(in crate::web) use pending::PendingLogins;

pub(in crate::web) const CALLBACK_PATH: &str = "/ui/oauth/callback";
/// The action that begins a login, the kind of credential, and the field with a login's ID.
pub(super) const LOGIN: &str = "login";

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route(CALLBACK_PATH, get(callback::receive).post(callback::paste))
        .route(
            "/ui/monitors/{name}/login",
            get(again::log_in).post(again::log_in),
        )
}

pub(in crate::web) fn unknown_login() -> Failure {
    let detail = "This login has already been used, has expired or began in another browser, so nothing \
                  was stored. A restart of the coordinator also ends it. Log in to the server again.";
    Failure::bad_request(detail)
}

fn failure(problem: &str) -> Failure {
    Failure::new(
        StatusCode::UNPROCESSABLE_ENTITY,
        format!("The login failed, and nothing was stored: {problem}."),
    )
}

/// Sends the browser to the server's login, which repeats `previous` unless the form has other choices.
/// The key must be allowed to save `spec`.
pub(super) async fn begin(
    form: &Form<'_>,
    spec: &MonitorDefinition,
    previous: Option<&UserTokens>,
) -> Page {
    let visit = form.visit;
    let plan = choices::read(form, previous)?;
    // A client that is used again is registered with the callback of its first login.
    let registered = previous.and_then(|tokens| tokens.settings.own_callback.as_deref());
    let registered =
        registered.filter(|_| plan.request.client.is_some() && !choices::names_client(form));

    // OAuth 2.1 §1.5 allows plain HTTP only on loopback.
    let own = format!("{}{CALLBACK_PATH}", visit.base_url);
    let is_secure = own
        .parse()
        .is_ok_and(|url| auth::place::is_secure_transport(&url));
    let callback =
        registered.or((is_secure && !choices::needs_loopback(form)).then_some(own.as_str()));

    let dialer = &visit.state().features.ui.oauth_dialer;
    let begun = Box::pin(LoginClient::begin(dialer, spec, &plan, callback)).await;
    let (mut client, login) = begun.map_err(|error| failure(&choices::explain(&error)))?;
    client.uses_loopback |= callback != Some(own.as_str());

    let offered = Vec::from_iter(removable_scopes(&login).into_iter().map(str::to_owned));
    let pending = visit.web.logins.add(form, client, login)?;
    if plan.request.scope.is_none() && !offered.is_empty() {
        return callback::choose_scopes(visit, &pending, offered, None).await;
    }
    callback::hand_off(visit, &pending, None).await
}

/// Makes the return from a login act like the form that began it, sent with `action`.
pub(super) fn resume(visit: &mut Visit, path: &str, action: &str) -> Result<(), Failure> {
    if visit.is_submission() || !visit.query.has(LOGIN) {
        return Ok(());
    }
    let pending = visit.web.logins.by_id(visit, visit.query.get(LOGIN));
    let pending = pending
        .filter(|pending| pending.form_path == path)
        .ok_or_else(unknown_login)?;

    visit.form = pending.form_values.clone();
    visit.form.set(LOGIN, &pending.id);
    visit.form.set("action", action);
    Ok(())
}

/// Returns the tokens of the login that a form names, if it names one.
pub(super) async fn claim(form: &mut Form<'_>) -> Result<Option<Claim>, Failure> {
    if form.get(LOGIN).is_empty() {
        return Ok(None);
    }
    let pending = form.visit.web.logins.by_id(form.visit, form.get(LOGIN));
    let claim = match pending.filter(|pending| pending.form_path == form.content.action) {
        Some(pending) => pending.claim().await,
        None => Err(unknown_login()),
    };

    if claim.is_err() {
        form.values.set(LOGIN, "");
    }
    claim.map(Some)
}

/// Returns the tokens that a spec was saved with, unless they are hidden.
pub(super) fn tokens_in(spec: &MonitorDefinition) -> Option<UserTokens> {
    UserTokens::read(spec.authorization.as_ref()?.tokens.as_ref()?.expose()).ok()
}
