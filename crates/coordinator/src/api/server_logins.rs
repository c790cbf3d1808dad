//! Repeats a monitor's login for a client with a browser. The coordinator makes every other request,
//! so the login has the monitor's certificates and OAuth client, which the API never returns.

use api_types::{SavedServerLogin, ServerLogin, ServerLoginCallback, ServerLoginRequest};
use axum::Extension;
use axum::extract::State;
use http::{HeaderMap, StatusCode, Uri};
use model::Monitor;
use model::monitor::{FieldError, Grant, Secret};
use store::Store as _;
use url::Url;

use super::Shared;
use super::keys::Caller;
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem};
use super::sessions::ui_base_url;
use crate::credentials::CredentialUpdate;
use crate::credentials::api_logins::ApiLogin;
use crate::credentials::user_login::{LoginClient, LoginPlan, client_document_url, latest_login};
use crate::state::AppState;

pub(super) async fn begin(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(name): Id,
    (uri, headers): (Uri, HeaderMap),
    Json(request): Json<ServerLoginRequest>,
) -> Result<axum::Json<ServerLogin>, Problem> {
    let monitor = read_monitor(&state, &name).await?;
    if monitor
        .spec
        .authorization
        .as_ref()
        .is_none_or(|oauth| oauth.grant != Grant::TokenSet)
    {
        return Err(conflict("the monitor does not use a person's login"));
    }
    if !is_loopback(&request.callback) {
        let detail = "must be http://127.0.0.1:PORT/callback, or the same with localhost";
        return Err(Problem::fields(vec![FieldError::new("/callback", detail)]));
    }

    let previous = latest_login(&state.store, &monitor).await?;
    let mut plan = previous
        .as_ref()
        .map(LoginPlan::repeating)
        .unwrap_or_default();
    plan.document = client_document_url(&ui_base_url(&state, &uri, &headers));
    for planned in [&mut plan.request].into_iter().chain(&mut plan.fallback) {
        planned.asks_consent = request.consent;
        planned.scope = request.scope.clone().or(planned.scope.take());
    }
    let registered = previous.and_then(|tokens| tokens.settings.own_callback);
    let callback = match registered {
        Some(callback) if plan.request.client.is_some() => callback,
        Some(_) | None => request.callback,
    };
    if !is_loopback(&callback) {
        return Err(conflict(
            "the monitor's OAuth client returns to the web UI; log in again on the monitor's page",
        ));
    }

    let ui = &state.features.ui;
    let begun = Box::pin(LoginClient::begin(
        &ui.oauth_dialer,
        &monitor.spec,
        &plan,
        Some(&callback),
    ))
    .await;
    let (client, login) = begun.map_err(|error| failed(&error.refusal.detail))?;
    let url = login.url.to_string();
    let pending = ApiLogin {
        key: caller.as_str().to_owned(),
        generation: monitor.generation,
        client,
        login,
    };
    ui.api_logins.insert(monitor.id, pending);
    Ok(axum::Json(ServerLogin { url }))
}

pub(super) async fn finish(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(name): Id,
    Json(callback): Json<ServerLoginCallback>,
) -> Result<axum::Json<SavedServerLogin>, Problem> {
    let id = parse_id(&name)?;
    let pending = state.features.ui.api_logins.take(&id, caller.as_str());
    let pending = pending.ok_or_else(|| {
        conflict("this key has no login in progress for the monitor; begin another one")
    })?;

    let tokens = Box::pin(pending.client.finish(pending.login, &callback.query)).await;
    let tokens = tokens.map_err(|problem| failed(&problem))?;
    // An edit could have redirected the tokens.
    if read_monitor(&state, &name).await?.generation != pending.generation {
        return Err(conflict(
            "the monitor was edited during the login; begin another one",
        ));
    }

    let update = CredentialUpdate {
        tokens: Some(Secret::new(tokens.write().expose())),
        ..CredentialUpdate::default()
    };
    state.monitors.credentials.replace(id, update).await?;
    Ok(axum::Json(SavedServerLogin {
        issuer: model::text::line(&tokens.issuer, 160),
        is_renewable: tokens.refresh_token.is_some(),
    }))
}

async fn read_monitor(state: &AppState, name: &str) -> Result<Monitor, Problem> {
    let monitor = state.store.monitor(&parse_id(name)?).await?;
    monitor.ok_or_else(|| Problem::no_monitor(name))
}

fn is_loopback(callback: &str) -> bool {
    let url = callback.parse::<Url>();
    url.is_ok_and(|url| {
        url.scheme() == "http"
            && url.path() == "/callback"
            && matches!(url.host_str(), Some("127.0.0.1" | "localhost"))
    })
}

fn conflict(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "no-login", detail)
}

fn failed(problem: &str) -> Problem {
    let detail = format!("the login failed, and nothing was stored: {problem}");
    Problem::new(StatusCode::CONFLICT, "login-failed", detail)
}
