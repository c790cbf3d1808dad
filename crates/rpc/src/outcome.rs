//! Writes and reads the outcome of a probe in its record.

use model::{Failure, Outcome};

use crate::convert::{ConvertError, phase, phase_from, reason, reason_from, step, step_from};
use crate::internal::v1;

/// Writes `outcome` into the outcome fields of `record`.
pub fn outcome_into(outcome: &Outcome, record: &mut v1::ProbeOutcome) {
    let kind = match outcome {
        Outcome::Ok => v1::OutcomeKind::Ok,
        Outcome::Degraded { checks } => {
            record.degraded_checks = checks.iter().map(|id| id.as_str().to_owned()).collect();
            v1::OutcomeKind::Degraded
        }
        Outcome::Failed(failure) => {
            record.reason = reason(failure.reason).into();
            record.failed_step = step(failure.step).into();
            record.failed_phase = phase(failure.phase).into();
            v1::OutcomeKind::Failed
        }
        Outcome::Inconclusive { reason: cause } => {
            record.reason = reason(*cause).into();
            v1::OutcomeKind::Inconclusive
        }
    };
    record.kind = kind.into();
}

/// Reads the outcome from `record`.
///
/// # Errors
/// Fails if a field is missing, unknown or inconsistent with the kind of outcome.
pub fn outcome_from(record: &v1::ProbeOutcome) -> Result<Outcome, ConvertError> {
    match record.kind() {
        v1::OutcomeKind::Ok => Ok(Outcome::Ok),
        v1::OutcomeKind::Degraded => {
            let ids = record.degraded_checks.iter().take(64);
            let checks = ids
                .map(|id| {
                    id.parse().map_err(|e: model::closed::UnknownWord| {
                        ConvertError::new("degraded_checks", e.to_string())
                    })
                })
                .collect::<Result<_, _>>()?;
            Ok(Outcome::Degraded { checks })
        }
        v1::OutcomeKind::Failed => {
            let failure = Failure {
                step: step_from(record.failed_step)?,
                phase: phase_from(record.failed_phase)?,
                reason: failure_reason(record)?,
            };
            Ok(Outcome::of_failure(failure))
        }
        v1::OutcomeKind::Inconclusive => {
            let cause = reason_from(record.reason)?;
            if cause.class() != model::Class::Ours {
                return Err(ConvertError::new(
                    "reason",
                    format!("{cause} is not a valid reason for an inconclusive outcome"),
                ));
            }
            Ok(Outcome::Inconclusive { reason: cause })
        }
        v1::OutcomeKind::Unspecified => Err(ConvertError::new("kind", "is missing")),
    }
}

/// Returns why a probe failed. Agents of release 0.1.0 report a 503 with `Retry-After` as a rate
/// limit, so the status takes precedence.
fn failure_reason(record: &v1::ProbeOutcome) -> Result<model::Reason, ConvertError> {
    let reason = reason_from(record.reason)?;
    let status = record.detail.as_ref().map(|detail| detail.http_status);
    if reason == model::Reason::RateLimited && status == Some(503) {
        return Ok(model::Reason::Upstream5xx);
    }
    Ok(reason)
}
