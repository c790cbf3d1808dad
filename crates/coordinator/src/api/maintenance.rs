//! Handlers that plan, list, start and end maintenance.

use std::collections::{BTreeMap, BTreeSet};

use api_types::maintenance::{
    MaintenanceList, MaintenancePeriod, MaintenancePlan, MaintenanceRequest, StartedMaintenance,
};
use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::StatusCode;
use model::MonitorId;
use model::monitor::FieldError;

use super::Shared;
use super::keys::Caller;
use super::monitors::parse_id;
use super::problem::{Id, Json, Problem};
use super::query::Query;
use super::status_pages::why_not_shown;
use crate::access::audit::Target;
use crate::monitors::maintenance::{explanation, overlaps};
use crate::state::AppState;

/// Maximum number of monitors in a plan or a correction.
const MAX_MONITORS: usize = 1000;

/// Starts maintenance now, even if a file manages the monitor.
pub(super) async fn put(
    State(state): Shared,
    Id(id): Id,
    Json(request): Json<MaintenanceRequest>,
) -> Result<axum::Json<StartedMaintenance>, Problem> {
    let maintenance = &state.monitors.maintenance;
    let active = maintenance.declare(&parse_id(&id)?, request).await?;
    Ok(axum::Json(active))
}

/// Ends maintenance that was started through the API. Windows in the monitor's spec stay in effect.
pub(super) async fn delete(State(state): Shared, Id(id): Id) -> Result<Response, Problem> {
    match state.monitors.maintenance.end(&parse_id(&id)?).await? {
        None => Ok(StatusCode::NO_CONTENT.into_response()),
        Some(window) => {
            let detail = format!(
                "{}; this comes from a window in the monitor's spec, so edit its `maintenance` \
                 field to end it",
                explanation(&window)
            );
            Err(Problem::new(StatusCode::CONFLICT, "in-window", detail))
        }
    }
}

pub(super) async fn list(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    query: Query,
) -> Result<axum::Json<MaintenanceList>, Problem> {
    let monitor = query.get("monitor").map(parse_id).transpose()?;
    let is_selected =
        |id: &MonitorId| caller.allows(id.as_str()) && monitor.as_ref().is_none_or(|it| it == id);
    let mut list = MaintenanceList::default();
    list.periods = state
        .monitors
        .maintenance
        .schedule
        .list(is_selected, telemetry::clock::wall())
        .await;
    Ok(axum::Json(list))
}

/// Returns the monitors of a plan or a correction. Labels are resolved now, so a plan silences only
/// the monitors that its author is shown.
pub(super) fn select(
    state: &AppState,
    caller: &Caller,
    named: &[MonitorId],
    labels: &BTreeMap<String, String>,
) -> Result<BTreeSet<MonitorId>, Problem> {
    let mut monitors = BTreeSet::from_iter(named.iter().cloned());
    if !labels.is_empty() {
        let all = state
            .monitors
            .status
            .summaries()
            .rows()
            .map(|row| row.monitor);
        let matching = all.filter(|it| {
            caller.allows(&it.name)
                && labels
                    .iter()
                    .all(|(name, value)| it.labels.get(name) == Some(value))
        });
        monitors.extend(matching.filter_map(|it| it.name.parse().ok()));
    }
    let (pointer, detail) = match (named.is_empty(), labels.is_empty()) {
        (true, true) => (
            "/monitors",
            "is required; list the monitors, or select them with labels",
        ),
        (false, false) => (
            "/labels",
            "cannot be combined with `monitors`; set only one of them",
        ),
        _ if monitors.is_empty() => (
            "/labels",
            "no monitor has all of these labels; check their spelling",
        ),
        _ if monitors.len() > MAX_MONITORS => (
            "/monitors",
            "more than 1,000 monitors are selected; select them in several parts",
        ),
        _ => {
            return caller
                .require(monitors.iter().map(MonitorId::as_str))
                .map(|()| monitors);
        }
    };
    Err(Problem::fields(vec![FieldError::new(pointer, detail)]))
}

pub(super) async fn plan(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Json(request): Json<MaintenancePlan>,
) -> Result<Response, Problem> {
    let monitors = select(&state, &caller, &request.monitors, &request.labels)?;
    let old = match &request.replaces {
        Some(id) => Some(find(&state, &caller, id).await?),
        None => None,
    };
    let mut period = state
        .monitors
        .maintenance
        .plan(&monitors, request, old)
        .await?;
    if let Some(cause) =
        why_not_shown(&state, &period.monitors).filter(|_| period.public_text.is_some())
    {
        period.warnings.push(api_types::FieldError {
            pointer: "/public_text".to_owned(),
            detail: format!("no status page shows this text, because {cause}"),
        });
    }
    let target = format!(
        "{} {}",
        period.id.as_deref().unwrap_or_default(),
        period.monitors.join(" ")
    );
    Ok((
        StatusCode::CREATED,
        Extension(Target(model::text::line(&target, 128))),
        axum::Json(period),
    )
        .into_response())
}

pub(super) async fn cancel(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(id): Id,
) -> Result<StatusCode, Problem> {
    let period = find(&state, &caller, &id).await?;
    state.monitors.maintenance.cancel(&period).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns the maintenance with an ID, for the monitors of the caller.
async fn find(state: &AppState, caller: &Caller, id: &str) -> Result<MaintenancePeriod, Problem> {
    let schedule = &state.monitors.maintenance.schedule;
    let all = schedule
        .list(|it| caller.allows(it.as_str()), telemetry::clock::wall())
        .await;
    let detail =
        "this maintenance has ended or does not exist; `parallax maintenance list` shows the IDs";
    overlaps::find(all, id)
        .ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "no-such-resource", detail))
}
