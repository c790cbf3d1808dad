//! Compares a refusal with what the server usually says to its monitor.

use model::Reason;
use model::verdict::Verdict;
use verdict::{RuleId, Transition, is_refusal as is_refusal_reason};

use crate::access::{Access, Answer, Credential, is_refusal, is_serving};
use crate::grade::is_challenge;

/// Returns whether probes succeeded at a transition. A partial fault can be declared without any.
#[must_use]
pub fn shows_success(transition: &Transition) -> bool {
    is_serving(transition.verdict)
        && (transition.verdict != Verdict::Partial || transition.evidence.independent_ok > 0)
}

/// Returns whether the meaning of a transition depends on the earlier ones.
#[must_use]
pub fn needs_history(transition: &Transition) -> bool {
    is_refusal(transition.verdict) || RuleId::BlockedAddress.decided(&transition.evidence)
}

/// Describes a monitor's access at `current`, apart from deploys. `past` has the transitions up to
/// that one, newest first. `is_unproven` is set if their successes had another URL or credential.
#[must_use]
pub fn access(
    current: &Transition,
    past: &[Transition],
    credential: Credential,
    is_unproven: bool,
) -> Access {
    let success = past.iter().position(shows_success);
    let has_worked = shows_success(current) || success.is_some() && !is_unproven;
    let unserved = &past[..success.unwrap_or(past.len())];
    let is_total_challenge = challenges_everybody(current) && !predates_upgrade(past);
    let answer = if !needs_history(current) {
        Answer::Other
    } else if !has_worked {
        answer(current, unserved, &credential, is_total_challenge)
    } else if is_return(unserved, false) {
        Answer::Usual
    } else {
        Answer::Other
    };
    Access {
        has_worked,
        credential,
        is_near_deploy: false,
        is_near_rotation: false,
        pages_on_refusal: false,
        is_disallowed: false,
        is_total_limit: RuleId::TotalLimit.decided(&current.evidence),
        is_total_challenge,
        answer,
    }
}

fn challenges_everybody(transition: &Transition) -> bool {
    transition.evidence.explanations.is_total_challenge == Some(true)
}

/// Returns whether the present refusal by a firewall began under a release that only warned about it.
/// An upgrade must not page by itself. `past` is newest first.
fn predates_upgrade(past: &[Transition]) -> bool {
    let is_firewall = |transition: &&Transition| {
        transition.verdict == Verdict::AuthWalled
            && transition.reason.as_deref() == Some(Reason::WafChallenge.as_str())
    };
    past.iter()
        .filter(|transition| !matches!(transition.verdict, Verdict::Unknown | Verdict::Maintenance))
        .take_while(is_firewall)
        .any(|transition| {
            transition
                .evidence
                .explanations
                .is_total_challenge
                .is_none()
        })
}

fn is_failure(transition: &Transition) -> bool {
    matches!(transition.verdict, Verdict::Outage | Verdict::Partial)
        || RuleId::UnsteadyChallenge.decided(&transition.evidence)
        || RuleId::BlockedAddress.decided(&transition.evidence)
}

/// Returns whether probes pass the handshake, and are then rate-limited at a tool call.
#[must_use]
pub fn limits_only_calls(transition: &Transition) -> bool {
    transition.verdict == Verdict::RateLimited && transition.evidence.level > 0
}

/// Returns whether the latest failure has ended with the refusal that preceded it, and no other refusal
/// has followed. `unserved` has the transitions since the last success, newest first. A monitor that
/// `is_new` may have begun during an outage, so its first refusal stands for the earlier one.
///
/// A limit on calls ends any fault of the handshake, because the handshake precedes the calls.
fn is_return(unserved: &[Transition], is_new: bool) -> bool {
    let is_same = |one: &Transition, other: &Transition| {
        (one.verdict, &one.reason, &one.scope) == (other.verdict, &other.reason, &other.scope)
    };
    let mut usual: Option<&Transition> = None;
    let (mut is_down, mut has_returned) = (false, false);
    let mut has_tool_failed = false;

    for transition in unserved.iter().rev() {
        if is_failure(transition) {
            has_tool_failed = is_down && has_tool_failed || transition.evidence.level > 0;
            (is_down, has_returned) = (true, false);
            continue;
        } else if !is_refusal(transition.verdict) {
            continue;
        }

        let is_usual = usual.map_or(is_new, |usual| is_same(usual, transition));
        let has_handshake_failed = if is_down {
            !has_tool_failed
        } else {
            usual.is_some_and(|usual| {
                usual.verdict == Verdict::AuthWalled && usual.evidence.level == 0
            })
        };
        if has_handshake_failed && limits_only_calls(transition) {
            (is_down, has_returned) = (false, true);
            usual = Some(transition);
        } else if !is_down {
            has_returned &= is_usual;
            usual = Some(transition);
        } else if is_usual {
            // A gateway in front of a dead server alternates between 429 and 502.
            has_returned = transition.verdict != Verdict::RateLimited
                || transition.evidence.explanations.is_lasting_limit;
            is_down = !has_returned;
            usual = Some(transition);
        }
    }
    has_returned
}

fn answer(
    current: &Transition,
    past: &[Transition],
    credential: &Credential,
    is_total_challenge: bool,
) -> Answer {
    let is_challenge = |transition: &Transition| {
        let reason = transition
            .reason
            .as_deref()
            .and_then(|code| code.parse().ok());
        *credential == Credential::Absent && reason.is_some_and(is_challenge)
    };
    let was_locked_out = past
        .iter()
        .skip_while(|transition| !challenges_everybody(transition))
        .any(is_challenge);
    if was_locked_out && is_total_challenge {
        return Answer::Unreachable;
    } else if was_locked_out && is_challenge(current) && !is_failure(current) {
        return Answer::UsualChallenge;
    }

    let Some(failure) = past.iter().position(is_failure) else {
        return if is_challenge(current) {
            Answer::FirstChallenge
        } else {
            Answer::Other
        };
    };
    let was_challenged = past[failure..].iter().any(is_challenge);
    match (is_challenge(current), is_failure(current)) {
        // Its reason can be that of the failures too.
        (_, true) if RuleId::UnsteadyChallenge.decided(&current.evidence) && was_challenged => {
            let is_other_refusal =
                is_refusal_reason(current.reason.as_deref()) && !is_challenge(current);
            if is_other_refusal {
                Answer::Other
            } else {
                Answer::Unsteady
            }
        }
        (true, true) => Answer::Unsteady,
        (true, false) => Answer::UsualChallenge,
        (false, true) if was_challenged => Answer::Unreachable,
        (false, false) if is_return(past, true) && !was_challenged => Answer::Usual,
        (false, _) => Answer::Other,
    }
}

/// Returns the first refusal of the present kind after the latest success. A gap in the evidence
/// therefore does not make an old refusal look new. `past` is newest first.
#[must_use]
pub fn first_denial(past: &[Transition]) -> Option<&Transition> {
    let unserved = past
        .iter()
        .take_while(|transition| !shows_success(transition));
    unserved
        .filter(|transition| needs_history(transition) && transition.verdict == past[0].verdict)
        .last()
}
