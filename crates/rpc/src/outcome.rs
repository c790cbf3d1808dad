//! Writes and reads the outcome of a probe in its record.

use model::{Class, Failure, Outcome, Reason};

use crate::convert::{ConvertError, phase, phase_from, reason, reason_from, step, step_from};
use crate::v1;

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
    let class = outcome.reason().map(|cause| wire_class(cause.class()));
    record.reason_class = class.unwrap_or_default().into();
}

const fn wire_class(class: Class) -> v1::ReasonClass {
    match class {
        Class::Network => v1::ReasonClass::Network,
        Class::Http => v1::ReasonClass::Http,
        Class::Protocol => v1::ReasonClass::Protocol,
        Class::Tool => v1::ReasonClass::Tool,
        Class::Contract => v1::ReasonClass::Contract,
        Class::Refused => v1::ReasonClass::Refused,
        Class::Ours => v1::ReasonClass::Ours,
    }
}

/// Returns the reason in a record. If only a later release knows that reason, returns a general one of
/// the same class.
///
/// # Errors
/// Fails if this version knows neither the reason nor its class.
pub fn reason_of(record: &v1::ProbeOutcome) -> Result<Reason, ConvertError> {
    reason_from(record.reason).or_else(|error| match record.reason_class() {
        v1::ReasonClass::Network => Ok(Reason::TcpReset),
        v1::ReasonClass::Http => Ok(Reason::HttpProtocol),
        v1::ReasonClass::Protocol => Ok(Reason::McpSchemaViolation),
        v1::ReasonClass::Tool => Ok(Reason::ToolError),
        v1::ReasonClass::Contract => Ok(Reason::CheckViolated),
        v1::ReasonClass::Refused => Ok(Reason::Forbidden),
        v1::ReasonClass::Ours => Ok(Reason::ProberInternal),
        v1::ReasonClass::Unspecified => Err(error),
    })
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
                reason: reason_of(record)?,
            };
            Ok(Outcome::of_failure(failure))
        }
        v1::OutcomeKind::Inconclusive => {
            let cause = reason_of(record)?;
            if cause.class() != Class::Ours {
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

#[cfg(test)]
mod tests {
    use model::{Phase, Step};

    use super::*;

    #[test]
    fn an_unknown_reason_is_read_as_its_class() {
        for &reason in Reason::ALL {
            let sent = Outcome::of_failure(Failure {
                step: Step::Initialize,
                phase: Phase::Wait,
                reason,
            });
            let mut record = v1::ProbeOutcome::default();
            outcome_into(&sent, &mut record);
            record.reason = 9999;

            let read = outcome_from(&record).unwrap();
            assert_eq!(read.reason().map(Reason::class), Some(reason.class()));

            record.reason_class = 0;
            assert_eq!(outcome_from(&record).unwrap_err().field, "reason");
        }
    }
}
