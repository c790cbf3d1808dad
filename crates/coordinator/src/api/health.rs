//! Handlers for the coordinator's own health. A failing target never makes it unready.

use api_types::Time;
use api_types::health::{Health, MonitorsDir, MonitorsDirState, PushTarget};
use axum::Json;
use axum::extract::State;
use http::StatusCode;
use push::View;
use store::Store as _;

use super::Shared;
use super::problem::Problem;
use crate::monitors::directory::MonitorDirectory;

pub(super) async fn live() -> StatusCode {
    StatusCode::OK
}

pub(super) async fn ready(State(state): Shared) -> Result<StatusCode, Problem> {
    if state.shutdown.is_cancelled() {
        let detail = "the coordinator is shutting down";
        return Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "leaving",
            detail,
        ));
    }
    if state.store.durable().has_changed().is_err() {
        let detail = "the store is no longer accepting writes";
        let status = StatusCode::SERVICE_UNAVAILABLE;
        return Err(Problem::new(status, "storage", detail));
    }
    Ok(StatusCode::OK)
}

pub(super) async fn monitors_dir(State(state): Shared) -> Result<Json<MonitorsDir>, Problem> {
    let directory = state.monitors.directory().ok_or_else(|| {
        let detail =
            "no monitors directory is configured; start the coordinator with --monitors-dir";
        Problem::new(StatusCode::NOT_FOUND, "no-monitors-dir", detail)
    })?;
    Ok(Json(directory.status()))
}

pub(super) async fn health(State(state): Shared) -> Json<Health> {
    let directory = state.monitors.directory().map(MonitorDirectory::status);
    let push_targets = state.metrics.push_targets.views();
    let is_stalled = state.monitors.status.is_backlog_stalled();
    Json(Health {
        status: if is_stalled { "degraded" } else { "ok" }.to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        revision: telemetry::build::revision().map(str::to_owned),
        monitors: state.monitors.status.summaries().len(),
        agents_connected: state.agents.fleet.connected(),
        monitors_withheld: state.agents.fleet.withheld(),
        last_evidence_at: state
            .monitors
            .status
            .last_evidence()
            .map(Time::from_unix_ms),
        monitors_dir: directory.map(|directory| MonitorsDirState {
            status: directory.status,
            as_of: directory.as_of,
        }),
        push: push_targets.into_iter().map(push_target).collect(),
    })
}

fn push_target(view: View) -> PushTarget {
    let status = if view.problem.is_some() {
        "error"
    } else {
        "ok"
    };
    PushTarget {
        target: view.target,
        status: status.to_owned(),
        problem: view.problem,
        as_of: (view.oldest_ms > 0).then(|| Time::from_unix_ms(view.oldest_ms)),
    }
}
