//! Handlers that create enrolment tokens and revoke agents.

use api_types::agents::{Token, TokenRequest};
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use model::monitor::{FieldError, is_id, label_problems};
use store::{Kind, Store as _};

use super::Shared;
use super::problem::{Id, Json, Problem};
use super::trust::require_agent;
use crate::access::audit::Target;
use crate::base::clock::unix_ms;
use crate::identity::roster::{self, Location};

/// Maximum lifetime of a token, in seconds.
const MAX_TTL_SECONDS: u64 = 24 * 3600;
/// Maximum number of stored tokens, including expired ones that have not been deleted yet.
const MAX_TOKENS: usize = 10_000;

/// Held until a token is stored, so that concurrent requests get different default names.
static NAMING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// Returns the invalid fields of a request. The handler checks `endpoint` separately.
pub(super) fn validate(request: &TokenRequest) -> Vec<FieldError> {
    let mut problems = Vec::new();
    let names = [
        ("/agent", request.agent.as_deref()),
        ("/region", Some(request.region.as_str())),
        ("/provider", Some(request.provider.as_str())),
    ];
    for (pointer, name) in names {
        if name.is_some_and(|name| !is_id(name)) {
            let detail = "must be 1 to 64 letters, digits, `-`, `_` or `.`";
            problems.push(FieldError::new(pointer, detail));
        }
    }
    if matches!(request.agent.as_deref(), Some("." | "..")) {
        let detail = "cannot be `.` or `..`, because a URL cannot address these names; choose \
                      another name, such as eu-1";
        problems.push(FieldError::new("/agent", detail));
    }
    let degrees = [
        ("/latitude", request.latitude, 90.0),
        ("/longitude", request.longitude, 180.0),
    ];
    for (pointer, value, max) in degrees {
        if value.is_some_and(|value: f64| !(-max..=max).contains(&value)) {
            let detail = format!("must be between -{max} and {max} degrees");
            problems.push(FieldError::new(pointer, detail));
        }
    }
    if request.latitude.is_some() != request.longitude.is_some() {
        let detail = "set both latitude and longitude, or neither";
        problems.push(FieldError::new("/latitude", detail));
    }
    problems.extend(label_problems("/labels", &request.labels));
    let seconds = request.ttl.duration().as_secs();
    if !(1..=MAX_TTL_SECONDS).contains(&seconds) {
        let detail = format!("must be between 1s and 24h, but is {}", request.ttl);
        problems.push(FieldError::new("/ttl", detail));
    }
    problems
}

pub(super) async fn create_token(
    State(state): Shared,
    Json(request): Json<TokenRequest>,
) -> Result<Response, Problem> {
    let mut problems = validate(&request);
    let endpoint = request
        .endpoint
        .as_deref()
        .or(state.options.endpoint.as_deref());
    let is_endpoint = |text: &&str| model::target::is_endpoint(text);
    let endpoint = endpoint.filter(is_endpoint).unwrap_or_else(|| {
        let detail = "must be the address at which agents reach this coordinator, such as \
                      mesh.example.com:7443; set it here or with the coordinator's --endpoint";
        problems.push(FieldError::new("/endpoint", detail));
        ""
    });
    if !problems.is_empty() {
        return Err(Problem::fields(problems));
    }
    if state.store.entries(Kind::Token).await?.len() >= MAX_TOKENS {
        let detail = format!(
            "the limit of {MAX_TOKENS} enrolment tokens has been reached; try again when some \
             have expired"
        );
        let status = StatusCode::INSUFFICIENT_STORAGE;
        return Err(Problem::new(status, "too-many-tokens", detail));
    }
    let _naming = NAMING.lock().await;
    let agent = match &request.agent {
        Some(agent) => agent.clone(),
        None => roster::free_name(&state.store, &request.region, &request.provider).await?,
    };
    // Finish any pending revocation first, because it deletes all of the agent's tokens.
    let finished = state.agents.revocations.finish(&agent).await;
    finished.map_err(|error| {
        Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "storage",
            error.to_string(),
        )
    })?;
    let members = roster::members(&state.store).await?;
    let is_member = |m: &roster::Member| m.location.agent == agent && m.revoked_at_ms.is_none();
    if !request.replace && members.iter().any(is_member) {
        let detail = format!("agent {agent} is already enrolled; revoke it or set `replace: true`");
        return Err(Problem::new(StatusCode::CONFLICT, "agent-exists", detail));
    }
    let location = Location {
        agent: agent.clone(),
        region: request.region.to_ascii_lowercase(),
        provider: request.provider.to_ascii_lowercase(),
        latitude: request.latitude,
        longitude: request.longitude,
        private: request.private,
        labels: request.labels,
    };
    let wall = telemetry::clock::wall();
    let ttl = jiff::SignedDuration::try_from(request.ttl.duration()).unwrap_or_default();
    let expires_at = wall.checked_add(ttl).unwrap_or(wall);
    let secret =
        roster::create_token(&state.store, location, unix_ms(expires_at), request.replace).await?;
    let pin = state.agents.ca.roots().current().pin();
    let token = Token {
        token: roster::format_token(&secret, endpoint, &pin),
        agent,
        expires_at: expires_at.into(),
    };
    let target = Target(token.agent.clone());
    let mut response = (StatusCode::CREATED, axum::Json(token)).into_response();
    response.extensions_mut().insert(target);
    Ok(response)
}

/// Revokes an agent, which closes its streams and prevents it from opening new ones.
pub(super) async fn revoke(State(state): Shared, Id(agent): Id) -> Result<StatusCode, Problem> {
    let revoked = state.agents.revocations.revoke(&agent).await;
    let revoked = revoked.map_err(|error| {
        tracing::error!(
            %agent,
            refusal = %error,
            "an agent's revocation could not be stored yet; a restart before then would undo it"
        );
        let detail = format!(
            "{error}: the agent is revoked, and this will be stored as soon as the store accepts \
             writes; free some disk space before restarting the coordinator"
        );
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "storage", detail)
    })?;
    require_agent(&agent, Ok(revoked))?;
    tracing::info!(%agent, "agent revoked");
    Ok(StatusCode::NO_CONTENT)
}
