//! Request handlers for the status and reports of SLOs.

use api_types::slos::{CheckedSlo, CheckedSloList};
use axum::Extension;
use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::{HeaderMap, StatusCode, header};
use model::MonitorId;
use resource::SloSpec;
use slo::Month;

use super::Shared;
use super::keys::Caller;
use super::problem::{Id, Problem};
use super::query::{Query, invalid_parameter, quoted};
use crate::base::clock::unix_ms;
use crate::state::AppState;

/// The media type of a report.
pub(super) const CSV: &str = "text/csv; charset=utf-8";

pub(super) async fn list(State(state): Shared, Extension(caller): Extension<Caller>) -> Response {
    let mut list = CheckedSloList::default();
    list.slos = state.features.slos.statuses();
    list.slos
        .retain(|it| may_read(&state, &caller, &it.status.name));
    list.slos.iter_mut().for_each(|it| mark_logins(&state, it));
    axum::Json(list).into_response()
}

/// Returns whether an SLO exists, and the caller may read it.
pub(super) fn may_read(state: &AppState, caller: &Caller, name: &str) -> bool {
    let resources = state.resources.snapshot();
    let slo = resources.slos.get(name);
    slo.is_some_and(|slo| authorise(caller, &slo.spec).is_ok())
}

pub(super) async fn status(
    State(state): Shared,
    Extension(caller): Extension<Caller>,
    Id(name): Id,
    query: Result<Query, Problem>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let not_found = || {
        let name = model::text::line(&name, 64);
        let detail = format!("SLO `{name}` does not exist; `parallax slo list` shows the SLOs");
        Problem::new(StatusCode::NOT_FOUND, "no-such-resource", detail)
    };
    let resources = state.resources.snapshot();
    authorise(
        &caller,
        &resources.slos.get(&name).ok_or_else(not_found)?.spec,
    )?;
    let query = query?;
    let month = query.value("month", |it| {
        it.parse::<Month>().map_err(|error| quoted(it, error))
    })?;
    let is_csv = is_csv(&query)?;
    let current = Month::containing(unix_ms(telemetry::clock::wall()) / 1000);
    let month = month.unwrap_or(current);
    if month > current {
        return Err(invalid_parameter(
            "month",
            format!("{month} has not begun; use {current} or an earlier month"),
        ));
    }
    let status = state.features.slos.status(&name, Some(month));
    let mut status = status.ok_or_else(not_found)?;
    mark_logins(&state, &mut status);
    let vary = [(header::VARY, "accept")];
    if !is_csv.unwrap_or_else(|| prefers_csv(&headers)) {
        return Ok((vary, axum::Json(status)).into_response());
    }
    let attachment = format!("attachment; filename=\"{name}-{month}.csv\"");
    let headers = [
        (header::CONTENT_TYPE, CSV),
        (header::CONTENT_DISPOSITION, attachment.as_str()),
    ];
    Ok((vary, headers, slo::to_csv(&status.status)).into_response())
}

/// Returns whether the parameter `format` is `csv`, or `None` if it is absent.
pub(super) fn is_csv(query: &Query) -> Result<Option<bool>, Problem> {
    query.value("format", |format| match format {
        "json" | "csv" => Ok(format == "csv"),
        _ => Err(quoted(format, "is unknown; use json or csv")),
    })
}

fn mark_logins(state: &AppState, slo: &mut CheckedSlo) {
    let assignments = &state.scheduling.assignments;
    slo.login_only.clone_from(&slo.status.monitors);
    slo.login_only.retain(|it| {
        it.parse()
            .is_ok_and(|id| assignments.checks_only_login(&id))
    });
}

/// Rejects a confined key unless the SLO lists only monitors that the key may read.
fn authorise(caller: &Caller, spec: &SloSpec) -> Result<(), Problem> {
    caller.require(spec.monitors.iter().map(MonitorId::as_str))
}

/// Returns whether the `Accept` header gives CSV a higher weight than JSON.
fn prefers_csv(headers: &HeaderMap) -> bool {
    let weight = |media: &str| {
        let values = headers.get_all(header::ACCEPT).into_iter();
        let ranges = values.filter_map(|value| value.to_str().ok());
        let mut ranges = ranges.flat_map(|value| value.split(','));
        let weight = ranges.find_map(|range| {
            let mut parts = range.split(';').map(str::trim);
            parts.next().filter(|it| it.eq_ignore_ascii_case(media))?;
            let weight = parts.find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok());
            Some(weight.unwrap_or(1.0))
        });
        weight.unwrap_or_default()
    };
    weight("text/csv") > weight("application/json")
}
