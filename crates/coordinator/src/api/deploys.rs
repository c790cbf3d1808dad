//! The handlers for deploy markers and gates.

use std::time::Duration;

use api_types::deploys::{DeployDetail, DeployList, DeployRequest};
use api_types::gates::Gate;
use api_types::gates::GateList;
use api_types::gates::{GateOverrideRequest, GateRequest};
use axum::Extension;
use axum::extract::{FromRequestParts, State};
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use http::request::Parts;
use serde::Serialize;

use super::Shared;
use super::keys::{Actor, Caller, restricted_key};
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem};
use super::query::{DEFAULT_LIMIT, Query};
use crate::access::audit::{Target, Unchanged};
use crate::access::callers::RequestPermit;
use crate::deploys::{DeployError, RecordFilter, Requester, RolloutWait, Written};

/// Maximum value of `wait`. It leaves time to respond within the request timeout.
const MAX_WAIT: Duration = Duration::from_secs(25);
/// The wait of a request above the limit of waiting requests. A pending gate is a valid response, so
/// the request is not refused. Any wait above zero shows the gate that its caller is blocked.
const SURPLUS_WAIT: Duration = Duration::from_millis(1);
/// Maximum value of `deploy_timeout`. A waiting gate already probes at its short interval.
const MAX_DEPLOY_TIMEOUT: Duration = Duration::from_secs(2 * 3600);
/// Maximum number of deploys whose gates one request lists. Each needs a read of the index.
const MAX_DEPLOYS: usize = 100;

/// The API key of a request, as the deploy service needs it.
#[derive(Debug)]
pub(super) struct Key(pub(super) Requester);

impl<S: Send + Sync> FromRequestParts<S> for Key {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let key = parts
            .extensions
            .get::<Actor>()
            .zip(parts.extensions.get::<Caller>());
        let (actor, caller) = key.ok_or_else(|| Problem::internal("the request has no API key"))?;
        Ok(Self(Requester {
            actor: actor.0.clone(),
            monitors: caller.monitors.clone(),
        }))
    }
}

impl From<DeployError> for Problem {
    fn from(error: DeployError) -> Self {
        let detail = error.to_string();
        match error {
            DeployError::Fields(errors) => Self::fields(errors),
            DeployError::Restricted(monitors) => restricted_key(&monitors),
            DeployError::NoMonitor(name) => Self::no_monitor(&name),
            DeployError::NotFound(noun, _) => {
                Self::new(StatusCode::NOT_FOUND, &format!("no-such-{noun}"), detail)
            }
            DeployError::TooManyGates(_) => {
                Self::new(StatusCode::TOO_MANY_REQUESTS, "too-many-gates", detail)
                    .retry_after(Duration::from_secs(30))
            }
            DeployError::Store(error) => error.into(),
        }
    }
}

/// Records a deploy, or updates the one that the request repeats.
pub(super) async fn create(
    State(state): Shared,
    Key(key): Key,
    Json(request): Json<DeployRequest>,
) -> Result<Response, Problem> {
    let (deploy, written) = state.features.deploys.record(&key, request).await?;
    Ok(respond(&deploy, written, &deploy.monitors.join(" ")))
}

pub(super) async fn list(
    State(state): Shared,
    Key(key): Key,
    query: Query,
) -> Result<axum::Json<DeployList>, Problem> {
    let filter = filter(&query)?;
    Ok(axum::Json(
        state.features.deploys.list(&key, &filter).await?,
    ))
}

pub(super) async fn show(
    State(state): Shared,
    Key(key): Key,
    Id(id): Id,
) -> Result<axum::Json<DeployDetail>, Problem> {
    let id = number("deploy", &id)?;
    Ok(axum::Json(state.features.deploys.detail(&key, id).await?))
}

/// Starts a gate, or returns the one that the request repeats. It never waits for the decision.
pub(super) async fn start_gate(
    State(state): Shared,
    Key(key): Key,
    query: Query,
    Json(request): Json<GateRequest>,
) -> Result<Response, Problem> {
    let timeout = query.value("deploy_timeout", |text| {
        let timeout = input::duration::parse(text).ok();
        let timeout = timeout.filter(|timeout| *timeout <= MAX_DEPLOY_TIMEOUT);
        timeout.ok_or("must be a duration of at most 2h, such as 15m")
    })?;

    let deploys = &state.features.deploys;
    // A request that names no deploy may get that of another job, whose rollout it does not know.
    let is_finished = query.flag("after_rollout")? && request.deploy.is_some();
    let rollout = RolloutWait {
        is_finished,
        timeout,
    };

    let (gate, written) = deploys.start_gate(&key, request, rollout).await?;
    Ok(respond(&gate, written, &gate.monitor))
}

pub(super) async fn list_gates(
    State(state): Shared,
    Key(key): Key,
    query: Query,
) -> Result<axum::Json<GateList>, Problem> {
    let filter = filter(&query)?;
    let deploys = query.value("deploy", parse_deploys)?.unwrap_or_default();
    let gates = state.features.deploys.gates(&key, &filter, &deploys);
    Ok(axum::Json(gates.await?))
}

fn parse_deploys(text: &str) -> Result<Vec<u64>, String> {
    let ids: Result<Vec<u64>, _> = text.split(',').map(|id| id.trim().parse()).collect();
    match ids {
        Ok(ids) if ids.len() <= MAX_DEPLOYS => Ok(ids),
        _ => Err(format!(
            "must be 1 to {MAX_DEPLOYS} IDs of deploys, separated by commas"
        )),
    }
}

/// Returns a gate. With `wait`, the response is delayed while the gate is pending.
pub(super) async fn show_gate(
    State(state): Shared,
    Key(key): Key,
    Extension(caller): Extension<Caller>,
    request_permit: Option<Extension<RequestPermit>>,
    Id(id): Id,
    query: Result<Query, Problem>,
) -> Result<axum::Json<Gate>, Problem> {
    let id = number("gate", &id)?;
    let mut wait = query?.wait()?.min(MAX_WAIT);

    let waiting = &state.clients.access.waiting_for_gates;
    let wait_permit = if wait.is_zero() {
        None
    } else {
        waiting.admit(caller.as_str())
    };
    if wait_permit.is_none() {
        wait = wait.min(SURPLUS_WAIT);
    } else if let Some(Extension(permit)) = request_permit {
        permit.release();
    }

    let deploys = &state.features.deploys;
    let gate = tokio::select! {
        gate = deploys.wait_for_gate(&key, id, wait) => gate,
        () = state.shutdown.cancelled() => deploys.gate(&key, id).await,
    };
    Ok(axum::Json(gate?))
}

pub(super) async fn override_gate(
    State(state): Shared,
    Key(key): Key,
    Id(id): Id,
    Json(request): Json<GateOverrideRequest>,
) -> Result<axum::Json<Gate>, Problem> {
    let id = number("gate", &id)?;
    Ok(axum::Json(
        state
            .features
            .deploys
            .override_gate(&key, id, request)
            .await?,
    ))
}

/// Builds the response to an idempotent request. A request that changed nothing is not audited.
fn respond(body: &impl Serialize, written: Written, target: &str) -> Response {
    let mut response = axum::Json(body).into_response();
    response
        .extensions_mut()
        .insert(Target(model::text::line(target, 128)));
    match written {
        Written::Created => *response.status_mut() = StatusCode::CREATED,
        Written::Updated => {}
        Written::Unchanged => {
            response.extensions_mut().insert(Unchanged);
        }
    }
    response
}

fn number(noun: &str, id: &str) -> Result<u64, Problem> {
    id.parse().map_err(|_| {
        let id = model::text::line(id, 40);
        let detail = format!("there is no {noun} with the ID {id}; IDs are numbers, such as 42");
        Problem::new(StatusCode::NOT_FOUND, &format!("no-such-{noun}"), detail)
    })
}

fn filter(query: &Query) -> Result<RecordFilter, Problem> {
    let (from_ms, to_ms) = query.period_ms(&jiff::tz::TimeZone::UTC)?;
    let monitor = query.get("monitor").map(parse_id).transpose()?;
    Ok(RecordFilter {
        monitor: monitor.map(|monitor| monitor.to_string()),
        from_ms,
        to_ms,
        after: query.after_number()?,
        limit: query.limit()?.unwrap_or(DEFAULT_LIMIT),
    })
}
