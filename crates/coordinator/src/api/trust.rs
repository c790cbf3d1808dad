//! Handlers for trust in the mesh: quarantining and confirming agents, listing the secrets sent to
//! them, and rotating the root certificate.

use api_types::Time;
use api_types::agents::{SecretSent, SecretsSent};
use api_types::authority::{Authority, AuthorityRotationRequest, RotationPhase};
use axum::extract::State;
use http::StatusCode;

use super::Shared;
use super::problem::{Id, Json, Problem};
use crate::base::clock::unix_ms;
use crate::control::ca_rotation::RotationError;
use crate::credentials::disclosure_log::DisclosureLog;
use crate::identity::ca::CaError;
use crate::identity::roster::{self, RosterError};
use crate::state::AppState;

/// Quarantines an agent. Its results are still stored but no longer count towards verdicts.
pub(super) async fn quarantine(State(state): Shared, Id(agent): Id) -> Result<StatusCode, Problem> {
    let now = unix_ms(telemetry::clock::wall());
    let quarantined = roster::quarantine(&state.store, &agent, now).await;
    if let Err(RosterError::Store(error)) = quarantined {
        // Quarantine it in memory anyway, so that a full disk does not let a bad agent keep voting.
        set_quarantined(&state, &agent, true);
        let detail = format!(
            "{error}: the agent is quarantined only until the coordinator restarts; free some disk \
             space and quarantine it again"
        );
        return Err(Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "storage",
            detail,
        ));
    }
    require_agent(&agent, quarantined)?;
    tracing::warn!(%agent, "agent quarantined; its results do not count until it is confirmed");
    set_quarantined(&state, &agent, true);
    Ok(StatusCode::NO_CONTENT)
}

/// Lifts an agent's lock and quarantine.
pub(super) async fn confirm(State(state): Shared, Id(agent): Id) -> Result<StatusCode, Problem> {
    let confirmed = roster::confirm(&state.store, &agent).await;
    require_agent(&agent, confirmed)?;
    tracing::info!(%agent, "agent confirmed; it is no longer locked or quarantined");
    set_quarantined(&state, &agent, false);
    Ok(StatusCode::NO_CONTENT)
}

fn set_quarantined(state: &AppState, agent: &str, is_quarantined: bool) {
    state.scheduling.placement.quarantine(agent, is_quarantined);
    state.agents.roster_changes.notify();
}

/// Converts the result of a roster operation, in which `Ok(false)` means that the agent is unknown.
pub(super) fn require_agent(
    agent: &str,
    changed: Result<bool, RosterError>,
) -> Result<(), Problem> {
    let changed = changed.map_err(|error| {
        let detail = error.to_string();
        if matches!(error, RosterError::Revoked(_)) {
            return Problem::new(StatusCode::CONFLICT, "revoked", detail);
        }
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "storage", detail)
    })?;
    if changed {
        return Ok(());
    }
    let detail = format!(
        "There is no agent named \"{}\".",
        model::text::line(agent, 64)
    );
    Err(Problem::new(StatusCode::NOT_FOUND, "no-such-agent", detail))
}

/// Lists the monitors whose secrets were sent to an agent, even if the agent has been revoked.
pub(super) async fn secrets(
    State(state): Shared,
    Id(agent): Id,
) -> Result<axum::Json<SecretsSent>, Problem> {
    let sent = DisclosureLog::open(&state.store, &agent).await?;
    let secrets = sent.monitors().map(|(monitor, times)| SecretSent {
        monitor: monitor.clone(),
        first_sent_at: Time::from_unix_ms(times.first_ms),
        last_sent_at: Time::from_unix_ms(times.last_ms),
    });
    let secrets: Vec<SecretSent> = secrets.collect();
    if secrets.is_empty() {
        let members = roster::members(&state.store).await?;
        let is_known = members.iter().any(|member| member.location.agent == agent);
        require_agent(&agent, Ok(is_known))?;
    }
    Ok(axum::Json(SecretsSent { agent, secrets }))
}

pub(super) async fn authority(State(state): Shared) -> Result<axum::Json<Authority>, Problem> {
    let status = state
        .agents
        .ca_rotation
        .status()
        .await
        .map_err(ca_problem)?;
    let phase = if status.in_progress {
        RotationPhase::Overlap
    } else {
        RotationPhase::Single
    };
    Ok(axum::Json(Authority {
        phase: phase.into(),
        lacking: status.without_new_root,
        trusting_former: status.trusting_previous_root,
        key: state
            .agents
            .ca_rotation
            .ca
            .roots()
            .current()
            .key()
            .map(Into::into),
    }))
}

/// Begins or finishes a rotation of the root certificate.
pub(super) async fn rotate(
    State(state): Shared,
    Json(request): Json<AuthorityRotationRequest>,
) -> Result<axum::Json<Authority>, Problem> {
    let Err(error) = state
        .agents
        .ca_rotation
        .advance(request.step, request.force)
        .await
    else {
        return authority(State(state)).await;
    };
    let detail = error.to_string();
    let kind = match error {
        RotationError::AgentsWithoutRoot(_) => "agents-lack-root",
        RotationError::AlreadyStarted | RotationError::NotStarted => "other-step",
        RotationError::Authority(error) => return Err(ca_problem(error)),
    };
    Err(Problem::new(StatusCode::CONFLICT, kind, detail))
}

fn ca_problem(error: CaError) -> Problem {
    match error {
        CaError::Store(error) => error.into(),
        CaError::Contended => {
            let status = StatusCode::CONFLICT;
            Problem::new(status, "contended", error.to_string())
        }
        CaError::Corrupt(_) | CaError::Sign(_) => Problem::internal(error.to_string()),
    }
}
