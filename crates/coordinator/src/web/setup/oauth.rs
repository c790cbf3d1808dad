//! A person's login to a monitor's server. The tokens stay in memory until a form saves them, and the
//! browser holds only an ID that is useless in another session.

mod again;
mod callback;
mod pending;

use std::sync::Arc;

use auth::login::Request;
use auth::{Client, Proof, Secret, TokenSet};
use axum::Router;
use axum::routing::get;
use http::StatusCode;
use model::MonitorSpec;
use pages::internal::{Field, Input};

use crate::credentials::user_login::{LOOPBACK_CALLBACK, LoginClient};
use crate::web::Web;
use crate::web::failure::Failure;
use crate::web::form::{Form, field, options};
use crate::web::visit::{Page, Visit};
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

/// Returns the fields that few servers need.
pub(super) fn option_fields(visit: &Visit) -> [Field; 4] {
    let hint = format!(
        "Only if you have registered a client. Its callback is {}{CALLBACK_PATH}.",
        visit.base_url
    );
    let checks = options([
        ("loopback", "The server allows only a loopback callback"),
        ("consent", "Ask for consent, to get a refresh token"),
    ]);
    [
        field(
            "login_client_id",
            "ID of your own client",
            Input::Text,
            &hint,
        ),
        field(
            "login_client_secret",
            "Its secret",
            Input::Secret,
            "If it has one.",
        ),
        field("login_scope", "Scope of the login", Input::Text, "").with_default("Automatic"),
        field(
            "login_options",
            "If the login fails",
            Input::Checks(checks),
            &format!("The loopback callback is {LOOPBACK_CALLBACK}."),
        ),
    ]
}

/// Sends the browser to the server's login. The key must be allowed to save `spec`.
pub(super) async fn begin(form: &Form<'_>, spec: &MonitorSpec) -> Page {
    let visit = form.visit;
    let chosen = form.list("login_options");
    let secret = form.secret("login_client_secret")?;
    let proof = secret.map_or(Proof::Nothing, |secret| Proof::Secret(Secret::new(secret)));
    // A renewal must not get more rights than the first login.
    let first = tokens_in(spec);
    let request = Request {
        client: form.text("login_client_id").map(|id| Client { id, proof }),
        scope: form
            .text("login_scope")
            .or_else(|| first.as_ref()?.scope.clone()),
        resource: first.map(|tokens| tokens.resource),
        asks_consent: chosen.contains(&"consent"),
        ..Request::default()
    };

    // OAuth 2.1 §1.5 allows plain HTTP only on loopback.
    let own = format!("{}{CALLBACK_PATH}", visit.base_url);
    let is_secure = own
        .parse()
        .is_ok_and(|url| auth::place::is_secure_transport(&url));
    let callback = (is_secure && !chosen.contains(&"loopback")).then_some(own.as_str());

    let dialer = &visit.state().features.ui.oauth_dialer;
    let begun = Box::pin(LoginClient::begin(dialer, spec, &request, callback)).await;
    let (client, login) = begun.map_err(|refusal| failure(&refusal.detail))?;
    let pending = visit.web.logins.add(form, client, login)?;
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
pub(super) fn tokens_in(spec: &MonitorSpec) -> Option<TokenSet> {
    TokenSet::read(spec.authorization.as_ref()?.tokens.as_ref()?.expose()).ok()
}
