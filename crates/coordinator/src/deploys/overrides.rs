//! Replaces a gate's decision with a user's, and keeps the gate's own beside it.

use api_types::gate_evidence::Decision;
use api_types::gates::{Gate, GateOverride, GateOverrideRequest, OwnDecision};
use model::monitor::FieldError;

use super::gates::conclude;

/// Returns an error for each invalid field.
pub(super) fn problems(request: &GateOverrideRequest) -> Vec<FieldError> {
    let mut problems = Vec::new();
    let (reason, max) = (&request.reason, GateOverrideRequest::MAX_REASON_CHARS);
    if reason.trim().is_empty()
        || reason.chars().count() > max
        || model::text::line(reason, max) != *reason
    {
        let detail =
            format!("must be one line of 1 to {max} characters, without control characters");
        problems.push(FieldError::new("/reason", detail));
    }
    if request.decision == Decision::Pending {
        let detail = "must be `promote`, `rollback` or `inconclusive`";
        problems.push(FieldError::new("/decision", detail));
    }
    problems
}

/// Overrides a gate, or replaces its override. Does nothing if the request repeats that override.
pub(super) fn apply(gate: &mut Gate, actor: &str, request: GateOverrideRequest) {
    let GateOverrideRequest { decision, reason } = request;
    let (previous, own) = match &gate.overridden {
        None => {
            let own = OwnDecision {
                decision: gate.decision.clone(),
                why: gate.why.clone(),
                decided_at: gate.decided_at,
            };
            (gate.decision.clone(), Some(own))
        }
        Some(earlier) if gate.decision != decision => (gate.decision.clone(), earlier.own.clone()),
        Some(earlier) if earlier.actor == actor && earlier.reason == reason => return,
        Some(earlier) => (earlier.previous.clone(), earlier.own.clone()),
    };

    let mut why = format!("Overridden by {actor}: {reason}");
    if let Some(own) = &own {
        if !why.ends_with(['.', '!', '?']) {
            why.push('.');
        }
        why = format!("{why} {}", describe(gate, own));
    }
    conclude(gate, decision, why);
    gate.overridden = Some(GateOverride {
        actor: actor.to_owned(),
        reason,
        previous,
        own,
    });
}

/// Returns a gate's own decision with its time and reason.
fn describe(gate: &Gate, own: &OwnDecision) -> String {
    let Some(at) = own.decided_at else {
        return format!("The gate itself had not decided: {}", own.why);
    };
    let seconds = at.0.duration_since(gate.started_at.0).as_secs().max(0);
    let elapsed = jiff::SignedDuration::from_secs(seconds);
    format!(
        "The gate itself decided {} after {elapsed:#}: {}",
        own.decision, own.why
    )
}

#[cfg(test)]
mod tests {
    use api_types::Time;
    use serde_json::json;

    use super::*;

    fn promote(gate: &mut Gate, reason: &str) {
        let request = GateOverrideRequest {
            decision: Decision::Promote,
            reason: reason.to_owned(),
        };
        apply(gate, "ann", request);
    }

    #[test]
    fn why_has_the_gates_own_decision_time_and_reason() {
        let mut pending = Gate::new(1, "docs", Time::from_unix_ms(0));
        pending.why = "9 of 96 probes failed.".to_owned();
        let mut decided = pending.clone();
        decided.decision = Decision::Rollback.into();
        decided.decided_at = Some(Time::from_unix_ms(65_400));

        promote(&mut decided, "Expected");
        assert_eq!(
            decided.why,
            "Overridden by ann: Expected. The gate itself decided rollback after 1m 5s: 9 of 96 \
             probes failed."
        );
        promote(&mut pending, "Urgent!");
        assert_eq!(
            pending.why,
            "Overridden by ann: Urgent! The gate itself had not decided: 9 of 96 probes failed."
        );
    }

    #[test]
    fn override_of_an_older_release_is_not_taken_for_the_gates_own_decision() {
        let mut gate = Gate::new(1, "docs", Time::from_unix_ms(0));
        gate.decision = Decision::Promote.into();
        let mut stored = json!({ "actor": "ann", "reason": "First", "previous": "rollback" });
        gate.overridden = serde_json::from_value(stored.clone()).unwrap();

        promote(&mut gate, "Second");
        stored["reason"] = json!("Second");
        assert_eq!(json!(gate.overridden), stored);
        assert_eq!(gate.why, "Overridden by ann: Second");
    }
}
