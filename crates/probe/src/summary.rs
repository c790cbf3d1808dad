//! Describes a report in one line.

use model::internal::login::is_only_login;
use model::report::CheckReport;
use model::{CheckId, Client, Outcome, Reason, Report, Step};

/// The checks whose detail says which users are affected.
const EXPLAINED: [CheckId; 5] = [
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
            // An agent uploads only the summary, which must therefore name the affected clients.
            let names_clients = |it: &&CheckReport| {
                violated.contains(&it.id)
                    && (EXPLAINED.contains(&it.id)
                        || Client::ALL.iter().any(|client| it.breaks(*client)))
            };
            let cause = report
                .checks
                .iter()
                .find(names_clients)
                .and_then(|it| it.detail.as_ref());
            let cause = cause.map_or_else(String::new, |cause| format!("; {cause}"));
            format!(
                "degraded in {millis:.0} ms: {} ({checks}){cause}",
                ids.join(", ")
            )
        }
        Outcome::Failed(failure) => {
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
            let detail = detail.or(violated.as_deref());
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
