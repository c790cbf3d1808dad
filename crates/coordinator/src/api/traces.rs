//! The handlers that list a monitor's routes and trace them again.

use api_types::routes::Routes;
use axum::Json;
use axum::extract::State;
use http::StatusCode;

use super::Shared;
use super::monitors::parse_id;
use super::operation::Operation;
use super::policy::Auth::Key;
use super::policy::Restriction::MonitorInPath;
use super::problem::{Id, Problem};
use crate::access::keys::Scope::{Read, Write};
use crate::diagnostics::traceroute::Refusal;

const PATH: &str = "/api/v1/monitors/{id}/traces";

pub(super) fn operations() -> [Operation; 2] {
    [
        Operation::get(PATH, Key(Read, MonitorInPath), list)
            .named(
                "listTraces",
                "List the latest and the usual route from each agent to a monitor's target.",
            )
            .response::<Routes>(StatusCode::OK)
            .errors(&[StatusCode::UNPROCESSABLE_ENTITY]),
        Operation::post(PATH, Key(Write, MonitorInPath), request)
            .named(
                "traceMonitor",
                "Queue traceroutes from up to 12 of a monitor's agents, at most once a minute.",
            )
            .response::<Routes>(StatusCode::ACCEPTED)
            .errors(&[StatusCode::CONFLICT, StatusCode::UNPROCESSABLE_ENTITY]),
    ]
}

async fn list(State(state): Shared, Id(id): Id) -> Result<Json<Routes>, Problem> {
    let monitor = parse_id(&id)?;
    let detail = state.monitors.status.detail(&monitor, None).await?;
    let detail = detail.ok_or_else(|| Problem::no_monitor(&id))?;
    Ok(Json(
        state.diagnostics.tracer.routes(&monitor, &detail).await?,
    ))
}

async fn request(State(state): Shared, Id(id): Id) -> Result<(StatusCode, Json<Routes>), Problem> {
    let (monitor, tracer) = (parse_id(&id)?, &state.diagnostics.tracer);
    let detail = state.monitors.status.detail(&monitor, None).await?;
    let detail = detail.ok_or_else(|| Problem::no_monitor(&id))?;
    tracer
        .request(&monitor, &detail)
        .map_err(|refusal| match refusal {
            Refusal::Limited(delay) => Problem::new(
                StatusCode::TOO_MANY_REQUESTS,
                "too-many-traces",
                refusal.to_string(),
            )
            .retry_after(delay),
            Refusal::NoAgent | Refusal::Paused => {
                Problem::new(StatusCode::CONFLICT, "cannot-trace", refusal.to_string())
            }
        })?;
    Ok((
        StatusCode::ACCEPTED,
        Json(tracer.routes(&monitor, &detail).await?),
    ))
}
