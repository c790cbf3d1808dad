//! Handlers that show a monitor's contract, return its tool lists and approve changes.

use api_types::Time;
use api_types::contract::{
    AgentGroup, ApprovalRequest, Contract, ContractAgent, ContractDrift, Pin, ToolList,
    ToolListRegions,
};
use api_types::internal::ReviewedContract;
use axum::extract::{Extension, FromRequestParts, Path, State};
use axum::response::{IntoResponse as _, Response};
use contract::{Group, Lock, Pinned, Standing};
use http::StatusCode;
use http::request::Parts;
use model::contract::is_fingerprint;
use model::monitor::FieldError;
use store::Store as _;

use super::Shared;
use super::keys::Actor;
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem};
use crate::monitors::contracts::{self, ApprovalError};
use crate::state::AppState;

/// Extracts the `{id}` and `{fingerprint}` path parameters.
#[derive(Debug)]
pub(super) struct ToolListPath(String, String);

impl<S: Send + Sync> FromRequestParts<S> for ToolListPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let path = Path::<(String, String)>::from_request_parts(parts, state).await;
        path.map(|Path((id, fingerprint))| Self(id, fingerprint))
            .map_err(|_| Problem::invalid_path())
    }
}

pub(super) async fn show(State(state): Shared, Id(id): Id) -> Result<Response, Problem> {
    require_monitor(&state, &id).await?;
    contract_response(&state, &id).await
}

/// Returns a tool list as a lock file, byte for byte as `parallax probe --write-baseline` writes
/// it.
pub(super) async fn surface(
    State(state): Shared,
    ToolListPath(id, fingerprint): ToolListPath,
) -> Result<Response, Problem> {
    require_monitor(&state, &id).await?;
    let unknown = || {
        let detail =
            "this tool list is not stored; see the contract's `surfaces` for those that are";
        Problem::new(StatusCode::NOT_FOUND, "no-such-surface", detail)
    };
    let tracked = contract_state(&state, &id).await?.ok_or_else(unknown)?;
    let known = tracked.entry(&fingerprint).ok_or_else(unknown)?;
    let found = contracts::load_tool_list(&state.store, &id, &fingerprint).await?;
    let lock = Lock {
        surface: found.ok_or_else(unknown)?,
        seen: known.seen.clone(),
    };
    let text = lock
        .write()
        .map_err(|error| Problem::internal(error.to_string()))?;
    let media = [(http::header::CONTENT_TYPE, "application/json")];
    Ok((media, text).into_response())
}

pub(super) async fn approve(
    State(state): Shared,
    Id(id): Id,
    Extension(Actor(actor)): Extension<Actor>,
    Json(approval): Json<ApprovalRequest>,
) -> Result<Response, Problem> {
    let monitor = parse_id(&id)?;
    if !is_fingerprint(&approval.fingerprint) {
        let detail = "must be `sha256:` followed by 64 lower-case hexadecimal digits";
        return Err(Problem::fields(vec![FieldError::new(
            "/fingerprint",
            detail,
        )]));
    }
    require_monitor(&state, &id).await?;
    let approval = contracts::Approval {
        monitor,
        fingerprint: approval.fingerprint,
        actor,
        comment: approval.comment,
    };
    state.monitors.approvals.approve(approval).await?;
    contract_response(&state, &id).await
}

impl From<ApprovalError> for Problem {
    fn from(error: ApprovalError) -> Self {
        let detail = error.to_string();
        let conflict = |kind| Self::new(StatusCode::CONFLICT, kind, &detail[..]);
        match error {
            ApprovalError::NotWatched => conflict("not-watched"),
            ApprovalError::NotPinned(contract::NotPinned::NotSeen) => conflict("not-seen"),
            ApprovalError::NotPinned(contract::NotPinned::Declared) => {
                conflict("pinned-by-monitor")
            }
            ApprovalError::Store(error) => error.into(),
        }
    }
}

async fn require_monitor(state: &AppState, id: &str) -> Result<(), Problem> {
    let known = state.store.monitor(&parse_id(id)?).await?;
    known.map(|_| ()).ok_or_else(|| Problem::no_monitor(id))
}

/// Returns a monitor's contract, or `None` if the monitor does not exist or does not watch it.
async fn contract_state(state: &AppState, id: &str) -> Result<Option<Standing>, Problem> {
    let detail = state.monitors.status.detail(&parse_id(id)?, None).await?;
    Ok(detail.and_then(|detail| detail.contract))
}

async fn contract_response(state: &AppState, id: &str) -> Result<Response, Problem> {
    let tracked = contract_state(state, id).await?;
    let watched = tracked.is_some();
    let tracked = tracked.unwrap_or_default();
    let pin = tracked.pin().map(|pin| pin.fingerprint.as_str());
    let mut seen = Vec::new();
    for group in tracked.groups() {
        let changes = match (pin, group.fingerprint) {
            (Some(pin), Some(other)) if !group.is_pinned && are_stored(&tracked, pin, other) => {
                state.monitors.contracts.compare(id, pin, other).await?
            }
            _ => None,
        };
        let agents = group.agents.iter().map(|(agent, report)| ContractAgent {
            agent: (*agent).to_owned(),
            region: report.region.clone(),
            since: Time::from_unix_ms(report.since_ms),
            at: Time::from_unix_ms(report.at_ms),
            credential: header_names(&report.credential),
            generation: report.generation,
            unfit: report.unfit.clone(),
        });
        seen.push(AgentGroup {
            agents: agents.collect(),
            tool_list: tool_list_regions(&group),
            changes: changes.map(Into::into),
        });
    }
    let surfaces = tracked.known().iter().map(|known| ToolList {
        fingerprint: known.fingerprint.clone(),
        tools: known.tools,
        first_seen_at: Time::from_unix_ms(known.first_seen_ms),
        held: known.held_bytes > 0,
        server: known.seen.server.clone(),
    });
    let contract = Contract {
        monitor: id.to_owned(),
        as_of: telemetry::clock::wall().into(),
        watched,
        pin: tracked.pin().map(pin_record),
        drift: drift(&tracked),
        seen,
        surfaces: surfaces.collect(),
        history: tracked.history().iter().map(pin_record).collect(),
    };
    let reviews = state
        .monitors
        .contracts
        .reviewer()
        .of_seen(id, &tracked)
        .await?;
    let reviews = reviews
        .iter()
        .map(|it| it.as_ref().clone().into())
        .collect();
    Ok(axum::Json(ReviewedContract { contract, reviews }).into_response())
}

/// Returns whether the contents of both tool lists are stored, so that they can be compared.
fn are_stored(tracked: &Standing, pin: &str, other: &str) -> bool {
    let is_stored = |fingerprint: &str| {
        let entry = tracked.entry(fingerprint);
        entry.is_some_and(|known| known.held_bytes > 0)
    };
    is_stored(pin) && is_stored(other)
}

fn header_names(credential: &str) -> Vec<String> {
    let names = credential.split(',').filter(|name| !name.is_empty());
    names.map(str::to_owned).collect()
}

fn pin_record(pin: &Pinned) -> Pin {
    Pin {
        fingerprint: pin.fingerprint.clone(),
        by: pin.by.into(),
        actor: pin.actor.clone(),
        comment: pin.comment.clone(),
        at: Time::from_unix_ms(pin.at_ms),
    }
}

fn tool_list_regions(group: &Group<'_>) -> ToolListRegions {
    let mut regions: Vec<String> = group
        .agents
        .iter()
        .map(|(_, report)| report.region.clone())
        .collect();
    regions.sort_unstable();
    regions.dedup();
    ToolListRegions {
        fingerprint: group.fingerprint.map(str::to_owned),
        pinned: group.is_pinned,
        class: group.class.map(Into::into),
        regions,
    }
}

/// Summarizes the drift. Returns `None` if all agents see the pinned tool list.
pub(super) fn drift(tracked: &Standing) -> Option<ContractDrift> {
    let since = tracked.drift_since_ms()?;
    let groups = tracked.groups();
    Some(ContractDrift {
        worst: tracked.worst().map(Into::into),
        since: Time::from_unix_ms(since),
        mixed: groups.len() > 1,
        surfaces: groups.iter().map(tool_list_regions).collect(),
    })
}
