//! Request handlers for the hooks of deployment controllers.
//!
//! Flagger acts on the status alone: any status up to 202 confirms a promotion or a rollback. Those
//! two hooks therefore succeed only for a stored decision, and every other case is an error.

use api_types::gate_evidence::Decision;
use api_types::hooks::{
    ArgoCdHook, ArgoCdReport, FlaggerHook, FluxEvent, FluxHook, HookOutcome, HookResponse,
};
use axum::extract::{FromRequest, Request, State};
use axum::response::{IntoResponse as _, Response};
use http::{HeaderValue, StatusCode, header};
use model::MonitorId;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Shared;
use super::deploys::Key;
use super::monitors::parse_id;
use super::problem::{Json, Problem};
use super::query::{Query, invalid_parameter};
use crate::access::audit::{Target, Unchanged};
use crate::deploys::{Deploys, Requester};

/// Extracts a JSON body whatever its `Content-Type`, because Argo CD sends none by default.
#[derive(Debug)]
pub(super) struct Payload<T>(T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for Payload<T> {
    type Rejection = Problem;

    async fn from_request(mut request: Request, state: &S) -> Result<Self, Problem> {
        let json = HeaderValue::from_static("application/json");
        request.headers_mut().insert(header::CONTENT_TYPE, json);
        Ok(Self(Json::from_request(request, state).await?.0))
    }
}

impl Payload<Value> {
    /// Parses a type that flattens `Part`. `Part` is read first, because an error inside a
    /// flattened type does not name its field.
    fn parse<Part: DeserializeOwned, T: DeserializeOwned>(self) -> Result<T, Problem> {
        let body = self.0.to_string();
        model::fields::read_body::<Part>(body.as_bytes())?;
        Ok(model::fields::read_body(body.as_bytes())?)
    }
}

pub(super) async fn flagger_start(
    State(state): Shared,
    Key(key): Key,
    Payload(hook): Payload<FlaggerHook>,
) -> Result<Response, Problem> {
    let body = state.features.deploys.start_rollout(&key, &hook).await?;
    Ok(respond(&body, &[hook.metadata.monitor]))
}

pub(super) async fn flagger_promote(
    State(state): Shared,
    Key(key): Key,
    Payload(hook): Payload<FlaggerHook>,
) -> Result<Response, Problem> {
    confirm(&state.features.deploys, &key, hook, Decision::Promote).await
}

pub(super) async fn flagger_rollback(
    State(state): Shared,
    Key(key): Key,
    Payload(hook): Payload<FlaggerHook>,
) -> Result<Response, Problem> {
    confirm(&state.features.deploys, &key, hook, Decision::Rollback).await
}

pub(super) async fn flagger_finish(
    State(state): Shared,
    Key(key): Key,
    Payload(hook): Payload<FlaggerHook>,
) -> Result<Response, Problem> {
    let body = state.features.deploys.finish_rollout(&key, &hook).await?;
    Ok(respond(&body, &[hook.metadata.monitor]))
}

pub(super) async fn flagger_event(
    State(state): Shared,
    Key(key): Key,
    Payload(hook): Payload<FlaggerHook>,
) -> Result<Response, Problem> {
    let body = state.features.deploys.note_rollout(&key, &hook).await?;
    Ok(respond(&body, &[hook.metadata.monitor]))
}

pub(super) async fn argocd(
    State(state): Shared,
    Key(key): Key,
    query: Query,
    payload: Payload<Value>,
) -> Result<Response, Problem> {
    let hook = payload.parse::<ArgoCdHook, ArgoCdReport>()?;
    let monitors = monitors(&query)?;
    let body = state.features.deploys.report_argocd(&key, &monitors, hook);
    Ok(respond(&body.await?, &monitors))
}

pub(super) async fn flux(
    State(state): Shared,
    Key(key): Key,
    query: Query,
    payload: Payload<Value>,
) -> Result<Response, Problem> {
    let hook = payload.parse::<FluxHook, FluxEvent>()?;
    let monitors = monitors(&query)?;
    let body = state.features.deploys.report_flux(&key, &monitors, &hook);
    Ok(respond(&body.await?, &monitors))
}

/// Responds with 200 if the rollout's gate has the decision `wanted`, and otherwise with 409.
async fn confirm(
    deploys: &Deploys,
    key: &Requester,
    hook: FlaggerHook,
    wanted: Decision,
) -> Result<Response, Problem> {
    let mut body = deploys.confirm_rollout(key, &hook, wanted).await?;
    let is_unchanged = body.outcome == HookOutcome::Unchanged;
    let (kind, detail) = match body.gate.take() {
        Some(gate) if gate.decision == wanted => {
            body.gate = Some(gate);
            return Ok(respond(&body, &[hook.metadata.monitor]));
        }
        Some(gate) => (
            "other-decision",
            format!(
                "the decision of gate {} is `{}`: {}",
                gate.id, gate.decision, gate.why
            ),
        ),
        None => (
            "no-rollout",
            "this revision has no gate; a `pre-rollout` hook must call \
             /api/v1/hooks/flagger/start with the same monitor"
                .to_owned(),
        ),
    };
    let mut response = Problem::new(StatusCode::CONFLICT, kind, detail).into_response();
    if is_unchanged {
        response.extensions_mut().insert(Unchanged);
    }
    Ok(response)
}

/// Builds a 200 response. A request that changed nothing is not audited.
fn respond(body: &HookResponse, monitors: &[MonitorId]) -> Response {
    let mut response = axum::Json(body).into_response();
    let names: Vec<&str> = monitors.iter().map(MonitorId::as_str).collect();
    let extensions = response.extensions_mut();
    extensions.insert(Target(model::text::line(&names.join(" "), 128)));
    if body.outcome == HookOutcome::Unchanged || body.outcome == HookOutcome::Ignored {
        extensions.insert(Unchanged);
    }
    response
}

/// Returns the values of the `monitor` parameter.
fn monitors(query: &Query) -> Result<Vec<MonitorId>, Problem> {
    let monitors: Result<Vec<MonitorId>, Problem> = query.all("monitor").map(parse_id).collect();
    let monitors = monitors?;
    if !(1..=100).contains(&monitors.len()) {
        return Err(invalid_parameter(
            "monitor",
            "name 1 to 100 monitors in the URL, as in ?monitor=docs&monitor=search",
        ));
    }
    Ok(monitors)
}
