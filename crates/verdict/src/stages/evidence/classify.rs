//! Splits a probe result into observations of the protocol and of each configured tool.

use model::{CheckId, Class, Outcome, Reason, Step};

use super::ballot::Observations;
use super::vote::{Checks, Observation};
use crate::labels::Harm;
use crate::types::PROTOCOL;
use crate::{Call, Policy, ProbeResult};

const PASSED: Observation = Observation::Ok(Checks::Passed);

const fn failed(is_unnoticed: bool, harm: Option<Harm>) -> Checks {
    if is_unnoticed {
        Checks::Unnoticed(harm)
    } else {
        Checks::Failed(harm)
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

/// Returns whether the checks of a probe with an incomplete call show no other problem for users.
fn is_only_limited(checks: &[CheckId]) -> bool {
    let is_harmless = |check: &CheckId| *check == CheckId::CallExpected || is_unnoticed(*check);
    checks.iter().all(is_harmless) && Harm::shown_by(checks).is_none()
}

/// Returns whether a probe has failed a check that users notice.
#[must_use]
pub fn fails_noticed_check(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Degraded { checks } => {
            checks.is_empty() || !checks.iter().copied().all(is_unnoticed)
        }
        Outcome::Failed(failure) => {
            failure.class() == Class::Contract && failure.reason != Reason::ContractDrift
        }
        Outcome::Ok | Outcome::Inconclusive { .. } => false,
    }
}

/// Returns the result's observations by level, or `None` if it shows nothing about the target.
pub(crate) fn classify(policy: &Policy, seen: &ProbeResult) -> Option<Observations> {
    let ran = |call: &Call| {
        seen.confirms
            .is_none_or(|with_calls| with_calls && call.is_repeatable)
    };
    let success = |checks| {
        let calls = policy.calls.iter().map(|call| ran(call).then_some(PASSED));
        let protocol = std::iter::once(Some(Observation::Ok(checks)));
        Some(protocol.chain(calls).collect())
    };
    let failure = match &seen.outcome {
        Outcome::Ok => return success(Checks::Passed),
        Outcome::Degraded { checks } if checks[..] == [CheckId::ContractBaseline] => {
            return success(Checks::Contract);
        }
        Outcome::Degraded { checks } if checks[..] == [CheckId::NetCertExpiry] => {
            return success(Checks::Certificate);
        }
        Outcome::Degraded { checks }
            if let Some(limit) = seen.call_limit
                && is_only_limited(checks) =>
        {
            return success(Checks::Limited(limit));
        }
        Outcome::Degraded { checks } => {
            let is_unnoticed = !fails_noticed_check(&seen.outcome);
            return success(failed(is_unnoticed, Harm::shown_by(checks)));
        }
        Outcome::Inconclusive { .. } => return None,
        Outcome::Failed(failure) => failure,
    };
    let mut observations: Observations = vec![None; 1 + policy.calls.len()];
    let (step, reason) = (failure.step, failure.reason);
    let class = failure.class();
    let observation = match class {
        Class::Refused => Observation::Refused { step, reason },
        Class::Ours => return None,
        // The target did respond, so a contract violation only degrades it.
        Class::Contract => return success(failed(!fails_noticed_check(&seen.outcome), None)),
        Class::Network | Class::Http | Class::Protocol | Class::Tool => {
            Observation::Fail { step, reason }
        }
    };
    let tool = seen.tool.as_ref().filter(|_| step == Step::ToolsCall);
    let calls = &policy.calls;
    let call_index = tool.and_then(|tool| calls.iter().position(|call| call.tool == *tool));
    let Some(call_index) = call_index else {
        observations[PROTOCOL] = Some(observation);
        return Some(observations);
    };
    // The earlier calls succeeded. So did the protocol, unless the connection itself
    // failed, in which case the protocol vote is left unchanged.
    let ran = |call: &Call| seen.confirms.is_none() || call.is_repeatable;
    for (level, call) in calls.iter().enumerate().take(call_index) {
        observations[1 + level] = ran(call).then_some(PASSED);
    }
    observations[1 + call_index] = Some(observation);
    if matches!(class, Class::Tool | Class::Protocol | Class::Refused) {
        observations[PROTOCOL] = Some(PASSED);
    }
    Some(observations)
}
