//! Splits a probe result into observations of the protocol and of each configured tool.

use model::{CheckId, Class, Outcome, Reason, Step};

use super::ballot::{Observation, Observations};
use super::vote::Checks;
use super::{Call, Evaluator, Seen};

/// Label of the rule for a degradation that only the target's operators need to know about.
pub(super) const RULE_UNNOTICED: &str = "5b";

impl Evaluator {
    /// Returns the result's observations by level, or `None` if it shows nothing about the target.
    pub(super) fn classify(&self, seen: &Seen) -> Option<Observations> {
        let mut observations: Observations = vec![None; 1 + self.policy.calls.len()];
        match &seen.outcome {
            Outcome::Ok => self.record_success(&mut observations, seen.confirms, Checks::Passed),
            Outcome::Degraded { checks } => {
                let is_unnoticed = !checks.is_empty() && checks.iter().copied().all(is_unnoticed);
                self.record_success(&mut observations, seen.confirms, failed(is_unnoticed));
            }
            Outcome::Inconclusive { .. } => return None,
            Outcome::Failed(failure) => {
                let (step, reason) = (failure.step, failure.reason);
                let class = failure.class();
                let observation = match class {
                    Class::Refused => Observation::Refused { step, reason },
                    Class::Ours => return None,
                    // The target did respond, so a contract violation only degrades it.
                    Class::Contract => {
                        let checks = failed(reason == Reason::ContractDrift);
                        self.record_success(&mut observations, seen.confirms, checks);
                        return Some(observations);
                    }
                    Class::Network | Class::Http | Class::Protocol | Class::Tool => {
                        Observation::Fail { step, reason }
                    }
                };
                let tool = seen.tool.as_ref().filter(|_| step == Step::ToolsCall);
                let calls = &self.policy.calls;
                let call_index =
                    tool.and_then(|tool| calls.iter().position(|call| call.tool == *tool));
                let Some(call_index) = call_index else {
                    observations[0] = Some(observation);
                    return Some(observations);
                };
                // The earlier calls succeeded. So did the protocol, unless the connection itself
                // failed, in which case the protocol vote is left unchanged.
                let ran = |call: &Call| seen.confirms.is_none() || call.is_repeatable;
                for (level, call) in calls.iter().enumerate().take(call_index) {
                    observations[1 + level] = ran(call).then_some(Observation::Ok(Checks::Passed));
                }
                observations[1 + call_index] = Some(observation);
                if matches!(class, Class::Tool | Class::Protocol | Class::Refused) {
                    observations[0] = Some(Observation::Ok(Checks::Passed));
                }
            }
        }
        Some(observations)
    }

    fn record_success(
        &self,
        observations: &mut Observations,
        confirms: Option<bool>,
        checks: Checks,
    ) {
        observations[0] = Some(Observation::Ok(checks));
        for (observation, call) in observations[1..].iter_mut().zip(&self.policy.calls) {
            let ran = match confirms {
                None => true,
                Some(with_calls) => with_calls && call.is_repeatable,
            };
            *observation = ran.then_some(Observation::Ok(Checks::Passed));
        }
    }
}

/// Returns whether a verdict's reason is that the target turns the monitor away.
#[must_use]
pub fn is_refusal(reason: Option<&str>) -> bool {
    let reason = reason.and_then(|code| code.parse::<Reason>().ok());
    reason.is_some_and(|reason| reason.class() == Class::Refused)
}

const fn failed(is_unnoticed: bool) -> Checks {
    if is_unnoticed {
        Checks::Unnoticed
    } else {
        Checks::Failed
    }
}

/// Returns whether a violation leaves clients working as before. Such a check warns of a future
/// problem, or compares the target with what its operators have approved.
const fn is_unnoticed(check: CheckId) -> bool {
    matches!(
        check,
        CheckId::ContractBaseline
            | CheckId::AuthExpiry
            | CheckId::AuthAddresses
            | CheckId::AuthUniform
            | CheckId::NetCertExpiry
            | CheckId::HttpSize
    )
}
