//! Tells a broken legacy era from one that the server declines on purpose.

use std::time::Duration;

use mcp::Plan;
use model::report::{CheckReport, StepReport};
use model::{CheckId, Class, Client, Outcome, Reason, Report, Severity, Step};

use super::{EraFailure, OtherEra};

/// The JSON-RPC codes for an unsupported request, method, parameter, header, capability and version.
const UNSUPPORTED: [i64; 6] = [-32600, -32601, -32602, -32020, -32021, -32022];
/// Words by which an error with another code means the same.
const UNSUPPORTED_WORDS: [&str; 4] = ["version", "method", "support", "legacy"];

/// Returns what a legacy probe shows about a server whose modern era responds.
pub(super) fn judge(legacy: &Report, is_advertised: bool, plan: &Plan) -> OtherEra {
    // The probe continues after a rejected `notifications/initialized`, but TypeScript clients do not.
    let notification = legacy.steps.iter().find(|it| it.step == Step::Initialized);
    let mut steps = notification.into_iter().chain(legacy.failed_step());
    let failed = steps.find(|step| is_server_error(step));
    match (judge_for_clients(legacy, is_advertised, plan), failed) {
        (OtherEra::Broken(cause), Some(failed)) => OtherEra::ServerError(EraFailure {
            step: failed.step,
            cause,
        }),
        (state, _) => state,
    }
}

/// Returns whether the server tried to serve a request and failed, instead of refusing it.
pub(super) fn is_server_error(step: &StepReport) -> bool {
    let is_refusal = matches!(step.http_status, Some(400..=499 | 501 | 505))
        || step
            .rpc_code
            .is_some_and(|code| UNSUPPORTED.contains(&code))
        || step.step == Step::Initialize && step.rpc_code.is_some() && says_unsupported(step);
    !is_refusal && step.reason.is_some_and(super::is_server_fault)
}

fn says_unsupported(step: &StepReport) -> bool {
    let detail = step.detail.as_deref().unwrap_or_default().to_lowercase();
    UNSUPPORTED_WORDS.iter().any(|word| detail.contains(word))
}

/// Like [`judge`], but reports a server error as any other fault.
fn judge_for_clients(legacy: &Report, is_advertised: bool, plan: &Plan) -> OtherEra {
    let breaks = |it: &&CheckReport| it.breaks(Client::TypeScript) && it.severity != Severity::Note;
    if let Some(check) = legacy.checks.iter().find(breaks) {
        let detail = check.detail.as_deref().unwrap_or_default();
        let cause = detail.split_once(" fail: ").map_or(detail, |(_, it)| it);
        return OtherEra::Broken(cause.to_owned());
    }
    if has_lost_session(legacy) {
        let cause = "the server lost a new session; with several workers, make it stateless or \
                     share sessions";
        return OtherEra::Broken(cause.to_owned());
    }
    let (failure, step) = match legacy.outcome {
        Outcome::Ok | Outcome::Degraded { .. } => return OtherEra::Works,
        Outcome::Inconclusive { .. } => return OtherEra::Unknown,
        Outcome::Failed(failure) => (failure, legacy.failed_step()),
    };
    let (reason, detail) = (failure.reason, step.and_then(|it| it.detail.as_deref()));
    let detail = detail.or_else(|| legacy.violations().first()?.detail.as_deref());
    let cause = format!("{}: {}", failure.step, detail.unwrap_or(reason.as_str()));
    let is_network = reason.class() == Class::Network && reason != Reason::TcpReset;
    if is_network || matches!(reason, Reason::RateLimited | Reason::WafChallenge) {
        return OtherEra::Unknown;
    }
    if reason.is_timeout() {
        let waited = Duration::from_micros(step.map_or(0, |it| it.total_us));
        let had_time = waited >= plan.step_timeout.min(plan.total_timeout / 2) * 9 / 10;
        return if had_time {
            OtherEra::TimedOut(EraFailure {
                step: failure.step,
                cause,
            })
        } else {
            OtherEra::Unknown
        };
    }
    let names_legacy_revision = legacy
        .violations()
        .iter()
        .any(|it| it.id == CheckId::InitVersionEcho);
    let may_be_absent = legacy.era.is_none() && !is_advertised && !names_legacy_revision;
    match legacy.steps.first().filter(|_| may_be_absent) {
        Some(handshake) => judge_handshake(handshake, cause),
        None => OtherEra::Broken(cause),
    }
}

/// Returns what a failed `initialize` shows about a server that has not listed the legacy era.
fn judge_handshake(step: &StepReport, cause: String) -> OtherEra {
    match (step.http_status, step.rpc_code) {
        (_, Some(code)) if UNSUPPORTED.contains(&code) || says_unsupported(step) => {
            OtherEra::Absent
        }
        (Some(400 | 404 | 405 | 406 | 410 | 415 | 422 | 426 | 501), _) => OtherEra::Rejected(cause),
        _ => OtherEra::Broken(format!(
            "{cause}; if that is intended, set the era to modern"
        )),
    }
}

fn has_lost_session(report: &Report) -> bool {
    let mut steps = report.steps.iter().filter(|it| it.step != Step::Close);
    steps.any(|it| it.reason == Some(Reason::McpSessionLost))
}
