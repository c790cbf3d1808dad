//! Describes a report in one line.

use model::login::is_only_login;
use model::report::{CheckReport, ClassicalState};
use model::{CheckId, Client, Failure, Outcome, Reason, Report, Step, failure as failure_phrase};

/// The checks whose detail says which users are affected.
const EXPLAINED: [CheckId; 6] = [
    CheckId::RpcNoError,
    CheckId::EraAnswered,
    CheckId::AuthChallenge,
    CheckId::AuthPrm,
    CheckId::AuthAs,
    CheckId::AuthUniform,
];

/// Summarizes a report's outcome, steps and checks in one line.
#[must_use]
pub fn summary(report: &Report) -> String {
    let passed = report.checks.iter().filter(|check| check.passed).count();
    let checks = format!("{passed} of {} checks", report.checks.len());
    #[expect(
        clippy::cast_precision_loss,
        reason = "the value is rounded for display"
    )]
    let millis = report.total_us as f64 / 1000.0;
    match &report.outcome {
        Outcome::Ok if is_only_login(report) => {
            format!("healthy in {millis:.0} ms, but only the login was checked: {checks}")
        }
        Outcome::Ok => format!("healthy in {millis:.0} ms: {checks}"),
        Outcome::Degraded { checks: violated } => {
            let ids: Vec<&str> = violated.iter().map(|id| id.as_str()).collect();
            let cause = check_naming_clients(report).and_then(|check| check.detail.as_ref());
            let cause = cause.map_or_else(String::new, |cause| format!("; {cause}"));
            format!(
                "degraded in {millis:.0} ms: {} ({checks}){cause}",
                ids.join(", ")
            )
        }
        Outcome::Failed(failure) => {
            let detail = finding(report, failure);
            let detail = detail.map_or_else(String::new, |detail| format!(": {detail}"));
            format!(
                "{} failed in {}: {}{detail}",
                failure.step, failure.phase, failure.reason
            )
        }
        Outcome::Inconclusive { reason } => {
            let detail = report
                .steps
                .iter()
                .find(|step| step.reason == Some(*reason));
            let detail = detail.and_then(|step| step.detail.as_deref());
            let detail = detail.map_or_else(String::new, |detail| format!(": {detail}"));
            format!("inconclusive: {reason}{detail}")
        }
    }
}

/// Describes a failed probe with the plain phrase in place of the codes. Returns the summary of any
/// other probe.
pub(crate) fn plain_summary(report: &Report) -> String {
    let Outcome::Failed(failure) = &report.outcome else {
        return report.summary.clone();
    };
    let status = report.failed_step().and_then(|step| step.http_status);
    let phrase = failure_phrase(failure.reason, status, Some(failure.step));
    match finding(report, failure) {
        Some(finding) => format!("{phrase}: {finding}"),
        None => phrase,
    }
}

/// Returns the check that degrades a probe and whose finding names the affected users or clients.
/// The summary ends with that finding.
#[must_use]
pub fn check_naming_clients(report: &Report) -> Option<&CheckReport> {
    let Outcome::Degraded { checks: violated } = &report.outcome else {
        return None;
    };
    let tls = report.connection.as_ref().and_then(|it| it.tls.as_ref());
    let classical = tls.and_then(|tls| tls.classical.as_ref());
    let is_classical_rejected = classical.is_some_and(|it| it.state == ClassicalState::Rejected);

    report.checks.iter().find(|check| {
        let breaks_client = Client::ALL.iter().any(|client| check.breaks(*client))
            || (check.id == CheckId::NetTls && is_classical_rejected);
        violated.contains(&check.id)
            && check.detail.is_some()
            && (EXPLAINED.contains(&check.id) || breaks_client)
    })
}

/// Returns what a failed probe found.
#[must_use]
pub fn finding(report: &Report, failure: &Failure) -> Option<String> {
    let detail = report.failed_step().and_then(|step| step.detail.as_deref());
    let refused = report.auth.as_ref();
    let refused = refused.filter(|_| failure.step == Step::Authorize);
    // Violations are sorted with the most severe first.
    let violated = report.violations().first().copied();
    let violated = violated.filter(|_| failure.reason == Reason::CheckViolated);
    let violated = violated.map(|check| {
        let detail = check.detail.as_deref().unwrap_or_default();
        format!("{}: {detail}", check.id)
    });
    let detail = detail.or_else(|| refused?.detail.as_deref());
    detail.map(str::to_owned).or(violated)
}
