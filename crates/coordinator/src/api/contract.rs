//! Handlers that show a monitor's contract, return its tool lists and approve changes.

use std::collections::BTreeMap;

use api_types::contract::{
    AgentGroup, ApprovalRequest, Contract, ContractAgent, ContractDrift, Pin, ToolList,
    ToolListRegions,
};
use api_types::{ReviewedContract, Time};
use axum::extract::{Extension, FromRequestParts, Path, State};
use axum::response::{IntoResponse as _, Response};
use contract::{Group, Lock, Pinned, Standing};
use http::StatusCode;
use http::request::Parts;
use model::MonitorId;
use model::contract::is_fingerprint;
use model::monitor::FieldError;
use serde_json::json;
use store::Store as _;

use super::Shared;
use super::keys::{Actor, Caller};
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem};
use super::query::{Parameter, Query, QueryRule, QuerySpec};
use crate::incidents::ActionError;
use crate::monitors::contracts::{self, ApprovalError, Comparison};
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
    Ok(axum::Json(reviewed_contract(&state, &id).await?).into_response())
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

pub(super) fn approval_query() -> QuerySpec {
    let all = Parameter {
        name: "all",
        summary: "Also approve the identical change for every other monitor that the key may edit.",
        schema: json!({ "type": "boolean", "default": false }),
    };
    let incident = Parameter {
        name: "incident",
        summary: "Limits `all` to the monitors of this incident.",
        schema: json!({ "type": "integer", "minimum": 1 }),
    };
    QuerySpec {
        parameters: vec![all, incident],
        rules: vec![QueryRule::IgnoreUnknown],
    }
}

pub(super) async fn approve(
    State(state): Shared,
    Id(id): Id,
    Extension(Actor(actor)): Extension<Actor>,
    Extension(caller): Extension<Caller>,
    query: Query,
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
    let mut others = Vec::new();
    if query.flag("all")? {
        let names = candidates(&state, &caller, query.get("incident")).await?;
        others = identical_changes(&state, &id, &approval.fingerprint, names).await?;
    }
    let approve = |monitor, fingerprint| {
        state.monitors.approvals.approve(contracts::Approval {
            monitor,
            fingerprint,
            actor: actor.clone(),
            comment: approval.comment.clone(),
        })
    };
    let (mut also_approved, mut not_approved) = (Vec::new(), BTreeMap::new());
    for (other, fingerprint) in others {
        let name = other.to_string();
        match approve(other, fingerprint).await {
            Ok(()) => also_approved.push(name),
            Err(ApprovalError::Store(error)) => return Err(error.into()),
            Err(error) => drop(not_approved.insert(name, error.to_string())),
        }
    }
    // The named monitor defines the change. It comes last, so that a failed request can be repeated.
    approve(monitor, approval.fingerprint.clone()).await?;
    let contract = reviewed_contract(&state, &id).await?;
    Ok(axum::Json(ReviewedContract {
        also_approved,
        not_approved,
        ..contract
    })
    .into_response())
}

/// Returns the monitors that an approval with `all` may include.
async fn candidates(
    state: &AppState,
    caller: &Caller,
    incident: Option<&str>,
) -> Result<Vec<String>, Problem> {
    let is_allowed = |name: &str| caller.allows(name);
    let Some(id) = incident.map(super::incidents::number).transpose()? else {
        let drifting = state.monitors.status.summaries().drifting();
        return Ok(drifting
            .filter(|it| is_allowed(it))
            .map(|it| it.to_string())
            .collect());
    };
    let incident = state
        .features
        .incidents
        .get_visible(id, &is_allowed)
        .await?;
    let members = incident
        .ok_or(ActionError::Unknown(id))?
        .members
        .into_iter();
    Ok(members
        .filter(|it| it.until.is_none())
        .map(|it| it.monitor)
        .collect())
}

/// Returns those of `names` that have the same change as the monitor `id`, each with its own new list.
async fn identical_changes(
    state: &AppState,
    id: &str,
    fingerprint: &str,
    names: Vec<String>,
) -> Result<Vec<(MonitorId, String)>, Problem> {
    let contracts = &state.monitors.contracts;
    let mut own = contract_state(state, id)
        .await?
        .ok_or(ApprovalError::NotWatched)?;
    // A monitor that requires other clients can have a breaking change that the user has not seen.
    let summary = |(id, comparison): (String, Option<Comparison>)| {
        (id, comparison.map_or(0, |found| found.drift.breaking))
    };
    let (change, breaking) = summary(contracts.change(id, &own, fingerprint).await?);
    // Try the approval on this copy, so that a rejected request changes no monitor.
    own.approve(fingerprint, "", None, 0)
        .map_err(ApprovalError::from)?;
    let mut found = Vec::new();
    for name in names.into_iter().filter(|it| it != id) {
        let tracked = contract_state(state, &name).await?.unwrap_or_default();
        for group in tracked.groups() {
            if !group.is_pinned
                && let Some(seen) = group.fingerprint
                && let other = summary(contracts.change(&name, &tracked, seen).await?)
                && other.0 == change
                && other.1 <= breaking
            {
                found.push((parse_id(&name)?, seen.to_owned()));
                break;
            }
        }
    }
    Ok(found)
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

async fn reviewed_contract(state: &AppState, id: &str) -> Result<ReviewedContract, Problem> {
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
    Ok(ReviewedContract {
        contract,
        reviews,
        also_approved: Vec::new(),
        not_approved: BTreeMap::new(),
    })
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
